//! Settings that are fixed for the life of a cluster: if the configuration changes them, it describes another
//! cluster.

use std::net::SocketAddr;

use crate::model::API_PORT;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::NETWORK_CHARTS;
use crate::objects::ApplyMethod;
use crate::planner::plan::Reason;
use crate::state::observed::Foundation;
use crate::state::observed::Observed;
use crate::state::observed::ObservedApi;
use crate::state::observed::ObservedNode;

/// Returns a reason if the configuration changes a setting that is fixed for the life of the running cluster. The systems of the
/// members show the settings that the cluster was created with.
pub fn check_same_cluster(cluster: &Cluster, seen: &Observed) -> Option<Reason> {
    if cluster.has_own_kubernetes() {
        // Only the flake knows these settings.
        return None;
    }
    find_changed_foundation(cluster, seen)
        .or_else(|| find_changed_pod_network(cluster, seen))
        .or_else(|| find_changed_endpoint(cluster, seen))
        .or_else(|| find_changed_encryption(cluster, seen))
        .or_else(|| find_changed_fixed_setting(cluster, seen))
}

/// Compares the systems of the control planes with their wanted systems. A machine that changes its role has no such pair.
fn find_changed_fixed_setting(cluster: &Cluster, seen: &Observed) -> Option<Reason> {
    let (systems, nodes) = (seen.wanted.as_option()?, &seen.api.as_option()?.nodes);
    let mut members = cluster
        .control_planes()
        .filter(|machine| nodes.get(&machine.name).is_some_and(|node| node.control_plane));
    let (key, wanted, is) = members.find_map(|machine| {
        let running = seen.machines.get(&machine.name)?.probe.as_ref()?.running.as_ref()?;
        running.find_changed_fixed_setting(systems.get(&machine.name)?)
    })?;
    Some(Reason::FoundationDiffers { cluster: cluster.name.to_string(), key, wanted, is })
}

/// An API server without `secrets.encryptionAtRest` could not read the Secrets that are encrypted already.
fn find_changed_encryption(cluster: &Cluster, seen: &Observed) -> Option<Reason> {
    let mut members = seen.machines.iter().filter(|(name, machine)| {
        let key =
            machine.probe.as_ref().filter(|probe| probe.datastore).and_then(|it| it.secrets_key.as_ref());
        key.is_some_and(|key| key.is_active) && is_member(cluster, seen, name)
    });
    (!cluster.secrets.encryption_at_rest && members.next().is_some()).then(|| Reason::EncryptionDiffers {
        cluster: cluster.name.to_string(),
        wanted: false,
        is: true,
    })
}

/// The API's address is in certificates and in the kubeconfig of every kubelet. kubeadm cannot change it:
/// after a rollout, no machine would have the old address, and every kubelet would have lost the API server.
fn find_changed_endpoint(cluster: &Cluster, seen: &Observed) -> Option<Reason> {
    let api = seen.api.as_option()?;
    let is = api.endpoint.as_deref()?;
    // A name can resolve to any address.
    let address = parse_endpoint(is)?;
    let of_control_plane = api.nodes.values().any(|node| node.control_plane && is_endpoint(api, node));
    let is_kept = match (&cluster.ha.endpoint, cluster.ha.vip) {
        (Some(endpoint), _) => parse_endpoint(endpoint).is_none_or(|endpoint| endpoint == address),
        (None, Some(vip)) => SocketAddr::new(vip, cluster.ha.port) == address,
        (None, None) => of_control_plane,
    };
    if is_kept {
        return None;
    }
    let (cluster, is) = (cluster.name.to_string(), is.to_owned());
    Some(match of_control_plane {
        true => Reason::EndpointIsNoVip { cluster, is },
        false => Reason::EndpointIsVip { cluster, is },
    })
}

/// Whether the machines of a kubeadm cluster reach the API at the address of this node.
pub fn is_endpoint(api: &ObservedApi, node: &ObservedNode) -> bool {
    let endpoint = api.endpoint.as_deref().and_then(parse_endpoint);
    endpoint.is_some() && endpoint == node.ip.map(|ip| SocketAddr::new(ip, API_PORT))
}

