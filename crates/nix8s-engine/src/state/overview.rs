//! The cluster as of the last observation, in one file that `status` reads, however large the cluster is.
//!
//! The overview is only for display: no plan is based on it. Later events bring the overview up to date.

mod events;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;

use jiff::Timestamp;
use nix8s_core::health::Health;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::Scope;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::model::approval::Approval;
use nix8s_core::planner::lifecycle;
use nix8s_core::planner::plan::Plan;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Wait;
use nix8s_core::planner::reconcile::list_differences;
use nix8s_core::secret::backup::LastBackup;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::effect::Stage;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::history::MachineHistory;
use nix8s_core::state::history::ScriptDone;
use nix8s_core::state::history::ScriptHistory;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::EtcdData;
use nix8s_core::state::observed::Observed;
use nix8s_core::state::request::Request;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::layout;
use super::reconciler_status::ReconcilerStatus;
use super::reconciler_status::read_statuses;
use super::snapshot;
use super::truncation;
use crate::port::Store;
use crate::port::StoreLocation;

/// The version of this file's format; other versions are ignored.
const SCHEMA: u32 = 1;

/// The last observation of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Overview {
    schema: u32,
    /// The position of the last event that is included.
    place: StoreLocation,
    /// The cluster.
    pub cluster: ClusterName,
    /// The Kubernetes distribution.
    pub distribution: Distribution,
    /// The configured version.
    pub version: Version,
    /// The time of the observation, or of the last event.
    pub at: Timestamp,
    /// The health of the cluster. `status` asks the machines for it, so it may be newer than the other fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<Health>,
    /// The number of steps that could be carried out then.
    pub steps: usize,
    /// The waits at that time.
    pub waits: Vec<Wait>,
    /// Every machine that is configured or in the history.
    pub machines: BTreeMap<MachineName, MachineOverview>,
    /// The open requests of all computers.
    #[serde(default)]
    pub requests: Vec<Request>,
    /// Users' scripts that ran.
    #[serde(default)]
    pub scripts: Vec<ScriptOverview>,
    /// Users' reconcilers that were started.
    #[serde(default)]
    pub reconcilers: Vec<ReconcilerStatus>,
    /// The newest backup that was made from this computer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<LastBackup>,
    /// The configured time between backups, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_schedule_s: Option<u64>,
    /// When the certificate authority expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority_end: Option<Timestamp>,
    /// The NixOS releases that the machines run.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub nixos_releases: BTreeSet<String>,
    /// The Git branch that `nix8s run` follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub git: Option<GitStatus>,
}

/// The state of `nix8s run --branch`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GitStatus {
    /// The branch.
    pub branch: String,
    /// The commit in use.
    pub commit: String,
    /// Why the newest commit of the branch is not in use, or could not be fetched.
    pub problem: Option<String>,
}

/// The results of a script on all machines that it applies to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScriptOverview {
    /// Its name.
    pub name: String,
    /// The moment at which it runs.
    pub when: String,
    /// The number of machines where it is done.
    pub done: usize,
    /// The number of those where its condition did not hold.
    pub not_needed: usize,
    /// The number of machines where it failed.
    pub failed: usize,
    /// When it last ran.
    pub last: Timestamp,
    /// The message of the last failure, if it has not succeeded since.
    pub message: Option<String>,
}

/// The last observation of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MachineOverview {
    /// Its configured role; `None`: it has left the configuration.
    pub role: Option<Role>,
    /// The role in which it is a member now, if that is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined_as: Option<Role>,
    /// Whether the user requested its removal (`node delete`).
    #[serde(default)]
    pub leaves: bool,
    /// Whether its node accepts no new pods.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cordoned: bool,
    /// The stage of its life.
    pub stage: Stage,
    /// The time since which nix8s has seen it in this stage.
    pub since: Timestamp,
    /// The version of its kubelet.
    pub version: Option<Version>,
    /// The system that runs.
    pub system: Option<StorePath>,
    /// The system that boots next, if it is known.
    #[serde(default)]
    pub boots: Option<StorePath>,
    /// The number of its generation.
    #[serde(default)]
    pub generation: Option<u32>,
    /// Whether the running kernel is not that of the running system.
    #[serde(default, rename = "needs_restart")]
    pub needs_reboot: bool,
    /// When the first certificate of a control plane expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates_end: Option<Timestamp>,
    /// The size of its etcd database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_data: Option<EtcdData>,
    /// The system that should run.
    pub wanted: Option<StorePath>,
    /// The parts in which the wanted system differs from the running system, for display.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub changes: String,
    /// The address or the host name at which nix8s reaches the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// Steps that have failed since they last succeeded.
    pub errors: Vec<ErrorOverview>,
    /// The running step and its obstacle.
    #[serde(default)]
    pub held: Option<HeldOverview>,
}

/// A running step that is blocked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HeldOverview {
    /// The step.
    pub step: EffectKind,
    /// When this obstacle was first seen.
    pub since: Timestamp,
    /// The obstacle.
    pub why: String,
}

