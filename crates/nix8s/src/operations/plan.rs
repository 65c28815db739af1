//! Observes a cluster and plans its changes, without carrying them out.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::List;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::evaluation::difference::SystemChange;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::Wait;
use nix8s_core::planner::reconcile;
use nix8s_core::planner::saved_plan::SavedCluster;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::Observed;
use nix8s_engine::observe::list_observed_machines;
use nix8s_engine::observe::observe;
use nix8s_engine::observe::recall_last_observation;
use nix8s_engine::observe::system_changes::describe_system_changes;
use nix8s_engine::progress::Progress;
use nix8s_engine::saved_plan::digest_new_sources;
use nix8s_engine::sharing::Direction;
use nix8s_engine::sharing::Sharing;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::last_observation;
use nix8s_engine::state::last_observation::LastObservation;
use nix8s_engine::state::marker;
use nix8s_engine::world::World;

use crate::cluster::OpenCluster;
use crate::cluster::open_journal;
use crate::computer::askpass;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::changed;
use crate::context::own_authority;
use crate::context::parallel;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::saved_plan;
use crate::output::Detail;
use crate::output::escape_controls;
use crate::report::names::pluralise;
use crate::report::phases::ActivityLines;
use crate::report::requests::describe_requests;
use crate::report::view::View;
use crate::report::words;

/// The plan for a cluster, and the steps that are expected to follow.
pub struct PlannedCluster {
    /// The changes in the configuration since the cluster last converged.
    pub changed: Vec<String>,
    /// The steps that are possible now.
    pub plan: Plan,
    /// The steps that are expected to follow until the cluster has converged.
    pub forecast: Vec<Step>,
    /// What changes in the systems of the machines.
    pub systems: Vec<SystemChange>,
    /// The number of affected machines, if it is more than the flags and policy allow.
    pub over_limit: Option<u32>,
    /// The record for a plan file; only [`plan_for_saving`] makes it.
    pub saved: Option<SavedCluster>,
}

/// Where a plan's observation comes from, and whether the plan is saved.
enum Mode {
    Observe,
    ObserveAndSave,
    /// Plans as if these requests had been recorded.
    Assume(Vec<What>),
    Recall(Box<LastObservation>),
}

impl PlannedCluster {
    /// Returns the view from which the plan is rendered.
    pub fn view<'a>(&'a self, cluster: &'a Cluster) -> View<'a> {
        View {
            cluster,
            changed: &self.changed,
            plan: &self.plan,
            forecast: &self.forecast,
            systems: &self.systems,
        }
    }

    /// Whether the cluster differs from its configuration, even if nothing can be done about that now.
    pub fn has_differences(&self) -> bool {
        let waits = self.plan.waits.iter().any(|wait| wait.cause.resolved_by() != ResolvedBy::Info);
        waits || !self.plan.steps.is_empty() || !self.forecast.is_empty()
    }
}

/// Plans several clusters. The results are in the order of `items`.
pub fn plan_in_parallel<T: Sync, R: Send>(
    cx: &Cx<'_>,
    items: &[T],
    plan: impl Fn(&Cx<'_>, &T) -> Result<R, CliError> + Sync,
) -> Result<Vec<R>, CliError> {
    if !cx.global.simulate {
        // Ask for the sudo password once, before several threads could prompt for it.
        askpass::ask_sudo_password(cx.global)?;
    }
    parallel::map_in_parallel(cx, items, plan).into_iter().collect()
}

/// Observes a cluster, and returns the plan with which `apply` would start, given these flags.
pub fn plan_with_flags(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    flags: &ApprovalArgs,
) -> Result<PlannedCluster, CliError> {
    catch_up_and_plan(cx, cluster, flags, Mode::Observe)
}

/// Plans like [`plan_with_flags`], and also makes the record for a plan file.
pub fn plan_for_saving(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    flags: &ApprovalArgs,
) -> Result<PlannedCluster, CliError> {
    catch_up_and_plan(cx, cluster, flags, Mode::ObserveAndSave)
}

fn catch_up_and_plan(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    flags: &ApprovalArgs,
    mode: Mode,
) -> Result<PlannedCluster, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    OpenCluster::new(cx, cluster, &state).import_unknown_machines()?;
    let approval = flags.build_approval(cluster, &state_dir::read_history(&state)?, BTreeSet::new())?;
    plan_cluster(cx, cluster, approval, &state, mode)
}

