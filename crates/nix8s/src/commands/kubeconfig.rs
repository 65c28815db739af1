//! `nix8s kubeconfig`: fetches the kubeconfig of a cluster.

use std::path::Path;
use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::observed::KubeconfigSeen;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::KubeconfigOutput;
use crate::operations::kubeconfig::Fetched;
use crate::operations::kubeconfig::check_saved_kubeconfig;
use crate::operations::kubeconfig::fetch_and_save;
use crate::operations::kubeconfig::find_merge_target;
use crate::operations::kubeconfig::merge_kubeconfig;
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
    let Fetched { text, previous, path } =
        fetch_and_save(cx, &cluster, merged.as_deref().or(out.as_deref()))?;
    if let Some(path) = merged {
        tell(cx, &cluster, &path, &merge_kubeconfig(&cluster, &path, &previous, &text)?);
        return Ok(Exit::Done);
    }
    match out {
        Some(path) if path.as_os_str() == "-" => {
            cx.out.reveal_secrets();
            cx.out.data(&text);
        }
        Some(path) => {
            write_kubeconfig(path, &text)?;
            tell(cx, &cluster, path, &[format!("Written to {}.", path.display())]);
        }
        None => {
            tell(cx, &cluster, &path, &[format!("export KUBECONFIG={}", path.display())]);
        }
    }
    Ok(Exit::Done)
}

/// Prints whether the saved kubeconfig works, in the format that planning reads.
fn check(cx: &Cx<'_>, cluster: &Cluster) -> Result<Exit, CliError> {
    let seen = check_saved_kubeconfig(cx, cluster)?;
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

fn tell(cx: &Cx<'_>, cluster: &Cluster, path: &Path, lines: &[String]) {
    match cx.out.format {
        Format::Json => cx.out.json(&KubeconfigOutput { cluster: &cluster.name, path }),
        Format::Text => lines.iter().for_each(|line| cx.out.data(&format!("{line}\n"))),
    }
}
