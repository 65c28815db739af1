//! Finds out why ssh could not connect to a machine, from its messages.

use crate::state::observed::SudoDenial;
use crate::tool::Output;
use crate::tool::last_lines;

/// Why a connection failed, and the message of ssh.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionFailure {
    /// Why the connection failed.
    pub why: ConnectionFailureCause,
    /// The line of ssh's output that says so.
    pub message: String,
}

/// The cause of a failed connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionFailureCause {
    /// The connection was refused.
    Refused,
    /// There was no answer, or no route.
    TimedOut,
    /// The host name does not resolve.
    NoAddress,
    /// The host key differs from the known one.
    WrongKey,
    /// The host key is unknown.
    UnknownKey,
    /// The login was refused.
    Denied,
    /// The connection was closed before a command could run: by an SSH server that has too many connections
    /// without a login (`MaxStartups`), blocks an address for a while (`PerSourcePenalties`), waited too long
    /// (`LoginGraceTime`) or is just starting. A retry may succeed.
    Closed,
    /// The connection was closed before a command could run, and the messages of the jump host are missing.
    ClosedUnseen,
    /// A message that is not known.
    Other,
}

/// Messages of ssh, and their causes. The first match counts.
const KNOWN_MESSAGES: &[(&str, ConnectionFailureCause)] = &[
    ("REMOTE HOST IDENTIFICATION HAS CHANGED", ConnectionFailureCause::WrongKey),
    ("Host key verification failed", ConnectionFailureCause::UnknownKey),
    ("Could not resolve hostname", ConnectionFailureCause::NoAddress),
    ("Name or service not known", ConnectionFailureCause::NoAddress),
    ("failure in name resolution", ConnectionFailureCause::NoAddress),
    ("Connection refused", ConnectionFailureCause::Refused),
    ("Permission denied (", ConnectionFailureCause::Denied),
    ("Too many authentication failures", ConnectionFailureCause::Denied),
    ("Unable to negotiate with", ConnectionFailureCause::Denied),
    (FORBIDDEN, ConnectionFailureCause::Denied),
    ("Connection timed out", ConnectionFailureCause::TimedOut),
    ("Operation timed out", ConnectionFailureCause::TimedOut),
    ("No route to host", ConnectionFailureCause::TimedOut),
    ("Network is unreachable", ConnectionFailureCause::TimedOut),
    ("Connection reset", ConnectionFailureCause::Closed),
    ("Connection closed by", ConnectionFailureCause::Closed),
    ("closed by remote host", ConnectionFailureCause::Closed),
    ("Broken pipe", ConnectionFailureCause::Closed),
    ("Disconnected from", ConnectionFailureCause::Closed),
    ("resource shortage", ConnectionFailureCause::Closed),
    ("Failed to connect to new control master", ConnectionFailureCause::Closed),
];

/// The answer of a jump host that does not forward connections, or not to this machine.
const FORBIDDEN: &str = "administratively prohibited";

/// Messages of ssh about unusable keys, and what to do. The first match counts.
const KEY_ERRORS: &[(&str, &str)] = &[
    (
        super::passphrase::LOCKED,
        "nix8s cannot ask for the passphrase. Add the key to your agent with `ssh-add`, and run the command again",
    ),
    ("not accessible: No such file", "correct `ssh.keyFile`: the path is relative to the project directory"),
    (": bad permissions", "OpenSSH refuses a key that others can read: run `chmod 600` on the file"),
    (
        "Load key ",
        "OpenSSH cannot read this file: use a private key in ssh-keygen's format, in UTF-8 without a byte-order mark, with Unix \
         line endings and a final newline",
    ),
];

/// The text with which ssh names the remote end of a connection through a proxy command, such as the second ssh for a jump host.
const PROXY_COMMAND_PEER: &str = "UNKNOWN port";

/// The message of the ssh process for the jump host, if the jump host was reached but the machine was not.
const NOT_FORWARDED: &str = "open failed: ";

/// The prefix for messages of a jump host.
const JUMP_HOST: &str = "its jump host: ";

