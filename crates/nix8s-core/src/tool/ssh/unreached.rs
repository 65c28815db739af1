//! Finds out why ssh could not connect to a machine, from its messages.

use crate::tool::Output;
use crate::tool::last_lines;

/// Why a connection failed, and the message of ssh.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreached {
    /// Why the connection failed.
    pub why: Why,
    /// The line of ssh's output that says so.
    pub message: String,
}

/// The cause of a failed connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Why {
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
const SAYS: &[(&str, Why)] = &[
    ("REMOTE HOST IDENTIFICATION HAS CHANGED", Why::WrongKey),
    ("Host key verification failed", Why::UnknownKey),
    ("Could not resolve hostname", Why::NoAddress),
    ("Name or service not known", Why::NoAddress),
    ("failure in name resolution", Why::NoAddress),
    ("Connection refused", Why::Refused),
    ("Permission denied (", Why::Denied),
    ("Too many authentication failures", Why::Denied),
    ("Unable to negotiate with", Why::Denied),
    (FORBIDDEN, Why::Denied),
    ("Connection timed out", Why::TimedOut),
    ("Operation timed out", Why::TimedOut),
    ("No route to host", Why::TimedOut),
    ("Network is unreachable", Why::TimedOut),
    ("Connection reset", Why::Closed),
    ("Connection closed by", Why::Closed),
    ("closed by remote host", Why::Closed),
    ("Broken pipe", Why::Closed),
    ("Disconnected from", Why::Closed),
    ("resource shortage", Why::Closed),
    ("Failed to connect to new control master", Why::Closed),
];

/// The answer of a jump host that does not forward connections, or not to this machine.
const FORBIDDEN: &str = "administratively prohibited";

/// Messages of ssh about unusable keys, and what to do. The first match counts.
const KEYS: &[(&str, &str)] = &[
    (
        super::passphrase::LOCKED,
        "nix8s cannot ask for the passphrase. Add the key to your agent with `ssh-add`, and run the command again",
    ),
    ("not accessible: No such file", "correct `ssh.keyFile`: the path is relative to the project directory"),
    (": bad permissions", "OpenSSH refuses a key that others can read: run `chmod 600` on the file"),
    (
        "Load key ",
        "OpenSSH cannot read this file: it needs a private key as ssh-keygen writes it, in UTF-8 without a byte-order mark, with Unix line endings, also after the last line",
    ),
];

/// The text with which ssh names the remote end of a connection through a proxy command, such as the second ssh for a jump host.
const BY_PROGRAM: &str = "UNKNOWN port";

/// The message of the ssh process for the jump host, if the jump host was reached but the machine was not.
const NOT_FORWARDED: &str = "open failed: ";

/// The prefix for messages of a jump host.
const JUMP_HOST: &str = "its jump host: ";

/// The cause, if ssh itself failed (exit status 255) and no command has run.
pub fn classify_failure(output: &Output) -> Unreached {
    let text = &output.stderr;
    let programs = text.matches(BY_PROGRAM).count();
    if programs == 0 {
        return first_known(&text.lines())
            .unwrap_or_else(|| Unreached { why: Why::Other, message: last_lines(text) });
    }
    if let Some(silence) = text.lines().find(|line| line.contains(BY_PROGRAM) && line.ends_with("timed out"))
    {
        return Unreached { why: Why::TimedOut, message: silence.to_owned() };
    }
    // Ignore the lines in which ssh only reports that the proxy command has ended.
    let ends = ["kex_exchange_identification: ", "banner exchange: "];
    let is_end = |line: &str| line.contains(BY_PROGRAM) || ends.iter().any(|end| line.starts_with(end));
    let mut others = text.lines().filter(|line| !is_end(line)).peekable();
    if others.peek().is_none() {
        return Unreached { why: Why::ClosedUnseen, message: last_lines(text) };
    }
    let Some(found) = first_known(&others) else {
        return Unreached { why: Why::Closed, message: last_lines(text) };
    };
    // Several proxy commands mean that there is a second jump host behind the first.
    if programs == 1 && found.message.contains(NOT_FORWARDED) {
        return found;
    }
    let why = match found.why {
        Why::Closed | Why::ClosedUnseen => Why::Closed,
        Why::WrongKey | Why::UnknownKey | Why::Denied => Why::Denied,
        // Nothing is known about the machine itself.
        Why::Refused | Why::TimedOut | Why::NoAddress | Why::Other => Why::Other,
    };
    Unreached { why, message: format!("{JUMP_HOST}{}", found.message) }
}

/// The first known message in these lines.
fn first_known<'a>(lines: &(impl Iterator<Item = &'a str> + Clone)) -> Option<Unreached> {
    let mut known = SAYS.iter();
    known.find_map(|(says, why)| {
        let plain = |line: &str| line.trim_matches(|c: char| c == '@' || c.is_whitespace()).to_owned();
        let message = plain(lines.clone().find(|line| line.contains(says))?);
        // If the configured key could not be used, that explains the refused login.
        let key = || lines.clone().find(|line| KEYS.iter().any(|(says, _)| line.contains(says)));
        let key = if *why == Why::Denied { key() } else { None };
        Some(Unreached {
            why: *why,
            message: key.map_or_else(|| message.clone(), |key| format!("{}; {message}", plain(key))),
        })
    })
}

