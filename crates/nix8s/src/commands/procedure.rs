//! What `restore` and `recover` share: surveying the control planes, and carrying out the plan that the user has confirmed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use nix8s_core::approval::Approval;
use nix8s_core::approval::Risk;
use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::Ha;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::plan::Plan;
use nix8s_core::procedure::ProcedureRecord;
use nix8s_core::procedure::find_unfinished;
use nix8s_core::recovery::Present;
use nix8s_core::recovery::Survey;
use nix8s_core::recovery::have_same_changes;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT;
use nix8s_engine::execute::Limits;
use nix8s_engine::execute::execute;
use nix8s_engine::observe::control_planes::NoAnswer;
use nix8s_engine::observe::control_planes::probe_control_planes;
use nix8s_engine::observe::control_planes::read_stdout;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::journal::Journal;
use nix8s_engine::world::World;

use crate::commands::control_planes;
use crate::computer::real_time;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::access;
use crate::context::environment;
use crate::context::state_dir;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::report::names::natural;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;
use crate::report::words::sentence_list;

/// Each step has a timeout of its own. A limit for the whole plan would only leave the cluster stopped halfway.
const TIME_LIMIT: Duration = Duration::from_secs(24 * 3600);

/// The control plane that the user has named, by its machine name or its member name.
fn find_control_plane(cluster: &Cluster, named: &str) -> Result<MachineName, CliError> {
    let is_named = |machine: &&Machine| machine.name.as_str() == named || machine.member.as_str() == named;
    cluster.managed_control_planes().find(is_named).map(|machine| machine.name.clone()).ok_or_else(|| {
        let names = cluster.managed_control_planes().map(|machine| machine.name.to_string()).collect();
        suggest::explain_unknown_name("control plane", named, names)
    })
}

/// The control planes in `--lost` and in `--on`.
pub fn resolve_names(
    cluster: &Cluster,
    lost: &[String],
    on: Option<&str>,
) -> Result<(BTreeSet<MachineName>, Option<MachineName>), CliError> {
    let lost: BTreeSet<_> =
        lost.iter().map(|name| find_control_plane(cluster, name)).collect::<Result<_, _>>()?;
    match on.map(|name| find_control_plane(cluster, name)).transpose()? {
        Some(on) if lost.contains(&on) => {
            Err(CliError::new(ErrorKind::Usage, format!("{on} is named in both --on and --lost")))
        }
        on => Ok((lost, on)),
    }
}

/// Runs questions to the machines, which change nothing.
pub fn ask_machines<T>(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    questions: impl AsyncFnOnce(&World) -> Result<T, CliError>,
) -> Result<T, CliError> {
    environment::build_runtime(cx.global)?.block_on(async {
        questions(&environment::open_read_only(cx, cluster, state, Approval::default())?).await
    })
}

/// Probes the control planes. A control plane that does not answer must be in `lost`, and be switched off: if it still ran, it
/// would continue the old cluster next to the restarted cluster. `command` is repeated in the advice.
pub async fn survey_control_planes(
    world: &World,
    lost: &BTreeSet<MachineName>,
    command: &str,
) -> Result<Survey, CliError> {
    let mut probes = probe_control_planes(world).await;
    probes.sort_by(|(a, _), (b, _)| natural(a.name.as_str(), b.name.as_str()));
    let (mut present, mut silent, mut causes) = (Vec::new(), Vec::new(), Vec::new());
    for (machine, probe) in probes {
        match probe {
            Ok(probe) if lost.contains(&machine.name) && probe.datastore => {
                let message =
                    format!("{} is named as lost, but it answers and has data of etcd", machine.name);
                return Err(CliError::new(ErrorKind::MachineRefused, message)
                    .hint("Leave out its `--lost`, and it joins again; or switch it off."));
            }
            Ok(_) | Err(_) if lost.contains(&machine.name) => {}
            Ok(probe) => present.push(Present { machine, probe, log_end: None }),
            Err(why) => {
                causes.push(format!("{}: {}", machine.name, describe_no_answer(&why)));
                silent.push(machine.name.to_string());
            }
        }
    }
    if present.is_empty() {
        let message = format!("no control plane of {} answers", world.cluster.name);
        return Err(CliError::new(ErrorKind::MachineFailed, message).with_output(causes));
    }
    if !silent.is_empty() {
        let all_lost = lost.iter().map(ToString::to_string).chain(silent.iter().cloned());
        let flags: String = all_lost.map(|name| format!(" --lost {name}")).collect();
        let message = format!("{} did not answer and may still be running", sentence_list(&silent));
        return Err(CliError::new(ErrorKind::MachineFailed, message).with_output(causes).hint(format!(
            "Start them again; or, if they are switched off for good: `nix8s {command}{flags}`."
        )));
    }
    Ok(Survey { at: world.ports.clock.now(), present, lost: lost.clone() })
}

/// The error for a control plane that has stopped answering.
pub fn explain_no_answer(machine: &MachineName, why: &NoAnswer) -> CliError {
    CliError::new(ErrorKind::MachineFailed, format!("{machine} failed: {}", describe_no_answer(why)))
        .hint("Nothing was changed. Fix the cause, and run the same command again.")
}

fn describe_no_answer(why: &NoAnswer) -> String {
    match why {
        NoAnswer::NotReached(error) => access::explain_unreachable(error),
        NoAnswer::Failed(message) => message.clone(),
    }
}

