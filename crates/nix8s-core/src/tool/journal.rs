//! journalctl(1): the latest log lines of Kubernetes and nix8s on a machine.

use super::Command;
use super::SHORT_TIMEOUT;
use crate::model::Machine;

/// The number of lines: enough to show what led to a failure, without last week's log.
const LINES: &str = "1000";

/// The units whose logs are requested; a machine prints nothing for units that it does not have.
const UNITS: [&str; 6] =
    ["k3s.service", "k3s-agent.service", "kubelet.service", "containerd.service", "k0s*.service", "nix8s*"];

/// Requests the log.
pub fn tail(machine: &Machine) -> Command {
    let argv = ["journalctl", "--no-pager", "--quiet", "--output", "short-iso", "--lines", LINES];
    let units = UNITS.iter().flat_map(|unit| ["--unit", *unit]);
    Command::on_machine(machine, argv.into_iter().chain(units), SHORT_TIMEOUT)
}

/// Requests the log lines that show why k3s or k0s does not join, for [`find_join_error`]: they retry forever, with
/// the same message each time.
pub fn read_join_log(machine: &Machine) -> Command {
    let argv = [
        "journalctl",
        "--no-pager",
        "--quiet",
        "--boot",
        "--output=cat",
        "--lines=300",
        "--unit=k3s.service",
        "--unit=k0s.service",
    ];
    Command::on_machine(machine, argv, SHORT_TIMEOUT)
}

/// The message that k3s on a worker logs, at level info, as long as the cluster refuses its token.
pub const NOT_AUTHORIZED: &str = "not authorized";

/// The prefix of the last message of k0s before it exits.
const K0S_FATAL_PREFIX: &str = "Error: ";

/// The last reason why a machine has not joined. k3s logs with logrus: either it exited with `level=fatal
/// msg="…"`, or it was refused.
pub fn find_join_error(journal: &str) -> Option<String> {
    let is_reason = |line: &&str| {
        line.contains("level=fatal") || line.contains(NOT_AUTHORIZED) || line.starts_with(K0S_FATAL_PREFIX)
    };
    let line = journal.lines().rev().find(is_reason)?;
    let message = line.strip_prefix(K0S_FATAL_PREFIX).or_else(|| Some(line.split_once("msg=")?.1))?;
    let quoted = message.strip_prefix('"').and_then(|message| message.strip_suffix('"'));
    Some(quoted.unwrap_or(message).replace("\\\"", "\"").chars().take(300).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k3s_says_why_it_does_not_join() {
        let journal = "Starting k3s.service\n\
            time=\"2026-12-20T18:00:00Z\" level=fatal msg=\"starting kubernetes: first\"\n\
            time=\"2026-12-20T18:00:05Z\" level=info msg=\"Starting k3s\"\n\
            time=\"2026-12-20T18:00:06Z\" level=fatal msg=\"critical \\\"ClusterIPRange\\\" mismatch\"\nk3s.service: Failed\n";
        assert_eq!(find_join_error(journal).as_deref(), Some("critical \"ClusterIPRange\" mismatch"));
        assert_eq!(find_join_error("level=info msg=\"all is well\"\n"), None);
        // Logged by a worker with k3s 1.35.12.
        let refused = "time=\"2026-12-20T18:47:32Z\" level=info msg=\"Waiting to retrieve agent configuration; server is not ready: \
                       failed to retrieve configuration from server: not authorized\"\n";
        assert!(find_join_error(refused).unwrap().ends_with("from server: not authorized"));
    }

    #[test]
    fn k0s_says_why_it_does_not_join() {
        let journal = "time=\"2026-12-20 18:00:00\" level=info msg=\"Joining existing cluster via https://10.0.0.11:9443\"\n\
            Error: failed to join controller: failed to join existing cluster via https://10.0.0.11:9443: Unauthorized\n\
            k0s.service: Main process exited, code=exited, status=1/FAILURE\n";
        assert!(find_join_error(journal).unwrap().ends_with("https://10.0.0.11:9443: Unauthorized"));
    }
}
