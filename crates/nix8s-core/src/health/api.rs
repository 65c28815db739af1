//! The problems between etcd and this computer: the quorum, the API servers, the API address and the way there.

use super::ApiFailure;
use super::Examination;
use super::Problem;
use super::ProblemKind;
use super::Severity;
use super::problem::quote_text;
use crate::model::Cluster;
use crate::model::HaMode;
use crate::model::List;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::unit::UnitState;

/// The units on each control plane that provide the API address.
pub(super) fn list_address_units(cluster: &Cluster) -> &'static [&'static str] {
    match cluster.ha.mode {
        HaMode::Keepalived => &["keepalived.service"],
        HaMode::Haproxy => &["keepalived.service", "haproxy.service"],
        HaMode::KubeVip | HaMode::External | HaMode::None => &[],
    }
}

/// Adds the problems of the control plane as a whole, and adds their symptoms to the problems of machines.
pub(super) fn add_problems(exam: &Examination<'_>, problems: &mut Vec<Problem>) {
    if exam.list_control_planes().next().is_none() {
        return;
    }
    if !exam.is_api_working {
        return add_outage(exam, problems);
    }
    if let Some(etcd) =
        exam.etcd.filter(|etcd| etcd.healthy > 0 && etcd.healthy < etcd.voters && etcd.unknown == 0)
    {
        let is_down = |name: &MachineName| {
            let member = exam.find_vitals(name).and_then(|vitals| vitals.etcd);
            member.map_or_else(
                || !exam.find_node(name).is_some_and(|node| node.is_ready()),
                |member| !member.is_healthy,
            )
        };
        let risk = if etcd.healthy <= etcd.voters / 2 + 1 {
            ", and loses its quorum if another one fails"
        } else {
            ""
        };
        for problem in
            list_outages(exam, problems).filter(|problem| problem.machine.as_ref().is_some_and(is_down))
        {
            problem.effects.push(format!("etcd has {} of {} members{risk}", etcd.healthy, etcd.voters));
        }
    }
    if exam
        .list_vitals()
        .any(|(_, vitals)| vitals.etcd.and_then(|etcd| etcd.data).is_some_and(|data| data.is_full))
    {
        let cause = "etcd has reached its size limit, so the API server refuses all changes";
        problems.push(Problem::new(
            ProblemKind::EtcdFull,
            cause,
            "`nix8s apply` compacts and defragments etcd.",
        ));
    }
    let address = find_address_problem(exam);
    if address.as_ref().is_none_or(|problem| problem.kind != ProblemKind::AddressUnheld) {
        problems.extend(list_stopped_address_units(exam).map(|(name, unit)| {
            let cause =
                format!("{unit} is not running on {name}, so that machine cannot serve the API address");
            let start = exam.suggest_command(name, &format!("systemctl restart {unit}"));
            let advice =
                format!("Start it with {start}. If that fails, read `nix8s logs {name} --unit {unit}`.");
            Problem::new(ProblemKind::UnitFailed, cause, advice)
                .with_machine(name)
                .soften_if(exam.find_maintenance(name).is_some())
        }));
    }
    let access = address.or_else(|| find_access_problem(exam, problems));
    problems.extend(access);
}

/// The problems that take a control plane out of service.
fn list_outages<'p>(
    exam: &Examination<'_>,
    problems: &'p mut [Problem],
) -> impl Iterator<Item = &'p mut Problem> {
    problems.iter_mut().filter(|problem| {
        problem.kind <= ProblemKind::EtcdMemberUnhealthy
            && problem.severity != Severity::Warning
            && problem.machine.as_ref().is_some_and(|name| exam.find_role(name) == Role::ControlPlane)
    })
}

