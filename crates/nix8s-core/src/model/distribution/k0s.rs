//! k0s: one binary, whose version is part of the NixOS system. Join tokens are created on demand.

pub mod refused;

use super::Distribution;
use super::DistributionRow;
use super::FLAGS;

pub(super) const ROW: DistributionRow = DistributionRow {
    distribution: Distribution::K0s,
    name: "k0s",
    about: "Settings of k0s.",
    settings: &[FLAGS],
    first_build: Some("k0s.0"),
    kubeconfig: "/var/lib/k0s/pki/admin.conf",
    etcd_data: "/var/lib/k0s/etcd",
    etcd_arguments: "k0s.config.spec.storage.etcd.extraArgs",
    units: &["k0s.service"],
    upgrades_components: false,
    has_tokens: false,
    // The user always supplies the k0s packages.
    offered: (32, 37),
    // The first release that can keep the kubelet's files in /var/lib/kubelet.
    oldest: Some(32),
    // k0s labels an object with `k0s-ctrl-NAME` (replicatedhq/embedded-cluster#3792), and labels have at most 63 characters.
    control_plane_name_max: Some(63 - "k0s-ctrl-".len()),
    is_one_program: true,
    accepts_swap: true,
    taints_control_planes: false,
    renews_expired_kubelet: false,
};
