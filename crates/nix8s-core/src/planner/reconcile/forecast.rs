//! Forecasts the steps after a plan until the cluster converges: expected results are fed back into planning.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::sync::Arc;

use jiff::SignedDuration;
use jiff::Timestamp;

use super::assessment::context::PlanContext;
use super::assessment::facts::Facts;
use super::assessment::facts::PlanMode;
use crate::model::Action;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::StorePath;
use crate::model::approval::Approval;
use crate::model::created::CreatedMachine;
use crate::model::created::ResourceAction;
use crate::model::created::ResourceChange;
use crate::model::created::TerraformPlan;
use crate::model::created::VmState;
use crate::model::hardware::DiskRole;
use crate::model::hardware::Hardware;
use crate::planner::plan::Plan;
use crate::planner::plan::Reason;
use crate::planner::plan::Step;
use crate::secret::procedure::ProcedureAction;
use crate::state::effect::Effect;
use crate::state::effect::MetadataPatch;
use crate::state::effect::StepKey;
use crate::state::history::Provisioned;
use crate::state::observed::Cordon;
use crate::state::observed::EtcdMember;
use crate::state::observed::IdentityMark;
use crate::state::observed::Known;
use crate::state::observed::KubeconfigSeen;
use crate::state::observed::OUT_OF_SERVICE_TAINT;
use crate::state::observed::Observed;
use crate::state::observed::ObservedApi;
use crate::state::observed::ObservedMachine;
use crate::state::observed::ObservedNode;
use crate::state::observed::Os;
use crate::state::observed::PAUSED_ANNOTATION;
use crate::state::observed::Probe;
use crate::state::observed::SshReachability;
use crate::state::observed::System;

/// The maximum number of rounds. A new cluster needs about a dozen, a step of an upgrade half of that; longer
/// forecasts are cut off, which few users would notice.
const ROUNDS_MAX: usize = 64;

/// The steps after `plan` if everything succeeds. Disruptions are ordered but not planned one by one, so that
/// a rollout over many machines costs as much as one over a single machine.
pub fn forecast_steps(cluster: &Cluster, mut seen: Observed, plan: &Plan, approval: &Approval) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    // The index of the first step of the last round.
    let mut last = 0;
    let mut now = plan.at;
    let mut seen_steps: BTreeSet<StepKey> = BTreeSet::new();
    for wait in &plan.waits {
        if let Some(Reason::FirstStart { name }) = &wait.reason {
            assume_first_boot(cluster, &mut seen, name);
        }
    }
    for round in 0..ROUNDS_MAX {
        for step in if round == 0 { &plan.steps } else { &steps[last..] } {
            assume_effect(cluster, &mut seen, &step.effect, now);
            seen_steps.insert(step.effect.key());
        }
        now += SignedDuration::from_mins(5);
        seen.at = now;
        let is_next_release =
            approval.task.is_none() && seen.history.hold.is_none() && assume_next_version(cluster, &mut seen);
        if is_next_release {
            seen_steps.clear();
        }
        let facts = Facts::new(cluster, &seen, now, approval, PlanMode::Foreseen);
        let mut next = super::run_reconcilers(&PlanContext::new(facts)).steps;
        // A step that was forecast already for this version and is still wanted would not succeed by being repeated.
        next.retain(|step| !seen_steps.contains(&step.effect.key()));
        if next.is_empty() {
            break;
        }
        if is_next_release {
            // A run builds and copies all systems of a release before it interrupts a machine.
            next.sort_by_key(|step| !matches!(step.effect, Effect::Build { .. } | Effect::Copy { .. }));
        }
        last = steps.len();
        steps.append(&mut next);
    }
    steps
}

/// Moves the wanted systems to the next minor release once all machines run the current release. Returns whether the version has
/// changed. The new systems have not been evaluated, so their store paths are invented and never leave the forecast.
fn assume_next_version(cluster: &Cluster, seen: &mut Observed) -> bool {
    let next = super::choose_next_version(cluster, &seen.api);
    if next == seen.wanted_version {
        return false;
    }
    if let Known::Known(systems) = &mut seen.wanted {
        for system in systems.values_mut().filter(|s| s.version.is_some()) {
            system.path = StorePath::new(&format!("{}-{next}", system.path));
            Arc::make_mut(&mut system.parts).kubernetes = next.to_string();
            system.version = Some(next.clone());
        }
    }
    seen.wanted_version = next;
    true
}

