//! Rotates the certificate authorities (CAs) of a kubeadm cluster, which kubeadm itself cannot do.
//!
//! Every control plane gets the same new CAs, and installs them when its certificates are renewed. From then until the old CAs are
//! removed, `ca.crt` has three certificates: the new CA's self-signed certificate, its cross-signed certificate, and the old CA's
//! certificate. kubeadm signs with the first and ignores the other two, so this module adds them to the files that kubeadm has
//! written.

use std::collections::BTreeMap;
use std::fs;
use std::io;

use base64::Engine;
use base64::prelude::BASE64_STANDARD as BASE64;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::authority::Trust;
use nix8s_core::tool::kubeadm::FORMER_AUTHORITY;
use nix8s_core::tool::kubeadm::NEXT_AUTHORITIES;
use nix8s_core::value::redacted::Redacted;
use x509_cert::Certificate;
use x509_cert::der::EncodePem;
use x509_cert::der::pem::LineEnding;

use crate::certificate;
use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;

/// kubeadm's directory of certificates and keys.
const PKI: &str = "/etc/kubernetes/pki";

/// A kubeadm CA.
struct Authority {
    /// The path of the CA's files, without the extension.
    file: &'static str,
    /// The CA's common name.
    name: &'static str,
    /// The files of the certificates that the CA signs.
    signs: &'static [&'static str],
}

/// All CAs, which are rotated together. The etcd CA is missing if etcd is external.
const AUTHORITIES: [Authority; 3] = [
    Authority { file: "ca", name: "kubernetes", signs: &["apiserver", "apiserver-kubelet-client"] },
    Authority { file: "front-proxy-ca", name: "front-proxy-ca", signs: &["front-proxy-client"] },
    Authority {
        file: "etcd/ca",
        name: "etcd-ca",
        signs: &["apiserver-etcd-client", "etcd/server", "etcd/peer", "etcd/healthcheck-client"],
    },
];

/// The control plane's kubeconfigs that embed a certificate. The kubelet's kubeconfig refers to a file instead.
const KUBECONFIGS: [&str; 4] = ["admin", "super-admin", "controller-manager", "scheduler"];

/// The manifest of the controller manager, which signs the certificates of kubelets. Its signing CA file must hold a single
/// certificate.
const MANIFEST: &str = "/etc/kubernetes/manifests/kube-controller-manager.yaml";

/// The controller manager's flag for the signing CA: first with kubeadm's `ca.crt`, then with nix8s's `signer.crt`.
const SIGN_WITH_CA_FLAG: &str = "--cluster-signing-cert-file=/etc/kubernetes/pki/ca.crt";
const SIGN_WITH_SIGNER_FLAG: &str = "--cluster-signing-cert-file=/etc/kubernetes/pki/signer.crt";

/// The file with only the signing certificate, which is used while `ca.crt` has several certificates.
const SIGNER: &str = "/etc/kubernetes/pki/signer.crt";

/// The mode of certificates, which every user may read.
const PUBLIC: u32 = 0o644;

/// The mode of keys and kubeconfigs.
const PRIVATE: u32 = 0o600;

/// The certificates and keys of the CAs, by their file names below [`PKI`].
type Files = BTreeMap<String, Redacted>;

/// Prints the CAs for this goal. A control plane that has already reached the goal prints its current CAs.
pub fn print_new_authorities(machine: &Machine, goal: Goal) -> Result<(), NodeError> {
    let mut files = Files::new();
    for Authority { file, name, .. } in AUTHORITIES {
        let Some(certificates) = read_optional_file(machine, &format!("{PKI}/{file}.crt"))? else { continue };
        let Some(key) = read_optional_file(machine, &format!("{PKI}/{file}.key"))? else {
            let message = format!("the key of the CA {PKI}/{file}.crt is not on this machine");
            return Err(failed(message).hint(
                "Replace this CA by hand, where its key is kept: nix8s cannot \
                                      sign without the key.",
            ));
        };
        let is_rotated = Trust::from_pem(&certificates).is_some_and(|trust| trust.former);
        let (certificates, key) = match (goal, is_rotated) {
            (Goal::New, false) => certificate::create_successor(&certificates, &Redacted::new(key), name)
                .map(|made| (format!("{}{}{certificates}", made.own, made.vouched), made.key)),
            (Goal::NewAlone, true) => certificate::extract_standalone_certificate(&certificates)
                .map(|own| (own, Redacted::new(key))),
            (Goal::New, true) | (Goal::NewAlone, false) => Ok((certificates, Redacted::new(key))),
        }
        .map_err(|error| failed(format!("could not change the CA {PKI}/{file}.crt")).because(error))?;
        files.insert(format!("{file}.crt"), Redacted::new(certificates));
        files.insert(format!("{file}.key"), key);
    }
    let exposed: BTreeMap<&str, &str> =
        files.iter().map(|(name, text)| (name.as_str(), text.expose())).collect();
    println!("{}", serde_json::to_string(&exposed).expect("plain text"));
    Ok(())
}

