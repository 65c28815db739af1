//! Writes a NixOS module with the hardware of a machine.

use std::fs;
use std::io;
use std::path::Path;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::tool::Command;
use nix8s_core::tool::hardware;
use nix8s_core::tool::hardware::Description;
use nix8s_engine::port::Exec;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::environment;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Scans a machine and writes its module into the project. Returns the relative path and the description.
pub fn write_hardware_module<'m>(
    cx: &Cx<'_>,
    cluster: &Cluster,
    machine: &'m Machine,
    directory: &Path,
) -> Result<(&'m str, Description), CliError> {
    let name = &machine.name;
    let Some(place) = &machine.hardware else {
        let message = format!("the system of {name} is configured not to use a hardware file");
        let key = format!("provisioning.{}.hardwareConfig", machine.provisioner.as_str());
        return Err(CliError::new(ErrorKind::Usage, message).hint(format!(
            "Remove {key}: false from the \
                                                                              configuration."
        )));
    };
    let path = directory.join(place);
    refuse_user_file(&path)?;
    let machines = environment::connect_machines(cx, cluster)?;
    let scanned = run_scan(&machines, &hardware::scan_drivers(machine))?;
    let around = hardware::scan_mounts_and_bootloader(machine)
        .map(|command| run_scan(&machines, &command))
        .transpose()?;
    let description = hardware::render_hardware_file(machine, cluster, &scanned, around.as_deref());
    write_module(&path, &description.module)?;
    Ok((place, description))
}

/// Runs a command on a machine, and returns its output.
fn run_scan(machines: &Machines, command: &Command) -> Result<String, CliError> {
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
    let output = output.stderr.lines().map(str::to_owned).collect();
    let hint = "The machine must run NixOS and have nixos-generate-config. \
        system.disableInstallerTools removes that program.";
    Err(CliError::new(ErrorKind::MachineFailed, message).with_output(output).hint(hint))
}

/// Refuses to replace a file that nix8s did not write.
fn refuse_user_file(path: &Path) -> Result<(), CliError> {
    match fs::read_to_string(path) {
        Ok(text) if text.starts_with(hardware::HEADER) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Ok(_) => {
            let message = format!("{} already exists and was not written by nix8s", path.display());
            Err(CliError::new(ErrorKind::Exists, message).hint(
                "The file is already part of the machine's system. To generate the module again, move \
                     the file away.",
            ))
        }
        Err(error) => Err(explain_write_error(path, error)),
    }
}

fn write_module(path: &Path, text: &str) -> Result<(), CliError> {
    let made = path.parent().map_or(Ok(()), fs::create_dir_all);
    let written = made
        .and_then(|()| file::replace_private_files(&[(path.to_owned(), text.as_bytes())], Durability::Fsync));
    written.map_err(|error| explain_write_error(path, error))
}

fn explain_write_error(path: &Path, error: io::Error) -> CliError {
    CliError::new(ErrorKind::File, format!("could not write {}", path.display())).because(error)
}
