//! The backups and secrets of the simulated world, in the form in which a procedure gets real backups and secrets.

use std::sync::Arc;

use nix8s_core::model::Distribution;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::Value;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::supplies::DecryptedBackup;
use nix8s_engine::supplies::DecryptedSecrets;
use nix8s_engine::supplies::SecretsFile;
use nix8s_engine::supplies::Supplies;

use crate::Simulation;
use crate::world::World;
use crate::world::backup::Backup;
use crate::world::secret::render_value;

impl Simulation {
    /// The world's secrets, and the backup with this name.
    pub fn open_supplies(&self, backup: Option<&str>) -> Supplies {
        let values = self.with_world(|world| read_secrets(world));
        // A simulated key is its own public key.
        let publics =
            values.derive_public_keys(|key| Ok::<_, ()>(key.expose().to_owned())).unwrap_or_default();
        Supplies {
            backup: self.with_world(|world| world.find_backup(backup?).map(open_backup)).map(Arc::new),
            secrets: Some(Arc::new(DecryptedSecrets { values, publics, file: Box::new(self.clone()) })),
        }
    }
}

/// The content of the project's secrets file.
pub fn read_secrets(world: &World) -> ClusterSecrets {
    let entry = |secret: &Secret| {
        let (versions, render) =
            (world.versions_of(secret), |version| Redacted::new(render_value(secret, version)));
        (
            secret.clone(),
            Value { text: render(versions.now), made: None, before: versions.before.map(render) },
        )
    };
    ClusterSecrets { values: world.common.secrets.iter().map(entry).collect(), ..ClusterSecrets::default() }
}

/// The content of a backup.
pub fn open_backup(backup: &Backup) -> DecryptedBackup {
    let has_token = backup.manifest.distribution == Distribution::K3s;
    DecryptedBackup {
        name: backup.name.clone(),
        manifest: backup.manifest.clone(),
        archive: Arc::new(backup.name.clone().into_bytes()),
        token: has_token.then(|| render_value(&Secret::Token, backup.etcd.token).into()),
        keys: None,
    }
}

impl SecretsFile for Simulation {
    fn update(&self, change: &(dyn Fn(&mut ClusterSecrets) + Sync)) -> Result<(), String> {
        if self.shared().check_kill_point() || self.shared().draw_state_fault().is_some() {
            return Err("could not write the secrets file (simulated)".to_owned());
        }
        self.with_world(|world| {
            let mut secrets = read_secrets(world);
            change(&mut secrets);
            for (secret, _) in secrets.values.iter().filter(|(_, value)| value.before.is_none()) {
                if world.forget_previous_value(secret).is_ok() {
                    world.check_delivered(secret);
                }
            }
        });
        Ok(())
    }
}
