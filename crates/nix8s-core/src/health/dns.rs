//! Reports a cluster without a ready DNS pod.

use jiff::SignedDuration;

use super::Examination;
use super::Problem;
use super::ProblemKind;
use super::Severity;
use super::problem::quote_argument;
use super::problem::quote_text;
use crate::state::vitals::PodVitals;

/// How long a DNS pod may take to pull its image and to start.
const START_GRACE: SignedDuration = SignedDuration::from_secs(60);

/// Adds the problem, or adds it as a symptom to the problem of the machine that has the DNS pods.
pub(super) fn add_problem(exam: &Examination<'_>, problems: &mut Vec<Problem>) {
    const EFFECT: &str = "pods cannot resolve names";
    let Some(dns) = exam.api().and_then(|api| api.dns.as_ref()) else { return };
    if dns.pods.iter().any(|pod| pod.is_ready) {
        return;
    }
    let is_on_unready_node = |pod: &&PodVitals| {
        pod.node.as_ref().and_then(|name| exam.find_node(name)).is_some_and(|node| !node.is_ready())
    };
    let pod = dns.pods.iter().min_by_key(|pod| (is_on_unready_node(pod), std::cmp::Reverse(pod.created)));
    if let Some(pod) = pod.filter(is_on_unready_node)
        && let Some(cause) =
            problems.iter_mut().find(|it| it.machine == pod.node && it.severity == Severity::Critical)
    {
        return cause.effects.push(format!("no DNS pod is ready, and {EFFECT}"));
    }
    let (state, advice) = match pod {
        None => (
            "the Service kube-dns has no pods".to_owned(),
            "`kubectl -n kube-system describe deployment coredns` shows why. If it has no replicas, run \
             `kubectl -n kube-system scale deployment coredns --replicas=2`."
                .to_owned(),
        ),
        Some(PodVitals { name, node, reason, .. }) => {
            let place = node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
            let reason = reason
                .as_deref()
                .map_or("not ready".to_owned(), |reason| format!("in the state {}", quote_text(reason)));
            let pod = quote_argument(name);
            (
                format!("{}{place} is {reason}", quote_text(name)),
                format!(
                    "`kubectl -n kube-system describe pod {pod}` and `kubectl -n kube-system logs {pod}` show why."
                ),
            )
        }
    };
    let is_starting = |pod: &PodVitals| {
        exam.is_younger_than(pod.created, START_GRACE)
            && pod.reason.as_deref().is_none_or(|reason| reason == "ContainerCreating")
    };
    let is_new = exam.is_younger_than(dns.created, START_GRACE) || pod.is_some_and(is_starting);
    let problem = Problem::new(ProblemKind::DnsDown, format!("no DNS pod is ready: {state}"), advice);
    problems.push(Problem { effects: vec![EFFECT.to_owned()], ..problem }.soften_if(is_new));
}
