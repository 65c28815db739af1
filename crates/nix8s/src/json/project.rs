//! The JSON output of the commands about a project and about nix8s itself.

use std::path::Path;

use nix8s_core::config::import::Note;
use nix8s_core::value::syntax::Diagnostic;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::explain::page::PageJson;
use crate::operations::validate::ValidationCheck;

/// The success of a command that has no other result.
#[derive(Serialize, JsonSchema)]
pub struct DoneOutput<'a> {
    pub version: u32,
    pub command: &'a str,
    /// What the command prints on stdout without `-o json`, such as a systemd unit. Often empty.
    pub text: &'a str,
}

/// The files of a new project.
#[derive(Serialize, JsonSchema)]
pub struct InitOutput<'a> {
    pub version: u32,
    pub written: &'a [String],
    /// Files that already existed and were not changed.
    pub left: &'a [String],
    pub identity: AgeIdentity<'a>,
}

/// The user's age identity.
#[derive(Serialize, JsonSchema)]
pub struct AgeIdentity<'a> {
    pub path: &'a Path,
    pub recipient: &'a str,
    #[serde(rename = "new")]
    pub is_new: bool,
}

/// The problems in the configuration.
#[derive(Serialize, JsonSchema)]
pub struct ValidateOutput<'a> {
    pub version: u32,
    pub valid: bool,
    pub errors: usize,
    pub warnings: usize,
    pub clusters: Option<usize>,
    pub machines: Option<usize>,
    pub problems: &'a [Diagnostic],
    /// The results of `--full`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checks: Option<Vec<ValidationCheck>>,
}

/// The resolved configuration.
#[derive(Serialize, JsonSchema)]
pub struct ConfigShowOutput<'a> {
    pub version: u32,
    pub config: &'a Value,
}

/// The configuration in another format.
#[derive(Serialize, JsonSchema)]
pub struct ConfigExportOutput<'a> {
    pub version: u32,
    pub to: &'a str,
    /// The configuration as data, for YAML and JSON.
    pub config: Option<Value>,
    pub text: &'a str,
    pub notes: &'a [Note],
}

/// The configuration that was converted from another tool.
#[derive(Serialize, JsonSchema)]
pub struct ConfigImportOutput<'a> {
    pub version: u32,
    pub from: &'a str,
    pub config: &'a Value,
    pub notes: &'a [Note],
    pub problems: &'a [Diagnostic],
}

/// The explanations of a topic, or the titles of all topics.
#[derive(Serialize, JsonSchema)]
pub struct ExplainOutput<'a> {
    pub version: u32,
    pub pages: Vec<PageJson<'a>>,
}

/// The version of nix8s.
#[derive(Serialize, JsonSchema)]
pub struct VersionOutput<'a> {
    pub version: u32,
    pub nix8s: &'a str,
    /// The commit that nix8s was built from, or another name of the build.
    pub build: &'a str,
}
