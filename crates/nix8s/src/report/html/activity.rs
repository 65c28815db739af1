//! Says in one line what is happening in a cluster.

use nix8s_core::state::effect::Stage;
use nix8s_engine::state::overview::MachineOverview;
use nix8s_engine::state::overview::Overview;

use crate::report::names::format_thousands;
use crate::report::names::pluralise;
use crate::report::status::is_outdated;

/// The most important change with its progress, such as "Upgrading to 1.35: 2 of 5 machines done".
pub fn describe_activity(overview: &Overview, is_running: bool) -> String {
    let present = overview.machines.values().filter(|machine| machine.stage != Stage::Gone);
    let (leaving, staying): (Vec<&MachineOverview>, Vec<&MachineOverview>) =
        present.partition(|machine| machine.leaves || machine.role.is_none());
    let is_old = |machine: &MachineOverview| {
        machine.version.as_ref().is_some_and(|version| !overview.version.is_met_by(version))
    };
    let is_new = |machine: &&MachineOverview| {
        matches!(
            machine.stage,
            Stage::Pending | Stage::Discovered | Stage::Provisioning | Stage::Provisioned | Stage::Joining
        )
    };
    let ready = staying.iter().filter(|machine| machine.stage == Stage::Ready);
    let done = ready.filter(|machine| !is_old(machine) && !is_outdated(machine)).count();
    let progress = format!("{} of {}", format_thousands(done), pluralise(staying.len(), "machine"));
    let version = &overview.version;
    let (running, pending) = if staying.iter().any(|machine| is_old(machine)) {
        (format!("Upgrading to {version}"), format!("The upgrade to {version} is pending"))
    } else if staying.iter().any(is_new) {
        ("Installing".to_owned(), "An installation is pending".to_owned())
    } else if staying.iter().any(|machine| is_outdated(machine) || machine.stage == Stage::Updating) {
        ("Updating".to_owned(), "An update is pending".to_owned())
    } else if !leaving.is_empty() {
        let machines = pluralise(leaving.len(), "machine");
        return if is_running {
            format!("Removing {machines}")
        } else {
            format!("The removal of {machines} is pending")
        };
    } else {
        return if done == staying.len() {
            "All machines are up to date".to_owned()
        } else {
            "No change is pending".to_owned()
        };
    };
    format!("{}: {progress} done", if is_running { running } else { pending })
}
