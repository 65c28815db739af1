//! A controller that writes to the objects of a release while Helm is running.

use nix8s_lab::Lab;

use super::apply_with_code;
use super::configure_charts;
use super::write_chart;
use crate::background::Apply;
use crate::real::eventually;
use crate::real::sh;

/// The hook is never scheduled, so it lasts until the test ends it.
const SHARED: &str = r#"
{ apiVersion: v1, kind: ConfigMap, metadata: { name: shared }, data: { colour: blue, hook: "{{ .Values.hook }}" } }
---
{ apiVersion: v1, kind: Secret, metadata: { name: shared }, data: { pre-upgrade: "", post-upgrade: "" } }
---
apiVersion: v1
kind: Pod
metadata: { name: {{ .Values.hook }}, annotations: { helm.sh/hook: {{ .Values.hook }} } }
spec: { schedulerName: none, restartPolicy: Never, containers: [{ name: web, image: "lab/web:1" }] }
"#;

/// Prints how often a Secret has been read.
const COUNT_READS: &str = r#"kubectl get --raw /metrics | awk '/^apiserver_request_total.*code="200".*resource="secrets".*verb="GET"/ { n += $2 } END { print n }'"#;

pub fn keep_what_is_written_during_hooks(lab: &Lab) {
    let configure = |hook: &str| {
        let ignored = "ignoreFields: [{ kind: ConfigMap, paths: [data.colour] }]";
        configure_charts(
            lab,
            &["shared"],
            &format!("namespace: shared, {ignored}, values: {{ hook: {hook} }}"),
        );
    };
    let patch = |what: &str, patch: &str| {
        sh(lab, &format!("kubectl patch {what} -n shared --field-manager=painter -p '{patch}'"))
    };
    let upgrade = |hook: &str, colour: &str, phase: &str| {
        configure(hook);
        let running = Apply::begin(lab);
        eventually(lab, &format!("kubectl get pod/{hook} -n shared"));
        patch("configmap/shared", &format!("data: {{ colour: {colour} }}"));
        patch("secret/shared", &format!("stringData: {{ pre-upgrade: {colour}, {hook}: {colour} }}"));
        if hook == "pre-upgrade" {
            eventually(lab, &format!("test $({COUNT_READS}) -gt $(({} + 6))", sh(lab, COUNT_READS)));
        }
        patch(&format!("pod/{hook} --subresource=status"), &format!("status: {{ phase: {phase} }}"));
        running
    };
    let read = || {
        sh(
            lab,
            "kubectl get configmap/shared secret/shared -n shared -o json | jq -r '[.items[0].data[], (.items[1].data[] | @base64d)] | join(\",\")'",
        )
    };
    write_chart(lab, "shared", 1, SHARED);
    configure("test");
    apply_with_code(lab, 0);

    upgrade("pre-upgrade", "green", "Succeeded").succeeds();
    assert_eq!(read(), "green,pre-upgrade,,green");
    upgrade("post-upgrade", "red", "Failed").exits_with(1);
    assert_eq!(read(), "red,pre-upgrade,red,red", "only the chart's own field is rolled back");

    configure("test");
    apply_with_code(lab, 0);
    assert_eq!(read(), "red,test,red,red");
    patch("secret/shared", "stringData: { pre-upgrade: rotated }");
    // Without a rendering, nix8s knows neither the chart's CRDs nor its generated values.
    sh(lab, "mkdir ~/broken; ln -s /bin/false ~/broken/helm; ! PATH=~/broken:$PATH nix8s apply --yes");
    apply_with_code(lab, 0);
    assert_eq!(read(), "red,test,red,rotated");
    configure_charts(lab, &[], "");
    apply_with_code(lab, 0);
}
