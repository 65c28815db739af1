//! `metallb`: the MetalLB chart, the address pool, and how the addresses are announced.

use serde_json::Value as Json;
use serde_json::json;

use super::super::get;
use super::super::get::Table;
use super::super::get::is_feature_enabled;
use super::super::schema::platform::METALLB;
use super::chart::ChartRow;
use super::chart::FeatureChart;
use super::cozystack;
use crate::model::ObjectSet;
use crate::model::ObjectSource;
use crate::value::syntax::tree::Tree;

/// The chart of MetalLB.
pub const CHART: ChartRow = ChartRow {
    name: "metallb",
    chart: "metallb/metallb",
    repository: Some("https://metallb.github.io/metallb"),
    version: "0.16.2",
    namespace: "metallb-system",
};

/// The MetalLB chart; `None` if MetalLB is installed in another way, such as by a chart or manifest in `own`, the user's object
/// sets.
pub fn build_chart(cluster: &Tree, own: &[ObjectSet]) -> Option<FeatureChart> {
    let metallb = cluster.get("metallb").filter(|tree| is_feature_enabled(tree))?;
    let is_installed = Table::new(Some(metallb), &METALLB).flag("install")
        && !cluster.get("cozystack").is_some_and(is_feature_enabled)
        && !own.iter().any(is_installed_by);
    // MetalLB's native BGP supports only IPv4. FRR adds five containers to each node, so it is enabled only for IPv6.
    let peers = metallb.get("peers").map(Tree::items).unwrap_or_default();
    let mut addresses = get::texts(metallb, &["addresses"]);
    addresses.extend(peers.iter().filter_map(|peer| get::text(peer, &["address"])));
    let needs_frr = is_bgp(metallb) && addresses.iter().any(|address| address.contains(':'));
    let values = json!({ "frrk8s": { "enabled": needs_frr }, "speaker": { "frr": { "enabled": false } } });
    is_installed.then_some(FeatureChart { row: &CHART, values })
}

fn is_bgp(metallb: &Tree) -> bool {
    get::text(metallb, &["mode"]).as_deref() == Some("bgp")
}

/// The objects that configure MetalLB. `others` are the charts and manifests of the cluster, one of which may install MetalLB.
pub fn build_objects(cluster: &Tree, others: &[ObjectSet]) -> Option<ObjectSet> {
    let metallb = cluster.get("metallb").filter(|tree| is_feature_enabled(tree))?;
    let brought = others.iter().find(|set| is_installed_by(set));
    // Cozystack has its own MetalLB.
    let usual = if cluster.get("cozystack").is_some_and(is_feature_enabled) {
        cozystack::METALLB_NAMESPACE
    } else {
        CHART.namespace
    };
    let namespace = brought
        .and_then(|set| set.namespace.as_deref().or(set.as_chart().map(|_| "default")))
        .unwrap_or(usual);
    Some(ObjectSet {
        namespace: Some(namespace.to_owned()),
        after: brought.map(|set| set.name.clone()),
        ..ObjectSet::for_feature("metallb", build_address_objects(metallb, namespace))
    })
}

/// Whether a chart or manifest installs MetalLB.
pub fn is_installed_by(set: &ObjectSet) -> bool {
    match &set.source {
        ObjectSource::Chart(chart) => {
            chart.release == CHART.name || chart.chart.rsplit('/').next() == Some("metallb")
        }
        ObjectSource::Url { url, .. } if url.contains("/metallb/metallb/") => true,
        _ => set.name == "manifests.metallb",
    }
}

fn build_address_objects(metallb: &Tree, namespace: &str) -> Vec<Json> {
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
    let advertisement = json!({ "ipAddressPools": [pool] });
    let mut all = vec![object("v1beta1", "IPAddressPool", &pool, json!({ "addresses": addresses }))];
    if !is_bgp(metallb) {
        all.push(object("v1beta1", "L2Advertisement", &pool, advertisement));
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
    all.push(object("v1beta1", "BGPAdvertisement", &pool, advertisement));
    all
}
