//! Refuses a backup that a cluster cannot be restored from, before anything is changed.

use std::collections::BTreeSet;

use nix8s_core::backup;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::Version;
use nix8s_core::observed::Os;
use nix8s_core::recovery::Present;
use nix8s_core::recovery::Survey;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT;
use nix8s_core::tool::backup::check_keys;
use nix8s_core::tool::backup::print_uid;
use nix8s_engine::real::Machines;

use super::earlier;
use crate::commands::backup::Opened;
use crate::commands::backup::last;
use crate::commands::control_planes;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Refuses a backup that does not fit this cluster, or control planes that are not installed.
pub fn ensure_backup_fits(
    opened: &Opened,
    cluster: &Cluster,
    survey: &Survey,
    first: &MachineName,
) -> Result<(), CliError> {
    if let Some(Present { machine, .. }) =
        survey.present.iter().find(|one| !matches!(one.probe.os, Os::NixOs { .. }))
    {
        let hint = match survey.find_unfinished(cluster) {
            Some(_) => format!(
                "Add `--lost {}`, and install the machine with `nix8s apply` afterwards.",
                machine.name
            ),
            None => {
                "Install it with `nix8s apply`. If that creates an empty cluster, this command replaces it."
                    .to_owned()
            }
        };
        return Err(
            CliError::new(ErrorKind::MachineFailed, format!("{} is not installed", machine.name)).hint(hint)
        );
    }
    let runs = survey.find(first).and_then(|first| first.probe.running.as_ref()?.version.clone());
    let goes_back = earlier::goes_back(cluster, &survey.present);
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
    present: &[Present],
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
pub fn has_its_keys(opened: &Opened, machines: &Machines, present: &[Present]) -> Result<(), CliError> {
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
