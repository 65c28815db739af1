//! OpenSSH: how to connect to a machine (ssh(1), `ssh_config`(5)), and why that failed.
//!
//! The user's own configuration, agent, jump hosts and hardware keys remain in effect: the command line,
//! which overrides the configuration, has only the options that every connection of nix8s needs.

pub mod known_hosts;
pub mod passphrase;
pub mod password;
mod public_key;
pub mod remote;
mod unreached;
pub mod wrapper;

use std::time::Duration;

use crate::model::Ssh;
use crate::model::Sudo;
use crate::value::digest;

use super::Connection;
use super::FILES;
use super::KNOWN_HOSTS;
pub use public_key::PublicKey;
pub use unreached::ConnectionFailure;
pub use unreached::ConnectionFailureCause;
pub use unreached::SUDO_ASKS;
pub use unreached::SUDO_REFUSES;
pub use unreached::choose_denied_hint;
pub use unreached::classify_failure;
pub use unreached::find_connection_hint;

/// The files of nix8s that its connections use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SshFiles {
    /// The file with the host keys that nix8s knows.
    pub known_hosts: String,
    /// Whether only these host keys are valid. Otherwise the user's own `known_hosts` also counts.
    pub is_all: bool,
    /// A directory for the sockets of shared connections. With `None`, each command opens a new connection.
    pub sockets: Option<String>,
}

/// What happens if OpenSSH asks a question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Prompting {
    /// The user answers at the terminal: with a passphrase, or whether an unknown host key is correct.
    Person,
    /// There is no terminal: the connection fails.
    Never,
}

/// How long ssh waits for a machine to answer.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a shared connection stays open after its last use.
pub const PERSIST: Duration = Duration::from_secs(60);

/// How many connections to one SSH server are opened at the same time: by default, sshd starts to refuse connections at
/// random when ten have not logged in yet (`MaxStartups 10:30:100`, `sshd_config`(5)).
pub const CONNECTIONS_AT_ONCE: usize = 8;

/// The longest path of a socket (`sun_path` of unix(7), without the terminating zero and the suffix that ssh
/// adds while it creates the socket).
const SOCKET_MAX: usize = 107 - 18;

/// `ssh` and its arguments up to the destination. The remote command follows, as [`format_shell_line`] formats it.
///
/// Host keys are always verified, and a key that differs from the known one is never accepted.
pub fn build_argv(
    ssh: &Ssh,
    host: &str,
    kept: &SshFiles,
    asks: Prompting,
    connection: Connection,
) -> Vec<String> {
    let mut argv = vec!["ssh".to_owned()];
    let strict = if kept.is_all || asks == Prompting::Never { "yes" } else { "ask" };
    let users = if kept.is_all { "" } else { " ~/.ssh/known_hosts ~/.ssh/known_hosts2" };
    let hosts = format!("UserKnownHostsFile={}{users}", quote_option_value(&kept.known_hosts));
    let mut options = vec![format!("StrictHostKeyChecking={strict}"), hosts];
    if kept.is_all {
        options.push("GlobalKnownHostsFile=/dev/null".to_owned());
    }
    options.extend(list_session_options(ssh, asks));
    // `%C` is a 40-character digest of both endpoints and the jump host. The path also has a digest of the valid host key, so that
    // a connection that was opened with a different key is not reused.
    let key = ssh
        .host_key
        .as_ref()
        .map(|key| digest::short_sha256(key.trim().as_bytes())[..8].to_owned())
        .unwrap_or_default();
    let sockets =
        kept.sockets.as_ref().filter(|directory| directory.len() + 1 + key.len() + 40 <= SOCKET_MAX);
    match (connection, sockets) {
        (Connection::Shared | Connection::Borrowed, Some(directory)) => options.extend([
            "ControlMaster=auto".to_owned(),
            format!(
                "ControlPath={}",
                quote_option_value(&format!("{}/{key}%C", directory.replace('%', "%%")))
            ),
            format!("ControlPersist={}", PERSIST.as_secs()),
        ]),
        (Connection::Shared | Connection::Borrowed, None) => {}
        (Connection::New, _) => options.extend(["ControlMaster=no", "ControlPath=none"].map(str::to_owned)),
    }
    for option in options {
        argv.extend(["-o".to_owned(), option]);
    }
    // The default port is not set, because the user's configuration may have another one.
    if ssh.port != 22 {
        argv.extend(["-p".to_owned(), ssh.port.to_string()]);
    }
    if let Some(jump) = &ssh.jump {
        argv.extend(["-J".to_owned(), jump.clone()]);
    }
    if let Some(key) = &ssh.key_file {
        argv.extend(["-i".to_owned(), key.clone()]);
    }
    argv.extend(["-l".to_owned(), ssh.user.clone(), "--".to_owned(), host.to_owned()]);
    argv
}

