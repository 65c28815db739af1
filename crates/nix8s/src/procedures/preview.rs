//! Describes what a procedure will do and what it will lose, before the user confirms it.

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::planner::procedure_plan::ProcedurePlan;
use nix8s_core::planner::procedure_plan::Survey;
use nix8s_core::planner::procedure_plan::SurveyedMachine;
use nix8s_core::planner::procedure_plan::returns_to_earlier_release;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::procedure::ProcedureAction;
use nix8s_core::secret::procedure::ProcedureRecord;
use nix8s_core::secret::procedure::ProcedureStage;
use nix8s_core::state::history::History;
use nix8s_core::state::roster::Roster;
use nix8s_core::state::roster::Standing;
use nix8s_core::tool::backup::REPLACED_ETCD_DIR;
use nix8s_core::value::List;
use nix8s_core::value::format_age;
use nix8s_engine::observe::survey::list_creation_times;
use nix8s_engine::procedure::PreparedProcedure;
use nix8s_engine::procedure::Request;
use nix8s_engine::world::World;

use crate::report::status::format_date;

/// How many objects are listed before the rest is only counted.
const OBJECTS_SHOWN_MAX: usize = 20;

/// The kinds of objects whose loss users notice.
const KINDS: &str =
    "namespaces,deployments,statefulsets,daemonsets,cronjobs,services,ingresses,persistentvolumeclaims";

/// Returns the words that complete the sentence "prod will be …" for a request.
pub fn describe_change(request: &Request) -> &'static str {
    match request {
        Request::Restore { .. } => "restored",
        Request::Recover(_) => "recovered",
        Request::RotateAuthorities(_) => "given new certificate authorities",
        Request::DeliverSecrets => "given new secrets",
        Request::Cancel(_) => "unblocked",
    }
}

pub async fn describe_plan(
    world: &World,
    history: &History,
    request: &Request,
    PreparedProcedure { survey, procedure }: &PreparedProcedure,
) -> Vec<String> {
    let Some(record) = &procedure.record else { return Vec::new() };
    let (cluster, noun) = (&record.cluster, record.noun());
    let mut lines = match request {
        Request::Cancel(_) => {
            vec![format!("The unfinished {noun} will no longer block {cluster}. Nothing is undone.")]
        }
        Request::Recover(_) if procedure.is_cancellation() => {
            vec![format!(
                "etcd of {cluster} has a quorum. The unfinished {noun} is cancelled, and the cluster keeps its data."
            )]
        }
        Request::Recover(_) => describe_recovery(survey, record),
        Request::Restore { .. } => describe_restore(world, survey, procedure, record).await,
        Request::RotateAuthorities(goal) => describe_rotation(world, history, survey, *goal).await,
        Request::DeliverSecrets => Vec::new(),
    };
    let creates_cas =
        procedure.actions().any(|(_, action)| matches!(action, ProcedureAction::StageAuthorities(_)));
    if matches!(request, Request::RotateAuthorities(_)) && !creates_cas {
        lines.insert(
            0,
            "This resumes an earlier rotation and does not create new certificate authorities.".to_owned(),
        );
    }
    lines.extend(
        procedure.postponed.iter().map(|(machine, cause)| format!("{machine} is skipped for now: {cause}")),
    );
    if matches!(request, Request::Recover(_) | Request::Restore { .. }) && !procedure.is_cancellation() {
        let roster = Roster::from_history(&world.cluster, history);
        let others = survey.other_control_planes(&record.on).map(SurveyedMachine::name);
        lines.extend(others.filter(|name| roster.find_standing(name) == Some(Standing::Leaving)).map(|name| {
            format!("{name} is marked for removal, so it does not rejoin. `nix8s node delete {name} --cancel` keeps it in the cluster.")
        }));
    }
    if !survey.lost.is_empty() {
        lines.push(format!(
            "{} must stay powered off. If you ever power lost control planes on again, start them one at a time and run \
             `nix8s apply` after each. Two old etcd members together would form a second cluster.",
            List::new(&survey.lost)
        ));
    }
    lines
}

