//! The keys for Secrets on the control planes, and the check that every API server can read what any of them writes.

use nix8s_core::model::MachineName;
use nix8s_core::state::observed::SecretsKey;

use super::World;
use super::host::Host;

impl World {
    /// The key file of a host. A cluster that was created or restored with encryption has its key on all of its members.
    pub fn find_secrets_key(&self, host: &Host) -> Option<SecretsKey> {
        let etcd = self.common.etcd.as_ref().filter(|etcd| etcd.encrypts && host.kube.datastore.is_some());
        host.kube.secrets_key.clone().or(etcd.map(|_| SecretsKey { digest: String::new(), is_active: true }))
    }

    /// Whether the running system passes the key file to its API server.
    pub fn loads_secrets_key(&self, name: &MachineName) -> bool {
        self.running_system(name).is_some_and(|system| !system.lacks_encryption)
    }

    /// Writes every Secret again, through any of the API servers.
    pub fn rewrite_secrets(&mut self) {
        let keys = self.list_loaded_keys();
        if let Some((name, _)) = keys.iter().find(|(_, key)| !key.as_ref().is_some_and(|key| key.is_active)) {
            self.record_violation(
                "encryption",
                name,
                "the Secrets count as encrypted, but it writes plain text".to_owned(),
            );
        }
        if let Some(etcd) = &mut self.common_mut().etcd {
            etcd.encrypts = true;
        }
    }

    /// Checks that no API server writes with a key that another API server lacks.
    pub fn check_secrets_are_readable(&mut self) {
        let keys = self.list_loaded_keys();
        let Some(active) = keys.iter().find_map(|(_, key)| key.as_ref().filter(|key| key.is_active)) else {
            return;
        };
        if let Some((name, _)) =
            keys.iter().find(|(_, key)| key.as_ref().is_none_or(|key| key.digest != active.digest))
        {
            self.record_violation(
                "encryption",
                name,
                "it cannot read the Secrets that others write".to_owned(),
            );
        }
    }

    fn list_loaded_keys(&self) -> Vec<(MachineName, Option<SecretsKey>)> {
        let members = self
            .common
            .etcd
            .iter()
            .flat_map(|etcd| etcd.members.keys())
            .filter_map(|name| self.hosts.get(name));
        let serving = members.filter(|host| host.kube.datastore.is_some() && host.running().is_some());
        serving
            .map(|host| {
                (
                    host.name.clone(),
                    self.find_secrets_key(host).filter(|_| self.loads_secrets_key(&host.name)),
                )
            })
            .collect()
    }
}