/// Observes a cluster and plans with the approval of an `apply` that has started.
pub fn plan_with_approval(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    approval: &Approval,
) -> Result<PlannedCluster, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    plan_cluster(cx, cluster, approval.clone(), &state, Mode::Observe)
}

/// Plans a task as if the user's requests had been recorded.
pub fn plan_task(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    approval: &Approval,
    requests: &[What],
) -> Result<PlannedCluster, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    plan_cluster(cx, cluster, approval.clone(), &state, Mode::Assume(requests.to_vec()))
}

/// Plans from the last recorded observation, and prints its age.
pub fn plan_offline(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    approval: &ApprovalArgs,
) -> Result<PlannedCluster, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let Some((observation, begun)) =
        last_observation::read(&*state).map_err(|error| state_dir::explain_io_error(&state, error))?
    else {
        let message = format!("{} has not been checked yet", cluster.name);
        return Err(CliError::new(ErrorKind::NotKnownYet, message).hint(
            "Run `plan` without --offline to check the machines now. `apply` and `run` record the observations that --offline uses.",
        ));
    };
    let seen = format!("{} as observed at {:.0}", cluster.name, observation.at);
    match begun {
        0 if cx.out.detail == Detail::Quiet => {}
        0 => cx.out.print_message(&format!("{seen}.")),
        begun => cx.out.print_message(&format!(
            "{} {seen}: this plan does not include the results of {} started since then.",
            cx.out.paint_err.yellow("warning:"),
            pluralise(begun, "step")
        )),
    }
    let history = state_dir::read_history(&state)?;
    let unseen = list_observed_machines(cluster, &history)
        .into_iter()
        .filter(|name| !observation.machines.contains_key(*name));
    let unseen: Vec<String> = unseen.map(ToString::to_string).collect();
    if !unseen.is_empty() {
        let warning = cx.out.paint_err.yellow("warning:");
        let have = if unseen.len() == 1 { "has" } else { "have" };
        cx.out.print_message(&format!(
            "{warning} {} {have} not been checked yet.",
            words::format_sentence_list(&unseen)
        ));
    }
    plan_cluster(
        cx,
        cluster,
        approval.build_approval(cluster, &history, BTreeSet::new())?,
        &state,
        Mode::Recall(Box::new(observation)),
    )
}

fn plan_cluster(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    approval: Approval,
    state: &Arc<StateDir>,
    mode: Mode,
) -> Result<PlannedCluster, CliError> {
    let (changed, requests) = match &mode {
        Mode::Assume(requests) => (Vec::new(), requests.clone()),
        _ => (prepare_evaluation(cx, cluster, state)?, Vec::new()),
    };
    let is_saved = matches!(mode, Mode::ObserveAndSave);
    let settings = is_saved.then(|| saved_plan::digest_configuration(cx, cluster)).transpose()?;
    OpenCluster::new(cx, cluster, state).with_approval(approval).read(async |world| {
        let ports = world.ports.clone();
        let unreadable = |error| state_dir::explain_io_error(state, error);
        let mut journal = open_journal(world).map_err(unreadable)?;
        let mut sharing = Sharing::open(world, &journal, Direction::Import).map_err(unreadable)?;
        journal.record([What::RunStarted { command: "plan".to_owned() }]).map_err(unreadable)?;
        marker::record_markers(&*ports.store, cluster, &mut journal)
            .and_then(|()| journal.record(requests))
            .map_err(unreadable)?;
        let warn = |text: &str| {
            cx.out.print_message(&format!(
                "{} {}: {}",
                cx.out.paint_err.yellow("warning:"),
                cluster.name,
                escape_controls(text)
            ));
        };
        let mut activities = ActivityLines::default();
        let shows_activity = !cx.global.simulate && cx.out.detail != Detail::Quiet;
        let mut hear = |progress: &Progress| {
            if let Progress::Warning { text } = progress {
                warn(text);
            } else if let Progress::Observing { cluster, activity } = progress
                && let Some(line) = activities.format_line(cluster, activity).filter(|_| shows_activity)
            {
                cx.out.print_message(&line);
            }
        };
        let shows_requests = !matches!(mode, Mode::Assume(_)) && cx.out.detail != Detail::Quiet;
        let asks_machines = !matches!(mode, Mode::Recall(_)) && !cx.global.simulate;
        let seen = if let Mode::Recall(last) = mode {
            let (seen, warnings) = recall_last_observation(world, journal.history(), *last).await;
            warnings.iter().for_each(|text| warn(text));
            seen
        } else {
            observe(world, &mut journal, &mut sharing, &mut hear).await.map_err(unreadable)?
        };
        for line in describe_requests(seen.history.list_open_requests().filter(|_| shows_requests)) {
            cx.out.print_message(&format!("Requested for {line}"));
        }
        let now = ports.clock.now();
        // The plan also shows the steps that exceed the policy's limit on affected machines, because the user has to decide on
        // them.
        let over_limit = reconcile::count_affected_over_limit(cluster, &seen, now, &world.approval);
        let approval =
            Approval { max_affected: over_limit.or(world.approval.max_affected), ..world.approval.clone() };
        let mut plan = reconcile::plan(cluster, &seen, now, &approval);
        // The forecast consumes its observation, and a copy of a large simulated fleet would be costly.
        let current = (asks_machines || is_saved).then(|| seen.clone());
        let forecast = reconcile::forecast_steps(cluster, seen, &plan, &approval);
        let systems = match current.as_ref().filter(|_| asks_machines) {
            Some(seen) => describe_system_changes(world, seen, &plan, &forecast).await,
            None => Vec::new(),
        };
        let saved = match current.zip(settings) {
            Some(facts) => Some(record_plan(cx, world, facts, plan.steps.iter().chain(&forecast)).await?),
            None => None,
        };
        plan.waits.extend(over_limit.map(|count| Wait::new(None, Reason::ApplyWillAsk { count }, None)));
        state_dir::print_warnings(cx, state);
        Ok(PlannedCluster { changed, plan, forecast, systems, over_limit, saved })
    })
}