/// Fails if a kubeadm cluster could not start on this control plane. Without a virtual address, all programs of the cluster ask
/// the API at the address of the first control plane.
pub async fn ensure_api_endpoint(world: &World, name: &MachineName) -> Result<(), CliError> {
    let cluster = &world.cluster;
    let Ha { first_server, vip, endpoint, .. } = &cluster.ha;
    let is_fixed = cluster.distribution == Distribution::Kubeadm && vip.is_none() && endpoint.is_none();
    let ip = cluster
        .machines
        .get(first_server)
        .and_then(|first| first.ip)
        .filter(|_| is_fixed && name != first_server);
    let (Some(ip), Some(machine)) = (ip, cluster.machines.get(name)) else { return Ok(()) };
    let show = Command::on(machine, ["ip", "-oneline", "address", "show", "to", &ip.to_string()], SHORT);
    if !read_stdout(world, &show).await.map_err(|why| explain_no_answer(name, &why))?.trim().is_empty() {
        return Ok(());
    }
    let message =
        format!("{} cannot start on {name}: its API is at {ip}, the address of {first_server}", cluster.name);
    Err(CliError::new(ErrorKind::MachineRefused, message).hint(format!(
        "Add `--on {first_server}`. If that machine is gone for good, give {name} this address too (`ip address add`) until you have replaced it."
    )))
}

/// The warning about lost control planes, if there are any.
pub fn warn_about_lost(lost: &BTreeSet<MachineName>) -> Option<String> {
    let names: Vec<String> = lost.iter().map(ToString::to_string).collect();
    (!names.is_empty()).then(|| {
        format!(
            "{} must stay off. If you ever switch them on again, do so one at a time, with `nix8s apply` \
             after each: two old members together would form a second cluster.",
            sentence_list(&names)
        )
    })
}

/// Fails if the plan has changed while nix8s waited for the user or for the lock.
pub fn ensure_plan_is_unchanged(approved: &Plan, current: &Plan) -> Result<(), CliError> {
    if have_same_changes(approved, current) {
        return Ok(());
    }
    let message = format!("the control planes of {} have changed since the plan was shown", current.cluster);
    Err(CliError::new(ErrorKind::MachineRefused, message)
        .hint("Nothing was changed. Run the same command again to see the new plan."))
}

/// Fails while a restore or a recovery is unfinished, for commands that change machines without a plan.
pub fn ensure_none_is_unfinished(cluster: &Cluster, machines: &Machines) -> Result<(), CliError> {
    let probes = cluster.managed_control_planes().map(|machine| control_planes::probe(machines, machine));
    let probes = real_time::block_on(join_all(probes))?;
    let records = probes.iter().filter_map(|probe| probe.as_ref().ok()?.procedure.as_deref());
    let Some(record) = find_unfinished(&cluster.name, records) else { return Ok(()) };
    Err(CliError::new(
        ErrorKind::MachineRefused,
        format!("a {} of {} is unfinished", record.noun(), cluster.name),
    )
    .hint(format!("Finish it first, with `{}`.", record.finishing_command())))
}

/// Carries out all steps of a plan that belongs to this procedure.
pub fn carry_out_plan(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    record: &ProcedureRecord,
    plan: Plan,
) -> Result<(), CliError> {
    let screen = Screen::new(cx.out, environment::choose_time_mode(cx.global));
    let mut stop = signal::stop_on_signal(screen.teller())?;
    let plan = Arc::new(plan);
    let outcome = environment::build_runtime(cx.global)?.block_on(async {
        let environment = environment::open_for_changes(cx, cluster, state, Approval::default())?;
        let (world, ports) = (&environment.world, &environment.world.ports);
        let unwritable = |error| state_dir::explain_io_error(state, error);
        let mut journal =
            Journal::open(ports.store.clone(), ports.clock.clone(), world.run.clone()).map_err(unwritable)?;
        let limits =
            Limits { covered: Risk::Removes, deadline: ports.clock.now() + TIME_LIMIT, window: TIME_LIMIT };
        let mut observer = ScreenObserver(&screen);
        observer.hear(&Progress::CycleBegan { cycle: 1, plan: Arc::clone(&plan) });
        let outcome = execute(world, &mut journal, &plan, limits, &mut stop, &mut observer).await;
        environment.close().map_err(unwritable)?;
        environment.check_safety_rules()?;
        outcome.map_err(unwritable)
    })?;
    if outcome.done == plan.steps.len() {
        return Ok(());
    }
    let command = record.finishing_command();
    if outcome.failed == 0 {
        let message = format!("the {} of {} was interrupted", record.noun(), cluster.name);
        return Err(
            CliError::new(ErrorKind::Interrupted, message).hint(format!("Finish it with `{command}`."))
        );
    }
    let message = format!("the {} of {} is unfinished, because a step failed", record.noun(), cluster.name);
    let mut hint = format!("Fix the cause, and continue with `{command}`.");
    if cluster.managed_control_planes().count() > record.lost.len() + 1 {
        hint.push_str(&format!(
            " If the cluster cannot start on {}, choose another control plane with `--on`.",
            record.on
        ));
    }
    Err(CliError::new(ErrorKind::MachineFailed, message).hint(hint))
}
