//! Hands a cluster that was managed from this computer over to the operator.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use nix8s_core::config::input;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::operator::Kind;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::describe;
use nix8s_core::operator::describe::ClusterResources;
use nix8s_core::operator::describe::Destination;
use nix8s_core::operator::describe::NotConvertible;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::document;
use nix8s_core::tool::on_node::report::PublicKey;
use nix8s_core::tool::secrets;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::operator::resources::ResourceRef;
use nix8s_engine::operator::resources::Resources;
use nix8s_engine::operator::state;
use nix8s_engine::operator::state::Root;
use nix8s_engine::operator::state::StateOptions;
use nix8s_engine::port::KubeError;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use serde_json::Value;
use serde_json::json;

use crate::computer::askpass;
use crate::computer::identity;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access::run_for_output;
use crate::context::environment;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::systems;
use crate::context::vault;
use crate::context::vault::age;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::reset;
use crate::operator::workspace::Workspace;

/// The annotation that marks a cluster until its push is complete.
const UNFINISHED: &str = "nix8s.io/push-unfinished";

/// The key under which a Secret stores a private SSH key.
const KEY: &str = "ssh-privatekey";

/// Everything that is handed over to the operator: the resources, the deploy key, and the files of the state.
struct Handover {
    described: ClusterResources,
    /// The Secret with the deploy key, and its name.
    key: Option<(String, Redacted)>,
    roots: Vec<Root>,
}

/// Creates the resources of a cluster, and moves its local state aside. Returns the cluster and the new path of that state.
pub fn push_cluster(
    cx: &Cx<'_>,
    name: Option<&str>,
    namespace: &str,
    repository: Option<&Value>,
) -> Result<(Arc<Cluster>, PathBuf), CliError> {
    let sources = sources::read_sources(cx)?;
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, name)?;
    let (written, problems) = input::load_written_document(&sources);
    let written = project::ensure_valid(cx, written, problems, &sources)?;
    if repository.is_none() && systems::require_project_directory(cx)?.join("flake.nix").exists() {
        return Err(explain_unfit(NotConvertible::Files(vec!["flake.nix".to_owned()])));
    }
    let state = state_dir::open_locked(cx, &cluster.name, "state push")?;
    let host_keys = read_host_keys(cx, &cluster)?;
    let to = Destination { namespace, repository, host_keys: &host_keys };
    let described = describe::build_resources(&written.document, &cluster, &to).map_err(explain_unfit)?;
    // This directory cannot belong to a cluster, because no cluster has a dot in its name.
    let base = state.root().with_extension("push");
    let workspace = Workspace::new(&base, namespace, cluster.name.as_str());
    let mut parcel =
        Handover { described, key: None, roots: vec![Root { name: "state", path: state.root().to_owned() }] };
    parcel.roots.extend(systems::find_lock_file(cx).map(|path| Root { name: "lock", path }));
    let pushed = add_secrets(cx, &cluster, &workspace, &mut parcel).and_then(|()| create_resources(parcel));
    // The directory contains the new age identity for the secrets, so it is removed even after a failure.
    let _ = std::fs::remove_dir_all(&base);
    pushed?;
    let aside = reset::move_state_aside(&state, &reset::inspect_local_state(&state)?, cx.global.simulate)?;
    Ok((cluster, aside))
}

fn explain_unfit(why: NotConvertible) -> CliError {
    match why {
        NotConvertible::Files(keys) => CliError::new(
            ErrorKind::Configuration,
            "the configuration refers to files, which Kubernetes resources cannot contain",
        )
        .with_output(keys)
        .hint("Push the project to a Git repository, and pass its URL with --git-repo."),
        NotConvertible::Differs(reasons) => CliError::new(
            ErrorKind::Configuration,
            "the operator cannot take over the cluster without changing these settings",
        )
        .with_output(reasons)
        .hint("Change these settings and apply them first."),
    }
}

/// Reads each machine's host key, which must be the key that this computer trusts. The operator will accept no other key.
fn read_host_keys(cx: &Cx<'_>, cluster: &Cluster) -> Result<BTreeMap<MachineName, String>, CliError> {
    askpass::ask_sudo_password(cx.global)?;
    let machines = environment::connect_machines(cx, cluster)?;
    let mut keys = BTreeMap::new();
    for machine in cluster.machines.values().filter(|machine| machine.ssh.host_key.is_none() && !machine.skip)
    {
        let shown = real_time::block_on(run_for_output(&machines, &secrets::read_host_key(machine)))?;
        let key = shown.and_then(|(stdout, _)| PublicKey::try_from(stdout));
        let key = key.map_err(|why| {
            CliError::new(
                ErrorKind::MachineFailed,
                format!("could not read the host key of {}: {why}", machine.name),
            )
            .hint("Every machine must be installed and reachable, or have `ssh.hostKey` set.")
        })?;
        keys.insert(machine.name.clone(), key.into());
    }
    Ok(keys)
}