/// Reports that no API server works.
fn add_outage(exam: &Examination<'_>, problems: &mut Vec<Problem>) {
    const EFFECT: &str = "the Kubernetes API is down, and running pods are neither replaced nor moved";
    let cluster = &exam.cluster.name;
    let causes: Vec<_> =
        list_outages(exam, problems).map(|problem| (problem.machine.clone(), problem.severity)).collect();
    let is_expected = exam.has_just_started()
        || !causes.is_empty() && causes.iter().all(|(_, severity)| *severity == Severity::Notice);
    let is_down = |name: &&MachineName| causes.iter().any(|(machine, _)| machine.as_ref() == Some(*name));
    let (down, running): (Vec<_>, Vec<_>) = exam.list_control_planes().partition(is_down);
    if let Some(etcd) = exam.etcd.filter(|_| exam.has_lost_quorum()) {
        let needs = format!(
            "etcd has lost its quorum: it needs {} of its {} members",
            etcd.voters / 2 + 1,
            etcd.voters
        );
        let (cause, repair) = match down.as_slice() {
            [] => (
                format!("{needs}, and none of them is healthy"),
                "Check that the control planes reach each other at port 2380, and read their logs with `nix8s logs NODE`.",
            ),
            [one] => (
                format!("{needs}, and {one} is down"),
                "Bring that machine back, and etcd recovers by itself.",
            ),
            several => (
                format!("{needs}, and {} are down", List::new(several)),
                "Bring those machines back, and etcd recovers by itself.",
            ),
        };
        let advice = format!(
            "{repair} If most members have lost their data or are gone for good, run `nix8s recover {cluster}`."
        );
        let problem = Problem {
            effects: vec![EFFECT.to_owned()],
            ..Problem::new(ProblemKind::QuorumLost, cause, advice)
        };
        problems.push(problem.soften_if(is_expected));
    } else if let Some(name) = running.iter().find(|name| exam.find_vitals(name).is_some()) {
        let answering = List::new(running.iter().filter(|name| exam.find_vitals(name).is_some()));
        let advice = format!(
            "Read `nix8s logs {name}`; with kubeadm, the API server's log is below /var/log/pods. If a change of the configuration \
             caused this, undo that change, and run `nix8s apply`."
        );
        let problem =
            Problem::new(ProblemKind::ApiDown, format!("the API server is not ready on {answering}"), advice);
        problems.push(Problem { effects: vec![EFFECT.to_owned()], ..problem }.soften_if(is_expected));
    } else if running.is_empty() {
        list_outages(exam, problems).take(1).for_each(|problem| problem.effects.push(EFFECT.to_owned()));
    } else if let Err(ApiFailure::Kubeconfig(why) | ApiFailure::Request(why)) = &exam.checkup.api {
        let cause = format!(
            "no control plane has reported, and the API server could not be asked: {}",
            quote_text(why)
        );
        let advice = "Solve the problems of the control planes first. `nix8s doctor` checks this computer.";
        problems.push(Problem::new(ProblemKind::ApiDown, cause, advice).soften_if(is_expected));
    }
}

fn list_stopped_address_units<'e>(
    exam: &Examination<'e>,
) -> impl Iterator<Item = (&'e MachineName, &'e str)> {
    let names = list_address_units(exam.cluster);
    exam.list_vitals().flat_map(move |(name, vitals)| {
        let stopped =
            vitals.units.iter().filter(|unit| !matches!(unit.state, UnitState::Active | UnitState::Starting));
        let is_asked = vitals.holds_address.is_some();
        stopped
            .filter(move |unit| is_asked && names.contains(&unit.name.as_str()))
            .map(move |unit| (name, unit.name.as_str()))
    })
}

fn list_holders<'e>(exam: &Examination<'e>) -> Vec<&'e MachineName> {
    exam.list_vitals()
        .filter(|(_, vitals)| vitals.holds_address == Some(true))
        .map(|(name, _)| name)
        .collect()
}