/// The cause, if ssh itself failed (exit status 255) and no command has run.
pub fn classify_failure(output: &Output) -> ConnectionFailure {
    let text = &output.stderr;
    let programs = text.matches(PROXY_COMMAND_PEER).count();
    if programs == 0 {
        return find_known_failure(&text.lines()).unwrap_or_else(|| ConnectionFailure {
            why: ConnectionFailureCause::Other,
            message: last_lines(text),
        });
    }
    if let Some(silence) =
        text.lines().find(|line| line.contains(PROXY_COMMAND_PEER) && line.ends_with("timed out"))
    {
        return ConnectionFailure { why: ConnectionFailureCause::TimedOut, message: silence.to_owned() };
    }
    // Ignore the lines in which ssh only reports that the proxy command has ended.
    let ends = ["kex_exchange_identification: ", "banner exchange: "];
    let is_end =
        |line: &str| line.contains(PROXY_COMMAND_PEER) || ends.iter().any(|end| line.starts_with(end));
    let mut others = text.lines().filter(|line| !is_end(line)).peekable();
    if others.peek().is_none() {
        return ConnectionFailure { why: ConnectionFailureCause::ClosedUnseen, message: last_lines(text) };
    }
    let Some(found) = find_known_failure(&others) else {
        return ConnectionFailure { why: ConnectionFailureCause::Closed, message: last_lines(text) };
    };
    // Several proxy commands mean that there is a second jump host behind the first.
    if programs == 1 && found.message.contains(NOT_FORWARDED) {
        return found;
    }
    let why = match found.why {
        ConnectionFailureCause::Closed | ConnectionFailureCause::ClosedUnseen => {
            ConnectionFailureCause::Closed
        }
        ConnectionFailureCause::WrongKey
        | ConnectionFailureCause::UnknownKey
        | ConnectionFailureCause::Denied => ConnectionFailureCause::Denied,
        // Nothing is known about the machine itself.
        ConnectionFailureCause::Refused
        | ConnectionFailureCause::TimedOut
        | ConnectionFailureCause::NoAddress
        | ConnectionFailureCause::Other => ConnectionFailureCause::Other,
    };
    ConnectionFailure { why, message: format!("{JUMP_HOST}{}", found.message) }
}

/// The first known message in these lines.
fn find_known_failure<'a>(lines: &(impl Iterator<Item = &'a str> + Clone)) -> Option<ConnectionFailure> {
    let mut known = KNOWN_MESSAGES.iter();
    known.find_map(|(says, why)| {
        let plain = |line: &str| line.trim_matches(|c: char| c == '@' || c.is_whitespace()).to_owned();
        let message = plain(lines.clone().find(|line| line.contains(says))?);
        // If the configured key could not be used, that explains the refused login.
        let key = || lines.clone().find(|line| KEY_ERRORS.iter().any(|(says, _)| line.contains(says)));
        let key = if *why == ConnectionFailureCause::Denied { key() } else { None };
        Some(ConnectionFailure {
            why: *why,
            message: key.map_or_else(|| message.clone(), |key| format!("{}; {message}", plain(key))),
        })
    })
}

impl ConnectionFailureCause {
    /// The hint for this cause.
    pub fn advice(self) -> &'static str {
        match self {
            Self::Refused => {
                "the machine answers, but no SSH server listens at this port: check the port and sshd"
            }
            Self::TimedOut => "check that the machine is on, and that the address is correct",
            Self::NoAddress => "set the member's `ip`, or add its name to DNS",
            Self::WrongKey => {
                "if you changed the host key, `nix8s doctor` shows how to accept the new key; otherwise, another machine answers at this address"
            }
            Self::UnknownKey => "log in once with `nix8s ssh` and compare the fingerprint that is shown",
            Self::Denied => {
                "check `ssh.user` and the machine's authorized keys; a key with a passphrase must be in your ssh-agent"
            }
            Self::Closed | Self::ClosedUnseen | Self::Other => {
                "try again; if that does not help, check the machine's console"
            }
        }
    }
}

/// The message for a machine whose sudo needs a password that the user was not asked for.
pub const SUDO_ASKS: &str = "sudo wants a password";

/// The message for a machine whose sudo did not accept the password.
pub const SUDO_REFUSES: &str = "sudo did not accept the password";

/// The hint for a machine that refuses the login with this message.
pub fn choose_denied_hint(message: &str, sudo: Option<SudoDenial>) -> &'static str {
    if sudo == Some(SudoDenial::NoPassword) {
        "run again with `--ask-sudo-password`, or allow sudo without a password and set `ssh.sudo: passwordless`"
    } else if sudo == Some(SudoDenial::WrongPassword) {
        "run again with the correct password; nix8s does not retry a password, to avoid locking the account"
    } else {
        find_connection_hint(message).unwrap_or_else(|| ConnectionFailureCause::Denied.advice())
    }
}

