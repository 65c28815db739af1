//! The JSON output of the commands about secrets and certificates.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Step;
use nix8s_core::secret::rotation_plan::Follow;
use schemars::JsonSchema;
use serde::Serialize;

/// The secrets that were generated.
#[derive(Serialize, JsonSchema)]
pub struct SecretsGenerateOutput<'a> {
    pub version: u32,
    pub file: &'a str,
    pub made: Vec<String>,
    pub recipients: &'a [String],
    #[serde(rename = "encryptedAgain")]
    pub encrypted_again: bool,
}

/// The secrets that have new values.
#[derive(Serialize, JsonSchema)]
pub struct SecretsRotateOutput<'a> {
    pub version: u32,
    pub file: &'a str,
    pub delivered: bool,
    pub secrets: Vec<String>,
    /// The steps of `secrets deliver`.
    pub follows: &'a [Follow],
}

/// The secrets of a cluster.
#[derive(Serialize, JsonSchema)]
pub struct SecretsShowOutput<'a> {
    pub version: u32,
    pub file: Option<&'a str>,
    pub recipients: &'a [String],
    pub secrets: Vec<ShownSecret<'a>>,
    #[serde(rename = "formerTokens")]
    pub former_tokens: Vec<ShownToken<'a>>,
}

/// A token or a key.
#[derive(Serialize, JsonSchema)]
pub struct ShownSecret<'a> {
    pub name: String,
    pub made: Option<Timestamp>,
    /// Whether machines may still have the previous value.
    #[serde(rename = "isRotating")]
    pub is_rotating: bool,
    pub public: Option<String>,
    /// Null without `--reveal`.
    pub value: Option<&'a str>,
}

/// A former server token, which older snapshots need.
#[derive(Serialize, JsonSchema)]
pub struct ShownToken<'a> {
    pub name: String,
    pub until: Timestamp,
    /// Null without `--reveal`.
    pub value: Option<&'a str>,
}

/// The expiry dates of certificates.
#[derive(Serialize, JsonSchema)]
pub struct CertsCheckOutput<'a> {
    pub version: u32,
    pub machines: Vec<CertificateExpiry<'a>>,
    pub authorities: Vec<AuthorityExpiry<'a>>,
}

/// When the certificates of a control plane expire.
#[derive(Serialize, JsonSchema)]
pub struct CertificateExpiry<'a> {
    pub machine: &'a MachineName,
    pub ends: Timestamp,
}

/// When the certificate authority of a cluster expires.
#[derive(Serialize, JsonSchema)]
pub struct AuthorityExpiry<'a> {
    pub cluster: &'a ClusterName,
    pub ends: Timestamp,
}

/// The steps that would deliver the secrets.
#[derive(Serialize, JsonSchema)]
pub struct DeliveryPlanOutput<'a> {
    pub version: u32,
    pub file: &'a str,
    pub changed: Vec<String>,
    pub follows: &'a [Follow],
}

/// The machines that have received their secrets.
#[derive(Serialize, JsonSchema)]
pub struct DeliveryOutput<'a> {
    pub version: u32,
    pub file: &'a str,
    pub machines: &'a BTreeSet<MachineName>,
    /// The secrets whose previous value was deleted.
    pub forgotten: Vec<String>,
    pub failed: &'a BTreeMap<MachineName, String>,
    pub steps: &'a [Step],
}
