//! The EncryptionConfiguration of k3s or kubeadm. Its first provider writes Secrets, and all providers read them.

use std::fs;
use std::io;
use std::time::Duration;
use std::time::SystemTime;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nix8s_core::model::Distribution;
use nix8s_core::tool::kubeadm::ENCRYPTION_FILE;
use nix8s_core::value::digest;
use ring::rand::SecureRandom;
use serde_json::Value;
use serde_json::json;

use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;

pub const K3S_FILE: &str = "/var/lib/rancher/k3s/server/cred/encryption-config.json";

/// `k3s secrets-encrypt` refuses to rotate the key unless this file has the digest of the key file.
const K3S_STATE: &str = "/var/lib/rancher/k3s/server/cred/encryption-state.json";

const PROVIDERS: &str = "/resources/0/providers";

/// The text of a key file. k3s compares it byte by byte, so it is rewritten only for a change.
#[derive(Clone)]
pub struct KeyFile(pub String);

fn find_path(distribution: Distribution) -> &'static str {
    if distribution == Distribution::K3s { K3S_FILE } else { ENCRYPTION_FILE }
}

fn is_plain(provider: &Value) -> bool {
    provider.get("identity").is_some()
}

impl KeyFile {
    /// Generates a file with an active key.
    pub fn generate(distribution: Distribution) -> Result<Self, NodeError> {
        let mut key = [0; 32];
        ring::rand::SystemRandom::new()
            .fill(&mut key)
            .map_err(|_| failed("could not generate a random key"))?;
        // Every release of k3s can rotate an AES-CBC key. Unlike AES-GCM, neither kind wears out after a number of writes.
        let provider = if distribution == Distribution::K3s { "aescbc" } else { "secretbox" };
        let providers = json!([{ provider: { "keys": [{ "name": "nix8s", "secret": STANDARD.encode(key) }] } }, { "identity": {} }]);
        let configuration = json!({
            "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "EncryptionConfiguration",
            "resources": [{ "resources": ["secrets"], "providers": providers }],
        });
        Ok(Self(configuration.to_string()))
    }

    pub fn read(machine: &Machine, distribution: Distribution) -> Result<Option<Self>, NodeError> {
        let path = find_path(distribution);
        match fs::read_to_string(machine.resolve_path(path)) {
            Ok(text) => Ok(Some(Self(text))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(format!("could not read {path}")).because(error)),
        }
    }

    /// Writes the file. Other keys are kept next to it, because data that a restore has set aside may need them.
    pub fn write(&self, machine: &Machine, distribution: Distribution) -> Result<(), NodeError> {
        let path = find_path(distribution);
        // k3s does not start if a file is newer than its different copy in the datastore (pkg/cluster/bootstrap.go, isNewerFile).
        let write = |path: &str, text: &str| {
            let long_ago = SystemTime::UNIX_EPOCH + Duration::from_secs(1);
            crate::file::replace_with_time(&machine.resolve_path(path), long_ago, text.as_bytes())
                .map_err(|error| failed(format!("could not write {path}")).because(error))
        };
        let active = self.activate();
        match Self::read(machine, distribution)? {
            Some(old) if old.0 == self.0 => return Ok(()),
            Some(old) if old.activate().0 != active.0 => {
                write(&format!("{path}.{}", digest::short_sha256(old.0.as_bytes())), &old.0)?;
            }
            Some(_) | None => {}
        }
        if distribution == Distribution::K3s {
            write(K3S_STATE, &format!("start-{}", digest::sha256(active.0.as_bytes())))?;
        }
        write(path, &self.0)
    }

    /// Whether Secrets are written with a key. The same is assumed of a file that the user has rewritten as YAML.
    pub fn is_active(&self) -> bool {
        let parsed: Value = serde_json::from_str(&self.0).unwrap_or_default();
        !parsed.pointer(PROVIDERS).is_some_and(|providers| is_plain(&providers[0]))
    }

    pub fn activate(&self) -> Self {
        self.sort_providers(is_plain)
    }

    pub fn stage(&self) -> Self {
        self.sort_providers(|provider| !is_plain(provider))
    }

    fn sort_providers(&self, comes_last: fn(&Value) -> bool) -> Self {
        let mut parsed: Value = serde_json::from_str(&self.0).unwrap_or_default();
        match parsed.pointer_mut(PROVIDERS).and_then(Value::as_array_mut) {
            Some(providers) if !providers.is_sorted_by_key(comes_last) => providers.sort_by_key(comes_last),
            Some(_) | None => return self.clone(),
        }
        Self(parsed.to_string())
    }
}
