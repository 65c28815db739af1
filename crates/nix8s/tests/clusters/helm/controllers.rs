//! A controller that writes to the objects of a release while Helm is running.

use nix8s_lab::Lab;

use super::apply_with_code;
use super::configure_charts;
use super::write_chart;
use crate::background::Apply;
use crate::real::Server;
use crate::real::eventually;
use crate::real::sh;
use crate::real::write;

/// The hook is never scheduled, so it lasts until the test ends it.
const SHARED: &str = r#"
{ apiVersion: v1, kind: ConfigMap, metadata: { name: shared }, data: { colour: blue, gone: soon, hook: "{{ .Values.hook }}" } }
---
{ apiVersion: v1, kind: Secret, metadata: { name: shared }, data: { pre-upgrade: "", post-upgrade: "" } }
---
{ apiVersion: v1, kind: Secret, metadata: { name: random }, stringData: { password: {{ randAlpha 16 }} } }
---
apiVersion: v1
kind: Service
metadata: { name: shared }
# Each upgrade needs a new node port.
spec: { type: NodePort, ports: [{ name: {{ .Values.hook }}, port: {{ len .Values.hook }} }] }
---
apiVersion: v1
kind: Service
metadata: { name: promoted }
# The first upgrade needs a cluster IP and a health check port. With an external IP, Helm does not wait for the load balancer.
{{- if eq .Values.hook "test" }}
spec: { type: ExternalName, externalName: example.invalid }
{{- else }}
spec: { type: LoadBalancer, loadBalancerClass: example.invalid/none, externalTrafficPolicy: Local, externalIPs: [192.0.2.1], ports: [{ port: 80 }] }
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: shared }
# The API server replaces this list as a whole.
rules: [{ apiGroups: [""], resources: [pods], resourceNames: [n0], verbs: [{{ .Values.hook }}] }]
---
apiVersion: v1
kind: Pod
metadata: { name: {{ .Values.hook }}, annotations: { helm.sh/hook: {{ .Values.hook }} } }
spec: { schedulerName: none, restartPolicy: Never, containers: [{ name: web, image: "lab/web:1" }] }
"#;

/// Counts in an ignored field until `~/stop` exists. Each write demands the previous number, so any overwritten number ends the script.
const COUNT: &str = r#"
n=0
until [ -e ~/stop ]; do
  kubectl patch role/shared -n shared --field-manager=counter --type=json -p "[
    { op: test, path: /rules/0/resourceNames, value: [n$n] }, { op: replace, path: /rules/0/resourceNames, value: [n$((n + 1))] }]" >/dev/null || exit
  n=$((n + 1))
done
echo n$n"#;

/// Drops the packets of the open connections from nix8s to the API server, like a NAT that has forgotten them.
fn silence_connections_of_proxy(lab: &Lab) {
    let list = "ss -Htnop state established dport :6443 | awk '/nix8s/ && /keepalive/ { print $3 }' | cut -d : -f 2 | grep .";
    for port in eventually(lab, list).lines() {
        lab.host("cp1").sh(&format!(
            "iptables -I OUTPUT -d 10.80.0.1 -p tcp --sport 6443 --dport {port} --tcp-flags SYN NONE -j DROP"
        ));
    }
}

pub fn keep_what_is_written_during_hooks(lab: &Lab) {
    let configure = |hook: &str| {
        let ignored = "ignoreFields: [{ kind: ConfigMap, paths: [data.colour, data.gone] }, { kind: Role, paths: ['rules[0].resourceNames'] }, \
                       { kind: Service, paths: [spec.selector] }]";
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
        patch("configmap/shared", &format!("data: {{ colour: {colour}, gone: null }}"));
        patch("secret/shared", &format!("stringData: {{ pre-upgrade: {colour}, {hook}: {colour} }}"));
        patch("secret/random", &format!("stringData: {{ added: {colour} }}"));
        sh(lab, &format!("kubectl patch secret/random -n shared -p 'stringData: {{ password: {colour} }}'"));
        if phase == "Succeeded" {
            silence_connections_of_proxy(lab);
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
    let read_random = || {
        sh(lab, "kubectl get secret/random -n shared -o json | jq -r '.data | map(@base64d) | join(\",\")'")
    };
    write_chart(lab, "shared", 1, SHARED);
    configure("test");
    apply_with_code(lab, 0);

    write(lab, "count.sh", COUNT);
    let _counter = Server::start(lab, "bash -c 'bash ~/flake/count.sh >~/count 2>&1'");
    upgrade("pre-upgrade", "green", "Succeeded").succeeds();
    assert_eq!(read(), "green,pre-upgrade,,green");
    assert_eq!(read_random(), "green,green");
    sh(
        lab,
        "kubectl get service/promoted -n shared -o json | jq -e '.spec | .clusterIP and .healthCheckNodePort > 29999'",
    );
    upgrade("post-upgrade", "red", "Failed").exits_with(1);
    assert_eq!(read(), "red,pre-upgrade,red,red", "only the chart's own field is rolled back");
    assert_eq!(read_random(), "red,red");
    let count = eventually(lab, "touch ~/stop; grep . ~/count");
    let rule =
        "kubectl get role/shared -n shared -o jsonpath='{.rules[0].resourceNames[0]} {.rules[0].verbs[0]}'";
    assert_eq!(sh(lab, rule), format!("{count} pre-upgrade"));

    configure("test");
    apply_with_code(lab, 0);
    assert_eq!(read(), "red,test,red,red");
    assert_eq!(read_random(), "red,red");
    patch("secret/shared", "stringData: { pre-upgrade: rotated }");
    // Helm 3 does not share the rotated key, so only this drift makes nix8s look at the chart.
    sh(lab, "kubectl patch configmap/shared -n shared -p 'data: { hook: edited }'");
    // Without a rendering, nix8s knows neither the chart's CRDs nor its generated values.
    sh(lab, "mkdir ~/broken; ln -s /bin/false ~/broken/helm; ! PATH=~/broken:$PATH nix8s apply --yes");
    apply_with_code(lab, 0);
    assert_eq!(read(), "red,test,red,rotated");
    configure_charts(lab, &[], "");
    apply_with_code(lab, 0);
}
