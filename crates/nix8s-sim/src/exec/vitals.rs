//! The vital signs of simulated machines and of their API server. Asking for them takes no time and draws no random numbers, so that
//! health checks do not change the course of a seed.

use jiff::Timestamp;
use nix8s_core::model::Distribution;
use nix8s_core::model::Role;
use nix8s_core::model::unit::Unit;
use nix8s_core::model::unit::UnitState;
use nix8s_core::state::observed::PAUSED_ANNOTATION;
use nix8s_core::state::vitals::ApiVitals;
use nix8s_core::state::vitals::DiskUse;
use nix8s_core::state::vitals::LocalEtcd;
use nix8s_core::state::vitals::NodeCondition;
use nix8s_core::state::vitals::NodeVitals;
use nix8s_core::state::vitals::Resources;
use nix8s_core::state::vitals::Vitals;
use nix8s_core::tool::Output;
use nix8s_engine::port::ExecError;
use nix8s_engine::port::KubeError;

use super::connect_to_address;
use super::succeed_with;
use crate::world::SECOND;
use crate::world::World;
use crate::world::host::Host;
use crate::world::node::Node;

pub(super) fn report_vitals(world: &World, address: Option<&str>) -> Result<Output, ExecError> {
    let host = &world.hosts[&connect_to_address(world, address)?.name];
    Ok(succeed_with(serde_json::to_string(&collect_vitals(world, host)).expect("plain data")))
}

fn collect_vitals(world: &World, host: &Host) -> Vitals {
    let Some(installed) = host.installed.as_ref().filter(|_| host.running().is_some()) else {
        return Vitals::default();
    };
    let machine = world.fleet.machines.get(&host.name);
    let is_control_plane =
        host.kube.datastore.is_some() || machine.is_some_and(|machine| machine.role == Role::ControlPlane);
    let units = world.running_system(&host.name).map_or(&[][..], |system| system.distribution.row().units);
    let is_active = |unit: &str| {
        host.kube.active || world.fleet.distribution == Distribution::Kubeadm && unit != "kubelet.service"
    };
    let unit =
        |name: &&str| Unit::new(name, if is_active(name) { UnitState::Active } else { UnitState::Stopped });
    let free = if world.now < host.full { 0 } else { 400 << 30 };
    let (voters, working) = if is_control_plane { world.voters() } else { (0, Vec::new()) };
    let is_healthy = world.is_healthy_voter(host) && working.len() * 2 > voters;
    let is_running = host.kube.active && !host.kube.has_etcd_crashed;
    Vitals {
        mark: installed.mark.clone(),
        units: units.iter().map(unit).collect(),
        disks: vec![DiskUse { path: "/".to_owned(), used: (500 << 30) - free, free }],
        resources: Resources {
            memory: 32 << 30,
            memory_available: 24 << 30,
            processors: 8,
            load_hundredths: 40,
            uptime_s: u32::try_from((world.now - host.up_at) / SECOND).unwrap_or_default(),
        },
        holds_address: (is_control_plane && world.fleet.ha.vip.is_some())
            .then(|| is_healthy && working.first() == Some(&host.name)),
        etcd: host.kube.datastore.map(|_| LocalEtcd {
            is_healthy,
            voters: is_running.then_some(voters),
            data: None,
        }),
        is_api_ready: is_control_plane.then(|| is_healthy && world.is_api_up()),
        certificates_end: host.kube.certificates_end.and_then(|end| Timestamp::from_millisecond(end).ok()),
        procedure: installed.procedure.as_deref().cloned(),
        ..Vitals::default()
    }
}

/// The conditions of the Nodes. The simulation has no DNS pods.
pub fn read_api_vitals(world: &World) -> Result<ApiVitals, KubeError> {
    if !world.is_api_reachable() {
        return Err(KubeError::Unreachable);
    }
    let convert = |node: &Node, is_reporting: bool| {
        let (status, reason, message) = match (node.ready, is_reporting) {
            (true, _) => ("True", "KubeletReady", "kubelet is posting ready status"),
            (false, true) => ("False", "KubeletNotReady", "container runtime network not ready"),
            (false, false) => ("Unknown", "NodeStatusUnknown", "Kubelet stopped posting node status."),
        };
        let [kind, status, reason, message] = ["Ready", status, reason, message].map(str::to_owned);
        NodeVitals {
            conditions: vec![NodeCondition { kind, status, reason, message, since: None }],
            is_cordoned: node.unschedulable.is_some(),
            is_paused: node.annotations.contains_key(PAUSED_ANNOTATION),
        }
    };
    let is_reporting = |name| world.hosts.get(name).is_some_and(|host| host.health.well);
    let nodes = world.nodes.iter().map(|(name, node)| (name.clone(), convert(node, is_reporting(name))));
    Ok(ApiVitals { nodes: nodes.collect(), ..ApiVitals::default() })
}
