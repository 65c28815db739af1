//! Compares the fleet with the observed state, and returns checked plans.

pub mod erasure;
pub mod fit;
pub mod guard;
pub mod lifecycle;
pub mod plan;
pub mod procedure_plan;
pub mod reconcile;
pub mod saved_plan;
