//! Fetches a machine's host key, and records the key that the user accepts (sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT";
//! ssh-keygen(1)).

use crate::model::MachineName;
use crate::model::Ssh;
use crate::tool::Command;
use crate::tool::Output;
use crate::tool::SHORT_TIMEOUT;
use crate::tool::ssh::PublicKey;

/// The types of host keys to ask for, the most common one first.
pub const KINDS: [&str; 3] = ["ssh-ed25519", "ecdsa-sha2-nistp256", "rsa-sha2-512,rsa-sha2-256"];

/// The name of a machine in `known_hosts`.
pub fn format_host_pattern(ssh: &Ssh, host: &str) -> String {
    if ssh.port == 22 { host.to_owned() } else { format!("[{host}]:{}", ssh.port) }
}

/// Renders a `known_hosts` file for one machine that accepts only this key, for any name and port. An installer may listen on a
/// different port from the system that booted it.
pub fn render_single_key_file(key: &str) -> String {
    format!("* {}\n", key.trim())
}

/// Connects to a machine to get its host key of one type, and writes the key to an otherwise empty file. It
/// does not log in: the command is expected to fail.
pub fn fetch_host_key(mut connect: Vec<String>, kind: &str, file: &str) -> Command {
    let options = [
        "PreferredAuthentications=none".to_owned(),
        "StrictHostKeyChecking=accept-new".to_owned(),
        format!("UserKnownHostsFile={}", super::quote_option_value(file)),
        "GlobalKnownHostsFile=/dev/null".to_owned(),
        "HashKnownHosts=no".to_owned(),
        format!("HostKeyAlgorithms={kind}"),
    ];
    // The first value of an option counts.
    for option in options.into_iter().rev() {
        connect.splice(1..1, ["-o".to_owned(), option]);
    }
    connect.push("true".to_owned());
    Command::local(connect, SHORT_TIMEOUT)
}

/// Prints the fingerprints of the keys in a file.
pub fn print_fingerprints(file: &str) -> Command {
    Command::local(["ssh-keygen", "-l", "-E", "sha256", "-f", file], SHORT_TIMEOUT)
}

/// Removes a machine from a file; the old version is kept as `FILE.old`.
pub fn remove_host(pattern: &str, file: &str) -> Command {
    Command::local(["ssh-keygen", "-R", pattern, "-f", file], SHORT_TIMEOUT)
}

/// The hint for a machine whose host key differs from the known one.
pub fn format_changed_key_hint(name: &MachineName, host: &str, fingerprint: &str) -> String {
    format!(
        "If you changed the host key, run `nix8s apply --accept-host-key {name}={fingerprint}`. Otherwise, another machine answers at {host}."
    )
}

/// The fingerprint in the output of a program, as `SHA256:…`.
pub fn find_fingerprint(output: &Output) -> Option<String> {
    let streams = [&output.stdout, &output.stderr];
    let word =
        streams.into_iter().flat_map(|text| text.split_whitespace()).find(|w| w.starts_with("SHA256:"))?;
    Some(word.trim_end_matches('.').to_owned())
}

/// Prints a machine's Ed25519 host key. `None` behind a jump host, where the same address may be another machine.
pub fn scan_key(ssh: &Ssh) -> Option<Command> {
    let host = ssh.host.as_deref().filter(|_| ssh.jump.is_none())?;
    Some(Command::local(
        ["ssh-keyscan", "-t", "ed25519", "-p", &ssh.port.to_string(), "--", host],
        crate::tool::SHORT_TIMEOUT,
    ))
}

/// Reads the output of [`scan_key`].
pub fn parse_scanned_key(stdout: &str) -> Option<PublicKey> {
    let (_, key) = stdout.lines().find(|line| !line.starts_with('#'))?.split_once(' ')?;
    PublicKey::try_from(key.to_owned()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(stdout: &str, stderr: &str) -> Output {
        Output { status: 255, stdout: stdout.to_owned(), stderr: stderr.to_owned() }
    }

    /// The messages of OpenSSH 9.2.
    #[test]
    fn fingerprints_are_found_in_what_programs_say() {
        let changed =
            "The fingerprint for the ED25519 key sent by the remote host is\nSHA256:abc/+1.\nPlease contact";
        assert_eq!(find_fingerprint(&output("", changed)).as_deref(), Some("SHA256:abc/+1"));
        let listed = "256 SHA256:xyz host (ED25519)\n";
        assert_eq!(find_fingerprint(&output(listed, "")).as_deref(), Some("SHA256:xyz"));
        assert_eq!(find_fingerprint(&output("", "Connection refused")), None);
    }

    #[test]
    fn a_key_is_asked_for_without_logging_in_and_nothing_else_counts() {
        let connect = super::super::build_argv(
            &Ssh::for_root(None),
            "h",
            &super::super::SshFiles { known_hosts: "/k".to_owned(), is_all: false, sockets: None },
            super::super::Prompting::Never,
            crate::tool::Connection::New,
        );
        let argv = fetch_host_key(connect, KINDS[0], "/tmp/a b/keys").argv;
        let first = |name: &str| argv.iter().find(|word| word.starts_with(name)).cloned().unwrap_or_default();
        assert_eq!(first("UserKnownHostsFile"), "UserKnownHostsFile=\"/tmp/a b/keys\"");
        assert_eq!(first("StrictHostKeyChecking"), "StrictHostKeyChecking=accept-new");
        assert_eq!(first("PreferredAuthentications"), "PreferredAuthentications=none");
        assert_eq!(argv[argv.len() - 3..], ["--", "h", "true"]);
    }

    #[test]
    fn another_port_is_a_part_of_a_machines_name() {
        let mut ssh = Ssh::for_root(None);
        assert_eq!(format_host_pattern(&ssh, "10.0.0.1"), "10.0.0.1");
        ssh.port = 2222;
        assert_eq!(format_host_pattern(&ssh, "10.0.0.1"), "[10.0.0.1]:2222");
    }
}
