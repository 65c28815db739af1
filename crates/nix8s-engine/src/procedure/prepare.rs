//! Surveys the machines for a procedure, and lets core plan and check it. Nothing here changes a machine.

use std::collections::BTreeSet;

use nix8s_core::model::Distribution;
use nix8s_core::model::Ha;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::planner::procedure_plan;
use nix8s_core::planner::procedure_plan::BackupToken;
use nix8s_core::planner::procedure_plan::DowngradeSteps;
use nix8s_core::planner::procedure_plan::ProcedurePlan;
use nix8s_core::planner::procedure_plan::Refusal;
use nix8s_core::planner::procedure_plan::RestoreRequest;
use nix8s_core::planner::procedure_plan::Survey;
use nix8s_core::planner::procedure_plan::ensure_no_member_is_left_out;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::backup;
use nix8s_core::secret::delivery;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::Os;
use nix8s_core::state::roster::Roster;
use nix8s_core::state::roster::Standing;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT_TIMEOUT;
use nix8s_core::tool::backup::check_keys;
use nix8s_core::tool::backup::print_uid;
use nix8s_core::tool::k3s;

use super::request::ProcedureError;
use super::request::Request;
use super::request::Restart;
use crate::observe::read_last_backup;
use crate::observe::survey;
use crate::state::marker;
use crate::state::snapshot;
use crate::supplies::DecryptedBackup;
use crate::world::World;

/// A checked plan, and the facts that it was made from.
#[derive(Debug, Clone)]
pub struct PreparedProcedure {
    /// The answers of the machines.
    pub survey: Survey,
    /// The plan.
    pub procedure: ProcedurePlan,
}

/// Plans a procedure for the user's approval. If a restore returns to an earlier release, the plan lacks the steps that build and
/// activate the earlier systems, because these steps need an evaluation.
///
/// # Errors
/// If the procedure is refused, or the state directory cannot be read.
///
/// # Panics
/// If the world lacks the supplies that the request needs.
pub async fn prepare_procedure(
    world: &World,
    request: &Request,
) -> Result<PreparedProcedure, ProcedureError> {
    let history = snapshot::read_history(&*world.ports.store)?.history;
    prepare_with_history(world, request, &history, DowngradeSteps::default()).await
}

pub(super) async fn prepare_with_history(
    world: &World,
    request: &Request,
    history: &History,
    way_back: DowngradeSteps,
) -> Result<PreparedProcedure, ProcedureError> {
    let (cluster, history) =
        (&*world.cluster, &marker::add_pending_requests(&*world.ports.store, &world.cluster, history)?);
    let roster = Roster::from_history(cluster, history);
    ensure_no_member_is_left_out(cluster, history, &roster, request.list_affected_roles())?;
    let (procedure, survey) = match request {
        Request::Restore { .. } | Request::Recover(_) | Request::RotateAuthorities(_)
            if cluster.has_own_kubernetes() =>
        {
            return Err(Refusal::HasOwnKubernetes.into());
        }
        Request::Restore { restart, other_cluster, renumber } => {
            let backup =
                world.supplies.backup.as_deref().expect("the caller of a restore supplies the backup");
            let survey = survey_for_restart(world, &roster, restart).await?;
            let request = RestoreRequest {
                name: &backup.name,
                manifest: &backup.manifest,
                is_of_another_cluster: !other_cluster && is_of_another_cluster(world, &survey, backup).await,
                has_keys: backup.keys.is_some(),
                token: compare_tokens(world, &survey, backup).await,
                chosen: restart.on.as_ref(),
                renumbers: *renumber,
                way_back,
            };
            let procedure = procedure_plan::plan_restore(cluster, &survey, history, request)?;
            ensure_keys_fit(world, &survey, backup).await?;
            (procedure, survey)
        }
        Request::Recover(restart) => {
            let mut survey = survey_for_restart(world, &roster, restart).await?;
            survey::add_log_ends(world, &mut survey).await?;
            (procedure_plan::plan_recovery(cluster, &survey, restart.on.as_ref())?, survey)
        }
        Request::RotateAuthorities(_) if cluster.secrets.authority.is_some() => {
            return Err(Refusal::HasOwnAuthority.into());
        }
        Request::RotateAuthorities(goal) => {
            let survey = survey_for_rotation(world, &roster).await?;
            (procedure_plan::plan_rotation(cluster, &survey, *goal)?, survey)
        }
        Request::DeliverSecrets => {
            let secrets =
                world.supplies.secrets.as_deref().expect("the caller of a delivery supplies the secrets");
            if cluster.has_own_kubernetes()
                && !secrets.values.list_undelivered().iter().all(nix8s_core::secret::is_key)
            {
                return Err(Refusal::HasOwnKubernetes.into());
            }
            let survey = survey_for_delivery(world, &secrets.values, history, &roster).await;
            (procedure_plan::plan_delivery(cluster, &survey, &secrets.values.list_undelivered())?, survey)
        }
        Request::Cancel(credentials) => {
            let survey = survey::survey_control_planes(world).await;
            (procedure_plan::plan_cancellation(cluster, &survey, *credentials)?, survey)
        }
    };
    if let Some(record) =
        procedure.record.as_ref().filter(|record| record.rotates.is_none() && !procedure.is_cancellation())
    {
        ensure_api_endpoint(world, &record.on).await?;
    }
    // An unfinished rotation blocks `apply`, so it cannot wait for that command.
    if procedure.record.as_ref().is_some_and(|record| record.rotates.is_some())
        && survey.find_unfinished(cluster).is_none()
    {
        survey.ensure_no_member_is_returning(&roster)?;
    }
    procedure_plan::accept_procedure(cluster, &survey, &procedure.plan).map_err(ProcedureError::Bug)?;
    Ok(PreparedProcedure { survey, procedure })
}

