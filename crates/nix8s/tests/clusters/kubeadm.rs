//! The certificates of real kubeadm.

use nix8s_lab::FIRST;
use nix8s_lab::Host;
use nix8s_lab::Lab;

use crate::api::Watch;
use crate::real::nix8s;

/// kubeadm renews certificates only during upgrades, so a cluster that stays on its version would fail when they
/// expire.
pub fn certificates_are_renewed_one_after_the_other(lab: &Lab) {
    const SHORT: &str = r#"
        printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nkubernetesVersion: v%s\ncertificateValidityPeriod: 24h\n' "$1" > /tmp/short.yaml
        kubeadm certs renew all --config /tmp/short.yaml"#;
    let ends_soon = |host: &Host<'_>| {
        let month =
            ["openssl", "x509", "-checkend", "2592000", "-noout", "-in", "/etc/kubernetes/pki/apiserver.crt"];
        host.run(&month).code != 0
    };
    let control_planes = || ["cp1", "cp2", "cp3"].map(|name| lab.host(name));
    for host in control_planes() {
        let ran = host.run(&["sh", "-c", SHORT, "sh", FIRST]);
        assert!(ran.code == 0 && ends_soon(&host), "{}{}", ran.stdout, ran.stderr);
    }
    let watch = Watch::begin(lab);
    let output = nix8s(lab, &["apply", "--yes"], 0);
    watch.was_answered();
    for host in control_planes() {
        assert!(!ends_soon(&host), "{}: {output}", host.name());
    }
    let events = nix8s(lab, &["events"], 0);
    let renewals: Vec<&str> =
        events.lines().filter(|line| line.contains(": renew the certificates")).collect();
    let is_one = |pair: &[&str]| pair.len() == 2 && pair[0].contains("begins ") && pair[1].contains("done ");
    assert!(renewals.len() == 6 && renewals.chunks(2).all(is_one), "one after the other: {events}");
}
