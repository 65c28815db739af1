//! Applies one cluster or several: takes their locks, asks for approval, and converges one after the other.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::sync::Arc;
use std::time::Duration;

use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::phase_name;
use nix8s_core::planner::saved_plan::SavedCluster;
use nix8s_engine::ending::Ending;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::marker;

use crate::catch_up;
use crate::context::Cx;
use crate::context::approval;
use crate::context::approval::ApprovalArgs;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::context::host_key;
use crate::context::host_key::AcceptedHostKey;
use crate::context::own_authority;
use crate::context::project;
use crate::context::state_dir;
use crate::context::suggest;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::apply::RunApproval;
use crate::operations::apply::choose_exit_code;
use crate::operations::apply::converge_cluster;
use crate::operations::first_contact::meet_new_machines;
use crate::operations::plan;
use crate::operations::plan::PlannedCluster;
use crate::output::Detail;
use crate::output::Format;
use crate::report::failure;
use crate::report::json as document;
use crate::report::json::Message;
use crate::report::json::VERSION;
use crate::report::plans::render;
use crate::report::view::View;

/// The clusters to apply, and the user's approval.
#[derive(Debug, Default)]
pub struct Request {
    /// The clusters, in this order; empty for all clusters.
    pub clusters: Vec<String>,
    /// Whether policy approves steps instead of the user.
    pub yes: bool,
    /// Replaces `reconciler.timeout`.
    pub timeout: Option<Duration>,
    /// The only phase whose steps are started.
    pub phase: Option<String>,
    /// The SSH host keys that the user accepts.
    pub accept_host_key: Vec<AcceptedHostKey>,
    /// The flags that approve changes.
    pub approval: ApprovalArgs,
    /// The saved plans that the runs must stay within.
    pub saved_plans: BTreeMap<ClusterName, SavedCluster>,
}

/// Applies the clusters. After a successful simulation, names the checks that the simulation left out.
pub fn apply_clusters(cx: &Cx<'_>, args: &Request, fleet: &Fleet) -> Result<Exit, CliError> {
    let exit = select_and_apply(cx, args, fleet)?;
    if cx.global.simulate && exit == Exit::Done {
        project::print_unchecked_notice(cx);
    }
    Ok(exit)
}

/// Prints the plans that [`apply_clusters`] would show, and changes nothing.
pub fn preview_clusters(cx: &Cx<'_>, args: &Request, fleet: &Fleet) -> Result<Exit, CliError> {
    for cluster in select_requested_clusters(args, fleet)? {
        let planned = plan::plan_with_flags(cx, &cluster, &args.approval)?;
        print_plans(cx, &[planned.view(&cluster)]);
    }
    Ok(Exit::Done)
}

/// Prints plans as text or as JSON lines.
pub fn print_plans(cx: &Cx<'_>, views: &[View<'_>]) {
    match cx.out.format {
        Format::Text => cx.out.print_report(&format!("{}\n", render(views, cx.out.detail, cx.out.paint))),
        Format::Json => {
            for view in views {
                let plan = document::convert_plan(*view);
                cx.out.print_json_line(&Message::Plan { version: VERSION, plan: Box::new(plan) });
            }
        }
    }
}

fn select_requested_clusters(args: &Request, fleet: &Fleet) -> Result<Vec<Arc<Cluster>>, CliError> {
    // The names of machines are only unique in their own cluster.
    match args.clusters.as_slice() {
        [] if args.approval.names_machines() || fleet.clusters.is_empty() => {
            Ok(vec![project::select_cluster(fleet, None)?])
        }
        [] => project::select_clusters(fleet, None),
        [one] => Ok(vec![project::select_cluster(fleet, Some(one))?]),
        several => select_named_clusters(fleet, several, &args.approval),
    }
}

