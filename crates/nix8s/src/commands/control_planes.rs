//! The control planes of a cluster that is to be restarted: those that answer, those that are lost, and the one that
//! the others join.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;
use nix8s_core::approval::Approval;
use nix8s_core::approval::Risk;
use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::Ha;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::observed::Os;
use nix8s_core::observed::Probe;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT;
use nix8s_core::tool::backup;
use nix8s_core::tool::on_node;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::StateDir;

use crate::commands::Cx;
use crate::commands::access::output_of;
use crate::commands::apply;
use crate::commands::confirmation::Approver;
use crate::commands::real_time;
use crate::commands::state_dir;
use crate::commands::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::report::names::natural;
use crate::report::words::sentence_list;

/// A control plane that answers.
pub struct Present<'c> {
    pub machine: &'c Machine,
    /// Its own report.
    pub probe: Probe,
}

/// The control planes that answer, by name. All others must be named as `lost`, and be off: if they still ran, they
/// would continue the old cluster at the same time as the restarted one.
pub fn present<'c>(
    cluster: &'c Cluster,
    machines: &Machines,
    lost: &[String],
    command: &str,
) -> Result<Vec<Present<'c>>, CliError> {
    let mut all: Vec<&Machine> = cluster.managed_control_planes().collect();
    all.sort_by(|a, b| natural(a.name.as_str(), b.name.as_str()));
    if let Some(other) =
        lost.iter().find(|lost| !all.iter().any(|machine| is_among(machine, std::slice::from_ref(lost))))
    {
        let names = all.iter().map(|machine| machine.name.to_string()).collect();
        return Err(crate::commands::suggest::unknown("control plane", other, names));
    }
    let probes = real_time::wait(join_all(all.iter().map(|machine| probe(machines, machine))))?;
    let (mut present, mut silent, mut reported) = (Vec::new(), Vec::new(), Vec::new());
    for (machine, probe) in all.into_iter().zip(probes) {
        match probe {
            Ok(probe) if is_among(machine, lost) && probe.datastore => return Err(is_not_lost(machine)),
            Ok(_) | Err(_) if is_among(machine, lost) => {}
            Ok(probe) => present.push(Present { machine, probe }),
            Err(why) => {
                reported.push(format!("{}: {why}", machine.name));
                silent.push(machine.name.to_string());
            }
        }
    }
    if silent.is_empty() && !present.is_empty() {
        return Ok(present);
    }
    let who = sentence_list(&silent);
    let name = &cluster.name;
    if present.is_empty() {
        let message = format!("no control plane of {name} answers");
        return Err(CliError::new(ErrorKind::MachineFailed, message).with_output(reported));
    }
    let flags: String = silent.iter().map(|name| format!(" --lost {name}")).collect();
    let message = format!("{who} did not answer and may still be running");
    Err(CliError::new(ErrorKind::MachineFailed, message)
        .with_output(reported)
        .hint(format!("Start them again; or, if they are switched off for good: `nix8s {command}{flags}`.")))
}

/// What a machine reports about itself, or why it does not.
pub async fn probe(machines: &Machines, machine: &Machine) -> Result<Probe, String> {
    let (text, _) = output_of(machines, &on_node::probe(machine)).await?;
    on_node::probed(&text).map_err(|error| error.to_string())
}

fn is_not_lost(machine: &Machine) -> CliError {
    let message = format!("{} is named as lost, but it answers and has data of etcd", machine.name);
    CliError::new(ErrorKind::MachineRefused, message)
        .hint("Leave out its `--lost`, and it joins again; or switch it off.")
}

/// The warning about lost control planes, if there are any.
pub fn must_stay_off(lost: &[String]) -> Option<String> {
    (!lost.is_empty()).then(|| {
        format!(
            "{} must stay off. If you ever switch them on again, do so one at a time, with `nix8s apply` \
             after each: two old members together would form a second cluster.",
            sentence_list(lost)
        )
    })
}