/// The failures of one kind of step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ErrorOverview {
    /// The step.
    pub step: EffectKind,
    /// The number of failures in a row.
    pub count: u32,
    /// The time of the last one.
    pub last: Timestamp,
    /// Whether a retry can help.
    pub class: FailureClass,
    /// The error message.
    pub message: String,
}

/// The stored overview, brought up to date by later events; `None` if there was no observation yet.
///
/// # Errors
/// When the state directory cannot be read. An overview that cannot be parsed counts as missing: the next observation
/// creates it again.
pub fn read(store: &dyn Store) -> io::Result<Option<Overview>> {
    let Some(bytes) = store.read(layout::OVERVIEW)? else { return Ok(None) };
    let overview = serde_json::from_slice::<Overview>(&bytes).ok();
    let Some(mut overview) = overview.filter(|overview| overview.schema == SCHEMA) else {
        let path = store.root().map_or_else(|| layout::OVERVIEW.into(), |root| root.join(layout::OVERVIEW));
        store.warn(format!("{} cannot be parsed: `nix8s apply` rewrites the file", path.display()));
        return Ok(None);
    };
    let events = read_events_since(store, overview.place)?;
    events.iter().for_each(|event| overview.apply_event(event));
    // Reading the history takes longer, and most events cannot change the requests.
    let may_open = |event: &Event| event.what.has_author() || matches!(event.what, What::Imported { .. });
    if events.iter().any(|event| may_open(event) || !overview.requests.is_empty()) {
        overview.set_requests(snapshot::read_history(store)?.history.list_open_requests().cloned().collect());
    }
    overview.reconcilers = read_statuses(store)?;
    overview.health = store.read(layout::HEALTH)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    overview.git = store.read(layout::GIT)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    overview.backup = store.read(layout::BACKUP)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    Ok(Some(overview))
}

/// Records that a machine was paused or resumed, which `status` shows until the next observation includes it.
///
/// # Errors
/// When the overview cannot be read or written.
pub fn set_paused(store: &dyn Store, name: &MachineName, is_paused: bool) -> io::Result<()> {
    let kept = store.read(layout::OVERVIEW)?;
    let Some(mut overview) = kept.and_then(|bytes| serde_json::from_slice::<Overview>(&bytes).ok()) else {
        return Ok(());
    };
    let reason = Wait::new(Some(name.clone()), Reason::IsPaused { name: name.clone() }, None);
    overview.waits.retain(|wait| wait.text != reason.text);
    overview.waits.extend(is_paused.then_some(reason));
    overview.machines.entry(name.clone()).and_modify(|machine| machine.cordoned = is_paused);
    store.write(layout::OVERVIEW, &serde_json::to_vec(&overview).map_err(io::Error::other)?)
}

/// The events after a saved position; none if the log was shortened and no longer reaches it.
///
/// # Errors
/// When the log cannot be read.
pub fn read_events_since(store: &dyn Store, place: StoreLocation) -> io::Result<Vec<Event>> {
    match store.read_events_after(place) {
        Ok((events, _)) => Ok(events),
        // Reading the whole log shows whether it is damaged.
        Err(_) => {
            let (_, end) = store.read_events_after(StoreLocation::default())?;
            if place.seq > end.seq {
                truncation::warn_about_truncation(store, place.seq, end, &[]);
            }
            Ok(Vec::new())
        }
    }
}

/// Writes overviews, and remembers the last one: only the owner of the lock writes them.
#[derive(Debug, Default)]
pub struct OverviewWriter {
    last: Option<Overview>,
}

impl OverviewWriter {
    /// Writes the overview of an observation and the plan that was made from it.
    ///
    /// # Errors
    /// When the overview could not be written.
    pub fn write(
        &mut self,
        store: &dyn Store,
        cluster: &Cluster,
        seen: &Observed,
        plan: &Plan,
        approval: &Approval,
    ) -> io::Result<()> {
        // Without a position in the log, the overview could not be brought up to date.
        let Some(place) = store.log_end() else { return Ok(()) };
        if self.last.is_none() {
            let kept = store.read(layout::OVERVIEW)?;
            self.last = kept.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        }
        // A machine may have been updated, and may have recovered, between two observations.
        if let Some(last) = &mut self.last {
            read_events_since(store, last.place)?.iter().for_each(|event| last.apply_event(event));
        }
        let overview = build_overview(cluster, seen, plan, approval, place, self.last.as_ref());
        let written =
            store.write(layout::OVERVIEW, &serde_json::to_vec(&overview).map_err(io::Error::other)?);
        // If the file may not have been written, it is read again.
        self.last = written.is_ok().then_some(overview);
        written
    }
}

