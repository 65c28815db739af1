//! Checks the final state: the cause of every wait is true in the world, and everything else is as
//! configured.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::planner::plan::Reason;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::state::membership;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::ObservedApi;

use crate::world::World;
use crate::world::host::Content;
use crate::world::host::Host;
use crate::world::host::Running;

/// The prefix of labels and annotations in generated configurations. Other labels and annotations do not belong to nix8s.
const MANAGED_PREFIX: &str = "example.com/";

/// Lists every contradiction between the waits and the world. `away` has the members that were removed by a command but are still
/// configured.
pub fn find_false_waits(world: &World, waits: &[Wait], away: &BTreeSet<MachineName>) -> Vec<String> {
    let nodes = world.nodes.iter().map(|(name, node)| (name.clone(), node.to_node_seen())).collect();
    let membership =
        membership::render_membership(&world.fleet, Some(&ObservedApi { nodes, ..ObservedApi::default() }))
            .digest;
    let blocking: Vec<&Wait> = waits
        .iter()
        .filter(|w| matches!(w.cause.resolved_by(), ResolvedBy::Outside | ResolvedBy::Approval))
        .collect();
    // Other machines may wait for a skipped control plane, or for a skipped machine that differs from its configuration.
    let mut skipped = world.fleet.machines.values().filter(|m| m.skip && !away.contains(&m.name));
    let others_block = skipped
        .any(|m| m.role == Role::ControlPlane || describe_drift(world, m, &membership, false).is_some())
        || !blocking.is_empty()
        || count_workers_down(world) >= world.fleet.upgrade.max_unavailable as usize;
    let mut wrong: Vec<String> =
        waits.iter().filter_map(|w| describe_false_wait(world, w, away, others_block)).collect();
    let all_wait = blocking.iter().any(|w| w.machine.is_none());
    let waiting: BTreeSet<&MachineName> = waits
        .iter()
        .filter(|w| w.cause.resolved_by() != ResolvedBy::Info)
        .filter_map(|w| w.machine.as_ref())
        .collect();
    for machine in world.fleet.machines.values().filter(|m| !m.skip && !away.contains(&m.name)) {
        if !waiting.contains(&machine.name) && !all_wait {
            wrong.extend(
                describe_drift(world, machine, &membership, !waiting.is_empty())
                    .map(|why| format!("{}: {why}, but no wait reports that", machine.name)),
            );
        }
    }
    for name in world.hosts.keys().filter(|n| away.contains(*n) || !world.fleet.machines.contains_key(*n)) {
        if !waiting.contains(name) && !all_wait {
            wrong.extend(
                describe_remains(world, name).map(|why| format!("{name}: {why}, but no wait reports that")),
            );
        }
    }
    wrong.extend(world.nodes.iter().filter_map(|(name, node)| {
        let good =
            world.hosts.get(name).is_some_and(|m| m.running().is_some_and(|p| !m.failed.contains_key(p)));
        // A machine whose removal is blocked stays cordoned.
        let leaves =
            (away.contains(name) || !world.fleet.machines.contains_key(name)) && waiting.contains(name);
        let left = node.ready && good && node.cordon() == Cordon::Managed && !leaves;
        left.then(|| format!("{name}: it is Ready on a good system and still cordoned by nix8s (r14)"))
    }));
    wrong
}

