//! Asks machines for the facts that procedures need. No answer depends on the state directory or on a kubeconfig.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use jiff::Timestamp;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::planner::procedure_plan::Refusal;
use nix8s_core::planner::procedure_plan::Survey;
use nix8s_core::planner::procedure_plan::SurveyedMachine;
use nix8s_core::secret::authority::Trust;
use nix8s_core::secret::authority::read_staged_trust;
use nix8s_core::secret::procedure::ProcedureRecord;
use nix8s_core::state::observed::Probe;
use nix8s_core::tool::Command;
use nix8s_core::tool::authority;
use nix8s_core::tool::backup;
use nix8s_core::tool::k3s;
use nix8s_core::tool::kubectl;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::on_node;
use nix8s_core::value::redacted::Redacted;

use crate::world::World;

/// How many machines are queried at the same time. Each query is an ssh process on this computer.
const MACHINES_AT_ONCE: usize = 64;

/// Why a machine without this cluster's identity mark takes no part in a procedure.
pub(crate) const NOT_INSTALLED: &str =
    "nix8s has not installed or adopted the machine at its address: see `nix8s plan`";

/// Runs a command that only reads, and returns its output.
///
/// # Errors
/// The cause, if the command does not succeed.
pub async fn read_stdout(world: &World, command: &Command) -> Result<String, String> {
    match world.exec(command).await.map_err(|error| error.describe_with_advice())? {
        output if output.status == 0 => Ok(output.stdout),
        output => Err(format!("exit code {}: {}", output.status, last_lines(&output.stderr))),
    }
}

/// Runs a read-only command whose output is needed to plan a procedure. A failure becomes a refusal.
pub(crate) async fn require_answer(
    world: &World,
    machine: &Machine,
    command: &Command,
) -> Result<String, Refusal> {
    read_stdout(world, command)
        .await
        .map_err(|cause| Refusal::QuestionFailed { machine: machine.name.clone(), cause })
}

/// Probes a machine. The answer of another machine at the same address is an error.
pub(crate) async fn probe_machine(world: &World, machine: &Machine) -> Result<Probe, String> {
    let probe = on_node::parse_probe(&read_stdout(world, &on_node::probe(machine)).await?)
        .map_err(|error| error.to_string())?;
    match probe.mark.as_ref().filter(|_| probe.os.nixos_release().is_some()) {
        Some(mark) if !mark.is_of(world.cluster.name.as_str(), machine.name.as_str()) => Err(format!(
            "the machine at its address is installed as {}/{}: correct the address",
            mark.cluster, mark.machine
        )),
        Some(_) | None => Ok(probe),
    }
}

/// Probes the configured machines that `is_asked` selects.
pub(crate) async fn survey_machines(world: &World, is_asked: impl Fn(&Machine) -> bool) -> Survey {
    let mut machines: Vec<&Arc<Machine>> =
        world.cluster.machines.values().filter(|machine| is_asked(machine)).collect();
    // The names are sorted already. This puts `w2` before `w10`.
    machines.sort_by_key(|machine| machine.name.as_str().len());
    let mut survey = Survey::default();
    for group in machines.chunks(MACHINES_AT_ONCE) {
        let probes = join_all(group.iter().map(|machine| probe_machine(world, machine))).await;
        for (machine, probe) in group.iter().zip(probes) {
            match probe.map(|probe| SurveyedMachine::new(Arc::clone(machine), probe)) {
                Ok(present) if present.probe.hides_system_of(&machine.name) => {
                    let cause = "it does not run its installed system: boot it from its disk".to_owned();
                    survey.unavailable.insert(machine.name.clone(), cause);
                }
                // Other machines without a mark have no cluster, and a restore explains how to install them.
                Ok(present)
                    if present.probe.mark.is_none()
                        && (present.probe.os.nixos_release().is_some()
                            || present.probe.distribution_state) =>
                {
                    survey.unavailable.insert(machine.name.clone(), NOT_INSTALLED.to_owned());
                }
                Ok(present) if machine.role == Role::ControlPlane => survey.control_planes.push(present),
                Ok(present) => survey.workers.push(present),
                Err(cause) => drop(survey.unavailable.insert(machine.name.clone(), cause)),
            }
        }
    }
    Survey { at: world.ports.clock.now(), ..survey }
}