fn build_overview(
    cluster: &Cluster,
    seen: &Observed,
    plan: &Plan,
    approval: &Approval,
    place: StoreLocation,
    before: Option<&Overview>,
) -> Overview {
    let nodes = seen.api.as_option().map(|api| &api.nodes);
    let machines = lifecycle::list_machine_stages(cluster, seen, plan, approval).into_iter().map(|life| {
        let (name, stage) = (life.machine, life.stage);
        let was = before.and_then(|overview| overview.machines.get(name)).filter(|was| was.stage == stage);
        let probe = seen.machines.get(name).and_then(|machine| machine.probe.as_ref());
        let history = seen.history.machines.get(name);
        let role = cluster.machines.get(name).map(|machine| machine.role);
        let node = nodes.and_then(|nodes| nodes.get(name));
        let joined_as = node.map(|node| if node.control_plane { Role::ControlPlane } else { Role::Worker });
        let machine = MachineOverview {
            role,
            joined_as: joined_as.filter(|is| role.is_some_and(|role| role != *is)),
            leaves: history.is_some_and(|history| history.is_leaving()),
            cordoned: node.is_some_and(|node| node.cordon != Cordon::None),
            stage,
            since: was.map_or(plan.at, |was| was.since),
            version: node.map(|node| node.version.clone()),
            system: probe.and_then(|probe| probe.running.as_ref()).map(|system| system.path.clone()),
            boots: probe.and_then(|probe| probe.boots.clone()),
            generation: probe.and_then(|probe| probe.generation),
            needs_reboot: probe.is_some_and(|probe| probe.needs_reboot),
            certificates_end: probe.and_then(|probe| probe.first_expiry(plan.at)),
            etcd_data: probe.and_then(|probe| probe.etcd_data),
            wanted: life.wanted.map(|system| system.path.clone()),
            changes: probe
                .and_then(|probe| probe.running.as_ref())
                .zip(life.wanted)
                .map(|(running, wanted)| list_differences(running, wanted).to_string())
                .unwrap_or_default(),
            address: cluster.machines.get(name).and_then(|machine| machine.ssh.host.clone()),
            errors: history.map_or_else(Vec::new, summarize_errors),
            held: None,
        };
        (name.clone(), machine)
    });
    let probes = || seen.machines.values().filter_map(|machine| machine.probe.as_ref());
    let mut overview = Overview {
        git: None,
        health: None,
        schema: SCHEMA,
        place,
        cluster: cluster.name.clone(),
        distribution: cluster.distribution,
        version: cluster.version.clone(),
        at: plan.at,
        steps: plan.steps.len(),
        waits: plan.waits.clone(),
        machines: machines.collect(),
        requests: seen.history.list_open_requests().cloned().collect(),
        scripts: summarize_scripts(cluster, &seen.history),
        reconcilers: Vec::new(),
        backup: None,
        backup_schedule_s: cluster.backup.schedule.map(|schedule| schedule.as_secs()),
        authority_end: probes().filter_map(|probe| probe.authority_end).min(),
        nixos_releases: probes().filter_map(|probe| probe.os.nixos_release()).map(str::to_owned).collect(),
    };
    if seen.history.is_shut_down {
        overview.add_shutdown_wait();
    }
    overview
}

/// The configured scripts that have run, in their order.
fn summarize_scripts(cluster: &Cluster, history: &History) -> Vec<ScriptOverview> {
    let mut all: Vec<ScriptOverview> = Vec::new();
    for script in &cluster.bootstrap.scripts {
        let of_cluster = history.scripts.get(&script.name).filter(|_| script.scope == Scope::Cluster);
        let mine = |(name, history): (&MachineName, &'_ MachineHistory)| {
            (script.scope == Scope::Node && script.applies_to(name))
                .then(|| history.scripts.get(&script.name).cloned())?
        };
        let ran: Vec<ScriptHistory> =
            of_cluster.cloned().into_iter().chain(history.machines.iter().filter_map(mine)).collect();
        let times = |history: &ScriptHistory| {
            [history.done.as_ref().map(|done| done.at), history.failed.as_ref().map(|failed| failed.at)]
        };
        let Some(last) = ran.iter().flat_map(times).flatten().max() else { continue };
        let failed = || ran.iter().filter_map(|history| history.failed.as_ref());
        let is_skipped =
            |history: &&ScriptHistory| history.done.as_ref().is_some_and(ScriptDone::was_not_needed);
        all.push(ScriptOverview {
            name: script.name.clone(),
            when: script.when.to_string(),
            done: ran.iter().filter(|history| history.failed.is_none() && history.done.is_some()).count(),
            not_needed: ran.iter().filter(is_skipped).count(),
            failed: failed().count(),
            last,
            message: failed().max_by_key(|failed| failed.at).map(|failed| failed.message.clone()),
        });
    }
    all
}

fn summarize_errors(history: &MachineHistory) -> Vec<ErrorOverview> {
    let error = |(step, failures): (&EffectKind, &nix8s_core::state::history::Failures)| ErrorOverview {
        step: *step,
        count: failures.count,
        last: failures.last,
        class: failures.class,
        message: failures.message.clone(),
    };
    history.failures.iter().map(error).collect()
}

#[cfg(test)]
mod tests;