async fn survey_for_restart(
    world: &World,
    roster: &Roster<'_>,
    restart: &Restart,
) -> Result<Survey, Refusal> {
    survey::survey_control_planes(world).await.select_participants(&world.cluster, roster, &restart.lost)
}

/// Surveys the cluster's members. Other machines get the current CAs when they join.
async fn survey_for_rotation(world: &World, roster: &Roster<'_>) -> Result<Survey, Refusal> {
    let mut survey = survey::survey_machines(world, |machine| {
        machine.role != Role::None && !roster.is_gone(&machine.name)
    })
    .await;
    // A half-restored control plane has no CAs to read, and the planner refuses the rotation anyway.
    if survey.find_unfinished(&world.cluster).is_some_and(|record| record.rotates.is_none()) {
        return Ok(survey);
    }
    survey::add_trust(world, &mut survey).await?;
    let nodes = survey::list_nodes(world, &survey).await;
    for group in [&mut survey.control_planes, &mut survey.workers] {
        group.retain(|present| {
            let is_paused = nodes.as_ref().and_then(|nodes| nodes.get(present.name())) == Some(&true);
            let is_held = present.machine.skip || is_paused;
            survey
                .unavailable
                .extend(is_held.then(|| (present.name().clone(), "it is skipped or paused".to_owned())));
            !is_held
        });
    }
    let may_have_node = |name: &MachineName| nodes.as_ref().is_none_or(|nodes| nodes.contains_key(name));
    survey.unavailable.retain(|name, _| may_have_node(name));
    survey.workers.retain(|worker| {
        may_have_node(worker.name()) && (nodes.is_some() || worker.probe.distribution_state)
    });
    Ok(survey)
}

async fn survey_for_delivery(
    world: &World,
    secrets: &ClusterSecrets,
    history: &History,
    roster: &Roster<'_>,
) -> Survey {
    let mut survey = survey::survey_machines(world, |machine| !machine.skip).await;
    for group in [&mut survey.control_planes, &mut survey.workers] {
        let strangers = group.extract_if(.., |present| match &present.probe.mark {
            Some(mark) => !mark.is_of(world.cluster.name.as_str(), present.name().as_str()),
            None => present.probe.os != Os::Installer,
        });
        survey
            .unavailable
            .extend(strangers.map(|present| (present.name().clone(), survey::NOT_INSTALLED.to_owned())));
    }
    // A skipped machine gets nothing, and would be locked out if the previous value were deleted.
    let changed = secrets.list_undelivered();
    for machine in world.cluster.machines.values().filter(|machine| machine.skip) {
        let is_installed =
            history.machines.get(&machine.name).is_some_and(|history| history.provisioned.is_some());
        if is_installed && changed.iter().any(|secret| delivery::has_secret(&world.cluster, machine, secret))
        {
            survey.unavailable.insert(machine.name.clone(), "it is skipped".to_owned());
        }
    }
    let may_return = |name: &&MachineName| roster.find_standing(name) == Some(Standing::LeftBehind);
    survey.left_behind = survey.unavailable.keys().filter(may_return).cloned().collect();
    survey.unavailable.retain(|name, _| !roster.is_gone(name));
    if let Some(token) = secrets.values.get(&Secret::Token).filter(|token| token.before.is_some()) {
        for present in &mut survey.control_planes {
            present.has_replaced_token = survey::has_saved_token(world, &present.machine, &token.text).await;
        }
    }
    survey
}

