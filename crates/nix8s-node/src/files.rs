//! Reads and writes nix8s's files on a machine.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::thread;
use std::time::Duration;

use nix8s_core::model::distribution;
use nix8s_core::secret::Secret;
use nix8s_core::secret::delivery::AUTHORIZED_KEYS;
use nix8s_core::secret::delivery::HOST_KEY;
use nix8s_core::secret::delivery::INITRD_KEY;
use nix8s_core::secret::delivery::INSTALLER_KEYS;
use nix8s_core::secret::delivery::SECRETS_DIR;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::tool::k3s::SAVED_TOKEN;
use nix8s_core::tool::nixos_anywhere::IDENTITY_FILE;
use nix8s_core::tool::on_node;
use nix8s_core::tool::secrets;
use nix8s_core::value::redacted::Redacted;

use super::failed;
use super::kubernetes;
use super::machine::Machine;
use crate::error::ErrorKind;
use crate::error::NodeError;

/// The directory for files that nix8s writes on machines.
const MANAGED: &str = "/var/lib/nix8s/";

/// Possible mount points of the EFI system partition (systemd's automounts, and those in NixOS configurations).
const ESPS: [&str; 3] = ["/boot", "/efi", "/boot/efi"];

/// Whether a path is below [`MANAGED`], without `..`.
fn is_managed(path: &str) -> bool {
    let plain = |name: &str| {
        !name.is_empty()
            && !name.starts_with('.')
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || b".-_".contains(&b))
    };
    path.strip_prefix(MANAGED).is_some_and(|rest| rest.split('/').all(plain))
}

/// Writes a file in nix8s's directory, and refuses any other path.
pub fn write_managed_file(machine: &Machine, path: &str, bytes: &[u8]) -> Result<(), NodeError> {
    if !is_managed(path) {
        return Err(NodeError::new(ErrorKind::Refused, format!("{path:?} is not below {MANAGED}")));
    }
    if path == on_node::MEMBERSHIP_FILE {
        wait_for_watchers(machine);
    }
    machine.write(path, bytes).map_err(|error| failed(format!("could not write {path}")).because(error))?;
    if path == on_node::MEMBERSHIP_FILE {
        kubernetes::allow_k3s_restart(machine)?;
    }
    Ok(())
}

/// Waits up to ten seconds until the services that a change of the membership data starts have ended. A systemd path
/// unit misses every change while its service runs. A service that takes longer has not read the data yet.
fn wait_for_watchers(machine: &Machine) {
    const STATES: [&str; 6] = [
        "systemctl",
        "show",
        "--property=ActiveState",
        "--value",
        "nix8s-membership.service",
        "nix8s-vip.service",
    ];
    let is_running = || machine.capture_stdout(&STATES).is_some_and(|states| states.contains("activating"));
    for _ in 0..100 {
        if !machine.resolve_path("/run/systemd/system").is_dir() || !is_running() {
            return;
        }
        thread::sleep(Duration::from_millis(100));
    }
}

/// Prints a file in nix8s's directory, the saved token or an admin kubeconfig, and refuses any other path.
pub fn print_file(machine: &Machine, path: &str) -> Result<(), NodeError> {
    if !is_managed(path)
        && path != SAVED_TOKEN
        && !distribution::ROWS.iter().any(|row| row.kubeconfig == path)
    {
        let message = format!("{path:?} is neither below {MANAGED} nor an admin kubeconfig");
        return Err(NodeError::new(ErrorKind::Refused, message));
    }
    let text = fs::read_to_string(machine.resolve_path(path));
    print!("{}", text.map_err(|error| failed(format!("could not read {path}")).because(error))?);
    Ok(())
}

/// The public host key that an installer copies from this system (nixos-images, `kexec-run.sh`) and shows first.
pub fn read_host_key(machine: &Machine) -> Option<String> {
    let key =
        |kind| fs::read_to_string(machine.resolve_path(&format!("/etc/ssh/ssh_host_{kind}_key.pub"))).ok();
    key("ed25519").or_else(|| key("rsa"))
}

/// Whether a file may contain secrets: delivering secrets writes only such files.
fn holds_secrets(path: &str) -> bool {
    let is_token =
        |name: &str| [Secret::Token, Secret::AgentToken].iter().any(|secret| secret.to_string() == name);
    let token = path.strip_prefix(SECRETS_DIR).and_then(|rest| rest.strip_prefix('/'));
    [HOST_KEY, INITRD_KEY, AUTHORIZED_KEYS, INSTALLER_KEYS]
        .contains(&path.strip_suffix(".pub").unwrap_or(path))
        || token.is_some_and(is_token)
}

/// Writes the secrets of this machine. A program that reads a file meanwhile gets either the old or the new version.
pub fn write_secrets(machine: &Machine, payload: &Redacted) -> Result<(), NodeError> {
    let files =
        secrets::parse_files(payload).map_err(|error| NodeError::new(ErrorKind::Usage, error.to_string()))?;
    if let Some(other) = files.keys().find(|path| !holds_secrets(path)) {
        return Err(NodeError::new(ErrorKind::Refused, format!("{other:?} is not a file for secrets")));
    }
    for (path, file) in &files {
        let at = machine.resolve_path(path);
        // An unchanged file keeps its modification time, so that a program that started after that time is known to have read it.
        let is_there = fs::read(&at).is_ok_and(|there| there == file.text.expose().as_bytes());
        if is_there && fs::metadata(&at).is_ok_and(|there| there.permissions().mode() & 0o7777 == file.mode) {
            continue;
        }
        // sshd reads authorized keys as the user who logs in: if the file were private for a moment, only root could
        // log in.
        let written = machine.write_with_mode(path, file.mode, file.text.expose().as_bytes());
        written.map_err(|error| failed(format!("could not write /{path}")).because(error))?;
    }
    Ok(())
}

/// Writes the identity mark, and a copy on the EFI system partition, where an installer finds it.
pub fn write_identity_mark(machine: &Machine, mark: &IdentityMark) -> Result<(), NodeError> {
    let text = serde_json::to_string(mark).expect("plain data");
    let esps = ESPS.iter().filter(|at| machine.resolve_path(at).join("EFI").is_dir());
    for path in esps.map(|at| format!("{at}/EFI/nix8s/identity.json")).chain([IDENTITY_FILE.to_owned()]) {
        machine
            .write(&path, text.as_bytes())
            .map_err(|error| failed(format!("could not write {path}")).because(error))?;
    }
    Ok(())
}
