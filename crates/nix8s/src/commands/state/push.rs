//! `nix8s state push`: hands a cluster over to the operator.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::operator::kubernetes_cluster::KubernetesClusterSpec;
use nix8s_core::operator::nixos_configuration::LocalRef;
use serde_json::Value;

use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::error::CliError;
use crate::error::Exit;
use crate::operator::names::parse_resource_name;
use crate::operator::push::push_cluster;
use crate::report::names::pluralise;

const EXAMPLES: &str = "\
Examples:
  nix8s state push prod --namespace default
  nix8s state push prod --git-repo https://example.com/clusters.git

This creates a KubernetesCluster and its Machines in the cluster of $KUBECONFIG, where the operator continues from the recorded state. The state directory is moved aside, so that only the operator changes the cluster.";

/// Hand a cluster over to the operator: its configuration, secrets and recorded state
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct PushArgs {
    /// The cluster; optional if there is only one cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: Option<String>,
    /// The namespace for the cluster's resources
    #[arg(long, value_name = "NAME", default_value = "default", value_parser = parse_resource_name)]
    namespace: String,
    /// The Git repository with this configuration; required for a flake, or if the configuration refers to files
    #[arg(long, value_name = "URL")]
    git_repo: Option<String>,
    /// The branch, tag or commit [default: the repository's default branch]
    #[arg(long = "ref", value_name = "REF", requires = "git_repo")]
    reference: Option<String>,
    /// The project directory inside the repository
    #[arg(long, value_name = "DIR", requires = "git_repo")]
    subdir: Option<String>,
    /// The Secret with the repository's `token` or `ssh-privatekey`
    #[arg(long, value_name = "SECRET", requires = "git_repo")]
    credentials: Option<String>,
}

impl PushArgs {
    /// The fields of a KubernetesCluster that name the repository.
    fn build_repository_spec(&self) -> Option<Value> {
        let Self { git_repo, reference, subdir, credentials, .. } = self;
        let spec = KubernetesClusterSpec {
            git_repo: Some(git_repo.clone()?),
            git_ref: reference.clone(),
            configuration_subdir: subdir.clone(),
            credentials_ref: credentials.clone().map(|name| LocalRef { name }),
            ..KubernetesClusterSpec::default()
        };
        serde_json::to_value(spec).ok()
    }
}

/// Hands a cluster over.
pub fn run(cx: &Cx<'_>, args: &PushArgs) -> Result<Exit, CliError> {
    access::refuse_simulated(cx, "state push")?;
    let (cluster, aside) =
        push_cluster(cx, args.cluster.as_deref(), &args.namespace, args.build_repository_spec().as_ref())?;
    let machines = pluralise(cluster.machines.len(), "machine");
    cx.out.print_data(&format!("The operator now manages {} and {machines}.\n", cluster.name));
    cx.out.print_message(&format!(
        "The local state was moved to {}. Remove the cluster from this configuration.",
        aside.display()
    ));
    Ok(Exit::Done)
}