/// Whether a backup comes from another cluster with the same name. Restoring it would bring that cluster's workloads and CAs.
async fn is_of_another_cluster(world: &World, survey: &Survey, backup: &DecryptedBackup) -> bool {
    let cluster = &world.cluster;
    let running = survey::run_kubectl_query(world, survey, |via| {
        Command::on_machine(via, print_uid(cluster.distribution), SHORT_TIMEOUT)
    })
    .await;
    let last = read_last_backup(world);
    let backed_up = last.as_ref().and_then(|last| backup::parse_name(&cluster.name, &last.name)?.uid);
    let own: Vec<&str> = running.as_deref().into_iter().chain(backed_up).collect();
    let in_name = || backup::parse_name(&cluster.name, backup.name.rsplit('/').next()?)?.uid;
    backup::is_of_other_cluster(backup.manifest.uid.as_deref().or_else(in_name), &own)
}

async fn compare_tokens(world: &World, survey: &Survey, backup: &DecryptedBackup) -> BackupToken {
    let current =
        world.supplies.secrets.as_ref().and_then(|secrets| secrets.values.values.get(&Secret::Token));
    let (Some(current), Some(former)) = (current, &backup.token) else { return BackupToken::Current };
    // During a delivery, the token files of the other control planes may be older than the backup.
    if k3s::extract_password(&current.text) == k3s::extract_password(former) && current.before.is_none() {
        return BackupToken::Current;
    }
    match survey.find_unfinished(&world.cluster).and_then(|record| survey.find_control_plane(&record.on)) {
        Some(first) if survey::has_saved_token(world, &first.machine, &current.text).await => {
            BackupToken::Replaced
        }
        Some(_) | None => BackupToken::Former,
    }
}

/// Refuses to restore encrypted objects that some control plane could not read.
async fn ensure_keys_fit(world: &World, survey: &Survey, backup: &DecryptedBackup) -> Result<(), Refusal> {
    let Some(keys) = &backup.keys else { return Ok(()) };
    let mut digests = BTreeSet::new();
    for present in &survey.control_planes {
        digests.insert(
            survey::require_answer(world, &present.machine, &check_keys(&present.machine, keys.clone()))
                .await?,
        );
    }
    if digests.len() == 1 { Ok(()) } else { Err(Refusal::KeysDiffer) }
}

/// Fails if a kubeadm cluster could not start on this control plane. Without a virtual address, all programs of the cluster ask the API
/// at the address of the first control plane.
async fn ensure_api_endpoint(world: &World, on: &MachineName) -> Result<(), Refusal> {
    let cluster = &world.cluster;
    let Ha { first_server, vip, endpoint, .. } = &cluster.ha;
    let is_fixed = cluster.distribution == Distribution::Kubeadm && vip.is_none() && endpoint.is_none();
    let ip = cluster
        .machines
        .get(first_server)
        .and_then(|first| first.ip)
        .filter(|_| is_fixed && on != first_server);
    let (Some(ip), Some(machine)) = (ip, cluster.machines.get(on)) else { return Ok(()) };
    let show = Command::on_machine(
        machine,
        ["ip", "-oneline", "address", "show", "to", &ip.to_string()],
        SHORT_TIMEOUT,
    );
    if survey::require_answer(world, machine, &show).await?.trim().is_empty() {
        return Err(Refusal::EndpointIsElsewhere { on: on.clone(), first: first_server.clone(), ip });
    }
    Ok(())
}
