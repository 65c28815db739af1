//! Chooses the earlier run for `nix8s rollback`, and turns that run into a hold.

use std::sync::Arc;

use nix8s_core::state::earlier_run::EarlierRun;
use nix8s_core::state::earlier_run::find_lasting_change;
use nix8s_core::state::earlier_run::find_previous_run;
use nix8s_core::state::earlier_run::find_reenrolled_machine;
use nix8s_core::state::earlier_run::is_changed_by_other_computer;
use nix8s_core::state::earlier_run::list_earlier_runs;
use nix8s_core::state::earlier_run::list_prepared_systems;
use nix8s_core::state::event::Event;
use nix8s_core::state::hold::Hold;
use nix8s_engine::hold::HoldError;
use nix8s_engine::hold::prepare_hold;
use nix8s_engine::port::Store;
use nix8s_engine::port::StoreLocation;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::overview;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::task::LockedCluster;
use crate::report::status::format_date;

const LASTING_CHANGE_HINT: &str = "Undo the other changes in the configuration, and run `nix8s apply`.";

/// The whole event log.
pub fn read_all_events(state: &StateDir) -> Result<Vec<Event>, CliError> {
    state
        .read_events_after(StoreLocation::default())
        .map(|(events, _)| events)
        .map_err(|error| state_dir::explain_io_error(state, error))
}

/// Prepares the hold for the run with this number, or for the previous run. Without a number, a cluster that is already held stays
/// at its run, so that repeating an interrupted command never rolls back further.
pub fn choose_hold(cx: &Cx<'_>, locked: &LockedCluster, number: Option<u32>) -> Result<Arc<Hold>, CliError> {
    let LockedCluster { cluster, state, history } = locked;
    locked.ensure_not_shut_down()?;
    let events = read_all_events(state)?;
    let runs = list_earlier_runs(&events);
    let number = number.or_else(|| find_partly_held_run(locked, &runs));
    if let Some(hold) = history.hold.as_ref().filter(|_| number.is_none()) {
        cx.out.print_message(&format!(
            "{} is already held at run {}. To choose another run, use `--to`.",
            cluster.name, hold.run
        ));
        return Ok(Arc::clone(hold));
    }
    let run = match number {
        Some(number) => runs.iter().find(|run| run.number == number),
        None => find_previous_run(&runs, history),
    };
    let run = run.ok_or_else(|| {
        let which = number.map_or_else(
            || "no earlier run with different systems".to_owned(),
            |number| format!("no run {number}"),
        );
        CliError::new(
            ErrorKind::Usage,
            format!("the event log of {} on this computer has {which}", cluster.name),
        )
        .hint("`nix8s rollback --list` shows the runs.")
    })?;
    if let Some(change) = find_lasting_change(&events, run) {
        let message = format!("could not roll back to run {}: {change} since then", run.number);
        return Err(CliError::new(ErrorKind::Rule, message).hint(LASTING_CHANGE_HINT));
    }
    if let Some(machine) = find_reenrolled_machine(&events, run) {
        let message = format!(
            "could not roll back to run {}: the disk unlock method of {machine} has changed since that run",
            run.number
        );
        return Err(CliError::new(ErrorKind::Rule, message)
            .hint("Restore the earlier configuration, and run `nix8s apply`."));
    }
    cx.out.print_message(&format!("Rolling back to run {} of {}.", run.number, format_date(run.at)));
    if is_changed_by_other_computer(&events, run) {
        cx.out.print_warning("another computer has changed systems since that run, and this rollback undoes those changes too. \
             To return to a run of that computer, run `nix8s rollback` there.");
    }
    let overview = overview::read(&**state).map_err(|error| state_dir::explain_io_error(state, error))?;
    let last_seen =
        overview.iter().filter(|_| history.hold.is_none()).flat_map(|overview| &overview.machines);
    let last_seen = last_seen.filter_map(|(name, machine)| Some((name, machine.wanted.as_ref()?)));
    let configured: Vec<_> = last_seen.chain(list_prepared_systems(&events)).collect();
    let hold = OpenCluster::new(cx, cluster, state).read(async |world| {
        prepare_hold(world, history, run, &configured).await.map_err(|error| explain_refusal(run, &error))
    })?;
    // For an unreachable machine, the hold assumes that the earlier system had the same Kubernetes version as the other machines.
    for (name, machine) in overview.iter().flat_map(|overview| &overview.machines) {
        let earlier = hold.machines.get(name).and_then(|held| held.system.version.as_ref());
        if machine.version.as_ref().zip(earlier).is_some_and(|(runs, earlier)| runs.minor > earlier.minor) {
            let why = "the machine does not answer, and may have had an older Kubernetes version".to_owned();
            return Err(explain_refusal(run, &HoldError::Unreadable(name.clone(), why)));
        }
    }
    Ok(Arc::new(hold))
}

/// Finds the held run if its hold lacks a machine that runs another system, because that machine was skipped during the rollback.
fn find_partly_held_run(locked: &LockedCluster, runs: &[EarlierRun]) -> Option<u32> {
    let LockedCluster { cluster, history, .. } = locked;
    let hold = history.hold.as_ref()?;
    let run = runs.iter().find(|run| (run.number, run.at) == (hold.run, hold.at))?;
    let lacks_machine = run.systems.iter().any(|(name, earlier)| {
        !hold.machines.contains_key(name)
            && cluster.machines.get(name).is_some_and(|machine| !machine.skip)
            && history
                .machines
                .get(name)
                .and_then(|known| known.good.as_ref())
                .is_some_and(|runs| runs != earlier)
    });
    lacks_machine.then_some(run.number)
}

fn explain_refusal(run: &EarlierRun, error: &HoldError) -> CliError {
    let (kind, hint) = match error {
        HoldError::OtherVersion { .. } => (
            ErrorKind::Rule,
            "A rollback never changes the Kubernetes version. To undo an upgrade, restore a backup with `nix8s restore`.",
        ),
        HoldError::LacksEncryption(_) => (ErrorKind::Rule, LASTING_CHANGE_HINT),
        HoldError::SystemIsGone(_) => {
            (ErrorKind::MachineFailed, "Restore the earlier configuration, and run `nix8s apply`.")
        }
        HoldError::Unreadable(..) | HoldError::NoAnswer => {
            (ErrorKind::MachineFailed, "Run `nix8s doctor` to check the connections.")
        }
    };
    CliError::new(kind, format!("could not roll back to run {}: {error}", run.number)).hint(hint)
}
