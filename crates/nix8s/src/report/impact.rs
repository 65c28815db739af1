//! Effects of a plan that users notice: the API or workloads are unavailable, machines restart, disks are erased.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::distribution::bundled::MajorChange;
use nix8s_core::model::distribution::bundled::list_major_changes;
use nix8s_core::model::hardware::Disk;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::planner::plan::Step;
use nix8s_core::planner::plan::interruption::Interruption;
use nix8s_core::planner::plan::interruption::list_deleted_claims;
use nix8s_core::planner::plan::interruption::list_interruptions;
use nix8s_core::planner::plan::interruption::list_lost_claims;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use schemars::JsonSchema;
use serde::Serialize;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::names;
use crate::report::view::View;

/// The number of control planes that is needed for the API to stay available while one of them is down.
const HA_CONTROL_PLANES_MIN: usize = 3;

/// The number of machines up to which every erased disk is listed.
const DISKS_MAX: usize = 8;

/// The number of workloads or volume claims that one line lists without `-v`.
const NAMES_MAX: usize = 30;

/// The effects that users notice.
#[derive(Debug, Default, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Impact<'a> {
    /// The API does not answer while these control planes are being changed.
    api_away: BTreeSet<&'a MachineName>,
    /// The workloads on these machines are unavailable meanwhile, because their pods cannot move.
    workloads_away: BTreeSet<&'a MachineName>,
    restarts: BTreeSet<&'a MachineName>,
    /// Data in `emptyDir` volumes is lost on these machines, because their pods move to others.
    loses_empty_dir: BTreeSet<&'a MachineName>,
    /// Two control planes are left, of which neither can be lost.
    leaves_two: bool,
    /// Disks that are partitioned, with their current content.
    laid_out: BTreeMap<&'a MachineName, Vec<&'a Disk>>,
    /// The workloads that are interrupted or lose a replica for a while, each with the cause.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    workloads: BTreeMap<&'a str, Interruption>,
    /// Why the workloads could not be read. `workloads` and `lostClaims` then say nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    workloads_error: Option<&'a str>,
    /// The volume claims whose data is erased or removed with each machine.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    lost_claims: BTreeMap<&'a MachineName, Vec<&'a str>>,
    /// The volume claims whose data disk each machine no longer mounts.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    unmounted_claims: BTreeMap<&'a MachineName, Vec<&'a str>>,
    /// The volume claims that Kubernetes deletes because of changes to charts and manifests.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    deleted_claims: BTreeSet<String>,
    /// The bundled components that get a new major version.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    major_changes: Vec<&'static MajorChange>,
}

/// Assesses the impact of a plan, including the steps that are expected to follow.
pub fn assess_impact(view: View<'_>) -> Impact<'_> {
    let mut impact = Impact::default();
    let steps = || view.plan.steps.iter().chain(view.forecast);
    let with = |kind: EffectKind| -> BTreeSet<&MachineName> {
        steps().filter(|step| step.effect.kind() == kind).filter_map(|step| step.effect.machine()).collect()
    };
    let (running, effects) = (&view.plan.running, || steps().map(|step| &step.effect));
    impact.workloads = list_interruptions(view.cluster, &running.workloads, effects());
    impact.lost_claims = list_lost_claims(view.cluster, &running.workloads, effects());
    let list_unmounted =
        |name| Some((name, running.unmounted_claims.get(name)?.iter().map(String::as_str).collect()));
    impact.unmounted_claims = with(EffectKind::Switch).into_iter().filter_map(list_unmounted).collect();
    for effect in effects() {
        if let Effect::ApplyObjects { set, .. } | Effect::DeleteObjects { set, .. } = effect
            && let Some(claims) = running.claims.get(set)
        {
            impact.deleted_claims.extend(list_deleted_claims(claims, effect));
        }
    }
    impact.workloads_error = running.workloads.error.as_deref();
    if let Some(from) = running.version.as_ref().filter(|_| has_step(view, EffectKind::Switch)) {
        impact.major_changes = list_major_changes(view.cluster.distribution, from, &view.cluster.version);
    }
    let (cordoned, drained) = (with(EffectKind::Cordon), with(EffectKind::Drain));
    // A removed machine may still be configured, but serves no requests.
    let has_left = |name: &MachineName| {
        view.plan
            .waits
            .iter()
            .any(|wait| wait.cause == Cause::Tombstone && wait.machine.as_ref() == Some(name))
    };
    let control_planes = view.cluster.control_planes().map(|machine| &machine.name);
    let control_planes: BTreeSet<&MachineName> = control_planes.filter(|name| !has_left(name)).collect();
    let leaving = with(EffectKind::LeaveEtcd);
    impact.leaves_two = !leaving.is_empty() && control_planes.difference(&leaving).count() == 2;
    let few = control_planes.len() < HA_CONTROL_PLANES_MIN && with(EffectKind::PowerOff).is_empty();
    for Step { effect, .. } in steps() {
        match effect {
            Effect::Cordon { machine }
            | Effect::Restart { machine, .. }
            | Effect::RestartUnits { machine, .. }
            | Effect::UpgradeComponents { machine, .. }
                if few && control_planes.contains(machine) =>
            {
                impact.api_away.insert(machine);
            }
            Effect::Drain { machine, .. } => {
                impact.loses_empty_dir.insert(machine);
            }
            Effect::Install { machine, .. } => {
                impact.laid_out.insert(machine, find_erased_disks(view.cluster, effect));
            }
            _ => {}
        }
        if let Effect::Switch { machine, .. } | Effect::Reboot { machine, .. } = effect {
            if !matches!(effect, Effect::Switch { restarts: false, .. }) {
                impact.restarts.insert(machine);
            }
            if cordoned.contains(machine) && !drained.contains(machine) {
                impact.workloads_away.insert(machine);
            }
        }
    }
    impact
}

/// The disks that an installation erases.
pub fn find_erased_disks<'a>(cluster: &Cluster, effect: &'a Effect) -> Vec<&'a Disk> {
    let Effect::Install { machine, scope, hardware, .. } = effect else { return Vec::new() };
    let Some(configured) = cluster.machines.get(machine) else { return Vec::new() };
    hardware
        .disks
        .iter()
        .filter(|disk| configured.disks.list_erased(*scope).any(|path| disk.has_path(path)))
        .collect()
}

