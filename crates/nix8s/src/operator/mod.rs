//! The Kubernetes operator, which manages clusters from resources in another cluster.

mod approvals;
pub mod chart;
mod children;
mod counts;
mod document;
pub mod exec;
mod flake;
mod garbage;
mod http;
mod injection;
mod inventory;
mod keeper;
mod known;
pub mod list;
mod local_copy;
mod machines;
mod measure;
pub mod names;
mod order;
pub mod push;
mod reconcile;
mod secrets;
pub mod supervisor;
mod worker;
mod workspace;

/// Advice for a command that did not reach the operator's resources.
const KUBECONFIG_HINT: &str = "Set $KUBECONFIG to the kubeconfig of the cluster in which the operator runs.";
