//! `nix8s node show`: shows everything that is known about a machine.

use std::fmt::Write;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Machine;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::event::Event;
use nix8s_core::state::request::Request;
use nix8s_core::state::request::Work;
use nix8s_engine::port::Store;
use nix8s_engine::state::layout;
use nix8s_engine::state::newest_events::NewestEvents;
use serde::Deserialize;

use crate::catch_up;
use crate::context::Cx;
use crate::context::complete;
use crate::context::known_clusters;
use crate::context::known_clusters::RecordedMachine;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::machines::NodeShowOutput;
use crate::operations::health::HealthArgs;
use crate::operations::health::HealthAsker;
use crate::operations::health::print_not_asked;
use crate::operations::requests::was_removed;
use crate::output::Detail;
use crate::output::Format;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::event;
use crate::report::health;
use crate::report::json::VERSION;
use crate::report::requests::describe_requests;
use crate::report::status;
use crate::report::waits;

/// How many events are shown: `nix8s events --node` shows the others.
const EVENTS_MAX: usize = 10;

const EXAMPLES: &str = "\
Examples:
  nix8s node show w1 --simulate
  nix8s node show prod-w1 --simulate -o json";

/// Show everything that is known about a machine
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ShowArgs {
    /// The machine's name (prod-w1), or its member name (w1) if that name is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
    #[command(flatten)]
    health: HealthArgs,
}

/// A machine's configuration, as stored in `nodes/<node>/config.json`.
#[derive(Deserialize)]
struct StoredConfig {
    machine: Machine,
}

/// Shows a machine.
pub fn run(cx: &Cx<'_>, args: &ShowArgs) -> Result<Exit, CliError> {
    let ShowArgs { node, health } = args;
    let mut found = if health.offline {
        known_clusters::find_machine(cx, node)?
    } else {
        catch_up::find_machine(cx, node)?
    };
    let overviews = std::slice::from_mut(Arc::make_mut(&mut found.overview));
    print_not_asked(cx, &HealthAsker::new(cx, *health).update_overviews(overviews, Some(&found.machine)));
    let unreadable = |error| state_dir::explain_io_error(&found.cluster.state, error);
    let store = &*found.cluster.state;
    let config = store.read(&layout::config_path(&found.machine)).map_err(unreadable)?;
    let config: Option<StoredConfig> = config.and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let requests: Vec<&Request> =
        found.overview.requests.iter().filter(|request| request.subject.machine == found.machine).collect();
    let mut marked = was_removed(&found)?
        || store.exists(&layout::delete_marker_path(&found.machine)).map_err(unreadable)?;
    let (mut rebuild, mut reinstall) = (None, None);
    for request in requests.iter().filter(|request| request.counts_here()) {
        match request.work {
            Work::Remove { .. } => marked = true,
            Work::Rebuild { action } => rebuild = Some(action),
            Work::Reinstall { scope } => reinstall = Some(scope),
            Work::Renew | Work::Pause | Work::Reboot { .. } => {}
        }
    }
    let is_about_others = |event: &Event| event::find_machine(&event.what) != Some(&found.machine);
    let events = NewestEvents::open(store)
        .map_err(unreadable)?
        .filter(|event| !event.as_ref().is_ok_and(is_about_others));
    let mut newest: Vec<Event> = events.take(EVENTS_MAX).collect::<Result<_, _>>().map_err(unreadable)?;
    newest.reverse();
    let waits: Vec<&Wait> =
        found.overview.waits.iter().filter(|wait| wait.machine.as_ref() == Some(&found.machine)).collect();
    match cx.out.format {
        Format::Json => cx.out.print_json(&NodeShowOutput {
            version: VERSION,
            cluster: &found.cluster.name,
            machine: &found.machine,
            overview: &found.overview.machines[&found.machine],
            health: health::find_machine_health(&found.overview, &found.machine),
            problems: health::list_problems_near(&found.overview, &found.machine),
            configured: config.map(|config| config.machine),
            marked_for_removal: marked,
            rebuild: rebuild.is_some(),
            action: rebuild.flatten(),
            reinstall,
            requests,
            waits,
            events: &newest,
        }),
        Format::Text => {
            let machine = config.map(|config| config.machine);
            cx.out.print_report(&render_machine(
                &found,
                machine.as_ref(),
                &requests,
                &waits,
                &newest,
                cx.out.paint,
            ));
        }
    }
    Ok(Exit::Done)
}