impl Why {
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
pub fn choose_denied_hint(message: &str) -> &'static str {
    if message.starts_with(SUDO_ASKS) {
        "run again with `--ask-sudo-password`, or allow sudo without a password and set `ssh.sudo: passwordless`"
    } else if message.starts_with(SUDO_REFUSES) {
        "run again with the correct password; nix8s does not retry a password, to avoid locking the account"
    } else {
        find_connection_hint(message).unwrap_or_else(|| Why::Denied.advice())
    }
}

/// The hint if a jump host refused the login, or if the cause is not simply an unauthorized key.
pub fn find_connection_hint(message: &str) -> Option<&'static str> {
    if let Some((_, advice)) = KEYS.iter().find(|(says, _)| message.contains(says)) {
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

    fn why(stderr: &str) -> (Why, String) {
        let output = Output { status: 255, stdout: String::new(), stderr: stderr.replace('\n', "\r\n") };
        let unreached = classify_failure(&output);
        (unreached.why, unreached.message)
    }

    #[test]
    fn messages_of_ssh_are_interpreted() {
        let cases = [
            ("ssh: connect to host 10.0.0.9 port 22: Connection refused\n", Why::Refused),
            ("ssh: connect to host 10.0.0.9 port 22: Connection timed out\n", Why::TimedOut),
            ("ssh: connect to host 10.0.0.9 port 22: No route to host\n", Why::TimedOut),
            (
                "Connection timed out during banner exchange\nConnection to 10.0.0.9 port 22 timed out\n",
                Why::TimedOut,
            ),
            ("ssh: Could not resolve hostname nowhere: Name or service not known\n", Why::NoAddress),
            ("root@10.0.0.9: Permission denied (publickey,password).\n", Why::Denied),
            (
                "Unable to negotiate with 10.0.0.9 port 22: no matching key exchange method found. Their offer: x\n",
                Why::Denied,
            ),
            (
                "No ED25519 host key is known for 10.0.0.9 and you have requested strict checking.\nHost key \
                 verification failed.\n",
                Why::UnknownKey,
            ),
            (
                "@    WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED!     @\nHost key verification failed.\n",
                Why::WrongKey,
            ),
            // `MaxStartups`, `PerSourcePenalties`, and a server that is just starting or stopping.
            (
                "kex_exchange_identification: Connection closed by remote host\nConnection closed by 10.0.0.9 port 22\n",
                Why::Closed,
            ),
            (
                "kex_exchange_identification: read: Connection reset by peer\nConnection reset by 10.0.0.9 port 22\n",
                Why::Closed,
            ),
            // `LoginGraceTime`
            ("Connection closed by 10.0.0.9 port 22\n", Why::Closed),
            // `MaxSessions 0`
            (
                "mux_client_request_session: session request failed: Session open refused by peer\nFailed to connect to new control master\n",
                Why::Closed,
            ),
            ("channel 0: open failed: connect failed: open failed\n", Why::Other),
            ("Bad owner or permissions on /root/.ssh/config\n", Why::Other),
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
                Why::Refused,
                "channel 0: open failed: connect failed: Connection refused",
            ),
            (
                "channel 0: open failed: connect failed: Temporary failure in name resolution\n",
                NOT,
                Why::NoAddress,
                "channel 0: open failed: connect failed: Temporary failure in name resolution",
            ),
            ("Only for members of staff!\n", "", Why::Closed, ""),
            // From the jump host.
            (
                "channel 0: open failed: administratively prohibited: open failed\n",
                NOT,
                Why::Denied,
                "channel 0: open failed: administratively prohibited: open failed",
            ),
            (
                "kex_exchange_identification: Connection closed by remote host\nConnection closed by 10.0.0.1 port 22\n",
                "",
                Why::Closed,
                "its jump host: Connection closed by 10.0.0.1 port 22",
            ),
            (
                "ssh: connect to host 10.0.0.1 port 22: Connection refused\n",
                "",
                Why::Other,
                "its jump host: ssh: connect to host 10.0.0.1 port 22: Connection refused",
            ),
            (
                "me@10.0.0.1: Permission denied (publickey).\n",
                "",
                Why::Denied,
                "its jump host: me@10.0.0.1: Permission denied (publickey).",
            ),
            (
                "Host key verification failed.\n",
                "",
                Why::Denied,
                "its jump host: Host key verification failed.",
            ),
            // From the second of two jump hosts.
            (
                "channel 0: open failed: connect failed: Connection refused\nstdio forwarding failed\n",
                END,
                Why::Other,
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
            assert_eq!(why(stderr).0, Why::ClosedUnseen, "{stderr}");
        }
        let silent =
            "Connection timed out during banner exchange\nConnection to UNKNOWN port 65535 timed out\n";
        assert_eq!(why(silent).0, Why::TimedOut);
    }

    #[test]
    fn advice_is_about_the_host_that_refused_the_login() {
        assert!(
            choose_denied_hint("its jump host: Permission denied (publickey).").contains("the jump host")
        );
        assert!(
            choose_denied_hint("channel 0: open failed: administratively prohibited: x")
                .contains("AllowTcpForwarding")
        );
        assert_eq!(choose_denied_hint("root@10.0.0.9: Permission denied (publickey)."), Why::Denied.advice());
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
            assert_eq!(why, Why::Denied, "{stderr}");
            assert!(message.contains("./id") && message.ends_with(DENIED), "{message}");
            assert!(
                choose_denied_hint(&message).contains(advice),
                "{message}: {}",
                choose_denied_hint(&message)
            );
        }
    }
}
