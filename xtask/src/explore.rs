//! Runs seeds of the simulation until it is stopped, and minimises the failures that it finds.
//!
//! The target `explore` of `nix8s-sim` runs the seeds. Cargo builds it optimised and without the release's
//! `panic = "abort"`: a panic is a finding like any other.

use std::process::Command;
use std::process::ExitCode;

/// Runs the `explore` target with these arguments. The target has its own help text.
pub fn run(arguments: &[&str]) -> ExitCode {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let build =
        ["test", "--quiet", "--release", "--locked", "--package", "nix8s-sim", "--test", "explore", "--"];
    match Command::new(cargo).args(build).args(arguments).status() {
        Ok(status) if status.success() => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(why) => {
            eprintln!("error: could not run cargo: {why}");
            ExitCode::FAILURE
        }
    }
}