/// Parses the endpoint of kubeadm; `None` if it is a name.
fn parse_endpoint(endpoint: &str) -> Option<SocketAddr> {
    let alone = || Some(SocketAddr::new(endpoint.trim_matches(['[', ']']).parse().ok()?, API_PORT));
    endpoint.parse().ok().or_else(alone)
}

fn find_changed_foundation(cluster: &Cluster, seen: &Observed) -> Option<Reason> {
    let wanted = Foundation::from_cluster(cluster);
    let differs = |(name, made)| wanted.find_difference(made).filter(|_| is_member(cluster, seen, name));
    let (key, wanted, is) = list_foundations(seen).find_map(differs)?;
    Some(Reason::FoundationDiffers { cluster: cluster.name.to_string(), key, wanted, is })
}

/// Two pod networks on one machine intercept each other's packets, and running pods keep their addresses. So nix8s installs a pod
/// network only if the cluster has none yet, or already has the same pod network.
fn find_changed_pod_network(cluster: &Cluster, seen: &Observed) -> Option<Reason> {
    let wanted = &cluster.network.cni;
    if let Some(is) = find_removed_pod_network(cluster, seen) {
        let (cluster, key, wanted) = (cluster.name.to_string(), "network.cni", wanted.clone());
        return Some(Reason::FoundationDiffers { cluster, key, wanted, is });
    }
    let may_come = cluster.network.cni_set.as_ref().is_none_or(|set| {
        let api = seen.api.as_option();
        api.is_some_and(|api| {
            let is_there =
                api.objects.get(set).is_some_and(|seen| seen.settled) || api.platforms.contains_key(wanted);
            is_there || !api.nodes.values().any(|node| node.ready)
        })
    });
    let is_other = |made: &Foundation| match made.cni.as_deref() {
        Some("none") | None => !may_come,
        Some(is) => is != wanted,
    };
    let (_, made) =
        list_foundations(seen).find(|(name, made)| is_other(made) && is_member(cluster, seen, name))?;
    let is = made.cni.clone().filter(|is| is != "none").unwrap_or_else(|| "another pod network".to_owned());
    let (cluster, key, wanted) = (cluster.name.to_string(), "network.cni", wanted.clone());
    Some(Reason::FoundationDiffers { cluster, key, wanted, is })
}

/// Finds a working pod network that nix8s has installed, but that is no longer configured.
fn find_removed_pod_network(cluster: &Cluster, seen: &Observed) -> Option<String> {
    let api = seen.api.as_option().filter(|api| api.nodes.values().any(|node| node.ready))?;
    let is_configured = |set: &String| cluster.objects.iter().any(|other| other.name == *set);
    let networks = api
        .objects
        .keys()
        .filter(|set| !is_configured(set) && api.objects[*set].method != ApplyMethod::HandOver);
    networks
        .filter_map(|set| set.strip_prefix("helm."))
        .find(|name| NETWORK_CHARTS.contains(name))
        .map(str::to_owned)
}

/// The settings that the systems of machines were built for.
fn list_foundations(seen: &Observed) -> impl Iterator<Item = (&MachineName, &Foundation)> {
    let machines = seen.machines.iter();
    machines.filter_map(|(name, machine)| {
        Some((name, machine.probe.as_ref()?.running.as_ref()?.foundation.as_ref()?))
    })
}

/// Whether a machine belongs to the running cluster. Callers compare the settings first, which is cheaper and rarely finds a
/// difference.
fn is_member(cluster: &Cluster, seen: &Observed, name: &MachineName) -> bool {
    let joined = || seen.history.machines.get(name).is_some_and(|history| history.joined.is_some());
    let is_node = || seen.api.as_option().is_some_and(|api| api.nodes.contains_key(name));
    cluster.machines.contains_key(name) && (joined() || is_node())
}
