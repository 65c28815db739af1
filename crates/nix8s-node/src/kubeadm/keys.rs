//! The keys that the first control plane needs before `kubeadm init`.

use jiff::Timestamp;
use nix8s_core::tool::kubeadm::ENCRYPTION_FILE;
use serde_json::json;

use crate::certificate;
use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;

/// Writes an EncryptionConfiguration with a random key. An existing key is kept, because data may be encrypted with it.
pub fn create_encryption_key(machine: &Machine) -> Result<(), NodeError> {
    if machine.resolve_path(ENCRYPTION_FILE).exists() {
        return Ok(());
    }
    let key = machine
        .capture_stdout(&["sh", "-c", "head -c 32 /dev/urandom | base64"])
        .filter(|key| key.trim().len() == 44);
    let key = key.ok_or_else(|| failed("could not read a random key from /dev/urandom"))?;
    // Unlike AES-GCM, secretbox needs no key rotation after a number of writes.
    let providers =
        json!([{ "secretbox": { "keys": [{ "name": "nix8s", "secret": key.trim() }] } }, { "identity": {} }]);
    let configuration = json!({
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [{ "resources": ["secrets"], "providers": providers }],
    });
    crate::files::write_managed_file(machine, ENCRYPTION_FILE, configuration.to_string().as_bytes())
}

/// Writes the user's CA where kubeadm looks for an existing CA.
pub fn install_own_authority(machine: &Machine, [certificate, key]: &[String; 2]) -> Result<(), NodeError> {
    certificate::check_own_authority(certificate, Some(&key.clone().into()), Timestamp::now())
        .map_err(|why| failed(why.to_string()))?;
    [("ca.key", crate::file::PRIVATE, key), ("ca.crt", 0o644, certificate)].into_iter().try_for_each(
        |(name, mode, text)| {
            let path = format!("/etc/kubernetes/pki/{name}");
            machine
                .write_with_mode(&path, mode, text.as_bytes())
                .map_err(|error| failed(format!("could not write {path}")).because(error))
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_encryption_key_is_never_replaced_and_a_combined_pem_file_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let machine = Machine::new(root.path().to_owned());
        let create = || {
            create_encryption_key(&machine)
                .map(|()| std::fs::read(machine.resolve_path(ENCRYPTION_FILE)).unwrap())
                .unwrap()
        };
        assert_eq!(create(), create());
        let both = "-----BEGIN CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----".to_owned();
        assert!(install_own_authority(&machine, &[both.clone(), both]).is_err());
        assert!(!machine.resolve_path("/etc/kubernetes").exists());
    }
}
