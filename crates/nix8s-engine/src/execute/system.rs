//! Updates a machine's system: build, switch with automatic rollback, and the related commands.

use std::time::Duration;

use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Reboot;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::state::event::Failure;
use nix8s_core::state::observed::Probe;
use nix8s_core::tool::etcd;
use nix8s_core::tool::k0s;
use nix8s_core::tool::k3s;
use nix8s_core::tool::kubeadm;
use nix8s_core::tool::nix;
use nix8s_core::tool::on_node;
use nix8s_core::tool::on_node::Activation;
use nix8s_core::value::redacted::Redacted;

use super::POLL;
use super::StepResult;
use super::access::find_machine;
use super::failure::bad_system;
use super::failure::from_exec_error;
use super::failure::from_exit_status;
use super::failure::permanent;
use super::failure::run_checked;
use super::failure::transient;
use super::failure::with_hint;
use super::kubelet::renew_certificate;
use super::unlock::unlock_if_locked;
use crate::observe::survey::probe_machine;
use crate::port::ExecError;
use crate::state::evaluations::find_evaluation;
use crate::state::layout;
use crate::world::World;

/// How long a machine may take to answer again after a switch. In the worst case it boots, waits ten minutes for a confirmation
/// that does not arrive, rolls back, and boots again. Servers with much memory and many disks take minutes for each boot.
pub(super) const REBOOT_TIMEOUT: Duration = Duration::from_secs(1800);

/// Builds a system on this computer, and checks that the result is the planned system.
pub async fn build_system(
    world: &World,
    name: &MachineName,
    system: &StorePath,
    version: &Version,
) -> StepResult {
    let command = match find_derivation(world, name, system).await {
        Some(derivation) => nix::build_derivation(&derivation),
        None => nix::build_system(&world.flake, &world.cluster.name, name, version),
    };
    let output = run_checked(world, "building its system", &command).await?;
    let built = nix::parse_built_path(&output.stdout).map_err(|e| permanent(e.to_string()))?;
    ensure_planned_system(world, name, system, &built)?;
    Ok(None)
}

/// Evaluates a system on this computer and builds it on its machine, which therefore needs neither the flake nor the
/// memory for an evaluation.
pub async fn build_on_machine(
    world: &World,
    name: &MachineName,
    system: &StorePath,
    version: &Version,
) -> StepResult {
    let machine = find_machine(world, name)?;
    let derivation = match find_derivation(world, name, system).await {
        Some(derivation) => derivation,
        None => {
            let command = nix::instantiate_system(&world.flake, &world.cluster.name, name, version);
            let output = run_checked(world, "evaluating its system", &command).await?;
            let derivation = nix::parse_derivation(&output.stdout).map_err(|e| permanent(e.to_string()))?;
            ensure_planned_system(world, name, system, &derivation.system)?;
            derivation.file
        }
    };
    run_checked(world, "copying the derivation of its system", &nix::copy_derivation(machine, &derivation))
        .await?;
    run_checked(world, "building its system on the machine", &nix::build_on_machine(machine, &derivation))
        .await?;
    Ok(None)
}

/// Finds the system's derivation that was recorded during planning, if the derivation is still in the Nix store.
pub async fn find_derivation(world: &World, name: &MachineName, system: &StorePath) -> Option<StorePath> {
    let derivation = find_evaluation(world.ports.store.root()?, name, system)?.derivation?;
    let found = world.exec(&nix::find_derivation(&derivation)).await;
    found.is_ok_and(|output| output.status == 0).then_some(derivation)
}

/// Fails if a build produces another system than the plan showed.
pub fn ensure_planned_system(
    world: &World,
    name: &MachineName,
    planned: &StorePath,
    built: &StorePath,
) -> Result<(), Failure> {
    if built == planned {
        return Ok(());
    }
    // The next plan must not reuse the cached evaluation. If removing the files fails, the same error and advice appear again.
    for file in [layout::evaluations_path(name), layout::EVALUATED.to_owned()] {
        let _ = world.ports.store.remove(&file);
    }
    let message = format!("the plan has the system {planned}, but the build produced {built}");
    Err(with_hint(
        permanent(message),
        "check that the configuration evaluates reproducibly, then `nix8s node retry`",
    ))
}

