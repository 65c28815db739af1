//! The work behind the commands, without their arguments.

pub mod apply;
pub mod kubeconfig;
pub mod plan;
pub mod requests;
pub mod reset;
