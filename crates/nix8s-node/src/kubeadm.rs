//! Runs kubeadm on this machine to completion, even if the ssh connection breaks.
//!
//! kubeadm runs in a systemd unit, of which only one instance can exist: nothing would complete a half-built control plane, and
//! two processes that change the same files would damage them. kubeadm's output goes to the journal, and is printed from there.
//! `--pipe` of systemd-run is not used: the pipe breaks with the connection, and a Go program dies when it cannot write its
//! output, even if SIGPIPE is ignored.

pub mod etcd;
pub mod keys;

use std::collections::BTreeSet;
use std::fs;
use std::io;

use nix8s_core::model::StorePath;
use nix8s_core::tool::kubeadm;
use nix8s_core::tool::kubeadm::BUSY;
use nix8s_core::tool::kubeadm::UNIT;

use super::failed;
use super::machine;
use super::machine::Machine;
use super::switch::find_own_program;
use crate::error::NodeError;

/// Runs kubeadm with these arguments. The binary comes from the system `of`, or else from the running system.
pub fn run_kubeadm(machine: &Machine, of: Option<&StorePath>, arguments: &[String]) -> Result<(), NodeError> {
    ensure_not_running(machine)?;
    match arguments {
        [verb, ..] if verb == "init" => {
            let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
            return init_cluster(machine, &arguments);
        }
        [verb, how, ..] if verb == "upgrade" && how == "apply" => etcd::prepare_upgrade(machine)?,
        _ => {}
    }
    let of =
        of.map(|system| machine.resolve_path(system.as_str()).join("sw/bin/kubeadm").display().to_string());
    let program = of.as_deref().unwrap_or("kubeadm");
    let ignored =
        arguments.first().filter(|verb| *verb == "upgrade").map(|_| build_ignored_checks_flag(machine));
    let arguments = arguments.iter().chain(&ignored).map(String::as_str);
    let argv: Vec<&str> = [program].into_iter().chain(arguments).collect();
    run(machine, &argv)
}

/// Runs kubeadm with these arguments, which initialise a cluster.
pub fn init_cluster(machine: &Machine, arguments: &[&str]) -> Result<(), NodeError> {
    run_in_unit(machine, "init", &[&["sh", "-c", etcd::INIT, "sh"], arguments].concat(), &[])
}

/// Builds the flag with the preflight checks that `kubeadm upgrade` should ignore: the checks that the join or init configuration
/// ignores. An upgrade repeats these checks, but reads neither file.
fn build_ignored_checks_flag(machine: &Machine) -> String {
    let texts = [JOIN_CONFIG, INIT]
        .into_iter()
        .filter_map(|path| fs::read_to_string(machine.resolve_path(path)).ok());
    let texts: Vec<String> = texts.collect();
    let documents = texts.iter().flat_map(|text| text.split("\n---\n"));
    let documents = documents.filter_map(|text| serde_json::from_str::<serde_json::Value>(text).ok());
    let mut errors: BTreeSet<String> = documents
        .filter_map(|document| document["nodeRegistration"]["ignorePreflightErrors"].as_array().cloned())
        .flatten()
        .filter_map(|error| error.as_str().map(str::to_owned))
        .collect();
    // The check `CreateJob` starts a pod, which cannot be scheduled if this node is drained and all other nodes are tainted
    // (kubeadm, phases/upgrade/health.go). kubeadm refuses other names next to `all`.
    if !errors.iter().any(|error| error.eq_ignore_ascii_case("all")) {
        errors.insert("CreateJob".to_owned());
    }
    format!("--ignore-preflight-errors={}", Vec::from_iter(errors).join(","))
}

/// The configuration for joining, from the machine's own system; it contains no secrets.
const JOIN_CONFIG: &str = "/etc/kubernetes/kubeadm-join.json";

/// The configuration for initialising the cluster: JSON documents.
const INIT: &str = "/etc/kubernetes/kubeadm.yaml";

/// The join configuration with its secrets. The file is in memory, so that it is gone after a reboot.
const JOIN_CONFIG_WITH_SECRETS: &str = "/run/nix8s/kubeadm-join.json";

