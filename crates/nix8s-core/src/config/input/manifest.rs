//! Distinguishes Kubernetes manifests from nix8s configuration files, because other tools also use directories called `clusters`.

use std::collections::BTreeSet;

use super::DocumentPart;
use super::Source;
use super::schema::DOCUMENT;
use crate::model::setting::Kind;
use crate::value::syntax::text::decode_lossy;

/// The nix8s keys that also occur at the top level of manifests: `provisioner` in a StorageClass, and `secrets` in a
/// ServiceAccount.
const SHARED_KEYS: [&str; 2] = ["provisioner", "secrets"];

/// Whether a file is a Kubernetes manifest: it has `apiVersion` and `kind`, and no key of nix8s. A file with a key of
/// nix8s is read as a source, and `apiVersion` is reported as an unknown key.
pub fn is_kubernetes_manifest(source: &Source) -> bool {
    let place = match &source.at {
        DocumentPart::Document | DocumentPart::Flake | DocumentPart::Derived(_) => return false,
        DocumentPart::Node(name) => ["nodes", name],
        DocumentPart::Cluster(name) => ["clusters", name],
        DocumentPart::Key(key) => [key.as_str(), ""],
    };
    let kind =
        place.iter().filter(|key| !key.is_empty()).try_fold(&DOCUMENT, |kind, key| kind.find_value_kind(key));
    let keys = list_top_level_keys(&decode_lossy(&source.bytes));
    let has = |key: &str| keys.contains(key);
    has("apiVersion") && has("kind") && kind.is_some_and(|kind| !has_nix8s_keys(kind, &keys))
}

fn has_nix8s_keys(kind: &Kind, keys: &BTreeSet<String>) -> bool {
    // In a map with names that users choose, any key may be a name. Kubernetes objects have `metadata`.
    if !kind.list_element_kinds().is_empty() {
        return !keys.contains("metadata");
    }
    kind.keys().iter().any(|known| !SHARED_KEYS.contains(&known.name) && keys.contains(known.name))
}

/// The top-level keys of all YAML documents in a file. Works line by line, because Helm templates are not valid YAML.
fn list_top_level_keys(text: &str) -> BTreeSet<String> {
    if !text.contains("apiVersion") {
        return BTreeSet::new();
    }
    if let Ok(serde_json::Value::Object(map)) = serde_json::from_str(text) {
        return map.into_iter().map(|(key, _)| key).collect();
    }
    let key = |line: &str| {
        let (key, _) = line.split_once(':')?;
        let key = key.trim_end().trim_matches(['"', '\'']);
        key.starts_with(|first: char| first.is_ascii_alphabetic()).then(|| key.to_owned())
    };
    text.split(['\n', '\r']).filter_map(key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_manifest(at: DocumentPart, text: &str) -> bool {
        is_kubernetes_manifest(&Source { name: "x.yaml".to_owned(), at, bytes: text.as_bytes().to_vec() })
    }

    #[test]
    fn a_file_with_a_kind_and_no_key_of_nix8s_is_a_manifest() {
        let cluster = || DocumentPart::Cluster("x".to_owned());
        for text in [
            "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: { name: x }\nspec: {}\n",
            "# first\r\n---\r\n\"kind\": List\r\n'apiVersion' : v1\r\nitems:\r\n- members: {}\r\n",
            "kind: StorageClass\napiVersion: storage.k8s.io/v1\nprovisioner: x\n---\nkind: ServiceAccount\nsecrets: []\n",
            "{{- if .Values.x }}\napiVersion: v1\nkind: ConfigMap\n{{- end }}\n",
            "{\n  \"apiVersion\": \"v1\",\n  \"kind\": \"Secret\", \"data\": { \"members\": \"\" } }",
        ] {
            assert!(is_manifest(cluster(), text), "{text}");
        }
        for text in [
            "apiVersion: v1\nmembers: {}\n",
            "apiVersion: nix8s/v1\nkind: Cluster\nmembers: {}\n",
            "{ \"apiVersion\": \"v1\", \"kind\": \"Cluster\", \"distribution\": \"k3s\" }",
            "apiVersion: v1\n",
            "version: '1.34'\nmanifests:\n  x:\n    apiVersion: v1\n    kind: Secret\n",
        ] {
            assert!(!is_manifest(cluster(), text), "{text}");
        }
    }

    #[test]
    fn the_keys_of_nix8s_depend_on_the_place_of_the_file() {
        let policy = "apiVersion: nix8s/v1\nkind: Policy\ninterrupt: false\n";
        assert!(!is_manifest(DocumentPart::Key("policy".to_owned()), policy));
        let network = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {}\n";
        assert!(is_manifest(DocumentPart::Key("policy".to_owned()), network));
        let template = "apiVersion: v1\nkind: Node\nrole: worker\n";
        assert!(!is_manifest(DocumentPart::Node("w".to_owned()), template));
        let user = "apiVersion: v1\nkind: User\nalice: { sudo: password }\n";
        assert!(!is_manifest(DocumentPart::Key("users".to_owned()), user));
        assert!(is_manifest(
            DocumentPart::Key("users".to_owned()),
            "apiVersion: v1\nkind: User\nmetadata: {}\n"
        ));
        assert!(!is_manifest(DocumentPart::Document, network));
    }
}
