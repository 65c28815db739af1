//! `nix8s state push`: a cluster that was managed from here goes on in the operator.

use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::input;
use nix8s_core::model::Cluster;
use nix8s_core::operator::Kind;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::describe;
use nix8s_core::operator::describe::Described;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::document;
use nix8s_engine::operator::resources::Resources;
use nix8s_engine::operator::state;
use nix8s_engine::operator::state::Opening;
use nix8s_engine::operator::state::Root;
use nix8s_engine::port::KubeError;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::file;

use super::manifests::name;
use super::project::Workspace;
use crate::commands::Cx;
use crate::commands::complete;
use crate::commands::identity;
use crate::commands::project;
use crate::commands::reset;
use crate::commands::sources;
use crate::commands::state_dir;
use crate::commands::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::report::names::count;

const EXAMPLES: &str = "\
Example:
  nix8s state push prod --namespace default

This creates a KubernetesCluster and its Machines in the cluster of $KUBECONFIG, where the operator continues from the recorded state. The state directory is moved aside, so that only the operator changes the cluster.";

/// Hand a cluster over to the operator: its configuration, secrets and recorded state
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct PushArgs {
    /// The cluster; may be left out when there is only one
    #[arg(add = ArgValueCandidates::new(complete::clusters))]
    cluster: Option<String>,
    /// The namespace of its resources
    #[arg(long, value_name = "NAME", default_value = "default", value_parser = name)]
    namespace: String,
}

/// Hands a cluster over.
pub fn run(cx: &Cx<'_>, args: &PushArgs) -> Result<Exit, CliError> {
    let sources = sources::read(cx)?;
    let fleet = project::fleet(cx)?;
    let cluster = project::changing(&fleet, args.cluster.as_deref())?;
    let (written, problems) = input::written_document(&sources);
    let written = project::accept(cx, written, problems, &sources)?;
    let described = describe::resources(&written.document, &cluster, &args.namespace).map_err(|files| {
        CliError::new(
            ErrorKind::Configuration,
            "the configuration refers to files, which resources cannot \
                                                 contain",
        )
        .with_output(files)
        .hint(
            "Put the configuration into a Git repository and set `spec.gitRepo`, or include their \
                   content.",
        )
    })?;
    let state = state_dir::open_to_plan(cx, &cluster.name, "state push")?;
    // No cluster has a dot in its name.
    let base = state.root().with_extension("push");
    let workspace = Workspace::new(&base, &args.namespace, cluster.name.as_str());
    let pushed =
        secrets(cx, &cluster, &workspace).and_then(|()| hand_over(cx, &state, &workspace, described));
    // It has the secrets' new key.
    let _ = std::fs::remove_dir_all(&base);
    pushed?;
    let aside = reset::put_aside(&state, &reset::memory(&state)?, cx.global.simulate)?;
    let machines = count(cluster.machines.len(), "machine");
    cx.out.data(&format!("The operator now manages {} and {machines}.\n", cluster.name));
    cx.out.say(&format!(
        "The former state is in {}. Remove the cluster from this configuration.",
        aside.display()
    ));
    Ok(Exit::Done)
}

/// Encrypts the secrets for a key of the cluster's own: the user's key stays here.
fn secrets(cx: &Cx<'_>, cluster: &Arc<Cluster>, workspace: &Workspace) -> Result<(), CliError> {
    if cx.global.simulate {
        return Ok(());
    }
    let kept = vault::open(cx, cluster)?.read()?.all();
    let identity = identity::ensure_at(workspace.identity.clone())?;
    let recipients = vec![identity.recipient];
    let plain = document::write(&cluster.name, &ClusterSecrets { recipients: recipients.clone(), ..kept });
    let text = vault::age::encrypt(&plain, &recipients)?;
    let path = workspace.project.join("secrets").join(format!("{}.yaml", cluster.name));
    file::replace(&[(path, text.as_bytes())], Durability::PageCache)
        .map_err(|error| CliError::new(ErrorKind::File, "could not write the secrets").because(error))
}

fn hand_over(
    cx: &Cx<'_>,
    state: &StateDir,
    workspace: &Workspace,
    described: Described,
) -> Result<(), CliError> {
    let refused = |error: KubeError| {
        CliError::new(ErrorKind::ProgramFailed, "the API server did not accept the cluster")
            .because(error)
            .hint("Is the operator installed there? `nix8s operator manifests` prints what it needs.")
    };
    let Described { machines, mut cluster } = described;
    let metadata: Metadata = serde_json::from_value(cluster["metadata"].clone()).unwrap_or_default();
    // Requests run on another thread than the one that waits for them.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))?;
    let mut roots = vec![Root { name: "state", path: state.root().to_owned() }];
    if !cx.global.simulate {
        roots.push(Root { name: "secrets", path: workspace.project.join("secrets") });
        roots.push(Root { name: "identity", path: workspace.identity.clone() });
    }
    runtime.block_on(async {
        let resources = Resources::connect("state-push").await.map_err(refused)?;
        let Metadata { name, namespace, .. } = &metadata;
        let there = resources.list(Kind::KubernetesCluster, namespace).await.map_err(refused)?;
        if there.iter().any(|it| it["metadata"]["name"] == name.as_str()) {
            let message = format!("there is already a KubernetesCluster {namespace}/{name}");
            return Err(CliError::new(ErrorKind::Exists, message));
        }
        for machine in &machines {
            let name = machine["metadata"]["name"].as_str().unwrap_or_default();
            resources.apply(Kind::Machine, namespace, name, machine).await.map_err(refused)?;
        }
        // Paused until everything on record is there: otherwise its machines would look like new ones.
        cluster["spec"]["paused"] = true.into();
        let made =
            resources.apply(Kind::KubernetesCluster, namespace, name, &cluster).await.map_err(refused)?;
        let made: KubernetesCluster = serde_json::from_value(made).unwrap_or_default();
        let opening = Opening {
            resources: resources.clone(),
            runtime: tokio::runtime::Handle::current(),
            owner: (Kind::KubernetesCluster, made.metadata),
            writer: "state-push".to_owned(),
            roots,
        };
        state::push(opening).await.map_err(|error| {
            CliError::new(ErrorKind::State, "could not write the state of the cluster").because(error)
        })?;
        cluster["spec"]["paused"] = false.into();
        resources.apply(Kind::KubernetesCluster, namespace, name, &cluster).await.map_err(refused)?;
        Ok(())
    })
}
