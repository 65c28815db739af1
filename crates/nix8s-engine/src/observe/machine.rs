//! Observes one machine.

use nix8s_core::model::MachineName;
use nix8s_core::observed::MachineSeen;
use nix8s_core::observed::Reach;
use nix8s_core::tool::on_node;

use crate::initrd;
use crate::port::ExecError;
use crate::world::World;
use nix8s_core::tool::last_lines;

/// Observes one machine. A failure is a result too: it says how the machine was unreachable.
pub async fn inspect_machine(world: &World, name: &MachineName) -> MachineSeen {
    inspect_with_cause(world, name).await.0
}

/// Observes one machine. Also returns the error message if the kind of failure alone does not explain the failure.
pub async fn inspect_with_cause(world: &World, name: &MachineName) -> (MachineSeen, Option<String>) {
    let nothing = |reach, why| (MachineSeen { reach, probe: None }, why);
    let Some(machine) = world.machine(name) else {
        return nothing(Reach::Unknown, Some("nix8s does not know how to reach the machine".to_owned()));
    };
    let reach = match world.exec(&on_node::probe(machine)).await {
        Ok(output) if output.status == 0 => match on_node::parse_probe(&output.stdout) {
            Ok(mut probe) => {
                machine.disks.rule.iter().for_each(|rule| rule.mark_selected_disk(&mut probe.hardware.disks));
                return (MachineSeen { reach: Reach::Answered, probe: Some(probe) }, None);
            }
            // The machine answered, but the answer cannot be parsed, so no decision may depend on it.
            Err(error) => return nothing(Reach::Unknown, Some(error.to_string())),
        },
        Ok(output) => {
            let why = format!("exit code {}: {}", output.status, last_lines(&output.stderr));
            return nothing(Reach::Unknown, Some(why));
        }
        Err(error @ (ExecError::NoAddress | ExecError::Missing { .. })) => {
            return nothing(Reach::Unknown, Some(error.to_string()));
        }
        Err(ExecError::Refused | ExecError::TimedOut | ExecError::NotConnected { .. })
            if initrd::is_locked(world, machine).await =>
        {
            Reach::Locked
        }
        Err(ExecError::NotConnected { message }) => return nothing(Reach::TimedOut, Some(message)),
        Err(ExecError::Refused) => Reach::Refused,
        Err(ExecError::TimedOut | ExecError::Lost) => Reach::TimedOut,
        Err(ExecError::WrongKey { fingerprint }) => Reach::WrongKey { fingerprint },
        Err(ExecError::UnknownKey { fingerprint }) => Reach::UnknownKey { fingerprint },
        Err(ExecError::Denied { message }) => Reach::Denied { message },
    };
    nothing(reach, None)
}
