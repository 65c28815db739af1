//! Builds installer images, and writes them to USB sticks.

pub mod generic;
mod write;

use std::io::Read;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Fleet;
use nix8s_core::model::Machine;
use nix8s_core::tool::iso;
use nix8s_core::tool::usb;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::report::names::pluralise;

/// The machine or cluster that an image installs.
pub struct ImageTarget {
    cluster: Arc<Cluster>,
    /// `None` if the image installs any machine of the cluster.
    machine: Option<Arc<Machine>>,
}

impl ImageTarget {
    /// Finds the machine with this name or, if there is none, the cluster with this name.
    pub fn find(fleet: &Fleet, name: &str) -> Result<Self, CliError> {
        let cluster = fleet.clusters.values().find(|cluster| cluster.name.as_str() == name);
        if let Some(cluster) = cluster.filter(|_| project::match_machines(fleet, name).is_empty()) {
            return Ok(Self { cluster: Arc::clone(cluster), machine: None });
        }
        let found = project::find_machine(fleet, name)?;
        Ok(Self { cluster: found.cluster, machine: Some(found.machine) })
    }

    /// The name of the machine or the cluster.
    pub fn name(&self) -> &str {
        self.machine.as_ref().map_or(self.cluster.name.as_str(), |machine| machine.name.as_str())
    }
}

/// Builds the image of a machine or a cluster, and returns its path.
pub fn build_image(cx: &Cx<'_>, found: &ImageTarget) -> Result<PathBuf, CliError> {
    let cluster = &found.cluster;
    let flake = systems::open_flake(
        cx,
        cluster,
        systems::Purpose::Image(&*state_dir::open_to_read(cx, &cluster.name)?),
    )?;
    cx.out.print_message(&format!("Building the image of {}. This takes several minutes.", found.name()));
    run_build(
        &flake.reference,
        &iso::format_configuration_name(cluster.name.as_str(), found.machine.as_deref()),
        found.name(),
    )
}

/// Builds an image with Nix, and returns its path. The link to the result is created in the current directory.
fn run_build(flake: &str, configuration: &str, name: &str) -> Result<PathBuf, CliError> {
    let doing = format!("could not build {name}.iso");
    let build = iso::build_image(flake, configuration, &format!("{name}.iso"));
    let output = match real_time::block_on(real_time::open_local_exec().run(&build))? {
        Ok(output) if output.status == 0 => output,
        Ok(output) => {
            let output: Vec<String> = output.stderr.lines().rev().take(12).map(str::to_owned).collect();
            return Err(CliError::new(ErrorKind::ProgramFailed, doing)
                .with_output(output.into_iter().rev().collect()));
        }
        Err(error @ ExecError::Missing { .. }) => {
            return Err(CliError::new(ErrorKind::NoProgram, doing).because(error).hint(
                "Install Nix, 2.19 or newer: https://nixos.org/download, or your system's package `nix`.",
            ));
        }
        Err(error) => return Err(CliError::new(ErrorKind::ProgramFailed, doing).because(error)),
    };
    find_image_in(Path::new(output.stdout.trim()))
}

/// Finds the `.iso` file in the output of a Nix build.
pub fn find_image_in(built: &Path) -> Result<PathBuf, CliError> {
    let directory = built.join("iso");
    let unread = |error| {
        CliError::new(ErrorKind::File, format!("could not read {}", directory.display())).because(error)
    };
    let mut images =
        std::fs::read_dir(&directory).map_err(unread)?.filter_map(Result::ok).map(|entry| entry.path());
    let image = images.find(|path| path.extension().is_some_and(|end| end == "iso"));
    image.ok_or_else(|| {
        CliError::new(ErrorKind::ProgramFailed, format!("there is no image in {}", directory.display()))
    })
}

/// Fails if a file is not the image of this machine or cluster, because the wrong image would install another machine.
pub fn ensure_image_is_for(image: &Path, whose: &str) -> Result<(), CliError> {
    let unread =
        |error| CliError::new(ErrorKind::File, format!("could not read {}", image.display())).because(error);
    let mut begin = Vec::new();
    let file = std::fs::File::open(image).map_err(unread)?;
    file.take(2 * iso::LABEL_OFFSET as u64).read_to_end(&mut begin).map_err(unread)?;
    iso::ensure_image_belongs_to(&begin, whose).map_err(|why| {
        CliError::new(ErrorKind::Approval, format!("{} is not the image of {whose}: {why}", image.display()))
            .hint("Nothing was written. Without `--image`, nix8s builds the right image.")
    })
}

/// Inspects a disk, and fails unless an image of `image` bytes may be written to the disk.
pub fn ensure_disk_is_usable(device: &Path, image: u64) -> Result<usb::Device, CliError> {
    let refused = |message: String| {
        CliError::new(ErrorKind::Approval, message).hint("Nothing was written. `lsblk` lists the disks.")
    };
    let output = match real_time::block_on(
        real_time::open_local_exec().run(&usb::inspect_device(&device.display().to_string())),
    )? {
        Ok(output) if output.status == 0 => output.stdout,
        Ok(_) => return Err(refused(format!("{} is not a disk of this computer", device.display()))),
        Err(error) => {
            let hint = "Without lsblk, nix8s cannot tell a USB stick from this computer's disk: write the image with another program.";
            return Err(CliError::new(ErrorKind::NoProgram, "could not inspect the disk")
                .because(error)
                .hint(hint));
        }
    };
    let found = usb::parse_device(&output).map_err(|error| refused(error.to_string()))?;
    found.ensure_writable(image).map_err(|error| refused(error.to_string()))?;
    Ok(found)
}

/// Asks for approval, erases the disk, and writes the image to it.
pub fn confirm_and_write(cx: &Cx<'_>, image: &Path, device: &Path, yes: bool) -> Result<(), CliError> {
    let size = std::fs::metadata(image).map(|about| about.len());
    let size = size.map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read {}", image.display())).because(error)
    })?;
    let found = ensure_disk_is_usable(device, size)?;
    let what = format!("{} ({})", device.display(), found.describe());
    if yes && !found.is_removable() {
        let message = format!("{what} is an internal disk, which `--yes` does not erase");
        return Err(CliError::new(ErrorKind::Approval, message)
            .hint("Nothing was written. Without `--yes`, nix8s asks whether the disk may be erased."));
    }
    let is_agreed = match confirmation::choose_approver(yes) {
        Approver::Policy => true,
        Approver::NoTerminal => {
            let message = format!("{what} would be erased, and there is no terminal to ask for approval");
            return Err(
                CliError::new(ErrorKind::Approval, message).hint("`--yes` erases the disk without asking.")
            );
        }
        Approver::Person => {
            let question = cx.out.paint_err.red(format!("Erase {what}, and write the image to it?"));
            matches!(
                confirmation::prompt_for_line(cx.out, &format!("{question} [y/N] "))
                    .to_ascii_lowercase()
                    .as_str(),
                "y" | "yes"
            )
        }
    };
    if !is_agreed {
        return Err(CliError::new(ErrorKind::Approval, "nothing was written"));
    }
    cx.out.print_message(&format!(
        "Writing {} to {what}.",
        pluralise(size.div_ceil(1_000_000) as usize, "megabyte")
    ));
    write::write_and_verify(image, device).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not write the image to {}", device.display()))
            .because(error)
            .hint(
                "The disk is not bootable. Reconnect the disk and run the command again; use `--image` to reuse the built image.",
            )
    })
}
