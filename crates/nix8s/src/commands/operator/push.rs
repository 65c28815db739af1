//! `nix8s state push`: a cluster that was managed from here goes on in the operator.

use std::collections::BTreeMap;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::input;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::operator::Kind;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::describe;
use nix8s_core::operator::describe::Described;
use nix8s_core::operator::describe::Destination;
use nix8s_core::operator::describe::Unfit;
use nix8s_core::operator::kubernetes_cluster::KubernetesClusterSpec;
use nix8s_core::operator::nixos_configuration::LocalRef;
use nix8s_core::redacted::Redacted;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::document;
use nix8s_core::tool::on_node::report::PublicKey;
use nix8s_core::tool::secrets;
use nix8s_engine::operator::resources::About;
use nix8s_engine::operator::resources::Resources;
use nix8s_engine::operator::state;
use nix8s_engine::operator::state::Opening;
use nix8s_engine::operator::state::Root;
use nix8s_engine::port::KubeError;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use serde_json::Value;
use serde_json::json;

use super::manifests::name;
use super::project::Workspace;
use crate::commands::Cx;
use crate::commands::access;
use crate::commands::access::output_of;
use crate::commands::askpass;
use crate::commands::complete;
use crate::commands::environment;
use crate::commands::identity;
use crate::commands::project;
use crate::commands::real_time;
use crate::commands::reset;
use crate::commands::sources;
use crate::commands::state_dir;
use crate::commands::systems;
use crate::commands::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::report::names::count;

const EXAMPLES: &str = "\
Examples:
  nix8s state push prod --namespace default
  nix8s state push prod --git-repo https://example.com/clusters.git

This creates a KubernetesCluster and its Machines in the cluster of $KUBECONFIG, where the operator continues from the recorded state. The state directory is moved aside, so that only the operator changes the cluster.";

/// The annotation of a cluster until its push is complete.
const UNFINISHED: &str = "nix8s.io/push-unfinished";

/// The entry of a Secret with an SSH key.
const KEY: &str = "ssh-privatekey";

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
    /// The repository that has this configuration; needed for a flake, and for files that it names
    #[arg(long, value_name = "URL")]
    git_repo: Option<String>,
    /// Its branch, tag or commit [default: its default branch]
    #[arg(long = "ref", value_name = "REF", requires = "git_repo")]
    reference: Option<String>,
    /// The directory of the configuration in it
    #[arg(long, value_name = "DIR", requires = "git_repo")]
    subdir: Option<String>,
    /// The Secret with its `token` or `ssh-privatekey`
    #[arg(long, value_name = "SECRET", requires = "git_repo")]
    credentials: Option<String>,
}

