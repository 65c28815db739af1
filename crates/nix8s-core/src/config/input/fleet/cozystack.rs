//! `cozystack`: the Package that tells Cozystack's operator what to install.

use std::sync::Arc;

use ipnet::IpNet;
use serde_json::json;

use super::super::get;
use super::super::get::Table;
use super::super::get::is_feature_enabled;
use super::super::schema::platform::COZYSTACK;
use super::cni::Facts;
use crate::model::Machine;
use crate::model::ObjectSet;
use crate::objects::platform::PACKAGE;
use crate::value::syntax::json;
use crate::value::syntax::tree::Tree;

/// The name of the object set that contains the Package. This set also installs the pod network.
pub const SET_NAME: &str = "cozystack";

/// The namespace of Cozystack's MetalLB.
pub const METALLB_NAMESPACE: &str = "cozy-metallb";

/// Whether nix8s installs Cozystack, which is the default.
pub fn is_installed(cluster: &Tree) -> bool {
    let cozystack = cluster.get("cozystack").filter(|cozystack| is_feature_enabled(cozystack));
    cozystack.is_some_and(|cozystack| get::flag(cozystack, &["autoBootstrap"]) != Some(false))
}

/// The network that connects tenants.
pub fn read_join_cidr(cozystack: &Tree) -> IpNet {
    Table::new(Some(cozystack), &COZYSTACK).subtable("network").parsed("joinCidr")
}

/// Adds the label by which Cozystack finds control planes, with the value `true`. kubeadm leaves the value empty.
pub fn add_control_plane_label(machine: &mut Machine) {
    let labels = &mut Arc::make_mut(&mut machine.node).labels;
    labels.entry("node-role.kubernetes.io/control-plane".to_owned()).or_insert_with(|| "true".to_owned());
}

/// The Package with the settings of the platform.
pub fn build_package(cluster: &Tree, facts: &Facts<'_>) -> Option<ObjectSet> {
    let cozystack = cluster.get("cozystack").filter(|_| is_installed(cluster))?;
    let text = |path: &[&str]| get::text(cozystack, path);
    let (pods, services) = (facts.network.pod_cidr.first(), facts.network.service_cidr.first());
    let masters: Vec<String> = facts.control_planes.iter().flatten().map(ToString::to_string).collect();
    let mut publishing = json!({});
    if let Some(host) = text(&["host"]).or_else(|| get::text(cluster, &["domain"])) {
        publishing["host"] = host.into();
    }
    if let Some(api) = facts.endpoint {
        publishing["apiServerEndpoint"] = format!("https://{api}").into();
    }
    let networking = json!({
        "clusterDomain": facts.domain,
        "podCIDR": pods.to_string(),
        "podGateway": super::cni::choose_gateway(pods),
        "serviceCIDR": services.to_string(),
        "joinCIDR": read_join_cidr(cozystack).to_string(),
        "kubeovn": { "MASTER_NODES": masters.join(",") },
    });
    let mut values = json!({ "networking": networking, "publishing": publishing });
    if let Some(own) = cozystack.get("values") {
        json::merge_into(&mut values, json::convert_with_nulls(own));
    }
    let object = json!({
        "apiVersion": "cozystack.io/v1alpha1",
        "kind": "Package",
        "metadata": { "name": PACKAGE },
        "spec": {
            "variant": Table::new(Some(cozystack), &COZYSTACK).parsed::<String>("variant"),
            "components": { "platform": { "values": values } },
        },
    });
    Some(ObjectSet::for_feature(SET_NAME, vec![object]))
}
