//! Connects the boot server to a project: its settings, the reports of machines, and the approval of discovered machines.

pub mod images;
pub mod messages;
pub mod new_member;
pub mod presence;
pub mod reports;
pub mod request_log;
pub mod server;
pub mod simulated;
