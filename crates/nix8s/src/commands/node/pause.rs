//! `nix8s node drain` and `undrain`: pauses a machine, for example to add memory.

use std::sync::Arc;
use std::time::Duration;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::approval::Approval;
use nix8s_core::event::Failure;
use nix8s_core::model::MachineName;
use nix8s_core::observed::ApiSeen;
use nix8s_core::value::size::parse_duration;
use nix8s_engine::execute;
use nix8s_engine::execute::NotPaused;
use nix8s_engine::port::KubeError;
use nix8s_engine::state::overview;
use nix8s_engine::world::REQUEST;
use nix8s_engine::world::World;
use serde_json::json;

use crate::context::Cx;
use crate::context::complete;
use crate::context::environment;
use crate::context::project;
use crate::context::project::ConfiguredMachine;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::report::json as document;

const DRAIN_EXAMPLES: &str = "\
Examples:
  nix8s node drain w3      evicts its pods; then switch it off
  nix8s node undrain w3    it accepts pods again

Pods are evicted at once, within their disruption budgets. Until `undrain`, no plan changes the machine, on any computer. \
To remove a machine from its cluster: `nix8s node delete`.";

/// Pause a machine: evict its pods, and do not change it until `undrain`
#[derive(Debug, clap::Args)]
#[command(after_help = DRAIN_EXAMPLES)]
pub struct DrainArgs {
    /// The machine's name, or its member's if that is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// How long it may take, for example 30m [default: upgrade.drainTimeout]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
}

const UNDRAIN_EXAMPLES: &str = "\
Example:
  nix8s node undrain w3";

/// End a pause: the machine accepts pods again
#[derive(Debug, clap::Args)]
#[command(after_help = UNDRAIN_EXAMPLES)]
pub struct UndrainArgs {
    /// The machine's name, or its member's if that is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
}

/// Pauses a machine.
pub fn drain(cx: &Cx<'_>, args: &DrainArgs) -> Result<Exit, CliError> {
    let DrainArgs { node, timeout } = args;
    let found = project::find_machine(&project::load_fleet(cx)?, node)?;
    let name = found.machine.name.clone();
    let timeout = timeout.unwrap_or(found.cluster.upgrade.drain_timeout);
    let (note, api) = on(cx, &found, async |world| {
        let held = |why: &str| cx.out.say(&format!("{name}: {why}"));
        let note =
            execute::pause(world, &name, timeout, held).await.map_err(|failure| failed(&name, failure))?;
        Ok((note, world.kube(REQUEST, world.ports.kube.inspect()).await.ok()))
    })?;
    let note = note.map_or_else(String::new, |note| format!(" ({note})"));
    let text = format!("is paused{note}: nix8s does not change it until `nix8s node undrain {name}`");
    reported(cx, &found, "paused", &text);
    record_paused(cx, &found, true)?;
    if let Some(text) = api.and_then(|api| outage(&api, &name)) {
        cx.out.say(&text);
    }
    Ok(Exit::Done)
}

/// Ends a pause.
pub fn undrain(cx: &Cx<'_>, args: &UndrainArgs) -> Result<Exit, CliError> {
    let UndrainArgs { node } = args;
    let found = project::find_machine(&project::load_fleet(cx)?, node)?;
    let name = &found.machine.name;
    on(cx, &found, async |world| {
        let done = world.kube(REQUEST, world.ports.kube.set_paused(name, false)).await;
        done.map_err(|error| refused(name, "could not be uncordoned", &error))
    })?;
    reported(cx, &found, "resumed", "accepts pods again and is included in the next apply");
    record_paused(cx, &found, false)?;
    Ok(Exit::Done)
}

/// Updates `status`. If another process holds the lock, it observes the machines soon anyway.
fn record_paused(cx: &Cx<'_>, found: &ConfiguredMachine, is_paused: bool) -> Result<(), CliError> {
    let Some(state) = state_dir::try_to_plan(cx, &found.cluster.name, "node")? else { return Ok(()) };
    overview::set_paused(&*state, &found.machine.name, is_paused)
        .map_err(|error| state_dir::explain_io_error(&state, error))
}

/// Works on a cluster without taking its lock: only a Node object changes, as with kubectl.
fn on<T>(
    cx: &Cx<'_>,
    found: &ConfiguredMachine,
    work: impl AsyncFnOnce(&World) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let cluster = &found.cluster;
    if !cx.global.simulate {
        let state = state_dir::open_to_read(cx, &cluster.name)?;
        return environment::build_runtime(cx.global)?.block_on(async {
            work(&environment::open_read_only(cx, cluster, &state, Approval::default())?).await
        });
    }
    let state = state_dir::open_to_plan(cx, &cluster.name, "node")?;
    environment::build_runtime(cx.global)?.block_on(async {
        let environment =
            environment::open_for_changes(cx, cluster, &Arc::clone(&state), Approval::default())?;
        let result = work(&environment.world).await;
        environment.close().map_err(|error| state_dir::explain_io_error(&state, error))?;
        result
    })
}

/// The error of an incomplete drain, which says whether the machine is cordoned.
fn failed(name: &MachineName, failure: NotPaused) -> CliError {
    let (Failure { message, hint, .. }, state) = match failure {
        NotPaused::Cordon(failure) => {
            (failure, format!("No pod was evicted. `nix8s node drain {name}` tries again."))
        }
        NotPaused::Drain(failure) => (
            failure,
            format!(
                "It accepts no new pods. `nix8s node drain {name}` continues, with --timeout for more time; \
                 `nix8s node undrain {name}` cancels."
            ),
        ),
    };
    let error = CliError::new(ErrorKind::MachineFailed, format!("{name} could not be drained: {message}"));
    let error = hint.into_iter().fold(error, |error, hint| error.hint(format!("{hint}.")));
    error.hint(state)
}

fn refused(name: &MachineName, what: &str, error: &KubeError) -> CliError {
    CliError::new(ErrorKind::MachineFailed, format!("{name} {what}: {error}"))
}

/// What is unavailable while a control plane is off, if that includes the API.
fn outage(api: &ApiSeen, name: &MachineName) -> Option<String> {
    if !api.nodes.get(name)?.control_plane {
        return None;
    }
    let all = api.nodes.values().filter(|node| node.control_plane).count();
    let others = api.nodes.iter().filter(|(other, node)| *other != name && node.control_plane && node.ready);
    let others = others.count();
    (others * 2 <= all).then(|| {
        format!(
            "While {name} is switched off, the API is unavailable: {others} of {all} control planes are \
                 not a majority of etcd."
        )
    })
}

fn reported(cx: &Cx<'_>, found: &ConfiguredMachine, kind: &str, text: &str) {
    let name = &found.machine.name;
    match cx.out.format {
        Format::Json => cx.out.json(&json!({
            "version": document::VERSION, "cluster": found.cluster.name, "machine": name, "done": kind,
        })),
        Format::Text => cx.out.data(&format!("{} {text}.\n", cx.out.paint.bold(name))),
    }
}