/// Encrypts the secrets for a new age identity that belongs to the cluster, so that the user's identity stays on this computer.
fn add_secrets(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    workspace: &Workspace,
    parcel: &mut Handover,
) -> Result<(), CliError> {
    let kept = vault::open_vault(cx, cluster)?.read()?.merge_secrets();
    parcel.key = kept
        .values
        .get(&Secret::DeployKey)
        .map(|key| (describe::format_key_secret_name(cluster), key.text.clone()));
    let identity = identity::ensure_identity_at(workspace.identity.clone())?;
    let recipients = vec![identity.recipient];
    let plain =
        document::render_secrets(&cluster.name, &ClusterSecrets { recipients: recipients.clone(), ..kept });
    let text = age::encrypt_text(&plain, &recipients)?;
    parcel.roots.push(Root { name: "secrets", path: workspace.secrets.clone() });
    parcel.roots.push(Root { name: "identity", path: workspace.identity.clone() });
    file::replace_private_files(
        &[(workspace.locate_secrets(cluster.name.as_str()), text.as_bytes())],
        Durability::PageCache,
    )
    .map_err(|error| CliError::new(ErrorKind::File, "could not write the secrets").because(error))
}

fn create_resources(parcel: Handover) -> Result<(), CliError> {
    let refused = |error: KubeError| {
        CliError::new(ErrorKind::ProgramFailed, "the API server did not accept the cluster")
            .because(error)
            .hint("Check that the operator is installed in that cluster. `nix8s operator manifests` prints its manifests.")
    };
    let Handover { described: ClusterResources { machines, cluster, status }, key, roots } = parcel;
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
            refuse_existing_objects(kind, own, &resources.list(kind, namespace).await.map_err(refused)?)?;
        }
        if let Some((secret, key)) = &key {
            let there = resources.read_secret(namespace, secret).await.map_err(refused)?;
            if there.is_some_and(|there| there.get(KEY) != Some(key)) {
                return Err(CliError::new(
                    ErrorKind::Exists,
                    format!("the Secret {secret} already exists with a different key"),
                ));
            }
        }
        // The cluster is paused until its whole state is uploaded, because its machines would otherwise look like new machines.
        let mut paused = cluster.clone();
        (paused["spec"]["paused"], paused["metadata"]["annotations"]) =
            (true.into(), json!({ UNFINISHED: "true" }));
        let made =
            resources.apply(Kind::KubernetesCluster, namespace, name, &paused).await.map_err(refused)?;
        let made: KubernetesCluster = serde_json::from_value(made).unwrap_or_default();
        let about = ResourceRef { kind: Kind::KubernetesCluster, metadata: &made.metadata };
        // The status claims the Machines before they exist, so that no other cluster can select them.
        resources.set_status(about, &json!({}), &status).await.map_err(refused)?;
        if let Some((secret, key)) = key {
            // The Secret has no owner, because the machines still accept this key after their cluster is deleted.
            let data = BTreeMap::from([(KEY.to_owned(), key)]);
            resources.set_secret((namespace, &secret), None, &data).await.map_err(refused)?;
        }
        for machine in &machines {
            let name = machine["metadata"]["name"].as_str().unwrap_or_default();
            resources.apply(Kind::Machine, namespace, name, machine).await.map_err(refused)?;
        }
        let opening = StateOptions {
            resources: resources.clone(),
            runtime: tokio::runtime::Handle::current(),
            owner: (Kind::KubernetesCluster, made.metadata),
            writer: "state-push".to_owned(),
            roots,
        };
        state::push_state(opening).await.map_err(|error| {
            CliError::new(ErrorKind::State, "could not write the state of the cluster")
                .because(error)
                .hint("Run the command again.")
        })?;
        resources.apply(Kind::KubernetesCluster, namespace, name, &cluster).await.map_err(refused)?;
        Ok(())
    })
}

/// Refuses objects that exist already, except for those that an interrupted push has left.
fn refuse_existing_objects(kind: Kind, own: &[Value], there: &[Value]) -> Result<(), CliError> {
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
            format!("there is already a {} {}", kind.names().kind, own["metadata"]["name"]),
        )),
        None => Ok(()),
    }
}
