//! `nix8s certs rotate`: replaces the certificate authorities of a cluster.

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::authority;
use nix8s_core::authority::Goal;
use nix8s_core::authority::Rotation;
use nix8s_core::authority::Seen;
use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::k3s;
use nix8s_core::tool::kubeadm;
use nix8s_core::tool::on_node;
use nix8s_engine::real::Machines;

use super::k0s;
use super::trust;
use crate::commands::control_planes;
use crate::commands::created;
use crate::commands::procedure;
use crate::computer::askpass;
use crate::context::Cx;
use crate::context::access;
use crate::context::complete;
use crate::context::confirmation;
use crate::context::environment;
use crate::context::exclusive;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::kubeconfig;
use crate::report::words::sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s certs rotate prod             the old ones stay trusted
  nix8s certs rotate prod --finish    only the new ones are trusted

Between the two, distribute new kubeconfigs, and restart pods that use the API and read its certificate authority only once. k0s gets new \
authorities in one step, without --finish, and its API is unavailable for some minutes.";

/// Replace the certificate authorities of a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RotateArgs {
    /// The cluster
    #[arg(add = ArgValueCandidates::new(complete::list_clusters))]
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
    let cluster = project::select_cluster(&project::load_fleet(cx)?, Some(cluster))?;
    let name = &cluster.name;
    askpass::ask_sudo_password(cx.global)?;
    let machines = environment::connect_machines(cx, &cluster)?;
    let history = state_dir::read_history(&*state_dir::open_to_read(cx, name)?)?;
    control_planes::none_is_left_out(&cluster, &history, None)?;
    procedure::ensure_none_is_unfinished(&cluster, &machines)?;
    let goal = if *finish { Goal::NewAlone } else { Goal::New };
    if cluster.distribution == Distribution::K0s {
        return k0s::rotate(cx, &cluster, &machines, &history, goal, confirm.as_deref());
    }
    let left = || left(&cluster, &machines, &history, goal);
    let Rotation { changes, follow } = left()?;
    if !changes && follow.is_empty() {
        publish(&cluster, &machines)?;
        cx.out.say(&ended(&cluster, goal));
        return Ok(Exit::Done);
    }
    let lines = reported(&cluster, &machines, &history, goal);
    confirmation::confirm_by_name(cx.out, name.as_str(), confirm.as_deref(), lines, "given new authorities")?;
    let state = state_dir::open_to_plan(cx, name, "certs rotate")?;
    let _held = exclusive::acquire_lease(cx, &cluster, &state)?;
    if goal == Goal::NewAlone {
        // The authority that signed the saved kubeconfig may be removed next.
        kubeconfig::renew_kubeconfig(cx, &cluster, &state)?;
    }
    match cluster.distribution {
        Distribution::Kubeadm => send(cx, &cluster, &machines, goal, &follow)?,
        Distribution::K3s | Distribution::K0s if changes => change(cx, &cluster, &machines, goal)?,
        Distribution::K3s | Distribution::K0s => {}
    }
    let exit = trust::bring_along(cx, &cluster, &state, &follow);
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
    kubeconfig::renew_kubeconfig(cx, &cluster, &state)?;
    cx.out.say(&ended(&cluster, goal));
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
        if trust::of(cluster, machines, machine)?.is_some() {
            names.push(machine.name.clone());
        }
    }
    Ok(names)
}

fn none_answers(cluster: &Cluster) -> CliError {
    CliError::new(ErrorKind::MachineFailed, format!("no control plane of {} answers", cluster.name))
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
    for machine in cluster.machines.values().filter(|machine| trust::is_member(history, &machine.name)) {
        let trust = trust::of(cluster, machines, machine)?;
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