pub fn describe_result(cluster: &Cluster, request: &Request, done: &ProcedurePlan) -> String {
    let (name, is_k0s) = (&cluster.name, cluster.distribution == Distribution::K0s);
    match (request, &done.record) {
        (Request::RotateAuthorities(_), None) if is_k0s => {
            format!("{name} does not trust any old CAs: with k0s, there is nothing to finish.")
        }
        (Request::RotateAuthorities(_), _) if is_k0s => format!(
            "Every machine of {name} uses the new CAs. Restart any of your pods that use the Kubernetes API."
        ),
        (Request::RotateAuthorities(Goal::New), _) => format!(
            "Every machine of {name} uses the new CAs. The old CAs stay trusted until you run `nix8s certs rotate {name} --finish`."
        ),
        (Request::RotateAuthorities(Goal::NewAlone), _) => {
            format!("{name} no longer trusts the old CAs.")
        }
        (Request::Cancel(_), Some(record)) => {
            format!("After the repair, complete the {} with `{}`.", record.noun(), record.finishing_command())
        }
        (_, Some(record)) => format!("The {} of {name} has ended.", record.noun()),
        (_, None) => format!("{name} has no unfinished procedure."),
    }
}

fn describe_recovery(survey: &Survey, record: &ProcedureRecord) -> Vec<String> {
    let (cluster, first) = (&record.cluster, &record.on);
    let mut lines = Vec::new();
    if record.stage == ProcedureStage::Committed {
        lines.push(format!(
            "This finishes the recovery of {cluster}, whose etcd has already restarted on {first}."
        ));
    } else {
        lines.push(format!("etcd of {cluster} will restart with only the data on {first}:"));
        let newest = survey.control_planes.iter().filter_map(|present| present.log_end).max();
        lines.extend(survey.control_planes.iter().filter_map(|present| {
            let end = present.log_end?;
            let remark = if Some(end) == newest { ", the newest" } else { "" };
            Some(format!(
                "  {}: entries up to {} in term {}{remark}",
                present.machine.name, end.index, end.term
            ))
        }));
    }
    let others = List::new(survey.other_control_planes(first).map(SurveyedMachine::name));
    if !others.is_empty() {
        lines.push(format!(
            "{others}: Kubernetes is removed (the data is kept in {REPLACED_ETCD_DIR}), then the machines rejoin."
        ));
    }
    lines
}

async fn describe_restore(
    world: &World,
    survey: &Survey,
    procedure: &ProcedurePlan,
    record: &ProcedureRecord,
) -> Vec<String> {
    let (name, first) = (&record.cluster, &record.on);
    let Some(backup) = world.supplies.backup.as_ref().filter(|_| record.stage == ProcedureStage::Begun)
    else {
        return vec![format!(
            "This finishes the restore of {name}. The backup is already restored on {first}, and changes since then are kept."
        )];
    };
    let manifest = &backup.manifest;
    let (made, age) = (format_date(manifest.at), format_age(survey.at, manifest.at));
    let mut lines = vec![format!(
        "{name} will be restored as of {made}, {age} ago (Kubernetes {}, from {}):",
        manifest.kubernetes, manifest.machine
    )];
    if record.renumbers {
        lines.push("  all machines: stop all pods, get their configured systems and addresses, reboot unless `upgrade.reboot` is never, and join again".to_owned());
    } else if returns_to_earlier_release(&world.cluster, survey) {
        lines.push(format!(
            "  all machines: return to the configured Kubernetes {}, and restart Kubernetes or reboot without a drain, as `upgrade.reboot` says",
            world.cluster.version.minor_only()
        ));
    }
    lines.push(format!("  {first}: restores the cluster from the backup"));
    let is_blank = |present: &&SurveyedMachine| !present.probe.distribution_state && !present.probe.datastore;
    let members = List::new(
        survey.other_control_planes(first).filter(|other| !is_blank(other)).map(SurveyedMachine::name),
    );
    if !members.is_empty() {
        lines.push(format!("  {members}: Kubernetes is removed, then the machines rejoin"));
    }
    let blank = List::new(survey.other_control_planes(first).filter(is_blank).map(SurveyedMachine::name));
    if !blank.is_empty() {
        lines.push(format!("  {blank}: will join the restored cluster"));
    }
    let deleted = procedure.actions().flat_map(|(_, action)| match action {
        ProcedureAction::DeleteNodes(nodes) => Some(nodes),
        _ => None,
    });
    let is_worker = |name: &&MachineName| !world.cluster.control_planes().any(|it| it.name == **name);
    let newer = List::new(deleted.flatten().filter(is_worker));
    if !newer.is_empty() && !record.renumbers {
        lines.push(format!("  {newer}: joined after the backup, so Kubernetes is removed without a drain, then the machines rejoin"));
    }
    let others = if newer.is_empty() { "workers" } else { "other workers" };
    if !record.renumbers {
        lines.push(format!("  {others} keep their pods; the API is unavailable for a few minutes"));
    }
    if survey.find_finished_restore(&world.cluster, manifest.at).is_some() {
        lines.push(
            "This backup was already restored once. This command restores the backup again.".to_owned(),
        );
    }
    match list_creation_times(world, survey, &[KINDS]).await {
        Some(objects) if objects.iter().all(|(created, _)| *created <= manifest.at) => {
            lines.push(
                "No namespace, workload, service or volume claim was created after the backup. All \
                 changes made after the backup will be lost."
                    .to_owned(),
            );
        }
        Some(objects) => {
            let lost =
                objects.into_iter().filter(|(created, _)| *created > manifest.at).map(|(_, object)| object);
            lines.extend(list_objects(
                "All changes made after the backup will be lost, including these new objects:",
                lost.collect(),
            ));
        }
        None => lines.push(
            "All changes made after the backup will be lost. nix8s cannot list the objects that were created since then, because \
             the API server does not answer."
                .to_owned(),
        ),
    }
    lines.push(describe_current_data(survey));
    lines
}

