//! `nix8s node drain` and `undrain`: pauses a machine, for example to add memory.

use std::time::Duration;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::value::size::parse_duration;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::project::ConfiguredMachine;
use crate::context::selection;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::pause::drain_machine;
use crate::operations::pause::predict_api_outage;
use crate::operations::pause::record_paused;
use crate::operations::pause::uncordon_machine;
use crate::output::Format;
use crate::report::json::RequestOutput;
use crate::report::json::VERSION;

const DRAIN_EXAMPLES: &str = "\
Examples:
  nix8s node drain w3             evict the pods, so that you can switch w3 off
  nix8s node drain w3 --cancel    let w3 accept pods again

Eviction starts immediately, and respects PodDisruptionBudgets. Until you cancel the pause, nix8s does not change the machine from any computer. \
To remove a machine from its cluster: `nix8s node delete`.";

/// Pause a machine: evict its pods, and do not change it until you cancel the pause
#[derive(Debug, clap::Args)]
#[command(after_help = DRAIN_EXAMPLES)]
pub struct DrainArgs {
    /// A machine, or a selector: label:KEY=VALUE, template:NAME or role:ROLE
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    /// Time limit for the drain, for example 30m [default: upgrade.drainTimeout]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<Duration>,
    /// End the pause, as `undrain` does
    #[arg(long, conflicts_with = "timeout")]
    cancel: bool,
}

const UNDRAIN_EXAMPLES: &str = "\
Example:
  nix8s node undrain w3";

/// Resume a paused machine, so that it accepts pods again
#[derive(Debug, clap::Args)]
#[command(after_help = UNDRAIN_EXAMPLES)]
pub struct UndrainArgs {
    /// A machine, or a selector: label:KEY=VALUE, template:NAME or role:ROLE
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
}

/// Pauses a machine.
pub fn drain(cx: &Cx<'_>, args: &DrainArgs) -> Result<Exit, CliError> {
    let DrainArgs { node, timeout, cancel } = args;
    selection::repeat_for_machines(cx, node, |node| {
        if *cancel { resume_machine(cx, node) } else { pause_machine(cx, node, *timeout) }
    })
}

fn pause_machine(cx: &Cx<'_>, node: &str, timeout: Option<Duration>) -> Result<Exit, CliError> {
    let found = project::find_machine(&project::load_fleet(cx)?, node)?;
    let name = found.machine.name.clone();
    let timeout = timeout.unwrap_or(found.cluster.upgrade.drain_timeout);
    let (note, api) = drain_machine(cx, &found, timeout)?;
    let note = note.map_or_else(String::new, |note| format!(" ({note})"));
    let text = format!(
        "is paused{note}: nix8s does not change the machine until you run `nix8s node drain {name} --cancel`"
    );
    print_result(cx, &found, "paused", &text);
    record_paused(cx, &found, true)?;
    if let Some(text) = api.and_then(|api| predict_api_outage(&api, &name)) {
        cx.out.print_message(&text);
    }
    Ok(Exit::Done)
}

/// Ends a pause.
pub fn undrain(cx: &Cx<'_>, args: &UndrainArgs) -> Result<Exit, CliError> {
    let UndrainArgs { node } = args;
    selection::repeat_for_machines(cx, node, |node| resume_machine(cx, node))
}

fn resume_machine(cx: &Cx<'_>, node: &str) -> Result<Exit, CliError> {
    let found = project::find_machine(&project::load_fleet(cx)?, node)?;
    uncordon_machine(cx, &found)?;
    print_result(cx, &found, "resumed", "accepts pods again and is included in the next apply");
    record_paused(cx, &found, false)?;
    Ok(Exit::Done)
}

pub(super) fn print_result(cx: &Cx<'_>, found: &ConfiguredMachine, kind: &str, text: &str) {
    let name = &found.machine.name;
    match cx.out.format {
        Format::Json => cx.out.print_json(&RequestOutput {
            version: VERSION,
            cluster: &found.cluster.name,
            machine: name,
            done: kind,
        }),
        Format::Text => cx.out.print_data(&format!("{} {text}.\n", cx.out.paint.bold(name))),
    }
}
