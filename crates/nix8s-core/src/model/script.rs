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
    /// Scripts in the order in which they run by default: those that others depend on come first.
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
        let phases = BUILT_IN.iter().map(phase).collect();
        Self { phases, scripts: Vec::new(), reconcilers: BTreeMap::new() }
    }
}

/// The names of the built-in phases.
pub mod phase_name {
    /// Secrets are generated.
    pub const PRE: &str = "pre";
    /// Only for scripts: no step of nix8s belongs to it.
    pub const DISCOVERY: &str = "discovery";
    /// Machines are created and installed.
    pub const PROVISIONING: &str = "provisioning";
    /// Machines join, and are kept as configured.
    pub const KUBERNETES: &str = "kubernetes";
    /// The platform is installed.
    pub const COZYSTACK: &str = "cozystack";
    /// Only for scripts: no step of nix8s belongs to it.
    pub const POST: &str = "post";
}

/// The built-in phases and their orders.
pub const BUILT_IN: &[(&str, u32)] = &[
    (phase_name::PRE, 0),
    (phase_name::DISCOVERY, 100),
    (phase_name::PROVISIONING, 200),
    (phase_name::KUBERNETES, 300),
    (phase_name::COZYSTACK, 400),
    (phase_name::POST, 1000),
];

/// The phase of scripts that name none.
pub const PHASE_DEFAULT: &str = phase_name::POST;

/// A reconciler that users' own may depend on, and that never has anything to do: extensions are part of systems.
pub const EXTENSION: &str = "extension";

/// The pseudo-phase after all phases, for `bootstrap.activationScripts`. Its name is the path of a key, so no
/// phase can have it.
pub const LAST: (&str, u32) = ("bootstrap.activationScripts", u32::MAX);

/// A bootstrap phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Phase {
    /// The name of the phase.
    pub name: String,
    /// No step of a phase starts before all phases with lower orders are finished.
    pub order: u32,
    /// Its scripts run only if this command exits with 0.
    pub condition: Option<Body>,
    /// Whether it is built in.
    pub is_built_in: bool,
}

/// A script that the user has configured.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Script {
    /// Its name: unique among the scripts of a machine.
    pub name: String,
    /// When it runs.
    pub when: Moment,
    /// Once for the cluster, or once for each machine.
    pub scope: Scope,
    /// The machines that it runs for; `None`: all of them.
    pub nodes: Option<BTreeSet<MachineName>>,
    /// For a script of the cluster: the machine that `NODE` names, and on which it runs if its place is a
    /// machine.
    pub on: Option<MachineName>,
    /// Where it runs.
    #[serde(rename = "where")]
    pub place: RunsOn,
    /// The command or the text of the script.
    pub body: Body,
    /// The settings of an external provisioner. They may have passwords and references to secrets.
    #[serde(skip)]
    pub settings: Option<serde_json::Value>,
    /// Scripts that must run before it.
    pub deps: BTreeSet<String>,
    /// It runs only if this command exits with 0.
    pub condition: Option<Body>,
    /// How long it may run.
    pub timeout: Duration,
    /// Whether a failure blocks the steps after it.
    pub on_failure: OnFailure,
    /// Whether it runs again after it has succeeded.
    pub repeat: Repeat,
    /// Digest of its content and that of its dependencies: a change makes it another script.
    pub digest: String,
}

/// When a script runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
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
    /// It is installed, or adopted.
    Provision,
    /// It joins the cluster.
    Join,
    /// Its pods are evicted.
    Drain,
    /// Its system is updated.
    Update,
    /// It has left the cluster.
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
pub enum Body {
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

impl From<Written> for Body {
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

/// A reconciler of the user's: an executable that `nix8s run` starts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct UserReconciler {
    /// Whether it is started.
    pub enable: bool,
    /// Reconcilers, built-in or the user's, that must have succeeded once before this one starts.
    pub after: Vec<String>,
    /// The program with its arguments.
    pub run: Vec<String>,
    /// How often it is started; `None`: see [`UserReconciler::is_long_running`].
    pub interval: Option<Duration>,
    /// Files and directories that trigger it when they change.
    pub watch_paths: Vec<String>,
}

impl Bootstrap {
    /// The script with this name, for this machine or for the cluster.
    pub fn script(&self, name: &str, machine: Option<&MachineName>) -> Option<&Script> {
        self.scripts.iter().find(|script| {
            script.name == name
                && match machine {
                    Some(machine) => script.scope == Scope::Node && script.concerns(machine),
                    None => script.scope == Scope::Cluster,
                }
        })
    }

    /// The condition of a script's phase.
    pub fn phase_condition(&self, script: &Script) -> Option<&Body> {
        let Moment::Phase { name, .. } = &script.when else { return None };
        self.phases.iter().find(|phase| phase.name == *name)?.condition.as_ref()
    }
}

impl Script {
    /// Whether it runs for this machine.
    pub fn concerns(&self, machine: &MachineName) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.contains(machine))
    }
}

impl UserReconciler {
    /// Whether it runs until it is stopped, instead of being started periodically.
    pub fn is_long_running(&self) -> bool {
        self.interval.is_none() && self.watch_paths.is_empty()
    }
}

impl Transition {
    /// Its name in `when`.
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

impl std::fmt::Display for Moment {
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
