//! What nix8s adds to Helm: generated values that last, the repair of drift, a handover, and the order of charts.

use nix8s_lab::Lab;

use super::apply_with_code;
use super::configure_charts;
use super::list_statuses;
use super::render_crd;
use super::write_chart;
use crate::background::Apply;
use crate::real::eventually;
use crate::real::nix8s;
use crate::real::sh;
use crate::real::write;

/// `installed.json` has the objects and the inventory that nix8s 66dabe4 made of `vault.yaml`, in the format of 1a9b4f0.
pub fn keep_values_of_an_earlier_nix8s(lab: &Lab) {
    write_chart(lab, "vault", 1, include_str!("vault.yaml"));
    write(lab, "installed.json", include_str!("installed.json"));
    sh(lab, "kubectl apply --server-side --field-manager=nix8s -f installed.json");
    let read = |filter: &str| {
        sh(
            lab,
            &format!(
                "kubectl get secrets vault once -n vault -o json | jq -c '[.items[].data] | add | map_values(@base64d) | {filter}'"
            ),
        )
    };
    let apply = |values: &str| {
        configure_charts(lab, &["vault"], &format!("namespace: vault, wait: false, values: {{ {values} }}"));
        apply_with_code(lab, 0);
    };
    let (all, certificate, others) = (read("."), read(".certificate"), read("del(.certificate)"));
    apply("colour: blue, host: one.example.com");
    assert_eq!((read("."), list_statuses(lab, "vault", "vault").as_str()), (all.clone(), "deployed"));

    apply("colour: red, host: one.example.com");
    assert_eq!(read("."), all);
    assert_eq!(sh(lab, "kubectl get configmap/vault -n vault -o 'jsonpath={.data}'"), r#"{"red":"chosen"}"#);

    apply("colour: red, host: two.example.com");
    assert_ne!(read(".certificate"), certificate);
    assert_eq!(read("del(.certificate)"), others.replace("one.example", "two.example"));

    // The Secrets stay with the volume claim, and a new installation uses them again.
    let all = read(".");
    configure_charts(lab, &[], "");
    apply_with_code(lab, 0);
    sh(lab, "kubectl get pvc/vault -n vault; ! kubectl get configmap/vault -n vault");
    apply("colour: red, host: two.example.com");
    assert_eq!(read("."), all);
}

const WEB: &str = r#"
apiVersion: v1
kind: ConfigMap
metadata: { name: web }
data: { colour: {{ .Values.colour }} }
{{ if eq .Values.colour "black" }}
---
apiVersion: v1
kind: Pod
metadata: { name: never-runs, annotations: { helm.sh/hook: post-upgrade } }
spec: { schedulerName: none, containers: [{ name: web, image: "lab/web:1" }] }
{{ end }}
"#;

pub fn share_a_release_with_others(lab: &Lab) {
    let configure = |colour: &str, more: &str| {
        configure_charts(lab, &["web"], &format!("namespace: web, values: {{ colour: {colour} }}{more}"));
    };
    let read_colour = || sh(lab, "kubectl get configmap/web -n web -o 'jsonpath={.data.colour}'");
    let repaint = || {
        sh(
            lab,
            r#"kubectl patch configmap/web -n web --field-manager=painter -p '{"data":{"colour":"green"}}'"#,
        )
    };
    write_chart(lab, "web", 1, WEB);
    sh(lab, "helm install web ./web -n web --create-namespace --set colour=blue");
    configure("black", "");
    let plan = nix8s(lab, &["plan"], 0);
    assert!(
        plan.contains("data.colour: \"blue\" → \"black\"\n")
            && plan.contains("hook post-upgrade Pod never-runs"),
        "{plan}"
    );

    // The computer loses power in the middle of the upgrade.
    let running = Apply::begin(lab);
    eventually(lab, "kubectl get pod/never-runs -n web");
    running.gets_killed_with_children();
    configure("red", "");
    assert!(apply_with_code(lab, 0).contains("mark the pending revision of helm.web as failed"));

    for _ in 0..3 {
        repaint();
        apply_with_code(lab, 0);
    }
    assert_eq!(
        (read_colour().as_str(), list_statuses(lab, "web", "web").as_str()),
        ("red", "superseded failed deployed")
    );
    repaint();
    let output = apply_with_code(lab, 1);
    assert!(output.contains("painter keeps reverting data.colour"), "{output}");
    configure("red", ", ignoreFields: [{ kind: ConfigMap, paths: [data.colour] }]");
    apply_with_code(lab, 0);

    configure("red", ", handOver: true");
    apply_with_code(lab, 0);
    configure_charts(lab, &[], "");
    apply_with_code(lab, 0);
    assert_eq!(read_colour(), "green");
    sh(lab, "helm upgrade web ./web -n web --set colour=green");
}

pub fn order_charts_by_their_kinds(lab: &Lab) {
    write_chart(lab, "consumer", 1, "apiVersion: example.com/v1\nkind: Crate\nmetadata: { name: first }\n");
    write_chart(lab, "provider", 1, &render_crd("Crate"));
    configure_charts(lab, &["consumer"], "namespace: kinds");
    let output = apply_with_code(lab, 1);
    assert!(output.contains("helm.consumer needs the kind Crate"), "{output}");
    configure_charts(lab, &["consumer", "provider"], "namespace: kinds");
    let output = apply_with_code(lab, 0);
    assert!(!output.contains("failed"), "{output}");
    configure_charts(lab, &[], "");
    apply_with_code(lab, 0);
    assert_eq!(
        sh(lab, "kubectl get crates -n kinds -o name; helm list -n kinds --short"),
        "",
        "only the CRD stays"
    );
}

pub fn roll_back_an_upgrade_that_is_not_ready(lab: &Lab) {
    const APP: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: { name: app }
spec:
  replicas: {{ .Values.pods }}
  selector: { matchLabels: { app: "with-{{ .Values.pods }}" } }
  template:
    metadata: { labels: { app: "with-{{ .Values.pods }}" } }
    spec: { schedulerName: none, containers: [{ name: web, image: "lab/web:1" }] }
"#;
    let configure = |pods: u32, timeout: &str| {
        configure_charts(
            lab,
            &["app"],
            &format!("namespace: app, replace: true, timeout: {timeout}, values: {{ pods: {pods} }}"),
        );
    };
    write_chart(lab, "app", 1, APP);
    configure(0, "10m");
    apply_with_code(lab, 0);
    configure(1, "10m");
    let running = Apply::begin(lab);
    eventually(lab, "helm history app -n app | grep '^2.*deployed'");
    running.gets_killed();
    configure(1, "1s");
    let output = apply_with_code(lab, 1);
    assert!(
        output.contains("Deployment app/app") && output.contains("rolled back to revision 1"),
        "{output}"
    );
    assert_eq!(sh(lab, "kubectl get deployment/app -n app -o 'jsonpath={.spec.replicas}'"), "0");
    configure(0, "10m");
    apply_with_code(lab, 0);
    assert_eq!(list_statuses(lab, "app", "app"), "superseded failed deployed");
}

/// Also covers the plans for a manual upgrade, and for a secret that leaves the values.
pub fn roll_back_around_a_grown_claim(lab: &Lab) {
    const STORE: &str = r#"
{ apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: { name: store }, provisioner: none, allowVolumeExpansion: true }
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: store }
spec: { storageClassName: store, accessModes: [ReadWriteOnce], capacity: { storage: 1Gi }, hostPath: { path: /tmp } }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: store }
spec: { storageClassName: store, accessModes: [ReadWriteOnce], resources: { requests: { storage: "{{ add1 .Values.pods }}Gi" } } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: store, annotations: { licence: {{ .Values.licence }} } }
spec:
  replicas: {{ .Values.pods }}
  selector: { matchLabels: { app: store } }
  template:
    metadata: { labels: { app: store } }
    spec: { schedulerName: none, containers: [{ name: web, image: "lab/web:1" }] }
"#;
    let configure =
        |settings: &str| configure_charts(lab, &["store"], &format!("namespace: store, {settings}"));
    write_chart(lab, "store", 1, STORE);
    sh(lab, "printf hunter2licence | nix8s secrets set licence");
    configure(r#"values: { pods: 0, licence: "${secret:licence}" }"#);
    apply_with_code(lab, 0);
    eventually(lab, "kubectl get pvc/store -n store | grep Bound");

    configure("timeout: 1s, values: { pods: 1, licence: free }");
    let output = apply_with_code(lab, 1);
    assert!(output.contains("rolled back to revision 1") && !output.contains("hunter2"), "{output}");

    configure("wait: false, values: { pods: 1, licence: trial }");
    assert!(!apply_with_code(lab, 0).contains("hunter2"));
    sh(lab, "helm upgrade store ./store -n store --set pods=1,licence=manual");
    let plan = nix8s(lab, &["plan"], 0);
    assert!(plan.contains(r#"licence: "manual" → "trial""#), "{plan}");
}
