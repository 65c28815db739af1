//! The commands of a CA rotation that differ between the distributions.

use super::Command;
use super::SHORT_TIMEOUT;
use super::backup::build_kubectl_argv;
use super::k0s;
use super::k3s;
use super::kubeadm;
use crate::model::Distribution;
use crate::model::Machine;
use crate::secret::authority::Goal;

/// Prints the certificates of the CAs that a machine trusts.
pub fn print_trusted(machine: &Machine, distribution: Distribution) -> Command {
    match distribution {
        Distribution::K3s => k3s::print_authorities(machine),
        Distribution::Kubeadm => kubeadm::print_authorities(machine),
        Distribution::K0s => k0s::print_authorities(machine),
    }
}

/// Creates the next CAs. If the distribution has a [`staging_file`], the command prints the content of that file.
pub fn create_next(machine: &Machine, distribution: Distribution, goal: Goal) -> Command {
    match distribution {
        Distribution::K3s => k3s::change_authorities(machine, goal),
        Distribution::Kubeadm => kubeadm::create_next_authorities(machine, goal),
        Distribution::K0s => k0s::create_authorities(machine),
    }
}

/// The file in which the next CAs wait on each control plane. k3s distributes them through its datastore instead.
pub fn staging_file(distribution: Distribution) -> Option<&'static str> {
    match distribution {
        Distribution::K3s => None,
        Distribution::Kubeadm => Some(kubeadm::NEXT_AUTHORITIES),
        Distribution::K0s => Some(k0s::NEXT_AUTHORITIES),
    }
}

/// The script of [`print_staged`].
pub const PRINT_IF_PRESENT: &str = r#"[ ! -e "$0" ] || cat "$0""#;

/// Prints the [`staging_file`], or nothing if no CAs are staged.
pub fn print_staged(machine: &Machine, file: &str) -> Command {
    Command::on_machine(machine, ["sh", "-c", PRINT_IF_PRESENT, file], SHORT_TIMEOUT)
}

/// Deletes the [`staging_file`].
pub fn delete_staged(machine: &Machine, file: &str) -> Command {
    Command::on_machine(machine, ["rm", "-f", file], SHORT_TIMEOUT)
}

/// Restarts the pod network, DNS and kube-proxy of k0s, which read the CA only once.
pub fn restart_system_pods(via: &Machine) -> Command {
    let words = ["--namespace=kube-system", "rollout", "restart", "daemonsets,deployments"];
    Command::on_machine(via, build_kubectl_argv(Distribution::K0s, &words), SHORT_TIMEOUT)
}