/// The hint if a jump host refused the login, or if the cause is not simply an unauthorized key.
pub fn find_connection_hint(message: &str) -> Option<&'static str> {
    if let Some((_, advice)) = KEY_ERRORS.iter().find(|(says, _)| message.contains(says)) {
        Some(advice)
    } else if message.contains(FORBIDDEN) {
        Some(
            "the jump host must allow forwarding to the machine (`AllowTcpForwarding` and `PermitOpen` of sshd_config(5))",
        )
    } else if message.starts_with(JUMP_HOST) {
        Some("check that your own `ssh` can log in to the jump host: nix8s connects in the same way")
    } else if message.starts_with("Unable to negotiate") {
        Some("your SSH client and the machine's SSH server have no algorithm in common: update the older one")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn why(stderr: &str) -> (ConnectionFailureCause, String) {
        let output = Output { status: 255, stdout: String::new(), stderr: stderr.replace('\n', "\r\n") };
        let unreached = classify_failure(&output);
        (unreached.why, unreached.message)
    }

    #[test]
    fn messages_of_ssh_are_interpreted() {
        let cases = [
            ("ssh: connect to host 10.0.0.9 port 22: Connection refused\n", ConnectionFailureCause::Refused),
            (
                "ssh: connect to host 10.0.0.9 port 22: Connection timed out\n",
                ConnectionFailureCause::TimedOut,
            ),
            ("ssh: connect to host 10.0.0.9 port 22: No route to host\n", ConnectionFailureCause::TimedOut),
            (
                "Connection timed out during banner exchange\nConnection to 10.0.0.9 port 22 timed out\n",
                ConnectionFailureCause::TimedOut,
            ),
            (
                "ssh: Could not resolve hostname nowhere: Name or service not known\n",
                ConnectionFailureCause::NoAddress,
            ),
            ("root@10.0.0.9: Permission denied (publickey,password).\n", ConnectionFailureCause::Denied),
            (
                "Unable to negotiate with 10.0.0.9 port 22: no matching key exchange method found. Their offer: x\n",
                ConnectionFailureCause::Denied,
            ),
            (
                "No ED25519 host key is known for 10.0.0.9 and you have requested strict checking.\nHost key \
                 verification failed.\n",
                ConnectionFailureCause::UnknownKey,
            ),
            (
                "@    WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!     @\nHost key verification failed.\n",
                ConnectionFailureCause::WrongKey,
            ),
            // `MaxStartups`, `PerSourcePenalties`, and a server that is just starting or stopping.
            (
                "kex_exchange_identification: Connection closed by remote host\nConnection closed by 10.0.0.9 port 22\n",
                ConnectionFailureCause::Closed,
            ),
            (
                "kex_exchange_identification: read: Connection reset by peer\nConnection reset by 10.0.0.9 port 22\n",
                ConnectionFailureCause::Closed,
            ),
            // `LoginGraceTime`
            ("Connection closed by 10.0.0.9 port 22\n", ConnectionFailureCause::Closed),
            // `MaxSessions 0`
            (
                "mux_client_request_session: session request failed: Session open refused by peer\nFailed to connect to new control master\n",
                ConnectionFailureCause::Closed,
            ),
            ("channel 0: open failed: connect failed: open failed\n", ConnectionFailureCause::Other),
            ("Bad owner or permissions on /root/.ssh/config\n", ConnectionFailureCause::Other),
        ];
        for (stderr, expected) in cases {
            assert_eq!(why(stderr).0, expected, "{stderr}");
        }
    }

    /// The messages of OpenSSH 9.2 for connections that are not shared.
    #[test]
    fn messages_of_a_jump_host_are_distinguished_from_those_of_the_machine() {
        const END: &str = "kex_exchange_identification: Connection closed by remote host\nConnection closed by UNKNOWN port 65535\n";
        const NOT: &str = "stdio forwarding failed\n";
        let cases = [
            // From the machine.
            (
                "channel 0: open failed: connect failed: Connection refused\n",
                NOT,
                ConnectionFailureCause::Refused,
                "channel 0: open failed: connect failed: Connection refused",
            ),
            (
                "channel 0: open failed: connect failed: Temporary failure in name resolution\n",
                NOT,
                ConnectionFailureCause::NoAddress,
                "channel 0: open failed: connect failed: Temporary failure in name resolution",
            ),
            ("Only for members of staff!\n", "", ConnectionFailureCause::Closed, ""),
            // From the jump host.
            (
                "channel 0: open failed: administratively prohibited: open failed\n",
                NOT,
                ConnectionFailureCause::Denied,
                "channel 0: open failed: administratively prohibited: open failed",
            ),
            (
                "kex_exchange_identification: Connection closed by remote host\nConnection closed by 10.0.0.1 port 22\n",
                "",
                ConnectionFailureCause::Closed,
                "its jump host: Connection closed by 10.0.0.1 port 22",
            ),
            (
                "ssh: connect to host 10.0.0.1 port 22: Connection refused\n",
                "",
                ConnectionFailureCause::Other,
                "its jump host: ssh: connect to host 10.0.0.1 port 22: Connection refused",
            ),
            (
                "me@10.0.0.1: Permission denied (publickey).\n",
                "",
                ConnectionFailureCause::Denied,
                "its jump host: me@10.0.0.1: Permission denied (publickey).",
            ),
            (
                "Host key verification failed.\n",
                "",
                ConnectionFailureCause::Denied,
                "its jump host: Host key verification failed.",
            ),
            // From the second of two jump hosts.
            (
                "channel 0: open failed: connect failed: Connection refused\nstdio forwarding failed\n",
                END,
                ConnectionFailureCause::Other,
                "its jump host: channel 0: open failed: connect failed: Connection refused",
            ),
        ];
        for (stderr, more, expected, says) in cases {
            let (why, message) = why(&format!("{stderr}{more}{END}"));
            assert_eq!(why, expected, "{stderr}");
            assert!(message.contains(says), "{message}");
        }
    }

    /// For shared connections, messages of the jump host are not shown. On a busy computer, the connection to
    /// it has ended before ssh writes anything.
    #[test]
    fn connections_closed_without_a_message_are_recognised() {
        for stderr in [
            "kex_exchange_identification: Connection closed by remote host\nConnection closed by UNKNOWN port 65535\n",
            "kex_exchange_identification: read: Connection reset by peer\nConnection reset by UNKNOWN port 65535\n",
            "banner exchange: Connection to UNKNOWN port 65535: Broken pipe\n",
            "Connection closed by UNKNOWN port 65535\n",
        ] {
            assert_eq!(why(stderr).0, ConnectionFailureCause::ClosedUnseen, "{stderr}");
        }
        let silent =
            "Connection timed out during banner exchange\nConnection to UNKNOWN port 65535 timed out\n";
        assert_eq!(why(silent).0, ConnectionFailureCause::TimedOut);
    }

    #[test]
    fn advice_is_about_the_host_that_refused_the_login() {
        assert!(
            choose_denied_hint("its jump host: Permission denied (publickey).", None)
                .contains("the jump host")
        );
        assert!(
            choose_denied_hint("channel 0: open failed: administratively prohibited: x", None)
                .contains("AllowTcpForwarding")
        );
        assert_eq!(
            choose_denied_hint("root@10.0.0.9: Permission denied (publickey).", None),
            ConnectionFailureCause::Denied.advice()
        );
    }

    /// The messages of OpenSSH 9.2; older versions print `invalid format`.
    #[test]
    fn a_key_that_cannot_be_used_is_the_reason() {
        const DENIED: &str = "root@10.0.0.9: Permission denied (publickey).";
        for (stderr, advice) in [
            ("Load key \"./id\": error in libcrypto", "Unix line endings"),
            ("Load key \"./id\": invalid format", "Unix line endings"),
            ("@  WARNING: UNPROTECTED PRIVATE KEY FILE!  @\nLoad key \"./id\": bad permissions", "chmod 600"),
            ("Warning: Identity file ./id not accessible: No such file or directory.", "`ssh.keyFile`"),
        ] {
            let (why, message) = why(&format!("{stderr}\n{DENIED}\n"));
            assert_eq!(why, ConnectionFailureCause::Denied, "{stderr}");
            assert!(message.contains("./id") && message.ends_with(DENIED), "{message}");
            assert!(
                choose_denied_hint(&message, None).contains(advice),
                "{message}: {}",
                choose_denied_hint(&message, None)
            );
        }
    }
}
