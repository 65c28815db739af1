//! The real binary, as users see it: text, JSON and exit codes.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod advice;
mod apply;
mod backup;
mod certs;
mod complete;
mod desk;
mod destroy;
mod discover;
mod doctor;
mod earlier;
mod explain;
mod export;
mod flake;
mod former_tokens;
mod gates;
mod hostile;
mod import;
mod init;
mod interrupt;
mod iso;
mod k0s;
mod kill;
mod node;
mod objects;
mod on_node;
mod place;
mod project;
mod rehearse;
mod report;
mod reset;
mod run;
mod scripts;
mod secrets;
mod setup;
mod simulated;
mod sops;
mod ssh;
mod state;
mod support;
mod systems;
mod usage;
mod validate;
mod virtual_machines;
mod watch;
