//! `nix8s kubeconfig`: fetches the kubeconfig of a cluster.

use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::approval::Approval;
use nix8s_core::model::Cluster;
use nix8s_core::observed::KubeconfigSeen;
use nix8s_engine::kubeconfig;
use nix8s_engine::port::Store;
use nix8s_engine::real;
use nix8s_engine::state::layout::KUBECONFIG;
use serde_json::json;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::environment;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::kubeconfig::choose_backup_path;
use crate::operations::kubeconfig::explain_write_error;
use crate::operations::kubeconfig::fetch_kubeconfig;
use crate::operations::kubeconfig::find_merge_target;
use crate::operations::kubeconfig::write_kubeconfig;
use crate::output::Format;

const EXAMPLES: &str = "\
Examples:
  nix8s kubeconfig                   fetch it, and show how to use it
  nix8s kubeconfig prod --merge      merge it into ~/.kube/config
  nix8s kubeconfig prod --out prod.yaml
  nix8s kubeconfig prod --check      does the saved one work?";

/// Fetch an admin kubeconfig that works on this computer
///
/// It is read from the first control plane that answers, and saved in the state directory. Existing files are replaced
/// atomically; only their owner can read them.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct KubeconfigArgs {
    /// The cluster [default: the only one]
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Merge it into $KUBECONFIG or ~/.kube/config, after a backup; the current context is kept
    #[arg(long, conflicts_with = "out")]
    merge: bool,
    /// Write it to this file; `-` is stdout
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Fetch nothing; report whether the saved one is missing, stale, or works
    #[arg(long, conflicts_with_all = ["merge", "out"])]
    check: bool,
}

/// Fetches the kubeconfig, or checks the saved one.
pub fn run(cx: &Cx<'_>, args: &KubeconfigArgs) -> Result<Exit, CliError> {
    let KubeconfigArgs { cluster, merge, out, check } = args;
    access::refuse_simulated(cx, "kubeconfig")?;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    if *check {
        return self::check(cx, &cluster);
    }
    if out.as_ref().is_some_and(|path| path.as_os_str() == "-") {
        access::refuse_json(cx, "kubeconfig --out -")?;
    }
    // The target is checked before anything is fetched.
    let merged = if *merge { Some(find_merge_target()?) } else { None };
    let keeper = state_dir::try_to_plan(cx, &cluster.name, "kubeconfig")?;
    let reader = state_dir::open_to_read(cx, &cluster.name)?;
    let text =
        fetch_kubeconfig(cx, &environment::open_read_only(cx, &cluster, &reader, Approval::default())?)?;
    let kept = reader.read(KUBECONFIG).map_err(|error| state_dir::explain_io_error(&reader, error))?;
    let keeper = match keeper {
        // If another run holds the lock, its kubeconfig is kept, which is fine if it is the same.
        None if !*merge && out.is_none() && kept.as_deref() != Some(text.as_bytes()) => {
            Some(state_dir::open_to_plan(cx, &cluster.name, "kubeconfig")?)
        }
        keeper => keeper,
    };
    if let Some(state) = &keeper {
        let kept = state.write(KUBECONFIG, text.as_bytes());
        kept.map_err(|error| explain_write_error(&state.root().join(KUBECONFIG), error))?;
    }
    if let Some(path) = merged {
        let kept = String::from_utf8_lossy(&kept.unwrap_or_default()).into_owned();
        return merge_into(cx, &cluster, &path, &kept, &text);
    }
    match out {
        Some(path) if path.as_os_str() == "-" => cx.out.data(&text),
        Some(path) => {
            write_kubeconfig(path, &text)?;
            tell(cx, &cluster, path, &[format!("Written to {}.", path.display())]);
        }
        None => {
            let path = reader.root().join(KUBECONFIG);
            tell(cx, &cluster, &path, &[format!("export KUBECONFIG={}", path.display())]);
        }
    }
    Ok(Exit::Done)
}

/// Prints whether the saved kubeconfig works, in the format that planning reads.
fn check(cx: &Cx<'_>, cluster: &Cluster) -> Result<Exit, CliError> {
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let kept = state.read(KUBECONFIG).map_err(|error| state_dir::explain_io_error(&state, error))?;
    let seen = real_time::block_on(real::check_kubeconfig(kept.as_deref(), cluster))?.map_err(|error| {
        let message = format!("could not check the kubeconfig of {}", cluster.name);
        CliError::new(ErrorKind::MachineFailed, message).because(error)
    })?;
    let text = match &seen {
        KubeconfigSeen::Missing => "missing: `nix8s kubeconfig` fetches one".to_owned(),
        KubeconfigSeen::Stale => {
            "stale: it does not match the cluster any more; `nix8s kubeconfig` fetches a new one".to_owned()
        }
        KubeconfigSeen::Away(names) => format!(
            "away: it uses the API server of {names}, which does not answer; `nix8s kubeconfig` fetches one \
             for another"
        ),
        KubeconfigSeen::Works => "works".to_owned(),
    };
    match cx.out.format {
        Format::Json => cx.out.json(&seen),
        Format::Text => cx.out.data(&format!("{text}\n")),
    }
    Ok(Exit::Done)
}

/// Merges `managed` into the user's file; `kept` is the kubeconfig that was fetched before.
fn merge_into(
    cx: &Cx<'_>,
    cluster: &Cluster,
    path: &Path,
    kept: &str,
    managed: &str,
) -> Result<Exit, CliError> {
    let theirs = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => {
            let message = format!("could not read {}", path.display());
            return Err(CliError::new(ErrorKind::File, message).because(error));
        }
    };
    if kubeconfig::would_replace_another(&theirs, cluster, kept) {
        let name = &cluster.name;
        let message = format!("{} already has another cluster, context or user named {name}", path.display());
        let hint = format!(
            "Rename it (`kubectl config rename-context`), remove it, or write a separate file: `nix8s \
             kubeconfig {name} --out FILE`."
        );
        return Err(CliError::new(ErrorKind::Exists, message).hint(hint));
    }
    let merged = kubeconfig::merged(&theirs, managed).map_err(|error| {
        let message = format!("could not merge into {}, which was not changed", path.display());
        let hint = "`--out FILE` writes a separate file; kubectl can read several: KUBECONFIG=A:B.";
        CliError::new(ErrorKind::File, message).because(error).hint(hint)
    })?;
    let mut lines = Vec::new();
    if merged == theirs {
        lines.push(format!("{} is already up to date.", path.display()));
    } else {
        if !theirs.is_empty() {
            let backup = choose_backup_path(path);
            write_kubeconfig(&backup, &theirs)?;
            lines.push(format!("The previous file was saved as {}.", backup.display()));
        }
        write_kubeconfig(path, &merged)?;
        lines.push(format!("Merged into {}.", path.display()));
    }
    lines.push(format!("kubectl --context {} get nodes", cluster.name));
    tell(cx, cluster, path, &lines);
    Ok(Exit::Done)
}

fn tell(cx: &Cx<'_>, cluster: &Cluster, path: &Path, lines: &[String]) {
    match cx.out.format {
        Format::Json => cx.out.json(&json!({ "cluster": cluster.name, "path": path })),
        Format::Text => lines.iter().for_each(|line| cx.out.data(&format!("{line}\n"))),
    }
}
