//! `Machine`: a computer that the operator may install and manage.

use std::collections::BTreeMap;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Map;
use serde_json::Value;

use super::condition::Condition;
use super::field_schema;

/// The connection details and settings of the machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineSpec {
    /// The host name or address to connect to if `ipAddress` is not set.
    #[schemars(length(max = 253), regex(pattern = r"^[A-Za-z0-9]([A-Za-z0-9.:%_-]*)$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// The IP address of the machine.
    #[schemars(length(max = 45), regex(pattern = r"^[0-9A-Fa-f.:]+$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip_address: Option<String>,
    /// The MAC address of the machine, for network boot.
    #[schemars(regex(pattern = r"^([0-9A-Fa-f]{2}[:-]){5}[0-9A-Fa-f]{2}$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mac_address: Option<String>,
    /// The SSH user. Defaults to root.
    #[schemars(length(max = 32), regex(pattern = r"^[A-Za-z0-9_][A-Za-z0-9_.-]*$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ssh_user: Option<String>,
    /// The Secret that holds the SSH private key, in the key `ssh-privatekey` unless `key` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ssh_key_secret_ref: Option<SecretRef>,
    /// The Secret that holds the SSH password, in the key `password` unless `key` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ssh_password_secret_ref: Option<SecretRef>,
    /// The machine's SSH host key, such as `ssh-ed25519 AAAA…`. The operator rejects any other host key.
    #[schemars(length(max = 8192), regex(pattern = r"^[a-z0-9@.-]+ [A-Za-z0-9+/=]+( [^\n]*)?$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_key: Option<String>,
    /// Settings of this machine, as under `clusters.NAME.members.NAME` in nix8s.yaml: disks, network, labels.
    #[schemars(schema_with = "field_schema::describe_any_map")]
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub configuration: Map<String, Value>,
}

/// A Secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SecretRef {
    /// The name of the Secret.
    #[schemars(length(max = 253))]
    pub name: String,
    /// The namespace of the Secret, which must be the Machine's namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The key in the Secret's data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// The observed state of the machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MachineStatus {
    /// Whether the machine is reachable over SSH. Stays true for about two minutes after the last response.
    pub discoverable: bool,
    /// Whether the operator has installed or configured the machine.
    pub has_configuration: bool,
    /// The NixosConfiguration that is applied to the machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied_configuration: Option<String>,
    /// The Git commit or the digest of the applied system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied_commit: Option<String>,
    /// When the configuration was last applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_applied_time: Option<Timestamp>,
    /// The hardware and operating system facts that the machine reports.
    #[schemars(schema_with = "field_schema::describe_any_map")]
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub hardware_facts: Map<String, Value>,
    /// The cluster that the machine was installed for, according to the identity mark on its disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub installed_for: Option<String>,
    /// The ID of a released installation. The machine is free for reuse, although this installation is still on its disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub released_installation: Option<String>,
    /// The fingerprint of the last unknown or mismatched SSH host key that the machine presented.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_key: Option<String>,
    /// The cluster that has claimed the machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claimed_by: Option<String>,
    /// The conditions of the machine.
    #[schemars(schema_with = "field_schema::describe_conditions")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// Labels that a machine is chosen by.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Selector {
    /// The labels that a Machine must have, with these values.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub match_labels: BTreeMap<String, String>,
    /// Label requirements. A Machine must meet all of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub match_expressions: Vec<Expression>,
}

/// A label requirement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Expression {
    /// The label key.
    pub key: String,
    /// How the label is matched: `In`, `NotIn`, `Exists` or `DoesNotExist`.
    pub operator: Operator,
    /// The values for In and NotIn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<String>,
}

/// What has to hold for a label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Operator {
    /// It has one of the values.
    In,
    /// It is missing, or has another value.
    NotIn,
    /// It is there.
    Exists,
    /// It is missing.
    DoesNotExist,
}

impl Selector {
    /// Whether the selector matches these labels. An empty selector matches everything.
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        let all = self.match_labels.iter().all(|(key, value)| labels.get(key) == Some(value));
        let holds = |expression: &Expression| {
            let value = labels.get(&expression.key);
            let is_listed = || value.is_some_and(|value| expression.values.contains(value));
            match expression.operator {
                Operator::In => is_listed(),
                Operator::NotIn => !is_listed(),
                Operator::Exists => value.is_some(),
                Operator::DoesNotExist => value.is_none(),
            }
        };
        all && self.match_expressions.iter().all(holds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_match_as_those_of_kubernetes_do() {
        let labels: BTreeMap<_, _> = [("role".to_owned(), "worker".to_owned())].into();
        let of = |text: &str| serde_json::from_str::<Selector>(text).unwrap().matches(&labels);
        assert!(of("{}"));
        assert!(of(r#"{"matchLabels":{"role":"worker"}}"#));
        assert!(!of(r#"{"matchLabels":{"role":"worker","rack":"b7"}}"#));
        assert!(of(r#"{"matchExpressions":[{"key":"role","operator":"In","values":["worker"]}]}"#));
        assert!(of(r#"{"matchExpressions":[{"key":"rack","operator":"NotIn","values":["b7"]}]}"#));
        assert!(of(r#"{"matchExpressions":[{"key":"rack","operator":"DoesNotExist"}]}"#));
        assert!(!of(r#"{"matchExpressions":[{"key":"rack","operator":"Exists"}]}"#));
    }
}