/// Activates a copied system with automatic rollback: unless it is confirmed over a new connection, the machine rolls
/// back by itself (rule 12).
pub async fn switch_system(
    world: &World,
    name: &MachineName,
    system: &StorePath,
    activation: Activation,
) -> StepResult {
    let machine = find_machine(world, name)?;
    let nonce = world.ports.rng.next_u64();
    let command = on_node::switch_system(machine, system, activation, nonce);
    match world.exec(&command).await {
        Ok(output) if output.status == 0 => {}
        Ok(output) if output.stdout.lines().any(|line| line == on_node::NEEDS_REBOOT) => {
            let message = "the new system needs a reboot, so the switch is planned again with a drain";
            return Err(Failure { needs_reboot: true, ..transient(message.to_owned()) });
        }
        Ok(output) if output.status == on_node::ROLLED_BACK => {
            return Err(explain_rollback(system, &output.stderr));
        }
        Ok(output) => return Err(from_exit_status("switching", &output)),
        // The switch itself may cut the connection or reboot the machine: confirming it gives the result.
        Err(ExecError::Lost | ExecError::TimedOut) => {}
        Err(
            error @ (ExecError::Refused
            | ExecError::NotConnected { .. }
            | ExecError::WrongKey { .. }
            | ExecError::UnknownKey { .. }
            | ExecError::Denied { .. }
            | ExecError::NoAddress
            | ExecError::Missing { .. }),
        ) => return Err(from_exec_error("switching", &error)),
    }
    confirm_switch(world, machine, system, nonce).await
}

/// Selects a copied system for the next boot.
pub async fn set_boot(world: &World, name: &MachineName, system: &StorePath) -> StepResult {
    run_checked(
        world,
        "selecting the system for the next boot",
        &on_node::set_boot_default(find_machine(world, name)?, system),
    )
    .await?;
    Ok(None)
}

/// Confirms a system that an earlier, interrupted nix8s run has booted.
pub async fn confirm_boot(world: &World, name: &MachineName, system: &StorePath) -> StepResult {
    let command = on_node::confirm_boot(find_machine(world, name)?, system);
    run_checked(world, "confirming the switch over a new connection", &command).await?;
    Ok(None)
}

async fn confirm_switch(world: &World, machine: &Machine, system: &StorePath, nonce: u64) -> StepResult {
    let doing = "confirming the switch over a new connection";
    // The next plan power-cycles a machine with a BMC, which is faster than waiting for the machine.
    let limit = machine.bmc().map_or(REBOOT_TIMEOUT, |bmc| bmc.boot_timeout);
    let deadline = world.ports.clock.now() + limit;
    loop {
        match world.exec(&on_node::confirm_switch(machine, nonce)).await {
            Ok(output) if output.status == 0 => return Ok(None),
            Ok(output) if output.status == on_node::ROLLED_BACK => {
                return Err(explain_rollback(system, &output.stderr));
            }
            Ok(output) if output.status == on_node::NO_SUCH_SWITCH => {
                return Err(from_exit_status("switching", &output));
            }
            // Whatever the error is, the switch is unconfirmed: a retry may still confirm it before it is rolled back.
            Ok(output) if world.ports.clock.now() >= deadline => {
                return Err(from_exit_status(doing, &output));
            }
            Err(error) if world.ports.clock.now() >= deadline => {
                let failure = from_exec_error(doing, &error);
                return Err(Failure {
                    message: format!("{} (gave up after {} minutes)", failure.message, limit.as_secs() / 60),
                    ..failure
                });
            }
            Ok(_) => {}
            Err(_) => drop(unlock_if_locked(world, machine).await?),
        }
        world.sleep(POLL).await;
    }
}

fn explain_rollback(system: &StorePath, stderr: &str) -> Failure {
    bad_system(
        system,
        format!("the machine rolled back to the previous system: {}", on_node::parse_rollback_reason(stderr)),
    )
}

/// Rolls back to a system that worked.
pub async fn roll_back_system(
    world: &World,
    name: &MachineName,
    to: &StorePath,
    reboot: Reboot,
) -> StepResult {
    run_checked(
        world,
        "rolling back to the previous system",
        &on_node::roll_back(find_machine(world, name)?, to, reboot),
    )
    .await?;
    Ok(None)
}

/// Runs `kubeadm upgrade` on a machine, before the kubelet is upgraded.
pub async fn upgrade_components(
    world: &World,
    name: &MachineName,
    system: &StorePath,
    version: &Version,
    apply: bool,
) -> StepResult {
    run_checked(
        world,
        "kubeadm upgrade",
        &kubeadm::upgrade(find_machine(world, name)?, system, version, apply),
    )
    .await?;
    Ok(None)
}