/// Renders the impact of a plan as lines of text.
pub fn render_lines(view: View<'_>, detail: Detail) -> Vec<String> {
    let impact = assess_impact(view);
    let listed = |machines: &BTreeSet<&MachineName>| {
        let machines: Vec<&MachineName> = machines.iter().copied().collect();
        names::describe_machines(&machines, view.cluster, detail)
    };
    let mut lines = Vec::new();
    let takes = |machines: &BTreeSet<&MachineName>| {
        let restarts = machines.iter().any(|machine| impact.restarts.contains(machine));
        if restarts {
            "until the reboot has finished, usually less than 5 minutes"
        } else {
            "for up to 2 minutes"
        }
    };
    if !impact.api_away.is_empty() {
        lines.push(format!(
            "the Kubernetes API is unavailable {}, during the work on {}",
            takes(&impact.api_away),
            listed(&impact.api_away)
        ));
    }
    if has_step(view, EffectKind::PowerOff) {
        lines.push("all workloads and the Kubernetes API stop until you run `nix8s start`".to_owned());
    }
    let built = view.plan.steps.iter().chain(view.forecast).filter_map(|step| match &step.effect {
        Effect::Build { version, .. } => Some(version),
        _ => None,
    });
    if let Some(first) =
        built.min().filter(|it| it.minor < view.cluster.version.minor && !impact.loses_empty_dir.is_empty())
    {
        lines.push(format!("Kubernetes is upgraded in several rounds, first to {first}, and each round interrupts all machines"));
    }
    lines.extend(describe_applications(&impact, detail));
    lines.extend(describe_missing_backup(view));
    if impact.leaves_two {
        lines.push("2 control planes are left: if either is lost, etcd stops".to_owned());
    }
    if !impact.workloads_away.is_empty() {
        lines.push(format!(
            "workloads are unavailable {}, because no other machine can take the pods of {}",
            takes(&impact.workloads_away),
            listed(&impact.workloads_away)
        ));
    }
    let begins = has_step(view, EffectKind::Init);
    let network = &view.cluster.network;
    match &network.cni_set {
        Some(brings) if begins => lines.push(format!(
            "the pod network is installed when the first machine has joined: {}",
            brings.strip_prefix("helm.").unwrap_or(brings)
        )),
        None if begins && !network.connects_pods => lines.push(
            "you must install a pod network (Cilium, Calico, flannel, …): `apply` waits for the network after the first machine has joined"
                .to_owned(),
        ),
        Some(_) | None => {}
    }
    if !impact.restarts.is_empty() {
        lines.push(format!("restarts: {}", listed(&impact.restarts)));
    }
    lines.extend(describe_passphrase_prompts(view, &impact, detail));
    if !impact.loses_empty_dir.is_empty() {
        lines.push("evicted pods lose the data in their emptyDir volumes".to_owned());
    }
    lines
}