fn describe_false_wait(
    world: &World,
    wait: &Wait,
    away: &BTreeSet<MachineName>,
    others_block: bool,
) -> Option<String> {
    let host = wait.machine.as_ref().and_then(|name| world.find_host_for(name));
    let node = wait.machine.as_ref().and_then(|name| world.nodes.get(name));
    let system_failed = || world.hosts.values().any(|m| !m.failed.is_empty());
    let holds = match wait.cause {
        Cause::Silent | Cause::NotThereYet => !host.is_some_and(|m| m.is_reachable(world.now)),
        Cause::WrongKey => host.is_some_and(|m| !m.key_known),
        Cause::NotOurMachine => host.is_some_and(|m| {
            let marked = m
                .installed
                .as_ref()
                .and_then(|i| i.mark.as_ref())
                .is_some_and(|k| wait.machine.as_ref().is_some_and(|name| k.machine == name.as_str()));
            m.uuid.starts_with("other-") || !marked
        }),
        Cause::WrongSystem => host.is_some_and(|m| m.os != Running::NixOs || m.installed.is_none()),
        Cause::WrongHardware => host.is_some_and(|m| {
            world.explain_system_failure(&m.name).or(world.explain_kexec_failure(&m.name)).is_some()
        }),
        Cause::NeedsErase => host.is_some_and(|m| {
            let holds = m.disks.iter().any(|d| d.content != Content::Empty);
            holds || m.installed.is_some() || matches!(m.os, Running::Foreign(_))
        }),
        Cause::FailedSystem => system_failed(),
        Cause::Halted => system_failed() || !world.check.scripts.failed.is_empty(),
        Cause::GivenUp => {
            let is_script = matches!(
                wait.reason,
                Some(
                    Reason::ScriptFailed { .. }
                        | Reason::ScriptOfClusterFailed { .. }
                        | Reason::FailedForGood { step: EffectKind::RunScript, .. }
                        | Reason::FailedOften { step: EffectKind::RunScript, .. }
                )
            );
            system_failed()
                || (is_script && !world.check.scripts.failed.is_empty())
                || has_bare_pod(world, wait.machine.as_ref())
        }
        Cause::Workloads => {
            !world.is_api_reachable() || world.pods.values().any(|pod| !world.is_serving(pod))
        }
        Cause::DiskFull => host.is_some_and(|m| world.now < m.full),
        Cause::ShutDown => world.hosts.values().any(|host| !host.power),
        Cause::LostData => !world.is_api_reachable(),
        Cause::Unfinished => {
            world.hosts.values().any(|host| host.installed.as_ref().is_some_and(|it| it.procedure.is_some()))
        }
        Cause::Unknown => !world.is_api_reachable() || host.is_some_and(|m| !m.is_reachable(world.now)),
        Cause::NotReady => {
            !world.is_api_reachable() || node.is_none_or(|n| !n.ready) || host.is_some_and(|m| !m.kube.active)
        }
        Cause::BackOff | Cause::Pause | Cause::Window => has_bare_pod(world, wait.machine.as_ref()),
        Cause::Unavailable if has_stale_copy(world) => true,
        Cause::Earlier | Cause::Unavailable | Cause::Quorum => others_block,
        // No simulated scenario contains a downgrade, and every approval is given. Only the removal of the last copy of data is
        // never approved.
        Cause::NeedsApproval if has_only_copy(world, wait.machine.as_ref()) => true,
        Cause::NeedsApproval => world.common.etcd.as_ref().is_some_and(|e| {
            let stays = |name: &MachineName| !away.contains(name) && world.fleet.machines.contains_key(name);
            e.members.len() == 1 || !e.members.keys().any(stays)
        }),
        Cause::Refused if matches!(wait.reason, Some(Reason::UntouchedMemberIsUnhealthy { .. })) => host
            .is_some_and(|m| {
                let is_skipped = world.fleet.machines.get(&m.name).is_some_and(|it| it.skip);
                is_skipped && !world.is_healthy_voter(m)
            }),
        Cause::Refused if matches!(wait.reason, Some(Reason::EncryptionBlocksReturn { .. })) => {
            world.fleet.secrets.encryption_at_rest && host.is_some_and(|m| !world.is_healthy_voter(m))
        }
        // Simulated clusters have a pod network, and clocks that are off by a few minutes at most.
        Cause::NoPodNetwork
        | Cause::WrongClock
        | Cause::NoSystem
        | Cause::Refused
        | Cause::OtherCluster
        | Cause::ChangedElsewhere
        | Cause::NotNamed => false,
        // A control plane that leaves is not upgraded, and its replacement may be too new to join before the old control plane has
        // left.
        Cause::VersionSkew => world.common.etcd.as_ref().is_some_and(|etcd| {
            let leaves =
                |name: &&MachineName| away.contains(*name) || !world.fleet.machines.contains_key(*name);
            let is_old = |name: &MachineName| {
                world.nodes.get(name).is_some_and(|node| node.version.minor < world.fleet.version.minor)
            };
            etcd.members.keys().filter(leaves).any(is_old)
        }),
        Cause::LaterVersion => true,
        Cause::ForeignNode => wait.machine.as_ref().is_none_or(|n| !world.fleet.machines.contains_key(n)),
        Cause::Skipped => {
            wait.machine.as_ref().is_some_and(|n| world.fleet.machines.get(n).is_some_and(|m| m.skip))
        }
        Cause::AsAsked if wait.machine.is_none() => {
            world.hosts.values().any(|host| host.kube.authority.former.is_some())
        }
        // A reboot will activate or undo something.
        Cause::AsAsked => host.is_some_and(|m| {
            let (installed, held) = (m.installed.as_ref(), m.held.as_ref());
            world.runs_previous_kernel(m)
                || installed
                    .is_some_and(|i| held.is_some_and(|held| i.running != i.default || i.running != *held))
        }),
        Cause::Tombstone => wait.machine.as_ref().is_some_and(|n| away.contains(n)),
    };
    let machine = wait.machine.as_ref().map_or("the cluster", |m| m.as_str());
    (!holds).then(|| format!("{machine}: the wait {:?} is false: {}", wait.cause, wait.text))
}

/// Counts the workers that cannot run pods, for any reason.
fn count_workers_down(world: &World) -> usize {
    world.nodes.values().filter(|n| !n.control_plane && (!n.ready || n.cordon() != Cordon::None)).count()
}