fn assume_effect(cluster: &Cluster, seen: &mut Observed, effect: &Effect, now: Timestamp) {
    seen.history.assume_success(effect, now);
    // The run's limit on affected machines was applied before; the forecast shows what happens after
    // approval.
    seen.history.affected.clear();
    match effect {
        Effect::GenerateSecrets { missing } => {
            if let Known::Known(secrets) = &mut seen.secrets {
                secrets.extend(missing.iter().cloned());
            }
        }
        Effect::PlanMachines { digest, machines } => {
            let is_new = |name: &&MachineName| !seen.created.machines.contains_key(*name);
            let create = |name: &MachineName| ResourceChange {
                address: name.to_string(),
                machine: Some(name.clone()),
                does: ResourceAction::Create,
                tainted: false,
            };
            let changes: Vec<_> = machines.keys().filter(is_new).map(create).collect();
            if changes.is_empty() {
                seen.created.applied = Some(digest.clone());
            } else {
                let known = BTreeSet::new();
                seen.created.planned =
                    Some(TerraformPlan { digest: digest.clone(), changes, known, dir: String::new() });
            }
        }
        Effect::ApplyMachines { digest, changes, new: _ } => {
            seen.created.applied = Some(digest.clone());
            seen.created.planned = None;
            for change in changes.iter().filter(|change| change.does == ResourceAction::Create) {
                change.machine.iter().for_each(|machine| assume_vm_started(seen, machine));
            }
        }
        Effect::StartMachine { machine, .. } => {
            if !seen.created.machines.contains_key(machine) {
                assume_vm_started(seen, machine);
            }
            seen.created.lima.get_or_insert_default().insert(machine.clone(), VmState::Runs);
        }
        Effect::DeleteMachine { machine } => drop(seen.created.machines.remove(machine)),
        Effect::Install { machine, installation, .. } => {
            assume_installed(cluster, seen, machine, installation);
        }
        Effect::Adopt { machine, installation, .. } => {
            let mark = build_mark(cluster, machine, installation);
            change_probe(seen, machine, |probe| probe.mark = Some(mark));
        }
        Effect::WriteMembership { machine, digest, server } => {
            let server = server.as_ref().and_then(|server| cluster.machines.get(server)?.api_url());
            change_probe(seen, machine, |probe| {
                probe.membership = Some(digest.clone());
                probe.role = server.map(|server| format!("server: {server}")).or(probe.role.take());
            });
        }
        Effect::Init { machine } => {
            seen.api = Known::Known(ObservedApi::default());
            assume_joined(cluster, seen, machine, Role::ControlPlane);
            if cluster.secrets.encryption_at_rest {
                assume_encrypted(seen, std::slice::from_ref(machine));
            }
        }
        Effect::Join { machine, role, via, .. } => {
            assume_joined(cluster, seen, machine, *role);
            if *role == Role::ControlPlane {
                assume_key_copied(seen, via, machine);
            }
        }
        Effect::ShareSecretsKey { from, to } => {
            change_probe(seen, from, |probe| _ = probe.secrets_key.get_or_insert_default());
            to.iter().for_each(|machine| assume_key_copied(seen, from, machine));
        }
        Effect::EncryptSecrets { machines } => assume_encrypted(seen, machines),
        Effect::Copy { machine, system, .. } | Effect::Build { machine, system, remote: true, .. } => {
            change_probe(seen, machine, |probe| {
                probe.copied.insert(system.clone());
            });
        }
        Effect::ReturnToService { machine } => {
            change_node(seen, machine, |node| node.taints.retain(|taint| taint != OUT_OF_SERVICE_TAINT));
        }
        Effect::Pause { machine } => change_node(seen, machine, |node| {
            node.cordon = Cordon::Foreign;
            node.annotations.insert(PAUSED_ANNOTATION.to_owned(), "true".to_owned());
        }),
        Effect::Cordon { machine } => change_node(seen, machine, |node| node.cordon = Cordon::Managed),
        Effect::Uncordon { machine } => change_node(seen, machine, |node| node.cordon = Cordon::None),
        Effect::UpgradeComponents { machine, version, apply, .. } => {
            change_probe(seen, machine, |probe| probe.components = Some(version.clone()));
            if *apply && let Known::Known(api) = &mut seen.api {
                api.kubeadm = Some(version.clone());
            }
        }
        Effect::Switch { machine, system, action, restarts, .. } => {
            change_probe(seen, machine, |probe| probe.needs_reboot &= !restarts);
            if *action != Action::Boot {
                assume_switched(seen, machine, system);
            }
            if *action != Action::Test {
                change_probe(seen, machine, |probe| probe.boots = Some(system.clone()));
            }
        }
        Effect::Confirm { machine, system } => change_probe(seen, machine, |probe| {
            (probe.pending, probe.unconfirmed) = (false, false);
            probe.boots = Some(system.clone());
        }),
        Effect::Rollback { machine, .. } => change_probe(seen, machine, |probe| probe.running = None),
        Effect::WriteSecretFiles { machine, digest } => {
            change_probe(seen, machine, |probe| assume_secret_files(cluster, machine, digest.clone(), probe));
        }
        Effect::RestartUnits { machine, .. } => {
            change_probe(seen, machine, |probe| probe.stale_units.clear());
        }
        Effect::Restart { machine, renew, .. } => {
            change_node(seen, machine, |node| node.ready = true);
            change_probe(seen, machine, |probe| probe.kubelet = true);
            if *renew {
                change_probe(seen, machine, |probe| {
                    (probe.certificates_end, probe.kubelet_end) = (None, None);
                });
            }
        }
        Effect::LeaveEtcd { machine, .. } => assume_left_etcd(seen, machine),
        Effect::Clean { machine, .. } => change_probe(seen, machine, |probe| {
            probe.kubelet = false;
            (probe.datastore, probe.sqlite) = (false, false);
            probe.distribution_state = false;
            probe.etcd = None;
        }),
        Effect::DeleteNode { machine, .. } => {
            if let Known::Known(api) = &mut seen.api {
                api.nodes.remove(machine);
            }
        }
        Effect::SetMetadata { machine, patch } => {
            change_node(seen, machine, |node| apply_metadata_patch(node, patch));
        }
        Effect::FetchKubeconfig { .. } => seen.kubeconfig = Known::Known(KubeconfigSeen::Works),
        Effect::InstallPlatform { platform, version } => {
            if let Known::Known(api) = &mut seen.api {
                api.platforms.insert(platform.clone(), version.clone());
            }
        }
        Effect::ApplyObjects { set, digest, method, .. } => {
            if let Known::Known(api) = &mut seen.api {
                super::objects::assume_applied(api, set, digest, method);
                if cluster.network.cni_set.as_ref() == Some(set) && api.objects[set].settled {
                    api.nodes.values_mut().for_each(|node| (node.ready, node.lacks_network) = (true, false));
                }
            }
        }
        Effect::DeleteObjects { set, ends, .. } => {
            if let Known::Known(api) = &mut seen.api {
                match ends {
                    true => drop(api.objects.remove(set)),
                    false => api.objects.entry(set.clone()).or_default().gone.clear(),
                }
            }
        }
        Effect::Reboot { machine, boot } => change_probe(seen, machine, |probe| {
            (probe.boot_id, probe.needs_reboot) = (Some(format!("after-{boot}")), false);
        }),
        Effect::PowerOff { machine } => {
            seen.machines
                .insert(machine.clone(), ObservedMachine { reach: SshReachability::TimedOut, probe: None });
        }
        Effect::FormatDataDisks { machine, disks, .. } => change_probe(seen, machine, |probe| {
            for disk in &mut probe.hardware.disks {
                let new = disks.iter().find(|new| new.disk == *disk);
                disk.details.role = new.map(|new| DiskRole::Data(new.number)).or(disk.details.role);
            }
        }),
        Effect::Defragment { machine } => change_probe(seen, machine, |probe| probe.etcd_data = None),
        Effect::BackUp { .. } => (seen.backup.made, seen.backup.is_incomplete) = (Some(now), false),
        Effect::Procedure { machine, action: ProcedureAction::Record(record) } => {
            change_probe(seen, machine, |probe| probe.procedure = Some(record.clone()));
        }
        Effect::CheckBackup => seen.backup.checked = Some(now),
        Effect::ElectFirstServer { .. }
        | Effect::Build { remote: false, .. }
        | Effect::Drain { .. }
        | Effect::WatchWorkloads { .. }
        | Effect::UnwatchWorkloads { .. }
        | Effect::ReleaseAddress { .. }
        | Effect::CheckPower { .. }
        | Effect::Replicate { .. }
        | Effect::CheckGates { .. }
        | Effect::EnrolDisks { .. }
        | Effect::Unlock { .. }
        | Effect::PowerOn { .. }
        | Effect::PowerCycle { .. }
        | Effect::BeginShutdown
        | Effect::EndShutdown
        | Effect::Forget { .. }
        | Effect::Procedure { .. }
        | Effect::RunScript { .. } => {}
    }
}

