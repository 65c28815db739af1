//! `nix8s restore`: restores one control plane from a backup, and lets the others join it.

mod check;
mod earlier;
mod preview;

use std::sync::Arc;
use std::time::Duration;
use std::time::Instant;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::event::What;
use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::Transition;
use nix8s_core::tool::backup;
use nix8s_core::tool::backup::ARCHIVE;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::StateDir;

use crate::commands::Cx;
use crate::commands::access;
use crate::commands::askpass;
use crate::commands::backup::Opened;
use crate::commands::backup::open;
use crate::commands::certs::trust;
use crate::commands::complete;
use crate::commands::confirmation;
use crate::commands::control_planes;
use crate::commands::control_planes::Present;
use crate::commands::environment;
use crate::commands::exclusive;
use crate::commands::kubeconfig;
use crate::commands::node::again;
use crate::commands::project;
use crate::commands::real_time;
use crate::commands::secrets;
use crate::commands::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s restore prod --from newest
  nix8s restore prod --from prod-20261220T233400Z.tar.gz.age --confirm prod
  nix8s restore prod --from newest --lost cp3    cp3 is gone for good

It shows what will happen and asks for the cluster's name. One control plane is restored from the backup, the others join \
it, and workers keep their pods. Install new machines first with `nix8s apply`.";

/// Restore a cluster from a backup, on the same machines or on new ones
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RestoreArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::clusters))]
    cluster: String,
    /// A file, a name from `backup list`, or `newest`
    #[arg(long, value_name = "BACKUP")]
    from: String,
    /// The control plane to restore first; by default the first in the configuration
    #[arg(long, value_name = "NODE")]
    on: Option<String>,
    /// A control plane that is gone for good; may be repeated
    #[arg(long, value_name = "NODE")]
    lost: Vec<String>,
    /// Accept a backup of another cluster with this name, or from before this one was created again
    #[arg(long)]
    other_cluster: bool,
    /// The cluster's name again, if there is no terminal to type it on
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

/// Restores a cluster.
pub fn run(cx: &Cx<'_>, args: &RestoreArgs) -> Result<Exit, CliError> {
    let RestoreArgs { cluster, from, on, lost, other_cluster, confirm } = args;
    access::refuse_simulated(cx, "restore")?;
    let cluster = project::changing(&project::fleet(cx)?, Some(cluster))?;
    let history = state_dir::history(&*state_dir::open_to_read(cx, &cluster.name)?)?;
    control_planes::none_is_left_out(&cluster, &history, Some(Role::ControlPlane))?;
    let opened = open(cx, &cluster, from, None)?;
    askpass::ask(cx.global)?;
    let machines = environment::machines(cx, &cluster)?;
    let present = control_planes::present(
        &cluster,
        &machines,
        lost,
        &format!("restore {} --from {from}", cluster.name),
    )?;
    present.iter().try_for_each(control_planes::is_installed)?;
    let usual = &cluster.ha.first_server;
    let first = control_planes::chosen(&present, on.as_deref(), || {
        present.iter().find(|one| one.machine.name == *usual).or(present.first())
    })?;
    let goes_back = earlier::goes_back(&cluster, &present);
    check::fits(&opened, &cluster, first, goes_back)?;
    control_planes::has_the_endpoint(&cluster, &machines, first.machine)?;
    if !other_cluster {
        check::is_own(cx, &opened, &cluster, &machines, &present)?;
    }
    if let Some(token) = &opened.held.token {
        secrets::was_rotated(cx, &cluster, token)?;
    }
    check::has_its_keys(&opened, &machines, &present)?;
    let mut lines = preview::lines(&opened, &cluster, &machines, &present, first);
    lines.extend(control_planes::must_stay_off(lost));
    confirmation::by_name(cx.out, cluster.name.as_str(), confirm.as_deref(), lines, "restored")?;
    let state = state_dir::open_to_plan(cx, &cluster.name, "restore")?;
    let held = exclusive::hold(cx, &cluster, &state)?;
    let machine = first.machine;
    let there = control_planes::without(&cluster, lost);
    let switches = goes_back.then(|| earlier::prepare(cx, &there, &state, &machine.name)).transpose()?;
    send(&opened, &machines, &present, machine)?;
    control_planes::set_others_aside(cx, &cluster, &machines, &present, &machine.name)?;
    if let Some(switches) = switches {
        control_planes::set_aside(cx, &cluster, &machines, first)?;
        earlier::carry_out(cx, &there, &state, switches)?;
    }
    cx.out.say(&format!("{}: restoring the cluster from the backup", machine.name));
    control_planes::done(&machines, &backup::restore(machine, cluster.distribution), &machine.name)?;
    if let Some(keys) = &opened.held.keys {
        for other in present.iter().map(|one| one.machine) {
            control_planes::done(&machines, &backup::put_keys(other, keys.clone()), &other.name)?;
        }
    }
    has_its_address(&machines, cluster.distribution, machine);
    // Their keys and certificates are those of later. They join again.
    let later = joined_since(&cluster, &history, opened.held.manifest.at);
    control_planes::delete_nodes_of_others(&cluster, &machines, machine, later)?;
    spread_authorities(cx, &there, &machines, &state, machine)?;
    if let Some(token) = &opened.held.token {
        // The next command takes the lock itself.
        drop((held, state));
        secrets::token_was(cx, &there, token)?;
        let state = state_dir::open_to_plan(cx, &cluster.name, "restore")?;
        return control_planes::follow(cx, &cluster, &state, lost);
    }
    control_planes::follow(cx, &cluster, &state, lost)
}

