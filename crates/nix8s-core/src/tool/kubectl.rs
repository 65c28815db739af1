//! Runs kubectl on a control plane, which works even if this computer has no kubeconfig.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use jiff::Timestamp;

use super::Command;
use super::SHORT_TIMEOUT;
use super::backup::build_kubectl_argv;
use crate::model::Distribution;
use crate::model::Machine;
use crate::model::MachineName;
use crate::state::observed::PAUSED_ANNOTATION;

/// How kubectl prints a missing field.
const NONE: &str = "<none>";

fn list_columns(via: &Machine, distribution: Distribution, selection: &[&str], columns: &str) -> Command {
    let output = format!("--output=custom-columns={columns}");
    let flags = ["--all-namespaces", "--ignore-not-found", "--no-headers", "--request-timeout=10s", &output];
    Command::on_machine(
        via,
        build_kubectl_argv(distribution, &[&["get"], selection, &flags].concat()),
        SHORT_TIMEOUT,
    )
}

/// Lists the creation times of objects in all namespaces. `selection` has the arguments of `kubectl get`.
pub fn list_creation_times(via: &Machine, distribution: Distribution, selection: &[&str]) -> Command {
    let columns = "A:.metadata.creationTimestamp,K:.kind,N:.metadata.name,S:.metadata.namespace";
    list_columns(via, distribution, selection, columns)
}

/// Parses the output of [`list_creation_times`] into times and descriptions such as `Deployment web in default`.
pub fn parse_creation_times(stdout: &str) -> Vec<(Timestamp, String)> {
    let parse_line = |line: &str| {
        let mut words = line.split_whitespace();
        let created = words.next()?.parse().ok()?;
        let (kind, name, namespace) = (words.next()?, words.next()?, words.next()?);
        let place = if namespace == NONE { String::new() } else { format!(" in {namespace}") };
        Some((created, format!("{kind} {name}{place}")))
    };
    stdout.lines().filter_map(parse_line).collect()
}

/// The commands that submit a certificate signing request for a client, approve it, and print the certificate in base64.
/// The API server deletes the request by itself after an hour.
pub fn sign_client_certificate(
    via: &Machine,
    distribution: Distribution,
    request: &str,
    lifetime: Duration,
) -> [Command; 4] {
    let name = format!("nix8s-{}", crate::value::digest::short_sha256(request.as_bytes()));
    let object = serde_json::json!({
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "CertificateSigningRequest",
        "metadata": { "name": name },
        "spec": {
            "request": BASE64_STANDARD.encode(request),
            "signerName": "kubernetes.io/kube-apiserver-client",
            "expirationSeconds": lifetime.as_secs(),
            "usages": ["client auth", "digital signature"],
        },
    });
    let run =
        |words: &[&str]| Command::on_machine(via, build_kubectl_argv(distribution, words), SHORT_TIMEOUT * 2);
    [
        run(&["create", "--filename=-"]).with_stdin(object.to_string()),
        run(&["certificate", "approve", &name]),
        run(&["wait", "--timeout=45s", "--for=jsonpath={.status.certificate}", "csr", &name]),
        run(&["get", "csr", &name, "--output=jsonpath={.status.certificate}"]),
    ]
}

/// Lists the Nodes.
pub fn list_nodes(via: &Machine, distribution: Distribution) -> Command {
    let paused = PAUSED_ANNOTATION.replace('.', r"\.");
    let columns = format!("N:.metadata.name,U:.spec.unschedulable,P:.metadata.annotations.{paused}");
    list_columns(via, distribution, &["nodes"], &columns)
}

/// Parses the output of [`list_nodes`] into the name of each Node, and whether the user has paused the Node.
pub fn parse_nodes(stdout: &str) -> BTreeMap<MachineName, bool> {
    let parse_line = |line: &str| {
        let mut words = line.split_whitespace();
        Some((words.next()?.parse().ok()?, words.next() == Some("true") && words.next() != Some(NONE)))
    };
    stdout.lines().filter_map(parse_line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_described_with_their_namespace() {
        let stdout = "2026-12-20T10:00:00Z   Namespace   shop   <none>\n2026-12-20T10:00:01Z  Service  web  shop\nNo resources\n";
        let objects: Vec<String> =
            parse_creation_times(stdout).into_iter().map(|(_, object)| object).collect();
        assert_eq!(objects, ["Namespace shop", "Service web in shop"]);
    }

    #[test]
    fn a_node_is_paused_if_it_is_cordoned_and_annotated() {
        let nodes = parse_nodes("a <none> <none>\nb true <none>\nc <none> yes\nd true yes\n");
        assert_eq!(nodes.into_values().collect::<Vec<_>>(), [false, false, false, true]);
    }
}