fn describe_health(found: &RecordedMachine) -> Vec<(&'static str, String)> {
    let Some((cluster, machine)) =
        found.overview.health.as_ref().zip(health::find_machine_health(&found.overview, &found.machine))
    else {
        return Vec::new();
    };
    let mut lines =
        vec![("status", format!("{}, as of {}", machine.status, status::format_date(cluster.at)))];
    lines.extend(
        machine.conditions.iter().map(|it| ("condition", health::describe_condition(it, cluster.at))),
    );
    if let Some(resources) = &machine.resources {
        lines.push(("uptime", health::format_uptime(resources)));
        lines.push(("load", health::describe_load(resources)));
        lines.push(("memory", health::describe_memory(resources)));
    }
    lines.extend(
        machine
            .disks
            .iter()
            .map(|disk| ("file system", format!("{}: {}", disk.path, health::describe_disk(disk)))),
    );
    lines.extend(health::describe_parts(machine));
    lines
}

fn render_machine(
    found: &RecordedMachine,
    machine: Option<&Machine>,
    requests: &[&Request],
    waits: &[&Wait],
    events: &[Event],
    paint: Paint,
) -> String {
    let is = &found.overview.machines[&found.machine];
    let mut out = String::new();
    let mut line = |name: &str, value: String| {
        let _ = writeln!(out, "  {} {}", paint.dim(format_args!("{name:12}")), escape_controls(&value));
    };
    describe_health(found).into_iter().for_each(|(name, value)| line(name, value));
    line("cluster", found.cluster.name.to_string());
    let role = is.role.map_or("no longer in the configuration".to_owned(), |role| role.to_string());
    line("role", is.joined_as.map_or_else(|| role.clone(), |joined| format!("{joined}, to become {role}")));
    line("stage", format!("{}, since {}", is.stage, status::format_date(is.since)));
    if let Some(machine) = machine {
        let address = machine.ssh.host.clone().unwrap_or_else(|| "not known yet".to_owned());
        line("address", format!("{}@{address}:{}", machine.ssh.user, machine.ssh.port));
        line("provisioner", machine.provisioner.as_str().to_owned());
        if let Some(disk) = &machine.disks.main {
            line("disk", disk.clone());
        }
    }
    let boots = is.boots.as_ref().filter(|boots| is.system.as_ref() != Some(*boots)).cloned();
    for (name, value) in [("runs", &is.system), ("next boot", &boots), ("should run", &is.wanted)] {
        if let Some(value) = value {
            line(name, value.to_string());
        }
    }
    if let Some(generation) = is.generation {
        line("generation", generation.to_string());
    }
    if let Some(version) = &is.version {
        line("version", version.to_string());
    }
    for request in requests {
        let text = describe_requests([*request]).concat();
        line("request", format!("{text}. To cancel, run `{} --cancel`", request.format_command()));
    }
    for error in &is.errors {
        line("failed", format!("{} ({}x): {}", error.step.as_str(), error.count, error.message));
    }
    for wait in waits {
        line("blocked", waits::describe_wait(wait));
    }
    let head = paint.bold(&found.machine);
    let problems = health::render_problems(
        health::list_problems_near(&found.overview, &found.machine),
        Detail::Verbose,
        paint,
    );
    let problems: String = problems
        .iter()
        .map(|line| format!("{line}\n"))
        .chain((!problems.is_empty()).then(|| "\n".to_owned()))
        .collect();
    let mut text = format!("{head}\n{problems}{out}");
    if !events.is_empty() {
        let _ = writeln!(text, "\n  {}", paint.bold("last events"));
        for event in events {
            let _ = writeln!(text, "    {}", event::render_line(event, paint));
        }
    }
    text
}
