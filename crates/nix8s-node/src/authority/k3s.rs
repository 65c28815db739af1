//! Rotates the certificate authorities (CAs) of a k3s cluster. New CAs are created on one control plane and stored in the
//! cluster's datastore, from which every server loads them when it starts.

use std::fs;
use std::io;

use nix8s_core::secret::authority::Goal;
use nix8s_core::value::redacted::Redacted;

use crate::backup::ScratchDirectory;
use crate::certificate;
use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;

/// k3s's directory of CAs: certificates end in `.crt`, keys in `.key`.
const TLS: &str = "/var/lib/rancher/k3s/server/tls";

/// The file names of the CAs, with the common names that k3s gives them. All CAs are rotated together.
const AUTHORITIES: [(&str, &str); 5] = [
    ("client-ca", "k3s-client-ca"),
    ("server-ca", "k3s-server-ca"),
    ("request-header-ca", "k3s-request-header-ca"),
    ("etcd/peer-ca", "etcd-peer-ca"),
    ("etcd/server-ca", "etcd-server-ca"),
];

/// The directory that holds the new CAs until k3s has loaded them.
const DIRECTORY: &str = "/var/lib/nix8s/authorities";

/// The tokens of k3s on this machine.
const TOKENS: [&str; 2] = ["/var/lib/nix8s/secrets/token", "/var/lib/nix8s/secrets/agent-token"];

/// Replaces the CAs of this server's cluster. Servers use the new CAs after their next start.
pub fn replace_authorities(machine: &Machine, goal: Goal) -> Result<(), NodeError> {
    ensure_tokens_pin_no_ca(machine)?;
    let directory = ScratchDirectory::new(machine, DIRECTORY)?;
    let cannot = |what: String| move |error: io::Error| failed(format!("could not {what}")).because(error);
    fs::create_dir_all(directory.join("tls/etcd")).map_err(cannot(format!("create {DIRECTORY}")))?;
    for (name, called) in AUTHORITIES {
        let read = |ending: &str| {
            let path = format!("{TLS}/{name}.{ending}");
            fs::read_to_string(machine.resolve_path(&path)).map_err(cannot(format!("read {path}")))
        };
        let (certificates, key) = build_next_ca(goal, &read("crt")?, Redacted::new(read("key")?), called)
            .map_err(|error| failed(format!("could not change the CA {name}")).because(error))?;
        for (ending, text) in [("crt", certificates.as_str()), ("key", key.expose())] {
            let at = directory.join(&format!("tls/{name}.{ending}"));
            fs::write(&at, text).map_err(cannot(format!("write {}", at.display())))?;
        }
    }
    let path = format!("--path={}", directory.join("").display());
    let rotate = ["k3s", "certificate", "rotate-ca", &path];
    match goal {
        Goal::New => machine.run(&rotate)?,
        // k3s refuses a single certificate without `--force`, and this goal leaves a single certificate.
        Goal::NewAlone => machine.run(&[&rotate[..], &["--force"]].concat())?,
    }
    Ok(())
}

/// Checks that the tokens do not contain the digest of a CA: machines with such a token would accept no other CA.
fn ensure_tokens_pin_no_ca(machine: &Machine) -> Result<(), NodeError> {
    let names_one = |path: &&&str| {
        fs::read_to_string(machine.resolve_path(path))
            .is_ok_and(|token| token.trim_start().starts_with("K10"))
    };
    let Some(path) = TOKENS.iter().find(names_one) else { return Ok(()) };
    let message = format!("the token in {path} pins the current CA, so machines would not accept a new CA");
    Err(failed(message).hint(
        "Replace the token with `nix8s secrets rotate --only token,agent-token` and `nix8s secrets deliver`.",
    ))
}

/// Builds the certificates and the key of a CA for this goal.
fn build_next_ca(
    goal: Goal,
    now: &str,
    key: Redacted,
    called: &str,
) -> Result<(String, Redacted), certificate::CertificateError> {
    match goal {
        Goal::New => {
            let made = certificate::create_successor(now, &key, called)?;
            // k3s signs with the first certificate and appends the chain, so clients that trust only the previous CA
            // accept the signed certificates too.
            Ok((format!("{}{}{now}", made.vouched, made.own), made.key))
        }
        Goal::NewAlone => Ok((certificate::extract_standalone_certificate(now)?, key)),
    }
}
