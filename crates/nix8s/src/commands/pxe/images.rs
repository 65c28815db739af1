//! `nix8s pxe images`: builds the images that machines boot over the network.

use std::path::Path;

use clap_complete::engine::ArgValueCandidates;
use nix8s_boot::image::ANY;
use nix8s_core::tool::boot_image;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::netboot::server;

const EXAMPLES: &str = "\
Examples:
  nix8s pxe images           an installer for all machines, and boot loaders
  nix8s pxe images --node w1 the installer of w1, with its network and system";

/// Build the installer and the boot loaders for network boot
///
/// One image works for all machines that get their address by DHCP. The image of a single machine contains its network
/// settings and system, so it needs no other network.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ImagesArgs {
    /// The cluster whose keys can log in; may be left out when there is only one
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Only the installer of this machine; may be repeated
    #[arg(long, value_name = "NODE", conflicts_with = "cluster", add = ArgValueCandidates::new(complete::list_machines))]
    node: Vec<String>,
}

/// Builds the images with Nix.
pub fn run(cx: &Cx<'_>, args: &ImagesArgs) -> Result<Exit, CliError> {
    let ImagesArgs { cluster, node } = args;
    access::refuse_simulated(cx, "pxe images")?;
    let fleet = project::load_fleet(cx)?;
    let mut wanted = Vec::new();
    for name in node {
        let found = project::find_machine(&fleet, name)?;
        wanted.push((
            found.cluster,
            format!("{}-installer", found.machine.name),
            found.machine.name.to_string(),
        ));
    }
    if wanted.is_empty() {
        let cluster = project::select_cluster(&fleet, cluster.as_deref())?;
        let configuration = format!("{}-discovery", cluster.name);
        wanted.push((cluster, configuration, ANY.to_owned()));
    }
    let directory = server::locate_boot_directory(cx)?;
    std::fs::create_dir_all(&directory).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not create {}", directory.display())).because(error)
    })?;
    for (cluster, configuration, name) in wanted {
        systems::prepare_flake(
            cx,
            &cluster,
            &state_dir::read_history(&*state_dir::open_to_read(cx, &cluster.name)?)?,
        )?;
        systems::add_node_programs(cx, &cluster)?;
        cx.out.say(&format!("Building the image {name}, which takes minutes."));
        build(&systems::find_flake_reference(cx, &cluster)?, &configuration, &directory.join(&name))?;
        cx.out.say(&format!("{} is ready for `nix8s pxe serve`.", directory.join(name).display()));
    }
    Ok(Exit::Done)
}

fn build(flake: &str, configuration: &str, link: &Path) -> Result<(), CliError> {
    let doing = format!("could not build {configuration}");
    let command = boot_image::build(flake, configuration, &link.display().to_string());
    match real_time::block_on(real_time::open_local_exec().run(&command))? {
        Ok(output) if output.status == 0 => Ok(()),
        Ok(output) => {
            let reported: Vec<String> = output.stderr.lines().rev().take(12).map(str::to_owned).collect();
            Err(CliError::new(ErrorKind::ProgramFailed, doing)
                .with_output(reported.into_iter().rev().collect()))
        }
        Err(error @ ExecError::Missing { .. }) => Err(CliError::new(ErrorKind::NoProgram, doing)
            .because(error)
            .hint("Install Nix, 2.19 or newer: https://nixos.org/download, or your system's package `nix`.")),
        Err(error) => Err(CliError::new(ErrorKind::ProgramFailed, doing).because(error)),
    }
}
