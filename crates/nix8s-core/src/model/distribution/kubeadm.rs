//! kubeadm: static pods are upgraded by `kubeadm upgrade`, the kubelet with the system; join tokens are
//! created when needed.

use super::Distribution;
use super::DistributionRow;
use super::FLAGS;

pub(super) const ROW: DistributionRow = DistributionRow {
    distribution: Distribution::Kubeadm,
    name: "kubeadm",
    about: "Settings of kubeadm.",
    settings: &[FLAGS],
    first_build: None,
    kubeconfig: "/etc/kubernetes/admin.conf",
    etcd_data: "/var/lib/etcd",
    etcd_arguments: "kubeadm.config.etcd.local.extraArgs",
    units: &["kubelet.service", "containerd.service"],
    upgrades_components: true,
    has_tokens: false,
    offered: (28, 37),
    oldest: None,
    control_plane_name_max: None,
    is_one_program: false,
    accepts_swap: false,
    taints_control_planes: true,
    renews_expired_kubelet: false,
};
