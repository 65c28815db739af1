//! Checks when the certificates of Kubernetes and their authority expire.

use jiff::Timestamp;

use super::Check;
use super::Facts;
use super::Finding;
use crate::health::ProblemKind;
use crate::model::Cluster;

/// Reports when the CA and the first certificate expire, unless the health record has a problem about that.
pub fn check_expiry(cluster: &Cluster, facts: &Facts) -> Vec<Finding> {
    let health = &facts.health;
    let is_fine = |kind| !health.problems.iter().any(|problem| problem.kind == kind);
    let format_date = |end: Timestamp| end.strftime("%Y-%m-%d").to_string();
    let first =
        health.machines.iter().filter_map(|(name, machine)| Some((machine.certificates_end?, name))).min();
    let first = (first.filter(|_| is_fine(ProblemKind::CertificatesExpire)))
        .map(|(end, name)| format!("the first certificate expires on {}, on {name}", format_date(end)));
    let authority = (health.authority_end.filter(|_| is_fine(ProblemKind::AuthorityExpires)))
        .map(|end| format!("the certificate authority expires on {}", format_date(end)));
    let mut probes = facts.machines.values().filter_map(|probed| probed.seen.probe.as_ref());
    let former =
        probes.any(|probe| probe.trusts_former_authority).then(|| warn_about_former_authority(cluster));
    first
        .into_iter()
        .chain(authority)
        .map(|text| Finding::ok(Check::Certificates, text))
        .chain(former)
        .collect()
}

fn warn_about_former_authority(cluster: &Cluster) -> Finding {
    let text = "the former certificate authorities are still trusted, so earlier kubeconfigs still work";
    let advice =
        format!("When all users have new kubeconfigs, run `nix8s certs rotate {} --finish`.", cluster.name);
    Finding::warning(Check::Certificates, text, advice)
}
