//! Alerts for Prometheus and a dashboard for Grafana, for the metrics of `nix8s run` and of the operator.

use serde_json::Value;
use serde_json::json;

/// An alert.
struct Alert {
    name: &'static str,
    /// The condition, in PromQL.
    when: &'static str,
    /// How long the condition must hold before the alert fires.
    lasts: &'static str,
    severity: &'static str,
    /// What the alert means, and what to do. The same text is in docs/guides/run.md.
    means: &'static str,
}

const fn alert(
    name: &'static str,
    when: &'static str,
    lasts: &'static str,
    severity: &'static str,
    means: &'static str,
) -> Alert {
    Alert { name, when, lasts, severity, means }
}

const ALERTS: &[Alert] = &[
    alert(
        "Nix8sMachineDown",
        r#"nix8s_health_problem{kind=~"unreachable|cluster-unreachable",level!="notice"} > 0"#,
        "1m",
        "critical",
        "the machine in the label `machine` does not answer, or no machine does: run `nix8s status`",
    ),
    alert(
        "Nix8sQuorumLost",
        r#"nix8s_etcd_quorum == 0 and ignoring(kind, level, machine) nix8s_health_problem{level!="notice"}"#,
        "1m",
        "critical",
        "etcd has lost its quorum: `nix8s status` names the members that are down",
    ),
    alert(
        "Nix8sApiDown",
        r#"nix8s_api_up == 0 and ignoring(kind, level, machine) nix8s_health_problem{level!="notice"}"#,
        "1m",
        "critical",
        "the service reaches no API server: `nix8s status` says why",
    ),
    alert(
        "Nix8sUnhealthy",
        r#"nix8s_health_problem{kind!~"unreachable|cluster-unreachable|quorum-lost|api-down|procedure-unfinished",level="critical"} > 0"#,
        "2m",
        "critical",
        "a part of the cluster is down, as the labels `kind` and `machine` say: run `nix8s status`",
    ),
    alert(
        "Nix8sAtRisk",
        r#"nix8s_health_problem{kind!~"certificates-expire|authority-expires",level="warning"} > 0"#,
        "15m",
        "warning",
        "the cluster works, but has a problem such as a nearly full disk or a failed unit: run `nix8s status`",
    ),
    alert(
        "Nix8sHealthUnknown",
        "time() - nix8s_last_health_timestamp_seconds > 600",
        "5m",
        "warning",
        "the service has not checked the health for 15 minutes, for example because it is paused for another command",
    ),
    alert(
        "Nix8sNeedsYou",
        "nix8s_waits_for_a_person > 0",
        "1h",
        "warning",
        "nix8s needs your attention: run `nix8s status`",
    ),
    alert(
        "Nix8sNotAsConfigured",
        r#"nix8s_converged == 0 unless ignoring (cause) nix8s_waits{cause="window"} > 0"#,
        "6h",
        "warning",
        "the cluster has differed from its configuration for hours",
    ),
    alert(
        "Nix8sConfigurationInvalid",
        "nix8s_configuration_valid == 0",
        "5m",
        "warning",
        "the configuration has errors",
    ),
    alert(
        "Nix8sSilent",
        "time() - nix8s_last_look_timestamp_seconds > 3600",
        "5m",
        "critical",
        "the service has not checked the machines for an hour",
    ),
    alert(
        "Nix8sProcedureUnfinished",
        "nix8s_procedure_unfinished > 0",
        "15m",
        "critical",
        "an unfinished restore, recovery or rotation blocks all other changes: the cluster's status shows how to finish it",
    ),
    alert(
        "Nix8sBackupOld",
        "nix8s_last_backup_timestamp_seconds > 0 and time() - nix8s_last_backup_timestamp_seconds > 2 * nix8s_backup_interval_seconds",
        "5m",
        "critical",
        "the newest backup is older than twice the interval in `backup.schedule` (two days if there is no schedule)",
    ),
    alert(
        "Nix8sBackupFailed",
        "increase(nix8s_steps_total{kind=\"back-up\",result=\"failed\"}[1d]) > 0",
        "0m",
        "warning",
        "a backup failed, or did not reach every destination: run `nix8s backup now`",
    ),
    alert(
        "Nix8sBackupUnusable",
        "increase(nix8s_steps_total{kind=\"check-backup\",result=\"failed\"}[1d]) > 0",
        "0m",
        "critical",
        "the newest backup failed its restore test: run `nix8s backup check`",
    ),
    alert(
        "Nix8sCertificatesEnd",
        "nix8s_certificates_end_timestamp_seconds > 0 and nix8s_certificates_end_timestamp_seconds - time() < 1209600",
        "1h",
        "critical",
        "certificates expire within two weeks and were not renewed: run `nix8s status`",
    ),
    alert(
        "Nix8sAuthorityEnds",
        "nix8s_authority_end_timestamp_seconds > 0 and nix8s_authority_end_timestamp_seconds - time() < 7776000",
        "1h",
        "warning",
        "the certificate authority expires within 90 days: run `nix8s doctor`",
    ),
    alert(
        "Nix8sRuleViolated",
        "increase(nix8s_rule_violations_total[1d]) > 0",
        "0m",
        "critical",
        "a bug in nix8s: a plan would have violated a safety rule, and was not applied",
    ),
    alert(
        "Nix8sClusterUnhealthy",
        r#"nix8s_cluster_unhealthy{reason="Unhealthy"} > 0"#,
        "1m",
        "critical",
        "a cluster of the operator has a critical problem: see the condition `Healthy` of the KubernetesCluster",
    ),
    alert(
        "Nix8sClusterFailed",
        "nico_clusters_by_phase{phase=\"Failed\"} > 0",
        "15m",
        "warning",
        "the operator cannot continue with a cluster: see the conditions of the KubernetesCluster",
    ),
    alert(
        "Nix8sMachineSilent",
        "nio_machines_total - nio_machines_discoverable > 0",
        "15m",
        "warning",
        "a machine managed by the operator does not answer",
    ),
    alert(
        "Nix8sOperatorFails",
        "increase(nico_cluster_reconcile_errors_total[1h]) > 10",
        "15m",
        "warning",
        "the operator keeps failing: see the operator's log",
    ),
];

