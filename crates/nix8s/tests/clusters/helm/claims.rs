//! Helm deletes a StatefulSet that owns its volume claims.

use nix8s_lab::Lab;

use super::apply_with_code;
use super::configure_charts;
use super::write_chart;
use crate::real::eventually;
use crate::real::json;
use crate::real::sh;

/// The volume does not exist, so the pod never becomes ready.
const LOGS: &str = r#"
{ apiVersion: v1, kind: ConfigMap, metadata: { name: logs } }
{{- if .Values.size }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: logs{{ if .Values.hook }}, annotations: { helm.sh/hook: "pre-install,pre-upgrade" }{{ end }} }
spec:
  replicas: {{ .Values.pods }}
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Delete, whenScaled: Delete }
  selector: { matchLabels: { app: logs } }
  template:
    metadata: { labels: { app: logs } }
    spec: { containers: [{ name: web, image: "lab/web:1" }] }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { volumeName: none, accessModes: [ReadWriteOnce], resources: { requests: { storage: {{ .Values.size }} } } }
{{- end }}
"#;

pub fn keep_claims_of_a_stateful_set(lab: &Lab) {
    let apply = |settings: &str, code| {
        configure_charts(lab, &["logs"], &format!("namespace: logs, replace: true, {settings}"));
        apply_with_code(lab, code);
    };
    let read =
        |fields: &str| format!("kubectl get pvc/data-logs-0 -n logs -o json | jq -ce '.metadata | {fields}'");
    let read_owned_claim = || eventually(lab, &read("select(.ownerReferences) | [.uid, .deletionTimestamp]"));
    let install = |size: &str| {
        apply(&format!("wait: false, values: {{ pods: 1, size: {size} }}"), 0);
        read_owned_claim()
    };
    let read_free_claim = || {
        assert_eq!(sh(lab, "kubectl get statefulsets -n logs -o name"), "");
        sh(lab, &read("[.uid, .deletionTimestamp // .ownerReferences]"))
    };
    write_chart(lab, "logs", 1, LOGS);
    let claim = install("1Gi");
    assert_eq!(install("2Gi"), claim, "after a replacement");

    apply("wait: false, values: { pods: 0, size: 2Gi }", 4);
    let plan = json(lab, &["plan", "--lose-volumes", "logs/data-logs-0", "-o", "json"]);
    assert_eq!(plan["plans"][0]["impact"]["deletedClaims"][0], "logs/data-logs-0", "{plan}");

    apply("wait: false", 0);
    assert_eq!(read_free_claim(), claim, "after an upgrade");
    apply("timeout: 1s, values: { pods: 1, size: 3Gi }", 1);
    assert_eq!(read_free_claim(), claim, "after a rollback");
    install("2Gi");
    configure_charts(lab, &[], "");
    apply_with_code(lab, 0);
    assert_eq!(read_free_claim(), claim, "after the uninstallation");

    for size in ["1Gi", "2Gi"] {
        apply(&format!("wait: false, values: {{ hook: true, pods: 1, size: {size} }}"), 0);
        assert_eq!(read_owned_claim(), claim, "after Helm has recreated a hook");
    }
}
