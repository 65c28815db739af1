//! `nix8s apply`: shows the plan, asks for approval, and changes machines until they are as configured.

mod several;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::approval::Approval;
use nix8s_core::approval::Risk;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::value::size::parse_duration;
use nix8s_engine::ending::Ending;
use nix8s_engine::state::dir::StateDir;

use crate::context::Cx;
use crate::context::approval;
use crate::context::approval::ApprovalArgs;
use crate::context::complete;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::context::host_key;
use crate::context::host_key::Accepted;
use crate::context::project;
use crate::context::state_dir;
use crate::context::suggest;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::apply::choose_exit_code;
use crate::operations::apply::converge_cluster;
use crate::operations::plan;
use crate::operations::plan::PlannedCluster;
use crate::report::plan::View;
use crate::report::plans::render;
use crate::serve::boot_server;

const EXAMPLES: &str = "\
Examples:
  nix8s apply --simulate                           show the plan, ask, do it
  nix8s apply prod --simulate --yes --faults many  approved by policy
  nix8s apply staging prod --simulate              one after the other
  nix8s apply --simulate --pace 1                  slow enough to watch
  nix8s apply --simulate --erase w3:foreign        even if it contains data
  nix8s apply --simulate --phase provisioning      only install
  nix8s apply --serve                              with network boot

Ctrl-C finishes the running steps and stops; a second Ctrl-C stops at once. In both cases `apply` resumes later.";

/// Show the plan, ask for approval, and change machines until they are as configured
#[derive(Debug, Default, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ApplyArgs {
    /// The clusters, in this order [default: all]
    #[arg(value_name = "CLUSTER", add = ArgValueCandidates::new(complete::list_clusters))]
    clusters: Vec<String>,
    /// Do not ask: `policy` in the configuration and the flags below approve steps
    #[arg(short, long)]
    yes: bool,
    /// Give up after this time, for example 30m [default: reconciler.timeout]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// Only start steps of this phase: pre, discovery, provisioning, kubernetes, cozystack, post, or one of
    /// `bootstrap.phases`
    #[arg(long, value_name = "PHASE", add = ArgValueCandidates::new(complete::list_phases))]
    phase: Option<String>,
    /// Accept this SSH host key of a machine from now on, as NODE=SHA256:...; may be repeated
    #[arg(long, value_name = "NODE=FINGERPRINT", value_parser = host_key::parse_accepted_key)]
    accept_host_key: Vec<Accepted>,
    /// Also serve machines that boot over the network, as `nix8s pxe serve` does
    #[arg(long)]
    serve: bool,
    /// With --serve, the address of the web page: ADDRESS:PORT [default: 127.0.0.1:8090]
    #[arg(long, value_name = "ADDR", requires = "serve")]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    approval: ApprovalArgs,
}

impl ApplyArgs {
    /// The whole of one cluster.
    pub fn of(cluster: &ClusterName, yes: bool) -> Self {
        Self { clusters: vec![cluster.to_string()], yes, ..Self::default() }
    }
}

