//! k0s: its unit waits until nix8s lets the machine initialise or join the cluster.

use super::Command;
use super::UnexpectedOutput;
use super::error_message::ErrorMessage;
use super::error_message::transient;
use super::on_node::NodeRequest;
use super::on_node::request::K0sTurn;
use crate::model::Machine;
use crate::model::Role;
use crate::value::redacted::Redacted;

/// The file that says whether the machine initialises the cluster, joins it, or is a member. The unit of k0s
/// does not start without it.
pub const ROLE_FILE: &str = "/var/lib/nix8s/k0s";

/// The file with the join token, in memory, until the machine has joined.
pub const TOKEN_FILE: &str = "/run/nix8s/k0s-token";

/// Makes the first control plane initialise the cluster.
pub fn init_cluster(machine: &Machine) -> Command {
    NodeRequest::K0s { turn: K0sTurn::Begin }.to_command(machine, super::SHORT_TIMEOUT)
}

/// Makes a machine join. The token is passed on stdin, so that it does not appear in the process list.
pub fn join_cluster(machine: &Machine, token: Redacted) -> Command {
    NodeRequest::K0s { turn: K0sTurn::Join }.to_command(machine, super::SHORT_TIMEOUT).with_stdin(token)
}

/// Writes the role file of a machine that is already a member, because k0s in the machine's next system also waits for that file.
pub fn write_member_role(machine: &Machine) -> Command {
    NodeRequest::K0s { turn: K0sTurn::Stay }.to_command(machine, super::SHORT_TIMEOUT)
}

/// Creates a token that is valid for ten minutes, and prints it.
pub fn create_token(via: &Machine, role: Role) -> Command {
    let role = match role {
        Role::ControlPlane => "controller",
        Role::Worker | Role::None => "worker",
    };
    Command::on_machine(
        via,
        ["k0s", "token", "create", "--role", role, "--expiry", "10m"],
        super::SHORT_TIMEOUT,
    )
}

/// Reads what [`create_token`] printed.
///
/// # Errors
/// If the output is not a token, which is compressed and in Base64 (pkg/token/joinencode.go). The error does not quote the output.
pub fn parse_token(stdout: &str) -> Result<Redacted, UnexpectedOutput> {
    let token = stdout.trim();
    let is_plain = |b: u8| b.is_ascii_alphanumeric() || b"+/=".contains(&b);
    if token.starts_with("H4sI") && token.bytes().all(is_plain) {
        Ok(Redacted::new(token))
    } else {
        Err(UnexpectedOutput { program: "k0s token create", why: "the output is not a token".to_owned() })
    }
}

/// Restarts k0s. A control plane renews all its certificates whenever it starts
/// (cmd/controller/certificates.go).
pub fn restart(machine: &Machine) -> Command {
    Command::on_machine(machine, ["systemctl", "restart", "k0s.service"], super::RESTART_TIMEOUT)
}

/// Restarts k0s so that its kubelet gets new certificates. A worker needs a join token for that, whereas a control plane has its
/// own keys.
pub fn renew_kubelet_certificates(machine: &Machine, token: Option<Redacted>) -> Command {
    let command = NodeRequest::K0s { turn: K0sTurn::LogInAgain }.to_command(machine, super::RESTART_TIMEOUT);
    command.with_stdin(token.unwrap_or_else(|| Redacted::new("")))
}

/// Prints the CA certificate that a machine uses: from a file on a control plane, and from the kubeconfig on a worker.
pub fn print_authorities(machine: &Machine) -> Command {
    let script = match machine.role {
        Role::ControlPlane => "cat /var/lib/k0s/pki/ca.crt",
        Role::Worker | Role::None => {
            "sed -n 's/.*certificate-authority-data: //p' /var/lib/k0s/kubelet.conf | base64 -d"
        }
    };
    Command::on_machine(machine, ["sh", "-c", script], super::SHORT_TIMEOUT)
}

/// The file in which control planes keep the next CAs and their keys, until every machine uses these CAs.
pub const NEXT_AUTHORITIES: &str = "/var/lib/nix8s/k0s-authorities.json";

/// Generates new CAs, and prints them.
pub fn create_authorities(via: &Machine) -> Command {
    NodeRequest::K0sAuthorities { take: false }.to_command(via, super::SHORT_TIMEOUT)
}

/// Stops k0s on a control plane, and puts [`NEXT_AUTHORITIES`] in place.
pub fn install_authorities(machine: &Machine) -> Command {
    NodeRequest::K0sAuthorities { take: true }.to_command(machine, super::RESTART_TIMEOUT)
}

/// Starts k0s, waits for the start, and fails if the API server rejects the kubelet. The Node's status cannot show
/// that, because the Node would still look Ready for a while.
pub fn verify_kubelet_login(machine: &Machine) -> Command {
    Command::on_machine(machine, ["sh", "-c", VERIFY_LOGIN_SCRIPT], super::RESTART_TIMEOUT)
}

/// The script of [`verify_kubelet_login`].
pub const VERIFY_LOGIN_SCRIPT: &str =
    "systemctl start k0s.service && k0s kubectl --kubeconfig=/var/lib/k0s/kubelet.conf auth whoami";

/// Known error messages of k0s.
pub const MESSAGES: &[ErrorMessage] = &[transient(
    "failed to get k0s status",
    "k0s is still starting on the control plane that creates the join token: nix8s tries again",
)];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_distinguished_from_other_output() {
        assert_eq!(
            parse_token("H4sIAAAAAAAC/2yV0Y7iOhBE3+/a\n").unwrap().expose(),
            "H4sIAAAAAAAC/2yV0Y7iOhBE3+/a"
        );
        for other in ["", "Error: failed to get k0s status", "H4sI two"] {
            assert!(parse_token(other).is_err(), "{other}");
        }
    }

    #[test]
    fn the_unit_reads_the_files_that_nix8s_writes() {
        let text = include_str!("../../../../nix/distributions/k0s/start.sh");
        for path in [ROLE_FILE, TOKEN_FILE] {
            assert!(text.contains(&format!("=$root{path}")), "{path}");
        }
    }
}