fn assume_key_copied(seen: &mut Observed, from: &MachineName, to: &MachineName) {
    let key = seen.machines.get(from).and_then(|machine| machine.probe.as_ref()?.secrets_key.clone());
    change_probe(seen, to, |probe| probe.secrets_key = key);
}

fn assume_encrypted(seen: &mut Observed, machines: &[MachineName]) {
    for machine in machines {
        change_probe(seen, machine, |probe| probe.secrets_key.get_or_insert_default().is_active = true);
    }
    if let Known::Known(api) = &mut seen.api {
        api.are_secrets_encrypted = true;
    }
}

/// Assumes that a new virtual machine answers and runs the system of its image.
fn assume_vm_started(seen: &mut Observed, machine: &MachineName) {
    let ip = Some(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
    seen.created
        .machines
        .insert(machine.clone(), CreatedMachine { ip, is_managed: true, ..CreatedMachine::default() });
    let hardware = Hardware { uuid: format!("foreseen-{machine}"), macs: Vec::new(), disks: Vec::new() };
    let probe = Probe::new(Os::Foreign("the system of its image".to_owned()), hardware);
    seen.machines
        .insert(machine.clone(), ObservedMachine { reach: SshReachability::Answered, probe: Some(probe) });
}

fn build_mark(cluster: &Cluster, machine: &MachineName, installation: &str) -> IdentityMark {
    IdentityMark {
        cluster: cluster.name.to_string(),
        machine: machine.to_string(),
        installation: installation.to_owned(),
        booted: true,
    }
}

/// Only the machine knows which of its files differ, so the forecast lists every restart that may follow.
fn assume_secret_files(cluster: &Cluster, machine: &MachineName, digest: Option<String>, probe: &mut Probe) {
    let files = cluster.secrets.files.iter().filter(|file| probe.kubelet && file.machines.contains(machine));
    let units: BTreeSet<String> =
        files.flat_map(|file| &file.units).chain(&probe.stale_units).cloned().collect();
    (probe.secret_files, probe.stale_units) = (digest, units.into_iter().collect());
}

fn change_probe(seen: &mut Observed, machine: &MachineName, change: impl FnOnce(&mut Probe)) {
    if let Some(probe) = seen.machines.get_mut(machine).and_then(|m| m.probe.as_mut()) {
        change(probe);
    }
}

fn change_node(seen: &mut Observed, machine: &MachineName, change: impl FnOnce(&mut ObservedNode)) {
    if let Known::Known(api) = &mut seen.api
        && let Some(node) = api.nodes.get_mut(machine)
    {
        change(node);
    }
}

fn find_wanted_system(seen: &Observed, machine: &MachineName) -> Option<System> {
    seen.wanted.as_option()?.get(machine).cloned()
}

/// Assumes that a machine that was installed before the plan has finished its first boot.
fn assume_first_boot(cluster: &Cluster, seen: &mut Observed, machine: &MachineName) {
    let history = seen.history.machines.get(machine).and_then(|history| history.provisioned.clone());
    let Some(Provisioned { installation, uuid, .. }) = history else { return };
    let macs = cluster.machines.get(machine).and_then(|machine| machine.mac).into_iter().collect();
    let hardware = Hardware { uuid: uuid.unwrap_or_default(), macs, disks: Vec::new() };
    assume_running(cluster, seen, machine, &installation, hardware);
}

fn assume_installed(cluster: &Cluster, seen: &mut Observed, machine: &MachineName, installation: &str) {
    let probe = seen.machines.get(machine).and_then(|machine| machine.probe.as_ref());
    if let Some(hardware) = probe.map(|probe| probe.hardware.clone()) {
        assume_running(cluster, seen, machine, installation, hardware);
    }
}

/// Assumes that a machine runs the system that it was installed with.
fn assume_running(
    cluster: &Cluster,
    seen: &mut Observed,
    machine: &MachineName,
    installation: &str,
    hardware: Hardware,
) {
    let system = find_wanted_system(seen, machine);
    let probe = Probe {
        mark: Some(build_mark(cluster, machine, installation)),
        copied: system.iter().map(|s| s.path.clone()).collect(),
        running: system,
        ..Probe::new(Os::NixOs { release: cluster.version.to_string() }, hardware)
    };
    seen.machines
        .insert(machine.clone(), ObservedMachine { reach: SshReachability::Answered, probe: Some(probe) });
}

fn assume_joined(cluster: &Cluster, seen: &mut Observed, machine: &MachineName, role: Role) {
    let version =
        find_wanted_system(seen, machine).and_then(|s| s.version).unwrap_or_else(|| cluster.version.clone());
    // A node is not Ready before its pod network is installed.
    let lacks_network = cluster.network.cni_set.as_ref().is_some_and(|set| {
        let is_there = |api: &ObservedApi| api.objects.get(set).is_some_and(|seen| seen.settled);
        !seen.api.as_option().is_some_and(is_there)
    });
    let node = ObservedNode {
        uid: format!("foreseen-{machine}"),
        ready: !lacks_network,
        ip: cluster.machines.get(machine).and_then(|machine| machine.ip),
        lacks_network,
        cordon: Cordon::None,
        version: version.clone(),
        control_plane: role == Role::ControlPlane,
        labels: Default::default(),
        annotations: Default::default(),
        taints: Default::default(),
    };
    if let Known::Known(api) = &mut seen.api {
        api.nodes.insert(machine.clone(), node);
    }
    let mut etcd: Vec<EtcdMember> = Vec::new();
    if role == Role::ControlPlane {
        etcd = seen.machines.values().find_map(|m| m.probe.as_ref()?.etcd.clone()).unwrap_or_default();
        let (id, name) = (machine.to_string(), machine.to_string());
        etcd.push(EtcdMember { id, name, healthy: true, learner: false });
        for member in etcd.clone() {
            if let Ok(name) = member.name.parse() {
                change_probe(seen, &name, |probe| probe.etcd = Some(etcd.clone()));
            }
        }
    }
    change_probe(seen, machine, |probe| {
        probe.kubelet = true;
        probe.distribution_state = true;
        probe.datastore = role == Role::ControlPlane;
        probe.components = Some(version);
        probe.etcd = (role == Role::ControlPlane).then_some(etcd);
    });
}

fn assume_switched(seen: &mut Observed, machine: &MachineName, path: &StorePath) {
    let system = find_wanted_system(seen, machine).filter(|s| s.path == *path);
    if let Some(version) = system.as_ref().and_then(|s| s.version.clone()) {
        change_node(seen, machine, |node| node.version = version);
    }
    change_node(seen, machine, |node| node.ready = true);
    change_probe(seen, machine, |probe| {
        probe.copied.insert(path.clone());
        probe.running = system;
    });
}

fn assume_left_etcd(seen: &mut Observed, machine: &MachineName) {
    for probe in seen.machines.values_mut().filter_map(|m| m.probe.as_mut()) {
        if let Some(members) = &mut probe.etcd {
            members.retain(|m| m.name != machine.as_str());
        }
    }
}

fn apply_metadata_patch(node: &mut ObservedNode, patch: &MetadataPatch) {
    let MetadataPatch { labels, annotations, add_taints, remove_taints } = patch;
    for (map, changes) in [(&mut node.labels, labels), (&mut node.annotations, annotations)] {
        for (key, value) in changes {
            match value {
                Some(value) => map.insert(key.clone(), value.clone()),
                None => map.remove(key),
            };
        }
    }
    node.taints.retain(|t| !remove_taints.contains(t));
    node.taints.extend(add_taints.iter().cloned());
}
