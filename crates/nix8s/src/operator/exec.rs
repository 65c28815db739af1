//! Runs a command of nix8s on this computer, for a cluster that the operator manages.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix8s_core::operator::EXEC_ANNOTATION;
use nix8s_core::operator::Kind;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::annotation::APPROVE_ANNOTATION;
use nix8s_core::operator::claim::Claim;
use nix8s_core::operator::condition::Condition;
use nix8s_core::operator::condition::Truth;
use nix8s_engine::operator::resources::Change;
use nix8s_engine::operator::resources::ResourceRef;
use nix8s_engine::operator::resources::Resources;
use nix8s_engine::operator::state;
use nix8s_engine::operator::state::SavedState;
use nix8s_engine::operator::state::StateOptions;
use nix8s_engine::port::KubeError;
use nix8s_engine::real::trace;
use tokio::runtime::Handle;

use crate::computer::signal;
use crate::context::Cx;
use crate::context::environment;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operator;
use crate::operator::document;
use crate::operator::known::ResourceCache;
use crate::operator::local_copy::LocalCopy;
use crate::operator::order::Order;
use crate::operator::reconcile::Operator;

/// How often the cluster is read while the operator finishes its steps.
const POLL: Duration = Duration::from_millis(500);

/// A command, and the cluster to run it for.
pub struct Request {
    /// The name of the KubernetesCluster.
    pub cluster: String,
    /// `None`: the namespace in the kubeconfig.
    pub namespace: Option<String>,
    /// The Git repository for a cluster that names none.
    pub default_git_repo: Option<String>,
    /// The arguments of nix8s.
    pub command: Vec<OsString>,
}

/// Pauses the cluster, runs the command, and lets the operator go on.
///
/// An annotation pauses the cluster and names the holder of its state. The annotation stays until the state is back in the
/// Secrets, so that the operator never resumes without the changes that a command has recorded.
pub fn execute_command(cx: &Cx<'_>, args: &Request) -> Result<Exit, CliError> {
    // This process must survive Ctrl-C. The command receives the signal too, and reports how it stops.
    signal::stop_on_signal(|_| {})?;
    let runtime = environment::build_runtime(cx.global)?;
    let taken = runtime.block_on(BorrowedCluster::new(cx, args))?;
    let order = runtime.block_on(taken.fetch_order_and_state());
    let ended = order.and_then(|(operator, order)| taken.run_command(&operator, &order));
    runtime.block_on(taken.return_to_operator()).map_err(|error| {
        error
            .hint(format!("{} stays paused: run `nix8s operator exec` again on this computer.", args.cluster))
    })?;
    ended
}

/// A cluster that is borrowed from the operator, with the local copy of its state.
struct BorrowedCluster<'a> {
    cx: &'a Cx<'a>,
    args: &'a Request,
    resources: Resources,
    cluster: KubernetesCluster,
    copy: LocalCopy,
}

fn explain_not_run() -> CliError {
    CliError::new(ErrorKind::Interrupted, "the command was not run")
}

fn explain_api_error(error: KubeError) -> CliError {
    CliError::new(ErrorKind::ProgramFailed, "could not use the API server of the operator's cluster")
        .because(error)
}

async fn read_cluster(
    resources: &Resources,
    namespace: &str,
    name: &str,
) -> Result<KubernetesCluster, CliError> {
    let all = resources.list(Kind::KubernetesCluster, namespace).await.map_err(explain_api_error)?;
    let found = all.into_iter().find(|it| it["metadata"]["name"] == name);
    found.and_then(|found| serde_json::from_value(found).ok()).ok_or_else(|| {
        CliError::new(ErrorKind::Usage, format!("there is no KubernetesCluster {name} in {namespace}"))
            .hint("Specify the namespace with -n.")
    })
}

