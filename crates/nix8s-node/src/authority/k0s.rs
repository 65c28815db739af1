//! Replaces the certificate authorities of a k0s cluster, which k0s itself does not do. It refuses a `ca.crt` with several
//! certificates, so the former authorities cannot stay trusted for a while.

use std::collections::BTreeMap;
use std::fs;

use crate::file::PRIVATE;
use nix8s_core::redacted::Redacted;
use nix8s_core::tool::k0s::NEXT_AUTHORITIES;

use crate::certificate;
use crate::error::NodeError;
use crate::failed;
use crate::k0s::forget_kubelet;
use crate::machine::Machine;

/// k0s's directory of certificates and keys.
const PKI: &str = "/var/lib/k0s/pki";

/// The authorities, and their names: k0s renews only the certificates that come from these (k0s, pkg/certificate/manager.go). That of
/// Kubernetes is written last, because it says whether a machine has the new ones.
const AUTHORITIES: [(&str, &str); 3] =
    [("etcd/ca", "etcd-ca"), ("front-proxy-ca", "kubernetes-front-proxy-ca"), ("ca", "kubernetes-ca")];

/// Prints new authorities, by their file names below [`PKI`].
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

/// Stops k0s and puts the authorities that were sent here in place. k0s makes all other certificates from them when it starts.
pub fn install_authorities(machine: &Machine) -> Result<(), NodeError> {
    let missing = || failed(format!("{NEXT_AUTHORITIES} contains no CAs: run `nix8s certs rotate` again"));
    let sent = fs::read_to_string(machine.at(NEXT_AUTHORITIES)).map_err(|error| missing().because(error))?;
    let files: BTreeMap<String, String> = serde_json::from_str(&sent).map_err(|_| missing())?;
    machine.run(&["systemctl", "stop", "k0s.service"])?;
    forget_kubelet(machine)?;
    for (file, _) in AUTHORITIES {
        // The API server and etcd have users of their own, who read the certificates.
        for (ending, mode) in [("key", PRIVATE), ("crt", 0o644)] {
            let name = format!("{file}.{ending}");
            let written = machine.write_as(
                &format!("{PKI}/{name}"),
                mode,
                files.get(&name).ok_or_else(missing)?.as_bytes(),
            );
            written.map_err(|error| failed(format!("could not write {PKI}/{name}")).because(error))?;
        }
    }
    Ok(())
}
