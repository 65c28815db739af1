//! `nix8s restore`: restores one control plane from a backup, and lets the others join it.

mod check;
mod earlier;
mod preview;

use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::event::What;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::Role;
use nix8s_core::procedure::BackupSource;
use nix8s_core::procedure::ProcedureStage;
use nix8s_core::recovery::Present;
use nix8s_core::recovery::Restore;
use nix8s_core::recovery::RestoreRequest;
use nix8s_core::recovery::Survey;
use nix8s_core::recovery::plan_restore;
use nix8s_core::tool::backup;
use nix8s_core::tool::backup::ARCHIVE;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::world::World;

use crate::commands::backup::Opened;
use crate::commands::backup::open;
use crate::commands::certs::trust;
use crate::commands::control_planes;
use crate::commands::procedure;
use crate::commands::secrets;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::confirmation;
use crate::context::environment;
use crate::context::exclusive;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::kubeconfig;
use crate::operations::requests;

const EXAMPLES: &str = "\
Examples:
  nix8s restore prod --from newest
  nix8s restore prod --from prod-20261220T233400Z.tar.gz.age --confirm prod
  nix8s restore prod --from newest --lost cp3    cp3 is gone for good

It shows what will happen and asks for the cluster's name. One control plane is restored from the backup, the others join \
it, and workers keep their pods. Install new machines first with `nix8s apply`. If the command is interrupted, run it again: \
it continues where it stopped.";

/// Restore a cluster from a backup, on the same machines or on new ones
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RestoreArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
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
    let cluster = project::select_cluster(&project::load_fleet(cx)?, Some(cluster))?;
    let (lost, on) = procedure::resolve_names(&cluster, lost, on.as_deref())?;
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let history = state_dir::read_history(&state)?;
    control_planes::none_is_left_out(&cluster, &history, Some(Role::ControlPlane))?;
    let opened = open(cx, &cluster, from, None)?;
    // Another directory or another computer must be able to finish the restore, when `newest` may mean another backup.
    let file = std::path::absolute(from).ok().filter(|path| path.is_file());
    let name = file.map_or_else(|| opened.name.clone(), |path| path.display().to_string());
    let backup = BackupSource { name, at: opened.held.manifest.at };
    let command = format!("restore {} --from {from}", cluster.name);
    let take_survey = async |world: &World| procedure::survey_control_planes(world, &lost, &command).await;
    let plan = |survey: &Survey, switches| {
        plan_restore(
            &cluster,
            survey,
            &history,
            RestoreRequest { backup: backup.clone(), chosen: on.as_ref(), switches },
        )
    };

    let survey = procedure::ask_machines(cx, &cluster, &state, take_survey)?;
    let approved = plan(&survey, Vec::new());
    let machines = environment::connect_machines(cx, &cluster)?;
    let first = &approved.record.on;
    check::ensure_backup_fits(&opened, &cluster, &survey, first)?;
    procedure::ask_machines(cx, &cluster, &state, async |world| {
        procedure::ensure_api_endpoint(world, first).await
    })?;
    // The user has accepted the backup of a restore that is being continued.
    let unfinished = survey.find_unfinished(&cluster);
    if !other_cluster && unfinished.is_none_or(|record| record.sequence != approved.record.sequence) {
        check::is_own(cx, &opened, &cluster, &machines, &survey.present)?;
    }
    if let Some(token) = &opened.held.token {
        secrets::was_rotated(cx, &cluster, token)?;
    }
    check::has_its_keys(&opened, &machines, &survey.present)?;
    let mut lines = preview::lines(&opened, &cluster, &machines, &survey, &approved.record);
    lines.extend(procedure::warn_about_lost(&lost));
    confirmation::confirm_by_name(cx.out, cluster.name.as_str(), confirm.as_deref(), lines, "restored")?;

    let state = state_dir::open_to_plan(cx, &cluster.name, "restore")?;
    let lease = exclusive::acquire_lease(cx, &cluster, &state)?;
    let there = control_planes::skip_lost_machines(&cluster, &lost);
    let mut switches = Vec::new();
    if approved.record.stage == ProcedureStage::Begun {
        if earlier::goes_back(&cluster, &survey.present) {
            switches = earlier::copy_earlier_systems(cx, &there, &state, &approved.record)?;
        }
        send(&opened, &machines, &survey.present, &cluster.machines[first])?;
    }
    // The control planes may have changed while nix8s waited for the user, for the lock or for the copies.
    let survey = procedure::ask_machines(cx, &cluster, &state, take_survey)?;
    procedure::ensure_plan_is_unchanged(&approved.plan, &plan(&survey, Vec::new()).plan)?;
    let Restore { record, plan, finish } = plan(&survey, switches);
    procedure::carry_out_plan(cx, &there, &state, &record, plan)?;

    let finishing_hint = |error: CliError| {
        error.hint(format!("Fix the cause, and continue with `{}`.", record.finishing_command()))
    };
    write_keys(&opened, &machines, &survey).map_err(finishing_hint)?;
    spread_authorities(cx, &there, &machines, &state, &cluster.machines[first]).map_err(finishing_hint)?;
    // Delivering the token takes the lock itself. Meanwhile, the record keeps other runs away.
    drop((lease, state));
    if let Some(token) = &opened.held.token {
        secrets::token_was(cx, &there, token).map_err(finishing_hint)?;
    }
    let state = state_dir::open_to_plan(cx, &cluster.name, "restore").map_err(finishing_hint)?;
    procedure::carry_out_plan(cx, &there, &state, &record, finish)?;
    control_planes::follow(cx, &cluster, &state, &lost)
}

/// Gives all control planes the keys of the encrypted objects in the backup.
fn write_keys(opened: &Opened, machines: &Machines, survey: &Survey) -> Result<(), CliError> {
    let Some(keys) = &opened.held.keys else { return Ok(()) };
    survey.present.iter().try_for_each(|Present { machine, .. }| {
        control_planes::done(machines, &backup::put_keys(machine, keys.clone()), &machine.name).map(drop)
    })
}

/// Copies the backup to the control plane that restores it, while all are still unchanged.
fn send(
    opened: &Opened,
    machines: &Machines,
    present: &[Present],
    machine: &Machine,
) -> Result<(), CliError> {
    let (plain, digest) = opened.plain()?;
    let copy = || match real_time::block_on(machines.send(machine, &plain, &digest, ARCHIVE))? {
        Ok(output) if output.status == 0 => Ok(()),
        Ok(output) => Err(not_sent(machine, output.stderr.trim())),
        Err(error) => Err(not_sent(machine, &access::explain_unreachable(&error))),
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
    let workers = trust::workers_without(&trust, cluster, machines, &state_dir::read_history(state)?)?;
    let orders = workers.into_iter().map(|machine| What::Renew { machine });
    requests::record_events(state, Timestamp::now(), "restore", orders.collect())?;
    kubeconfig::renew_kubeconfig(cx, cluster, state)
}

fn not_sent(machine: &Machine, why: &str) -> CliError {
    let message = format!("could not copy the backup to {}: {why}", machine.name);
    CliError::new(ErrorKind::MachineFailed, message).hint("Run the same command again.")
}
