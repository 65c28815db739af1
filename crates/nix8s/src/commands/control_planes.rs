//! Runs commands on control planes outside of a plan, and the `apply` that follows a restore, a recovery or a rotation.

use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::approval::Approval;
use nix8s_core::approval::Risk;
use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::observed::Probe;
use nix8s_core::tool::Command;
use nix8s_core::tool::on_node;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::StateDir;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access::run_for_output;
use crate::context::confirmation::Approver;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::apply;
use crate::report::words::sentence_list;

/// What a machine reports about itself, or why it does not.
pub async fn probe(machines: &Machines, machine: &Machine) -> Result<Probe, String> {
    let (text, _) = run_for_output(machines, &on_node::probe(machine)).await?;
    on_node::probed(&text).map_err(|error| error.to_string())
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

/// Runs a command on a control plane that must succeed.
pub fn done(machines: &Machines, command: &Command, name: &MachineName) -> Result<String, CliError> {
    let outcome = real_time::block_on(run_for_output(machines, command))?;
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
pub fn skip_lost_machines(cluster: &Arc<Cluster>, lost: &BTreeSet<MachineName>) -> Arc<Cluster> {
    let mut cluster = Arc::clone(cluster);
    for machine in
        Arc::make_mut(&mut cluster).machines.values_mut().filter(|machine| lost.contains(&machine.name))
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
    lost: &BTreeSet<MachineName>,
) -> Result<Exit, CliError> {
    let cluster = skip_lost_machines(cluster, lost);
    // The configuration may have changed since the last `apply`.
    systems::prepare_systems(cx, &cluster, &state_dir::read_history(state)?)?;
    let report =
        apply::converge_cluster(cx, &cluster, state, approval(), Approver::Policy, Some(Risk::Interrupts))?;
    apply::choose_exit_code(&report, Approver::Policy, &cluster)
}

/// The approval for restarting a cluster: interruptions, but no pending removals or installations.
fn approval() -> Approval {
    Approval { denied: BTreeSet::from([Risk::Removes, Risk::Erases]), ..Approval::default() }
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
