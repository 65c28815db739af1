//! The additional work for a cluster whose flake creates Kubernetes itself.

use nix8s_core::model::approval::Risk;
use nix8s_core::model::phase_name;
use nix8s_core::secret::Secret;
use nix8s_engine::state::file;
use nix8s_engine::state::file::Durability;
use nix8s_engine::stop::Stop;

use super::KeeperSetup;
use super::Work;
use super::Worker;
use crate::context::Cx;
use crate::context::project;
use crate::context::systems;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operator::document;
use nix8s_core::model::approval::Approval;

/// Writes the file `join-token`, with a new token if necessary. A cluster that the NICO operator created must keep the token from
/// its Secret.
pub fn ensure_join_token(
    KeeperSetup { workspace, resources, runtime, owner, .. }: &KeeperSetup,
) -> Result<(), CliError> {
    let path = workspace.locate_join_token();

    let (resources, namespace, name) =
        (resources.clone(), owner.1.namespace.clone(), format!("{}-join-token", owner.1.name));
    let failed = || CliError::new(ErrorKind::State, "could not prepare the join token");
    let (tell, answer) = std::sync::mpsc::sync_channel(1);
    runtime.spawn(async move { drop(tell.send(resources.read_secret(&namespace, &name).await)) });
    let secret =
        answer.recv().map_err(|error| failed().because(error))?.map_err(|error| failed().because(error))?;
    let inherited = secret.and_then(|mut data| data.remove("token").or_else(|| data.into_values().next()));
    if inherited.is_none() && path.exists() {
        return Ok(());
    }
    let token = inherited.map_or_else(|| vault::generate_secret(&Secret::Token), Ok)?;
    file::replace_private_files(&[(path, token.expose().as_bytes())], Durability::PageCache)
        .map_err(|error| failed().because(error))
}

/// Switches the machines of a destroyed cluster to the flake's system `minimal`. Returns false if the operator is stopping.
pub fn switch_to_minimal(worker: &Worker, work: &Work<'_>, stop: &mut Stop) -> Result<bool, CliError> {
    let KeeperSetup { workspace, global, counts, .. } = &worker.beginning;
    let flags = workspace
        .build_flags(global, &document::write_release_config(workspace, global, work.order, counts)?);
    let cx = Cx::new(&flags, work.cx.out);
    let cluster = project::select_cluster(&project::load_fleet(&cx)?, Some(work.cluster.name.as_str()))?;
    systems::prepare_systems(&cx, &cluster, work.state)?;
    let approval =
        Approval { max_affected: Some(u32::MAX), denied: [Risk::Erases].into(), ..Approval::default() };
    // Only this phase runs, because a blank machine must not be installed now.
    let approval = Approval { phase: Some(phase_name::KUBERNETES.to_owned()), ..approval };
    worker.converge_once(
        &Work { cx: &cx, cluster: &cluster, ..*work },
        "apply",
        approval,
        Risk::Removes,
        stop,
    )
}
