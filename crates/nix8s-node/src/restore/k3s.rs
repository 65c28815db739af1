//! Restarts a k3s cluster on one control plane, with k3s's own `--cluster-reset`.

use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::time::Instant;

use nix8s_core::model::Distribution;
use nix8s_core::tool::k3s;
use nix8s_core::value::redacted::Redacted;

use super::POLL;
use super::RESTART_TIMEOUT;
use super::SNAPSHOT_AT_ONCE;
use super::move_aside;
use super::restore_etcd;
use crate::archive;
use crate::backup::ScratchDirectory;
use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;
use crate::secrets_key;
use crate::secrets_key::KeyFile;

/// k3s's files with the identity of the cluster. k3s creates them again from its data.
const IDENTITY: [&str; 3] = ["tls", "cred", "token"];

/// Restores a k3s snapshot, with the token from the time of the backup.
pub fn restore_backup(machine: &Machine, directory: &ScratchDirectory) -> Result<(), NodeError> {
    let cannot = |error: io::Error| failed("could not prepare the snapshot").because(error);
    let (restored, snapshot) = (directory.join("restored"), directory.join("snapshot"));
    restore_etcd(machine, &directory.join(archive::ETCD), &restored, &[])?;
    // The disk is only known to have room for two copies of the data, and k3s makes a copy of its own.
    fs::remove_file(directory.join(archive::ETCD)).map_err(cannot)?;
    archive::write_snapshot_from_database(&restored.join("member/snap/db"), &snapshot).map_err(cannot)?;
    fs::remove_dir_all(&restored).map_err(cannot)?;
    machine.run(&["systemctl", "stop", "k3s.service"])?;
    let server = machine.resolve_path("/var/lib/rancher/k3s/server");
    let sources = [
        directory.join(archive::FILES).join(archive::K3S_SECRETS_KEY),
        machine.resolve_path(secrets_key::K3S_FILE),
        machine.resolve_path(super::K3S_KEY_COPY),
    ];
    let key = sources
        .iter()
        .find_map(|path| fs::read_to_string(path).ok())
        .filter(|_| secrets_key::is_enabled(machine))
        .map(KeyFile);
    move_aside(machine, &IDENTITY.map(|name| server.join(name)))?;
    // k3s replaces the key by the key in the snapshot, which has none if k3s has generated its key after the cluster was created.
    key.map_or(Ok(()), |key| key.write(machine, Distribution::K3s))?;
    // The data is encrypted with the token from the time of the backup. `nix8s restore` delivers the current token afterwards.
    let token =
        fs::read_to_string(directory.join(archive::FILES).join(k3s::SAVED_TOKEN.trim_start_matches('/')));
    let token = Redacted::new(token.map_err(cannot)?);
    machine.write(k3s::SAVED_TOKEN, token.expose().as_bytes()).map_err(cannot)?;
    machine.write(TOKEN, k3s::extract_password(&token).as_bytes()).map_err(cannot)?;
    reset_etcd_membership(machine, Some(&snapshot))
}

/// Lists k3s's snapshots, the etcd data that k3s has replaced in earlier restores, and the token that is needed to read them.
pub fn list_data_copies(machine: &Machine) -> Vec<PathBuf> {
    let entries =
        fs::read_dir(machine.resolve_path("/var/lib/rancher/k3s/server/db")).into_iter().flatten().flatten();
    let is_copy = |name: &str| name == "snapshots" || name.starts_with("etcd-old-");
    let copies = entries.filter(|entry| is_copy(&entry.file_name().to_string_lossy()));
    copies.map(|entry| entry.path()).chain([machine.resolve_path(k3s::SAVED_TOKEN)]).collect()
}

/// The token that the unit of k3s reads.
const TOKEN: &str = "/var/lib/nix8s/secrets/token";

/// How many times k3s is started to reset its cluster. k3s gives up if etcd is slow, and would normally be restarted by systemd.
const ATTEMPTS: usize = 3;

/// The drop-in that prevents systemd from restarting k3s, which exits after it has reset its cluster.
const NO_RESTART_DROP_IN: &str = "/run/systemd/system/k3s.service.d/nix8s-reset.conf";

/// The file that k3s writes when it begins to reset its cluster.
const RESET_FLAG_FILE: &str = "/var/lib/rancher/k3s/server/db/reset-flag";

/// The configuration file that k3s's unit reads in addition to its flags.
const ROLE: &str = k3s::ROLE_FILE;

/// Makes this server the only member of etcd, and starts it. The reset is a setting in a file, so that all other
/// settings of the unit still apply.
pub fn reset_etcd_membership(machine: &Machine, snapshot: Option<&Path>) -> Result<(), NodeError> {
    let cannot = |error: io::Error| failed("could not configure k3s to reset the cluster").because(error);
    // `nix8s-turn.path` starts k3s when the role file changes. A second start would restore the snapshot again.
    let turn = |verb| machine.run_for_status(&["systemctl", verb, "nix8s-turn.path"]);
    turn("stop")?;
    machine.run(&["systemctl", "stop", "k3s.service"])?;
    let unit = machine.capture_stdout(&["systemctl", "cat", "k3s.service"]).unwrap_or_default();
    let mut once = "[Service]\nRestart=no\n".to_owned();
    if let Some(command) = find_s3_command_line(&unit).filter(|_| snapshot.is_some()) {
        // Otherwise k3s looks for the snapshot in the S3 bucket to which it uploads its own snapshots.
        once.push_str(&format!("ExecStart=\nExecStart={command} --etcd-s3=false\n"));
    }
    machine.write(NO_RESTART_DROP_IN, once.as_bytes()).map_err(cannot)?;
    machine.run(&["systemctl", "daemon-reload"])?;
    let mut has_reset = false;
    for attempt in 0..ATTEMPTS {
        machine.write(ROLE, render_reset_settings(snapshot, attempt).as_bytes()).map_err(cannot)?;
        let _ = fs::remove_file(machine.resolve_path(RESET_FLAG_FILE));
        machine.run(&["systemctl", "start", "--no-block", "k3s.service"])?;
        has_reset = wait_for_reset(machine);
        if has_reset {
            break;
        }
    }
    // From here on, k3s starts as usual from its own data, which needs no setting.
    machine.run(&["systemctl", "stop", "k3s.service"])?;
    fs::remove_file(machine.resolve_path(NO_RESTART_DROP_IN)).map_err(cannot)?;
    machine.run(&["systemctl", "daemon-reload"])?;
    if !has_reset {
        let _ = fs::remove_file(machine.resolve_path(ROLE));
        turn("start")?;
        let log = machine.read_log_tail("k3s.service");
        return Err(failed(format!("k3s did not reset the cluster; `journalctl -u k3s` ends with: {log}")));
    }
    machine.write(ROLE, b"write-kubeconfig-mode: \"0600\"\n").map_err(cannot)?;
    turn("start")?;
    machine.run(&["systemctl", "start", "k3s.service"])
}

