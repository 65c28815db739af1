//! A plan together with the data that is needed to describe it.

use nix8s_core::evaluation::difference::SystemChange;
use nix8s_core::model::Cluster;
use nix8s_core::plan::Plan;
use nix8s_core::plan::Step;

/// A cluster's plan, with the data to describe it.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub cluster: &'a Cluster,
    /// The changes in the configuration since the cluster last converged.
    pub changed: &'a [String],
    /// The steps that can be carried out now, and the waits.
    pub plan: &'a Plan,
    /// The steps that are expected to follow.
    pub forecast: &'a [Step],
    /// What changes in the systems of the machines.
    pub systems: &'a [SystemChange],
}
