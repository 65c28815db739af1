//! `nix8s state`: imports the state of another tool, or hands a cluster over to the operator.

mod push;

use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::event::What;
use nix8s_core::import::state::Migration;
use nix8s_core::import::state::migrate;
use nix8s_core::model::Cluster;
use nix8s_engine::port::Store;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::state::layout;
use nix8s_engine::state::older;
use serde_json::json;

use crate::commands::state::push::PushArgs;
use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::requests::FixedClock;
use crate::output::Detail;
use crate::output::Format;
use crate::output::clean;
use crate::report::names::count;
use crate::report::note;

const EXAMPLES: &str = "\
Examples:
  nix8s state migrate prod    show what would be imported from another tool
  nix8s state push prod       hand the cluster over to the operator";

const MIGRATE_EXAMPLES: &str = "\
Examples:
  nix8s state migrate prod          show what would be imported
  nix8s state migrate prod --yes    import it
  nix8s state migrate prod --from ./old-state/prod --yes

The directory is not changed. nix8s then knows which machines were installed and that the cluster exists; the next `plan` \
asks the machines for everything else.";

/// Import the state of another tool, or hand a cluster over to the operator
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct StateArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    Migrate(MigrateArgs),
    Push(PushArgs),
}

/// Show the state directory of another tool, and import it with --yes
#[derive(Debug, clap::Args)]
#[command(after_help = MIGRATE_EXAMPLES)]
struct MigrateArgs {
    /// The cluster; may be left out when there is only one
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// The state directory of the other tool [default: $XDG_STATE_HOME/cozystack-bootstrap/CLUSTER]
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// Import it
    #[arg(long)]
    yes: bool,
}

/// Runs a verb on the state directory.
pub fn run(cx: &Cx<'_>, args: &StateArgs) -> Result<Exit, CliError> {
    let MigrateArgs { cluster, from, yes } = match &args.verb {
        Verb::Migrate(args) => args,
        Verb::Push(args) => return push::run(cx, args),
    };
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, cluster.as_deref())?;
    let dir = from.clone().map_or_else(|| usual(&cluster), Ok)?;
    let migration = read(&cluster, &dir)?;
    if *yes {
        record(cx, &cluster, &migration)?;
    } else {
        refuse_state(cx, &cluster)?;
    }
    show(cx, &cluster, &dir, &migration, *yes);
    Ok(Exit::Done)
}

/// The default state directory of the other tool.
fn usual(cluster: &Cluster) -> Result<PathBuf, CliError> {
    let from = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = from("XDG_STATE_HOME").or_else(|| from("HOME").map(|home| home.join(".local/state")));
    base.map(|base| base.join("cozystack-bootstrap").join(cluster.name.as_str())).ok_or_else(|| {
        CliError::new(
            ErrorKind::Usage,
            "could not locate the state to import: neither $XDG_STATE_HOME nor \
                                         $HOME is set",
        )
        .hint("Choose its directory with --from.")
    })
}

fn read(cluster: &Cluster, dir: &Path) -> Result<Migration, CliError> {
    let files = older::read(dir).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read the state to import in {}", dir.display()))
            .because(error)
            .hint("Choose another directory with --from.")
    })?;
    if files.contains_key(layout::LOG) {
        let message = format!("{} is already a state directory of nix8s", dir.display());
        return Err(CliError::new(ErrorKind::State, message).hint(
            "Use it with --state-dir, without importing \
                                                                  it.",
        ));
    }
    let from = dir.canonicalize().unwrap_or_else(|_| dir.to_owned()).display().to_string();
    let migration = migrate(cluster, &from, &files);
    if migration.what.is_none() {
        let message = format!("{} has no record of an installed machine of {}", dir.display(), cluster.name);
        return Err(CliError::new(ErrorKind::State, message).hint(
            "It must contain nodes/NODE/config.json, nodes/NODE/state, k8s/members/NODE or \
                   provision-NODE.done.",
        ));
    }
    Ok(migration)
}

/// Refuses to mix existing state with imported state.
fn refuse_state(cx: &Cx<'_>, cluster: &Cluster) -> Result<(), CliError> {
    refuse_events(&*state_dir::open_to_read(cx, &cluster.name)?, cluster)
}

fn refuse_events(state: &nix8s_engine::state::dir::StateDir, cluster: &Cluster) -> Result<(), CliError> {
    let events = state.events().map_err(|error| state_dir::explain_io_error(state, error))?;
    if events.is_empty() {
        return Ok(());
    }
    let message = format!("there is already state of {} in {}", cluster.name, state.root().display());
    Err(CliError::new(ErrorKind::Exists, message).hint(
        "State can only be imported once, before the first `apply`. `nix8s events` shows what is recorded.",
    ))
}

fn record(cx: &Cx<'_>, cluster: &Cluster, migration: &Migration) -> Result<(), CliError> {
    let state = state_dir::open_to_plan(cx, &cluster.name, "state migrate")?;
    refuse_events(&state, cluster)?;
    // The simulation's time has a fixed start.
    let now = if cx.global.simulate { beginning() } else { Timestamp::now() };
    Journal::open(Arc::clone(&state) as Arc<dyn Store>, Arc::new(FixedClock(now)), "state-migrate".to_owned())
        .and_then(|mut journal| journal.record(migration.what.clone()))
        .map_err(|error| state_dir::explain_io_error(&state, error))
}

fn beginning() -> Timestamp {
    Timestamp::from_millisecond(nix8s_sim::BEGINNING).unwrap_or_default()
}

fn show(cx: &Cx<'_>, cluster: &Cluster, dir: &Path, migration: &Migration, done: bool) {
    let Some(What::Migrated { initialized, first_server, machines, .. }) = &migration.what else { return };
    if cx.out.format == Format::Json {
        cx.out.json(&json!({
            "version": 1,
            "cluster": cluster.name,
            "from": dir,
            "recorded": done,
            "initialized": initialized,
            "firstServer": first_server,
            "machines": machines,
            "notes": migration.notes,
        }));
        return;
    }
    let mut text = String::new();
    for (name, machine) in machines {
        let joined = machine
            .joined
            .map_or_else(|| "installed".to_owned(), |role| format!("installed, member ({role})"));
        let leaves = if machine.delete { ", marked for removal" } else { "" };
        text.push_str(&format!("{}: {joined}{leaves}\n", cx.out.paint.bold(name)));
    }
    if *initialized {
        let by = first_server.as_ref().map(|name| format!(", initialised by {name}")).unwrap_or_default();
        text.push_str(&format!("the cluster exists{by}\n"));
    }
    cx.out.data(&text);
    let notes = note::render(&migration.notes, cx.out.paint_err);
    if !notes.is_empty() {
        cx.out.say(notes.trim_end());
    }
    let unknown = cluster.machines.keys().filter(|name| !machines.contains_key(*name)).count();
    if unknown > 0 {
        let more = count(unknown, "machine");
        cx.out.say(&format!("It has no record of {more} in the configuration: nix8s treats them as new."));
    }
    if cx.out.detail == Detail::Quiet {
        return;
    }
    let dir = clean(&dir.display().to_string());
    cx.out.say(&if done {
        format!("Imported. {dir} was not changed; `nix8s plan` shows the next steps.")
    } else {
        "Nothing was imported yet: add --yes to do so.".to_owned()
    });
}