/// Restarts k3s, k0s or the kubelet.
pub async fn probe_and_restart(world: &World, name: &MachineName, renew: bool) -> StepResult {
    let machine = find_machine(world, name)?;
    let probe = probe_machine(world, machine)
        .await
        .map_err(|why| transient(format!("checking its certificates: {why}")))?;
    restart_kubernetes(world, machine, &probe, renew).await
}

/// Restarts Kubernetes on a machine whose vote in etcd is not needed.
pub async fn restart_kubernetes(world: &World, machine: &Machine, probe: &Probe, renew: bool) -> StepResult {
    let is_expired = probe.kubelet_end.is_some_and(|end| end <= world.ports.clock.now());
    let command = match world.cluster.distribution {
        Distribution::K3s if renew => k3s::renew_certificates(machine),
        Distribution::K3s => k3s::restart(machine),
        Distribution::Kubeadm if renew && machine.role == Role::ControlPlane => {
            kubeadm::renew_certificates(machine)
        }
        Distribution::Kubeadm => kubeadm::restart_kubelet(machine),
        Distribution::K0s if machine.role == Role::Worker && (is_expired || renew) => {
            k0s::renew_kubelet_certificates(machine, Some(create_worker_token(world).await?))
        }
        Distribution::K0s if is_expired => k0s::renew_kubelet_certificates(machine, None),
        // On a control plane, the restart itself renews the certificates.
        Distribution::K0s => k0s::restart(machine),
    };
    let doing = if renew { "renewing its certificates" } else { "restarting its kubelet" };
    run_checked(world, doing, &command).await?;
    if world.cluster.distribution == Distribution::Kubeadm && (is_expired || renew) {
        renew_certificate(world, machine).await?;
    }
    Ok(is_expired.then(|| "renewed the expired kubelet certificate".to_owned()))
}

/// Creates a k0s join token for a worker, on the first control plane where that succeeds.
async fn create_worker_token(world: &World) -> Result<Redacted, Failure> {
    let mut failure = transient("no control plane can create a join token for the kubelet");
    for via in world.list_current_control_planes().unwrap_or_default() {
        match super::join::create_k0s_token(world, via, Role::Worker).await {
            Ok(token) => return Ok(token),
            Err(why) => failure = why,
        }
    }
    Err(failure)
}

/// Defragments an etcd member, which does not answer for some seconds. If the database is full, earlier revisions are compacted
/// first, and the alarm is cleared once no other member is fragmented.
pub async fn defragment_etcd(world: &World, name: &MachineName) -> StepResult {
    let machine = find_machine(world, name)?;
    let databases = async || {
        let status =
            run_checked(world, "asking etcd for the size of its databases", &etcd::print_status(machine))
                .await?;
        etcd::parse_status(&status.stdout).map_err(|error| transient(error.to_string()))
    };
    let before = databases().await?;
    if before.is_full {
        // The error is ignored: compaction fails if there is nothing to compact.
        let _ = world.exec(&etcd::compact_revisions(machine, before.revision)).await;
    }
    run_checked(world, "defragmenting etcd", &etcd::defragment(machine)).await?;
    if !before.is_full || is_another_fragmented(world, name).await {
        return Ok(None);
    }
    run_checked(world, "clearing etcd's alarms", &etcd::disarm_alarms(machine)).await?;
    if databases().await?.is_full {
        let settings = world.cluster.distribution.row().etcd_arguments;
        return Err(transient(format!(
            "etcd is read-only: its database is full even after compaction. Delete objects that are not needed, or raise \
             `quota-backend-bytes` (`{settings}`)"
        )));
    }
    Ok(None)
}

/// Whether defragmenting would free space on another reachable etcd member.
async fn is_another_fragmented(world: &World, name: &MachineName) -> bool {
    for other in list_peers(world, name) {
        let status = world.exec(&etcd::print_status(other)).await;
        if status.is_ok_and(|status| etcd::parse_status(&status.stdout).is_ok_and(|it| it.is_fragmented)) {
            return true;
        }
    }
    false
}

/// The other control planes. Without a readable history, none of them is known to speak for the current etcd.
pub(super) fn list_peers<'w>(world: &'w World, name: &'w MachineName) -> impl Iterator<Item = &'w Machine> {
    world
        .list_current_control_planes()
        .unwrap_or_default()
        .into_iter()
        .filter(move |other| other.name != *name)
}
