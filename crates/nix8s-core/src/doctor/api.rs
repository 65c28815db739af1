//! Checks the connection from this computer to the API server: names, ports, the kubeconfig and its certificate.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::Check;
use super::Facts;
use super::Finding;
use super::join_with_commas;
use crate::model::API_PORT;
use crate::model::Cluster;
use crate::model::Distribution;
use crate::model::HaMode;
use crate::model::Machine;
use crate::model::MachineName;
use crate::state::observed::KubeconfigSeen;
use crate::state::observed::SshReachability;
use crate::tool::reachability::Endpoints;
use crate::tool::reachability::PortState;
use crate::tool::reachability::Reachability;

/// A certificate that expires within this many seconds causes a warning. Control plane certificates are renewed at the same point,
/// 30 days before they expire.
const EXPIRY_WARNING_S: i64 = 30 * 24 * 3600;

/// The names to resolve and the ports to try from this computer.
pub fn list_endpoints_to_try(cluster: &Cluster) -> Endpoints {
    let vip = format_vip_endpoint(cluster);
    let ports = cluster.managed_control_planes().filter_map(format_machine_endpoint).chain(vip).collect();
    let names = list_managed_machines(cluster)
        .flat_map(|machine| find_host_name(machine))
        .map(str::to_owned)
        .collect();
    Endpoints { names, ports }
}

fn list_managed_machines(cluster: &Cluster) -> impl Iterator<Item = &Machine> {
    cluster.machines.values().map(AsRef::as_ref).filter(|machine: &&Machine| !machine.skip)
}

/// The API endpoint at the virtual IP address, which survives the loss of a control plane.
fn format_vip_endpoint(cluster: &Cluster) -> Option<String> {
    cluster.ha.public_ip.or(cluster.ha.vip).map(|vip| format_endpoint(&vip.to_string(), cluster.ha.port))
}

fn format_machine_endpoint(machine: &Machine) -> Option<String> {
    let address =
        machine.public_ip.or(machine.ip).map(|ip| ip.to_string()).or_else(|| machine.ssh.host.clone());
    address.map(|address| format_endpoint(&address, API_PORT))
}

