//! Prepares a rollback: checks that the machines still have the systems of an earlier run, and may return to these systems.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::state::earlier_run::EarlierRun;
use nix8s_core::state::history::History;
use nix8s_core::state::hold::HeldMachine;
use nix8s_core::state::hold::Hold;
use nix8s_core::state::observed::Probe;
use nix8s_core::state::observed::System;
use nix8s_core::state::roster::Roster;
use nix8s_core::state::roster::Standing;
use nix8s_core::tool::Command;
use nix8s_core::tool::on_node::system::find_encryption_signs;
use nix8s_core::tool::on_node::system::parse_system;
use nix8s_core::tool::on_node::system::read_description;

use crate::observe;
use crate::world::World;

/// Why a cluster cannot return to an earlier run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HoldError {
    /// The garbage collector or a reinstallation has deleted the system.
    #[error("{0} no longer has the system of that run")]
    SystemIsGone(MachineName),
    /// The system has another Kubernetes version.
    #[error("the Kubernetes version of {machine} would change from {runs} to {earlier}")]
    OtherVersion {
        /// The first such machine.
        machine: MachineName,
        /// The version that the machine runs now.
        runs: Box<Version>,
        /// The machine's version in the earlier run.
        earlier: Box<Version>,
    },
    /// The system is from before `secrets.encryptionAtRest`.
    #[error("the Secrets have been encrypted since then, and the earlier system of {0} could not read them")]
    LacksEncryption(MachineName),
    /// The system's description could not be read, so its Kubernetes version is unknown.
    #[error("the earlier system of {0} could not be read: {1}")]
    Unreadable(MachineName, String),
    /// No machine could confirm that the Kubernetes version stays the same.
    #[error("none of the machines of that run is reachable")]
    NoAnswer,
}

/// Reads the earlier systems from the machines. `configured` has the systems that the configuration was last known to describe.
///
/// # Errors
/// If a machine that answers cannot return to its earlier system.
pub async fn prepare_hold(
    world: &World,
    history: &History,
    run: &EarlierRun,
    configured: &[(&MachineName, &StorePath)],
) -> Result<Hold, HoldError> {
    let seen = observe::inspect_machines(world, history).await;
    let probe = |name: &MachineName| seen.get(name)?.probe.as_ref().filter(|probe| probe.running.is_some());
    if !run.systems.keys().any(|name| probe(name).is_some()) {
        return Err(HoldError::NoAnswer);
    }
    let roster = Roster::from_history(&world.cluster, history);
    let installed = world.cluster.machines.values().filter_map(|machine| {
        let known = history
            .machines
            .get(&machine.name)
            .filter(|_| !machine.skip && roster.find_standing(&machine.name) != Some(Standing::Removed))?;
        // A machine that has joined since that run keeps its system.
        Some((machine, known, run.systems.get(&machine.name).or(known.good.as_ref())?))
    });
    let held = stream::iter(installed).map(async |(machine, known, path)| {
        let name = &machine.name;
        let mut instead_of: BTreeSet<StorePath> =
            match history.hold.as_ref().and_then(|hold| hold.machines.get(name)) {
                Some(held) => held.instead_of.clone(),
                None => known.bad.keys().chain(&known.updating).chain(&known.good).cloned().collect(),
            };
        instead_of
            .extend(configured.iter().filter(|(of, _)| *of == name).map(|(_, system)| (*system).clone()));
        let system = read_earlier_system(world, machine, probe(name), path).await?;
        Ok((name.clone(), HeldMachine { system, instead_of }))
    });
    let held: Vec<_> = held.buffered(world.cluster.concurrency().observe.max(1)).collect().await;
    let mut machines: BTreeMap<_, _> = held.into_iter().collect::<Result<_, _>>()?;
    // A silent machine may have been upgraded since that run. The planner refuses to downgrade it only if the earlier version is known.
    let version = machines.values().filter_map(|held| held.system.version.clone()).min();
    for (name, held) in &mut machines {
        if probe(name).is_none() && world.cluster.machines[name].role != Role::None {
            held.system.version = Some(version.clone().ok_or(HoldError::NoAnswer)?);
        }
    }
    Ok(Hold { run: run.number, at: run.at, machines })
}

async fn read_earlier_system(
    world: &World,
    machine: &Machine,
    probe: Option<&Probe>,
    path: &StorePath,
) -> Result<System, HoldError> {
    let name = machine.name.clone();
    // A rollback is often needed while a machine is down. That machine is drained and switched when it answers again.
    let Some(probe) = probe else { return Ok(parse_system(path.clone(), "")) };
    if !probe.copied.contains(path) {
        return Err(HoldError::SystemIsGone(name));
    }
    let system =
        parse_system(path.clone(), &read_output(world, machine, &read_description(machine, path)).await?);
    ensure_system_reads_secrets(world, machine, probe, path).await?;
    // kubeadm upgrades the static pods before the system.
    let runs =
        probe.running.as_ref().and_then(|running| running.version.as_ref()).max(probe.components.as_ref());
    match (runs, &system.version) {
        (Some(runs), Some(earlier)) if (runs.minor, runs.patch) != (earlier.minor, earlier.patch) => {
            Err(HoldError::OtherVersion {
                machine: name,
                runs: runs.clone().into(),
                earlier: earlier.clone().into(),
            })
        }
        _ => Ok(system),
    }
}

/// The event log does not show that another computer has encrypted the Secrets. A control plane would refuse the switch, but only
/// after the workers were rolled back.
async fn ensure_system_reads_secrets(
    world: &World,
    machine: &Machine,
    probe: &Probe,
    earlier: &StorePath,
) -> Result<(), HoldError> {
    let is_encrypted = probe.datastore && probe.secrets_key.as_ref().is_some_and(|key| key.is_active);
    let Some(running) = probe.running.as_ref().filter(|_| is_encrypted) else { return Ok(()) };
    let has_setting = async |system: &StorePath| {
        read_output(world, machine, &find_encryption_signs(machine, system))
            .await
            .map(|signs| !signs.is_empty())
    };
    // A flake with its own Kubernetes may encrypt Secrets without the setting.
    if !has_setting(earlier).await? && has_setting(&running.path).await? {
        return Err(HoldError::LacksEncryption(machine.name.clone()));
    }
    Ok(())
}

async fn read_output(world: &World, machine: &Machine, command: &Command) -> Result<String, HoldError> {
    match world.exec(command).await {
        Ok(output) if output.status == 0 => Ok(output.stdout),
        Ok(output) => Err(HoldError::Unreadable(machine.name.clone(), output.stderr.trim().to_owned())),
        Err(error) => Err(HoldError::Unreadable(machine.name.clone(), error.to_string())),
    }
}
