//! `nix8s recover`: restarts etcd from the member with the newest data, after etcd has lost its quorum.

use std::collections::BTreeSet;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::procedure::ProcedureStage;
use nix8s_core::recovery::Recovery;
use nix8s_core::recovery::RecoveryRefusal;
use nix8s_core::recovery::Survey;
use nix8s_core::recovery::plan_recovery;
use nix8s_core::tool::backup::REPLACED;
use nix8s_engine::observe::control_planes::read_log_end;
use nix8s_engine::world::World;

use crate::commands::control_planes;
use crate::commands::procedure;
use crate::context::Cx;
use crate::context::complete;
use crate::context::confirmation;
use crate::context::exclusive;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::report::words::sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s recover prod --lost cp2 --lost cp3    they are gone for good
  nix8s recover prod --confirm prod
  nix8s recover prod --lost cp2 --lost cp3 --simulate

It shows what will happen and asks for the cluster's name. etcd continues with the member that has the newest data, and \
the others join it again. If most control planes can be started again, do that instead: then nothing is lost. \
If the command is interrupted, run it again: it continues where it stopped.";

/// Recover a cluster from one control plane, when etcd has lost its quorum
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RecoverArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
    cluster: String,
    /// A control plane that is gone for good; may be repeated
    #[arg(long, value_name = "NODE")]
    lost: Vec<String>,
    /// The control plane whose data is used; by default the one with the newest data
    #[arg(long, value_name = "NODE")]
    on: Option<String>,
    /// The cluster's name again, if there is no terminal to type it on
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

/// Recovers a cluster.
pub fn run(cx: &Cx<'_>, args: &RecoverArgs) -> Result<Exit, CliError> {
    let RecoverArgs { cluster, lost, on, confirm } = args;
    let cluster = project::select_cluster(&project::load_fleet(cx)?, Some(cluster))?;
    let name = &cluster.name;
    let (lost, on) = procedure::resolve_names(&cluster, lost, on.as_deref())?;
    let state = state_dir::open_to_read(cx, name)?;
    control_planes::none_is_left_out(&cluster, &state_dir::read_history(&state)?, Some(Role::ControlPlane))?;
    let plan = async |world: &World| survey_and_plan(world, &lost, on.as_ref()).await;

    let (survey, approved) = procedure::ask_machines(cx, &cluster, &state, plan)?;
    let preview = describe_recovery(&survey, &approved);
    confirmation::confirm_by_name(cx.out, name.as_str(), confirm.as_deref(), preview, "recovered")?;
    let state = state_dir::open_to_plan(cx, name, "recover")?;
    // No other computer changes a simulated cluster.
    let _lease = (!cx.global.simulate).then(|| exclusive::acquire_lease(cx, &cluster, &state)).transpose()?;
    // The quorum may have returned while nix8s waited for the user or for the lock.
    let (_, current) = procedure::ask_machines(cx, &cluster, &state, plan)?;
    procedure::ensure_plan_is_unchanged(&approved.plan, &current.plan)?;
    procedure::carry_out_plan(cx, &cluster, &state, &current.record, current.plan)?;
    control_planes::follow(cx, &cluster, &state, &lost)
}

async fn survey_and_plan(
    world: &World,
    lost: &BTreeSet<MachineName>,
    on: Option<&MachineName>,
) -> Result<(Survey, Recovery), CliError> {
    let name = &world.cluster.name;
    let mut survey = procedure::survey_control_planes(world, lost, &format!("recover {name}")).await?;
    for present in survey.present.iter_mut().filter(|present| present.probe.datastore) {
        let log_end = read_log_end(world, &present.machine).await;
        present.log_end = log_end.map_err(|why| procedure::explain_no_answer(&present.machine.name, &why))?;
    }
    let recovery =
        plan_recovery(&world.cluster, &survey, on).map_err(|refusal| explain_refusal(name, &refusal))?;
    if !recovery.cancels {
        procedure::ensure_api_endpoint(world, &recovery.record.on).await?;
    }
    Ok((survey, recovery))
}

fn describe_recovery(survey: &Survey, recovery: &Recovery) -> Vec<String> {
    let (cluster, first) = (&recovery.record.cluster, &recovery.record.on);
    if recovery.cancels {
        let noun = recovery.record.noun();
        return vec![format!(
            "etcd of {cluster} has a quorum. The unfinished {noun} is cancelled, and the cluster keeps its data."
        )];
    }
    let mut lines = Vec::new();
    if recovery.record.stage == ProcedureStage::Restarted {
        lines.push(format!(
            "This finishes the recovery of {cluster}, whose etcd has already restarted on {first}."
        ));
    } else {
        lines.push(format!("etcd of {cluster} continues with the data of {first} alone:"));
        let newest = survey.present.iter().filter_map(|present| present.log_end).max();
        lines.extend(survey.present.iter().filter_map(|present| {
            let end = present.log_end?;
            let remark = if Some(end) == newest { ", the newest" } else { "" };
            Some(format!(
                "  {}: entries up to {} in term {}{remark}",
                present.machine.name, end.index, end.term
            ))
        }));
    }
    let others: Vec<String> = survey.others(first).map(|other| other.machine.name.to_string()).collect();
    if !others.is_empty() {
        let others = sentence_list(&others);
        lines.push(format!(
            "{others}: Kubernetes is removed, with the data kept in {REPLACED}, then they join again."
        ));
    }
    lines.extend(procedure::warn_about_lost(&survey.lost));
    lines
}

fn explain_refusal(name: &ClusterName, refusal: &RecoveryRefusal) -> CliError {
    let repair = format!("`nix8s apply` repairs everything else; `nix8s restore {name}` restores a backup.");
    let (message, hint) = match refusal {
        RecoveryRefusal::HasQuorum(machine) => (
            format!("etcd of {name} has a quorum according to {machine}: there is nothing to recover"),
            repair,
        ),
        RecoveryRefusal::CertificatesExpired(machine) => (
            format!("most members of etcd have their data, but the certificates of {machine} have expired"),
            repair,
        ),
        RecoveryRefusal::NoData(machine) => (
            format!("{machine} has no data of {name}, or had not finished joining etcd"),
            format!("`nix8s restore {name} --from newest` restores a backup."),
        ),
        RecoveryRefusal::RestoreIsUnfinished(record) => (
            format!("a restore of {name} is unfinished"),
            format!("Finish it with `{}`.", record.finishing_command()),
        ),
        RecoveryRefusal::Diverged { first, other } => (
            format!(
                "{name} was being restarted on {first}, but {other} has newer data or a quorum of its own"
            ),
            format!("Choose the data to keep: add `--on {first}` or `--on {other}`."),
        ),
    };
    CliError::new(ErrorKind::MachineRefused, message).hint(hint)
}