impl<'a> BorrowedCluster<'a> {
    /// Sets the annotation that pauses the cluster. Fails if another computer holds the state, or if the operator has resumed
    /// without the unsaved state on this computer.
    async fn new(cx: &'a Cx<'a>, args: &'a Request) -> Result<Self, CliError> {
        let resources = Resources::connect("exec")
            .await
            .map_err(|error| explain_api_error(error).hint(operator::KUBECONFIG_HINT))?;
        let namespace = args.namespace.as_deref().unwrap_or(resources.namespace());
        let cluster = read_cluster(&resources, namespace, &args.cluster).await?;
        let base =
            std::path::absolute(state_dir::find_state_base(cx.global)?.join("exec.d")).map_err(|error| {
                CliError::new(ErrorKind::File, "could not find the current directory").because(error)
            })?;
        let copy = LocalCopy::open(&base, &cluster.metadata)?;
        let taken = Self { cx, args, resources, cluster, copy };
        taken.annotate(EXEC_ANNOTATION, Some(&taken.copy.holder)).await?;
        Ok(taken)
    }

    fn check_holder(&self, cluster: &KubernetesCluster) -> Result<(), CliError> {
        let (name, directory) = (&self.args.cluster, self.copy.directory.display());
        match cluster.metadata.annotations.get(EXEC_ANNOTATION) {
            Some(holder) if *holder == self.copy.holder => Ok(()),
            Some(holder) => {
                let message = format!(
                    "the state of {name} is held by `nix8s operator exec` on another computer: {holder}"
                );
                Err(CliError::new(ErrorKind::State, message)
                    .hint(format!("Wait for that command, or run it again on that computer. If that computer is lost, remove the annotation \
                    {EXEC_ANNOTATION}.")))
            }
            None if self.copy.find_unsaved_config().is_some() => {
                let message = format!(
                    "the operator has resumed {name} without the local state in {directory}, which was never uploaded"
                );
                Err(CliError::new(ErrorKind::State, message)
                    .hint("Move that directory away. Do not delete the directory if a command changed secrets there."))
            }
            None => Ok(()),
        }
    }

    /// Sets or removes an annotation, unless another computer has the state.
    async fn annotate(&self, name: &str, value: Option<&str>) -> Result<(), CliError> {
        let metadata = &self.reread_cluster().await?.metadata;
        let mut annotations = metadata.annotations.clone();
        annotations.remove(name);
        annotations.extend(value.map(|value| (name.to_owned(), value.to_owned())));
        let about = ResourceRef { kind: Kind::KubernetesCluster, metadata };
        self.resources.set_annotations(about, &annotations).await.map_err(explain_api_error)
    }

    async fn reread_cluster(&self) -> Result<KubernetesCluster, CliError> {
        let cluster =
            read_cluster(&self.resources, &self.cluster.metadata.namespace, &self.args.cluster).await?;
        self.check_holder(&cluster).map(|()| cluster)
    }

    /// Waits until the operator has paused the cluster for this holder, and returns the cluster.
    async fn wait_until_paused(&self) -> Result<KubernetesCluster, CliError> {
        self.cx.out.print_message(&format!("Waiting until the operator has paused {}.", self.args.cluster));
        let is_it = |it: &Condition| {
            it.kind == "Paused" && it.status == Truth::True && it.message.ends_with(&self.copy.holder)
        };
        while !signal::is_stop_requested() {
            let cluster = self.reread_cluster().await?;
            if cluster.status.conditions.iter().any(is_it) {
                return Ok(cluster);
            }
            tokio::time::sleep(POLL).await;
        }
        Err(explain_not_run().hint("Check that the operator is running."))
    }

