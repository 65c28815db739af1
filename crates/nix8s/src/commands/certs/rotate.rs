//! `nix8s certs rotate`.

use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use jiff::Timestamp;
use nix8s_core::authority;
use nix8s_core::authority::Goal;
use nix8s_core::authority::Rotation;
use nix8s_core::authority::Seen;
use nix8s_core::authority::Trust;
use nix8s_core::event::What;
use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::Command;
use nix8s_core::tool::k3s;
use nix8s_core::tool::kubeadm;
use nix8s_core::tool::on_node;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::StateDir;

use crate::commands::Cx;
use crate::commands::access;
use crate::commands::access::output_of;
use crate::commands::askpass;
use crate::commands::complete;
use crate::commands::confirmation;
use crate::commands::control_planes;
use crate::commands::created;
use crate::commands::environment;
use crate::commands::exclusive;
use crate::commands::kubeconfig;
use crate::commands::node::again;
use crate::commands::project;
use crate::commands::real_time;
use crate::commands::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::report::words::sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s certs rotate prod             the old ones stay trusted
  nix8s certs rotate prod --finish    only the new ones are trusted

Between the two, distribute new kubeconfigs, and restart pods that use the API and read its certificate authority only once.";

/// Replace the certificate authorities of a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RotateArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::clusters))]
    cluster: String,
    /// Stop trusting the previous authorities, once every machine uses the new ones
    #[arg(long)]
    finish: bool,
    /// The cluster's name again, if there is no terminal to type it on
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

/// Replaces the certificate authorities.
pub fn run(cx: &Cx<'_>, args: &RotateArgs) -> Result<Exit, CliError> {
    let RotateArgs { cluster, finish, confirm } = args;
    access::refuse_simulated(cx, "certs rotate")?;
    let cluster = project::changing(&project::fleet(cx)?, Some(cluster))?;
    let name = &cluster.name;
    if cluster.distribution == Distribution::K0s {
        let message = format!("nix8s can replace the authorities of k3s and kubeadm, but {name} runs k0s");
        return Err(CliError::new(ErrorKind::Usage, message).hint(
            "By hand: https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/. `nix8s certs renew` renews all other certificates.",
        ));
    }
    askpass::ask(cx.global)?;
    let machines = environment::machines(cx, &cluster)?;
    let history = state_dir::history(&*state_dir::open_to_read(cx, name)?)?;
    control_planes::none_is_left_out(&cluster, &history, None)?;
    let goal = if *finish { Goal::NewAlone } else { Goal::New };
    let left = || left(&cluster, &machines, &history, goal);
    let Rotation { changes, follow } = left()?;
    if !changes && follow.is_empty() {
        publish(&cluster, &machines)?;
        cx.out.say(&ended(&cluster, goal));
        return Ok(Exit::Done);
    }
    let lines = reported(&cluster, &machines, &history, goal);
    confirmation::by_name(cx.out, name.as_str(), confirm.as_deref(), lines, "given new authorities")?;
    let state = state_dir::open_to_plan(cx, name, "certs rotate")?;
    let _held = exclusive::hold(cx, &cluster, &state)?;
    if goal == Goal::NewAlone {
        // The authority that signed the saved kubeconfig may be removed next.
        kubeconfig::renew(cx, &cluster, &state)?;
    }
    match cluster.distribution {
        Distribution::Kubeadm => send(cx, &cluster, &machines, goal, &follow)?,
        Distribution::K3s | Distribution::K0s if changes => change(cx, &cluster, &machines, goal)?,
        Distribution::K3s | Distribution::K0s => {}
    }
    let exit = bring_along(cx, &cluster, &state, &follow);
    if matches!(exit, Ok(Exit::Interrupted)) {
        return exit;
    }
    let behind: Vec<String> = left()?.follow.iter().map(ToString::to_string).collect();
    if !behind.is_empty() {
        let message = format!("{} did not switch to the new authorities yet", sentence_list(&behind));
        return Err(CliError::new(ErrorKind::MachineFailed, message).hint(
            "The previous ones are still trusted. When the machines work, run the same command again \
                   to continue.",
        ));
    }
    publish(&cluster, &machines)?;
    kubeconfig::renew(cx, &cluster, &state)?;
    cx.out.say(&ended(&cluster, goal));
    exit
}

