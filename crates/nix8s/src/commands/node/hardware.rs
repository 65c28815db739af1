//! `nix8s node hardware`: writes a NixOS module with the hardware of machines.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::tool::hardware::Description;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::context::project::ConfiguredMachine;
use crate::context::selection;
use crate::context::sources;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::machines::HardwareModule;
use crate::json::machines::HardwareOutput;
use crate::operations::hardware::write_hardware_module;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Example:
  nix8s node hardware w3      writes hardware/prod-w3.nix

The module lists the machine's drivers. If nix8s did not install the machine, the module also describes the file systems and the boot \
loader, which nix8s needs to build the machine's system.";

/// Generate a NixOS hardware module for each of these machines
///
/// nix8s reads the hardware of each machine, and changes nothing there. The machines must run NixOS.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct HardwareArgs {
    /// Machine names (prod-w1), or member names (w1) if those names are unique
    #[arg(required = true, value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines))]
    nodes: Vec<String>,
}

/// Writes a file for each machine.
pub fn run(cx: &Cx<'_>, args: &HardwareArgs) -> Result<Exit, CliError> {
    let HardwareArgs { nodes } = args;
    access::refuse_simulated(cx, "node hardware")?;
    let fleet = project::load_fleet(cx)?;
    let found = selection::select_machines(&fleet, nodes)?;
    let directory = sources::find_project_directory(cx)?;
    let mut written = Vec::new();
    for ConfiguredMachine { cluster, machine } in &found {
        let name = &machine.name;
        let (place, Description { undetermined, .. }) =
            write_hardware_module(cx, cluster, machine, &directory)?;
        if cx.out.format == Format::Text {
            cx.out.print_message(&format!("Wrote {place}. The module is now part of {name}'s system."));
            for (what, option) in &undetermined {
                cx.out.print_message(&format!(
                    "{name} does not report {what}: set {option} under its `nixos` key."
                ));
            }
        }
        let undetermined: Vec<&str> = undetermined.iter().map(|(_, option)| *option).collect();
        written.push(HardwareModule { machine: name, file: place, undetermined });
    }
    if cx.out.format == Format::Json {
        cx.out.print_json(&HardwareOutput { version: VERSION, machines: written });
    } else if directory.join("flake.nix").is_file() {
        cx.out.print_message("In a Git repository, Nix only sees the new files after `git add`.");
    }
    Ok(Exit::Done)
}
