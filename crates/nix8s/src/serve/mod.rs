//! The long-running services: the web page, metrics, the boot server, and their systemd units.

pub mod apply;
pub mod board;
pub mod boot_server;
pub mod follower;
pub mod http;
pub mod keeper;
pub mod listener;
pub mod login;
pub mod metrics;
pub mod site;
pub mod systemd;
#[cfg(test)]
mod tests;
pub mod unit;
pub mod watcher;
