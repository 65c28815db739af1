//! `nix8s apply`: shows the plan, asks for approval, and changes machines until they are as configured.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::value::size::parse_duration;

use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::complete;
use crate::context::host_key;
use crate::context::host_key::AcceptedHostKey;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::apply_clusters::Request;
use crate::operations::apply_clusters::apply_clusters;
use crate::operations::apply_clusters::preview_clusters;
use crate::operations::saved_plan::open_plan;
use crate::serve::apply::apply_while_serving;
use crate::serve::boot_server::Audience;

const EXAMPLES: &str = "\
Examples:
  nix8s apply --simulate                           show the plan, ask, and apply
  nix8s apply prod --simulate --yes --faults many  no prompt, with faults
  nix8s apply staging prod --simulate              two clusters, in this order
  nix8s apply --simulate --pace 1                  slow enough to watch
  nix8s apply --simulate --erase w3:foreign        erase w3 even if it has data
  nix8s apply --simulate --phase provisioning      only install the machines
  nix8s apply --plan prod.plan                     apply a saved plan
  nix8s apply --serve                              also run the PXE boot server

On Ctrl-C, `apply` finishes the running steps and exits; a second Ctrl-C exits immediately. To resume, run `apply` again.";

/// Show the plan, ask for approval, and change the machines to match the configuration
#[derive(Debug, Clone, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ApplyArgs {
    /// The clusters to apply, in this order [default: all]
    #[arg(value_name = "CLUSTER", add = ArgValueCandidates::new(complete::list_clusters))]
    clusters: Vec<String>,
    /// Do not prompt; run only the steps that are approved by `policy` in the configuration or by other flags
    #[arg(short, long)]
    yes: bool,
    /// Only show the plan, as `nix8s plan` does
    #[arg(long, conflicts_with_all = ["serve", "accept_host_key", "phase"])]
    dry_run: bool,
    /// Apply a plan saved by `nix8s plan --out`; fails if the plan is outdated
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    plan: Option<PathBuf>,
    /// Give up after this time, for example 30m [default: reconciler.timeout]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// Only start steps of this phase: pre, discovery, provisioning, kubernetes, cozystack, post, or one of
    /// `bootstrap.phases`
    #[arg(long, value_name = "PHASE", add = ArgValueCandidates::new(complete::list_phases))]
    phase: Option<String>,
    /// Trust this SSH host key for a machine from now on (NODE=SHA256:...); may be repeated
    #[arg(long, value_name = "NODE=FINGERPRINT", value_parser = host_key::parse_accepted_key)]
    accept_host_key: Vec<AcceptedHostKey>,
    /// Also run the PXE boot server, as `nix8s pxe serve` does
    #[arg(long)]
    serve: bool,
    /// With --serve, also offer an installer to machines that use the nixos-anywhere provisioner
    #[arg(long, requires = "serve")]
    serve_all: bool,
    /// With --serve, serve the web page on ADDRESS:PORT [default: 127.0.0.1:8090]
    #[arg(long, value_name = "ADDR", requires = "serve")]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    approval: ApprovalArgs,
}

/// Applies or previews the plans. With `--serve`, also boots machines over the network in the meantime.
pub fn run(cx: &Cx<'_>, args: &ApplyArgs) -> Result<Exit, CliError> {
    let fleet = project::load_fleet(cx)?;
    let ApplyArgs {
        mut clusters,
        plan,
        yes,
        dry_run,
        serve_all,
        timeout,
        phase,
        accept_host_key,
        serve,
        listen,
        approval,
    } = args.clone();
    let saved_plans = plan.map(|path| open_plan(cx, &path, &fleet, (&clusters, &approval))).transpose()?;
    if let Some(saved_plans) = saved_plans.as_ref().filter(|_| clusters.is_empty()) {
        clusters = saved_plans.keys().map(ToString::to_string).collect();
    }
    let saved_plans = saved_plans.unwrap_or_default();
    let request = Request { clusters, yes, timeout, phase, accept_host_key, approval, saved_plans };
    if dry_run {
        preview_clusters(cx, &request, &fleet)
    } else if serve {
        let audience = if serve_all { Audience::AllNewMachines } else { Audience::PxeMachines };
        apply_while_serving(cx, &request, &fleet, (audience, listen))
    } else {
        apply_clusters(cx, &request, &fleet)
    }
}
