//! The user's own commands: scripts, the phases that they belong to, and reconcilers.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::MachineName;

/// All scripts, phases and reconcilers of the user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Bootstrap {
    /// The bootstrap phases, by order and name.
    pub phases: Vec<Phase>,
    /// The scripts in their default order, in which each script comes after its dependencies.
    pub scripts: Vec<Script>,
    /// The user's reconcilers, by name.
    pub reconcilers: BTreeMap<String, UserReconciler>,
}

/// Only the built-in phases.
impl Default for Bootstrap {
    fn default() -> Self {
        let phase = |(name, order): &(&str, u32)| Phase {
            name: (*name).to_owned(),
            order: *order,
            condition: None,
            is_built_in: true,
        };
        let phases = BUILT_IN_PHASES.iter().map(phase).collect();
        Self { phases, scripts: Vec::new(), reconcilers: BTreeMap::new() }
    }
}

/// The names of the built-in phases.
pub mod phase_name {
    /// Secrets are generated.
    pub const PRE: &str = "pre";
    /// A phase for user scripts only, without built-in steps.
    pub const DISCOVERY: &str = "discovery";
    /// Machines are created and installed.
    pub const PROVISIONING: &str = "provisioning";
    /// Machines join, and are kept as configured.
    pub const KUBERNETES: &str = "kubernetes";
    /// The platform is installed.
    pub const COZYSTACK: &str = "cozystack";
    /// A phase for user scripts only, without built-in steps.
    pub const POST: &str = "post";
}

/// The built-in phases and their orders.
pub const BUILT_IN_PHASES: &[(&str, u32)] = &[
    (phase_name::PRE, 0),
    (phase_name::DISCOVERY, 100),
    (phase_name::PROVISIONING, 200),
    (phase_name::KUBERNETES, 300),
    (phase_name::COZYSTACK, 400),
    (phase_name::POST, 1000),
];

/// The phase of scripts that do not specify a phase.
pub const PHASE_DEFAULT: &str = phase_name::POST;

/// The name of a built-in reconciler that user-defined reconcilers may depend on. It never has any work, because extensions are
/// part of the NixOS systems.
pub const EXTENSION_RECONCILER: &str = "extension";

/// The pseudo-phase after all phases, for `bootstrap.activationScripts`. The name contains a dot, so it cannot collide with a real
/// phase.
pub const FINAL_PHASE: (&str, u32) = ("bootstrap.activationScripts", u32::MAX);

/// A bootstrap phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Phase {
    /// The name of the phase.
    pub name: String,
    /// No step of a phase starts before all phases with lower orders are finished.
    pub order: u32,
    /// A command that must exit with 0 for the phase's scripts to run.
    pub condition: Option<ScriptBody>,
    /// Whether the phase is built in.
    pub is_built_in: bool,
}

/// A script that the user has configured.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Script {
    /// The name of the script, which is unique among the scripts of a machine.
    pub name: String,
    /// When the script runs.
    pub when: ScriptTrigger,
    /// Once for the cluster, or once for each machine.
    pub scope: Scope,
    /// The machines that the script runs for. `None` means all machines.
    pub nodes: Option<BTreeSet<MachineName>>,
    /// For a cluster-scoped script, the machine that `NODE` names. With `where: node`, the script runs on this machine.
    pub on: Option<MachineName>,
    /// Where the script runs.
    #[serde(rename = "where")]
    pub place: RunsOn,
    /// The command or the text of the script.
    pub body: ScriptBody,
    /// The settings of an external provisioner. They may have passwords and references to secrets.
    #[serde(skip)]
    pub settings: Option<serde_json::Value>,
    /// The scripts that must run before this script.
    pub deps: BTreeSet<String>,
    /// A command that must exit with 0 for the script to run.
    pub condition: Option<ScriptBody>,
    /// How long the script may run.
    pub timeout: Duration,
    /// Whether a failure blocks the following steps.
    pub on_failure: OnFailure,
    /// Whether the script runs again after it has succeeded.
    pub repeat: Repeat,
    /// The digest of the script and of its dependencies. A script with a changed digest counts as a new script.
    pub digest: String,
}