/// Fails if machines that are no longer configured are still members of the cluster, because the following steps would
/// not reach them. `role` limits the check to members with this role.
pub fn none_is_left_out(cluster: &Cluster, history: &History, role: Option<Role>) -> Result<(), CliError> {
    let left: Vec<String> = left_out(cluster, history, role).map(ToString::to_string).collect();
    if left.is_empty() {
        return Ok(());
    }
    let message = format!("{} left the configuration and may still be running", sentence_list(&left));
    let lost = left.iter().map(|name| format!("`nix8s node delete --lost {name}`"));
    Err(CliError::new(ErrorKind::MachineRefused, message).hint(format!(
        "Remove them with `nix8s apply`, or add them to the configuration again. If they are switched off \
         for good: {}.",
        sentence_list(&lost.collect::<Vec<_>>())
    )))
}

fn left_out<'p>(
    cluster: &Cluster,
    history: &'p History,
    role: Option<Role>,
) -> impl Iterator<Item = &'p MachineName> {
    let belongs = move |joined: Role| role.is_none_or(|role| role == joined);
    let gone = history.machines.iter().filter(|(name, _)| !cluster.machines.contains_key(*name));
    let members = gone.filter(move |(_, history)| history.joined.as_ref().is_some_and(|is| belongs(is.role)));
    members.filter(|(_, history)| !history.lost && !history.removed).map(|(name, _)| name)
}

/// Fails if a control plane does not run NixOS: a cluster cannot be started on it.
pub fn is_installed(present: &Present<'_>) -> Result<(), CliError> {
    if matches!(present.probe.os, Os::NixOs { .. }) {
        return Ok(());
    }
    let message = format!("{} is not installed", present.machine.name);
    Err(CliError::new(ErrorKind::MachineFailed, message)
        .hint("Install it with `nix8s apply`. If that creates an empty cluster, this command replaces it."))
}

/// The control plane that the user names, or that `best` selects.
pub fn chosen<'p, 'c>(
    present: &'p [Present<'c>],
    named: Option<&str>,
    best: impl FnOnce() -> Option<&'p Present<'c>>,
) -> Result<&'p Present<'c>, CliError> {
    let Some(named) = named else {
        return best().ok_or_else(|| {
            CliError::new(ErrorKind::MachineFailed, "no control plane has data to start from")
        });
    };
    let is_named =
        |one: &&Present<'_>| one.machine.name.as_str() == named || one.machine.member.as_str() == named;
    present.iter().find(is_named).ok_or_else(|| {
        let names = present.iter().map(|one| one.machine.name.to_string()).collect();
        crate::commands::suggest::unknown("control plane", named, names)
    })
}

/// Fails if a cluster of kubeadm could not start on this control plane: without a virtual address, all its programs ask the API at the
/// address of the first control plane.
pub fn has_the_endpoint(cluster: &Cluster, machines: &Machines, machine: &Machine) -> Result<(), CliError> {
    let Ha { first_server, vip, endpoint, .. } = &cluster.ha;
    let is_fixed = cluster.distribution == Distribution::Kubeadm && vip.is_none() && endpoint.is_none();
    let ip = cluster.machines.get(first_server).and_then(|first| first.ip);
    let Some(ip) = ip.filter(|_| is_fixed && machine.name != *first_server) else { return Ok(()) };
    let show = Command::on(machine, ["ip", "-oneline", "address", "show", "to", &ip.to_string()], SHORT);
    if !done(machines, &show, &machine.name)?.trim().is_empty() {
        return Ok(());
    }
    let name = &machine.name;
    let message =
        format!("{} cannot start on {name}: its API is at {ip}, the address of {first_server}", cluster.name);
    Err(CliError::new(ErrorKind::MachineRefused, message).hint(format!(
        "Add `--on {first_server}`. If that machine is gone for good, give {name} this address too (`ip address add`) until you have replaced it."
    )))
}