/// The options of every connection, whether nix8s, Nix, nixos-anywhere or colmena opens it. No value has a space.
fn list_session_options(ssh: &Ssh, asks: Prompting) -> Vec<String> {
    // With a password file, OpenSSH must be allowed to prompt, so that the askpass program can answer.
    let may_prompt = asks == Prompting::Person || ssh.password_file.is_some();
    let mut options = vec![
        format!("BatchMode={}", if may_prompt { "no" } else { "yes" }),
        "UpdateHostKeys=no".to_owned(),
        format!("ConnectTimeout={}", CONNECT_TIMEOUT.as_secs()),
        "ServerAliveInterval=15".to_owned(),
        "ServerAliveCountMax=3".to_owned(),
    ];
    if asks == Prompting::Never {
        options.extend(password::find_prompt_limit_option(ssh));
        // The user's configuration may set these for interactive sessions. A forwarded agent would lend the deploy key, which opens
        // all machines, to each machine.
        options.extend(
            ["ForwardAgent=no", "RequestTTY=no", "RemoteCommand=none", "ClearAllForwardings=yes"]
                .map(str::to_owned),
        );
    }
    options
}

/// Lets ssh offer the keys of an agent, even if the user's configuration allows only keys that it names.
pub const ALL_AGENT_KEYS: &str = "IdentitiesOnly=no";

/// The options with which ssh offers the keys of this agent instead of those of the user's agent.
pub fn list_agent_options(socket: &str) -> [String; 2] {
    [format!("IdentityAgent={}", quote_option_value(socket)), ALL_AGENT_KEYS.to_owned()]
}