fn has_bare_pod(world: &World, name: Option<&MachineName>) -> bool {
    let bare = |p: &crate::world::pod::WorldPod| {
        world.workload(p).is_some_and(|w| w.replicas == 0 || w.min_available.is_some())
    };
    name.is_some_and(|name| world.pods.values().any(|p| p.node.as_ref() == Some(name) && bare(p)))
}

/// Whether a volume has a copy that is not up to date.
fn has_stale_copy(world: &World) -> bool {
    let mut volumes = world.common.volumes.values();
    volumes.any(|copies| copies.keys().any(|name| !world.serves_copy(copies, name)))
}

fn has_only_copy(world: &World, name: Option<&MachineName>) -> bool {
    let mut volumes = world.common.volumes.values();
    name.is_some_and(|name| volumes.any(|copies| copies.keys().eq([name])))
}

/// Describes how a machine differs from its configuration, if it does.
fn describe_drift(world: &World, machine: &Machine, membership: &str, blocked: bool) -> Option<String> {
    let name = &machine.name;
    let Some(host) = world.hosts.get(name) else { return Some("there is no such host".to_owned()) };
    let Some(kind) = world.system_of(name, &world.fleet.version) else {
        return Some("it has no system".to_owned());
    };
    if host.os != Running::NixOs {
        return Some(format!("it runs {:?}", host.os));
    }
    let marked =
        host.installed.as_ref().and_then(|i| i.mark.as_ref()).is_some_and(|k| k.machine == name.as_str());
    if !marked {
        return Some("it carries no identity mark".to_owned());
    }
    let on_the_way = blocked
        && (1..world.fleet.version.minor).any(|m| {
            let below = world.system_of(name, &crate::fleet::minor_version(m));
            below.is_some_and(|k| host.running() == Some(&k.system.path))
        });
    if on_the_way {
        return None;
    }
    if host.running() != Some(&kind.system.path) {
        return Some(format!("it runs {:?}, not {}", host.running(), kind.system.path));
    }
    if host.membership.as_deref() != Some(membership) {
        return Some("its membership data is old".to_owned());
    }
    if machine.role == Role::None {
        return world.nodes.contains_key(name).then(|| "it is still a Node".to_owned());
    }
    let Some(node) = world.nodes.get(name) else { return Some("it is no Node".to_owned()) };
    if !node.ready {
        return Some("its Node is not Ready".to_owned());
    }
    if Some(&node.version) != kind.system.version.as_ref() {
        return Some(format!("its kubelet is {}", node.version));
    }
    if kind.distribution == Distribution::Kubeadm && host.kube.components != kind.system.version {
        return Some(format!("kubeadm set it up for {:?}", host.kube.components));
    }
    let member = world.common.etcd.as_ref().is_some_and(|e| e.members.contains_key(name));
    if member != (machine.role == Role::ControlPlane) {
        return Some(format!("it is wanted as a {}, and etcd thinks otherwise", machine.role));
    }
    if kind.distribution == Distribution::K3s
        && machine.role == Role::ControlPlane
        && would_start_new_cluster(world, host)
    {
        return Some(format!("if it loses its data, it joins no member: {:?}", host.kube.role_file));
    }
    let managed = |map: &std::collections::BTreeMap<String, String>| -> Vec<(String, String)> {
        map.iter()
            .filter(|(k, _)| k.starts_with(MANAGED_PREFIX))
            .map(|(k, v)| (k.clone(), v.clone()))
            .collect()
    };
    if managed(&node.labels) != managed(&machine.node.labels)
        || managed(&node.annotations) != managed(&machine.node.annotations)
    {
        return Some("its labels or annotations are others".to_owned());
    }
    (node.taints != machine.node.taints).then(|| format!("its taints are {:?}", node.taints))
}

/// Whether the role file of a k3s server names no other server that it could join.
fn would_start_new_cluster(world: &World, host: &Host) -> bool {
    let role = host.kube.role_file.as_deref().unwrap_or_default();
    let mut others = world
        .common
        .etcd
        .iter()
        .flat_map(|etcd| etcd.members.keys())
        .filter(|name| **name != host.name)
        .peekable();
    let names = |other: &MachineName| {
        let ip = world.fleet.machines.get(other).and_then(|machine| machine.ip);
        ip.is_none_or(|ip| role.contains(&format!("https://{}", SocketAddr::new(ip, 6443))))
    };
    others.peek().is_some() && !others.any(names)
}

/// Describes the remains of a member that should have been removed, if there are any.
fn describe_remains(world: &World, name: &MachineName) -> Option<String> {
    let node = world.nodes.get(name);
    if node.is_some_and(|n| !n.uid.starts_with("foreign-")) {
        return Some("its Node is still there".to_owned());
    }
    if world.common.etcd.as_ref().is_some_and(|e| e.members.contains_key(name)) {
        return Some("it is still a member of etcd".to_owned());
    }
    let lost = world.check.lost.contains(name);
    let host = world.hosts.get(name)?;
    (host.kube.state.is_some() && !lost && host.is_reachable(world.now))
        .then(|| "its distribution's state is still there".to_owned())
}