/// Carries out the plans, one cluster after the other.
fn select_and_apply(cx: &Cx<'_>, args: &Request, fleet: &Fleet) -> Result<Exit, CliError> {
    let Request { yes, accept_host_key, .. } = args;
    let clusters = select_requested_clusters(args, fleet)?;
    let asked = confirmation::choose_approver(*yes);
    if let [cluster] = clusters.as_slice() {
        host_key::accept_host_keys(cx, fleet, cluster, accept_host_key)?;
        return apply_one(cx, Job::new(cx, args, fleet, cluster, asked)?, asked);
    }
    for accepted in accept_host_key {
        host_key::accept_host_keys(
            cx,
            fleet,
            &*accepted.find_cluster(fleet)?,
            std::slice::from_ref(accepted),
        )?;
    }
    apply_several(cx, args, fleet, &clusters, asked)
}

/// Looks up the named clusters, and drops duplicates.
fn select_named_clusters(
    fleet: &Fleet,
    names: &[String],
    approval: &ApprovalArgs,
) -> Result<Vec<Arc<Cluster>>, CliError> {
    if approval.names_machines() {
        let message =
            "--node and --erase need exactly one cluster: specify the cluster that has these machines";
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

/// A cluster that is prepared for a run. The job holds the cluster's lock, so that no other process works on the cluster.
struct Job {
    cluster: Arc<Cluster>,
    state: Arc<StateDir>,
    run: RunApproval,
}

impl Job {
    fn new(
        cx: &Cx<'_>,
        args: &Request,
        fleet: &Fleet,
        cluster: &Arc<Cluster>,
        asked: Approver,
    ) -> Result<Self, CliError> {
        let Request { timeout, phase, approval, .. } = args;
        let mut cluster = Arc::clone(cluster);
        if let Some(timeout) = timeout {
            Arc::make_mut(&mut cluster).reconciler.timeout = *timeout;
        }
        let state = state_dir::open_locked(cx, &cluster.name, "apply")?;
        catch_up::prepare_run(cx, &cluster, &state)?;
        // A request that was made during an earlier run may contain an approval.
        let history = marker::add_pending_requests(&*state, &cluster, &state_dir::read_history(&state)?)
            .map_err(|error| state_dir::explain_io_error(&state, error))?;
        own_authority::ensure_authority_is_usable(cx, &cluster, &history)?;
        systems::prepare_systems(cx, &cluster, &state)?;
        let denied = match asked {
            Approver::Policy => approval::list_denied_risks(fleet.policy, approval, &history),
            Approver::Person | Approver::NoTerminal => BTreeSet::new(),
        };
        let mut approval = approval.build_approval(&cluster, &history, denied)?;
        approval.phase = phase.as_deref().map(|name| find_phase(&cluster, name)).transpose()?;
        let saved_plan = args.saved_plans.get(&cluster.name).cloned().map(Arc::new);
        if asked == Approver::Person && !cx.global.simulate && saved_plan.is_none() {
            let erasable = meet_new_machines(cx, &cluster, &history, &approval)?;
            // The user must see the disks, which only the full text of a plan lists.
            if cx.out.detail != Detail::Quiet
                && cx.out.format == Format::Text
                && std::io::stdout().is_terminal()
            {
                approval.offered = erasable;
            }
        }
        Ok(Self {
            cluster,
            state,
            run: RunApproval { approval, asked, covered: None, shown: None, saved_plan },
        })
    }
}

/// Applies one cluster, and asks within the run.
fn apply_one(cx: &Cx<'_>, job: Job, asked: Approver) -> Result<Exit, CliError> {
    let Job { cluster, state, mut run } = job;
    let report = converge_cluster(cx, &cluster, &state, run.clone())?;
    // At a terminal, the user can approve a plan that affects more machines than policy allows for an unattended run.
    if let (Ending::NeedsApproval { .. }, Approver::Person) = (&report.ending, asked)
        && let PlannedCluster { changed, plan, forecast, systems, over_limit: Some(count), .. } =
            plan::plan_with_approval(cx, &cluster, &run.approval)?
    {
        let view = View {
            cluster: &cluster,
            changed: &changed,
            plan: &plan,
            forecast: &forecast,
            systems: &systems,
        };
        cx.out.print_report(&format!("{}\n", render(&[view], cx.out.detail, cx.out.paint)));
        let risk = plan.steps.iter().chain(&forecast).map(|step| step.risk).max().unwrap_or(Risk::Interrupts);
        confirmation::confirm_plan(cx.out, asked, risk, confirmation::POLICY_HINT)?;
        run.approval.max_affected = Some(count);
        run.limit_to(view);
        let report = converge_cluster(cx, &cluster, &state, RunApproval { covered: Some(risk), ..run })?;
        return choose_exit_code(&report, asked, &cluster);
    }
    choose_exit_code(&report, asked, &cluster)
}

/// Finds the bootstrap phase that the user named.
fn find_phase(cluster: &Cluster, name: &str) -> Result<String, CliError> {
    let known: Vec<String> = cluster.bootstrap.phases.iter().map(|phase| phase.name.clone()).collect();
    match known.iter().any(|phase| phase == name) {
        true => Ok(name.to_owned()),
        // The name of this phase in cozystack-bootstrap.
        false if name == "provision" => Ok(phase_name::PROVISIONING.to_owned()),
        false => Err(suggest::explain_unknown_name("phase", name, known)),
    }
}

/// Carries out the plans. A cluster that fails does not block the others; the most severe result counts.
fn apply_several(
    cx: &Cx<'_>,
    args: &Request,
    fleet: &Fleet,
    clusters: &[Arc<Cluster>],
    asked: Approver,
) -> Result<Exit, CliError> {
    let mut gravest = Exit::Done;
    let mut note = |outcome: Result<Exit, CliError>| {
        let exit = outcome.unwrap_or_else(|error| {
            failure::print_error(cx.out, &error);
            error.kind.exit()
        });
        gravest = gravest.max_by_severity(exit);
        exit
    };
    let mut jobs = Vec::new();
    for cluster in clusters {
        match Job::new(cx, args, fleet, cluster, asked) {
            Ok(job) => jobs.push(job),
            Err(error) => drop(note(Err(error))),
        }
    }
    // Do not offer to erase disks: with several plans, not all disks would be listed next to the single confirmation prompt.
    jobs.iter_mut().for_each(|job| job.run.approval.offered.clear());
    let covered = match asked {
        // Each plan is shown before it is carried out, because there is no user to ask.
        Approver::Policy => None,
        Approver::Person | Approver::NoTerminal => confirm_all_plans(cx, &mut jobs, asked)?,
    };
    for Job { cluster, state, run } in jobs {
        let outcome = converge_cluster(cx, &cluster, &state, RunApproval { covered, ..run });
        if note(outcome.and_then(|report| choose_exit_code(&report, asked, &cluster))) == Exit::Interrupted {
            break;
        }
    }
    Ok(gravest)
}

/// Shows all plans and asks once. The answer approves their highest risk, and the number of machines that they affect.
fn confirm_all_plans(cx: &Cx<'_>, jobs: &mut [Job], asked: Approver) -> Result<Option<Risk>, CliError> {
    let plans = plan::plan_in_parallel(cx, jobs, |cx, job| {
        plan::plan_with_approval(cx, &job.cluster, &job.run.approval)
    })?;
    let views: Vec<View<'_>> =
        jobs.iter().zip(&plans).map(|(job, planned)| planned.view(&job.cluster)).collect();
    print_plans(cx, &views);
    let steps = || plans.iter().flat_map(|planned| planned.plan.steps.iter().chain(&planned.forecast));
    let Some(risk) = steps().map(|step| step.risk).max() else { return Ok(None) };
    confirmation::confirm_plan(cx.out, asked, risk, confirmation::POLICY_HINT)?;
    for (job, planned) in jobs.iter_mut().zip(&plans) {
        job.run.limit_to(planned.view(&job.cluster));
        job.run.approval.max_affected = planned.over_limit.or(job.run.approval.max_affected);
    }
    Ok(Some(risk))
}
