//! Removes Kubernetes from all machines of a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::state::history::History;
use nix8s_core::state::roster::Roster;
use nix8s_core::state::roster::Standing;
use nix8s_core::value::List;
use nix8s_engine::converge::Report;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::export;

use crate::context::Cx;
use crate::context::owner;
use crate::context::state_dir;
use crate::error::CliError;
use crate::operations::apply;
use crate::report::names::compare_naturally;
use crate::report::names::pluralise;

/// How many machines are listed by name before the rest is only counted.
const MACHINES_MAX: usize = 40;

/// Takes the lock, and removes Kubernetes from every machine that answers.
pub fn destroy_cluster(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<(Arc<StateDir>, Report), CliError> {
    let state = state_dir::open_locked(cx, &cluster.name, "destroy")?;
    if cluster.machines.is_empty() {
        // Without a configured machine, the owner cannot be determined; the user has named the cluster.
        owner::take_ownership(cx, &state)?;
    }
    let approval = Approval { destroy: true, ..Approval::default() };
    let report = apply::converge_cluster(
        cx,
        cluster,
        &state,
        apply::RunApproval::for_confirmed_risk(approval, Risk::Removes),
    )?;
    Ok((state, report))
}

/// Returns the lines that tell the user what `destroy` removes, and from which machines.
pub fn describe_destruction(cluster: &Cluster, state: &StateDir) -> Result<Vec<String>, CliError> {
    let history = state_dir::read_history(state)?;
    let mut machines: Vec<MachineName> =
        list_known_machines(cluster, &history).into_iter().cloned().collect();
    machines.sort_by(|a, b| compare_naturally(a.as_str(), b.as_str()));
    let number = pluralise(machines.len(), "machine");
    let mut lines =
        vec![format!("This removes Kubernetes and all data of the cluster, etcd included, from {number}:")];
    for machine in machines.iter().take(MACHINES_MAX) {
        let former = export::read_machine_record(state, machine)
            .map_err(|error| state_dir::explain_io_error(state, error))?
            .machine;
        let known = cluster.machines.get(machine).cloned().or_else(|| former.map(Arc::new));
        lines.push(describe_machine(machine, known.as_deref()));
    }
    if machines.len() > MACHINES_MAX {
        lines.push(format!("  and {} more", machines.len() - MACHINES_MAX));
    }
    let roster = Roster::from_history(cluster, &history);
    let lost = List::new(
        roster
            .list_standings()
            .filter(|(_, it)| matches!(it, Standing::Lost | Standing::LeftBehind))
            .map(|(name, _)| name),
    );
    if !lost.is_empty() {
        lines.push(format!(
            "Lost machines that do not answer keep their data: erase {lost} before you use them again."
        ));
    }
    lines.push(
        "NixOS and data disks are not touched. The cluster's recorded state is moved aside.".to_owned(),
    );
    Ok(lines)
}

/// Lists the machines that are configured, or that are recorded as provisioned or joined.
fn list_known_machines<'a>(cluster: &'a Cluster, history: &'a History) -> BTreeSet<&'a MachineName> {
    let remembered = history
        .machines
        .iter()
        .filter(|(_, history)| history.joined.is_some() || history.provisioned.is_some());
    cluster.machines.keys().chain(remembered.map(|(name, _)| name)).collect()
}

fn describe_machine(name: &MachineName, machine: Option<&Machine>) -> String {
    let Some(machine) = machine else { return format!("  {name}") };
    let role = match machine.role {
        Role::ControlPlane => "control plane",
        Role::Worker => "worker",
        Role::None => "no Kubernetes",
    };
    let host = machine.ssh.host.as_deref().unwrap_or("address not known");
    let skipped = if machine.skip { ", skipped: `skip` is set" } else { "" };
    format!("  {name}: {role}, {host}{skipped}")
}
