//! `nix8s recover`: restarts etcd from the member with the newest data, after it has lost its quorum.

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::Role;
use nix8s_core::tool::backup;
use nix8s_core::tool::backup::REPLACED;
use nix8s_core::tool::etcd_wal::LogEnd;

use crate::commands::Cx;
use crate::commands::access;
use crate::commands::askpass;
use crate::commands::complete;
use crate::commands::confirmation;
use crate::commands::control_planes;
use crate::commands::control_planes::Present;
use crate::commands::environment;
use crate::commands::exclusive;
use crate::commands::project;
use crate::commands::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::report::words::sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s recover prod --lost cp2 --lost cp3    they are gone for good
  nix8s recover prod --confirm prod

It shows what will happen and asks for the cluster's name. etcd continues with the member that has the newest data, and \
the others join it again. If most control planes can be started again, do that instead: then nothing is lost.";

/// Recover a cluster from one control plane, when etcd has lost its quorum
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RecoverArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::clusters))]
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
    access::refuse_simulated(cx, "recover")?;
    let cluster = project::changing(&project::fleet(cx)?, Some(cluster))?;
    let name = &cluster.name;
    let history = state_dir::history(&*state_dir::open_to_read(cx, &cluster.name)?)?;
    control_planes::none_is_left_out(&cluster, &history, Some(Role::ControlPlane))?;
    askpass::ask(cx.global)?;
    let machines = environment::machines(cx, &cluster)?;
    let present = control_planes::present(&cluster, &machines, lost, &format!("recover {name}"))?;
    is_needed(&cluster, &present)?;
    let mut ends: Vec<(LogEnd, &Present<'_>)> = Vec::new();
    for one in present.iter().filter(|one| one.probe.datastore) {
        let reported = control_planes::done(&machines, &backup::etcd_end(one.machine), &one.machine.name)?;
        ends.extend(serde_json::from_str::<Option<LogEnd>>(&reported).ok().flatten().map(|end| (end, one)));
    }
    let newest = newest_of(&ends);
    let first = control_planes::chosen(&present, on.as_deref(), || newest.or(present.first()))?;
    if ends.iter().all(|(_, one)| one.machine.name != first.machine.name) {
        let message =
            format!("{} has no data of {name}, or had not finished joining etcd", first.machine.name);
        return Err(CliError::new(ErrorKind::MachineRefused, message)
            .hint(format!("`nix8s restore {name} --from newest` restores a backup.")));
    }
    let machine = first.machine;
    control_planes::has_the_endpoint(&cluster, &machines, machine)?;
    let others = control_planes::names(&present, &machine.name);
    let mut lines = vec![format!("etcd of {name} continues with the data of {} alone:", machine.name)];
    lines.extend(ends.iter().map(|(end, one)| {
        let newest = if newest.is_some_and(|newest| newest.machine.name == one.machine.name) {
            ", the newest"
        } else {
            ""
        };
        format!("  {}: entries up to {} in term {}{newest}", one.machine.name, end.index, end.term)
    }));
    if !others.is_empty() {
        lines.push(format!(
            "{}: Kubernetes is removed, with the data kept in {REPLACED}, then they join again.",
            sentence_list(&others)
        ));
    }
    lines.extend(control_planes::must_stay_off(lost));
    confirmation::by_name(cx.out, name.as_str(), confirm.as_deref(), lines, "recovered")?;
    let state = state_dir::open_to_plan(cx, name, "recover")?;
    let _held = exclusive::hold(cx, &cluster, &state)?;
    // The others keep their data until this one has started: its own may be damaged.
    ends.retain(|(_, one)| one.machine.name != machine.name);
    for (_, Present { machine: other, .. }) in &ends {
        control_planes::done(&machines, &backup::stop(other, cluster.distribution), &other.name)?;
    }
    cx.out.say(&format!("{}: restarting etcd with this member alone", machine.name));
    let alone =
        control_planes::done(&machines, &backup::go_on_alone(machine, cluster.distribution), &machine.name);
    alone.map_err(|error| match newest_of(&ends) {
        Some(next) => error.hint(format!(
            "The others are stopped, and have their data. If this one's is damaged, add `--on {}`.",
            next.machine.name
        )),
        None => error,
    })?;
    control_planes::set_others_aside(cx, &cluster, &machines, &present, &machine.name)?;
    control_planes::delete_nodes_of_others(&cluster, &machines, machine, Vec::new())?;
    control_planes::follow(cx, &cluster, &state, lost)
}

/// The member whose log goes furthest; of several, the first.
fn newest_of<'p, 'c>(ends: &[(LogEnd, &'p Present<'c>)]) -> Option<&'p Present<'c>> {
    ends.iter().rev().max_by_key(|(end, _)| *end).map(|(_, one)| *one)
}

/// Fails if etcd has a quorum, or may have one that cannot be seen.
fn is_needed(cluster: &Cluster, present: &[Present<'_>]) -> Result<(), CliError> {
    let name = &cluster.name;
    let refused = |message: String| {
        Err(CliError::new(ErrorKind::MachineRefused, message).hint(format!(
            "`nix8s apply` repairs everything else; `nix8s restore {name}` restores a backup."
        )))
    };
    if let Some(Present { machine, .. }) = present.iter().find(|one| one.probe.sees_quorum()) {
        return refused(format!(
            "etcd of {name} has a quorum according to {}: there is nothing to recover",
            machine.name
        ));
    }
    let holders = present.iter().filter(|one| one.probe.datastore).count();
    let has_expired =
        |one: &&Present<'_>| one.probe.certificates_end.is_some_and(|end| end <= Timestamp::now());
    match present.iter().find(has_expired).filter(|_| holders > cluster.control_planes().count() / 2) {
        Some(Present { machine, .. }) => refused(format!(
            "most members of etcd have their data, but the certificates of {} have expired",
            machine.name
        )),
        None => Ok(()),
    }
}