/// Stops all control planes but one, and removes their state: they join again.
pub fn set_others_aside(
    cx: &Cx<'_>,
    cluster: &Cluster,
    machines: &Machines,
    present: &[Present<'_>],
    first: &MachineName,
) -> Result<(), CliError> {
    let mut others = present.iter().filter(|one| one.machine.name != *first);
    others.try_for_each(|other| set_aside(cx, cluster, machines, other))
}

/// Stops a control plane, and removes its state.
pub fn set_aside(
    cx: &Cx<'_>,
    cluster: &Cluster,
    machines: &Machines,
    Present { machine, probe }: &Present<'_>,
) -> Result<(), CliError> {
    if !probe.datastore && !probe.distribution_state {
        return Ok(());
    }
    cx.out.say(&format!("{}: Kubernetes is stopped and removed, its data kept", machine.name));
    done(machines, &backup::set_aside(machine, cluster.distribution), &machine.name).map(drop)
}

/// Deletes the Nodes of all other control planes, which join again, and of `more` machines. The first one has deleted those that have the
/// label of control planes; k0s sets it up to a minute after they have joined, so a backup may lack it.
pub fn delete_nodes_of_others(
    cluster: &Cluster,
    machines: &Machines,
    first: &Machine,
    more: Vec<&MachineName>,
) -> Result<(), CliError> {
    let others = cluster.control_planes().map(|other| &other.name).filter(|name| **name != first.name);
    let gone: Vec<&MachineName> = others.chain(more).collect();
    if gone.is_empty() {
        return Ok(());
    }
    done(machines, &backup::forget(first, cluster.distribution, &gone), &first.name).map(drop)
}

/// Runs a command on a control plane that must succeed.
pub fn done(machines: &Machines, command: &Command, name: &MachineName) -> Result<String, CliError> {
    let outcome = real_time::wait(output_of(machines, command))?;
    outcome.map(|(reported, _)| reported).map_err(|reported| {
        let (before, why) = last_error(&reported);
        CliError::new(ErrorKind::MachineFailed, format!("{name} failed: {why}"))
            .with_output(before)
            .hint("Fix the cause, and run the same command again: it can safely be repeated.")
    })
}

/// The last error that nix8s reported on a machine, and the last lines before it: the output of programs that it ran.
fn last_error(reported: &str) -> (Vec<String>, &str) {
    const LINES: usize = 5;
    let lines: Vec<&str> = reported.lines().map(str::trim_end).filter(|line| !line.is_empty()).collect();
    let error = |line: &&str| line.strip_prefix("error[").is_some_and(|rest| rest.contains("]: "));
    let Some(at) = lines.iter().rposition(error) else { return (Vec::new(), reported) };
    let why = lines[at].split_once("]: ").map_or(lines[at], |(_, why)| why);
    (lines[at.saturating_sub(LINES)..at].iter().map(|line| (*line).to_owned()).collect(), why)
}

/// The cluster without the lost machines: they are neither changed nor waited for.
pub fn without(cluster: &Arc<Cluster>, lost: &[String]) -> Arc<Cluster> {
    let mut cluster = Arc::clone(cluster);
    for machine in Arc::make_mut(&mut cluster).machines.values_mut().filter(|machine| is_among(machine, lost))
    {
        Arc::make_mut(machine).skip = true;
    }
    cluster
}

/// Runs an `apply` that lets the other control planes join and checks every machine. Lost machines are neither changed
/// nor waited for.
pub fn follow(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    lost: &[String],
) -> Result<Exit, CliError> {
    let cluster = without(cluster, lost);
    // The configuration may have changed since the last `apply`.
    systems::prepare(cx, &cluster, &state_dir::history(state)?)?;
    let report = apply::carry_out(cx, &cluster, state, approval(), Approver::Policy, Some(Risk::Interrupts))?;
    apply::ended(&report, Approver::Policy, &cluster)
}

/// The approval for restarting a cluster: interruptions, but no pending removals or installations.
fn approval() -> Approval {
    Approval { denied: BTreeSet::from([Risk::Removes, Risk::Erases]), ..Approval::default() }
}

/// Whether the user named a machine, by its name or its member name.
fn is_among(machine: &Machine, named: &[String]) -> bool {
    named.iter().any(|name| *name == machine.name.as_str() || *name == machine.member.as_str())
}

/// The names of machines, for people.
pub fn names(present: &[Present<'_>], without: &MachineName) -> Vec<String> {
    let others = present.iter().filter(|one| one.machine.name != *without);
    others.map(|one| one.machine.name.to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::last_error;

    #[test]
    fn an_error_of_a_machine_comes_with_the_output_before_it() {
        let reported = "sh: etcd: not found\nerror[N8S-0215]: etcd did not begin again\nhint: Try again.\n";
        assert_eq!(
            last_error(reported),
            (vec!["sh: etcd: not found".to_owned()], "etcd did not begin again")
        );
        assert_eq!(last_error("it does not answer"), (Vec::new(), "it does not answer"));
    }
}