    /// Builds the order that the operator would carry out, and downloads the cluster's state unless the local copy has unsaved
    /// changes.
    async fn fetch_order_and_state(&self) -> Result<(Operator, Order), CliError> {
        let cluster = self.wait_until_paused().await?;
        let namespace = cluster.metadata.namespace.clone();
        let mut known = ResourceCache::default();
        for machine in self.resources.list(Kind::Machine, &namespace).await.map_err(explain_api_error)? {
            known.machines.apply_change(Change::Is(machine));
        }
        let (global, holder) = (self.cx.global.clone(), self.copy.holder.clone());
        let (tell, _) = tokio::sync::mpsc::unbounded_channel();
        let mut operator =
            Operator::new(self.resources.clone(), global, self.copy.directory.clone(), holder, tell);
        (operator.git_repo, operator.known) =
            (self.args.default_git_repo.clone(), [(namespace, known)].into());
        let claim = Claim::from_status(&cluster.status);
        let order = operator.build_cluster_order(cluster, claim).await.map_err(explain_api_error)?;
        if self.copy.find_unsaved_config().is_none() {
            self.copy.remove_state()?;
            SavedState::open(self.build_opening(&self.copy.workspace.locate_config(order.subdir())?))
                .await
                .map_err(|error| {
                CliError::new(ErrorKind::State, "could not read the state of the cluster").because(error)
            })?;
            self.copy.workspace.load_overview(&self.args.cluster);
        }
        Ok((operator, order))
    }

    fn build_opening(&self, place: &Path) -> StateOptions {
        StateOptions {
            resources: self.resources.clone(),
            runtime: Handle::current(),
            owner: (Kind::KubernetesCluster, self.cluster.metadata.clone()),
            writer: self.copy.holder.clone(),
            roots: self.copy.workspace.list_saved_roots(&self.args.cluster, place),
        }
    }

    /// Writes the configuration as the operator does, and runs the command.
    fn run_command(&self, operator: &Operator, order: &Order) -> Result<Exit, CliError> {
        let (workspace, name) = (&self.copy.workspace, &self.args.cluster);
        if order.repository.is_none() && !order.is_leaving() && workspace.locate_last_config(name).exists() {
            let message = format!(
                "the configuration of {name} comes from a Git repository that the KubernetesCluster does not specify"
            );
            return Err(
                CliError::new(ErrorKind::Usage, message).hint("Pass the repository with --default-git-repo.")
            );
        }
        let written = document::write_config(workspace, self.cx.global, order, &operator.counts)?.map_err(
            |refusals| {
                CliError::new(ErrorKind::Configuration, format!("{name} has invalid values"))
                    .with_output(refusals.iter().map(ToString::to_string).collect())
            },
        )?;
        if signal::is_stop_requested() {
            return Err(explain_not_run());
        }
        self.copy.mark_unsaved(&written.place)?;
        let flags = workspace.build_flags(self.cx.global, &written.place);
        let places = [
            ("NIX8S_CONFIG", flags.config),
            ("NIX8S_STATE_DIR", flags.state_dir),
            ("NIX8S_DEBUG_LOG", flags.debug_log),
            ("SOPS_AGE_KEY_FILE", flags.identity),
        ];
        let places = places.into_iter().filter_map(|(name, path)| Some((name, path?)));
        let status = std::env::current_exe()
            .and_then(|own| trace::wait_for_status(Command::new(own).args(&self.args.command).envs(places)))
            .map_err(|error| {
                CliError::new(ErrorKind::Computer, "could not run the command").because(error)
            })?;
        Ok(Exit::ALL
            .into_iter()
            .find(|exit| status.code() == Some(exit.code().into()))
            .unwrap_or(Exit::Failed))
    }

    /// Uploads the state if a command may have changed it, and removes the annotation so that the operator resumes.
    async fn return_to_operator(self) -> Result<(), CliError> {
        self.reread_cluster().await?;
        if let Some(place) = self.copy.find_unsaved_config() {
            if !self.copy.list_forgotten_states().is_empty() {
                // The state was reset and no longer records which approvals were used, so the approvals are removed.
                self.annotate(APPROVE_ANNOTATION, None).await?;
            }
            self.copy.workspace.save_overview(&self.args.cluster);
            state::push_state(self.build_opening(&place)).await.map_err(|error| {
                CliError::new(ErrorKind::State, "could not write the state of the cluster").because(error)
            })?;
        }
        self.copy.remove_state()?;
        self.annotate(EXEC_ANNOTATION, None).await?;
        self.cx.out.print_message(&format!("Returned the state of {} to the operator.", self.args.cluster));
        self.copy.close()
    }
}
