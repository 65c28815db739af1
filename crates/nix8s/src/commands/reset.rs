//! `nix8s reset`: moves the recorded state of a cluster aside.

use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::forget;
use nix8s_engine::state::layout::KUBECONFIG;
use serde_json::json;

use crate::commands::Cx;
use crate::commands::complete;
use crate::commands::known_clusters;
use crate::commands::kubeconfig;
use crate::commands::kubeconfig::Merged;
use crate::commands::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::report::names::count;

const EXAMPLES: &str = "\
Examples:
  nix8s reset prod                   show what it would move; exits with 4
  nix8s reset prod --confirm prod    moves it aside
  nix8s reset prod --confirm prod --simulate --machines
                                     begins with blank simulated machines

Machines are not touched, and the next `apply` adopts those that it finds. The state is moved to a directory next to it, \
from where it can be put back. To remove the cluster itself: `nix8s destroy`.";

/// Forget a cluster on this computer: move its recorded state aside; the cluster keeps running
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ResetArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::remembered_clusters))]
    cluster: String,
    /// The cluster's name again; without it, nothing is deleted
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    /// Also delete simulated machines
    #[arg(long)]
    machines: bool,
}

/// The local state of a cluster.
pub struct Memory {
    files: Vec<String>,
    about: Vec<String>,
    merged: Vec<Merged>,
}

/// Removes the local state of a cluster.
pub fn run(cx: &Cx<'_>, args: &ResetArgs) -> Result<Exit, CliError> {
    let ResetArgs { cluster, confirm, machines } = args;
    if *machines && !cx.global.simulate {
        return Err(CliError::new(ErrorKind::Usage, "--machines is for simulated machines")
            .hint("To erase a real one: `nix8s node reinstall`."));
    }
    let found = known_clusters::clusters(cx, Some(cluster))?.remove(0);
    let name = found.name.clone();
    known_clusters::is_of_this_project(cx, known_clusters::fleet(cx).as_ref(), &found)?;
    let there = memory(&found.state)?;
    if there.files.is_empty() {
        return Err(CliError::new(ErrorKind::NotKnownYet, format!("this computer has no state of {name}")));
    }
    if confirm.as_deref() != Some(name.as_str()) {
        return Err(refused(&name, &there, confirm.as_deref()));
    }
    let state = state_dir::open_to_plan(cx, &name, "reset")?;
    let memory = memory(&state)?;
    let directory = put_aside(&state, &memory, *machines)?;
    if *machines && cx.out.format == Format::Text {
        cx.out.data(&format!(
            "{name} and its simulated machines are forgotten. Their former state is in {}\n",
            directory.display()
        ));
        return Ok(Exit::Done);
    }
    reported(cx, &name, &memory, &state, &directory);
    Ok(Exit::Done)
}

/// Moves the state to a directory next to it, and returns its path; includes simulated machines if `machines` is set.
pub fn put_aside(state: &StateDir, memory: &Memory, machines: bool) -> Result<PathBuf, CliError> {
    let directory = directory(state);
    // The simulation is in the same directory.
    let put_aside = match machines {
        true => std::fs::rename(state.root(), &directory),
        false => forget::put_aside(state, &directory).map(|_| ()),
    };
    put_aside.map_err(|error| {
        let message = format!(
            "could not move all of {} aside; the moved part is in {}",
            state.root().display(),
            directory.display()
        );
        CliError::new(ErrorKind::File, message).because(error)
    })?;
    for (number, merged) in memory.merged.iter().enumerate() {
        kubeconfig::write(&directory.join(format!("users-kubeconfig-{number}")), &merged.text)?;
        kubeconfig::write(&merged.path, &merged.without)?;
    }
    Ok(directory)
}

/// A path next to the state directory, with a name that no cluster can have.
fn directory(state: &StateDir) -> PathBuf {
    let name = state.root().file_name().unwrap_or_default().to_string_lossy();
    let at = Timestamp::now().strftime("%Y-%m-%dT%H-%M-%S%.6fZ");
    state.root().with_file_name(format!("{name}.forgotten-{at}"))
}

/// The content of the state directory, and the user's kubeconfigs that contain the cluster.
pub fn memory(state: &StateDir) -> Result<Memory, CliError> {
    let unreadable = |error| state_dir::unreadable(state, error);
    let files = forget::remembered(state).map_err(unreadable)?;
    let mut about = Vec::new();
    // A damaged log is one more reason to reset the state.
    match state.events() {
        Ok(events) => about.push(format!("events.jsonl: {}", count(events.len(), "event"))),
        Err(error) => about.push(format!("events.jsonl: {error}")),
    }
    let machines = state.list(nix8s_engine::state::layout::NODES).map_err(unreadable)?;
    if !machines.is_empty() {
        about.push(format!("nodes/: {}, with pending requests", count(machines.len(), "machine")));
    }
    let kept = state.read(KUBECONFIG).map_err(unreadable)?;
    let kept = kept.and_then(|bytes| String::from_utf8(bytes).ok());
    let mut merged = Vec::new();
    if let Some(kept) = kept {
        about.push("k8s/kubeconfig".to_owned());
        merged = kubeconfig::merged_into(&kept);
    }
    about.extend(merged.iter().map(|one| format!("its context in {}", one.path.display())));
    let known = ["events.jsonl", "nodes", "k8s"];
    let rest: Vec<&str> = files.iter().map(String::as_str).filter(|name| !known.contains(name)).collect();
    if !rest.is_empty() {
        about.push(rest.join(", "));
    }
    Ok(Memory { files, about, merged })
}

fn refused(name: &ClusterName, memory: &Memory, confirm: Option<&str>) -> CliError {
    let why = match confirm {
        Some(other) => format!("{name} was not forgotten: --confirm has {other:?} instead of its name"),
        None => format!("{name} can only be forgotten with --confirm {name}"),
    };
    let reported = std::iter::once("What would be forgotten:".to_owned());
    let about = memory.about.iter().map(|line| format!("  {line}"));
    CliError::new(ErrorKind::NotApproved, why).with_output(reported.chain(about).collect()).hint(format!(
        "The cluster keeps running: only this computer forgets it. To remove the cluster itself: `nix8s \
             destroy {name}`."
    ))
}

fn reported(cx: &Cx<'_>, name: &ClusterName, memory: &Memory, state: &StateDir, directory: &std::path::Path) {
    if cx.out.format == Format::Json {
        let contexts: Vec<_> = memory.merged.iter().map(|merged| &merged.path).collect();
        cx.out.json(&json!({
            "version": 1,
            "cluster": name,
            "folder": directory,
            "files": memory.files,
            "contexts": contexts,
        }));
        return;
    }
    cx.out.data(&format!("{name} is forgotten. Its former state is in {}\n", directory.display()));
    for line in &memory.about {
        cx.out.data(&format!("  {line}\n"));
    }
    cx.out.say(&format!(
        "To put it back, before anything else works on {name}: mv {}/* {}/",
        directory.display(),
        state.root().display()
    ));
    for (number, merged) in memory.merged.iter().enumerate() {
        cx.out.say(&format!("and users-kubeconfig-{number} to {}", merged.path.display()));
    }
    cx.out.say(&format!(
        "The cluster keeps running: the next `nix8s apply` adopts its machines, and erases none without \
         `--erase NODE`. To remove the cluster itself: `nix8s destroy {name}`."
    ));
}