/// Renders the k3s configuration file for an attempt to reset the cluster.
fn render_reset_settings(snapshot: Option<&Path>, attempt: usize) -> String {
    let mut settings = serde_json::json!({ "cluster-reset": true });
    let mut flags = Vec::new();
    match snapshot {
        Some(snapshot) => settings["cluster-reset-restore-path"] = snapshot.display().to_string().into(),
        None => flags.push(SNAPSHOT_AT_ONCE),
    }
    // With k3s's timers, the only member waits up to five seconds before it elects itself. Later attempts do without etcd's
    // defaults, which may be too short for a slow disk, or may conflict with the user's own flags.
    if attempt == 0 {
        flags.extend(["heartbeat-interval=100", "election-timeout=1000"]);
    }
    if !flags.is_empty() {
        settings["etcd-arg"] = flags.into();
    }
    settings.to_string()
}

/// Undoes the changes to systemd of a [`reset_etcd_membership`] that was killed. Otherwise k3s would neither start for a join
/// nor restart after a crash.
pub fn undo_killed_reset(machine: &Machine) -> Result<(), NodeError> {
    if fs::remove_file(machine.resolve_path(NO_RESTART_DROP_IN)).is_ok() {
        machine.run(&["systemctl", "daemon-reload"])?;
    }
    machine.run_for_status(&["systemctl", "start", "nix8s-turn.path"]).map(drop)
}

/// The command line of the k3s unit, if k3s copies snapshots to a bucket. `unit` is the text of the unit and its
/// drop-ins.
fn find_s3_command_line(unit: &str) -> Option<String> {
    let unit = unit.replace("\\\n", " ");
    let commands = unit.lines().filter_map(|line| line.trim().strip_prefix("ExecStart="));
    let last = commands.map(str::trim).rfind(|command| !command.is_empty())?;
    last.contains("--etcd-s3").then(|| last.to_owned())
}

/// Waits until k3s has exited, and returns whether it has reset its cluster.
fn wait_for_reset(machine: &Machine) -> bool {
    let begun = Instant::now();
    while begun.elapsed() < RESTART_TIMEOUT {
        std::thread::sleep(POLL);
        let show = ["systemctl", "show", "--property=ActiveState,Job,ExecMainStatus", "k3s.service"];
        if let Some(status) = machine.capture_stdout(&show).as_deref().and_then(parse_exit_status) {
            return status == "0" && machine.resolve_path(RESET_FLAG_FILE).exists();
        }
    }
    false
}

/// The exit status of a unit that has started and ended. A unit that still waits for its dependencies, such as the network, is
/// also inactive, but has a job.
fn parse_exit_status(properties: &str) -> Option<&str> {
    let value = |name: &str| properties.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    let waits = value("Job").is_some_and(|job| !matches!(job, "" | "0"));
    let has_ended = !waits && matches!(value("ActiveState"), Some("inactive" | "failed"));
    value("ExecMainStatus").filter(|_| has_ended)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_that_waits_for_others_has_not_ended() {
        let status = |state: &str, job: &str| {
            parse_exit_status(&format!("Job={job}\nActiveState={state}\nExecMainStatus=0\n")).is_some()
        };
        assert!(!status("inactive", "812"));
        assert!(!status("activating", "812"));
        assert!(!status("active", ""));
        assert!(status("failed", ""));
        assert!(status("inactive", "0"));
    }

    #[test]
    fn only_the_first_attempt_shortens_the_election() {
        assert!(render_reset_settings(None, 0).contains("election-timeout"));
        assert_eq!(
            render_reset_settings(None, 1),
            r#"{"cluster-reset":true,"etcd-arg":["snapshot-count=1"]}"#
        );
        let retry = render_reset_settings(Some(Path::new("/snapshot")), 1);
        assert_eq!(retry, r#"{"cluster-reset":true,"cluster-reset-restore-path":"/snapshot"}"#);
    }

    #[test]
    fn the_command_of_the_unit_is_found() {
        let unit = "[Service]\nExecStart=/k3s server\n# drop-in\nExecStart=\nExecStart=/k3s server \\\n  --etcd-s3 \\\n  --x=1\n";
        let command = find_s3_command_line(unit).unwrap();
        let words: Vec<&str> = command.split_whitespace().collect();
        assert_eq!(words, ["/k3s", "server", "--etcd-s3", "--x=1"]);
        assert_eq!(find_s3_command_line("ExecStart=/k3s server\n"), None);
    }
}
