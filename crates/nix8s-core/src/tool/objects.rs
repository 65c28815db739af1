//! `nix8s objects`: runs as a separate program, so that the sources of objects are read in only one place.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;
use serde_json::json;

use super::Command;
use super::UnexpectedOutput;
use crate::model::ClusterName;

/// Charts may have to be downloaded first.
const RENDER_TIMEOUT: Duration = Duration::from_secs(600);

/// The charts that need no rendering: the name of each set, with the digest of the chart's input.
pub type KnownCharts = BTreeSet<(String, String)>;

/// Prints all objects of a cluster. For a known chart, only the chart's input is printed.
pub fn print_objects(cluster: &ClusterName, known: &KnownCharts) -> Command {
    let mut command =
        Command::local(["nix8s", "-o", "json", "objects", cluster.as_str(), "--reveal"], RENDER_TIMEOUT);
    if known.is_empty() {
        return command;
    }
    command.argv.push("--skip-known".to_owned());
    // A small secret could be guessed from a digest in the arguments.
    command.with_stdin(json!(known).to_string())
}

/// The output of `nix8s objects`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ObjectsOutput")]
pub struct Printed {
    /// The version of this format.
    pub version: u32,
    /// The sets, in the order in which they are applied.
    pub sets: Vec<PrintedSet>,
}

/// A set of objects.
#[derive(Default, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PrintedSet {
    /// Its path in the configuration.
    pub name: String,
    /// The objects in the set.
    pub objects: Vec<Value>,
    /// Values that are generated again each time, as JSON pointers, by the index of their object.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub generated: BTreeMap<usize, Vec<String>>,
    /// The indices of the objects that were made from encrypted files: any of their values may be a secret.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub encrypted: BTreeSet<usize>,
    /// Why its content could not be determined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What Helm needs to render the chart against the cluster. It is only printed with `--reveal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chart: Option<ChartInput>,
}

/// A chart on this computer, with its decrypted values.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChartInput {
    /// The chart's directory or archive.
    pub path: String,
    /// A values file that Helm reads itself.
    pub values_file: Option<String>,
    /// The values, which override the file.
    pub values: Value,
    /// Whether the values come from an encrypted file or contain a secret.
    pub is_secret: bool,
    /// A digest of the chart's files and all values.
    pub digest: String,
    /// The objects that Helm keeps outside of a release: the namespace of `createNamespace`, and the content of `crds/`.
    pub prerequisites: Vec<Value>,
}

/// Reads what [`print_objects`] printed.
///
/// # Errors
/// If the output has an unexpected format. The error does not quote the output, which may contain secrets.
pub fn parse_objects(stdout: &str) -> Result<Printed, UnexpectedOutput> {
    let wrong =
        |_| UnexpectedOutput { program: "nix8s objects", why: "it is not a list of objects".to_owned() };
    serde_json::from_str(stdout).map_err(wrong)
}
