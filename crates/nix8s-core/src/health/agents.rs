//! Reports a node whose kube-proxy or CNI plugin is down. Such a Node stays Ready, because the kubelet only looks for the plugin's files.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use super::Examination;
use super::Problem;
use super::ProblemKind;
use super::Severity;
use super::problem::quote_argument;
use super::problem::quote_text;

/// How long an agent may take to pull its image, which has hundreds of megabytes, and to start.
const START_GRACE: SignedDuration = SignedDuration::from_mins(3);

/// Adds a problem for each machine that has no other critical problem.
pub(super) fn add_problems(exam: &Examination<'_>, problems: &mut Vec<Problem>) {
    let critical = problems.iter().filter(|problem| problem.severity == Severity::Critical);
    let mut explained: BTreeSet<_> = critical.filter_map(|problem| problem.machine.clone()).collect();
    let mut pods: Vec<_> = (exam.api().into_iter().flat_map(|api| &api.unready_agents))
        .map(|pod| {
            let has_failed = pod
                .reason
                .as_deref()
                .is_some_and(|it| !["ContainerCreating", "PodInitializing"].contains(&it));
            (!has_failed && exam.is_younger_than(pod.since.or(pod.created), START_GRACE), pod)
        })
        .collect();
    pods.sort_by_key(|(is_starting, _)| *is_starting);
    for (is_starting, pod) in pods {
        let Some(name) = pod.node.as_ref().filter(|name| exam.checkup.machines.contains_key(*name)) else {
            continue;
        };
        if !exam.find_node(name).is_some_and(|node| node.is_ready()) || !explained.insert(name.clone()) {
            continue;
        }
        let state =
            pod.reason.as_deref().map(|reason| format!(" ({})", quote_text(reason))).unwrap_or_default();
        let cause = format!("the node-critical pod {} on {name} is not ready{state}", quote_text(&pod.name));
        let (kubectl, pod) =
            (format!("kubectl -n {}", quote_argument(&pod.namespace)), quote_argument(&pod.name));
        let advice = format!("`{kubectl} describe pod {pod}` and `{kubectl} logs {pod}` show why.");
        let effects = vec!["other pods on that node may fail to start, or to reach Services".to_owned()];
        let problem = Problem { effects, ..Problem::new(ProblemKind::NodeAgentDown, cause, advice) };
        problems
            .push(problem.with_machine(name).soften_if(is_starting || exam.find_maintenance(name).is_some()));
    }
}
