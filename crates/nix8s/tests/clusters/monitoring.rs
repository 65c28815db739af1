//! `monitoring` with the real Prometheus and node exporter, for `addons.rs`.
//!
//! The images of kube-prometheus-stack cannot be had. A stand-in for its chart passes the settings on, and Prometheus runs on the
//! operator's computer.

use nix8s_lab::Lab;
use serde_json::Value;
use serde_json::json;

use crate::real::Server;
use crate::real::eventually;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;
use crate::real::write;

const STAND_IN: &str = "
apiVersion: v1
kind: ConfigMap
metadata: { name: jobs }
data: { jobs: {{ toJson .Values.prometheus.prometheusSpec.additionalScrapeConfigs | quote }} }
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: prometheusrules.monitoring.coreos.com }
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: { kind: PrometheusRule, plural: prometheusrules }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }]
";

const EXPORTER: &str = "/usr/local/bin/prometheus-node-exporter";

fn query(expression: &str) -> String {
    format!(
        "curl --silent --fail-with-body http://127.0.0.1:9090/api/v1/query --data-urlencode 'query={expression}'"
    )
}

pub fn prometheus_reads_machines_and_nix8s(lab: &Lab) {
    if !lab.provide_program_or_skip("prometheus") || !lab.provide_program_or_skip("prometheus-node-exporter")
    {
        return;
    }
    sh(lab, &format!("cp {EXPORTER} ~/exporter"));
    for host in lab.hosts() {
        host.copy_executable(&lab.home().join("exporter"), EXPORTER);
        host.sh(&format!(
            "chmod +x {EXPORTER}; systemd-run {EXPORTER} --collector.disable-defaults --collector.uname"
        ));
    }
    write(lab, "stack/Chart.yaml", "apiVersion: v2\nname: stack\nversion: 1.0.0\n");
    write(lab, "stack/templates/all.yaml", STAND_IN);
    set(lab, "monitoring", r#"{ targets: ["127.0.0.1:9108"] }"#);
    set(
        lab,
        "helm",
        r#"{ repos: { metallb: "http://127.0.0.1:8879" }, charts: { monitoring: { chart: ./stack } } }"#,
    );
    nix8s(lab, &["apply", "--yes"], 0);

    let get = |object: &str, path: &str| -> Value {
        let output =
            sh(lab, &format!("kubectl get --namespace=monitoring {object} --output='jsonpath={{{path}}}'"));
        serde_json::from_str(&output).unwrap()
    };
    let mut jobs = get("configmap/jobs", ".data.jobs");
    jobs[0]["kubernetes_sd_configs"][0]["kubeconfig_file"] = sh(lab, "echo $KUBECONFIG").into();
    let settings = json!({ "global": { "scrape_interval": "2s" }, "rule_files": ["rules.json"], "scrape_configs": jobs });
    std::fs::write(lab.home().join("prometheus.json"), settings.to_string()).unwrap();
    std::fs::write(lab.home().join("rules.json"), get("prometheusrule/nix8s", ".spec").to_string()).unwrap();
    let _run = Server::start(lab, "nix8s run prod --listen 127.0.0.1:9108");
    let _prometheus =
        Server::start(lab, "prometheus --config.file ~/prometheus.json --storage.tsdb.path ~/metrics");
    let instances =
        r#"jq --exit-status '[.data.result[].metric.instance] | sort == ["prod-cp1", "prod-w1"]'"#;
    eventually(lab, &format!("{} | {instances}", query(r#"node_uname_info{job="node-exporter"}"#)));
    let dashboard = get("configmap/nix8s-dashboard", r".data.nix8s\.json");
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let queries: Vec<String> = panels
        .map(|panel| query(&panel["targets"][0]["expr"].as_str().unwrap().replace("$cluster", ".*")))
        .collect();
    eventually(lab, &format!(r#"{} | jq --exit-status '.data.result[0].value[1] == "1"'"#, queries[0]));
    sh(lab, &queries.join("\n"));
}