/// Describes the interrupted workloads, with one line for each cause, the lost volumes, and the new major versions.
fn describe_applications(impact: &Impact<'_>, detail: Detail) -> Vec<String> {
    let list = |names: &[&str]| {
        let shown = if detail == Detail::Verbose { names.len() } else { names.len().min(NAMES_MAX) };
        let more =
            (shown < names.len()).then(|| format!(" and {} more (-v lists them)", names.len() - shown));
        escape_controls(&format!("{}{}", names[..shown].join(", "), more.unwrap_or_default()))
    };
    let describe_error = |why| {
        format!("the effect on workloads is unknown, because they cannot be read: {}", escape_controls(why))
    };
    let mut lines = Vec::from_iter(impact.workloads_error.map(describe_error));
    for (machine, claims) in &impact.lost_claims {
        lines.push(format!("the data of these volume claims is lost with {machine}: {}", list(claims)));
    }
    for (machine, claims) in &impact.unmounted_claims {
        lines.push(format!("{machine} unmounts the disk of these volume claims: {}", list(claims)));
    }
    if !impact.deleted_claims.is_empty() {
        let claims = Vec::from_iter(impact.deleted_claims.iter().map(String::as_str));
        lines.push(format!("these volume claims are deleted: {}", list(&claims)));
    }
    let mut by_cause: BTreeMap<Interruption, Vec<&str>> = BTreeMap::new();
    for (name, cause) in &impact.workloads {
        by_cause.entry(*cause).or_default().push(name);
    }
    for (cause, names) in by_cause {
        let what = match cause {
            Interruption::BoundToOneNode => {
                "unavailable until their node is back, because their pods cannot move"
            }
            Interruption::SingleReplica => "unavailable while their only pod moves",
            Interruption::AllOnOneNode => "at risk, because all their pods are on one node",
            Interruption::AllAtOnce => "unavailable, because all workers are updated at once",
            Interruption::Accepted => "at risk, because `gates.workloads.acceptOutage` lists them",
            Interruption::FewerReplicas => "short of a replica that cannot move, until its node is back",
        };
        lines.push(format!("{what}: {}", list(&names)));
    }
    lines.extend(impact.major_changes.iter().map(|MajorChange { component, from, to }| {
        format!(
            "the bundled {component} goes from version {from} to {to}: read its upgrade notes if you use it"
        )
    }));
    lines
}

/// One line for each disk that an installation erases, with its present content. Only empty disks are ever summarised.
pub fn list_erased_disks(view: View<'_>, detail: Detail, paint: Paint) -> Vec<String> {
    let impact = assess_impact(view);
    let is_summarised = impact.laid_out.len() > DISKS_MAX && detail != Detail::Verbose;
    let disks =
        impact.laid_out.iter().flat_map(|(machine, disks)| disks.iter().map(move |disk| (*machine, *disk)));
    let (folded, listed): (Vec<_>, Vec<_>) =
        disks.partition(|(_, disk)| is_summarised && disk.content == DiskContent::Empty);
    let width = listed.iter().map(|(machine, _)| machine.as_str().len()).max().unwrap_or(0);
    let describe = |(machine, disk): &(&MachineName, &Disk)| {
        let content = escape_controls(&format!("contains {}", disk.describe_content()));
        let content = if disk.content == DiskContent::Empty { content } else { paint.red(content) };
        format!("{:width$}  {} {content}", machine.as_str(), escape_controls(&disk.to_string()))
    };
    let summary = (!folded.is_empty())
        .then(|| format!("{} (-v lists them)", names::pluralise(folded.len(), "empty disk")));
    listed.iter().map(describe).chain(summary).collect()
}

/// Returns a line about the machines that will ask for a disk passphrase at their console. If a reboot can be unattended, the plan
/// has a step that enrols the disks before it.
fn describe_passphrase_prompts(view: View<'_>, impact: &Impact<'_>, detail: Detail) -> Option<String> {
    let steps = view.plan.steps.iter().chain(view.forecast);
    let enrolments = steps.filter(|step| step.effect.kind() == EffectKind::EnrolDisks);
    let enrolled: BTreeSet<&MachineName> =
        enrolments.filter_map(|step| step.effect.machine()).chain(impact.laid_out.keys().copied()).collect();
    let find_encryption = |name: &MachineName| view.cluster.machines.get(name)?.encryption.as_ref();
    let needs_console = |name: &&MachineName| {
        find_encryption(name).is_some_and(|it| it.needs_console(&BTreeSet::new(), enrolled.contains(*name)))
    };
    let names: BTreeSet<&MachineName> =
        impact.restarts.iter().chain(impact.laid_out.keys()).copied().filter(needs_console).collect();
    let is_unset = names.iter().any(|name| find_encryption(name).is_some_and(|it| it.unlock.is_none()));
    let unless = if is_unset { ", unless a TPM unlocks the disk" } else { "" };
    (!names.is_empty()).then(|| {
        format!(
            "someone must type the disk passphrase at the console after the restart{unless}: {}",
            names::describe_machines(&Vec::from_iter(names), view.cluster, detail)
        )
    })
}

fn has_step(view: View<'_>, kind: EffectKind) -> bool {
    view.plan.steps.iter().chain(view.forecast).any(|step| step.effect.kind() == kind)
}

fn describe_missing_backup(view: View<'_>) -> Option<String> {
    (!view.cluster.backup.is_on && has_step(view, EffectKind::LeaveEtcd))
        .then(|| "an etcd member is removed without a backup, because `backup` is not configured".to_owned())
}
