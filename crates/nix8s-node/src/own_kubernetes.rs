//! Machines whose Kubernetes units come from the user's own flake. `nix/own/turn.nix` holds these units back.

use crate::error::NodeError;
use crate::machine::Machine;

/// The units of kubeadm and k0s start when this file appears. k3s waits for its usual role file.
pub const TURN_FILE: &str = "/var/lib/nix8s/turn";

/// Whether the running system has the user's own Kubernetes units.
pub fn is_installed(machine: &Machine) -> bool {
    machine.resolve_path("/etc/nix8s/own-kubernetes").exists()
}

/// Lets the user's units create the cluster or join it.
pub fn admit_machine(machine: &Machine) -> Result<(), NodeError> {
    crate::files::write_managed_file(machine, TURN_FILE, b"")
}
