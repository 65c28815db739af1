//! Kubernetes operations on the machine itself: running health checks, leaving the cluster, and querying etcd.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::io::Write;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::Ipv6Addr;
use std::net::SocketAddr;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix8s_core::model::Distribution;
use nix8s_core::model::HttpGate;
use nix8s_core::state::observed::Cleanup;
use nix8s_core::tool;
use nix8s_core::tool::on_node;
use nix8s_core::tool::on_node::HealthCheckResults;
use nix8s_core::tool::on_node::SwitchCheck;
use serde::Deserialize;

use super::activation;
use super::failed;
use super::kubeadm;
use super::machine::Machine;
use crate::error::ErrorKind;
use crate::error::NodeError;

/// The health checks that the machine runs itself.
#[derive(Debug, Deserialize)]
pub struct HealthCheckRequest {
    units: Vec<String>,
    http: Vec<HttpGate>,
    #[serde(default)]
    kubelet: bool,
    /// Whether and how to check the last switch.
    #[serde(default)]
    switch: Option<SwitchCheck>,
}

/// The units that can contain a worker's kubelet, including the units of adopted machines.
const KUBELET_UNITS: [&str; 5] = ["k3s", "k3s-agent", "kubelet", "k0s", "k0sworker"];

/// Prints each failed health check, with its message.
pub fn print_failed_health_checks(machine: &Machine, asked: &HealthCheckRequest) -> Result<(), NodeError> {
    if asked.switch.as_ref().is_some_and(|check| check.accept) {
        return activation::forget_switch(machine);
    }
    let (mut failed, warnings) = run_checks_of_system(&machine.resolve_path(CHECKS));
    if asked.kubelet
        && !capture_output(Command::new("systemctl").arg("is-active").args(KUBELET_UNITS))
            .lines()
            .any(|state| state == "active")
    {
        failed.insert("kubelet".to_owned(), "its service is not running".to_owned());
    }
    for unit in &asked.units {
        let state = capture_output(Command::new("systemctl").args(["is-active", "--", unit]));
        if state != "active" {
            failed.insert(unit.clone(), state);
        }
    }
    for HttpGate { url, expect } in &asked.http {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--max-time", "10", "--output", "/dev/null"]);
        // The URL may contain a password, so it is passed on stdin and not as an argument. It is short enough for the buffer of a
        // pipe.
        let settings = std::io::pipe().and_then(|(reader, mut writer)| {
            writeln!(writer, "url = {}", nix8s_core::tool::curl::quote_value(url)).map(|()| reader)
        });
        let settings =
            settings.map_err(|error| crate::failed("could not create a pipe for curl").because(error))?;
        let status =
            capture_output(curl.args(["--write-out", "%{http_code}", "--config", "-"]).stdin(settings));
        if status != expect.to_string() {
            failed.insert(url.clone(), format!("it returned {status} instead of {expect}"));
        }
    }
    let mut results = HealthCheckResults { failed, warnings, ..HealthCheckResults::default() };
    if let Some(check) = &asked.switch {
        activation::check_last_switch(machine, check, &mut results)?;
    }
    println!("{}", serde_json::to_string(&results).expect("plain data"));
    Ok(())
}

/// The directory of the programs with which a system checks its own settings (`nix8s.healthChecks`).
const CHECKS: &str = "/etc/nix8s/checks";

/// Runs the programs in a directory. Returns the name of each program that has failed, with the last line of its output, and the
/// warnings of the others.
fn run_checks_of_system(directory: &Path) -> (BTreeMap<String, String>, Vec<String>) {
    let mut warnings = Vec::new();
    let run_check = |entry: fs::DirEntry| {
        let cause = match Command::new(entry.path()).output() {
            Ok(output) if output.status.success() => {
                let text = String::from_utf8_lossy(&output.stdout);
                warnings.extend(text.lines().filter(|line| line.starts_with("warning: ")).map(str::to_owned));
                return None;
            }
            Ok(output) => {
                let output = if output.stdout.is_empty() { output.stderr } else { output.stdout };
                String::from_utf8_lossy(&output).lines().last().unwrap_or("the check has failed").to_owned()
            }
            Err(error) => format!("the check could not start: {error}"),
        };
        Some((entry.file_name().to_string_lossy().into_owned(), cause))
    };
    let failed = fs::read_dir(directory).into_iter().flatten().flatten().filter_map(run_check).collect();
    (failed, warnings)
}

