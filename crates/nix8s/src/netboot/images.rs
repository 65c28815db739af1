//! Builds the images that machines boot over the network.

use std::path::Path;

use nix8s_boot::image::GENERIC_IMAGE;
use nix8s_core::model::Fleet;
use nix8s_core::tool::boot_image;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::netboot::server;

/// Builds the installers of these machines, or else the installer for all machines of a cluster.
pub fn build_images(
    cx: &Cx<'_>,
    fleet: &Fleet,
    cluster: Option<&str>,
    nodes: &[String],
) -> Result<(), CliError> {
    let mut wanted = Vec::new();
    for name in nodes {
        let found = project::find_machine(fleet, name)?;
        wanted.push((
            found.cluster,
            format!("{}-installer", found.machine.name),
            found.machine.name.to_string(),
        ));
    }
    if wanted.is_empty() {
        let cluster = project::select_cluster(fleet, cluster)?;
        let configuration = format!("{}-discovery", cluster.name);
        wanted.push((cluster, configuration, GENERIC_IMAGE.to_owned()));
    }
    let directory = server::locate_boot_directory(cx)?;
    std::fs::create_dir_all(&directory).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not create {}", directory.display())).because(error)
    })?;
    for (cluster, configuration, name) in wanted {
        let flake = systems::open_flake(
            cx,
            &cluster,
            systems::Purpose::Image(&*state_dir::open_to_read(cx, &cluster.name)?),
        )?;
        cx.out.print_message(&format!("Building the image {name}. This takes several minutes."));
        build_image(&flake.reference, &configuration, &directory.join(&name))?;
        cx.out.print_message(&format!("{} is ready for `nix8s pxe serve`.", directory.join(name).display()));
    }
    Ok(())
}

fn build_image(flake: &str, configuration: &str, link: &Path) -> Result<(), CliError> {
    let doing = format!("could not build {configuration}");
    let command = boot_image::build(flake, configuration, &link.display().to_string());
    match real_time::block_on(real_time::open_local_exec().run(&command))? {
        Ok(output) if output.status == 0 => Ok(()),
        Ok(output) => {
            let output: Vec<String> = output.stderr.lines().rev().take(12).map(str::to_owned).collect();
            Err(CliError::new(ErrorKind::ProgramFailed, doing)
                .with_output(output.into_iter().rev().collect()))
        }
        Err(error @ ExecError::Missing { .. }) => Err(CliError::new(ErrorKind::NoProgram, doing)
            .because(error)
            .hint("Install Nix, 2.19 or newer: https://nixos.org/download, or your system's package `nix`.")),
        Err(error) => Err(CliError::new(ErrorKind::ProgramFailed, doing).because(error)),
    }
}
