//! `NixosConfiguration`: the system of one machine, from a flake in a Git repository.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::condition::Condition;
use super::condition::truncate_to_seconds;
use super::field_schema;

/// The desired NixOS system of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NixosConfigurationSpec {
    /// The repository with the flake: https://, ssh:// or git@host:path.
    #[schemars(length(max = 2048), regex(pattern = r"^[^\s-][^\s;$`|&<>\\]*$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub git_repo: Option<String>,
    /// A branch, a tag or a commit.
    #[schemars(length(max = 255), regex(pattern = r"^[A-Za-z0-9_][A-Za-z0-9_./+@-]*$"), extend("x-default" = "main"))]
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none")]
    pub git_ref: Option<String>,
    /// The NixOS configuration in the flake, such as `#worker-01`.
    #[schemars(length(max = 253), regex(pattern = r#"^[.]?#?[A-Za-z0-9_][A-Za-z0-9_.'"-]*$"#))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flake: Option<String>,
    /// The NixOS configuration to apply when this object is deleted, such as `#minimal`.
    #[schemars(length(max = 253), regex(pattern = r#"^[.]?#?[A-Za-z0-9_][A-Za-z0-9_.'"-]*$"#))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_remove_flake: Option<String>,
    /// The directory of the flake in the repository.
    #[schemars(length(max = 1024), regex(pattern = r"^[A-Za-z0-9_. /+@-]*$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration_subdir: Option<String>,
    /// The Secret for a private repository, with `token` or `ssh-privatekey`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_ref: Option<LocalRef>,
    /// Install the machine if it was never installed. This erases its disks. An installed machine is only updated.
    #[schemars(extend("x-default" = false))]
    pub full_install: bool,
    /// The Machine to configure.
    pub machine_ref: LocalRef,
    /// Files to add to the repository checkout before the system is built.
    #[schemars(length(max = 100))]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub additional_files: Vec<AdditionalFile>,
}

/// An object in the same namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LocalRef {
    /// The name of the object, in the same namespace.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// A file to add to the repository checkout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AdditionalFile {
    /// The path of the file, relative to the flake's directory.
    #[schemars(length(min = 1, max = 1024))]
    pub path: String,
    /// The source of the content: `Inline`, `SecretRef`, or `NixosFacter` for the machine's hardware facts as JSON.
    pub value_type: ValueType,
    /// The content of the file, if `valueType` is `Inline`.
    #[schemars(length(max = 262144))]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inline: Option<String>,
    /// The Secret that holds the content, if `valueType` is `SecretRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<KeyRef>,
    /// Has no effect. To write the machine's hardware facts, set `valueType` to `NixosFacter`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nixos_facter: Option<bool>,
}

/// Where the content of a file comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ValueType {
    /// It is in the object.
    Inline,
    /// It is in a Secret.
    SecretRef,
    /// It is what the machine reported about its hardware.
    NixosFacter,
}

/// A key of a Secret in the same namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeyRef {
    /// The name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The key in the Secret's data. Defaults to the first key in sorted order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// The observed state of the NixosConfiguration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NixosConfigurationStatus {
    /// The Git commit or the digest of the applied system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied_commit: Option<String>,
    /// When the configuration was last applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_applied_time: Option<Timestamp>,
    /// The name of the target Machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_machine: Option<String>,
    /// The digest of the applied commit and spec.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration_hash: Option<String>,
    /// The digest of the additional files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub additional_files_hash: Option<String>,
    /// Whether the machine was installed. For information only: the operator relies on the identity mark on the disk.
    pub full_disk_install_completed: bool,
    /// The conditions of the NixosConfiguration.
    #[schemars(schema_with = "field_schema::describe_conditions")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

impl NixosConfigurationStatus {
    /// Records that the machine now runs this spec. `commit` is the applied commit or system.
    pub fn record_applied(&mut self, commit: &str, spec: &NixosConfigurationSpec, now: Timestamp) {
        let files = (!spec.additional_files.is_empty()).then(|| digest_as_json(&spec.additional_files));
        let all = Some(digest_as_json(&(commit, spec)));
        if self.configuration_hash != all {
            self.last_applied_time = Some(truncate_to_seconds(now));
        }
        self.applied_commit = Some(commit.to_owned());
        (self.configuration_hash, self.additional_files_hash) = (all, files);
        self.full_disk_install_completed |= spec.full_install;
    }
}

fn digest_as_json(value: &impl Serialize) -> String {
    crate::value::digest::short_sha256(
        serde_json::to_string(value).expect("plain data with text for keys").as_bytes(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_changes_with_what_the_machine_has() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let (mut status, mut spec) = (NixosConfigurationStatus::default(), NixosConfigurationSpec::default());
        status.record_applied("a", &spec, at(1));
        let first = status.clone();
        status.record_applied("a", &spec, at(2));
        assert_eq!(status, first, "nothing is written while nothing happens");
        spec.flake = Some("#other".to_owned());
        status.record_applied("a", &spec, at(3));
        assert_eq!((status.last_applied_time, status.additional_files_hash.as_ref()), (Some(at(3)), None));
        assert_ne!(status.configuration_hash, first.configuration_hash);
    }
}
