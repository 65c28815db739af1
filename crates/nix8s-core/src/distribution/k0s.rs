//! k0s: one binary, whose version is that of the system; join tokens are created when needed.

pub mod refused;

use super::Distribution;
use super::FLAGS;
use super::Row;

pub(super) const ROW: Row = Row {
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
};
