//! Builds the commands for users' scripts: their environment, and what bash gets in addition to the script.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Command;
use super::FILES;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::RunsOn;
use crate::model::Script;
use crate::model::ScriptBody;
use crate::model::ScriptGate;
use crate::secret::delivery::File;

/// The lines that precede every bash script. They stop the script at the first failing command, and define functions that print
/// messages.
pub const PRELUDE: &str = "\
set -euo pipefail
log() { printf '%s\\n' \"$*\" >&2; }
warn() { printf 'warning: %s\\n' \"$*\" >&2; }
error() { printf 'error: %s\\n' \"$*\" >&2; exit 1; }
";

/// The state directory of nix8s on machines, which `STATE_DIR` contains there.
pub const STATE_DIR_ON_MACHINE: &str = "/var/lib/nix8s";

/// The variable with the name of the running script.
pub const SCRIPT: &str = "NIX8S_SCRIPT";

/// The variable with the name of the script whose condition is running.
pub const CONDITION_OF: &str = "NIX8S_CONDITION_OF";

/// The variable with the name of the running user reconciler.
pub const RECONCILER: &str = "NIX8S_RECONCILER";

/// The variable with the settings of an external provisioner.
pub const SETTINGS: &str = "NIX8S_SETTINGS";

/// The variable that is set for a health check.
pub const HEALTH_CHECK: &str = "NIX8S_HEALTH_CHECK";

/// The time limit of a condition, which only checks something.
const CONDITION_TIMEOUT: Duration = Duration::from_secs(60);

/// What a script runs for, and the state directory on this computer.
#[derive(Debug, Clone, Copy)]
pub struct ScriptContext<'a> {
    /// The cluster that the script belongs to.
    pub cluster: &'a Cluster,
    /// The name of the machine, if the script runs for a machine.
    pub name: Option<&'a MachineName>,
    /// The machine's configuration; `None` if only the name is known.
    pub machine: Option<&'a Machine>,
    /// The state directory on this computer.
    pub state_dir: &'a str,
}

/// Runs a script. Returns `None` if the script must run on a machine, but the context has no configured machine.
pub fn run(script: &Script, about: ScriptContext<'_>) -> Option<Command> {
    let named = [(SCRIPT, script.name.clone()), ("NIX8S_WHEN", script.when.to_string())];
    build_command(&script.body, script.place, about, named, script.timeout)
}

/// Runs a script's condition on this computer or on the machine, as `place` says.
pub fn run_condition(
    script: &Script,
    condition: &ScriptBody,
    place: RunsOn,
    about: ScriptContext<'_>,
) -> Option<Command> {
    let named = [(CONDITION_OF, script.name.clone()), ("NIX8S_WHEN", script.when.to_string())];
    build_command(condition, place, about, named, CONDITION_TIMEOUT)
}

/// Runs a health check of the user; `None` as in [`run`].
pub fn run_health_check(gate: &ScriptGate, timeout: Duration, about: ScriptContext<'_>) -> Option<Command> {
    let named = [(HEALTH_CHECK, "1".to_owned()), ("NIX8S_WHEN", "check-gates".to_owned())];
    build_command(&gate.run, gate.place, about, named, timeout)
}

/// Runs a user's reconciler on this computer, either once or until it is stopped.
pub fn run_reconciler(name: &str, argv: &[String], interval: Duration, about: ScriptContext<'_>) -> Command {
    let interval = ("RECONCILE_INTERVAL", interval.as_secs().to_string());
    let named = [(RECONCILER, name.to_owned()), interval];
    let body = ScriptBody::Run(argv.to_vec());
    build_command(&body, RunsOn::Local, about, named, Duration::MAX).expect("it runs on this computer")
}

fn build_command(
    body: &ScriptBody,
    place: RunsOn,
    about: ScriptContext<'_>,
    named: [(&str, String); 2],
    timeout: Duration,
) -> Option<Command> {
    let mut argv = vec!["env".to_owned()];
    let variables = named.into_iter().chain(list_variables(place, about));
    argv.extend(variables.map(|(name, value)| format!("{name}={value}")));
    let mut files = BTreeMap::new();
    match body {
        ScriptBody::Run(own) => argv.extend(own.iter().cloned()),
        ScriptBody::Text(text) => {
            argv.extend(["bash".to_owned(), format!("{FILES}/script")]);
            files.insert("script".to_owned(), File::private(format!("{PRELUDE}{text}\n")));
        }
    }
    let command = match (place, about.machine) {
        (RunsOn::Local, _) => Command::local(argv, timeout),
        (RunsOn::Node, Some(machine)) => Command::on_machine(machine, argv, timeout),
        (RunsOn::Node, None) => return None,
    };
    Some(Command { files, ..command })
}

/// The environment variables of every script.
fn list_variables(place: RunsOn, about: ScriptContext<'_>) -> Vec<(&'static str, String)> {
    let ScriptContext { cluster, name, machine, state_dir } = about;
    let (state_dir, kubeconfig) = match place {
        RunsOn::Local => (state_dir.to_owned(), format!("{state_dir}/k8s/kubeconfig")),
        RunsOn::Node => {
            let control_plane = machine.is_some_and(|machine| machine.role == Role::ControlPlane);
            (
                STATE_DIR_ON_MACHINE.to_owned(),
                if control_plane { cluster.distribution.row().kubeconfig.to_owned() } else { String::new() },
            )
        }
    };
    let ip = machine.and_then(|machine| machine.ip).map(|ip| ip.to_string());
    vec![
        ("STATE_DIR", state_dir),
        ("CLUSTER", cluster.name.to_string()),
        ("NODE", name.map(|name| name.to_string()).unwrap_or_default()),
        ("NODE_IP", ip.unwrap_or_default()),
        ("KUBECONFIG", kubeconfig),
        ("DRY_RUN", "0".to_owned()),
    ]
}

/// Whether a command runs the user's own code, which the simulation never runs.
pub fn is_user_command(command: &Command) -> bool {
    let first = command.argv.get(1).map(String::as_str).unwrap_or_default();
    let mut names = [SCRIPT, CONDITION_OF, RECONCILER, HEALTH_CHECK].into_iter();
    command.argv.first().is_some_and(|program| program == "env")
        && names.any(|name| first.strip_prefix(name).is_some_and(|rest| rest.starts_with('=')))
}