/// Quotes the value of an option, which may contain spaces (`ssh_config`(5), "Arguments may optionally be
/// enclosed in double quotes").
fn quote_option_value(value: &str) -> String {
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Options for programs that run ssh themselves, in the format of `ssh_config`(5): host keys are verified
/// there, too.
pub fn list_options(ssh: &Ssh) -> Vec<String> {
    let mut options = vec![
        format!("UserKnownHostsFile={FILES}/{KNOWN_HOSTS}"),
        "GlobalKnownHostsFile=/dev/null".to_owned(),
        "StrictHostKeyChecking=yes".to_owned(),
    ];
    options.extend(list_session_options(ssh, Prompting::Never));
    options.extend(ssh.jump.iter().map(|jump| format!("ProxyJump={jump}")));
    options
}

/// Formats arguments as one line for the remote login shell, each in single quotes (POSIX shell, 2.2.2).
pub fn format_shell_line<S: AsRef<str>>(argv: impl IntoIterator<Item = S>) -> String {
    let words: Vec<String> =
        argv.into_iter().map(|word| format!("'{}'", word.as_ref().replace('\'', r"'\''"))).collect();
    words.join(" ")
}

/// Puts `sudo` before a command, if the SSH user needs it to become root.
pub fn prepend_sudo<'a>(sudo: Sudo, argv: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let before: &[&str] = match sudo {
        Sudo::None => &[],
        Sudo::Passwordless => &["sudo", "-n", "--"],
        Sudo::Password => &["sudo", "--"],
    };
    before.iter().copied().chain(argv).collect()
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    fn kept() -> SshFiles {
        SshFiles {
            known_hosts: "/state/of me/known_hosts".to_owned(),
            is_all: false,
            sockets: Some("/run/user/0/nix8s".to_owned()),
        }
    }

    #[test]
    fn only_required_options_override_the_users_configuration() {
        let ssh = Ssh::for_root(None);
        assert_snapshot!(build_argv(&ssh, "192.168.1.10", &kept(), Prompting::Never, Connection::Shared).join("\n"), @r#"
        ssh
        -o
        StrictHostKeyChecking=yes
        -o
        UserKnownHostsFile="/state/of me/known_hosts" ~/.ssh/known_hosts ~/.ssh/known_hosts2
        -o
        BatchMode=yes
        -o
        UpdateHostKeys=no
        -o
        ConnectTimeout=10
        -o
        ServerAliveInterval=15
        -o
        ServerAliveCountMax=3
        -o
        ForwardAgent=no
        -o
        RequestTTY=no
        -o
        RemoteCommand=none
        -o
        ClearAllForwardings=yes
        -o
        ControlMaster=auto
        -o
        ControlPath="/run/user/0/nix8s/%C"
        -o
        ControlPersist=60
        -l
        root
        --
        192.168.1.10
        "#);
    }

    #[test]
    fn port_jump_host_key_and_user_are_those_of_the_configuration() {
        let ssh = Ssh {
            port: 2222,
            user: "admin".to_owned(),
            key_file: Some("keys/id".to_owned()),
            jump: Some("me@gate:22".to_owned()),
            ..Ssh::for_root(None)
        };
        let kept = SshFiles { sockets: Some("x".repeat(60)), ..kept() };
        let argv = build_argv(&ssh, "-oProxyCommand=evil", &kept, Prompting::Person, Connection::Shared);
        let end = argv.len() - 10;
        assert_eq!(
            argv[end..],
            ["-p", "2222", "-J", "me@gate:22", "-i", "keys/id", "-l", "admin", "--", "-oProxyCommand=evil"]
        );
        assert!(argv.contains(&"StrictHostKeyChecking=ask".to_owned()));
        assert!(!argv.iter().any(|word| word.starts_with("Control")), "the socket's path would be too long");
    }

    #[test]
    fn a_configured_host_key_is_the_only_one_that_counts() {
        let argv = build_argv(
            &Ssh::for_root(None),
            "h",
            &SshFiles { is_all: true, ..kept() },
            Prompting::Person,
            Connection::Shared,
        );
        assert!(argv.contains(&"StrictHostKeyChecking=yes".to_owned()), "there is nothing to ask a person");
        assert!(argv.contains(&"UserKnownHostsFile=\"/state/of me/known_hosts\"".to_owned()));
        assert!(argv.contains(&"GlobalKnownHostsFile=/dev/null".to_owned()));
    }

    #[test]
    fn a_connection_is_not_shared_across_a_change_of_the_configured_host_key() {
        let path = |key: Option<&str>| {
            let ssh = Ssh { host_key: key.map(str::to_owned), ..Ssh::for_root(None) };
            let argv = build_argv(&ssh, "h", &kept(), Prompting::Never, Connection::Shared);
            argv.into_iter().find(|word| word.starts_with("ControlPath=")).unwrap()
        };
        assert_eq!(path(None), "ControlPath=\"/run/user/0/nix8s/%C\"");
        assert_ne!(path(Some("ssh-ed25519 A")), path(Some("ssh-ed25519 B")));
        assert_eq!(path(Some("ssh-ed25519 A")), path(Some("ssh-ed25519 A\n")));
    }

    /// A string arrives at the machine as one argument, whatever it contains.
    #[test]
    fn no_argument_is_shell_text() {
        assert_eq!(format_shell_line(["echo", "it's"]), r"'echo' 'it'\''s'");
        assert_eq!(
            format_shell_line(["a b", "$(id)", "`id`", "x;y\nz", ""]),
            "'a b' '$(id)' '`id`' 'x;y\nz' ''"
        );
    }

    #[test]
    fn root_is_reached_as_the_configuration_says() {
        assert_eq!(prepend_sudo(Sudo::None, ["id"]), ["id"]);
        assert_eq!(prepend_sudo(Sudo::Passwordless, ["id"]), ["sudo", "-n", "--", "id"]);
        assert_eq!(prepend_sudo(Sudo::Password, ["id"]), ["sudo", "--", "id"]);
    }
}
