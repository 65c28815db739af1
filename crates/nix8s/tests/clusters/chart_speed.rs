//! The cost of 20 unchanged charts for `plan` and for an idle `nix8s run`. `make bench` reads the figures.
//!
//! `NIX8S_CHARTS` names a directory of charts to use instead of generated charts, and `NIX8S_BINARY` names another build of nix8s.

use std::fmt::Write;
use std::path::Path;
use std::process::Command;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::real::install;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;
use crate::real::write;

/// 15 objects, like a typical public chart.
const TEMPLATE: &str = r#"
{{ range until 3 }}{{ $name := print $.Release.Name "-" . }}
---
{ apiVersion: v1, kind: ServiceAccount, metadata: { name: {{ $name }} } }
---
{ apiVersion: v1, kind: Secret, metadata: { name: {{ $name }} }, stringData: { password: "{{ randAlphaNum 20 }}" } }
---
{ apiVersion: v1, kind: Service, metadata: { name: {{ $name }} }, spec: { ports: [{ port: 80 }] } }
---
{ apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: { name: {{ $name }} } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: {{ $name }} }
spec:
  replicas: 0
  selector: { matchLabels: { app: {{ $name }} } }
  template: { metadata: { labels: { app: {{ $name }} } }, spec: { containers: [{ name: web, image: "lab/web:1" }] } }
{{ end }}
"#;

/// A CRD of about 100 KB. CRDs make up most of the size of public charts.
fn render_large_crd(group: &str) -> String {
    let fields = (0..500).fold(String::new(), |mut fields, number| {
        let _ = write!(fields, "f{number}: {{ type: string, description: {} }}, ", "word ".repeat(32));
        fields
    });
    format!(
        "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {{ name: racks.{group} }}\n\
         spec: {{ group: {group}, scope: Namespaced, names: {{ kind: Rack, plural: racks }}, versions: [{{ name: v1, served: true, \
         storage: true, schema: {{ openAPIV3Schema: {{ type: object, properties: {{ {fields} }} }} }} }}] }}\n"
    )
}

fn copy_into_home(lab: &Lab, from: &Path, to: &str) {
    let copied = Command::new("cp").arg("-rLT").args([from, &lab.home().join(to)]).status().unwrap();
    assert!(copied.success(), "{}", from.display());
}

fn write_charts(lab: &Lab) {
    if let Some(directory) = std::env::var_os("NIX8S_CHARTS") {
        return copy_into_home(lab, directory.as_ref(), "charts");
    }
    for name in (0..20).map(|number| format!("chart-{number}")) {
        let write_file = |file: &str, text: &str| write(lab, &format!("../charts/{name}/{file}"), text);
        write_file("Chart.yaml", &format!("apiVersion: v2\nname: {name}\nversion: 1.0.0\n"));
        write_file("crds/first.yaml", &render_large_crd(&format!("first.{name}.example.com")));
        write_file("templates/second.yaml", &render_large_crd(&format!("second.{name}.example.com")));
        write_file("templates/all.yaml", TEMPLATE);
    }
}

/// Returns the wall time and the processor time of the median plan, in seconds. The processor time includes all subprocesses.
fn time_plan(lab: &Lab) -> [f64; 2] {
    let script = "TIMEFORMAT='%R %U %S'; for _ in {1..9}; do { time ~/measured plan >~/plan.log 2>&1; } 2>&1; done | sort -n | sed -n 5p";
    let times: Vec<f64> = sh(lab, script).split(' ').map(|time| time.parse().unwrap()).collect();
    [times[0], times[1] + times[2]]
}

/// Returns the share of a core that `nix8s run` and its subprocesses use in the first two minutes, in percent.
fn measure_idle_loop(lab: &Lab) -> f64 {
    let script = r#"~/measured run >~/run.log 2>&1 & sleep 120
        read -ra stat </proc/$!/stat; kill $!; wait; echo $((stat[13] + stat[14] + stat[15] + stat[16]))"#;
    // A clock tick is one percent of a second.
    sh(lab, script).parse::<f64>().unwrap() / 120.0
}

#[test]
#[ignore = "takes ten minutes: make bench"]
fn unchanged_charts_are_measured() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1"]) else { return };
    if !lab.provide_program_or_skip("helm") {
        return;
    }
    let binary = std::env::var_os("NIX8S_BINARY").unwrap_or_else(|| env!("CARGO_BIN_EXE_nix8s").into());
    copy_into_home(&lab, binary.as_ref(), "measured");
    copy_into_home(&lab, &Path::new(&binary).with_file_name("nix8s-node"), "nix8s-node");
    lab.write_k3s_cluster(&[]);
    install(&lab, Distribution::K3s);
    let (without, idle_without) = (time_plan(&lab), measure_idle_loop(&lab));

    write_charts(&lab);
    let configure = |name: &str| {
        format!(
            "{name}: {{ chart: ../charts/{name}, namespace: {name}, createNamespace: true, wait: false }}"
        )
    };
    let charts: Vec<_> = sh(&lab, "ls ~/charts").lines().map(configure).collect();
    set(&lab, "helm", &format!("{{ charts: {{ {} }} }}", charts.join(", ")));
    nix8s(&lab, &["apply", "--yes"], 0);
    nix8s(&lab, &["plan", "--detailed-exitcode"], 0);
    let (with, idle) = (time_plan(&lab), measure_idle_loop(&lab));
    println!(
        "wall time and processor time of a plan: {without:.2?} s without charts, {with:.2?} s with {} charts",
        charts.len()
    );
    println!("plan with charts: {:.2}", with[0] / without[0]);
    println!("idle without charts: {idle_without:.2}");
    println!("idle with charts: {idle:.2}");
}
