//! `metallb`: its pool of addresses, and how they are announced.

use serde_json::Value as Json;
use serde_json::json;

use super::super::get;
use super::super::schema::platform::METALLB;
use super::cozystack;
use super::later_version::is_asked_for;
use crate::model::ObjectSet;
use crate::model::ObjectSource;
use crate::syntax::tree::Tree;

/// The namespace of MetalLB, unless its chart has another one.
const NAMESPACE: &str = "metallb-system";

/// The objects that configure MetalLB. `others` are the charts and manifests of the cluster, one of which may install MetalLB.
pub fn read(cluster: &Tree, others: &[ObjectSet]) -> Option<ObjectSet> {
    let metallb = cluster.get("metallb").filter(|tree| is_asked_for(tree))?;
    let brought = others.iter().find(|set| brings(set));
    // Cozystack has its own MetalLB.
    let usual =
        if cluster.get("cozystack").is_some_and(is_asked_for) { cozystack::METALLB } else { NAMESPACE };
    let namespace = brought.and_then(|set| set.namespace.as_deref()).unwrap_or(usual);
    Some(ObjectSet {
        name: "metallb".to_owned(),
        source: ObjectSource::Objects(objects(metallb, namespace)),
        namespace: Some(namespace.to_owned()),
        force_conflicts: false,
        prune: true,
        replace: false,
        wait: None,
        rollback: false,
        after: brought.map(|set| set.name.clone()),
    })
}

/// Whether a chart or manifest installs MetalLB.
pub fn brings(set: &ObjectSet) -> bool {
    match &set.source {
        ObjectSource::Chart(chart) => chart.chart.rsplit('/').next() == Some("metallb"),
        _ => set.name == "manifests.metallb",
    }
}

fn objects(metallb: &Tree, namespace: &str) -> Vec<Json> {
    let pool = get::text(metallb, &["poolName"]).unwrap_or_else(|| METALLB.default_of("poolName").to_owned());
    let object = |version: &str, kind: &str, name: &str, spec: Json| {
        json!({
            "apiVersion": format!("metallb.io/{version}"),
            "kind": kind,
            "metadata": { "name": name, "namespace": namespace },
            "spec": spec,
        })
    };
    let addresses = get::texts(metallb, &["addresses"]);
    let announced = json!({ "ipAddressPools": [pool] });
    let mut all = vec![object("v1beta1", "IPAddressPool", &pool, json!({ "addresses": addresses }))];
    if get::text(metallb, &["mode"]).as_deref() != Some("bgp") {
        all.push(object("v1beta1", "L2Advertisement", &pool, announced));
        return all;
    }
    let peers = metallb.get("peers").map(Tree::items).unwrap_or_default();
    for (number, peer) in peers.iter().enumerate() {
        let asn = |key: &str| get::number::<u32>(peer, &[key]);
        let (theirs, managed) = (asn("asn").or(asn("myAsn")), asn("myAsn").or(asn("asn")));
        let spec =
            json!({ "peerAddress": get::text(peer, &["address"]), "peerASN": theirs, "myASN": managed });
        all.push(object("v1beta2", "BGPPeer", &format!("{pool}-{}", number + 1), spec));
    }
    all.push(object("v1beta1", "BGPAdvertisement", &pool, announced));
    all
}
