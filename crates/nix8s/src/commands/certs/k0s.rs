//! `nix8s certs rotate` for k0s, which trusts only one authority at a time: all control planes switch together, and workers follow.
//!
//! The next authorities stay in a file on the control planes until every machine uses them, so a rotation that was interrupted
//! continues with the same ones.

use std::sync::Arc;

use nix8s_core::authority::Goal;
use nix8s_core::authority::Trust;
use nix8s_core::history::History;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT;
use nix8s_core::tool::backup::kubectl;
use nix8s_core::tool::k0s;
use nix8s_core::tool::on_node;
use nix8s_engine::real::Machines;

use super::trust;
use crate::commands::control_planes::done;
use crate::context::Cx;
use crate::context::confirmation;
use crate::context::exclusive;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::kubeconfig;
use crate::report::words::sentence_list;

/// Replaces the certificate authorities. All control planes have to answer.
pub fn rotate(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    machines: &Machines,
    history: &History,
    goal: Goal,
    confirm: Option<&str>,
) -> Result<Exit, CliError> {
    let name = &cluster.name;
    let members = cluster.control_planes().filter(|machine| trust::is_member(history, &machine.name));
    let control_planes: Vec<&Machine> = members.map(AsRef::as_ref).collect();
    let Some(first) = control_planes.first() else {
        return Err(CliError::new(
            ErrorKind::NotKnownYet,
            format!("no control plane of {name} is known to have joined"),
        )
        .hint("`nix8s apply` checks the machines."));
    };
    let sent =
        control_planes.iter().map(|machine| done(machines, &k0s::sent_authorities(machine), &machine.name));
    let sent = sent.collect::<Result<Vec<_>, _>>()?.into_iter().find(|sent| !sent.is_empty());
    if sent.is_none() && goal == Goal::NewAlone {
        cx.out.say(&format!("{name} trusts no former authorities: with k0s there is nothing to finish."));
        return Ok(Exit::Done);
    }
    if sent.is_some() {
        cx.out.say("This completes a rotation that has begun earlier. For newer authorities than those, run the command once more afterwards.");
    }
    confirmation::confirm_by_name(cx.out, name.as_str(), confirm, preview(cluster), "given new authorities")?;
    let state = state_dir::open_to_plan(cx, name, "certs rotate")?;
    let _held = exclusive::acquire_lease(cx, cluster, &state)?;
    let next = sent.map_or_else(|| done(machines, &k0s::make_authorities(first), &first.name), Ok)?;
    let new = k0s::trust_in(&next).ok_or_else(|| {
        CliError::new(
            ErrorKind::MachineFailed,
            format!("{} on a control plane is damaged", k0s::NEXT_AUTHORITIES),
        )
        .hint("Remove it, and run the same command again.")
    })?;
    switch(cx, cluster, machines, &control_planes, &next, &new)?;
    kubeconfig::renew_kubeconfig(cx, cluster, &state)?;
    let exit =
        trust::bring_along(cx, cluster, &state, &trust::workers_without(&new, cluster, machines, history)?);
    if matches!(exit, Ok(Exit::Interrupted)) {
        return exit;
    }
    // The pod network, DNS and kube-proxy read the authority only once.
    let restart = kubectl(
        cluster.distribution,
        &["--namespace=kube-system", "rollout", "restart", "daemonsets,deployments"],
    );
    done(machines, &Command::on(first, restart, SHORT), &first.name)?;
    let behind = trust::workers_without(&new, cluster, machines, history)?;
    if !behind.is_empty() {
        let behind: Vec<String> = behind.iter().map(ToString::to_string).collect();
        let message = format!("{} did not switch to the new authorities yet", sentence_list(&behind));
        return Err(CliError::new(ErrorKind::MachineFailed, message)
            .hint("When the machines work, run the same command again to continue."));
    }
    on_each(machines, &control_planes, k0s::end_rotation)?;
    cx.out.say(&format!(
        "Every machine of {name} uses the new authorities. Restart your own pods that use the API."
    ));
    exit
}

/// Gives control planes the next authorities. They are started only when all have them, because members of etcd with different ones do not
/// talk to each other.
fn switch(
    cx: &Cx<'_>,
    cluster: &Cluster,
    machines: &Machines,
    control_planes: &[&Machine],
    next: &str,
    new: &Trust,
) -> Result<(), CliError> {
    on_each(machines, control_planes, |machine| {
        on_node::write(machine, k0s::NEXT_AUTHORITIES, next.to_owned())
    })?;
    for machine in control_planes {
        if trust::of(cluster, machines, machine)?.as_ref() != Some(new) {
            cx.out.say(&format!("{}: k0s is stopped, and gets the new authorities", machine.name));
            done(machines, &k0s::take_authorities(machine), &machine.name)?;
        }
    }
    on_each(machines, control_planes, k0s::start)?;
    on_each(machines, control_planes, k0s::logs_in)
}

fn on_each(
    machines: &Machines,
    all: &[&Machine],
    command: impl Fn(&Machine) -> Command,
) -> Result<(), CliError> {
    all.iter().try_for_each(|machine| done(machines, &command(machine), &machine.name).map(drop))
}

/// The planned steps, a line each.
fn preview(cluster: &Cluster) -> Vec<String> {
    vec![
        format!(
            "{} gets new certificate authorities. k0s cannot trust the former ones for a while:",
            cluster.name
        ),
        "  all control planes restart together, and the API is unavailable for some minutes".to_owned(),
        "  workers log in again, and the pods in kube-system are restarted".to_owned(),
        "  other pods keep running; you have to restart those that use the API".to_owned(),
        "Earlier kubeconfigs stop working. `nix8s kubeconfig` fetches new ones.".to_owned(),
    ]
}
