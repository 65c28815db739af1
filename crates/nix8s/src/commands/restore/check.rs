//! Refuses a backup that a cluster cannot be restored from, before anything is changed.

use std::collections::BTreeSet;

use nix8s_core::backup;
use nix8s_core::model::Cluster;
use nix8s_core::model::Version;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT;
use nix8s_core::tool::backup::check_keys;
use nix8s_core::tool::backup::print_uid;
use nix8s_engine::real::Machines;

use crate::commands::Cx;
use crate::commands::backup::Opened;
use crate::commands::backup::last;
use crate::commands::control_planes;
use crate::commands::control_planes::Present;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Refuses a backup that does not fit this cluster.
pub fn fits(
    opened: &Opened,
    cluster: &Cluster,
    first: &Present<'_>,
    goes_back: bool,
) -> Result<(), CliError> {
    let runs = first.probe.running.as_ref().and_then(|system| system.version.clone());
    let installed: Version = runs.filter(|_| !goes_back).unwrap_or_else(|| cluster.version.clone());
    match backup::refusal(&opened.held.manifest, cluster, &installed) {
        Some(why) => Err(CliError::new(
            ErrorKind::MachineRefused,
            format!("{} cannot be restored from {}: {why}", cluster.name, opened.name),
        )),
        None => Ok(()),
    }
}

/// Refuses a backup of another cluster with the same name: it would bring that cluster's workloads and authorities.
pub fn is_own(
    cx: &Cx<'_>,
    opened: &Opened,
    cluster: &Cluster,
    machines: &Machines,
    present: &[Present<'_>],
) -> Result<(), CliError> {
    let name = &cluster.name;
    let now = present.iter().filter(|one| one.probe.datastore).find_map(|Present { machine, .. }| {
        let print = Command::on(machine, print_uid(cluster.distribution), SHORT);
        control_planes::done(machines, &print, &machine.name).ok()
    });
    let last = last(cx, cluster)?;
    let before = last.as_ref().and_then(|last| backup::named(name, &last.name)?.uid);
    let own: Vec<&str> = now.as_deref().into_iter().chain(before).collect();
    let uid = opened.held.manifest.uid.as_deref().or_else(|| backup::named(name, &opened.name)?.uid);
    if !backup::is_of_another(uid, &own) {
        return Ok(());
    }
    let message = format!(
        "{name} cannot be restored from {}: it is a backup of another cluster with this name",
        opened.name
    );
    Err(CliError::new(ErrorKind::MachineRefused, message).hint(format!(
        "`nix8s backup list` shows others. If {name} was created again to take that cluster's place, add `--other-cluster`."
    )))
}

/// Refuses to restore encrypted objects that some control plane could not read.
pub fn has_its_keys(opened: &Opened, machines: &Machines, present: &[Present<'_>]) -> Result<(), CliError> {
    let Some(keys) = &opened.held.keys else { return Ok(()) };
    let digests = present.iter().map(|Present { machine, .. }| {
        control_planes::done(machines, &check_keys(machine, keys.clone()), &machine.name)
    });
    if digests.collect::<Result<BTreeSet<_>, _>>()?.len() == 1 {
        return Ok(());
    }
    let message = "the control planes would have different keys for encrypted objects";
    Err(CliError::new(ErrorKind::MachineRefused, message)
        .hint("Copy the newest file of `encryption-provider-config` to all of them."))
}