/// Joins the cluster. The token is in a file that only root can read, for as long as joining takes. It appears in no process list
/// and in no unit.
pub fn join_cluster(machine: &Machine, arguments: &str) -> Result<(), NodeError> {
    ensure_not_running(machine)?;
    // kubeadm starts the kubelet, but not the container runtime. Runtimes other than containerd have another unit.
    machine.run_for_status(&["systemctl", "start", "containerd.service"])?;
    let base = fs::read_to_string(machine.resolve_path(JOIN_CONFIG)).ok();
    let arguments: Vec<&str> = arguments.lines().collect();
    let configuration = kubeadm::render_join_configuration(&arguments, base.as_deref())
        .map_err(|error| failed(error.to_string()))?;
    let cannot = |error| failed(format!("could not write {JOIN_CONFIG_WITH_SECRETS}")).because(error);
    machine.write(JOIN_CONFIG_WITH_SECRETS, configuration.as_bytes()).map_err(cannot)?;
    let at = machine.resolve_path(JOIN_CONFIG_WITH_SECRETS).display().to_string();
    // The unit removes the file in any case; if the unit could not start, we remove it.
    let removed = format!("--property=ExecStopPost=/bin/sh -c \"rm -f '{at}'\"");
    let joined = run_with_properties(machine, &["kubeadm", "join", "--config", &at], &[&removed]);
    match fs::remove_file(&at) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(failed(format!("could not remove {JOIN_CONFIG_WITH_SECRETS}")).because(error))
        }
        Ok(()) | Err(_) => joined,
    }
}

/// The script that renews the certificates, and restarts the programs that use them.
const RENEW_SCRIPT: &str = include_str!("kubeadm/renew.sh");

/// Renews the certificates of this control plane.
pub fn renew_certificates(machine: &Machine) -> Result<(), NodeError> {
    ensure_not_running(machine)?;
    run_in_unit(machine, "certs renew", &["sh", "-c", RENEW_SCRIPT, "sh", &find_own_program()?], &[])
}

/// Checks that kubeadm is not running. systemd also refuses to start a second instance of the unit.
pub fn ensure_not_running(machine: &Machine) -> Result<(), NodeError> {
    match machine.run_for_status(&["systemctl", "is-active", "--quiet", &format!("{UNIT}.service")])? {
        0 => Err(failed(BUSY)),
        _ => Ok(()),
    }
}

/// Runs kubeadm and waits until it exits.
pub fn run(machine: &Machine, argv: &[&str]) -> Result<(), NodeError> {
    run_with_properties(machine, argv, &[])
}

fn run_with_properties(machine: &Machine, argv: &[&str], properties: &[&str]) -> Result<(), NodeError> {
    let verb = argv.iter().skip(1).take_while(|word| !word.starts_with('-')).copied().collect::<Vec<_>>();
    run_in_unit(machine, &verb.join(" "), argv, properties)
}

fn run_in_unit(machine: &Machine, verb: &str, argv: &[&str], properties: &[&str]) -> Result<(), NodeError> {
    // A unit has systemd's own PATH, and kubeadm calls crictl, iptables, kubelet and more.
    let path = format!("--setenv=PATH={}", machine::build_search_path(std::env::var("PATH").ok().as_deref()));
    // During a CA rotation, the files that kubeadm writes need certificate chains. The unit adds them, even if the connection is
    // lost.
    let completes =
        format!("--property=ExecStopPost=\"{}\" on-node kubeadm-authorities complete", find_own_program()?);
    let proxies = list_proxy_options(std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()));
    let given = [path.as_str(), completes.as_str()].into_iter().chain(proxies.iter().map(String::as_str));
    let given: Vec<&str> = given.chain(properties.iter().copied()).collect();
    let (status, _) = machine.run_as_service(UNIT, &given, argv)?;
    if status == 0 {
        return Ok(());
    }
    let what = format!("kubeadm {verb} exited with status {status}");
    Err(failed(format!("{what}; `journalctl -u {UNIT}` on the machine has its full output")))
}

/// Lists the systemd-run options for the proxy variables, which kubeadm passes on to the control plane's pods. Only the names are
/// passed: every user of the machine can read the values in the NixOS configuration, but they need not be in a process list.
fn list_proxy_options(names: impl Iterator<Item = String>) -> Vec<String> {
    let is_proxy = |name: &String| name.to_lowercase().ends_with("_proxy");
    let mut all: Vec<String> = names.filter(is_proxy).map(|name| format!("--setenv={name}")).collect();
    all.sort();
    all
}