/// Carries out the plans, and boots machines over the network meanwhile, if the flags ask for it.
pub fn run(cx: &Cx<'_>, args: &ApplyArgs) -> Result<Exit, CliError> {
    let fleet = project::load_fleet(cx)?;
    if !args.serve {
        let exit = each(cx, args, &fleet)?;
        if cx.global.simulate && exit == Exit::Done {
            project::mention_unchecked(cx);
        }
        return Ok(exit);
    }
    if cx.global.simulate {
        let message = "--serve is for real machines: simulated ones boot without a server";
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    let approved = args.approval.list_machines_to_erase(&fleet);
    boot_server::run_with_boot_server(cx, &fleet, approved, args.listen, || {
        let mut fleet = fleet.clone();
        loop {
            let exit = each(cx, args, &fleet)?;
            let now = project::load_fleet(cx)?;
            let is_same =
                serde_json::to_value(&now.clusters).ok() == serde_json::to_value(&fleet.clusters).ok();
            if exit != Exit::Done || is_same {
                return Ok(exit);
            }
            // Machines that were approved meanwhile, for example.
            cx.out.say("The configuration has changed: applying it again.");
            fleet = now;
        }
    })
}

/// Carries out the plans, one cluster after the other.
fn each(cx: &Cx<'_>, args: &ApplyArgs, fleet: &Fleet) -> Result<Exit, CliError> {
    let ApplyArgs { clusters, yes, accept_host_key, approval, .. } = args;
    // The names of machines are only unique in their own cluster.
    let clusters = match clusters.as_slice() {
        [] if approval.names_machines() || fleet.clusters.is_empty() => {
            vec![project::select_cluster(fleet, None)?]
        }
        [] => project::select_clusters(fleet, None)?,
        [one] => vec![project::select_cluster(fleet, Some(one))?],
        several => chosen(fleet, several, approval)?,
    };
    let asked = confirmation::choose_approver(*yes);
    if let [cluster] = clusters.as_slice() {
        host_key::accept_host_keys(cx, fleet, cluster, accept_host_key)?;
        return one(cx, Job::new(cx, args, fleet, cluster, asked)?, asked);
    }
    for accepted in accept_host_key {
        host_key::accept_host_keys(
            cx,
            fleet,
            &*accepted.find_cluster(fleet)?,
            std::slice::from_ref(accepted),
        )?;
    }
    several::run(cx, args, fleet, &clusters, asked)
}

/// The clusters of these names, each once.
fn chosen(fleet: &Fleet, names: &[String], approval: &ApprovalArgs) -> Result<Vec<Arc<Cluster>>, CliError> {
    if approval.names_machines() {
        let message = "--node and --erase need exactly one cluster: name the one with these machines";
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    let mut chosen: Vec<Arc<Cluster>> = Vec::new();
    for name in names {
        let cluster = project::select_cluster(fleet, Some(name))?;
        if chosen.iter().all(|other| other.name != cluster.name) {
            chosen.push(cluster);
        }
    }
    Ok(chosen)
}

/// A cluster with its lock, so that no other process works on it.
struct Job {
    cluster: Arc<Cluster>,
    state: Arc<StateDir>,
    approval: Approval,
}

impl Job {
    fn new(
        cx: &Cx<'_>,
        args: &ApplyArgs,
        fleet: &Fleet,
        cluster: &Arc<Cluster>,
        asked: Approver,
    ) -> Result<Self, CliError> {
        let ApplyArgs { timeout, phase, approval, .. } = args;
        let mut cluster = Arc::clone(cluster);
        if let Some(timeout) = timeout {
            Arc::make_mut(&mut cluster).reconciler.timeout = *timeout;
        }
        let state = state_dir::open_to_plan(cx, &cluster.name, "apply")?;
        let history = state_dir::read_history(&state)?;
        systems::prepare_systems(cx, &cluster, &history)?;
        let denied = match asked {
            Approver::Policy => approval::list_denied_risks(fleet.policy, approval, &history),
            Approver::Person | Approver::NoTerminal => BTreeSet::new(),
        };
        let mut approval = approval.build_approval(&cluster, &history, denied)?;
        approval.phase = phase.as_deref().map(|name| phase_of(&cluster, name)).transpose()?;
        Ok(Self { cluster, state, approval })
    }
}

/// Applies one cluster. The plan is made once, and what was shown is what the user approves.
fn one(cx: &Cx<'_>, job: Job, asked: Approver) -> Result<Exit, CliError> {
    let Job { cluster, state, mut approval } = job;
    let report = converge_cluster(cx, &cluster, &state, approval.clone(), asked, None)?;
    // What policy does not allow unattended can be approved on a terminal.
    if let (Ending::NeedsApproval { .. }, Approver::Person) = (&report.ending, asked)
        && let PlannedCluster { changed, plan, forecast, over_limit: Some(count) } =
            plan::plan_with_approval(cx, &cluster, &approval)?
    {
        let view = View { cluster: &cluster, changed: &changed, plan: &plan, forecast: &forecast };
        cx.out.data(&format!("{}\n", render(&[view], cx.out.detail, cx.out.paint)));
        let risk = plan.steps.iter().chain(&forecast).map(|step| step.risk).max().unwrap_or(Risk::Interrupts);
        confirmation::confirm_plan(cx.out, asked, risk, confirmation::BY_POLICY)?;
        approval.max_affected = Some(count);
        let report = converge_cluster(cx, &cluster, &state, approval, asked, Some(risk))?;
        return choose_exit_code(&report, asked, &cluster);
    }
    choose_exit_code(&report, asked, &cluster)
}

/// The phase with the name that the user gave.
fn phase_of(cluster: &Cluster, name: &str) -> Result<String, CliError> {
    let known: Vec<String> = cluster.bootstrap.phases.iter().map(|phase| phase.name.clone()).collect();
    match known.iter().any(|phase| phase == name) {
        true => Ok(name.to_owned()),
        false => Err(suggest::explain_unknown_name("phase", name, known)),
    }
}
