//! Definitions: examples of the older operators are taken, hostile values are not.

use nix8s_lab::Lab;

use crate::Management;

#[test]
fn resources_of_the_older_operators_are_taken_and_hostile_ones_refused() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    for examples in [
        include_str!("../../../nix8s-core/tests/operator/nico.yaml"),
        include_str!("../../../nix8s-core/tests/operator/nio.yaml"),
    ] {
        management.apply(examples).unwrap();
    }
    let columns = |kind| management.kubectl(&["get", kind]).unwrap().lines().next().unwrap().to_owned();
    let words = |line: String| {
        line.split("  ").filter(|w| !w.trim().is_empty()).map(|w| w.trim().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(
        words(columns("kcluster")),
        ["NAME", "PHASE", "CONTROL PLANE", "DATA PLANE", "KUBECONFIG", "AGE"]
    );
    assert_eq!(
        words(columns("mach")),
        ["NAME", "HOSTNAME", "IP ADDRESS", "DISCOVERABLE", "HAS CONFIG", "APPLIED CONFIG", "AGE"]
    );

    let of = |kind: &str, group: &str, spec: &str| {
        format!(
            "{{ apiVersion: {group}.homystack.com/v1alpha1, kind: {kind}, metadata: {{ name: x }}, spec: {spec} }}"
        )
    };
    let refused = [
        ("KubernetesCluster", "nico", "{}", "controlPlane needs"),
        ("Machine", "nio", "{ hostname: \"a;reboot\" }", "spec.hostname"),
        ("Machine", "nio", "{ hostname: \"-oProxyCommand=x\" }", "spec.hostname"),
        ("Machine", "nio", "{ ipAddress: \"$(id)\" }", "spec.ipAddress"),
        ("Machine", "nio", "{ hostname: a, sshUser: \"a b\" }", "spec.sshUser"),
        ("Machine", "nio", "{ sshUser: root }", "either hostname or ipAddress is needed"),
        (
            "NixosConfiguration",
            "nio",
            "{ machineRef: { name: a }, gitRepo: \"--upload-pack=x\" }",
            "spec.gitRepo",
        ),
        ("NixosConfiguration", "nio", "{ machineRef: { name: a }, flake: \"#a;b\" }", "spec.flake"),
        (
            "NixosConfiguration",
            "nio",
            "{ machineRef: { name: a }, additionalFiles: [{ path: a/../../b, valueType: Inline, inline: x }] }",
            "inside the repository",
        ),
        ("KubernetesCluster", "nico", "{ controlPlane: { count: 0 } }", "spec.controlPlane.count"),
        (
            "KubernetesCluster",
            "nico",
            "{ controlPlane: { machines: [a] }, dataPlane: { machines: [a] } }",
            "both a control plane and a worker",
        ),
    ];
    for (kind, group, spec, field) in refused {
        let error = management.apply(&of(kind, group, spec)).unwrap_err();
        assert!(error.contains(field), "{kind} {spec}: {error}");
    }
}

#[test]
fn finalizers_of_others_are_not_lost() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    let Some(management) = Management::install(&lab) else { return };
    let machine = "{ apiVersion: nio.homystack.com/v1alpha1, kind: Machine, metadata: { name: m1 }, spec: { hostname: m1 } }";
    management.apply(machine).unwrap();
    // As `Resources::set_finalizers` does it.
    let set = |before: &str, after: &str| {
        let patch = format!(
            r#"[{{"op":"test","path":"/metadata/finalizers","value":{before}}},
                {{"op":"add","path":"/metadata/finalizers","value":{after}}}]"#
        );
        management.kubectl(&["patch", "machine", "m1", "--type=json", "--patch", &patch, "-v=6"])
    };
    set("null", r#"["a.example.com/a"]"#).unwrap();
    let refused = set("null", r#"["nix8s.io/own"]"#).unwrap_err();
    assert!(refused.contains("422"), "{refused}");
    set(r#"["a.example.com/a"]"#, "[]").unwrap();
    set("null", r#"["nix8s.io/own"]"#).unwrap();
    assert_eq!(management.field("machine/m1", ".metadata.finalizers[*]"), "nix8s.io/own");
    set(r#"["nix8s.io/own"]"#, "[]").unwrap();
}

#[test]
fn helm_takes_over_definitions_and_its_uninstallation_deletes_no_machines() {
    let Some(lab) = Lab::start_or_skip(&[]) else { return };
    if !lab.provide_program_or_skip("helm") {
        return;
    }
    let Some(management) = Management::install(&lab) else { return };
    let left = management.script(
        r#"kubectl delete --namespace=nix8s-system deployment/nix8s-operator >&2
        echo '{ apiVersion: nio.homystack.com/v1alpha1, kind: Machine, metadata: { name: m1 }, spec: { hostname: m1 } }' |
            sed '1i ---' | kubectl apply --filename - >&2
        nix8s operator chart chart
        helm install nix8s ./chart --namespace nix8s-system --create-namespace --take-ownership >&2
        may() { kubectl auth can-i --as=system:serviceaccount:nix8s-system:nix8s-operator "$@" || true; }
        kubectl create namespace edge >&2
        helm upgrade nix8s ./chart --namespace nix8s-system --set 'watch={edge}' >&2
        may get secrets --namespace=edge; may list secrets --namespace=edge; may get secrets --namespace=default
        helm uninstall nix8s --namespace nix8s-system >&2
        kubectl get machines,deployments --all-namespaces --output=name"#,
    );
    assert_eq!(left, "yes\nno\nno\nmachine.nio.homystack.com/m1\n");
}