fn format_endpoint(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The host name of a machine, or of its jump host if it has one. The jump host resolves the names behind it.
fn find_host_name(machine: &Machine) -> Option<&str> {
    let host = match &machine.ssh.jump {
        None => machine.ssh.host.as_deref()?,
        Some(jump) => {
            let host = jump.rsplit_once('@').map_or(jump.as_str(), |(_, host)| host);
            if host.starts_with('[') { return None } else { host.split(':').next()? }
        }
    };
    host.parse::<IpAddr>().is_err().then_some(host)
}

/// Checks names, ports and the kubeconfig.
pub fn check_api_access(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    match &facts.knocked {
        Ok(knocked) => {
            findings.extend(
                list_managed_machines(cluster).filter_map(|machine| examine_dns(machine, facts, knocked)),
            );
            findings.extend(examine_ports(cluster, facts, knocked));
        }
        Err(why) => findings.push(Finding::warning(
            Check::Port,
            format!("names and ports could not be checked: {why}"),
            "Run `nix8s doctor` again.",
        )),
    }
    findings.extend(examine_kubeconfig(cluster, facts));
    findings
}

fn has_answered(facts: &Facts, name: &MachineName) -> bool {
    facts.machines.get(name).is_some_and(|probed| probed.seen.reach == SshReachability::Answered)
}

fn examine_dns(machine: &Machine, facts: &Facts, knocked: &Reachability) -> Option<Finding> {
    let name = find_host_name(machine)?;
    let addresses = knocked.names.get(name)?;
    let finding = if !addresses.is_empty() {
        Finding::ok(Check::Dns, format!("{name} resolves to {}", join_with_commas(addresses)))
    } else if has_answered(facts, &machine.name) {
        Finding::ok(Check::Dns, format!("only your OpenSSH configuration resolves {name}, which is enough"))
    } else {
        Finding::problem(
            Check::Dns,
            format!("{name} does not resolve"),
            "Correct the name, or set `ssh.host` to an IP address. A host name from your ~/.ssh/config works too.",
        )
    };
    Some(finding.with_machine(&machine.name))
}

/// Whether an API server should be listening on a control plane.
fn should_listen(facts: &Facts, machine: &Machine) -> bool {
    let probe = facts.machines.get(&machine.name).and_then(|probed| probed.seen.probe.as_ref());
    probe.is_some_and(|probe| probe.kubelet)
}

fn examine_ports(cluster: &Cluster, facts: &Facts, knocked: &Reachability) -> Vec<Finding> {
    let door = |place: String| knocked.ports.get(&place).map(|door| (place, *door));
    let own: Vec<(&Machine, String, PortState)> = cluster
        .managed_control_planes()
        .filter_map(|machine| {
            door(format_machine_endpoint(machine)?).map(|(place, door)| (machine, place, door))
        })
        .collect();
    let vip = format_vip_endpoint(cluster).and_then(door);
    let all =
        own.iter().map(|(_, place, door)| (place, *door)).chain(vip.iter().map(|(place, d)| (place, *d)));
    let open: BTreeSet<&String> =
        all.filter(|(_, door)| *door == PortState::Open).map(|(place, _)| place).collect();
    if !facts.has_cluster(cluster) {
        return vec![if open.is_empty() {
            Finding::ok(Check::Port, "not checked: the cluster does not exist yet")
        } else {
            Finding::problem(
                Check::Port,
                format!(
                    "something already answers at {}, but this cluster does not exist yet",
                    join_with_commas(&open)
                ),
                "If something else uses the address, choose another. If this cluster is answering, see the ssh checks of its machines.",
            )
        }];
    }
    let mut shut = Vec::new();
    for (machine, place, door) in own.iter().filter(|(machine, ..)| should_listen(facts, machine)) {
        let advice = "Check its API server (`nix8s logs`), and whether a firewall blocks the port.";
        shut.extend(
            report_closed_port(place, *door, advice).map(|finding| finding.with_machine(&machine.name)),
        );
    }
    // If no control plane answers, the virtual address cannot answer either.
    if let Some((place, door)) = vip.as_ref().filter(|_| !open.is_empty()) {
        let advice = match cluster.ha.mode {
            HaMode::External => "Check the load balancer that has this address: nix8s does not manage it.",
            HaMode::Keepalived | HaMode::Haproxy | HaMode::KubeVip | HaMode::None => {
                "Check which control plane has the address (run `ip address` on each), and whether this computer is on its network."
            }
        };
        shut.extend(report_closed_port(place, *door, advice));
    }
    let first = if !open.is_empty() {
        Some(Finding::ok(
            Check::Port,
            format!("the API server can be reached at {}", join_with_commas(&open)),
        ))
    } else if shut.is_empty() {
        Some(Finding::problem(
            Check::Port,
            "the cluster exists, but its API server does not answer",
            "No running control plane was found: see the ssh checks of the control planes.",
        ))
    } else {
        None
    };
    first.into_iter().chain(shut).collect()
}

fn report_closed_port(place: &str, door: PortState, advice: &str) -> Option<Finding> {
    let text = match door {
        PortState::Open => return None,
        PortState::Silent => format!("the API server does not answer at {place}"),
        PortState::Refused => format!("nothing listens at {place}, where the API server should listen"),
    };
    Some(Finding::problem(Check::Port, text, advice))
}

fn examine_kubeconfig(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let has_begun = facts.has_cluster(cluster);
    let fetch = format!("`nix8s kubeconfig {}` fetches a new kubeconfig.", cluster.name);
    match &facts.kubeconfig {
        Ok(KubeconfigSeen::Missing) if !has_begun => Vec::new(),
        Ok(KubeconfigSeen::Missing) => {
            vec![Finding::warning(Check::Kubeconfig, "there is no kubeconfig on this computer yet", fetch)]
        }
        Ok(KubeconfigSeen::Stale) => {
            let text = "the kubeconfig has expired, or is for another address or certificate authority";
            vec![Finding::problem(Check::Kubeconfig, text, fetch)]
        }
        Ok(KubeconfigSeen::Away(names)) => {
            let text = format!("the kubeconfig points to {names}, whose API server does not answer");
            let help = format!(
                "`nix8s kubeconfig {}` fetches a kubeconfig for another control plane.",
                cluster.name
            );
            vec![Finding::problem(Check::Kubeconfig, text, help)]
        }
        Ok(KubeconfigSeen::Works) => vec![examine_client_certificate(cluster, facts, &fetch)],
        Err(_) if !has_begun => Vec::new(),
        Err(why) => vec![Finding::problem(
            Check::Kubeconfig,
            format!("the kubeconfig could not be checked: {why}"),
            "See the port check of the API server.",
        )],
    }
}

fn examine_client_certificate(cluster: &Cluster, facts: &Facts, fetch: &str) -> Finding {
    let Some(ends) = facts.certificate else { return Finding::ok(Check::Kubeconfig, "the kubeconfig works") };
    let left = ends.as_second() - facts.at.as_second();
    let date = ends.strftime("%Y-%m-%d");
    if left < EXPIRY_WARNING_S {
        let text = format!("the kubeconfig works until its certificate expires on {date}");
        let renews = match cluster.distribution {
            Distribution::Kubeadm => "renews the control planes' certificates",
            Distribution::K3s | Distribution::K0s => {
                "restarts the control planes to renew their certificates"
            }
        };
        let advice = format!("`nix8s apply` {renews} 30 days before they expire; then {fetch}");
        return Finding::warning(Check::Kubeconfig, text, advice);
    }
    Finding::ok(Check::Kubeconfig, format!("the kubeconfig works; its certificate expires on {date}"))
}