fn capture_output(command: &mut Command) -> String {
    match command.output() {
        Ok(output) => {
            let stdout = String::from_utf8_lossy(&output.stdout).trim().to_owned();
            let complaint = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            if stdout.is_empty() { complaint } else { stdout }
        }
        Err(error) => format!("an error, because the check could not start: {error}"),
    }
}

/// The systemd drop-in that prevents k3s from restarting. k3s exits when its member is removed from etcd, and systemd would
/// restart it five seconds later. k3s would then join as a new member, which is dead as soon as the machine is cleaned. The file
/// is in memory, so it is gone after a reboot.
const NO_RESTART_DROP_IN: &str = "/run/systemd/system/k3s.service.d/nix8s-leaves.conf";

/// Prevents k3s from restarting automatically.
pub fn prevent_k3s_restart(machine: &Machine) -> Result<(), NodeError> {
    let cannot = |error| failed(format!("could not write {NO_RESTART_DROP_IN}")).because(error);
    machine.write(NO_RESTART_DROP_IN, b"[Service]\nRestart=no\n").map_err(cannot)?;
    machine.run(&["systemctl", "daemon-reload"])?;
    // systemd still carries out a restart that it has planned already.
    if capture_output(Command::new("systemctl").args(["is-active", "k3s.service"])) == "activating" {
        machine.run(&["systemctl", "stop", "k3s.service"])?;
    }
    Ok(())
}