/// Restarts machines in a rollout, so that they use the cluster's current authorities. Control planes are first,
/// because a worker gets the authorities from them when it starts.
fn bring_along(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    follow: &[MachineName],
) -> Result<Exit, CliError> {
    let mut exit = Ok(Exit::Done);
    for role in [Role::ControlPlane, Role::Worker] {
        let is_next = |name: &&MachineName| cluster.machines.get(*name).is_some_and(|is| is.role == role);
        let next = follow.iter().filter(is_next).cloned();
        let orders: Vec<What> = next.map(|machine| What::Renew { machine }).collect();
        if orders.is_empty() {
            continue;
        }
        again::note(state, Timestamp::now(), "certs rotate", orders)?;
        // A machine that does not answer does not block the others.
        exit = control_planes::follow(cx, cluster, state, &[]);
        if matches!(exit, Ok(Exit::Interrupted)) {
            break;
        }
    }
    exit
}

/// Sends the next authorities to the control planes of kubeadm that have to follow, which take them when their certificates are
/// renewed. They come from a control plane that has them already, or else from the first that answers.
fn send(
    cx: &Cx<'_>,
    cluster: &Cluster,
    machines: &Machines,
    goal: Goal,
    follow: &[MachineName],
) -> Result<(), CliError> {
    let mut sources: Vec<_> = cluster.control_planes().collect();
    sources.sort_by_key(|machine| follow.contains(&machine.name));
    let answering = answering(cluster, machines)?;
    let source = sources.into_iter().find(|machine| answering.contains(&machine.name));
    let source = source.ok_or_else(|| none_answers(cluster))?;
    let next = control_planes::done(machines, &kubeadm::next_authorities(source, goal), &source.name)?;
    for machine in cluster.control_planes() {
        if follow.contains(&machine.name) && answering.contains(&machine.name) {
            cx.out.say(&format!("{}: copying the next authorities of {}", machine.name, cluster.name));
            let write = on_node::write(machine, kubeadm::NEXT_AUTHORITIES, next.clone());
            control_planes::done(machines, &write, &machine.name)?;
        }
    }
    Ok(())
}

/// Publishes the authorities of kubeadm for machines that join later.
fn publish(cluster: &Cluster, machines: &Machines) -> Result<(), CliError> {
    if cluster.distribution != Distribution::Kubeadm {
        return Ok(());
    }
    let answering = answering(cluster, machines)?;
    let via = cluster.control_planes().find(|machine| answering.contains(&machine.name));
    let via = via.ok_or_else(|| none_answers(cluster))?;
    control_planes::done(machines, &kubeadm::publish_authority(via), &via.name).map(drop)
}

/// The control planes that answer.
fn answering(cluster: &Cluster, machines: &Machines) -> Result<Vec<MachineName>, CliError> {
    let mut names = Vec::new();
    for machine in cluster.control_planes() {
        if real_time::wait(output_of(machines, &authorities(cluster, machine)))?.is_ok() {
            names.push(machine.name.clone());
        }
    }
    Ok(names)
}

fn none_answers(cluster: &Cluster) -> CliError {
    CliError::new(ErrorKind::MachineFailed, format!("no control plane of {} answers", cluster.name))
}

/// Prints the authorities that a machine uses.
fn authorities(cluster: &Cluster, machine: &Machine) -> Command {
    match cluster.distribution {
        Distribution::Kubeadm => kubeadm::authorities(machine),
        Distribution::K3s | Distribution::K0s => k3s::authorities(machine),
    }
}