/// A panel of the dashboard.
struct Panel {
    title: &'static str,
    /// Whether the panel shows a single number instead of a time series.
    is_number: bool,
    /// The PromQL query of the panel.
    shows: &'static str,
    legend: &'static str,
    unit: &'static str,
}

const fn stat_panel(title: &'static str, shows: &'static str, unit: &'static str) -> Panel {
    Panel { title, is_number: true, shows, legend: "{{cluster}}", unit }
}

const fn time_series_panel(title: &'static str, shows: &'static str, legend: &'static str) -> Panel {
    Panel { title, is_number: false, shows, legend, unit: "short" }
}

const PANELS: &[Panel] = &[
    stat_panel("Healthy", "nix8s_healthy{cluster=~\"$cluster\"}", "bool_yes_no"),
    stat_panel("API answers", "nix8s_api_up{cluster=~\"$cluster\"}", "bool_yes_no"),
    stat_panel("etcd has a quorum", "nix8s_etcd_quorum{cluster=~\"$cluster\"}", "bool_yes_no"),
    stat_panel("Machines Ready", "nix8s_machines_by_status{cluster=~\"$cluster\",status=\"Ready\"}", "short"),
    stat_panel("As configured", "nix8s_converged{cluster=~\"$cluster\"}", "bool_yes_no"),
    stat_panel("Needs attention", "nix8s_waits_for_a_person{cluster=~\"$cluster\"}", "short"),
    stat_panel(
        "Newest backup",
        "time() - (nix8s_last_backup_timestamp_seconds{cluster=~\"$cluster\"} > 0)",
        "s",
    ),
    stat_panel(
        "Certificates expire in",
        "(nix8s_certificates_end_timestamp_seconds{cluster=~\"$cluster\"} > 0) - time()",
        "s",
    ),
    time_series_panel(
        "Health problems",
        "nix8s_health_problem{cluster=~\"$cluster\"}",
        "{{cluster}} {{kind}} {{machine}}",
    ),
    time_series_panel(
        "Machines by status",
        "nix8s_machines_by_status{cluster=~\"$cluster\"}",
        "{{cluster}} {{status}}",
    ),
    time_series_panel(
        "Machines by stage",
        "sum by (cluster, stage) (nix8s_machines{cluster=~\"$cluster\"})",
        "{{cluster}} {{stage}}",
    ),
    time_series_panel("Blocked by cause", "nix8s_waits{cluster=~\"$cluster\"}", "{{cluster}} {{cause}}"),
    time_series_panel(
        "Steps per hour",
        "sum by (cluster, result) (increase(nix8s_steps_total{cluster=~\"$cluster\"}[1h]))",
        "{{cluster}} {{result}}",
    ),
    time_series_panel(
        "Clusters of the operator by phase",
        "nico_clusters_by_phase",
        "{{namespace}} {{phase}}",
    ),
    time_series_panel(
        "Ready nodes of the operator's clusters",
        "nico_cluster_control_plane_nodes{status=\"ready\"} + on (namespace, cluster) nico_cluster_worker_nodes{status=\"ready\"}",
        "{{namespace}}/{{cluster}}",
    ),
    time_series_panel("Machines of the operator that respond", "nio_machines_discoverable", "{{namespace}}"),
];

