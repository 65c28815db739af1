//! Ports: everything that reaches the outside world goes through one of these six.

pub mod clock;
pub mod exec;
pub mod kube;
mod kube_error;
pub mod objects;
pub mod rng;
pub mod store;
pub mod systems;

use std::sync::Arc;

pub use clock::Clock;
pub use exec::Exec;
pub use exec::ExecError;
pub use kube::EvictionOutcome;
pub use kube::Kube;
pub use kube::Pod;
pub use kube_error::KubeError;
pub use objects::ApplyOptions;
pub use objects::Objects;
pub use rng::Rng;
pub use store::Store;
pub use store::StoreLocation;

/// The outside world of one cluster.
#[derive(Clone)]
pub struct Ports {
    /// Runs commands, on this computer or over SSH.
    pub exec: Arc<dyn Exec>,
    /// The cluster's API server.
    pub kube: Arc<dyn Kube>,
    /// Where time comes from.
    pub clock: Arc<dyn Clock>,
    /// The state directory.
    pub store: Arc<dyn Store>,
    /// Nonces and run ids.
    pub rng: Arc<dyn Rng>,
}
