//! `nix8s run`: reconciles a cluster continuously, until the process is stopped.

use std::net::SocketAddr;
use std::path::Path;
use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::git::UserClone;
use crate::serve::follower::refuse_untracked_parts;
use crate::serve::follower::reload_project;
use crate::serve::keeper::keep_cluster;
use crate::serve::systemd;
use crate::serve::unit;

const EXAMPLES: &str = "\
Examples:
  nix8s run prod                                 check and repair until stopped
  nix8s run prod --listen 127.0.0.1:9108         /metrics, /healthz, status page
  nix8s run prod --branch main                   deploy each new commit of main
  nix8s run prod --unit > nix8s-prod.service     print a systemd unit
  nix8s run --simulate --pace 1 --faults some    on simulated machines

`run` asks no questions: steps that `policy` does not approve wait until you run `apply` on a terminal. `run` reloads the configuration \
when its files change. If the new configuration has errors, `run` reports them and keeps the previous configuration. On Ctrl-C or SIGTERM, \
`run` finishes the running steps and exits.";

/// Reconcile a cluster continuously, running only the steps that `policy` approves
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RunArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Serve metrics and a status page on ADDRESS:PORT. There is no authentication, and no secrets are served
    #[arg(long, value_name = "ADDR")]
    listen: Option<SocketAddr>,
    /// Follow this branch of the remote `origin` in the project's Git clone
    #[arg(long, value_name = "NAME")]
    branch: Option<String>,
    /// Accept only commits signed by a key in FILE (OpenSSH allowed signers, or OpenPGP public keys)
    #[arg(long, value_name = "FILE", requires = "branch")]
    signers: Option<PathBuf>,
    /// Print a systemd unit for this command line, directory and user, and exit
    #[arg(long)]
    unit: bool,
}

/// Reconciles the cluster until the process is asked to stop.
pub fn run(cx: &Cx<'_>, args: &RunArgs) -> Result<Exit, CliError> {
    let RunArgs { cluster, listen, branch, signers, unit } = args;
    refuse_unsupported_flags(cx)?;
    // The signature is checked first, because reading a flake already evaluates its code.
    let open = |branch| UserClone::open(systems::require_project_directory(cx)?, branch, signers.clone());
    let clone = branch.as_deref().map(open).transpose()?;
    let load = || reload_project(cx, clone.as_ref()).and_then(|cx| Ok((project::load_fleet(&cx)?, cx)));
    let (fleet, cx) = load().or_else(|error| match &clone {
        Some(clone) if clone.catch_up()? => load(),
        _ => Err(error),
    })?;
    let wanted = project::select_cluster(&fleet, cluster.as_deref())?;
    if *unit {
        cx.out.print_data(&unit::render_unit(wanted.name.as_str(), Vec::new(), systemd::render_run_unit)?);
        return Ok(Exit::Done);
    }
    clone.iter().try_for_each(|clone| refuse_untracked_parts(&cx, clone, &wanted))?;
    keep_cluster(&cx, &fleet, wanted, *listen, clone)
}

/// Refuses flags that do not work with a loop.
fn refuse_unsupported_flags(cx: &Cx<'_>) -> Result<(), CliError> {
    // A test that kills the service at a given point needs no pace, and is then repeatable.
    if cx.global.simulate && cx.global.pace.is_none() && std::env::var_os(nix8s_sim::KILL_VARIABLE).is_none()
    {
        return Err(CliError::new(
            ErrorKind::Usage,
            "`run --simulate` needs --pace, or simulated time would jump ahead endlessly",
        )
        .hint("Set the speed of the simulation: `nix8s run --simulate --pace 1`."));
    }
    if cx.global.config.as_deref() == Some(Path::new("-")) {
        return Err(CliError::new(
            ErrorKind::Usage,
            "`run` watches the configuration for changes, so it cannot read the configuration from stdin",
        )
        .hint("Name a file or a directory with --config."));
    }
    Ok(())
}
