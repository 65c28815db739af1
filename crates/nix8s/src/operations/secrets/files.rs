//! The files with secrets that an installation copies to a machine.

use std::collections::BTreeMap;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::Provisioner;
use nix8s_core::operator::convert::KEYS_DIRECTORY;
use nix8s_core::secret::Secret;
use nix8s_core::secret::delivery;
use nix8s_core::secret::delivery::File;
use nix8s_core::tool::on_node::report::PublicKey;
use nix8s_core::tool::secrets;
use nix8s_core::tool::unlock;
use nix8s_core::value::syntax::text::decode;
use nix8s_engine::port::Exec;

use crate::computer::real_time;
use crate::computer::user_file;
use crate::context::Cx;
use crate::context::systems;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Reads Lima's public SSH key. Whenever Lima starts a machine, it waits until it can log in with this key.
fn read_lima_key() -> Result<String, (PathBuf, std::io::Error)> {
    let home = || std::env::home_dir().unwrap_or_default().join(".lima");
    let directory =
        std::env::var_os("LIMA_HOME").filter(|value| !value.is_empty()).map_or_else(home, PathBuf::from);
    let path = directory.join("_config/user.pub");
    std::fs::read_to_string(&path).map_err(|error| (path, error))
}

/// Derives the public SSH key of a Machine resource if the operator runs this command, and returns an empty string otherwise. The
/// machine must stay reachable after its cluster, and with it the deploy key, is gone.
fn derive_resource_key(cx: &Cx<'_>, machine: &Machine) -> Result<String, CliError> {
    let Some(file) = machine
        .ssh
        .key_file
        .as_ref()
        .filter(|file| Path::new(file).starts_with(Path::new(".").join(KEYS_DIRECTORY)))
    else {
        return Ok(String::new());
    };
    let file = systems::require_project_directory(cx)?.join(file);
    let output = real_time::block_on(
        real_time::open_local_exec().run(&secrets::derive_public_key(&file.to_string_lossy())),
    )?;
    let public =
        output.ok().filter(|output| output.status == 0).map(|output| output.stdout).ok_or_else(|| {
            CliError::new(
                ErrorKind::Secrets,
                format!("the SSH key of {} is not a private key without a passphrase", machine.name),
            )
        })?;
    Ok(format!("{}\n", public.trim()))
}

/// Collects the files with secrets for a machine, and trusts the host key that the machine gets.
pub fn prepare_machine_files(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    machine: &Machine,
    installer_key: Option<&PublicKey>,
) -> Result<BTreeMap<String, File>, CliError> {
    let vault = vault::open_vault(cx, cluster)?;
    let all = vault.read()?.merge_secrets();
    let publics = vault.derive_public_keys(&all)?;
    let mut files = delivery::collect_files(cluster, machine, &all, &publics)
        .map_err(|missing| explain_missing(machine, &missing))?;
    let mut more = derive_resource_key(cx, machine)?;
    if machine.provisioner == Provisioner::Lima {
        more += &read_lima_key().map_err(|(path, error)| {
            CliError::new(
                ErrorKind::File,
                format!("could not read {}, the key that Lima logs in with", path.display()),
            )
            .because(error)
        })?;
    }
    let keys = files.entry(delivery::AUTHORIZED_KEYS.to_owned()).or_insert_with(|| File::public(""));
    keys.text = format!("{}{more}", keys.text.expose()).into();
    // The installer's key needs its own `known_hosts` line. Once the new key has a line, OpenSSH ignores the entries for the
    // address without a port, and prefers the new key's type to a known type.
    if let Some(key) = installer_key.filter(|_| !cluster.keeps_host_key(machine)) {
        vault.trust_installer_key(machine, key)?;
    }
    // From now on the machine may show its new key.
    vault.trust_host_keys(&publics, Some(&machine.name))?;
    Ok(files)
}

/// Collects the keys that open a machine's disks, and the key of its initrd.
pub fn collect_unlock_keys(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    machine: &Machine,
) -> Result<BTreeMap<String, File>, CliError> {
    let vault = vault::open_vault(cx, cluster)?;
    let all = vault.read()?.merge_secrets();
    let publics = vault.derive_public_keys(&all)?;
    let mut files = delivery::collect_files(cluster, machine, &all, &publics)
        .map_err(|missing| explain_missing(machine, &missing))?;
    files.retain(|path, _| path.starts_with(delivery::INITRD_KEY));
    if machine.unlock_method().is_some() {
        let recovery = Secret::RecoveryKey(machine.name.clone());
        let recovery = all.values.get(&recovery).ok_or_else(|| explain_missing(machine, &recovery))?;
        files.insert(unlock::RECOVERY_KEY.to_owned(), File::private(recovery.text.clone()));
    }
    // Only the first enrolment needs the passphrase, so a computer without the file can still reboot the machine.
    let project = systems::require_project_directory(cx)?;
    let path = machine.disk_key.as_ref().map(|file| user_file::resolve_in_project(&project, file));
    if let Some(bytes) = path.filter(|path| path.is_file()).and_then(|path| std::fs::read(path).ok()) {
        // A file in UTF-16 keeps its byte-order mark, which shows that its bytes are not the passphrase.
        let text = String::from_utf8(bytes.clone())
            .or_else(|_| decode(&bytes).map(|text| format!("\u{feff}{text}")));
        files.extend(text.map(|text| (unlock::PASSPHRASE.to_owned(), File::private(text))));
    }
    Ok(files)
}

fn explain_missing(machine: &Machine, missing: &Secret) -> CliError {
    CliError::new(
        ErrorKind::Secrets,
        format!("{} needs the secret {missing}, which does not exist", machine.name),
    )
    .hint("`nix8s secrets generate` creates it.")
}