/// Installs the CAs that nix8s has sent to this machine, if there are any. Until the renewal ends, a copy of the old CA shows that
/// this machine does not use the new CAs yet.
pub fn install_authorities(machine: &Machine) -> Result<(), NodeError> {
    let Some(sent) = read_optional_file(machine, NEXT_AUTHORITIES)? else { return Ok(()) };
    let files: BTreeMap<String, String> = serde_json::from_str(&sent)
        .map_err(|_| failed(format!("{NEXT_AUTHORITIES} contains no CAs: run `nix8s certs rotate` again")))?;
    if read_optional_file(machine, FORMER_AUTHORITY)?.is_none()
        && let Some(former) = read_optional_file(machine, &format!("{PKI}/ca.crt"))?
    {
        write_file(machine, FORMER_AUTHORITY, PUBLIC, &former)?;
    }
    for Authority { file, .. } in AUTHORITIES {
        for (ending, mode) in [("key", PRIVATE), ("crt", PUBLIC)] {
            let name = format!("{file}.{ending}");
            if let Some(text) = files.get(&name) {
                write_file(machine, &format!("{PKI}/{name}"), mode, text)?;
            }
        }
    }
    Ok(())
}

/// Adds certificate chains to the files that kubeadm has written on this machine. While the old CAs are trusted, clients that only
/// know the old CAs must accept new certificates, and new kubeconfigs must accept machines with old certificates.
pub fn complete_rotation_files(machine: &Machine) -> Result<(), NodeError> {
    for Authority { file, signs, .. } in AUTHORITIES {
        let trusted = read_optional_file(machine, &format!("{PKI}/{file}.crt"))?.unwrap_or_default();
        let Some([own, vouched]) = extract_rotated_pair(&trusted) else { continue };
        for name in signs {
            edit_file(machine, &format!("{PKI}/{name}.crt"), PUBLIC, |text| append_chain(text, &vouched))?;
        }
        if file == "ca" {
            write_file(machine, SIGNER, PUBLIC, &own)?;
            for name in KUBECONFIGS {
                let path = format!("/etc/kubernetes/{name}.conf");
                edit_file(machine, &path, PRIVATE, |text| update_kubeconfig(text, &trusted, &vouched))?;
            }
        }
    }
    let trusted = read_optional_file(machine, &format!("{PKI}/ca.crt"))?.unwrap_or_default();
    let (from, to) = if extract_rotated_pair(&trusted).is_some() {
        (SIGN_WITH_CA_FLAG, SIGN_WITH_SIGNER_FLAG)
    } else {
        (SIGN_WITH_SIGNER_FLAG, SIGN_WITH_CA_FLAG)
    };
    edit_file(machine, MANIFEST, PRIVATE, |text| text.replace(from, to))?;
    Ok(())
}

/// Returns the self-signed and the cross-signed certificate of a new CA, if the bundle still contains the old CA.
fn extract_rotated_pair(trusted: &str) -> Option<[String; 2]> {
    Trust::from_pem(trusted).filter(|trust| trust.former)?;
    let all = Certificate::load_pem_chain(trusted.as_bytes()).ok()?;
    let pem = |one: &Certificate| one.to_pem(LineEnding::LF).ok();
    Some([pem(all.first()?)?, pem(all.get(1)?)?])
}

/// Appends the cross-signed CA certificate to a certificate, so that clients that only know the old CA can verify it.
fn append_chain(certificate: &str, vouched: &str) -> String {
    if certificate.matches("-----BEGIN CERTIFICATE-----").count() == 1 {
        format!("{}\n{vouched}", certificate.trim_end())
    } else {
        certificate.to_owned()
    }
}

/// Updates a kubeconfig to trust all of these CAs, and appends the cross-signed CA to its client certificate.
fn update_kubeconfig(text: &str, trusted: &str, vouched: &str) -> String {
    let changed = |line: &str| {
        let (key, value) = line.split_once(": ")?;
        let value = match key.trim() {
            "certificate-authority-data" => trusted.to_owned(),
            "client-certificate-data" => {
                append_chain(&String::from_utf8(BASE64.decode(value.trim()).ok()?).ok()?, vouched)
            }
            _ => return None,
        };
        Some(format!("{key}: {}", BASE64.encode(value)))
    };
    text.lines().map(|line| changed(line).unwrap_or_else(|| line.to_owned()) + "\n").collect()
}

/// The text of a file; `None` if it does not exist.
fn read_optional_file(machine: &Machine, path: &str) -> Result<Option<String>, NodeError> {
    match fs::read_to_string(machine.resolve_path(path)) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed(format!("could not read {path}")).because(error)),
    }
}

fn write_file(machine: &Machine, path: &str, mode: u32, text: &str) -> Result<(), NodeError> {
    machine
        .write_with_mode(path, mode, text.as_bytes())
        .map_err(|error| failed(format!("could not write {path}")).because(error))
}

/// Changes a file, if it exists.
fn edit_file(
    machine: &Machine,
    path: &str,
    mode: u32,
    how: impl FnOnce(&str) -> String,
) -> Result<(), NodeError> {
    let Some(before) = read_optional_file(machine, path)? else { return Ok(()) };
    let after = how(&before);
    if after == before { Ok(()) } else { write_file(machine, path, mode, &after) }
}
