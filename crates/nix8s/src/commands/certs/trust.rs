//! Which certificate authorities machines trust, and making them trust those of their cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::authority::Trust;
use nix8s_core::event::What;
use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::k0s;
use nix8s_core::tool::k3s;
use nix8s_core::tool::kubeadm;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::StateDir;

use crate::commands::control_planes;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access::run_for_output;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::requests;

/// What a machine trusts; `None` if it does not answer or has no Kubernetes.
pub fn of(cluster: &Cluster, machines: &Machines, machine: &Machine) -> Result<Option<Trust>, CliError> {
    let print = match cluster.distribution {
        Distribution::K3s => k3s::authorities(machine),
        Distribution::Kubeadm => kubeadm::authorities(machine),
        Distribution::K0s => k0s::authorities(machine),
    };
    Ok(real_time::block_on(run_for_output(machines, &print))?.ok().and_then(|(text, _)| Trust::of(&text)))
}

/// The workers of a cluster that are not known to trust this.
pub fn workers_without(
    trust: &Trust,
    cluster: &Cluster,
    machines: &Machines,
    history: &History,
) -> Result<Vec<MachineName>, CliError> {
    let mut names = Vec::new();
    for machine in cluster.machines.values().filter(|machine| machine.role == Role::Worker) {
        if is_member(history, &machine.name) && of(cluster, machines, machine)?.as_ref() != Some(trust) {
            names.push(machine.name.clone());
        }
    }
    Ok(names)
}

/// Whether a machine is a member: others have no authority yet, and get the current one when they join.
pub fn is_member(history: &History, name: &MachineName) -> bool {
    history
        .machines
        .get(name)
        .is_some_and(|history| history.joined.is_some() && !history.removed && !history.lost)
}

/// Restarts machines in a rollout, so that they use the cluster's current authorities. Control planes are first,
/// because a worker gets the authorities from them when it starts.
pub fn bring_along(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    follow: &[MachineName],
) -> Result<Exit, CliError> {
    let mut exit = Ok(Exit::Done);
    for role in [Role::ControlPlane, Role::Worker] {
        let is_next = |name: &&MachineName| cluster.machines.get(*name).is_some_and(|is| is.role == role);
        let next = follow.iter().filter(is_next).cloned();
        let orders: Vec<What> = next.map(|machine| What::Renew { machine }).collect();
        if orders.is_empty() {
            continue;
        }
        requests::record_events(state, Timestamp::now(), "certs rotate", orders)?;
        // A machine that does not answer does not block the others.
        exit = control_planes::follow(cx, cluster, state, &BTreeSet::new());
        if matches!(exit, Ok(Exit::Interrupted)) {
            break;
        }
    }
    exit
}