fn find_address_problem(exam: &Examination<'_>) -> Option<Problem> {
    let ha = &exam.cluster.ha;
    let vip = ha.vip.filter(|_| !matches!(ha.mode, HaMode::External | HaMode::None))?;
    let restart = |name: &MachineName| match ha.mode {
        HaMode::KubeVip => {
            format!("delete kube-vip's pod on {name}, whose log `kubectl logs -n kube-system` shows")
        }
        _ => format!("run {}", exam.suggest_command(name, "systemctl restart keepalived.service")),
    };
    match list_holders(exam).as_slice() {
        [_] => None,
        // The holder may be a machine that has not answered.
        [] if exam.checkup.silent_server.is_none() && exam.api().is_some() => None,
        [] => {
            let (name, _) = exam
                .list_vitals()
                .find(|(_, it)| it.holds_address.is_some() && it.is_api_ready == Some(true))?;
            let stopped = List::new(
                list_stopped_address_units(exam)
                    .filter(|(_, unit)| *unit == "keepalived.service")
                    .map(|(name, _)| name),
            );
            let why = match stopped.is_empty() {
                true => format!("although the API server on {name} is ready"),
                false => format!("because keepalived is not running on {stopped}"),
            };
            let cause = format!("no machine holds the API address {vip}, {why}");
            let is_moving = exam.list_control_planes().any(|name| exam.find_maintenance(name).is_some())
                && stopped.is_empty();
            Some(
                Problem::new(
                    ProblemKind::AddressUnheld,
                    cause,
                    format!("To bring the address back, {}.", restart(name)),
                )
                .soften_if(is_moving),
            )
        }
        holders @ [.., last] => {
            let cause = format!(
                "{} each hold the API address {vip}, so connections to it break at random",
                List::new(holders)
            );
            let check = match ha.mode {
                HaMode::KubeVip => {
                    "Check that the control planes reach each other. If kube-vip has left the address behind, remove it with `ip address delete`."
                }
                _ => "Check that no firewall drops VRRP (IP protocol 112) between the control planes.",
            };
            Some(Problem::new(
                ProblemKind::AddressConflict,
                cause,
                format!("{check} To release the address, {}.", restart(last)),
            ))
        }
    }
}

/// Reports that this computer cannot use an API server that works.
fn find_access_problem(exam: &Examination<'_>, problems: &[Problem]) -> Option<Problem> {
    let cluster = exam.cluster;
    let fetch = format!("`nix8s kubeconfig {}` fetches a new kubeconfig.", cluster.name);
    let working = List::new(
        exam.list_vitals().filter(|(_, vitals)| vitals.is_api_ready == Some(true)).map(|(name, _)| name),
    );
    let server = quote_text(exam.checkup.silent_server.as_deref().unwrap_or("the API server"));
    let (cause, advice) = match &exam.checkup.api {
        Err(ApiFailure::Kubeconfig(why)) => {
            let cause = format!("this computer cannot log in to the API server: {}", quote_text(why));
            return Some(Problem::new(ProblemKind::KubeconfigInvalid, cause, fetch));
        }
        Err(ApiFailure::Request(why)) => (
            format!(
                "the API server is ready on {working}, but this computer cannot use {server}: {}",
                quote_text(why)
            ),
            format!(
                "The cluster itself works. Allow TCP port {} from this computer to the control planes in your firewall or VPN. If the \
                 address or the certificates have changed, {fetch}",
                cluster.ha.port
            ),
        ),
        Ok(_) if exam.checkup.silent_server.is_none() => return None,
        // Without an API address, the kubeconfig names one control plane. With one, a stopped HAProxy explains the silence.
        Ok(_) if problems.iter().any(|problem| explains_silent_server(exam, problem)) => return None,
        Ok(_) if cluster.ha.mode == HaMode::External => (
            format!("the load balancer at {server} does not answer, although the API servers do"),
            "Check the load balancer, which nix8s does not manage.".to_owned(),
        ),
        Ok(_) => (
            format!(
                "this computer cannot reach {server}, although it reaches the API server at another address"
            ),
            format!(
                "Allow that address and port in your firewall or VPN. If the address has changed, {fetch}"
            ),
        ),
    };
    Some(Problem::new(ProblemKind::ApiBlocked, cause, advice))
}

fn explains_silent_server(exam: &Examination<'_>, problem: &Problem) -> bool {
    problem.machine.as_ref().is_some_and(|name| match exam.cluster.ha.vip {
        None => exam.find_role(name) == Role::ControlPlane && problem.kind <= ProblemKind::ApiServerUnready,
        Some(_) => {
            list_holders(exam).contains(&name)
                && list_stopped_address_units(exam).any(|(stopped, _)| stopped == name)
        }
    })
}
