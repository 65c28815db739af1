//! `nix8s node hardware`: writes a NixOS module with the hardware of machines.

use std::fs;
use std::io;
use std::path::Path;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::tool::Command;
use nix8s_core::tool::hardware;
use nix8s_core::tool::hardware::Description;
use nix8s_engine::port::Exec;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use serde_json::json;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::environment;
use crate::context::project;
use crate::context::project::ConfiguredMachine;
use crate::context::sources;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::report::json as document;

const EXAMPLES: &str = "\
Example:
  nix8s node hardware w3      writes hardware/prod-w3.nix

It contains drivers. For a machine that nix8s did not install, it also contains the file systems and the boot loader, \
which nix8s needs to build a system for it.";

/// Write a NixOS module with the hardware of machines
///
/// It asks each machine, which must run NixOS. Nothing changes on it.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct HardwareArgs {
    /// Machines by their names, or their members' if these are unique
    #[arg(required = true, value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines))]
    nodes: Vec<String>,
}

/// Writes a file for each machine.
pub fn run(cx: &Cx<'_>, args: &HardwareArgs) -> Result<Exit, CliError> {
    let HardwareArgs { nodes } = args;
    access::refuse_simulated(cx, "node hardware")?;
    let fleet = project::load_fleet(cx)?;
    let found: Vec<ConfiguredMachine> =
        nodes.iter().map(|node| project::find_machine(&fleet, node)).collect::<Result<_, _>>()?;
    let directory = sources::find_project_directory(cx).map_err(|error| {
        CliError::new(ErrorKind::File, "could not find the directory of the configuration").because(error)
    })?;
    let mut written = Vec::new();
    for ConfiguredMachine { cluster, machine } in &found {
        let name = &machine.name;
        let Some(place) = &machine.hardware else {
            let message = format!("the system of {name} would not use its hardware file");
            let key = format!("provisioning.{}.hardwareConfig", machine.provisioner.as_str());
            return Err(CliError::new(ErrorKind::Usage, message).hint(format!(
                "Remove {key}: false from the \
                                                                              configuration."
            )));
        };
        let path = directory.join(place);
        refuse_others(&path)?;
        let machines = environment::connect_machines(cx, cluster)?;
        let scanned = ask(&machines, &hardware::scan(machine))?;
        let around = hardware::around(machine).map(|command| ask(&machines, &command)).transpose()?;
        let Description { module, undetermined } =
            hardware::describe(machine, cluster, &scanned, around.as_deref());
        write(&path, &module)?;
        if cx.out.format == Format::Text {
            cx.out.say(&format!("Wrote {place}. It is now part of {name}'s system."));
            for (what, option) in &undetermined {
                cx.out.say(&format!("{name} does not report {what}: set {option} under its `nixos` key."));
            }
        }
        let undetermined: Vec<&str> = undetermined.iter().map(|(_, option)| *option).collect();
        written.push(json!({ "machine": name, "file": place, "unsaid": undetermined }));
    }
    if cx.out.format == Format::Json {
        cx.out.json(&json!({ "version": document::VERSION, "machines": written }));
    } else if directory.join("flake.nix").is_file() {
        cx.out.say("In a Git repository, Nix only sees them after `git add`.");
    }
    Ok(Exit::Done)
}

/// Runs a command on a machine, and returns its output.
fn ask(machines: &Machines, command: &Command) -> Result<String, CliError> {
    let nix8s_core::tool::Host::Machine { name, .. } = &command.on else {
        unreachable!("machines are asked")
    };
    let output = real_time::block_on(machines.run(command))?.map_err(|error| {
        let message = format!("could not reach {name}: {}", error.describe_with_advice());
        CliError::new(ErrorKind::MachineFailed, message)
    })?;
    if output.status == 0 {
        return Ok(output.stdout);
    }
    let message = format!("could not detect the hardware of {name}: exit code {}", output.status);
    let reported = output.stderr.lines().map(str::to_owned).collect();
    let hint = "It must run NixOS with nixos-generate-config, which system.disableInstallerTools removes.";
    Err(CliError::new(ErrorKind::MachineFailed, message).with_output(reported).hint(hint))
}

/// Refuses to replace a file that nix8s did not write.
fn refuse_others(path: &Path) -> Result<(), CliError> {
    match fs::read_to_string(path) {
        Ok(text) if text.starts_with(hardware::HEADER) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Ok(_) => {
            let message = format!("{} already exists and was not written by nix8s", path.display());
            Err(CliError::new(ErrorKind::Exists, message)
                .hint("It is already part of the machine's system. To generate a new one, move it away."))
        }
        Err(error) => Err(failed(path, error)),
    }
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    let made = path.parent().map_or(Ok(()), fs::create_dir_all);
    let written = made.and_then(|()| file::replace(&[(path.to_owned(), text.as_bytes())], Durability::Fsync));
    written.map_err(|error| failed(path, error))
}

fn failed(path: &Path, error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, format!("could not write {}", path.display())).because(error)
}
