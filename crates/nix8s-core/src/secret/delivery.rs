//! The files with secrets that each machine gets, and their content.
//!
//! The NixOS modules read the files at these paths: k3s's `tokenFile`, sshd's host key, and a file of authorized keys that adds to
//! the keys in the configuration.

use std::collections::BTreeMap;

use super::ClusterSecrets;
use super::PublicKeys;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::Role;
use crate::model::Unlock;
use crate::secret::Secret;
use crate::value::redacted::Redacted;

/// The directory for secrets on a machine, without the leading slash.
pub const SECRETS_DIR: &str = "var/lib/nix8s/secrets";

/// A machine's SSH host key; the public key has the suffix `.pub`.
pub const HOST_KEY: &str = "etc/ssh/ssh_host_ed25519_key";

/// The key of the SSH server in the initrd; the public key has the suffix `.pub`.
pub const INITRD_KEY: &str = "var/lib/nix8s/secrets/initrd-key";

/// Public keys, one per line, that may log in as the user that nix8s deploys with.
pub const AUTHORIZED_KEYS: &str = "etc/ssh/nix8s_authorized_keys";

/// The file in which an installer that was booted with kexec looks for keys, in addition to root's
/// `authorized_keys` (nixos-images, `kexec-run.sh`). It ignores [`AUTHORIZED_KEYS`].
pub const INSTALLER_KEYS: &str = "root/.ssh/authorized_keys2";

/// A file that a program needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct File {
    /// The file's content, which is redacted because it may be a secret.
    pub text: Redacted,
    /// The file's permissions on this computer, which copying programs preserve. Other users cannot access the file in any
    /// case. On a machine, only the owner can read the file.
    pub mode: u32,
}

impl File {
    /// A file that only its owner can read: 0600.
    pub fn private(text: impl Into<Redacted>) -> Self {
        Self { text: text.into(), mode: 0o600 }
    }

    /// A file that every user can read: 0644.
    pub fn public(text: impl Into<Redacted>) -> Self {
        Self { text: text.into(), mode: 0o644 }
    }
}

/// The files of a machine, by path without the leading slash. They belong to root.
///
/// # Errors
/// If a secret that the machine needs does not exist: a machine gets all of its files or none.
pub fn collect_files(
    cluster: &Cluster,
    machine: &Machine,
    kept: &ClusterSecrets,
    publics: &PublicKeys,
) -> Result<BTreeMap<String, File>, Secret> {
    let text = |secret: Secret| match kept.values.get(&secret) {
        Some(value) => Ok(value.text.clone()),
        None => Err(secret),
    };
    let public = |secret: Secret| publics.get(&secret).ok_or(secret);
    let mut files = BTreeMap::new();
    if !cluster.keeps_host_key(machine) {
        let host_key = Secret::HostKey(machine.name.clone());
        files.insert(HOST_KEY.to_owned(), File::private(text(host_key.clone())?));
        let public = format!("{} {}\n", public(host_key)?.now, machine.name);
        files.insert(format!("{HOST_KEY}.pub"), File::public(public));
    }
    if machine.unlock_method() == Some(&Unlock::Ssh) {
        let key = Secret::InitrdKey(machine.name.clone());
        files.insert(INITRD_KEY.to_owned(), File::private(text(key.clone())?));
        files.insert(format!("{INITRD_KEY}.pub"), File::public(format!("{}\n", public(key)?.now)));
    }
    let deploy = public(Secret::DeployKey)?.all().map(|key| format!("{key} nix8s-{}\n", cluster.name));
    let users = cluster.secrets.ssh_pub_key.iter().map(|key| format!("{}\n", key.trim()));
    files.insert(AUTHORIZED_KEYS.to_owned(), File::public(deploy.chain(users).collect::<String>()));
    for secret in list_needed_tokens(cluster, machine) {
        files.insert(format!("{SECRETS_DIR}/{secret}"), File::private(text(secret)?));
    }
    Ok(files)
}

/// The tokens that a machine needs: a worker must not be able to join as a control plane.
fn list_needed_tokens(cluster: &Cluster, machine: &Machine) -> Vec<Secret> {
    if !cluster.distribution.row().has_tokens {
        return Vec::new();
    }
    match machine.role {
        Role::ControlPlane => vec![Secret::Token, Secret::AgentToken],
        Role::Worker => vec![Secret::AgentToken],
        Role::None => Vec::new(),
    }
}

/// Whether a machine has a file that contains this secret, or its public key.
pub fn has_secret(cluster: &Cluster, machine: &Machine, secret: &Secret) -> bool {
    match secret {
        Secret::DeployKey => true,
        Secret::RecoveryKey(_) => false,
        Secret::InitrdKey(name) => *name == machine.name && machine.unlock_method() == Some(&Unlock::Ssh),
        Secret::HostKey(name) => *name == machine.name && !cluster.keeps_host_key(machine),
        Secret::Token | Secret::AgentToken => list_needed_tokens(cluster, machine).contains(secret),
    }
}

/// The keys to log in with: the deploy key, and the previous deploy key while some machines may accept only that key.
pub fn list_login_keys(kept: &ClusterSecrets) -> Vec<Redacted> {
    let value = kept.values.get(&Secret::DeployKey);
    value.into_iter().flat_map(|value| [Some(value.text.clone()), value.before.clone()]).flatten().collect()
}
