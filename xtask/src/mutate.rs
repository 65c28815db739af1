//! Tests the checks: disables each [P] rule of the planner and shows that the simulation notices.
//!
//! The test `teeth` of `nix8s-sim` runs the seeds for each of `nix8s_core::planner::plan::rule::RULES`. It needs
//! core's feature `mutation`, which a release never has, and runs separately because the feature recompiles
//! core.

mod fixes;

use std::process::Command;
use std::process::ExitCode;

/// The crates in which simulations spend their time. Optimising these crates takes a minute, and saves several minutes.
const OPTIMISED: [&str; 3] = ["nix8s-core", "nix8s-engine", "nix8s-sim"];

pub use fixes::remove_each_fix;

/// Runs the mutations; prints for each rule after how many seeds its absence was noticed.
pub fn run() -> ExitCode {
    // The whole workspace, so that dependencies are the same as for the other tests.
    let arguments =
        ["test", "--locked", "--workspace", "--features", "nix8s-sim/mutation", "--test", "teeth"];
    let faster = OPTIMISED.map(|package| format!("--config=profile.dev.package.{package}.opt-level=1"));
    let status = prepare_cargo().args(faster).args(arguments).args(["--", "--nocapture"]).status();
    match status {
        Ok(status) if status.success() => {
            println!("mutate: the absence of every rule was noticed.");
            ExitCode::SUCCESS
        }
        Ok(_) => {
            eprintln!("mutate: a rule was disabled without being noticed; see above.");
            ExitCode::FAILURE
        }
        Err(why) => {
            eprintln!("error: could not run cargo: {why}");
            ExitCode::FAILURE
        }
    }
}

fn prepare_cargo() -> Command {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let mut command = Command::new(cargo);
    // These variables describe xtask itself. The build script of ring watches them, so ring and its dependents would be
    // recompiled, both here and for the next test run.
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
        command.env_remove(name);
    }
    command
}
