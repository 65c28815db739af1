//! `nix8s kubeconfig`: fetches the kubeconfig of a cluster.

use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::state::observed::KubeconfigSeen;
use nix8s_core::value::size::parse_duration;
use nix8s_engine::kubeconfig;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::KubeconfigOutput;
use crate::operations::kubeconfig::FetchedKubeconfig;
use crate::operations::kubeconfig::check_saved_kubeconfig;
use crate::operations::kubeconfig::fetch_and_save;
use crate::operations::kubeconfig::find_merge_target;
use crate::operations::kubeconfig::merge_kubeconfig;
use crate::operations::kubeconfig::write_kubeconfig;
use crate::operations::user_credential::User;
use crate::operations::user_credential::issue_kubeconfig;
use crate::output::Format;

const EXAMPLES: &str = "\
Examples:
  nix8s kubeconfig                   fetch the admin kubeconfig
  nix8s kubeconfig prod --merge      merge it into ~/.kube/config
  nix8s kubeconfig prod --out prod.yaml
  nix8s kubeconfig prod --check      test the saved kubeconfig
  nix8s kubeconfig --user ann --group dev --ttl 8h --out ann.yaml";

/// Fetch the admin kubeconfig, or issue a kubeconfig for a user
///
/// The admin kubeconfig is read from the first control plane that answers, and saved in the state directory. Existing files are replaced
/// atomically; only their owner can read them. This command needs real machines, and refuses --simulate.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct KubeconfigArgs {
    /// The cluster [default: the only one]
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// Merge the kubeconfig into $KUBECONFIG or ~/.kube/config; the file is backed up first, and the current context is kept
    #[arg(long, conflicts_with = "out")]
    merge: bool,
    /// Write the kubeconfig to this file; `-` is stdout
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Only report whether the saved kubeconfig is missing, stale or working
    #[arg(long, conflicts_with_all = ["merge", "out"])]
    check: bool,
    /// Issue a short-lived certificate for this user, who has only the permissions granted by role bindings
    #[arg(long, value_name = "NAME", requires = "out", conflicts_with_all = ["merge", "check"])]
    user: Option<String>,
    /// A group for --user; may be repeated
    #[arg(long = "group", value_name = "NAME", requires = "user")]
    groups: Vec<String>,
    /// How long the user's certificate is valid
    #[arg(long, value_name = "TIME", default_value = "8h", value_parser = parse_duration, requires = "user")]
    ttl: Duration,
}

/// Fetches the kubeconfig, or checks the saved one.
pub fn run(cx: &Cx<'_>, args: &KubeconfigArgs) -> Result<Exit, CliError> {
    let KubeconfigArgs { cluster, merge, out, check, user, groups, ttl } = args;
    access::refuse_simulated(cx, "kubeconfig")?;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    if *check {
        return self::check_kubeconfig(cx, &cluster);
    }
    if out.as_ref().is_some_and(|path| path.as_os_str() == "-") {
        access::refuse_json(cx, "kubeconfig --out -")?;
    }
    if let (Some(name), Some(path)) = (user, out) {
        let text = issue_kubeconfig(cx, &cluster, &User { name, groups, lifetime: *ttl })?;
        let end = kubeconfig::read_certificate_expiry(&text)
            .map(|end| format!(" The certificate expires at {end}."))
            .unwrap_or_default();
        return print_or_write(
            cx,
            &cluster,
            path,
            &text,
            format!("The kubeconfig of {name} is in {}.{end}", path.display()),
        );
    }
    // The target is checked before anything is fetched.
    let merged = if *merge { Some(find_merge_target()?) } else { None };
    let FetchedKubeconfig { text, previous, path } =
        fetch_and_save(cx, &cluster, merged.as_deref().or(out.as_deref()))?;
    if let Some(path) = merged {
        print_result(cx, &cluster, &path, &merge_kubeconfig(&cluster, &path, &previous, &text)?);
        return Ok(Exit::Done);
    }
    if let Some(path) = out {
        return print_or_write(cx, &cluster, path, &text, format!("Written to {}.", path.display()));
    }
    print_result(cx, &cluster, &path, &[format!("export KUBECONFIG={}", path.display())]);
    Ok(Exit::Done)
}

/// Prints a kubeconfig if the path is `-`. Otherwise writes the kubeconfig to the file, and prints the message.
fn print_or_write(
    cx: &Cx<'_>,
    cluster: &Cluster,
    path: &Path,
    text: &str,
    message: String,
) -> Result<Exit, CliError> {
    if path.as_os_str() == "-" {
        cx.out.reveal_secrets();
        cx.out.print_data(text);
    } else {
        write_kubeconfig(path, text)?;
        print_result(cx, cluster, path, &[message]);
    }
    Ok(Exit::Done)
}

/// Prints whether the saved kubeconfig works, in the format that planning reads.
fn check_kubeconfig(cx: &Cx<'_>, cluster: &Cluster) -> Result<Exit, CliError> {
    let seen = check_saved_kubeconfig(cx, cluster)?;
    let text = match &seen {
        KubeconfigSeen::Missing => "missing: `nix8s kubeconfig` fetches a kubeconfig".to_owned(),
        KubeconfigSeen::Stale => {
            "stale: the kubeconfig no longer matches the cluster; `nix8s kubeconfig` fetches a new \
             kubeconfig"
                .to_owned()
        }
        KubeconfigSeen::Away(names) => format!(
            "away: the kubeconfig uses the API server of {names}, which does not answer; `nix8s \
             kubeconfig` fetches a kubeconfig for another control plane"
        ),
        KubeconfigSeen::Works => "works".to_owned(),
    };
    match cx.out.format {
        Format::Json => cx.out.print_json(&seen),
        Format::Text => cx.out.print_data(&format!("{text}\n")),
    }
    Ok(Exit::Done)
}

fn print_result(cx: &Cx<'_>, cluster: &Cluster, path: &Path, lines: &[String]) {
    match cx.out.format {
        Format::Json => cx.out.print_json(&KubeconfigOutput { cluster: &cluster.name, path }),
        Format::Text => lines.iter().for_each(|line| cx.out.print_data(&format!("{line}\n"))),
    }
}