/// When a script runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScriptTrigger {
    /// Before a transition of a machine.
    Before(Transition),
    /// After a transition of a machine.
    After(Transition),
    /// When a machine that was never installed does not answer.
    Absent,
    /// When a step has failed.
    OnError,
    /// In a bootstrap phase.
    Phase {
        /// The phase's name.
        name: String,
        /// The phase's order.
        order: u32,
    },
}

/// Transitions of a machine that hooks can be attached to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Transition {
    /// The machine is installed or adopted.
    Provision,
    /// The machine joins the cluster.
    Join,
    /// The machine's pods are evicted.
    Drain,
    /// The machine's system is updated.
    Update,
    /// The machine has left the cluster.
    Delete,
}

/// Whether a script runs for the cluster or for machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// Once for the cluster.
    Cluster,
    /// Once for each machine.
    Node,
}

/// Where a script runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum RunsOn {
    /// On the computer that runs nix8s.
    Local,
    /// On the machine that the script is for.
    Node,
}

/// The command of a script or a condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", from = "Written")]
pub enum ScriptBody {
    /// A program with its arguments.
    Run(Vec<String>),
    /// A bash script.
    Text(String),
}

/// A command in the configuration.
#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Arguments(Vec<String>),
    Script(String),
}

impl From<Written> for ScriptBody {
    fn from(written: Written) -> Self {
        match written {
            Written::Arguments(argv) => Self::Run(argv),
            Written::Script(text) => Self::Text(text),
        }
    }
}

/// What happens if a script fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum OnFailure {
    /// The steps after it are blocked until the user acts.
    Stop,
    /// The failure is recorded, and everything else continues.
    Continue,
}

/// Whether a script of a phase runs again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Repeat {
    /// Once, until its content changes.
    Never,
    /// Once in every run.
    EachApply,
}

/// A user-defined reconciler: an executable that `nix8s run` starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct UserReconciler {
    /// Whether the reconciler is started.
    pub enable: bool,
    /// Reconcilers, built-in or the user's, that must have succeeded once before this one starts.
    pub after: Vec<String>,
    /// The program with its arguments.
    pub run: Vec<String>,
    /// How often the reconciler is started. For `None`, see [`UserReconciler::is_long_running`].
    pub interval: Option<Duration>,
    /// The files and directories whose changes trigger the reconciler.
    pub watch_paths: Vec<String>,
    /// Whether the program has a loop of its own, even if it has an interval.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_daemon: bool,
}

impl Bootstrap {
    /// The script with this name, for this machine or for the cluster.
    pub fn find_script(&self, name: &str, machine: Option<&MachineName>) -> Option<&Script> {
        self.scripts.iter().find(|script| {
            script.name == name
                && match machine {
                    Some(machine) => script.scope == Scope::Node && script.applies_to(machine),
                    None => script.scope == Scope::Cluster,
                }
        })
    }

    /// The condition of a script's phase.
    pub fn find_phase_condition(&self, script: &Script) -> Option<&ScriptBody> {
        let ScriptTrigger::Phase { name, .. } = &script.when else { return None };
        self.phases.iter().find(|phase| phase.name == *name)?.condition.as_ref()
    }
}

impl Script {
    /// Whether the script runs for this machine.
    pub fn applies_to(&self, machine: &MachineName) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.contains(machine))
    }
}

impl UserReconciler {
    /// Whether the reconciler runs until it is stopped, instead of being started periodically.
    pub fn is_long_running(&self) -> bool {
        self.is_daemon || (self.interval.is_none() && self.watch_paths.is_empty())
    }
}

impl Transition {
    /// The name of the transition in `when`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Provision => "provision",
            Self::Join => "join",
            Self::Drain => "drain",
            Self::Update => "update",
            Self::Delete => "delete",
        }
    }
}

impl std::fmt::Display for ScriptTrigger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Before(transition) => write!(f, "pre-{}", transition.as_str()),
            Self::After(transition) => write!(f, "post-{}", transition.as_str()),
            Self::Absent => f.write_str("absent"),
            Self::OnError => f.write_str("on-error"),
            Self::Phase { name, .. } => write!(f, "phase {name}"),
        }
    }
}
