//! Explains why a machine has given no usable answer over SSH.

use super::problem::quote_text;
use crate::model::Machine;
use crate::state::observed::SshReachability;
use crate::tool::ssh::find_connection_hint;
use crate::tool::ssh::known_hosts;

/// Returns the cause of a failed connection, and the next step. `why` is the error, if `reach` does not explain it.
pub fn explain_silence(machine: &Machine, reach: &SshReachability, why: Option<&str>) -> (String, String) {
    let (name, port, user) = (&machine.name, machine.ssh.port, &machine.ssh.user);
    let (host, at) = (machine.ssh.host.as_deref().unwrap_or_default(), format_address(machine));
    let why = why.map(quote_text);
    let observation = format!("`nix8s ssh {name}` shows OpenSSH's error.");
    match reach {
        SshReachability::Locked => (
            format!("{name} waits for the key of its encrypted disk"),
            "`nix8s apply` unlocks the disk.".to_owned(),
        ),
        SshReachability::Refused => (
            format!("{name} is up, but nothing listens at {at}"),
            format!(
                "Start sshd on the machine, or set `ssh.port` to its port; a firewall may also refuse connections. {observation}"
            ),
        ),
        SshReachability::TimedOut => {
            let way = machine.ssh.jump.as_ref().map(|jump| format!(" via {jump}")).unwrap_or_default();
            let why = why.map(|why| format!(": {why}")).unwrap_or_default();
            (
                format!("{name} does not answer at {at}{way}{why}"),
                format!(
                    "Check that the machine is on, that the address is correct, and that no firewall drops port {port}. {observation}"
                ),
            )
        }
        SshReachability::WrongKey { fingerprint } => (
            format!("the SSH host key of {name} has changed to {fingerprint}"),
            known_hosts::format_changed_key_hint(name, host, fingerprint),
        ),
        SshReachability::UnknownKey { fingerprint } => (
            format!("the SSH host key of {name} is not known yet: its fingerprint is {fingerprint}"),
            format!(
                "Compare the key with the machine's screen. `nix8s apply` asks about all new keys at once; without a terminal, add `--accept-host-key {name}={fingerprint}`."
            ),
        ),
        SshReachability::Denied { message, sudo } => {
            let (hint, message) = (find_connection_hint(message), quote_text(message));
            if let Some(advice) = hint {
                return (format!("{name} cannot be reached: {message}: {advice}"), observation);
            }
            let advice = if sudo.is_some() {
                format!("Give {user} passwordless sudo (`NOPASSWD`), or set another `ssh.user`.")
            } else {
                format!(
                    "Add your public key to the authorized keys of {user} on the machine, or set `ssh.keyFile`. {observation}"
                )
            };
            (format!("{name} refuses the login of {user}: {message}"), advice)
        }
        SshReachability::Unknown if machine.ssh.host.is_none() => (
            format!("{name} has no known address: `ip` is auto"),
            "Set `ssh.host` until the address is discovered.".to_owned(),
        ),
        SshReachability::Unknown => {
            let why = why.as_deref().unwrap_or("the reason is not known");
            (format!("{name} could not be checked: {why}"), observation)
        }
        SshReachability::Answered => (
            format!(
                "{name} gave an unusable answer: {}",
                why.as_deref().unwrap_or("the reason is not known")
            ),
            format!("The machine may be overloaded, or a disk may hang: see `nix8s logs {name} --kernel`."),
        ),
    }
}

/// The host of a machine, with the port unless it is 22.
pub fn format_address(machine: &Machine) -> String {
    let (host, port) = (machine.ssh.host.as_deref().unwrap_or("an unknown address"), machine.ssh.port);
    if port == 22 { host.to_owned() } else { format!("{host}, port {port}") }
}
