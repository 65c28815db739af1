//! Runs the procedures that a user orders: a restore, a recovery, a CA rotation and a secret delivery.
//!
//! [`prepare_procedure`] only reads, and returns the plan for approval. [`carry_out_procedure`] takes the cluster's Lease, prepares the
//! procedure again, and executes the new plan if the approval covers it. After a restore or a recovery, an ordinary run with
//! [`skip_lost_machines`] and [`approve_rejoining`] lets the other control planes join.

mod prepare;
mod request;
mod run;

pub use prepare::PreparedProcedure;
pub use prepare::prepare_procedure;
pub use request::ProcedureError;
pub use request::Request;
pub use request::Restart;
pub use request::approve_rejoining;
pub use request::skip_lost_machines;
pub use run::carry_out_procedure;
