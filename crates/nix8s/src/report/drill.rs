//! The result of a fire drill, as text, as a runbook and as JSON.

use std::collections::BTreeSet;

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MachineName;
use nix8s_core::secret::backup::LastBackup;
use nix8s_core::value::List;
use nix8s_core::value::format_age;
use nix8s_sim::rehearse::drill::Task;
use schemars::JsonSchema;
use serde::Serialize;

use super::status::format_date;

/// The result of a fire drill.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrillReport {
    /// The version of this document.
    pub version: u32,
    /// The cluster.
    pub cluster: ClusterName,
    /// When the drill was run.
    pub at: Timestamp,
    /// When the machines were last observed.
    pub observed: Timestamp,
    /// The machines that were lost.
    pub lost: BTreeSet<MachineName>,
    /// The number of etcd members with a vote.
    pub voters: usize,
    /// How many of these members survive.
    pub surviving_voters: usize,
    /// Whether the API still answers at its endpoint.
    pub api_survives: bool,
    /// The replicated volumes that lose their last up-to-date copy.
    pub lost_volumes: BTreeSet<String>,
    /// The newest backup that this computer has made, with the destinations that survive.
    pub backup: Option<LastBackup>,
    /// The commands that were carried out in the simulation.
    pub steps: Vec<DrillStep>,
    /// The simulated seconds that the commands have taken.
    pub took_s: i64,
    /// Why the cluster has not come back; null if the commands have worked.
    pub failure: Option<String>,
    /// The facts that were not recorded and had to be assumed.
    pub assumed: Vec<String>,
}

/// One step of a runbook.
#[derive(Debug, Serialize, JsonSchema)]
pub struct DrillStep {
    /// What the user does in this step.
    pub instruction: String,
    /// The command line.
    pub command: String,
}

impl DrillStep {
    /// Describes a task of the drill.
    pub fn from_task(cluster: &ClusterName, task: &Task, global_flags: &str) -> Self {
        let (instruction, command) = match task {
            Task::Replace(name) => {
                (format!("Start a new machine at the address of {name}."), format!("node replace {name}"))
            }
            Task::Recover(lost) => {
                let flags: String = lost.iter().map(|name| format!(" --lost {name}")).collect();
                (
                    "Keep the lost machines switched off, and restart etcd.".to_owned(),
                    format!("recover {cluster}{flags}"),
                )
            }
            Task::Install => (
                "Install the new machines. If the run ends with `lost-data`, that is expected: continue."
                    .to_owned(),
                format!("apply {cluster}"),
            ),
            Task::Restore(backup) => {
                ("Restore the newest backup.".to_owned(), format!("restore {cluster} --from {backup}"))
            }
            Task::Apply(limit) => {
                let flag = limit.map(|limit| format!(" --max-affected {limit}")).unwrap_or_default();
                ("Bring every machine to its configured state.".to_owned(), format!("apply {cluster}{flag}"))
            }
        };
        Self { instruction, command: format!("nix8s {command}{global_flags}") }
    }
}

impl DrillReport {
    /// The report for a terminal.
    pub fn render_text(&self) -> String {
        let damage: String =
            self.list_damage().iter().map(|(part, text)| format!("  {part:<8} {text}\n")).collect();
        let steps =
            self.steps.iter().zip(1..).map(|(step, number)| {
                format!("{number:>3}. {}\n       {}\n", step.instruction, step.command)
            });
        let heading = if self.steps.is_empty() { "" } else { "\nTo bring the cluster back:\n" };
        let (lost, observed) = (List::new(&self.lost), format_age(self.at, self.observed));
        format!(
            "If {} loses {lost} (as observed {observed} ago):\n{damage}{heading}{}\n{}\n",
            self.cluster,
            steps.collect::<String>(),
            self.describe_outcome()
        )
    }

    /// The report as a Markdown page. Its first word lets a later drill recognise and replace the file.
    pub fn render_runbook(&self) -> String {
        let damage: String =
            self.list_damage().iter().map(|(part, text)| format!("| {part} | {text} |\n")).collect();
        let steps = self
            .steps
            .iter()
            .map(|step| format!("1. {}\n\n   ```sh\n   {}\n   ```\n\n", step.instruction, step.command));
        let assumed: String = self.assumed.iter().map(|fact| format!("- Assumed: {fact}.\n")).collect();
        format!(
            "<!--nix8s-runbook-->\n# {} has lost {}\n\nThis runbook was rehearsed on {}, from the observation of {}.\n\n\
             ## Impact\n\n| part | state |\n|---|---|\n{damage}\n## Steps\n\n{}{}\n\n## Before you begin\n\n\
             - You need the project directory and your age key.\n\
             - Before a restore, run `nix8s backup list`: there may be a newer backup by now.\n\
             - If a lost machine has a `mac` in the configuration, change it to that of the new machine.\n\
             - `nix8s apply` shows the SSH host key of each new machine, and how to accept the key.\n{assumed}",
            self.cluster,
            List::new(&self.lost),
            format_date(self.at),
            format_date(self.observed),
            steps.collect::<String>(),
            self.describe_outcome(),
        )
    }

    fn list_damage(&self) -> [(&'static str, String); 4] {
        let quorum = if self.surviving_voters * 2 > self.voters { "keeps" } else { "loses" };
        let volumes = match self.lost_volumes.is_empty() {
            true => "no replicated volume loses its last copy".to_owned(),
            false => format!("the last copy of {} is lost", List::new(&self.lost_volumes)),
        };
        let backup = match &self.backup {
            None => "this computer has made no backup; `nix8s backup now` makes a backup".to_owned(),
            Some(backup) if backup.places.is_empty() => {
                "the newest backup is stored only on the lost machines".to_owned()
            }
            Some(backup) => {
                format!("{} old, in {}", format_age(self.at, backup.at), List::new(&backup.places))
            }
        };
        [
            (
                "etcd",
                format!(
                    "{quorum} its quorum, with {} of {} members left",
                    self.surviving_voters, self.voters
                ),
            ),
            ("API", if self.api_survives { "stays available" } else { "is unavailable" }.to_owned()),
            ("volumes", format!("{volumes}; local volumes are lost")),
            ("backup", backup),
        ]
    }

    fn describe_outcome(&self) -> String {
        match &self.failure {
            None => format!(
                "In the simulation, these steps brought the cluster back in {} minutes.",
                self.took_s / 60
            ),
            Some(failure) => format!("The cluster did not come back in the simulation: {failure}."),
        }
    }
}
