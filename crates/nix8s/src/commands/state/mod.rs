//! `nix8s state`: imports the state of another tool, or hands a cluster over to the operator.

mod clean;
mod push;

use std::path::Path;
use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::config::import::state::Migration;
use nix8s_core::model::Cluster;
use nix8s_core::state::event::What;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::MigrateOutput;
use crate::operations::migrate::locate_default_directory;
use crate::operations::migrate::read_migration;
use crate::operations::migrate::record_migration;
use crate::operations::migrate::refuse_existing_state;
use crate::output::Detail;
use crate::output::Format;
use crate::output::escape_controls;
use crate::report::json::VERSION;
use crate::report::names::pluralise;
use crate::report::note;

const EXAMPLES: &str = "\
Examples:
  nix8s state migrate prod    show what would be imported from another tool
  nix8s state push prod       hand the cluster over to the operator";

const MIGRATE_EXAMPLES: &str = "\
Examples:
  nix8s state migrate prod          show what would be imported
  nix8s state migrate prod --yes    import the state
  nix8s state migrate prod --from ./old-state/prod --yes

The other tool's directory is not changed. After the import, nix8s knows which machines were installed and that the cluster exists; the next `plan` \
reads everything else from the machines.";

/// Import another tool's state, hand a cluster over to the operator, or delete caches
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct StateArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    Migrate(MigrateArgs),
    Push(push::PushArgs),
    Clean(clean::CleanArgs),
}

/// Preview the state of another tool, or import the state with --yes
#[derive(Debug, clap::Args)]
#[command(after_help = MIGRATE_EXAMPLES)]
struct MigrateArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// The state directory of the other tool [default: $XDG_STATE_HOME/cozystack-bootstrap/CLUSTER]
    #[arg(long, value_name = "DIR")]
    from: Option<PathBuf>,
    /// Import the state
    #[arg(long)]
    yes: bool,
}

/// Runs a subcommand of `nix8s state`.
pub fn run(cx: &Cx<'_>, args: &StateArgs) -> Result<Exit, CliError> {
    let MigrateArgs { cluster, from, yes } = match &args.verb {
        Verb::Migrate(args) => args,
        Verb::Clean(_) => return clean::run(cx),
        Verb::Push(args) => return push::run(cx, args),
    };
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, cluster.as_deref())?;
    let dir = from.clone().map_or_else(|| locate_default_directory(&cluster), Ok)?;
    let migration = read_migration(&cluster, &dir)?;
    if *yes {
        record_migration(cx, &cluster, &migration)?;
    } else {
        refuse_existing_state(cx, &cluster)?;
    }
    print_migration(cx, &cluster, &dir, &migration, *yes);
    Ok(Exit::Done)
}

fn print_migration(cx: &Cx<'_>, cluster: &Cluster, dir: &Path, migration: &Migration, done: bool) {
    let Some(What::Migrated { initialized, first_server, machines, .. }) = &migration.what else { return };
    if cx.out.format == Format::Json {
        cx.out.print_json(&MigrateOutput {
            version: VERSION,
            cluster: &cluster.name,
            from: dir,
            recorded: done,
            initialized: *initialized,
            first_server: first_server.as_ref(),
            machines,
            notes: &migration.notes,
        });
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
    cx.out.print_data(&text);
    let notes = note::render(&migration.notes, cx.out.paint_err);
    if !notes.is_empty() {
        cx.out.print_message(notes.trim_end());
    }
    let unknown = cluster.machines.keys().filter(|name| !machines.contains_key(*name)).count();
    if unknown > 0 {
        let more = pluralise(unknown, "machine");
        cx.out.print_message(&format!(
            "The imported state has no record of {more} in the configuration. nix8s treats such machines \
             as new."
        ));
    }
    if cx.out.detail == Detail::Quiet {
        return;
    }
    let dir = escape_controls(&dir.display().to_string());
    cx.out.print_message(&if done {
        format!("Imported. {dir} was not changed; `nix8s plan` shows the next steps.")
    } else {
        "Nothing was imported yet. Add --yes to import this state.".to_owned()
    });
}
