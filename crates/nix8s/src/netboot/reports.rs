//! Reports of machines that booted over the network, and the host keys in them.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::Mutex;

use nix8s_boot::journal::Journal;
use nix8s_boot::reports;
use nix8s_boot::reports::AcceptedReport;
use nix8s_boot::reports::Change;
use nix8s_boot::reports::Reports;
use nix8s_boot::server::REPORTS;
use nix8s_boot::server::Trust;
use nix8s_boot::server::lock;
use nix8s_core::config::discovery;
use nix8s_core::model::Cluster;
use nix8s_core::model::Fleet;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::secret::known_hosts::add_installer_key;
use nix8s_core::secret::known_hosts::remove_installer_key;
use nix8s_engine::state::created;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::file;

use crate::context::Cx;
use crate::context::known_hosts;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::netboot::server;

/// The journal with the reports of simulated machines, next to the journal for real machines.
const SIMULATED_REPORTS: &str = "simulated.jsonl";

/// The current configuration, shared with other threads.
pub type SharedFleet = Arc<Mutex<Fleet>>;

/// Returns the callback that accepts the host keys that configured machines report. A report can be trusted because it contains a
/// token that only the machine's installer received.
pub fn build_trust_callback(cx: &Cx<'_>, fleet: &SharedFleet) -> Result<Trust, CliError> {
    let (base, fleet) = (state_dir::find_state_base(cx.global)?, Arc::clone(fleet));
    Ok(Box::new(move |changes| {
        let last: BTreeMap<MacAddr, Option<&AcceptedReport>> = changes
            .iter()
            .map(|change| match change {
                Change::Reported(accepted) => (accepted.mac, Some(&**accepted)),
                Change::Forgotten(mac) => (*mac, None),
            })
            .collect();
        let clusters = lock(&fleet).clusters.clone();
        clusters.values().try_for_each(|cluster| {
            update_host_keys(&base.join(StateKind::Real.directory_name(&cluster.name)), cluster, &last)
        })
    }))
}

/// Updates the host keys in a cluster's state directory. If a machine's report is `None`, its installer's key is removed.
fn update_host_keys(
    state: &Path,
    cluster: &Cluster,
    reports: &BTreeMap<MacAddr, Option<&AcceptedReport>>,
) -> io::Result<()> {
    let mut keys = Vec::new();
    for machine in cluster.machines.values() {
        let Some(report) = machine.mac.and_then(|mac| reports.get(&mac)) else { continue };
        let mut machine = Machine::clone(machine);
        if let Some(accepted_report) = report {
            // A VM with `ip: auto` has no configured address, so the reported address is recorded.
            if machine.vm.as_ref().is_some_and(|vm| vm.ip.is_none()) {
                file::make_directory(state)?;
                created::record_reported_address(state, &machine.name, accepted_report.ip)?;
            }
            machine.ssh.host.get_or_insert_with(|| accepted_report.ip.to_string());
        }
        keys.push((machine, report.map(|accepted| accepted.report.host_key.as_str())));
    }
    if keys.is_empty() {
        return Ok(());
    }
    let change = |existing: &str| {
        keys.iter().fold(existing.to_owned(), |text, (machine, key)| match key {
            Some(key) => add_installer_key(&text, machine, key),
            None => remove_installer_key(&text, machine),
        })
    };
    known_hosts::edit_known_hosts(state, change).map_err(|error| io::Error::other(error.to_string()))
}

/// Stores the report of a simulated machine.
pub fn write_simulated_report(cx: &Cx<'_>, accepted: &AcceptedReport) -> Result<(), CliError> {
    let directory = server::locate_boot_directory(cx)?;
    let journal =
        file::make_directory(&directory).and_then(|()| Journal::open(&directory.join(SIMULATED_REPORTS)));
    let change = Change::Reported(Arc::new(accepted.clone()));
    journal.and_then(|mut journal| reports::record_changes(&mut journal, &[change])).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not write to {}", directory.display())).because(error)
    })
}

/// Reads the boot reports of all machines, one for each MAC address.
pub fn read_reports(cx: &Cx<'_>) -> Result<Vec<AcceptedReport>, CliError> {
    let path =
        server::locate_boot_directory(cx)?.join(if cx.global.simulate { SIMULATED_REPORTS } else { REPORTS });
    let reports = Reports::read(&path).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read {}", path.display())).because(error)
    })?;
    if reports.was_damaged {
        cx.out.print_message(&format!(
            "{} has damaged lines. If a discovered machine is missing, reboot that machine.",
            path.display()
        ));
    }
    Ok(reports.all().into_iter().map(Arc::unwrap_or_clone).collect())
}

/// Returns a predicate that is true for a report if none of its MAC addresses belongs to a configured machine.
pub fn build_unconfigured_filter(fleet: &Fleet) -> impl Fn(&AcceptedReport) -> bool + use<> {
    let machines = fleet.clusters.values().flat_map(|cluster| cluster.machines.values());
    let known: BTreeSet<MacAddr> = machines.filter_map(|machine| machine.mac).collect();
    move |accepted| accepted.macs().all(|mac| !known.contains(&mac))
}

/// Lists the reports of machines that are not in the configuration.
pub fn list_discovered(cx: &Cx<'_>, fleet: &Fleet) -> Result<Vec<AcceptedReport>, CliError> {
    let mut found = read_reports(cx)?;
    found.retain(build_unconfigured_filter(fleet));
    Ok(found)
}

/// Returns the template that the discovery rules assign to a machine.
pub fn match_template(fleet: &Fleet, found: &AcceptedReport) -> Result<Option<String>, CliError> {
    let template = discovery::find_template(&fleet.pxe.discovery.rules, &found.report.hardware);
    template.map(|template| template.map(str::to_owned)).map_err(|error| {
        CliError::new(ErrorKind::Configuration, "a rule in provisioning.pxe.discovery.rules is invalid")
            .because(error)
    })
}
