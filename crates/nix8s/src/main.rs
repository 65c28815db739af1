//! The nix8s command line.

mod backups;
mod catch_up;
mod cli;
mod cluster;
mod commands;
mod computer;
mod context;
mod error;
mod explain;
mod git;
mod global;
mod json;
mod netboot;
mod operations;
mod operator;
mod output;
mod procedures;
#[cfg(test)]
mod reference;
mod report;
mod serve;

use std::process::ExitCode;

use mimalloc::MiMalloc;

/// Plans of large fleets consist of many small allocations. The C library's allocator takes a third of the planning time for them,
/// and musl's takes even more.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    ExitCode::from(cli::run_command_line().code())
}