/// Copies the backup to the control plane that restores it, while all are still unchanged.
fn send(
    opened: &Opened,
    machines: &Machines,
    present: &[Present<'_>],
    machine: &Machine,
) -> Result<(), CliError> {
    let (plain, digest) = opened.plain()?;
    let copy = || match real_time::wait(machines.send(machine, &plain, &digest, ARCHIVE))? {
        Ok(output) if output.status == 0 => Ok(()),
        Ok(output) => Err(not_sent(machine, output.stderr.trim())),
        Err(error) => Err(not_sent(machine, &access::not_reached(&error))),
    };
    // A cluster that still has data is stopped only for a backup that this machine can restore. Trying it
    // removes it there.
    if present.iter().any(|one| one.probe.datastore) {
        copy()?;
        control_planes::done(machines, &backup::check(machine), &machine.name)?;
    }
    copy()
}

/// Has workers that trust other authorities than the restored control plane get those in the following `apply`: the backup is from before a
/// rotation, or the cluster was created again.
fn spread_authorities(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    machines: &Machines,
    state: &Arc<StateDir>,
    restored: &Machine,
) -> Result<(), CliError> {
    let Some(trust) = trust::of(cluster, machines, restored)? else { return Ok(()) };
    let workers = trust::workers_without(&trust, cluster, machines, &state_dir::history(state)?)?;
    let orders = workers.into_iter().map(|machine| What::Renew { machine });
    again::note(state, Timestamp::now(), "restore", orders.collect())?;
    kubeconfig::renew(cx, cluster, state)
}

/// Waits until the Node of a restored control plane has the address of its machine: in the backup it has that of the machine before.
fn has_its_address(machines: &Machines, distribution: Distribution, machine: &Machine) {
    const WAIT: Duration = Duration::from_secs(120);
    let Some(ip) = machine.ip.map(|ip| ip.to_string()) else { return };
    let begun = Instant::now();
    let asks = backup::addresses(machine, distribution);
    // After that, `apply` says what is wrong.
    while begun.elapsed() < WAIT {
        let reported = control_planes::done(machines, &asks, &machine.name).unwrap_or_default();
        if reported.split_whitespace().any(|address| address == ip) {
            break;
        }
        std::thread::sleep(Duration::from_secs(2));
    }
}

/// The workers that have joined since a backup: the cluster of that time does not know them as they are now.
fn joined_since<'c>(cluster: &'c Cluster, history: &History, at: Timestamp) -> Vec<&'c MachineName> {
    let has_joined = |name: &&MachineName| {
        let joins =
            history.machines.get(*name).and_then(|history| history.transitions.get(&Transition::Join));
        joins.is_some_and(|joins| joins.last > at)
    };
    let workers = cluster.machines.values().filter(|machine| machine.role == Role::Worker);
    workers.map(|machine| &machine.name).filter(has_joined).collect()
}

fn not_sent(machine: &Machine, why: &str) -> CliError {
    let message = format!("could not copy the backup to {}: {why}", machine.name);
    CliError::new(ErrorKind::MachineFailed, message).hint("Run the same command again.")
}