/// Writes the flake, and returns the changes in the configuration.
fn prepare_evaluation(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
) -> Result<Vec<String>, CliError> {
    let history = state_dir::read_history(state)?;
    own_authority::ensure_authority_is_usable(cx, cluster, &history)?;
    systems::prepare_systems(cx, cluster, state)?;
    changed::list_config_changes(cx, &cluster.name, state)
}

async fn record_plan(
    cx: &Cx<'_>,
    world: &World,
    (seen, settings): (Observed, BTreeMap<String, String>),
    steps: impl Iterator<Item = &Step>,
) -> Result<SavedCluster, CliError> {
    let Cluster { name, version, .. } = &*world.cluster;
    let sources = digest_new_sources(world, &seen).await.map_err(|cause| {
        CliError::new(ErrorKind::ProgramFailed, format!("the plan of {name} was not saved: {cause}"))
    })?;
    if seen.wanted_version.minor < version.minor {
        let next = &seen.wanted_version;
        cx.out.print_message(&format!(
            "The saved plan upgrades {name} to Kubernetes {next}. Each further minor release needs a new plan."
        ));
    }
    let steps: Vec<&Step> = steps.collect();
    for gap in list_gaps(&world.cluster, &seen, &steps) {
        cx.out.print_message(&format!("{} {gap}", cx.out.paint_err.yellow("warning:")));
    }
    Ok(SavedCluster::record(&seen, steps, settings, sources))
}

/// Describes the parts of a change that a saved plan cannot contain, and at which `apply --plan` may therefore stop.
fn list_gaps(cluster: &Cluster, seen: &Observed, steps: &[&Step]) -> Vec<String> {
    let has_system =
        |name: &MachineName| seen.wanted.as_option().is_some_and(|systems| systems.contains_key(name));
    let managed = cluster.machines.values().filter(|machine| !machine.skip).map(|machine| &machine.name);
    let without_system = List::new(managed.filter(|name| !has_system(name)));
    let mut sets = seen.api.as_option().into_iter().flat_map(|api| api.objects.values());
    let has_step = |kind| steps.iter().any(|step| step.effect.kind() == kind);
    let mut gaps = Vec::new();
    if !without_system.is_empty() {
        gaps.push(format!(
            "the saved plan has no system for {without_system}, and cannot install or update those machines."
        ));
    }
    if sets.any(|set| !set.missing_kinds.is_empty() || !set.needs.is_empty()) {
        gaps.push(
            "some objects cannot be compared before their CRDs exist, so deletions may need a second plan."
                .to_owned(),
        );
    }
    if has_step(EffectKind::PlanMachines) && !has_step(EffectKind::ApplyMachines) {
        gaps.push("the saved plan does not include Terraform's changes to existing resources. Run `nix8s apply` to make \
            those changes.".to_owned());
    }
    gaps
}