/// Allows k3s to restart automatically, and starts k3s if it has exited. A machine that gets new membership data stays in the
/// cluster. Until then, its probe reports no membership data.
pub fn allow_k3s_restart(machine: &Machine) -> Result<(), NodeError> {
    match fs::remove_file(machine.resolve_path(NO_RESTART_DROP_IN)) {
        Ok(()) => {
            machine.run(&["systemctl", "daemon-reload"])?;
            machine.run(&["systemctl", "start", "--no-block", "k3s.service"])
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(failed(format!("could not remove {NO_RESTART_DROP_IN}")).because(error)),
    }
}

/// Removes the certificates of k3s, which creates new certificates when it starts. k3s is started even if the removal fails.
pub fn renew_k3s_certificates(machine: &Machine) -> Result<(), NodeError> {
    machine.run(&["systemctl", "stop", "k3s.service"])?;
    let rotated = machine.run(&["k3s", "certificate", "rotate"]);
    machine.run(&["systemctl", "start", "k3s.service"])?;
    rotated
}

const K3S_AGENT: &str = "/var/lib/rancher/k3s/agent";

/// The files that k3s leaves behind. Data of workloads is in other directories, and stays.
const K3S_LEFTOVERS: [&str; 7] = [
    NO_RESTART_DROP_IN,
    K3S_AGENT,
    "/var/lib/rancher/k3s/server",
    "/etc/rancher/node",
    "/etc/rancher/k3s/k3s.yaml",
    "/var/lib/nix8s/k3s.yaml",
    "/var/lib/cni",
];

/// Files that `kubeadm reset` does not remove, according to its own message, the record of the applied settings, and the files of an unfinished rotation of authorities.
const KUBEADM_LEFTOVERS: [&str; 5] = [
    CNI_CONFIG_DIRECTORY,
    "/var/lib/cni",
    "/var/lib/nix8s/kubeadm",
    tool::kubeadm::NEXT_AUTHORITIES,
    tool::kubeadm::FORMER_AUTHORITY,
];

/// The directory of CNI configurations, which is emptied instead of removed. containerd watches it: 2.x exits when the directory
/// is removed, and 1.7 does not notice networks in a recreated directory (internal/cri/server/cni_conf_syncer.go).
const CNI_CONFIG_DIRECTORY: &str = "/etc/cni/net.d";

/// Stops the distribution and removes its state.
pub fn clean_distribution(machine: &Machine, distribution: Distribution) -> Result<(), NodeError> {
    remove_state(machine, distribution, &[])
}

/// Like [`clean_distribution`], but keeps k3s's container images, because their registry may run in the cluster that is being restored.
pub fn clean_for_rejoining(machine: &Machine, distribution: Distribution) -> Result<(), NodeError> {
    remove_state(machine, distribution, &["containerd", "images"])
}

fn remove_state(
    machine: &Machine,
    distribution: Distribution,
    kept_of_agent: &[&str],
) -> Result<(), NodeError> {
    let (stops, leaves): (&[&[&str]], &[&str]) = match distribution {
        // Without its role the unit does not start again; k3s's own script stops the processes that it left running.
        Distribution::K3s => (&[&["systemctl", "stop", "k3s.service"], &["k3s-killall.sh"]], &K3S_LEFTOVERS),
        // A kubelet that still works is needed for the reset.
        Distribution::Kubeadm => {
            kubeadm::ensure_not_running(machine)?;
            (
                &[&["systemctl", "stop", "kubelet.service"], &["kubeadm", "reset", "--force"]],
                &KUBEADM_LEFTOVERS,
            )
        }
        // `nix8s-clean-k0s` is part of the machine's system, and also removes all state. `k0s reset` does not work on NixOS: it
        // deletes system users, tries to remove a read-only unit, and leaves etcd's data behind if the data is on its own disk
        // (k0s, pkg/cleanup).
        Distribution::K0s => (&[&["nix8s-clean-k0s"]], &[tool::k0s::NEXT_AUTHORITIES]),
    };
    let mut wrong = Vec::new();
    for argv in stops {
        let ended = if argv[0] == "kubeadm" { kubeadm::run(machine, argv) } else { machine.run(argv) };
        if let Err(error) = ended {
            wrong.push(error.to_string());
        }
    }
    if !wrong.is_empty() {
        return Err(failed(format!("nothing was removed: {}", wrong.join("; "))));
    }
    // The bridge has an address from the pod CIDR of the former Node, and the next Node may get another CIDR
    // (flannel-io/flannel#820).
    if distribution == Distribution::Kubeadm && machine.resolve_path("/sys/class/net/cni0").exists() {
        machine.run(&["ip", "link", "delete", "cni0"])?;
    }
    let of_network =
        if kept_of_agent.is_empty() { list_network_leftovers(machine, distribution) } else { Vec::new() };
    for path in of_network.iter().chain(leaves) {
        let at = machine.resolve_path(path);
        let removed = match at.is_dir() {
            true if *path == CNI_CONFIG_DIRECTORY => empty_directory(&at, &[]),
            true if *path == K3S_AGENT && !kept_of_agent.is_empty() => empty_directory(&at, kept_of_agent),
            true => remove_directory(&at),
            false => fs::remove_file(&at),
        };
        match removed {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                return Err(failed(format!("could not remove {path}")).because(error));
            }
            Ok(()) if path == &NO_RESTART_DROP_IN => machine.run(&["systemctl", "daemon-reload"])?,
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

/// The state of the pod network, which the machine's next cluster would take for its own. Other programs of the machine may use the
/// same directories, so each directory is listed only if the cluster has used it.
fn list_network_leftovers(machine: &Machine, distribution: Distribution) -> Vec<&'static str> {
    let mut paths = Vec::new();
    let mut networks =
        fs::read_dir(machine.resolve_path(CNI_CONFIG_DIRECTORY)).into_iter().flatten().flatten();
    if networks.any(|file| file.file_name().to_string_lossy().contains("kube-ovn")) {
        // The databases of Kube-OVN: in Cozystack, and with the chart's defaults.
        paths.extend(["/var/lib/ovn", "/var/lib/openvswitch", "/etc/origin/ovn", "/etc/origin/openvswitch"]);
    }
    // The built-in flannel has a directory of its own.
    let agent = machine.resolve_path(K3S_AGENT);
    if distribution == Distribution::K3s
        && agent.join("etc/containerd").exists()
        && !agent.join("etc/flannel").exists()
    {
        paths.push(CNI_CONFIG_DIRECTORY);
    }
    paths
}

/// Removes a directory. A disk that is mounted in it, such as etcd's own, stays mounted and is emptied.
fn remove_directory(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy => empty_directory(directory, &[]),
        removed => removed,
    }
}

/// Removes the content of a directory, except for the entries with these names.
fn empty_directory(directory: &Path, kept: &[&str]) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            _ if kept.iter().any(|name| entry.file_name() == *name) => {}
            true => remove_directory(&entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}

/// Runs etcdctl with the certificates that kubeadm created for health checks.
pub fn run_etcdctl(machine: &Machine, arguments: &[String]) -> Result<(), NodeError> {
    let script = format!("{}{ETCDCTL}", on_node::ETCD_SCRIPT);
    let root = machine.resolve_path("/").display().to_string();
    let mut argv = vec!["sh", "-c", &script, "etcdctl", &root];
    argv.extend(arguments.iter().map(String::as_str));
    match machine.run_with_stdout(&argv)? {
        0 => Ok(()),
        ETCD_UNAVAILABLE => Err(failed("etcd does not answer on this machine")),
        status => Err(failed(format!("etcdctl exited with status {status}"))),
    }
}

/// A script that runs etcdctl with all arguments but the first, which is the machine's root directory. It exits with [`ETCD_UNAVAILABLE`] if
/// no etcd answers.
const ETCDCTL: &str = r#"
etcd_find "$1" || exit 69
shift
etcd_ctl "$@""#;

/// EX_UNAVAILABLE of sysexits(3), which etcdctl does not use.
const ETCD_UNAVAILABLE: i32 = 69;

/// The client ports of etcd. k3s serves HTTP on the second one.
const ETCD_PORTS: [u16; 2] = [2379, 2382];

/// Whether etcd may be running. This needs no certificate, because an expired one must not make etcd look stopped.
fn is_etcd_listening() -> bool {
    let hosts = [IpAddr::from(Ipv4Addr::LOCALHOST), IpAddr::from(Ipv6Addr::LOCALHOST)];
    let mut addresses = hosts.into_iter().flat_map(|host| ETCD_PORTS.map(|port| SocketAddr::new(host, port)));
    addresses.any(|address| match TcpStream::connect_timeout(&address, Duration::from_secs(3)) {
        Ok(_) => true,
        Err(error) => error.kind() == io::ErrorKind::TimedOut,
    })
}

/// Refuses to go on while this machine runs as an etcd member, whatever the plan says.
pub fn ensure_has_left_etcd(machine: &Machine, cleanup: Cleanup) -> Result<(), NodeError> {
    let probe = machine.probe()?;
    if probe.refuses_cleanup(cleanup) {
        return Err(NodeError::new(
            ErrorKind::Refused,
            "this machine is still an etcd member, so nothing was deleted",
        ));
    }
    // A removed member exits. An etcd that listens without answering is starting, or is waiting for a quorum.
    if cleanup == Cleanup::Removal
        && probe.datastore
        && !probe.sqlite
        && probe.etcd.is_none()
        && is_etcd_listening()
    {
        return Err(failed(
            "etcd is running on this machine and does not say whether it is still a member, so nothing was deleted; \
             check that the machine can reach the other control planes, and that its certificates are valid",
        ));
    }
    Ok(())
}