fn describe_current_data(survey: &Survey) -> String {
    let with_data = survey.control_planes.iter().filter(|present| present.probe.datastore);
    let names = List::new(with_data.map(SurveyedMachine::name));
    if names.is_empty() {
        return "These control planes have no etcd data, so nothing is overwritten.".to_owned();
    }
    format!("The current etcd data is kept on {names}, in {REPLACED_ETCD_DIR} or next to the new data.")
}

async fn describe_rotation(world: &World, history: &History, survey: &Survey, goal: Goal) -> Vec<String> {
    let (cluster, name) = (&world.cluster, &world.cluster.name);
    if cluster.distribution == Distribution::K0s {
        return vec![
            format!(
                "{} gets new certificate authorities (CAs). k0s cannot trust the old and new CAs at the same time:",
                cluster.name
            ),
            "  all control planes restart together, and the API is unavailable for a few minutes".to_owned(),
            "  workers re-authenticate, and the pods in kube-system are restarted".to_owned(),
            "  other pods keep running; you must restart any pods that use the API".to_owned(),
            "Existing kubeconfigs stop working. Run `nix8s kubeconfig` to get a new kubeconfig.".to_owned(),
        ];
    }
    let restarts =
        "Kubernetes restarts on every machine, one control plane at a time. Pods keep running.".to_owned();
    if goal == Goal::New {
        return vec![
            format!("{name} gets new certificate authorities (CAs), and all certificates are reissued."),
            restarts,
            format!("The old CAs stay trusted until you run `nix8s certs rotate {name} --finish`."),
        ];
    }
    let mut lines = vec![
        format!("{name} will stop trusting its old certificate authorities."),
        restarts,
        "Kubeconfigs from before the rotation stop working. Run `nix8s kubeconfig` to get a new kubeconfig."
            .to_owned(),
    ];
    let rotated =
        cluster.control_planes().filter_map(|machine| history.machines.get(&machine.name)?.renewed).max();
    let pods = list_creation_times(world, survey, &["pods", "--field-selector=status.phase=Running"])
        .await
        .unwrap_or_default();
    let older = pods.into_iter().filter(|(created, _)| Some(*created) < rotated).map(|(_, pod)| pod);
    let heading =
        "These pods started before the CA rotation. Pods that use the API server may need a restart first:";
    lines.extend(list_objects(heading, older.collect()));
    lines
}

fn list_objects(heading: &str, objects: Vec<String>) -> impl Iterator<Item = String> {
    let heading = (!objects.is_empty()).then(|| heading.to_owned());
    let more = (objects.len() > OBJECTS_SHOWN_MAX)
        .then(|| format!("  and {} more", objects.len() - OBJECTS_SHOWN_MAX));
    heading
        .into_iter()
        .chain(objects.into_iter().take(OBJECTS_SHOWN_MAX).map(|object| format!("  {object}")))
        .chain(more)
}
