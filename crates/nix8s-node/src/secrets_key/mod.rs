//! Stages and activates the key with which this machine's API server encrypts Secrets.

mod file;

use std::fs;
use std::time::Duration;
use std::time::Instant;

use nix8s_core::model::Distribution;
use nix8s_core::model::StorePath;
use nix8s_core::tool::backup::build_kubectl_argv;
use nix8s_core::tool::kubeadm::ENCRYPTION_FILE;
use nix8s_core::tool::on_node::system::ENCRYPTION_SIGNS;
use nix8s_core::tool::on_node::system::K3S_UNIT;
use nix8s_core::tool::secrets_key::KeyAction;
use nix8s_core::tool::secrets_key::RELOAD_TIMEOUT;

use crate::backup::ScratchDirectory;
use crate::backup::find_encryption_config;
use crate::error::ErrorKind;
use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;
pub use file::K3S_FILE;
pub use file::KeyFile;

const RUNNING: &str = "/run/current-system";

pub fn carry_out(machine: &Machine, action: KeyAction, distribution: Distribution) -> Result<(), NodeError> {
    let file = KeyFile::read(machine, distribution)?;
    match (action, file) {
        (KeyAction::Print, file) => {
            print!("{}", file.map(|file| file.0).unwrap_or_default());
            Ok(())
        }
        (KeyAction::Install, _) => {
            let file = KeyFile(crate::read_stdin()?);
            // A member that has booted a system from before the encryption goes through the stages again.
            let is_behind = !is_file_in_use(machine, distribution) && machine.probe()?.datastore;
            if is_behind { file.stage() } else { file }.write(machine, distribution)
        }
        (KeyAction::Stage, Some(_)) if is_file_in_use(machine, distribution) => Ok(()),
        (KeyAction::Stage, file) => {
            ensure_no_other_keys(machine, distribution)?;
            file.map_or_else(|| KeyFile::generate(distribution), Ok)?.stage().write(machine, distribution)
        }
        (KeyAction::Check | KeyAction::Activate | KeyAction::Await, None) => {
            Err(failed("this machine has no key for Secrets"))
        }
        (KeyAction::Check, Some(file)) if file.is_active() => Ok(()),
        (KeyAction::Check, Some(file)) if !file.activate().is_active() => {
            Err(failed("the EncryptionConfiguration has no key")
                .hint("Finish the change that was begun with `k3s secrets-encrypt`."))
        }
        // Only an API server that watches an EncryptionConfiguration has this check.
        (KeyAction::Check, Some(_)) => {
            ask_api_server(machine, distribution, &["get", "--raw=/healthz/kms-providers"])
                .map(drop)
                .ok_or_else(|| {
                    failed("the API server is not running, or does not reload its EncryptionConfiguration")
                })
        }
        (KeyAction::Activate, Some(file)) => {
            // Every snapshot with an encrypted Secret must have the key.
            store_in_datastore(machine, distribution)?;
            file.activate().write(machine, distribution)?;
            store_in_datastore(machine, distribution)
        }
        (KeyAction::Await, Some(_)) => wait_for_encrypted_write(machine, distribution),
    }
}

/// Gives the first control plane of a kubeadm cluster an active key. An existing key is kept, because data may be encrypted with it.
pub fn create_for_kubeadm(machine: &Machine) -> Result<(), NodeError> {
    let file = KeyFile::read(machine, Distribution::Kubeadm)?;
    let file = file.map_or_else(|| KeyFile::generate(Distribution::Kubeadm), Ok)?;
    file.activate().write(machine, Distribution::Kubeadm)
}

/// Makes k3s copy its key file into its datastore, where backups and joining servers find it. By itself, k3s does so only when it
/// creates a cluster. A rotation without any new CA saves the present files (pkg/server/handlers/cert.go, defaultBootstrap).
pub fn store_in_datastore(machine: &Machine, distribution: Distribution) -> Result<(), NodeError> {
    if distribution != Distribution::K3s {
        return Ok(());
    }
    let empty = ScratchDirectory::new(machine, "/var/lib/nix8s/no-authorities")?;
    machine.run(&["k3s", "certificate", "rotate-ca", &format!("--path={}", empty.join("").display())])
}

/// Refuses a system from before the encryption, such as the target of a rollback.
pub fn ensure_system_reads_secrets(machine: &Machine, system: &StorePath) -> Result<(), NodeError> {
    if !is_enabled_in(machine, RUNNING) || is_enabled_in(machine, system.as_str()) {
        return Ok(());
    }
    let probe = machine.probe()?;
    if probe.datastore && probe.secrets_key.is_some_and(|key| key.is_active) {
        let message = format!(
            "{system} lacks `secrets.encryptionAtRest`, and could not read the cluster's encrypted Secrets"
        );
        return Err(NodeError::new(ErrorKind::Refused, message));
    }
    Ok(())
}

/// Whether the running system passes the key file to its API server.
pub fn is_enabled(machine: &Machine) -> bool {
    is_enabled_in(machine, RUNNING)
}

fn is_enabled_in(machine: &Machine, system: &str) -> bool {
    ENCRYPTION_SIGNS.iter().any(|(file, text)| has_text(machine, &format!("{system}{file}"), text))
}

fn has_text(machine: &Machine, path: &str, text: &str) -> bool {
    fs::read_to_string(machine.resolve_path(path)).is_ok_and(|content| content.contains(text))
}

/// With kubeadm, an earlier cluster may have left its file behind.
fn is_file_in_use(machine: &Machine, distribution: Distribution) -> bool {
    distribution == Distribution::K3s
        || find_encryption_config(machine, distribution).as_deref() == Some(ENCRYPTION_FILE)
}

