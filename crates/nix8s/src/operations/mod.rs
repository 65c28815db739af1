//! The work behind the commands, without their arguments.

pub mod apply;
pub mod apply_clusters;
pub mod destroy;
pub mod doctor;
pub mod events;
pub mod exec;
pub mod export;
pub mod hardware;
pub mod hive;
pub mod import;
pub mod init;
pub mod iso;
pub mod kubeconfig;
pub mod lima;
pub mod migrate;
pub mod objects;
pub mod pause;
pub mod plan;
pub mod rehearse;
pub mod requests;
pub mod reset;
pub mod secrets;
pub mod simulate;
pub mod support;
pub mod update;
pub mod validate;
