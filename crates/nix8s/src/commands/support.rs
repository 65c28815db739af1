//! `nix8s support`: collects diagnostics of a cluster in one encrypted file.

use std::path::PathBuf;

use clap_complete::engine::ArgValueCandidates;

use crate::context::Cx;
use crate::context::complete;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::BundledFile;
use crate::json::clusters::SupportOutput;
use crate::operations::support::Bundle;
use crate::operations::support::write_bundle;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s support prod                      encrypt for the secrets' recipients
  nix8s support prod --recipient age1…    encrypt for another recipient
  age -d -i KEYS FILE | tar -tz           list the files
  age -d -i KEYS FILE | tar -xz           extract the files

The command queries the machines and changes nothing. Known secrets, and strings that look like secrets, are removed; the file is also encrypted.";

/// Collect diagnostics of a cluster in one encrypted file, without secrets
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SupportArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// The output file, which must not exist yet [default: ./nix8s-support-CLUSTER-TIME.tar.gz.age]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// An age public key (`age1…`) to encrypt the file for; may be repeated [default: the recipients of the cluster's secrets]
    #[arg(long, value_name = "RECIPIENT")]
    recipient: Vec<String>,
}

/// Writes the support bundle, and prints its path.
pub fn run(cx: &Cx<'_>, args: &SupportArgs) -> Result<Exit, CliError> {
    let SupportArgs { cluster, out, recipient } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, cluster.as_deref())?;
    let Bundle { path, recipients, pieces } = write_bundle(cx, &cluster, out.clone(), recipient)?;
    match cx.out.format {
        Format::Text => cx.out.print_data(&format!("{}\n", path.display())),
        Format::Json => {
            let files: Vec<_> = pieces
                .iter()
                .map(|piece| BundledFile { path: &piece.path, bytes: piece.text.len() })
                .collect();
            cx.out.print_json(&SupportOutput {
                version: VERSION,
                cluster: &cluster.name,
                path: &path,
                recipients: &recipients,
                files,
            });
        }
    }
    Ok(Exit::Done)
}