/// Changes the authorities of k3s on the first control plane that answers.
fn change(cx: &Cx<'_>, cluster: &Cluster, machines: &Machines, goal: Goal) -> Result<(), CliError> {
    let answering = answering(cluster, machines)?;
    let machine = cluster.control_planes().find(|machine| answering.contains(&machine.name));
    let machine = machine.ok_or_else(|| none_answers(cluster))?;
    cx.out.say(&format!("{}: changing the authorities of {}", machine.name, cluster.name));
    control_planes::done(machines, &k3s::change_authorities(machine, goal), &machine.name).map(drop)
}

/// The remaining steps, according to the machines.
fn left(cluster: &Cluster, machines: &Machines, history: &History, goal: Goal) -> Result<Rotation, CliError> {
    let (mut control_planes, mut workers) = (Seen::new(), Seen::new());
    for machine in cluster.machines.values().filter(|machine| is_member(history, &machine.name)) {
        let outcome = real_time::wait(output_of(machines, &authorities(cluster, machine)))?;
        let trust = outcome.ok().and_then(|(text, _)| Trust::of(&text));
        let seen = if machine.role == Role::ControlPlane { &mut control_planes } else { &mut workers };
        seen.insert(machine.name.clone(), trust);
    }
    authority::rotation(goal, &control_planes, &workers).map_err(|why| {
        let message = format!("the former authorities of {} are still needed: {why}", cluster.name);
        CliError::new(ErrorKind::MachineRefused, message).hint(format!(
            "`nix8s certs rotate {}` updates machines that answer. `nix8s node delete --lost NODE` removes \
             one that is gone for good.",
            cluster.name
        ))
    })
}

/// Whether a machine is a member: others have no authority yet, and get the current one when they join.
fn is_member(history: &History, name: &MachineName) -> bool {
    history
        .machines
        .get(name)
        .is_some_and(|history| history.joined.is_some() && !history.removed && !history.lost)
}

/// The planned steps, a line each.
fn reported(cluster: &Cluster, machines: &Machines, history: &History, goal: Goal) -> Vec<String> {
    let name = &cluster.name;
    let restarts =
        "Every machine restarts Kubernetes, one control plane after the other. Pods keep running.".to_owned();
    if goal == Goal::New {
        return vec![
            format!("{name} gets new certificate authorities, which reissue all certificates."),
            restarts,
            format!("The former ones stay trusted until `nix8s certs rotate {name} --finish`."),
        ];
    }
    let mut lines = vec![
        format!("{name} no longer trusts its former certificate authorities."),
        restarts,
        "Kubeconfigs from before the rotation stop working. `nix8s kubeconfig` fetches new ones.".to_owned(),
    ];
    let followed =
        cluster.control_planes().filter_map(|machine| history.machines.get(&machine.name)?.renewed);
    let pods = ["pods", "--field-selector=status.phase=Running"];
    let asked = cluster.control_planes().map(AsRef::as_ref);
    let running = created::objects(machines, cluster.distribution, asked, &pods).unwrap_or_default();
    let older =
        |at| running.iter().filter(|(created, _)| *created < at).map(|(_, pod)| pod.clone()).collect();
    let older: Vec<String> = followed.max().map(older).unwrap_or_default();
    if !older.is_empty() {
        lines.push(
            "These pods are older than the new authorities. Those that use the API server may need a restart \
             first:"
                .to_owned(),
        );
        let more = older.len().saturating_sub(SHOWN);
        lines.extend(older.into_iter().take(SHOWN).map(|pod| format!("  {pod}")));
        if more > 0 {
            lines.push(format!("  and {more} more"));
        }
    }
    lines
}

/// How many pods are listed before the rest is only counted.
const SHOWN: usize = 20;

/// The state after the last step.
fn ended(cluster: &Cluster, goal: Goal) -> String {
    let name = &cluster.name;
    match goal {
        Goal::New => format!(
            "Every machine of {name} uses the new authorities. The former ones are trusted until `nix8s \
             certs rotate {name} --finish`."
        ),
        Goal::NewAlone => format!("{name} no longer trusts any former authorities."),
    }
}
