//! k3s: one binary, whose version is part of the NixOS system. Server and agent tokens live as long as the cluster.

pub mod flags;

use super::Distribution;
use super::DistributionRow;
use super::FLAGS;
use crate::model::setting::Key;
use crate::model::setting::Kind;
use crate::model::setting::deprecated_key;
use crate::model::setting::form;

pub(super) const ROW: DistributionRow = DistributionRow {
    distribution: Distribution::K3s,
    name: "k3s",
    about: "Settings of k3s.",
    settings: &[FLAGS, DEPRECATED],
    first_build: Some("k3s1"),
    kubeconfig: "/etc/rancher/k3s/k3s.yaml",
    etcd_data: "/var/lib/rancher/k3s/server/db/etcd",
    etcd_arguments: "k3s.config.etcd-arg",
    units: &["k3s.service"],
    upgrades_components: false,
    has_tokens: true,
    offered: (28, 36),
    oldest: None,
    control_plane_name_max: None,
    is_one_program: true,
    accepts_swap: true,
    taints_control_planes: false,
    renews_expired_kubelet: true,
};

/// Deprecated keys.
// One line per key, however long.
#[rustfmt::skip]
pub const DEPRECATED: &[Key] = &[
    deprecated_key("version", Kind::Text(&form::TEXT), "version"),
    deprecated_key("network", NETWORK, "network"),
];

#[rustfmt::skip]
const NETWORK: Kind = Kind::Table(&[&[
    deprecated_key("clusterCidr", Kind::Text(&form::CIDR), "network.podCidr"),
    deprecated_key("serviceCidr", Kind::Text(&form::CIDR), "network.serviceCidr"),
    deprecated_key("clusterDns", Kind::Text(&form::IP), "network.clusterDns"),
]]);
