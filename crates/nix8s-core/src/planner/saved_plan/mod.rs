//! A saved plan: the steps, systems and objects that `apply --plan` may carry out.
//!
//! `apply` still observes and plans in rounds, and compares each round with the saved plan. The comparison accepts every state between
//! the beginning and the end of the plan, so an interrupted `apply` continues with the same file on any computer.

mod compare;
mod file;
mod record;
#[cfg(test)]
mod tests;

pub use compare::Difference;
pub use compare::compare_configuration;
pub use compare::find_differences;
pub use file::PlanFileError;
pub use file::SavedPlan;
pub use record::ObjectSources;
pub use record::SavedCluster;
pub use record::digest_settings;
pub use record::digest_sources;
pub use record::has_salt;
