//! Checks when the certificates of Kubernetes and their authority expire.

use jiff::Timestamp;

use super::Check;
use super::Facts;
use super::Finding;
use crate::authority::certificate::AUTHORITY_WARNING;
use crate::authority::certificate::RENEWAL;
use crate::model::Cluster;
use crate::model::Distribution;
use crate::model::MachineName;
use crate::observed::Probe;

/// Reports the certificate that expires first, and the authority. Machines that report none are left out.
pub fn examine(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let probes =
        || facts.machines.iter().filter_map(|(name, probed)| Some((name, probed.seen.probe.as_ref()?)));
    // A kubelet renews its own certificate, unless that has expired.
    let ends = |probe: &Probe| {
        probe.kubelet_end.filter(|end| *end <= facts.at).into_iter().chain(probe.certificates_end).min()
    };
    let first = probes().filter_map(|(name, probe)| Some((ends(probe)?, name))).min();
    let first = first.map(|(end, name)| certificate(cluster, name, end, facts.at));
    let signer = probes().filter_map(|(_, probe)| probe.authority_end).min();
    first.into_iter().chain(signer.map(|end| authority(cluster, end, facts.at))).collect()
}

fn certificate(cluster: &Cluster, machine: &MachineName, end: Timestamp, now: Timestamp) -> Finding {
    let (check, advice) = (Check::Certificates, "`nix8s apply` renews them, one machine at a time.");
    let date = end.strftime("%Y-%m-%d");
    if end <= now {
        let advice = match cluster.distribution {
            Distribution::K3s | Distribution::Kubeadm => advice.to_owned(),
            Distribution::K0s => format!(
                "Run `nix8s apply`; if the machine does not return, `nix8s node reinstall {machine}`."
            ),
        };
        return Finding::problem(check, format!("certificates of {machine} expired on {date}"), advice);
    }
    let text = format!("the first certificate expires on {date}, on {machine}");
    if end < now + RENEWAL { Finding::warning(check, text, advice) } else { Finding::ok(check, text) }
}

fn authority(cluster: &Cluster, end: Timestamp, now: Timestamp) -> Finding {
    let (check, date) = (Check::Certificates, end.strftime("%Y-%m-%d"));
    let by_hand = "https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/";
    if end <= now {
        let text = format!("the certificate authority expired on {date}");
        return Finding::problem(check, text, format!("Replace it by hand: {by_hand}"));
    }
    let text = format!("the certificate authority expires on {date}");
    if end >= now + AUTHORITY_WARNING {
        return Finding::ok(check, text);
    }
    let advice = match cluster.distribution {
        Distribution::K3s | Distribution::Kubeadm => {
            format!("Replace it before that: `nix8s certs rotate {}`.", cluster.name)
        }
        Distribution::K0s => format!("Replace it before that: {by_hand}"),
    };
    Finding::warning(check, text, advice)
}
