//! The life of a chart on a real cluster, for `addons.rs`.
//!
//! Its pods are ready once the test has let their colour pass, so that a run is still at work when it is killed.

use nix8s_lab::Lab;

use crate::background::Apply;
use crate::real::edit;
use crate::real::eventually;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;
use crate::real::write;

/// A shop that serves its colour. Its hook adds the colour to a file in a volume.
const TEMPLATES: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: { name: shop }
spec:
  replicas: 1
  selector: { matchLabels: { app: shop } }
  template:
    metadata: { labels: { app: shop } }
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{ name: passed, hostPath: { path: /run/passed, type: DirectoryOrCreate } }]
      containers:
        - name: web
          image: lab/web:1
          command: [/bin/sh, -c, "[ {{ .Values.colour }} != black ] || exit 3; echo {{ .Values.colour }} >/colour; httpd -f -h /"]
          volumeMounts: [{ name: passed, mountPath: /passed }]
          readinessProbe: { httpGet: { port: 80, path: "/passed/{{ .Values.colour }}" }, periodSeconds: 1 }
---
apiVersion: v1
kind: Service
metadata: { name: shop }
spec: { type: LoadBalancer, selector: { app: shop }, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Secret
metadata: { name: shop }
stringData: { generated: {{ randAlphaNum 20 | quote }}, token: {{ .Values.token }} }
---
apiVersion: example.com/v1
kind: Shelf
metadata: { name: first }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: log, annotations: { helm.sh/hook: pre-install } }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: migrate, annotations: { helm.sh/hook: "pre-install,pre-upgrade" } }
spec:
  template:
    spec:
      restartPolicy: Never
      volumes: [{ name: log, persistentVolumeClaim: { claimName: log } }]
      containers:
        - name: migrate
          image: lab/web:1
          command: [/bin/sh, -c, "echo {{ .Values.migration }} >>/log/migrations"]
          volumeMounts: [{ name: log, mountPath: /log }]
"#;

/// An autoscaler that needs no metrics to ask for a second pod.
const AUTOSCALER: &str = "{ apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: { name: shop }, \
    spec: { scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: shop }, minReplicas: 2, maxReplicas: 3 } }";

const TOKEN: &str = "secret-of-the-shop";
const REPOSITORIES: &str = r#"repos: { metallb: "http://127.0.0.1:8879" }"#;
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/shop/deployments/shop";

fn definition(lab: &Lab, short_name: &str) {
    let names = format!("{{ kind: Shelf, plural: shelves, shortNames: [{short_name}] }}");
    let version = "{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }";
    let text = format!(
        "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nmetadata: {{ name: shelves.example.com }}\n\
         spec: {{ group: example.com, scope: Namespaced, names: {names}, versions: [{version}] }}\n"
    );
    write(lab, "shop/crds/shelf.yaml", &text);
}

fn configure(lab: &Lab, values: &str, timeout: &str) {
    let shop = format!(
        "chart: ./shop, namespace: shop, createNamespace: true, valuesFile: ./values.age, values: {{ {values} }}, timeout: {timeout}"
    );
    set(lab, "helm", &format!("{{ {REPOSITORIES}, charts: {{ shop: {{ {shop} }} }} }}"));
}

fn let_pass(lab: &Lab, colour: &str) {
    for host in lab.hosts() {
        host.sh(&format!("mkdir -p /run/passed; touch /run/passed/{colour}"));
    }
}

fn get(lab: &Lab, object: &str, path: &str) -> String {
    sh(lab, &format!("kubectl get --namespace=shop {object} --output='jsonpath={{{path}}}'"))
}

/// What the hooks have written. Helm runs a hook in each upgrade, so repetitions are left out.
fn migrations(lab: &Lab) -> String {
    lab.hosts()
        .map(|host| host.run(&["sh", "-c", "cat /opt/disk/volumes/*/migrations | uniq"]).stdout)
        .collect()
}