/// The alerts, for the Prometheus operator.
pub fn build_rules_resource() -> Value {
    json!({ "apiVersion": "monitoring.coreos.com/v1", "kind": "PrometheusRule", "metadata": { "name": "nix8s" }, "spec": build_rules() })
}

/// The dashboard, for Grafana's sidecar.
pub fn build_dashboard_resource() -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": { "name": "nix8s-dashboard", "labels": { "grafana_dashboard": "1" } },
        "data": { "nix8s.json": build_dashboard().to_string() },
    })
}

/// Builds the alerts as a Prometheus rule file.
pub fn build_rules() -> Value {
    let rule = |alert: &Alert| {
        json!({
            "alert": alert.name,
            "expr": alert.when,
            "for": alert.lasts,
            "labels": { "severity": alert.severity },
            "annotations": { "summary": alert.means },
        })
    };
    json!({ "groups": [{ "name": "nix8s", "rules": ALERTS.iter().map(rule).collect::<Vec<_>>() }] })
}

/// The width of a dashboard, in Grafana's units.
const WIDTH: usize = 24;

/// The dashboard, as Grafana imports it.
pub fn build_dashboard() -> Value {
    let source = json!({ "type": "prometheus", "uid": "${datasource}" });
    let (mut x, mut y) = (0, 0);
    let mut panel = |(number, panel): (usize, &Panel)| {
        let (width, height) = if panel.is_number { (6, 4) } else { (12, 8) };
        if x + width > WIDTH {
            (x, y) = (0, y + height);
        }
        let place = json!({ "x": x, "y": y, "w": width, "h": height });
        x += width;
        json!({
            "id": number + 1,
            "title": panel.title,
            "type": if panel.is_number { "stat" } else { "timeseries" },
            "datasource": source,
            "gridPos": place,
            "fieldConfig": { "defaults": { "unit": panel.unit }, "overrides": [] },
            "targets": [{ "refId": "A", "datasource": source, "expr": panel.shows, "legendFormat": panel.legend }],
        })
    };
    let panels: Vec<Value> = PANELS.iter().enumerate().map(&mut panel).collect();
    let clusters = "label_values(nix8s_converged, cluster)";
    json!({
        "uid": "nix8s",
        "title": "nix8s",
        "tags": ["nix8s"],
        "schemaVersion": 39,
        "refresh": "1m",
        "time": { "from": "now-24h", "to": "now" },
        "templating": { "list": [
            { "name": "datasource", "type": "datasource", "query": "prometheus" },
            {
                "name": "cluster",
                "type": "query",
                "datasource": source,
                "definition": clusters,
                "query": { "query": clusters, "refId": "clusters" },
                "refresh": 2,
                "includeAll": true,
                "multi": true,
                "current": { "text": "All", "value": "$__all" },
            },
        ] },
        "panels": panels,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The names of our metrics in a string.
    fn names(text: &str) -> BTreeSet<&str> {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words
            .filter(|word| ["nix8s_", "nico_", "nio_"].iter().any(|managed| word.starts_with(managed)))
            .collect()
    }

    /// Tests of the metrics themselves hold that these pages list what there is.
    #[test]
    fn alerts_and_panels_use_only_metrics_that_exist() {
        let pages = concat!(
            include_str!("../../../../docs/guides/run.md"),
            include_str!("../../../../docs/guides/operator.md")
        );
        let listed: BTreeSet<&str> = pages.split('`').collect();
        let used = ALERTS.iter().map(|alert| alert.when).chain(PANELS.iter().map(|panel| panel.shows));
        let used: BTreeSet<&str> = used.flat_map(names).collect();
        assert!(used.len() > 10, "{used:?}");
        let missing: Vec<_> = used.difference(&listed).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }

    #[test]
    fn the_manual_explains_every_alert() {
        let page = include_str!("../../../../docs/guides/run.md");
        for alert in ALERTS {
            let row = format!("| `{}` | {} |", alert.name, alert.means);
            assert!(page.contains(&row), "{row}");
        }
    }

    #[test]
    fn panels_do_not_lie_over_each_other() {
        let dashboard = build_dashboard();
        let mut taken = BTreeSet::new();
        for panel in dashboard["panels"].as_array().unwrap() {
            let of = |key: &str| panel["gridPos"][key].as_u64().unwrap();
            for x in of("x")..of("x") + of("w") {
                assert!(
                    x < WIDTH as u64 && (of("y")..of("y") + of("h")).all(|y| taken.insert((x, y))),
                    "{panel}"
                );
            }
        }
    }
}
