//! Controls whether k0s on this machine starts a new cluster, joins a cluster, or keeps its data.

use std::fs;
use std::io;

use nix8s_core::tool::k0s::ROLE_FILE;
use nix8s_core::tool::k0s::TOKEN_FILE;
use nix8s_core::tool::k0s::VERIFY_LOGIN_SCRIPT;
use nix8s_core::value::redacted::Redacted;

use super::failed;
use super::machine::Machine;
use crate::error::NodeError;

/// Starts k0s as the first member of a new cluster.
pub fn start_new_cluster(machine: &Machine) -> Result<(), NodeError> {
    write_file(machine, ROLE_FILE, "begin\n")?;
    restart_k0s(machine)
}

/// Starts k0s so that it joins the cluster. The token is in memory, readable by root only, and the unit removes it when
/// the machine has joined.
pub fn join_cluster(machine: &Machine, token: &Redacted) -> Result<(), NodeError> {
    write_file(machine, TOKEN_FILE, token.expose())?;
    write_file(machine, ROLE_FILE, "join\n")?;
    restart_k0s(machine)
}

/// Makes k0s continue with its existing data whenever it starts.
pub fn keep_existing_data(machine: &Machine) -> Result<(), NodeError> {
    write_file(machine, ROLE_FILE, "stay\n")
}

/// Restarts k0s so that its kubelet requests new certificates with this token. The token is empty on a control plane.
pub fn renew_kubelet_certificates(machine: &Machine, token: &Redacted) -> Result<(), NodeError> {
    machine.run(&["systemctl", "stop", "k0s.service"])?;
    if !token.expose().is_empty() {
        write_file(machine, TOKEN_FILE, token.expose())?;
    }
    remove_kubelet_credentials(machine)?;
    machine.run(&["sh", "-c", VERIFY_LOGIN_SCRIPT])
}

/// Makes k0s request new kubelet certificates. k0s only does that if the kubelet's kubeconfig is missing (k0s,
/// pkg/component/worker/utils.go).
///
/// The kubelet's key is removed: a certificate signing request is named after its key, so the same key would get the earlier
/// certificate again (Kubernetes, pkg/kubelet/certificate/bootstrap). The certificate stays, so that the next run notices an
/// expired certificate if this run is interrupted.
pub fn remove_kubelet_credentials(machine: &Machine) -> Result<(), NodeError> {
    const CLIENT: &str = "/var/lib/kubelet/pki/kubelet-client-current.pem";
    const END: &str = "-----END CERTIFICATE-----\n";
    let pair = fs::read_to_string(machine.resolve_path(CLIENT)).unwrap_or_default();
    if let Some(at) = pair.rfind(END) {
        // The file is a symbolic link, and has to remain a link.
        let written = fs::write(machine.resolve_path(CLIENT), &pair[..at + END.len()]);
        written.map_err(|error| failed(format!("could not write {CLIENT}")).because(error))?;
    }
    for path in ["/var/lib/kubelet/pki/kubelet-server-current.pem", "/var/lib/k0s/kubelet.conf"] {
        match fs::remove_file(machine.resolve_path(path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(failed(format!("could not remove {path}")).because(error));
            }
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn write_file(machine: &Machine, path: &str, text: &str) -> Result<(), NodeError> {
    let written = machine.write(path, text.as_bytes());
    written.map_err(|error| failed(format!("could not write {path}")).because(error))
}

/// Restarts k0s. A start is not enough, because a k0s that is trying to join with an earlier token does not stop by itself.
fn restart_k0s(machine: &Machine) -> Result<(), NodeError> {
    machine.run(&["systemctl", "restart", "--no-block", "k0s.service"])
}
