//! A machine belongs to one cluster at a time: before it can join another cluster, or a renamed one, the old cluster
//! has to release it.

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::export;

use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedCluster;
use crate::context::owner;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Refuses a cluster that would take machines of another cluster in this project.
pub fn refuse_claimed_machines(cx: &Cx<'_>, cluster: &Cluster, state: &StateDir) -> Result<(), CliError> {
    let Ok(history) = state_dir::read_history(state) else { return Ok(()) };
    let is_managed =
        |name: &MachineName| history.machines.get(name).is_some_and(|history| history.provisioned.is_some());
    let new: Vec<&Machine> =
        cluster.machines.values().map(AsRef::as_ref).filter(|machine| !is_managed(&machine.name)).collect();
    if new.is_empty() {
        return Ok(());
    }
    let others = known_clusters::open_clusters(cx, None).unwrap_or_default();
    for other in others.iter().filter(|other| other.name != cluster.name) {
        // In other projects the same addresses may lead to other machines.
        if !owner::is_of_this_configuration(cx, &other.state) {
            continue;
        }
        let Some((machine, taken)) = find_shared_machine(&new, other) else { continue };
        let (name, wanted) = (&other.name, &cluster.name);
        let address = machine.ssh.host.as_deref().unwrap_or_default();
        let message = format!(
            "{address} is configured as {} of {wanted}, but that machine is already {taken} of {name}",
            machine.name
        );
        let hint = format!(
            "Clusters cannot be renamed: configure {name} again, or remove it with `nix8s destroy {name}`. \
             To move a single machine, remove it from {name} and run `apply` first."
        );
        return Err(CliError::new(ErrorKind::State, message).hint(hint));
    }
    Ok(())
}

/// Finds a new machine whose SSH address still belongs to a machine of the other cluster, and returns it with its name in that
/// cluster.
fn find_shared_machine<'a>(
    new: &[&'a Machine],
    other: &RecordedCluster,
) -> Option<(&'a Machine, MachineName)> {
    let history = state_dir::read_history(&other.state).ok()?;
    let members = history.machines.iter().filter(|(_, history)| {
        !history.removed
            && !history.is_declared_lost()
            && (history.joined.is_some() || history.provisioned.is_some())
    });
    members.into_iter().find_map(|(name, _)| {
        let known = export::read_machine_record(&*other.state, name).ok()?.machine?;
        let is_same = |machine: &&Machine| {
            machine.ssh.host.is_some()
                && (&machine.ssh.host, machine.ssh.port) == (&known.ssh.host, known.ssh.port)
        };
        let machine = new.iter().copied().find(is_same)?;
        Some((machine, name.clone()))
    })
}
