//! The defaults of keys, read from the resolved form of small documents.

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load_resolved_document;
use nix8s_core::model::setting::Key;
use serde_json::Value;

/// Two minimal documents that differ in everything they set: a value that both have after resolution is a default.
const DOCUMENTS: [&str; 2] = [
    "clusters: { home: { members: { cp: { node: { role: control-plane, install: { disk: /dev/sda } }, ip: 192.168.1.11 } } } }\n\
     provisioning: { nixos-anywhere: {} }\n",
    "clusters: { work: { distribution: kubeadm, ha: { vip: 10.0.0.9 }, members: { cp: { node: { role: worker, install: { disk: /dev/sdb } }, ip: 10.0.0.11 }, \
     server: { node: { role: control-plane, install: { disk: /dev/sdb } }, ip: 10.0.0.12 } } } }\n\
     provisioning: { manual: {} }\n",
];

pub struct Defaults([Value; 2]);

impl Defaults {
    /// Resolves the documents.
    pub fn resolve() -> Self {
        Self(DOCUMENTS.map(|text| {
            let bytes = text.as_bytes().to_vec();
            let source = Source { name: "nix8s.yaml".to_owned(), at: DocumentPart::Document, bytes };
            let (document, problems) = load_resolved_document(&[source]);
            document.unwrap_or_else(|| panic!("{problems:#?}"))
        }))
    }

    /// The default of a key: the schema's default, or else the value that both minimal documents resolve to.
    pub fn find_default(&self, path: &str, key: &Key) -> Option<String> {
        key.default.map(str::to_owned).or_else(|| self.find_resolved_value(path))
    }

    fn find_resolved_value(&self, path: &str) -> Option<String> {
        let [first, second] = self.0.each_ref().map(|document| find_value(document, path));
        let found = first.filter(|value| second == Some(*value))?;
        match found {
            Value::String(text) => Some(text.clone()),
            Value::Bool(_) | Value::Number(_) => Some(found.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => None,
        }
    }
}

/// The value at a path of the schema. A `*` matches the first entry: a cluster, a member.
fn find_value<'d>(document: &'d Value, path: &str) -> Option<&'d Value> {
    path.split('.').try_fold(document, |value, part| match part {
        "*" => value.as_object()?.values().next(),
        part => value.get(part),
    })
}

#[test]
fn defaults_are_those_of_resolution() {
    let defaults = Defaults::resolve();
    assert_eq!(defaults.find_resolved_value("clusters.*.upgrade.drainTimeout").as_deref(), Some("5m"));
    assert_eq!(defaults.find_resolved_value("clusters.*.members.*.ssh.port").as_deref(), Some("22"));
    assert_eq!(defaults.find_resolved_value("clusters.*.ha.mode"), None);
    assert_eq!(defaults.find_resolved_value("clusters.*.members.*.ip"), None);
}
