//! `provisioning.terraform`: how Terraform or OpenTofu creates machines.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Map;
use serde_json::Value;

/// Settings that describe a machine to the program that creates it.
pub type VmSettings = Map<String, Value>;

/// A machine whose address is learned: by Terraform or Lima, which create it, or from network boot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Vm {
    /// What describes it: its own settings, over those that all share.
    pub settings: VmSettings,
    /// The configured address; `None` is `ip: auto`.
    pub ip: Option<IpAddr>,
    /// The configured `ssh.host`.
    pub host: Option<String>,
    /// The port on this computer at which its API server answers, if it has no other address here.
    #[serde(default)]
    pub api: Option<u16>,
    /// A port that leads to its SSH server from outside, whatever system runs.
    #[serde(default)]
    pub port: Option<u16>,
}

/// How Terraform or OpenTofu creates the machines of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Terraform {
    /// The program: `terraform` or `tofu`.
    pub program: TerraformProgram,
    /// The files that describe the machines.
    pub files: TerraformFiles,
}

/// The program that creates machines: `provisioning.terraform.binary`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TerraformProgram {
    /// The program `terraform` of HashiCorp.
    #[default]
    Terraform,
    /// The program `tofu` of OpenTofu.
    Tofu,
}

impl TerraformProgram {
    /// The name of the program.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Terraform => "terraform",
            Self::Tofu => "tofu",
        }
    }
}

/// The files that describe the machines to Terraform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum TerraformFiles {
    /// The user's own files, in the directory `dir`.
    Own {
        /// The directory, as it is configured.
        dir: String,
        /// A digest of the files in the directory. `None` if the files were not read.
        digest: Option<String>,
    },
    /// Files that nix8s writes for a provider.
    Written {
        /// The provider: a name in [`crate::tool::terraform::CLOUDS`].
        provider: String,
        /// `backend`: where Terraform keeps its state; `None`: in the state directory.
        backend: Option<Value>,
    },
}
