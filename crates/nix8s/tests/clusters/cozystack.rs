//! Cozystack on kubeadm, up to the point where its images are pulled.
//!
//! They cannot be had, so the test does what the operator would: it defines the kinds, and installs a pod network.

use nix8s_lab::CHARTS;
use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::background::Apply;
use crate::real::WELL;
use crate::real::apply;
use crate::real::assert_plan_waits;
use crate::real::edit;
use crate::real::eventually;
use crate::real::list_steps;
use crate::real::nix8s;
use crate::real::secrets;
use crate::real::set;
use crate::real::sh;

const OPERATOR: &str = "deployment/cozystack-operator --namespace=cozy-system";

#[test]
#[ignore = "takes minutes: make test-features"]
fn cozystack_is_applied_upgraded_and_destroyed() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    lab.write_cluster(Distribution::Kubeadm, FIRST, &[]);
    secrets(&lab);
    set(
        &lab,
        "cozystack",
        "{ host: cozy.example.com, values: { publishing: { externalIPs: [10.80.0.12] } } }",
    );
    set(&lab, "metallb", "{ addresses: [10.80.0.200-10.80.0.209] }");
    set(&lab, "linstor", "{ storage: { type: zfsthin, copies: 1 } }");
    edit(&lab, |text| {
        text.replace("role: worker", "role: worker, extensions: { linstor: { disks: [/dev/disk/by-id/b] } }")
    });
    let mut running = Apply::begin(&lab);
    running.wait_for("install cozystack");
    lab.kubernetes()
        .wait_until("/api/v1/namespaces/cozy-system/pods", r#"any(.items[]; .spec.nodeName == "prod-w1")"#);

    sh(
        &lab,
        &format!(
            "kubectl create namespace cozy-metallb; grep -v '{{{{' {CHARTS}/metallb/charts/crds/templates/crds.yaml >~/kinds.yaml"
        ),
    );
    sh(
        &lab,
        "kubectl patch --local --filename ~/kinds.yaml --type=merge --patch='{\"spec\":{\"conversion\":null}}' --output=json | kubectl create --filename -",
    );
    apply(&lab, "derived", include_str!("cozystack.yaml"));
    apply(&lab, "flannel", nix8s_lab::FLANNEL);
    lab.kubernetes().wait_until("/api/v1/nodes", &format!("{WELL} | length == 2"));
    let get = |object: &str, path: &str| {
        eventually(&lab, &format!("kubectl get {object} --output='jsonpath={{{path}}}'"))
    };
    assert_eq!(
        get("package/cozystack.cozystack-platform", ".spec.components.platform.values.publishing"),
        r#"{"apiServerEndpoint":"https://10.80.0.5:6443","externalIPs":["10.80.0.12"],"host":"cozy.example.com"}"#
    );
    assert_eq!(
        get("ipaddresspool/default --namespace=cozy-metallb", ".spec.addresses[0]"),
        "10.80.0.200-10.80.0.209"
    );
    assert_eq!(
        get("linstorsatelliteconfiguration/prod-w1", ".spec.storagePools[0].source.hostDevices[0]"),
        "/dev/disk/by-id/b"
    );
    assert_eq!(get("storageclass/replicated", ".provisioner"), "linstor.csi.linbit.com");
    running.wait_for("the image ghcr.io/cozystack/cozystack/cozystack-operator:v1.6.2");
    running.gets_killed();

    an_upgrade_waits_for_all_releases(&lab);
    nix8s(&lab, &["destroy", "prod", "--confirm", "prod"], 0);
    assert_eq!(
        lab.host("cp1").sh(
            "ls -A /var/lib/etcd /etc/kubernetes/manifests 2>/dev/null | grep -c -E 'member|yaml' || true"
        ),
        "0"
    );
}

fn an_upgrade_waits_for_all_releases(lab: &Lab) {
    let release = |status: &str| {
        let conditions =
            format!(r#"[{{ type: Ready, status: "{status}", message: install retries exhausted }}]"#);
        let object = format!(
            "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {{ name: db }}\nstatus: {{ conditions: {conditions} }}\n"
        );
        apply(lab, "release", &object);
    };
    release("False");
    sh(lab, &format!("kubectl set env {OPERATOR} COZYSTACK_VERSION=v1.5.0"));
    assert_plan_waits(lab, "packages-are-not-ready");
    assert!(!list_steps(lab).contains(&"install-platform".to_owned()));
    release("True");
    assert_plan_waits(lab, "packages-are-not-ready");
    let ready = r#"{"status":{"conditions":[{"type":"Ready","status":"True"}]}}"#;
    sh(lab, &format!("kubectl patch package/cozystack.cozystack-platform --type=merge --patch='{ready}'"));
    let _running = Apply::begin(lab);
    eventually(lab, &format!("kubectl set env {OPERATOR} --list | grep VERSION=v1.6.2"));
}
