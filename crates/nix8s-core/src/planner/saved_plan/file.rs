//! The file of a saved plan: JSON with a format version and a checksum.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;
use serde_json::json;

use super::record::SavedCluster;
use crate::model::ClusterName;
use crate::value::digest;
use crate::value::syntax::text;

const FORMAT: &str = "nix8s-plan";
const VERSION: u64 = 1;

/// The content of the file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedPlan {
    /// The release of nix8s that made the plan.
    pub nix8s: String,
    /// The build of that release. Another build may apply the plan, as long as it finds the same steps.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub build: String,
    /// When the plan was made.
    pub at: Timestamp,
    /// Whether the plan is for simulated machines.
    pub is_simulated: bool,
    /// The flags `--node` and `--erase` with their values. A file approves nothing, so `apply` needs these flags again.
    pub flags: BTreeSet<String>,
    /// The plan of each cluster.
    pub clusters: BTreeMap<ClusterName, SavedCluster>,
}

/// Why a file cannot be used as a saved plan. Each message continues the name of the file, and quotes nothing from the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanFileError {
    /// The file has no content.
    #[error("is empty")]
    Empty,
    /// The file is something else, such as the output of `plan -o json`.
    #[error("is not a plan that `nix8s plan --out` has saved")]
    Foreign,
    /// The file is cut off, or is not JSON any more.
    #[error("is damaged: it is incomplete or invalid JSON at line {0}")]
    Syntax(usize),
    /// The content does not match the checksum.
    #[error("is damaged or was edited: its content does not match its checksum")]
    Checksum,
    /// The file has another format version.
    #[error("has format version {0}, and this nix8s reads version {VERSION}")]
    Version(u64),
}

impl SavedPlan {
    /// The text of the file.
    pub fn encode(&self) -> String {
        let plan = serde_json::to_value(self).expect("a saved plan has text keys");
        format!(
            "{:#}\n",
            json!({ "format": FORMAT, "version": VERSION, "sha256": compute_checksum(&plan), "plan": plan })
        )
    }

    /// Reads a file. The checksum covers the content, so indentation, line ends and the encoding may have changed.
    ///
    /// # Errors
    /// If the file is no intact plan of this format version.
    pub fn decode(bytes: &[u8]) -> Result<Self, PlanFileError> {
        let text = text::decode_lossy(bytes);
        if text::is_blank(&text) {
            return Err(PlanFileError::Empty);
        }
        let file: Value = serde_json::from_str(&text).map_err(|error| match Self::is_plan_file(bytes) {
            true => PlanFileError::Syntax(error.line()),
            false => PlanFileError::Foreign,
        })?;
        match file["version"].as_u64().filter(|_| file["format"] == FORMAT) {
            None => Err(PlanFileError::Foreign),
            Some(VERSION) if file["sha256"] != compute_checksum(&file["plan"]) => {
                Err(PlanFileError::Checksum)
            }
            Some(VERSION) => Self::deserialize(&file["plan"])
                .ok()
                .filter(|plan| !plan.clusters.is_empty())
                .ok_or(PlanFileError::Foreign),
            Some(other) => Err(PlanFileError::Version(other)),
        }
    }

    /// Whether a file is a saved plan, even a damaged plan.
    pub fn is_plan_file(bytes: &[u8]) -> bool {
        let text = text::decode_lossy(bytes);
        text.trim_start().starts_with('{') && text.contains(&format!("\"{FORMAT}\""))
    }
}

fn compute_checksum(plan: &Value) -> String {
    digest::sha256(plan.to_string().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file of format version 1, which must stay readable as long as [`VERSION`] is 1.
    const STORED: &str = include_str!("version-1.json");

    #[test]
    fn the_stored_format_is_read_in_any_layout_and_written_unchanged() {
        let plan = SavedPlan::decode(STORED.as_bytes()).unwrap();
        assert_eq!(plan.encode(), STORED);
        let from_windows = format!("\u{feff}{}", STORED.replace('\n', "\r\n").replace("  ", "\t"));
        assert_eq!(SavedPlan::decode(from_windows.as_bytes()), Ok(plan));
    }

    #[test]
    fn damaged_and_foreign_files_are_refused() {
        let refuse = |text: &str| SavedPlan::decode(text.as_bytes()).unwrap_err();
        assert_eq!(refuse("\n"), PlanFileError::Empty);
        for foreign in ["clusters: {}", "[]", r#"{"version": 1, "plans": []}"#] {
            assert_eq!(refuse(foreign), PlanFileError::Foreign);
        }
        assert!(matches!(refuse(&STORED[..STORED.len() / 2]), PlanFileError::Syntax(_)));
        assert_eq!(refuse(&STORED.replace("interrupts", "erases")), PlanFileError::Checksum);
        assert_eq!(refuse(&STORED.replace("\"version\": 1", "\"version\": 2")), PlanFileError::Version(2));
    }
}
