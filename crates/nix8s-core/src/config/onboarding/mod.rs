//! Turns the hardware of new machines into a configuration, for `nix8s init` and `nix8s node add`.

mod candidate;
mod configuration;
#[cfg(test)]
mod tests;

pub use candidate::Candidate;
pub use candidate::UnsuitableMachine;
pub use configuration::NewCluster;
pub use configuration::NewMember;
pub use configuration::list_vip_candidates;
