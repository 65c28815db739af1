//! The secrets of a cluster: which exist, how they are stored, and which machine gets which. Values are
//! passed as [`Redacted`](crate::value::redacted::Redacted).

pub mod authority;
pub mod backup;
pub mod delivery;
pub mod document;
pub mod first_boot;
pub mod known_hosts;
mod name;
pub mod procedure;
pub mod rotation_plan;
pub mod store;
pub mod user_files;

use std::collections::BTreeSet;
use std::sync::Arc;

pub use name::Secret;
pub use name::UnknownSecretName;
pub use store::ClusterSecrets;
pub use store::FormerToken;
pub use store::PublicKeyHistory;
pub use store::PublicKeys;
pub use store::Value;

use crate::model::Cluster;
use crate::model::Machine;
use crate::model::Unlock;

/// The secrets that a cluster needs.
pub fn list_wanted(cluster: &Cluster) -> BTreeSet<Secret> {
    iter_wanted(cluster).collect()
}

/// The secrets that a cluster needs, without collecting them.
pub(crate) fn iter_wanted(cluster: &Cluster) -> impl Iterator<Item = Secret> {
    let tokens = cluster.distribution.row().has_tokens;
    let tokens = tokens.then_some([Secret::Token, Secret::AgentToken]).into_iter().flatten();
    let needs_key = |machine: &&Arc<Machine>| !machine.skip && !cluster.keeps_host_key(machine);
    let keys = cluster.machines.values().filter(needs_key).map(|m| Secret::HostKey(m.name.clone()));
    let unlocking = cluster.machines.values().filter(|machine| !machine.skip).flat_map(|machine| {
        let recovery = machine.unlock_method().map(|_| Secret::RecoveryKey(machine.name.clone()));
        let initrd =
            (machine.unlock_method() == Some(&Unlock::Ssh)).then(|| Secret::InitrdKey(machine.name.clone()));
        recovery.into_iter().chain(initrd)
    });
    tokens.chain([Secret::DeployKey]).chain(keys).chain(unlocking)
}

/// Formats a private key as ssh-keygen does. OpenSSH rejects other line endings and a missing final newline, and an SSH server
/// with such a host key refuses every connection.
pub fn normalize_private_key(written: &str) -> String {
    let lines = written.trim_start_matches('\u{feff}').split(['\r', '\n']).map(str::trim);
    lines.filter(|line| !line.is_empty()).map(|line| format!("{line}\n")).collect()
}

/// Whether a secret is a key pair, not a token.
pub fn is_key(secret: &Secret) -> bool {
    match secret {
        Secret::Token | Secret::AgentToken | Secret::RecoveryKey(_) => false,
        Secret::DeployKey | Secret::HostKey(_) | Secret::InitrdKey(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_the_same_however_it_was_saved() {
        let key = "-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n";
        let windows = format!("\u{feff}{}", key.replace('\n', "\r\n"));
        let indented = key.replace('\n', "\n  ");
        for saved in
            [key, key.trim_end(), &windows, &indented, &key.replace('\n', "\r"), &format!("\n{key}\n")]
        {
            assert_eq!(normalize_private_key(saved), key, "{saved:?}");
        }
    }
}