/// Probes every control plane that nix8s manages.
pub async fn survey_control_planes(world: &World) -> Survey {
    survey_machines(world, |machine| machine.role == Role::ControlPlane && !machine.skip).await
}

/// Asks the control planes whether a procedure is unfinished.
pub async fn find_unfinished_procedure(world: &World) -> Option<ProcedureRecord> {
    survey_control_planes(world).await.find_unfinished(&world.cluster).cloned()
}

/// Adds the last position of each member's etcd log to the survey. A member that does not answer causes a refusal, because it may
/// have the newest data.
pub(crate) async fn add_log_ends(world: &World, survey: &mut Survey) -> Result<(), Refusal> {
    for present in survey.control_planes.iter_mut().filter(|present| present.probe.datastore) {
        let stdout =
            require_answer(world, &present.machine, &backup::read_etcd_log_end(&present.machine)).await?;
        present.log_end = serde_json::from_str(&stdout).map_err(|error| Refusal::QuestionFailed {
            machine: present.machine.name.clone(),
            cause: format!("reading the end of the etcd log: {error}"),
        })?;
    }
    Ok(())
}

pub(crate) async fn read_trust(world: &World, machine: &Machine) -> Result<Trust, String> {
    let certificates =
        read_stdout(world, &authority::print_trusted(machine, world.cluster.distribution)).await?;
    Trust::from_pem(&certificates).ok_or_else(|| "its CA certificate cannot be read".to_owned())
}

/// Adds the CAs that machines trust, and the CAs that are staged on control planes.
pub(crate) async fn add_trust(world: &World, survey: &mut Survey) -> Result<(), Refusal> {
    for present in survey.control_planes.iter_mut().filter(|present| present.probe.datastore) {
        let machine = &present.machine;
        let trust = read_trust(world, machine).await;
        present.trust =
            Some(trust.map_err(|cause| Refusal::QuestionFailed { machine: machine.name.clone(), cause })?);
        if let Some(file) = authority::staging_file(world.cluster.distribution) {
            let staged =
                Redacted::new(require_answer(world, machine, &authority::print_staged(machine, file)).await?);
            present.staged = read_staged_trust(staged.expose());
        }
    }
    for group in survey.workers.chunks_mut(MACHINES_AT_ONCE) {
        let answers = join_all(group.iter().map(|worker| read_trust(world, &worker.machine))).await;
        group.iter_mut().zip(answers).for_each(|(worker, trust)| worker.trust = trust.ok());
    }
    Ok(())
}

/// Whether a k3s server has saved this token as the token of its datastore.
pub(crate) async fn has_saved_token(world: &World, machine: &Machine, token: &Redacted) -> bool {
    let saved = read_stdout(world, &on_node::read_file(machine, k3s::SAVED_TOKEN)).await.map(Redacted::new);
    saved.is_ok_and(|saved| k3s::extract_password(&saved) == k3s::extract_password(token))
}

/// The output of kubectl on the first control plane whose API server answers.
pub(crate) async fn run_kubectl_query(
    world: &World,
    survey: &Survey,
    command: impl Fn(&Machine) -> Command,
) -> Option<String> {
    for member in survey.members().filter(|member| member.probe.sqlite || member.probe.sees_quorum()) {
        if let Ok(stdout) = read_stdout(world, &command(&member.machine)).await {
            return Some(stdout);
        }
    }
    None
}

/// The Nodes, and whether each Node is paused; `None` if no API server answers.
pub(crate) async fn list_nodes(world: &World, survey: &Survey) -> Option<BTreeMap<MachineName, bool>> {
    let stdout =
        run_kubectl_query(world, survey, |via| kubectl::list_nodes(via, world.cluster.distribution)).await?;
    Some(kubectl::parse_nodes(&stdout))
}

/// The creation times of the objects that `kubectl get` selects with these arguments; `None` if no API server answers.
pub async fn list_creation_times(
    world: &World,
    survey: &Survey,
    selection: &[&str],
) -> Option<Vec<(Timestamp, String)>> {
    let stdout = run_kubectl_query(world, survey, |via| {
        kubectl::list_creation_times(via, world.cluster.distribution, selection)
    })
    .await?;
    Some(kubectl::parse_creation_times(&stdout))
}
