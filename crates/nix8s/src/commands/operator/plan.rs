//! `nix8s operator plan`: shows what the operator would do next. As a kubectl plugin, the command is `kubectl nix8s plan`.

use std::fmt::Write;

use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::annotation;
use nix8s_core::operator::annotation::APPROVE_ANNOTATION;
use nix8s_core::operator::kubernetes_cluster::Phase;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::clusters::OperatorCluster;
use crate::json::clusters::OperatorPlanOutput;
use crate::operator::list::list_clusters;
use crate::output::Format;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s operator plan prod
  kubectl nix8s plan prod -n edge    needs a kubectl-nix8s symlink on PATH";

/// Show what the operator would do next, and what needs your approval
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct PlanArgs {
    /// Only this KubernetesCluster
    cluster: Option<String>,
    /// The namespace of the KubernetesCluster [default: the kubeconfig's namespace]
    #[arg(short, long, value_name = "NAME")]
    namespace: Option<String>,
}

/// Prints the plans.
pub fn run(cx: &Cx<'_>, args: &PlanArgs) -> Result<Exit, CliError> {
    let all = list_clusters(cx, args.namespace.as_deref(), args.cluster.as_deref())?;
    match cx.out.format {
        Format::Text => {
            all.iter().for_each(|cluster| cx.out.print_data(&render_cluster(cluster, cx.out.paint)));
        }
        Format::Json => {
            let clusters = all.iter().map(|it| OperatorCluster {
                namespace: &it.metadata.namespace,
                name: &it.metadata.name,
                phase: it.status.phase,
                plan: it.status.plan.as_ref(),
            });
            cx.out.print_json(&OperatorPlanOutput { version: VERSION, clusters: clusters.collect() });
        }
    }
    Ok(Exit::Done)
}

fn render_cluster(cluster: &KubernetesCluster, paint: Paint) -> String {
    let (status, metadata) = (&cluster.status, &cluster.metadata);
    let phase = status.phase.map_or("not seen by the operator yet", Phase::as_str);
    let mut out = format!("{}: {phase}", paint.bold(&metadata.name));
    for (what, ready) in
        [("control planes", &status.control_plane_ready), ("workers", &status.data_plane_ready)]
    {
        if let Some(ready) = ready {
            let _ = write!(out, ", {ready} {what}");
        }
    }
    out.push('\n');
    let pause = status.conditions.iter().find(|it| it.kind == "Paused" && !it.message.is_empty());
    if let Some(pause) = pause {
        let _ = writeln!(out, "  {}: {}", escape_controls(&pause.reason), escape_controls(&pause.message));
    }
    let plan = status.plan.clone().unwrap_or_default();
    // Other messages repeat the plan.
    let ready = status.conditions.iter().find(|it| it.kind == "Ready" && !it.message.is_empty());
    if let Some(ready) =
        ready.filter(|it| !["WaitingForApproval", "Working", "Waiting"].contains(&it.reason.as_str()))
    {
        let _ = writeln!(out, "  {}", escape_controls(&ready.message));
    }
    for (title, lines) in [("now", &plan.steps), ("blocked", &plan.blocked)] {
        if !lines.is_empty() {
            let _ = writeln!(out, "\n  {}", paint.bold(title));
            for line in lines {
                let _ = writeln!(out, "    {}", escape_controls(line));
            }
        }
    }
    if !plan.approve.is_empty() {
        let given = annotation::list_approval_words(&metadata.annotations)
            .filter(|word| plan.approve.iter().all(|asked| asked != word));
        // The command below is pasted into a shell, so existing approvals with special characters are left out.
        let given = given.filter(|word| word.chars().all(|c| c.is_ascii_alphanumeric() || "-./".contains(c)));
        let words = given.chain(plan.approve.iter().map(String::as_str)).collect::<Vec<_>>().join(",");
        let command = format!(
            "kubectl annotate --overwrite --namespace {} kubernetescluster {} {APPROVE_ANNOTATION}={words}",
            metadata.namespace, metadata.name
        );
        let _ = writeln!(out, "\n  {}\n    {command}", paint.bold("approve all of these"));
    }
    out
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_plan_says_how_to_approve_it() {
        let cluster = json!({
            "metadata": { "name": "prod", "namespace": "edge" },
            "spec": {},
            "status": {
                "phase": "Updating", "controlPlaneReady": "3/3", "dataPlaneReady": "2/2",
                "plan": { "blocked": ["w3 would leave"], "approve": ["remove/w3"] },
            },
        });
        let cluster = serde_json::from_value(cluster).unwrap();
        insta::assert_snapshot!(render_cluster(&cluster, Paint::PLAIN), @r"
        prod: Updating, 3/3 control planes, 2/2 workers

          blocked
            w3 would leave

          approve all of these
            kubectl annotate --overwrite --namespace edge kubernetescluster prod nix8s.io/approve=remove/w3
        ");
    }

    #[test]
    fn a_plan_names_a_pause() {
        let pause = json!({
            "type": "Paused", "status": "True", "reason": "Paused", "message": "Nothing is changed.",
            "lastTransitionTime": "2026-01-05T08:00:00Z", "observedGeneration": 1,
        });
        let cluster = json!({ "metadata": { "name": "prod", "namespace": "edge" }, "spec": {}, "status": { "conditions": [pause] } });
        let text = render_cluster(&serde_json::from_value(cluster).unwrap(), Paint::PLAIN);
        assert!(text.contains("Paused: Nothing is changed."), "{text}");
    }
}