/// Kills a run once a pod has this colour, and lets the next one finish.
#[track_caller]
fn is_killed_and_continues(lab: &Lab, colour: &str) {
    let running = Apply::begin(lab);
    let has_colour = format!(r#".spec.template.spec.containers[0].command[2] | contains("echo {colour}")"#);
    lab.kubernetes().wait_until(DEPLOYMENT, &has_colour);
    running.gets_killed();
    let_pass(lab, colour);
    Apply::begin(lab).succeeds();
}

pub fn is_installed(lab: &Lab) {
    write(lab, "shop/Chart.yaml", "apiVersion: v2\nname: shop\nversion: 1.0.0\n");
    write(lab, "shop/templates/all.yaml", TEMPLATES);
    definition(lab, "old");
    let identity =
        sh(lab, "grep --no-filename --only-matching --recursive 'age1[a-z0-9]*' ~/.config | head -n 1");
    let recipient: age::x25519::Recipient = identity.parse().unwrap();
    write(
        lab,
        "values.age",
        &age::encrypt_and_armor(&recipient, format!("token: {TOKEN}").as_bytes()).unwrap(),
    );
    configure(lab, "colour: blue, migration: one", "10m");

    // The first kill is in the installation of MetalLB, or after it: the shop cannot become ready yet.
    let running = Apply::begin(lab);
    lab.kubernetes().wait_until("/apis/apps/v1/namespaces/metallb-system/daemonsets", ".items | length > 0");
    running.gets_killed();
    is_killed_and_continues(lab, "blue");
    assert_eq!(migrations(lab), "one\n");
    assert_eq!(
        sh(
            lab,
            "kubectl get secret/shop --namespace=shop --output='jsonpath={.data.token}' | base64 --decode"
        ),
        TOKEN
    );
    assert_eq!(sh(lab, &format!("grep --recursive --files-with-matches {TOKEN} ~ /nix/store || true")), "");
}

/// Returns the name of the volume.
pub fn is_changed(lab: &Lab) -> String {
    write(lab, "scaling/kustomization.yaml", "namespace: shop\nresources: [autoscaler.yaml]\n");
    write(lab, "scaling/autoscaler.yaml", &format!("---\n{AUTOSCALER}"));
    set(lab, "manifests", "{ resources: { scaling: { kustomize: ./scaling } } }");
    Apply::begin(lab).succeeds();
    lab.kubernetes().wait_until(DEPLOYMENT, ".spec.replicas == 2");

    let generated = get(lab, "secret/shop", ".data.generated");
    definition(lab, "new");
    configure(lab, "colour: red, migration: two", "10m");
    let plan = nix8s(lab, &["plan"], 0);
    assert!(
        plan.contains("changed Deployment shop/shop") && plan.contains("containers[web].readinessProbe"),
        "{plan}"
    );
    assert!(!plan.contains("/passed/red"), "any value may be from the encrypted file: {plan}");
    assert!(!plan.contains("replicas") && !plan.contains("Secret"), "{plan}");
    is_killed_and_continues(lab, "red");
    assert_eq!(migrations(lab), "one\ntwo\n");
    assert_eq!(get(lab, "deployment/shop", ".spec.replicas"), "2");
    assert_eq!(get(lab, "secret/shop", ".data.generated"), generated);
    assert_eq!(get(lab, "crd/shelves.example.com", ".spec.names.shortNames[0]"), "new");
    get(lab, "pvc/log", ".spec.volumeName")
}

pub fn is_broken_and_rolled_back(lab: &Lab) {
    configure(lab, "colour: black, migration: two", "10m");
    let running = Apply::begin(lab);
    let has_failed = "any(.items[].status.containerStatuses[]?; .lastState.terminated.exitCode == 3)";
    lab.kubernetes().wait_until("/api/v1/namespaces/shop/pods", has_failed);
    running.gets_killed();
    configure(lab, "colour: black, migration: two", "1s");
    let output = nix8s(lab, &["apply", "--yes"], 1);
    assert!(
        output.contains("its container web exits with code 3")
            && output.contains("The release was rolled back"),
        "{output}"
    );
    assert!(get(lab, "deployment/shop", ".spec.template.spec.containers[0].command").contains("echo red"));
    nix8s(lab, &["node", "retry", "prod-cp1"], 0);
    let plan = nix8s(lab, &["plan"], 0);
    assert!(plan.contains("changed Deployment shop/shop"), "it is still not as configured: {plan}");
    configure(lab, "colour: red, migration: two", "10m");
    Apply::begin(lab).succeeds();
}

pub fn returns_when_it_is_deleted(lab: &Lab) {
    for host in lab.hosts() {
        host.sh("rm /run/passed/red");
    }
    sh(lab, "kubectl delete deployment/shop --namespace=shop");
    is_killed_and_continues(lab, "red");
    assert_eq!(migrations(lab), "one\ntwo\n");
}

pub fn is_removed(lab: &Lab, volume: &str) {
    let finalizers = |list: &str| {
        sh(
            lab,
            &format!(
                r#"kubectl patch shelf/first --namespace=shop --type=merge --patch='{{"metadata":{{"finalizers":{list}}}}}'"#
            ),
        )
    };
    finalizers(r#"["example.com/empty-it"]"#);
    edit(lab, |text| text + "policy: { remove: true }\n");
    set(lab, "manifests", "");
    set(lab, "helm", &format!("{{ {REPOSITORIES} }}"));
    let running = Apply::begin(lab);
    lab.kubernetes()
        .wait_until("/apis/example.com/v1/namespaces/shop/shelves/first", ".metadata.deletionTimestamp");
    running.gets_killed();
    assert_eq!(
        get(lab, "deployment/shop", ".metadata.name"),
        "shop",
        "it may have to clean up after the shelf"
    );
    finalizers("null");
    Apply::begin(lab).succeeds();
    eventually(
        lab,
        r#"[ -z "$(kubectl get --namespace=shop --output=name deployments,services,shelves,hpa)" ]"#,
    );
    assert_eq!(get(lab, "secrets", ".items[*].metadata.name"), "shop", "the volume may need the Secret");
    assert_eq!(get(lab, "pvc/log", ".spec.volumeName"), volume);
    assert_eq!(migrations(lab), "one\ntwo\n");
}
