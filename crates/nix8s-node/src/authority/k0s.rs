//! Rotates the certificate authorities (CAs) of a k0s cluster, which k0s itself cannot do. k0s refuses a `ca.crt` with several
//! certificates, so the old CAs cannot stay trusted during a transition.

use std::collections::BTreeMap;
use std::fs;

use crate::file::PRIVATE;
use nix8s_core::tool::k0s::NEXT_AUTHORITIES;
use nix8s_core::value::redacted::Redacted;

use crate::certificate;
use crate::error::NodeError;
use crate::failed;
use crate::k0s::remove_kubelet_credentials;
use crate::machine::Machine;

/// k0s's directory of certificates and keys.
const PKI: &str = "/var/lib/k0s/pki";

/// The file names and common names of the CAs: k0s only renews certificates that CAs with these names have issued (k0s,
/// pkg/certificate/manager.go). The Kubernetes CA is written last, because it shows whether a machine has the new CAs.
const AUTHORITIES: [(&str, &str); 3] =
    [("etcd/ca", "etcd-ca"), ("front-proxy-ca", "kubernetes-front-proxy-ca"), ("ca", "kubernetes-ca")];

/// Creates new CAs and prints them as JSON, by their file names below [`PKI`].
pub fn print_new_authorities() -> Result<(), NodeError> {
    let mut files = BTreeMap::new();
    for (file, name) in AUTHORITIES {
        let cannot = |error| failed(format!("could not create the CA {name}")).because(error);
        let (certificate, key) = certificate::create_unrelated_authority(name).map_err(cannot)?;
        files.insert(format!("{file}.crt"), Redacted::new(certificate));
        files.insert(format!("{file}.key"), key);
    }
    let exposed: BTreeMap<&String, &str> = files.iter().map(|(name, text)| (name, text.expose())).collect();
    println!("{}", serde_json::to_string(&exposed).expect("plain text"));
    Ok(())
}

/// Stops k0s and installs the CAs that nix8s has sent to this machine. k0s issues all other certificates from these CAs when it
/// starts.
pub fn install_authorities(machine: &Machine) -> Result<(), NodeError> {
    let missing = || failed(format!("{NEXT_AUTHORITIES} contains no CAs: run `nix8s certs rotate` again"));
    let sent = fs::read_to_string(machine.resolve_path(NEXT_AUTHORITIES))
        .map_err(|error| missing().because(error))?;
    let files: BTreeMap<String, String> = serde_json::from_str(&sent).map_err(|_| missing())?;
    machine.run(&["systemctl", "stop", "k0s.service"])?;
    remove_kubelet_credentials(machine)?;
    for (file, _) in AUTHORITIES {
        // The certificates are world-readable, because the API server and etcd run as their own users.
        for (ending, mode) in [("key", PRIVATE), ("crt", 0o644)] {
            let name = format!("{file}.{ending}");
            let written = machine.write_with_mode(
                &format!("{PKI}/{name}"),
                mode,
                files.get(&name).ok_or_else(missing)?.as_bytes(),
            );
            written.map_err(|error| failed(format!("could not write {PKI}/{name}")).because(error))?;
        }
    }
    Ok(())
}
