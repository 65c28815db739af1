//! The rules of `nix8s monitoring alerts`, checked and evaluated by Prometheus's promtool.

use std::process::Command;

use serde_json::Value;
use serde_json::json;

use crate::project::Project;
use crate::project::SMALL;

/// A value that holds from the third to the tenth minute, as a series with one sample a minute.
fn build_outage(series: &str, [usual, during]: [&str; 2]) -> Value {
    let values = [(usual, 3), (during, 8), (usual, 10)].map(|(value, minutes)| match value {
        "stale" => format!("stale{}", " _".repeat(minutes - 1)),
        value => vec![value; minutes].join(" "),
    });
    json!({ "series": series, "values": values.join(" ") })
}

/// A test of promtool: exactly these alerts fire five minutes after the outage has begun, and none before or after the outage.
fn build_case(series: &[Value], alerts: &[&str]) -> Value {
    let expect = |minute: u32, alerts: &[&str]| {
        let samples: Vec<Value> = alerts
            .iter()
            .map(|name| json!({ "labels": format!("{{alertname=\"{name}\"}}"), "value": 1 }))
            .collect();
        json!({ "expr": "count by (alertname) (ALERTS{alertstate=\"firing\"})", "eval_time": format!("{minute}m"), "exp_samples": samples })
    };
    json!({ "interval": "1m", "input_series": series, "promql_expr_test": [expect(2, &[]), expect(7, alerts), expect(12, &[])] })
}

#[test]
fn outages_fire_within_five_minutes_and_maintenance_does_not() {
    if Command::new("promtool").arg("--version").output().is_err() {
        return nix8s_lab::report_skipped("promtool is not installed");
    }
    let down = |metric: &str| build_outage(&format!("nix8s_{metric}{{cluster=\"prod\"}}"), ["1", "0"]);
    let problem = |kind: &str, level: &str| {
        build_outage(
            &format!("nix8s_health_problem{{cluster=\"prod\",kind=\"{kind}\",level=\"{level}\"}}"),
            ["stale", "1"],
        )
    };
    let cases = [
        build_case(&[down("healthy"), problem("unreachable", "critical")], &["Nix8sMachineDown"]),
        build_case(&[down("healthy"), down("api_up"), problem("api-down", "critical")], &["Nix8sApiDown"]),
        build_case(
            &[down("healthy"), down("api_up"), down("etcd_quorum"), problem("quorum-lost", "critical")],
            &["Nix8sApiDown", "Nix8sQuorumLost"],
        ),
        build_case(&[down("healthy"), problem("firewall-not-loaded", "critical")], &["Nix8sUnhealthy"]),
        // The only control plane reboots for an update.
        build_case(&[down("healthy"), down("api_up"), problem("unreachable", "notice")], &[]),
    ];
    let directory = tempfile::tempdir().unwrap();
    let rules = Project::new(SMALL).run(&["monitoring", "alerts"]).stdout;
    std::fs::write(directory.path().join("rules.yaml"), rules).unwrap();
    std::fs::write(
        directory.path().join("tests.json"),
        json!({ "rule_files": ["rules.yaml"], "tests": cases }).to_string(),
    )
    .unwrap();
    for args in [["check", "rules", "rules.yaml"], ["test", "rules", "tests.json"]] {
        let output = Command::new("promtool").args(args).current_dir(directory.path()).output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
        );
    }
}
