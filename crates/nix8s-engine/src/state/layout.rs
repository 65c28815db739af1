//! Paths in the state directory, made from validated names.

use nix8s_core::model::MachineName;

/// The event log.
pub const LOG: &str = "events.jsonl";
/// The history as of some position in the log: a cache.
pub const SNAPSHOT: &str = "snapshot.json";
/// The cluster as of the last observation, for `status`.
pub const OVERVIEW: &str = "overview.json";
/// The last observation of the machines and the API server.
pub const LAST_OBSERVATION: &str = "last-look.json";
/// Whether this is the state of real or of simulated machines.
pub const KIND: &str = "kind";
/// The simulated machines.
pub const WORLD: &str = "world.jsonl";
/// The configuration files of the machines that were added in a simulation.
pub const SIMULATED_MEMBERS: &str = "members";
/// The lock, with its owner.
pub const LOCK: &str = "lock";
/// The name of this state directory in the Lease that says who changes the cluster.
pub const ID: &str = "id";
/// This computer's copy of the shared record, as of the last exchange with the control planes.
pub const SHARED_RECORD: &str = "shared.json";
/// The lock file of commands that ask `nix8s run` to hand over the state directory's lock.
pub const HANDOVER: &str = "handover";
/// The health record, as of the end of the last run or the last check of the service.
pub const HEALTH: &str = "health.json";
/// The health problems that the service has reported, and whose end it has yet to report.
pub const REPORTED_PROBLEMS: &str = "reported-problems.json";
/// The result of this computer's latest attempt to make a backup.
pub const BACKUP_ATTEMPT: &str = "backup-attempt.json";
/// The record of the newest backup that was made from this computer.
pub const BACKUP: &str = "backup.json";
/// Machines that Terraform or Lima created.
pub const CREATED_MACHINES: &str = "created.json";
/// The addresses that machines reported when they booted over the network.
pub const REPORTED_ADDRESSES: &str = "reported-addresses.json";
/// Terraform's working directory: the generated files, and the Terraform state, unless the state is stored elsewhere.
pub const TERRAFORM: &str = "terraform";
/// The README that explains Terraform's working directory.
pub const TERRAFORM_README: &str = "terraform/README";
/// The file that describes machines to Terraform.
pub const TERRAFORM_FILE: &str = "terraform/main.tf.json";
/// The saved Terraform plan.
pub const TERRAFORM_PLAN: &str = "terraform/plan";
/// The branch and the commit that `nix8s run --branch` uses.
pub const GIT: &str = "git.json";
/// When a loop last observed the cluster (`nix8s run`).
pub const HEARTBEAT: &str = "heartbeat.json";
/// Written when a user creates a marker: a paused loop then observes the cluster at once.
pub const WAKE: &str = "wake";
/// Written when a user requests something while a loop has the lock: the loop starts again.
pub const WAKE_FOR_REQUEST: &str = "wake-asked";
/// Requests of users while another process has the lock, one file each.
pub const REQUESTS: &str = "asked";
/// An admin kubeconfig that works from this computer.
pub const KUBECONFIG: &str = "k8s/kubeconfig";
/// The host keys of machines: those that nix8s generated, and those that the user accepted.
pub const KNOWN_HOSTS: &str = "known_hosts";
/// The host keys that are in the configuration, one file for each machine.
pub const HOST_KEYS: &str = "host-keys";
/// The programs that give OpenSSH the passwords of machines.
pub const PASSWORDS: &str = "passwords";
/// When the cluster was initialised.
pub const INITIALIZED: &str = "k8s/initialized";
/// The machine that initialised the cluster.
pub const FIRST_SERVER: &str = "k8s/first-server";
/// Members, one file each.
pub const MEMBERS: &str = "k8s/members";
/// One directory for each machine.
pub const NODES: &str = "nodes";
/// The status of users' own reconcilers, one file each.
pub const RECONCILERS: &str = "reconcilers";
/// Local child processes that would keep running if nix8s were killed, one file each.
pub const RUNNING: &str = "running";
/// Systems that failed their health checks.
pub const BAD_SYSTEMS: &str = "bad-systems.json";

/// The index of the evaluated systems: a cache.
pub const EVALUATED: &str = "evaluated.json";
/// The recent evaluations, with one file for each machine: a cache.
pub const EVALUATIONS: &str = "evaluations";
/// The NixOS release that each machine was installed with.
pub const RELEASES: &str = "releases.json";
/// The generated flakes, each in a directory that is named by its digest.
pub const FLAKES: &str = "flakes";
/// The only generated flake of earlier releases.
pub const FLAKE: &str = "flake";

/// The status of a user's own reconciler.
pub fn reconciler_status_path(name: &str) -> String {
    format!("{RECONCILERS}/{name}.json")
}

/// The recent evaluations of a machine.
pub fn evaluations_path(machine: &MachineName) -> String {
    format!("{EVALUATIONS}/{machine}.json")
}

/// The record of a running child process.
pub fn running_process_path(process: i32) -> String {
    format!("{RUNNING}/{process}")
}

/// The desired state of a machine.
pub fn desired_state_path(machine: &MachineName) -> String {
    format!("desired/{machine}.json")
}

/// The file of one user request. The names sort by time.
pub fn request_path(name: &str) -> String {
    format!("{REQUESTS}/{name}.json")
}

/// A machine's directory.
pub fn node_directory(machine: &MachineName) -> String {
    format!("{NODES}/{machine}")
}

/// The last configuration of a machine: how to reach it when it has left the configuration.
pub fn config_path(machine: &MachineName) -> String {
    format!("{NODES}/{machine}/config.json")
}

/// The log of a machine's last installation.
pub fn install_log_path(machine: &MachineName) -> String {
    format!("{NODES}/{machine}/install.log")
}

/// The last observation of a machine.
pub fn observation_path(machine: &MachineName) -> String {
    format!("{NODES}/{machine}/state.json")
}

/// The digest of a machine's desired state, written when the machine has reached it. Removing the file requests a
/// rebuild.
pub fn config_hash_path(machine: &MachineName) -> String {
    format!("{NODES}/{machine}/config-hash")
}

/// The DELETE marker, which requests a member's removal and then stays as the member's tombstone.
pub fn delete_marker_path(machine: &MachineName) -> String {
    format!("{NODES}/{machine}/DELETE")
}

/// The UNDELETE marker, which withdraws a DELETE marker.
pub fn undelete_marker_path(machine: &MachineName) -> String {
    format!("{NODES}/{machine}/UNDELETE")
}

/// The file that records a machine's membership.
pub fn member_path(machine: &MachineName) -> String {
    format!("{MEMBERS}/{machine}")
}

/// A file with the state of a platform.
pub fn platform_path(name: &str, file: &str) -> String {
    format!("{name}/{file}")
}

/// The summary of a run.
pub fn run_summary_path(id: &str) -> String {
    format!("runs/{id}.json")
}