impl PushArgs {
    /// The fields of a KubernetesCluster that name the repository.
    fn repository(&self) -> Option<Value> {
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

/// What the operator gets besides the state directory.
struct Parcel {
    described: Described,
    /// The Secret with the deploy key, and its name.
    key: Option<(String, Redacted)>,
    roots: Vec<Root>,
}

/// Hands a cluster over.
pub fn run(cx: &Cx<'_>, args: &PushArgs) -> Result<Exit, CliError> {
    access::refuse_simulated(cx, "state push")?;
    let sources = sources::read(cx)?;
    let fleet = project::fleet(cx)?;
    let cluster = project::changing(&fleet, args.cluster.as_deref())?;
    let (written, problems) = input::written_document(&sources);
    let written = project::accept(cx, written, problems, &sources)?;
    let repository = args.repository();
    if repository.is_none() && systems::project(cx)?.join("flake.nix").exists() {
        return Err(unfit(Unfit::Files(vec!["flake.nix".to_owned()])));
    }
    let state = state_dir::open_to_plan(cx, &cluster.name, "state push")?;
    let host_keys = host_keys(cx, &cluster)?;
    let to =
        Destination { namespace: &args.namespace, repository: repository.as_ref(), host_keys: &host_keys };
    let described = describe::resources(&written.document, &cluster, &to).map_err(unfit)?;
    // No cluster has a dot in its name.
    let base = state.root().with_extension("push");
    let workspace = Workspace::new(&base, &args.namespace, cluster.name.as_str());
    let mut parcel =
        Parcel { described, key: None, roots: vec![Root { name: "state", path: state.root().to_owned() }] };
    parcel.roots.extend(systems::lock(cx).map(|path| Root { name: "lock", path }));
    let pushed = add_secrets(cx, &cluster, &workspace, &mut parcel).and_then(|()| hand_over(parcel));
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

fn unfit(why: Unfit) -> CliError {
    match why {
        Unfit::Files(keys) => CliError::new(
            ErrorKind::Configuration,
            "the configuration has files, which resources cannot contain",
        )
        .with_output(keys)
        .hint("Push it to a Git repository, and name that with --git-repo."),
        Unfit::Differs(reasons) => {
            CliError::new(ErrorKind::Configuration, "the operator could not keep the cluster as it is")
                .with_output(reasons)
                .hint("Change these settings and apply them first.")
        }
    }
}

/// The host key that each machine shows, which must be the one that is trusted here: the operator accepts no other.
fn host_keys(cx: &Cx<'_>, cluster: &Cluster) -> Result<BTreeMap<MachineName, String>, CliError> {
    askpass::ask(cx.global)?;
    let machines = environment::machines(cx, cluster)?;
    let mut keys = BTreeMap::new();
    for machine in cluster.machines.values().filter(|machine| machine.ssh.host_key.is_none() && !machine.skip)
    {
        let shown = real_time::wait(output_of(&machines, &secrets::host_key(machine)))?;
        let key = shown.and_then(|(stdout, _)| PublicKey::try_from(stdout));
        let key = key.map_err(|why| {
            CliError::new(
                ErrorKind::MachineFailed,
                format!("could not read the host key of {}: {why}", machine.name),
            )
            .hint("Every machine has to be installed and to answer, or to have `ssh.hostKey`.")
        })?;
        keys.insert(machine.name.clone(), key.into());
    }
    Ok(keys)
}

/// Encrypts the secrets for a key of the cluster's own: the user's key stays here.
fn add_secrets(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    workspace: &Workspace,
    parcel: &mut Parcel,
) -> Result<(), CliError> {
    let kept = vault::open(cx, cluster)?.read()?.all();
    parcel.key =
        kept.values.get(&Secret::DeployKey).map(|key| (describe::key_secret(cluster), key.text.clone()));
    let identity = identity::ensure_at(workspace.identity.clone())?;
    let recipients = vec![identity.recipient];
    let plain = document::write(&cluster.name, &ClusterSecrets { recipients: recipients.clone(), ..kept });
    let text = vault::age::encrypt(&plain, &recipients)?;
    parcel.roots.push(Root { name: "secrets", path: workspace.secrets.clone() });
    parcel.roots.push(Root { name: "identity", path: workspace.identity.clone() });
    file::replace(&[(workspace.secrets_of(cluster.name.as_str()), text.as_bytes())], Durability::PageCache)
        .map_err(|error| CliError::new(ErrorKind::File, "could not write the secrets").because(error))
}

fn hand_over(parcel: Parcel) -> Result<(), CliError> {
    let refused = |error: KubeError| {
        CliError::new(ErrorKind::ProgramFailed, "the API server did not accept the cluster")
            .because(error)
            .hint("Is the operator installed there? `nix8s operator manifests` prints what it needs.")
    };
    let Parcel { described: Described { machines, cluster, status }, key, roots } = parcel;
    let metadata: Metadata = serde_json::from_value(cluster["metadata"].clone()).unwrap_or_default();
    // Requests run on another thread than the one that waits for them.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))?;
    runtime.block_on(async {
        let resources = Resources::connect("state-push").await.map_err(refused)?;
        let Metadata { name, namespace, .. } = &metadata;
        for (kind, own) in
            [(Kind::KubernetesCluster, std::slice::from_ref(&cluster)), (Kind::Machine, &machines)]
        {
            refuse_taken(kind, own, &resources.list(kind, namespace).await.map_err(refused)?)?;
        }
        if let Some((secret, key)) = &key {
            let there = resources.secret(namespace, secret).await.map_err(refused)?;
            if there.is_some_and(|there| there.get(KEY) != Some(key)) {
                return Err(CliError::new(
                    ErrorKind::Exists,
                    format!("there is already a Secret {secret} with another key"),
                ));
            }
        }
        // Paused until everything on record is there: otherwise its machines would look like new ones.
        let mut paused = cluster.clone();
        (paused["spec"]["paused"], paused["metadata"]["annotations"]) =
            (true.into(), json!({ UNFINISHED: "true" }));
        let made =
            resources.apply(Kind::KubernetesCluster, namespace, name, &paused).await.map_err(refused)?;
        let made: KubernetesCluster = serde_json::from_value(made).unwrap_or_default();
        let about = About { kind: Kind::KubernetesCluster, metadata: &made.metadata };
        // Before its Machines exist, so that no other cluster gets one.
        resources.set_status(about, &json!({}), &status).await.map_err(refused)?;
        if let Some((secret, key)) = key {
            // It has no owner: the machines accept it after their cluster is gone.
            let data = BTreeMap::from([(KEY.to_owned(), key)]);
            resources.set_secret((namespace, &secret), None, &data).await.map_err(refused)?;
        }
        for machine in &machines {
            let name = machine["metadata"]["name"].as_str().unwrap_or_default();
            resources.apply(Kind::Machine, namespace, name, machine).await.map_err(refused)?;
        }
        let opening = Opening {
            resources: resources.clone(),
            runtime: tokio::runtime::Handle::current(),
            owner: (Kind::KubernetesCluster, made.metadata),
            writer: "state-push".to_owned(),
            roots,
        };
        state::push(opening).await.map_err(|error| {
            CliError::new(ErrorKind::State, "could not write the state of the cluster")
                .because(error)
                .hint("Run this again.")
        })?;
        resources.apply(Kind::KubernetesCluster, namespace, name, &cluster).await.map_err(refused)?;
        Ok(())
    })
}

/// Refuses objects that exist already, except for those that an interrupted push has left.
fn refuse_taken(kind: Kind, own: &[Value], there: &[Value]) -> Result<(), CliError> {
    let is_left = |own: &Value, other: &Value| match kind {
        Kind::KubernetesCluster => {
            other["spec"]["paused"] == true && other["metadata"]["annotations"][UNFINISHED].is_string()
        }
        Kind::Machine | Kind::NixosConfiguration => {
            other["spec"]["sshKeySecretRef"] == own["spec"]["sshKeySecretRef"]
        }
    };
    let is_taken = |own: &&Value| {
        there.iter().any(|other| other["metadata"]["name"] == own["metadata"]["name"] && !is_left(own, other))
    };
    match own.iter().find(is_taken) {
        Some(own) => Err(CliError::new(
            ErrorKind::Exists,
            format!("there is already a {} {}", kind.row().kind, own["metadata"]["name"]),
        )),
        None => Ok(()),
    }
}
