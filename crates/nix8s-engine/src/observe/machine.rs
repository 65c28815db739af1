//! Observes one machine.

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::tool::on_node;

use crate::initrd;
use crate::port::ExecError;
use crate::world::World;
use nix8s_core::tool::last_lines;

/// Observes one machine. A failure is a result too: it says how the machine was unreachable.
pub async fn inspect_machine(world: &World, name: &MachineName) -> ObservedMachine {
    inspect_with_cause(world, name).await.0
}

/// Observes one machine. Also returns the error message if the kind of failure alone does not explain the failure.
pub async fn inspect_with_cause(world: &World, name: &MachineName) -> (ObservedMachine, Option<String>) {
    let nothing = |reach, why| (ObservedMachine { reach, probe: None }, why);
    let Some(machine) = world.machine(name) else {
        return nothing(
            SshReachability::Unknown,
            Some("nix8s does not know how to reach the machine".to_owned()),
        );
    };
    match world.exec(&on_node::probe(machine)).await {
        Ok(output) if output.status == 0 => match on_node::parse_probe(&output.stdout) {
            Ok(mut probe) => {
                machine.disks.rule.iter().for_each(|rule| rule.mark_selected_disk(&mut probe.hardware.disks));
                (ObservedMachine { reach: SshReachability::Answered, probe: Some(probe) }, None)
            }
            // The machine answered, but the answer cannot be parsed, so no decision may depend on it.
            Err(error) => nothing(SshReachability::Unknown, Some(error.to_string())),
        },
        Ok(output) => {
            let why = format!("exit code {}: {}", output.status, last_lines(&output.stderr));
            nothing(SshReachability::Unknown, Some(why))
        }
        Err(error) => {
            let (reach, why) = classify_connection_error(world, machine, error).await;
            nothing(reach, why)
        }
    }
}

/// Finds out how far a failed connection got. Also returns the error message if the kind of failure does not explain the failure.
pub async fn classify_connection_error(
    world: &World,
    machine: &Machine,
    error: ExecError,
) -> (SshReachability, Option<String>) {
    let reach = match error {
        ExecError::NoAddress | ExecError::Missing { .. } => {
            return (SshReachability::Unknown, Some(error.to_string()));
        }
        ExecError::Refused | ExecError::TimedOut | ExecError::NotConnected { .. }
            if initrd::is_locked(world, machine).await =>
        {
            SshReachability::Locked
        }
        ExecError::NotConnected { message } => return (SshReachability::TimedOut, Some(message)),
        ExecError::Refused => SshReachability::Refused,
        ExecError::TimedOut | ExecError::Lost => SshReachability::TimedOut,
        ExecError::WrongKey { fingerprint } => SshReachability::WrongKey { fingerprint },
        ExecError::UnknownKey { fingerprint } => SshReachability::UnknownKey { fingerprint },
        ExecError::Denied { message, sudo } => SshReachability::Denied { message, sudo },
    };
    (reach, None)
}
