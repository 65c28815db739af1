//! The user's own CA, which the first control plane needs before `kubeadm init`.

use jiff::Timestamp;

use crate::certificate;
use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;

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
    fn a_combined_pem_file_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let machine = Machine::new(root.path().to_owned());
        let both = "-----BEGIN CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----".to_owned();
        assert!(install_own_authority(&machine, &[both.clone(), both]).is_err());
        assert!(!machine.resolve_path("/etc/kubernetes").exists());
    }
}
