//! Effects of a plan that users notice: the API or workloads are unavailable, machines restart, disks are erased.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::hardware::Disk;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::planner::plan::Step;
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
}

/// Assesses the impact of a plan, including the steps that are expected to follow.
pub fn assess_impact(view: View<'_>) -> Impact<'_> {
    let mut impact = Impact::default();
    let steps = || view.plan.steps.iter().chain(view.forecast);
    let with = |kind: EffectKind| -> BTreeSet<&MachineName> {
        steps().filter(|step| step.effect.kind() == kind).filter_map(|step| step.effect.machine()).collect()
    };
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
