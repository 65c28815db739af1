//! Checks when the certificates of Kubernetes and their authority expire.

use jiff::Timestamp;

use super::Check;
use super::Facts;
use super::Finding;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::secret::authority::certificate::AUTHORITY_WARNING;
use crate::secret::authority::certificate::RENEWAL_MARGIN;

/// Reports the expiry of the CA, and of the certificate that expires first. Machines that report no certificates are skipped.
pub fn check_expiry(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let probes =
        || facts.machines.iter().filter_map(|(name, probed)| Some((name, probed.seen.probe.as_ref()?)));
    let first = probes().filter_map(|(name, probe)| Some((probe.first_expiry(facts.at)?, name))).min();
    let first = first.map(|(end, name)| examine_certificate(name, end, facts.at));
    let signer = probes().filter_map(|(_, probe)| probe.authority_end).min();
    let former = probes()
        .any(|(_, probe)| probe.trusts_former_authority)
        .then(|| warn_about_former_authority(cluster));
    first
        .into_iter()
        .chain(signer.map(|end| examine_authority(cluster, end, facts.at)))
        .chain(former)
        .collect()
}

fn warn_about_former_authority(cluster: &Cluster) -> Finding {
    let text = "the former certificate authorities are still trusted, so earlier kubeconfigs still work";
    let advice =
        format!("When all users have new kubeconfigs, run `nix8s certs rotate {} --finish`.", cluster.name);
    Finding::warning(Check::Certificates, text, advice)
}

fn examine_certificate(machine: &MachineName, end: Timestamp, now: Timestamp) -> Finding {
    let (check, advice) =
        (Check::Certificates, "`nix8s apply` renews the certificates, one machine at a time.");
    let date = end.strftime("%Y-%m-%d");
    if end <= now {
        return Finding::problem(check, format!("certificates of {machine} expired on {date}"), advice);
    }
    let text = format!("the first certificate expires on {date}, on {machine}");
    if end < now + RENEWAL_MARGIN { Finding::warning(check, text, advice) } else { Finding::ok(check, text) }
}

fn examine_authority(cluster: &Cluster, end: Timestamp, now: Timestamp) -> Finding {
    let (check, date) = (Check::Certificates, end.strftime("%Y-%m-%d"));
    let by_hand = "https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/";
    if end <= now {
        let text = format!("the certificate authority expired on {date}");
        return Finding::problem(check, text, format!("Rotate the CA by hand: {by_hand}"));
    }
    let text = format!("the certificate authority expires on {date}");
    if end >= now + AUTHORITY_WARNING {
        return Finding::ok(check, text);
    }
    Finding::warning(
        check,
        text,
        format!("Rotate the CA before then: `nix8s certs rotate {}`.", cluster.name),
    )
}
