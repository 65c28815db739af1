//! Takes the same charts through the same life with Helm and with nix8s, in two namespaces, and compares the objects after each step.

use nix8s_lab::Lab;

use super::apply_with_code;
use super::configure_charts;
use super::list_statuses;
use super::render_crd;
use super::write_chart;
use crate::real::sh;
use crate::real::write;

/// `.Release` and `.Capabilities`, and a field and an object that an upgrade removes.
const FACTS: &str = r#"
apiVersion: v1
kind: ConfigMap
metadata: { name: facts }
data:
  release: {{ omit .Release "Namespace" | toJson | quote }}
  cluster: "{{ .Capabilities.KubeVersion }} {{ .Capabilities.APIVersions.Has "example.com/v1/Rack" }}"
  {{ .Values.colour }}: |
    {{ "{{ not a template }}" }}
    ---
---
apiVersion: example.com/v1
kind: Rack
metadata: { name: "rack-{{ .Chart.Version }}" }
"#;

/// A password that `lookup` preserves, and a counter that shows each lookup.
const LOOKUP: &str = r#"
{{ $former := lookup "v1" "Secret" .Release.Namespace "lookup" }}
{{ if and .Release.IsUpgrade (not $former) }}{{ fail "the password is lost" }}{{ end }}
apiVersion: v1
kind: Secret
metadata: { name: lookup, annotations: { count: "{{ dig "metadata" "annotations" "count" "0" $former | add1 }}" } }
data: { random: {{ dig "data" "random" (randAlphaNum 20 | b64enc) $former }} }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: kept, annotations: { helm.sh/resource-policy: keep } }
"#;

/// Each event leaves a ConfigMap. The Job needs its own service account, and fails for the colour black.
const HOOKS: &str = r#"
apiVersion: v1
kind: ConfigMap
metadata: { name: "app-{{ .Values.colour }}" }
{{ range list "pre-install" "post-install" "pre-upgrade" "post-rollback" "pre-delete" "post-delete" "test" }}
---
apiVersion: v1
kind: ConfigMap
metadata: { name: {{ . }}, annotations: { helm.sh/hook: {{ . }} } }
data: { colour: {{ $.Values.colour }} }
{{ end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: check, annotations: { helm.sh/hook: post-upgrade, helm.sh/hook-weight: "-1" } }
---
apiVersion: batch/v1
kind: Job
metadata: { name: check, annotations: { helm.sh/hook: post-upgrade, helm.sh/hook-delete-policy: hook-succeeded } }
spec:
  backoffLimit: 0
  template:
    spec:
      serviceAccountName: check
      restartPolicy: Never
      containers: [{ name: check, image: "lab/web:1", command: [/bin/sh, -c, "[ {{ .Values.colour }} != black ]"] }]
"#;

const NAMES: [&str; 3] = ["facts", "lookup", "hooks"];

#[track_caller]
fn assert_same_objects(lab: &Lab) {
    const DUMP: &str = r#"
        kubectl get -n $space configmaps,secrets,serviceaccounts,jobs,racks -l 'owner!=helm' -o json |
          jq -cS '.items[] | [.kind, .metadata.name, .metadata.annotations, .metadata.labels["app.kubernetes.io/managed-by"], (.data | .random |= length)]' |
          sed "s/$space//g"
        helm list -n $space -o json | jq -c '.[] | del(.namespace, .updated)'"#;
    let [by_helm, by_nix8s] = ["by-helm", "by-nix8s"].map(|space| sh(lab, &format!("space={space}{DUMP}")));
    assert!(
        by_helm == by_nix8s && by_helm.contains("pre-install"),
        "with Helm:\n{by_helm}\nwith nix8s:\n{by_nix8s}"
    );
}

pub fn compare_life_of_charts(lab: &Lab) {
    for name in ["facts", "lookup"] {
        write(lab, &format!("{name}/crds/shared.yaml"), &render_crd("Rack"));
    }
    let mut passwords = Vec::new();
    for (version, colour, code) in [(1, "blue", 0), (1, "red", 0), (2, "red", 0), (2, "black", 1)] {
        NAMES
            .into_iter()
            .zip([FACTS, LOOKUP, HOOKS])
            .for_each(|(name, template)| write_chart(lab, name, version, template));
        configure_charts(lab, &NAMES, &format!("namespace: by-nix8s, values: {{ colour: {colour} }}"));
        apply_with_code(lab, code);
        if code == 0 && !sh(lab, "helm version --short").starts_with("v3.") {
            // A plan for unchanged charts does not start Helm. With Helm 3, custom resources are an exception.
            sh(
                lab,
                "mkdir -p ~/broken; ln -sf /bin/false ~/broken/helm; PATH=~/broken:$PATH nix8s plan --detailed-exitcode",
            );
        }
        for name in NAMES {
            let upgrade = format!(
                "helm upgrade --install {name} ./{name} -n by-helm --create-namespace --set colour={colour}"
            );
            sh(lab, &format!("{upgrade} || helm rollback {name} -n by-helm"));
        }
        assert_same_objects(lab);
        passwords.push(sh(lab, "kubectl get secret/lookup -n by-nix8s -o 'jsonpath={.data.random}'"));
    }
    assert!(passwords.iter().all(|password| *password == passwords[0]));
    assert_eq!(list_statuses(lab, "by-nix8s", "hooks"), "superseded superseded superseded failed deployed");
    assert_eq!(sh(lab, "helm get values hooks -n by-nix8s -o json"), r#"{"colour":"red"}"#);
    configure_charts(lab, &[], "");
    apply_with_code(lab, 0);
    sh(lab, &format!("helm uninstall {} -n by-helm", NAMES.join(" ")));
    assert_same_objects(lab);
}