/// A new key must not take the place of a key with which Secrets may have been written.
fn ensure_no_other_keys(machine: &Machine, distribution: Distribution) -> Result<(), NodeError> {
    let path = find_encryption_config(machine, distribution);
    let (message, hint) = if is_enabled(machine) {
        (
            "the API server encrypts Secrets, but its key file is missing",
            "Restart k3s, or with kubeadm take the file from a backup.",
        )
    } else if path.is_some()
        || has_text(machine, &format!("{RUNNING}{K3S_UNIT}"), "encryption-provider-config")
    {
        (
            "the API server already has an EncryptionConfiguration of yours",
            "Keep that file, and remove `secrets.encryptionAtRest`.",
        )
    } else {
        return Ok(());
    };
    Err(NodeError::new(ErrorKind::Refused, message).hint(hint))
}

fn wait_for_encrypted_write(machine: &Machine, distribution: Distribution) -> Result<(), NodeError> {
    const NAME: &str = "nix8s-encryption-test";
    let ask = |words: &[&str]| ask_api_server(machine, distribution, words);
    let count = || ask(&["get", "--raw=/metrics"]).map(|metrics| count_encrypted_writes(&metrics));
    let (begun, mut before) = (Instant::now(), count());
    while begun.elapsed() < RELOAD_TIMEOUT {
        ask(&["create", "secret", "generic", NAME]);
        ask(&["delete", "secret", NAME, "--wait=false"]);
        let after = count();
        if before.is_some() && after > before {
            return Ok(());
        }
        before = after;
        std::thread::sleep(Duration::from_secs(5));
    }
    Err(failed(format!("the API server has not encrypted the Secret kube-system/{NAME}"))
        .hint("Look for `encryption` in the API server's log."))
}

fn count_encrypted_writes(metrics: &str) -> f64 {
    let labels = [r#"status="OK""#, r#"transformation_type="to_storage""#, r#"transformer_prefix="k8s:enc:"#];
    let lines =
        metrics.lines().filter(|line| line.starts_with("apiserver_storage_transformation_operations_total{"));
    lines
        .filter(|line| labels.iter().all(|label| line.contains(label)))
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum()
}

/// Runs kubectl with this machine's own API server, and not with the one that has the virtual IP.
fn ask_api_server(machine: &Machine, distribution: Distribution, words: &[&str]) -> Option<String> {
    let own = [
        "--server=https://127.0.0.1:6443",
        "--tls-server-name=kubernetes",
        "--namespace=kube-system",
        "--request-timeout=15s",
    ];
    let argv = build_kubectl_argv(distribution, &[&own, words].concat());
    machine.capture_stdout(&argv.iter().map(String::as_str).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use nix8s_core::tool::on_node::system::FIND_TEXTS;

    use super::*;

    #[test]
    fn the_search_for_a_setting_tells_an_unreadable_file_from_a_missing_one() {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("unit"), "k3s server --flag").unwrap();
        let find = |pairs: &[&str]| {
            let mut sh = std::process::Command::new("sh");
            let output = sh.args(["-c", FIND_TEXTS, "sh"]).args(pairs).current_dir(&root).output().unwrap();
            output.status.success().then_some(!output.stdout.is_empty())
        };
        assert_eq!(find(&["missing", "--flag", "unit", "--flag"]), Some(true));
        assert_eq!(find(&["unit", "--other", "missing", "--flag"]), Some(false));
        assert_eq!(find(&[".", "--flag", "unit", "--other"]), None);
    }

    #[test]
    fn a_key_stays_the_same_and_once_active_forbids_a_system_without_it() {
        let root = tempfile::tempdir().unwrap();
        let (machine, k3s) = (Machine::new(root.path().to_owned()), Distribution::K3s);
        let stage = || {
            carry_out(&machine, KeyAction::Stage, k3s).unwrap();
            machine.probe().unwrap().secrets_key.unwrap()
        };
        let staged = stage();
        assert!(!staged.is_active && stage() == staged);
        machine.write("/var/lib/rancher/k3s/server/db/state.db", b"").unwrap();
        machine.write(&format!("{RUNNING}{K3S_UNIT}"), b"k3s server --secrets-encryption").unwrap();
        let may_go_back = || ensure_system_reads_secrets(&machine, &StorePath::new("/nix/store/old")).is_ok();
        assert!(may_go_back());
        KeyFile::read(&machine, k3s).unwrap().unwrap().activate().write(&machine, k3s).unwrap();
        assert!(stage().is_active && stage().digest == staged.digest && !may_go_back());
    }

    #[test]
    fn the_key_of_an_earlier_cluster_is_staged_again_and_the_users_own_keys_are_not_replaced() {
        let root = tempfile::tempdir().unwrap();
        let (machine, kubeadm) = (Machine::new(root.path().to_owned()), Distribution::Kubeadm);
        let create = || {
            create_for_kubeadm(&machine)
                .map(|()| KeyFile::read(&machine, kubeadm).unwrap().unwrap().0)
                .unwrap()
        };
        let earlier = create();
        assert_eq!(machine.probe().unwrap().secrets_key, None);
        carry_out(&machine, KeyAction::Stage, kubeadm).unwrap();
        assert!(!machine.probe().unwrap().secrets_key.unwrap().is_active && create() == earlier);
        machine
            .write(
                "/etc/kubernetes/manifests/kube-apiserver.yaml",
                b"- --encryption-provider-config=/etc/own",
            )
            .unwrap();
        assert!(carry_out(&machine, KeyAction::Stage, kubeadm).is_err());
    }
}
