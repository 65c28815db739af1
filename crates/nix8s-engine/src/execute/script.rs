//! Runs a user's script after checking its conditions. A script runs once, and is never retried automatically.

use nix8s_core::model::MachineName;
use nix8s_core::model::RunsOn;
use nix8s_core::model::Script;
use nix8s_core::model::ScriptBody;
use nix8s_core::state::event::Failure;
use nix8s_core::state::history::NOT_NEEDED_PREFIX;
use nix8s_core::tool::Command;
use nix8s_core::tool::script;
use nix8s_core::tool::script::ScriptContext;
use nix8s_core::value::redacted::reference;

use super::StepResult;
use super::access::find_machine;
use super::failure::from_exec_error;
use super::failure::from_exit_status;
use super::failure::permanent;
use crate::port::ExecError;
use crate::user_secrets;
use crate::world::World;
use nix8s_core::tool::last_lines;

/// Runs a script for a machine, or for the cluster.
pub async fn run_script(world: &World, name: &str, about: Option<&MachineName>, digest: &str) -> StepResult {
    let bootstrap = &world.cluster.bootstrap;
    let found = bootstrap.find_script(name, about).filter(|script| script.digest == digest);
    let Some(script) = found else {
        return Err(permanent(format!("the script {name} has changed since the plan was made")));
    };
    let name = about.or(script.on.as_ref());
    let machine = match (name, script.place) {
        (Some(name), RunsOn::Node) => Some(find_machine(world, name)?),
        // A script that runs on this computer needs no address of the machine.
        (Some(name), RunsOn::Local) => world.machine(name),
        (None, _) => None,
    };
    let machine = machine.map(|machine| &**machine);
    let state_dir = world.state_dir();
    let about = ScriptContext { cluster: &world.cluster, name, machine, state_dir: &state_dir };
    let of_phase =
        bootstrap.find_phase_condition(script).map(|body| (body, RunsOn::Local, "its phase's condition"));
    let own = script.condition.as_ref().map(|body| (body, script.place, "its condition"));
    for (body, place, what) in of_phase.into_iter().chain(own) {
        if let Some(status) = run_condition(world, script, body, place, about, what).await? {
            return Ok(Some(format!("{NOT_NEEDED_PREFIX}{what} exits with {status}")));
        }
    }
    let mut command = script::run(script, about).ok_or_else(|| explain_missing_machine(script))?;
    for file in command.files.values_mut() {
        file.text = user_secrets::resolve_with(world, file.text.expose(), reference::resolve_script)
            .await
            .map_err(super::failure::transient)?;
    }
    if let Some(mut settings) = script.settings.clone() {
        for text in reference::list_strings_to_resolve(&mut settings) {
            let resolved = user_secrets::resolve_with(world, text, reference::resolve_text).await;
            resolved.map_err(super::failure::transient)?.expose().clone_into(text);
        }
        // The settings go into the environment, because every user of this computer could read a command-line argument.
        command.environment.insert(script::SETTINGS.to_owned(), settings.to_string());
    }
    match world.exec(&command).await {
        Ok(output) if output.status == 0 => Ok(format_script_note(&output.stderr)),
        Ok(output) => Err(make_permanent(from_exit_status("the script", &output))),
        Err(error) => Err(make_permanent(explain_exec_error("the script", &command, &error))),
    }
}

/// Formats the note of a successful script from the last lines of its stderr.
fn format_script_note(stderr: &str) -> Option<String> {
    let last_output = last_lines(stderr);
    (!last_output.is_empty()).then(|| format!("output: {last_output}"))
}

/// Runs a condition, and returns the exit code if the condition is false.
async fn run_condition(
    world: &World,
    script: &Script,
    body: &ScriptBody,
    place: RunsOn,
    about: ScriptContext<'_>,
    what: &str,
) -> Result<Option<i32>, Failure> {
    let command =
        script::run_condition(script, body, place, about).ok_or_else(|| explain_missing_machine(script))?;
    match world.exec(&command).await {
        Ok(output) => Ok(Some(output.status).filter(|status| *status != 0)),
        Err(error) => Err(make_permanent(explain_exec_error(what, &command, &error))),
    }
}

fn explain_missing_machine(script: &Script) -> Failure {
    permanent(format!("the script {} must run on a machine, but belongs to no machine", script.name))
}

fn explain_exec_error(what: &str, command: &Command, error: &ExecError) -> Failure {
    match error {
        ExecError::TimedOut => {
            permanent(format!("{what} did not finish within {} s", command.timeout.as_secs()))
        }
        ExecError::Refused
        | ExecError::WrongKey { .. }
        | ExecError::UnknownKey { .. }
        | ExecError::Denied { .. }
        | ExecError::NotConnected { .. }
        | ExecError::Lost
        | ExecError::NoAddress
        | ExecError::Missing { .. } => from_exec_error(what, error),
    }
}

/// Makes a failure permanent. The effect of running a script twice is unknown, so the user has to decide about a retry.
fn make_permanent(failure: Failure) -> Failure {
    Failure { class: nix8s_core::state::effect::FailureClass::Permanent, ..failure }
}
