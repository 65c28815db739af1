//! The values of secrets. A value is only a version number, which begins at 0 and grows with each rotation.

use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::secret::Secret;
use nix8s_core::secret::delivery;
use nix8s_core::secret::store::SecretChangeError;
use nix8s_core::tool::secrets::UserValues;
use serde::Deserialize;
use serde::Serialize;

use super::World;

/// The versions of a secret in the project's secrets file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The current version.
    pub now: u32,
    /// The previous version, until the current version is delivered.
    pub before: Option<u32>,
}

/// The value of a secret's version, such as `token@2`.
pub fn render_value(secret: &Secret, version: u32) -> String {
    format!("{secret}@{version}")
}

/// The secrets whose values appear in a file or a request, in order.
pub fn find_values(text: &str) -> impl Iterator<Item = (Secret, u32)> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"@-/".contains(c));
    words
        .filter_map(|word| word.split_once('@'))
        .filter_map(|(secret, version)| Some((secret.parse().ok()?, version.parse().ok()?)))
}

impl World {
    /// Makes up a value for every secret that the configuration refers to.
    pub fn make_user_values(&self) -> UserValues {
        let names = self.fleet.secrets.references.iter();
        UserValues {
            secrets: names.map(|name| (name.clone(), format!("{name}@0").into())).collect(),
            salt: "".into(),
        }
    }

    /// The versions of a secret.
    pub fn versions_of(&self, secret: &Secret) -> Versions {
        self.common.rotated.get(&secret.to_string()).copied().unwrap_or_default()
    }

    /// The versions of a secret in a machine's files.
    pub fn read_secret_files(&self, name: &MachineName, secret: &Secret) -> BTreeSet<u32> {
        let written =
            self.hosts.get(name).and_then(|host| host.installed.as_ref()?.secrets.get(&secret.to_string()));
        written.cloned().unwrap_or_else(|| BTreeSet::from([self.versions_of(secret).now]))
    }

    /// The version of the k3s server token that a machine would start with.
    pub fn read_token_file(&self, name: &MachineName) -> u32 {
        self.read_secret_files(name, &Secret::Token).pop_last().unwrap_or_default()
    }

    /// Writes these versions of a secret into a machine's files.
    pub fn write_secret_files(&mut self, name: &MachineName, secret: &Secret, versions: BTreeSet<u32>) {
        if let Some(installed) = self.host_mut(name).and_then(|host| host.installed.as_mut()) {
            installed.secrets.insert(secret.to_string(), versions);
        }
    }

    /// The configured machines that need a secret.
    pub fn list_holders(&self, secret: &Secret) -> Vec<MachineName> {
        let holders = self
            .fleet
            .machines
            .values()
            .filter(|machine| !machine.skip && delivery::has_secret(&self.fleet, machine, secret));
        holders.map(|machine| machine.name.clone()).collect()
    }

    /// Gives a secret a new value, as `nix8s secrets rotate` does.
    ///
    /// # Errors
    /// If the secret does not exist, or its previous rotation is not delivered.
    pub fn rotate_secret(&mut self, secret: &Secret) -> Result<(), SecretChangeError> {
        if !self.common.secrets.contains(secret) {
            return Err(SecretChangeError::Missing);
        }
        let Versions { now, before: None } = self.versions_of(secret) else {
            return Err(SecretChangeError::NotDelivered);
        };
        for name in self.list_holders(secret) {
            self.write_secret_files(&name, secret, self.read_secret_files(&name, secret));
        }
        self.common_mut().rotated.insert(secret.to_string(), Versions { now: now + 1, before: Some(now) });
        Ok(())
    }

    /// Deletes the previous value of a secret.
    ///
    /// # Errors
    /// If there is no previous value.
    pub fn forget_previous_value(&mut self, secret: &Secret) -> Result<(), SecretChangeError> {
        let versions = self.common_mut().rotated.get_mut(&secret.to_string());
        versions.and_then(|versions| versions.before.take()).map(drop).ok_or(SecretChangeError::NothingBefore)
    }
}
