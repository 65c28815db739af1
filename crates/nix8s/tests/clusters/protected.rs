//! A kubeadm cluster with the user's own CA and encrypted Secrets, whose second control plane comes from an external provisioner.

use nix8s_core::tool::kubeadm::ENCRYPTION_FILE;
use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::background::Apply;
use crate::real::apply;
use crate::real::edit;
use crate::real::eventually;
use crate::real::nix8s;
use crate::real::secrets;
use crate::real::set;
use crate::real::sh;
use crate::real::write;

/// What nix/distributions/kubeadm/configuration.nix adds to a real system.
const API_SERVER: &str = r#"{"apiServer":{"extraArgs":[{"name":"encryption-provider-config","value":"/var/lib/nix8s/encryption/config.json"}],"extraVolumes":[{"name":"nix8s-encryption","hostPath":"/var/lib/nix8s/encryption","mountPath":"/var/lib/nix8s/encryption","readOnly":true}],"#;

#[test]
#[ignore = "takes minutes: make test-features"]
fn kubeadm_uses_your_ca_and_encrypts_secrets_on_all_control_planes() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "cp2"]) else { return };
    let units =
        std::fs::read_to_string(lab.write_cluster(Distribution::Kubeadm, FIRST, &[]).join("kubeadm.txt"))
            .unwrap();
    write(&lab, "kubeadm.txt", &units.replace(r#"{"apiServer":{"#, API_SERVER));
    secrets(&lab);
    sh(
        &lab,
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=own-ca -days 3650 -keyout ~/ca.key -out ca.crt; nix8s secrets set ca-key <~/ca.key",
    );
    set(&lab, "pki", "{ caCert: ./ca.crt, caKey: '${secret:ca-key}' }");
    set(&lab, "secrets", "{ encryptionAtRest: true }");
    write(&lab, "power.sh", r#"echo "$1 $NODE $NIX8S_SETTINGS" >>~/calls"#);
    let external = "cp2: { provisioner: external, external: { run: [sh, power.sh], settings: { bmc: b2 } },";
    edit(&lab, |text| text.replace("cp2: {", external) + "policy: { remove: true }\n");
    let (cp1, cp2) = (lab.host("cp1"), lab.host("cp2"));
    cp2.power_off();

    let mut running = Apply::begin(&lab);
    assert_eq!(eventually(&lab, "grep . ~/calls"), r#"create prod-cp2 {"bmc":"b2"}"#);
    cp2.power_on();
    running.wait_for("no pod network is installed");
    apply(&lab, "flannel", nix8s_lab::FLANNEL);
    running.succeeds();

    sh(&lab, "curl --fail --cacert ca.crt https://10.80.0.12:6443/livez");
    sh(&lab, "kubectl --server=https://10.80.0.11:6443 create secret generic own --from-literal=key=hunter2");
    assert_eq!(
        sh(
            &lab,
            "kubectl --server=https://10.80.0.12:6443 get secret own --output='jsonpath={.data.key}' | base64 -d"
        ),
        "hunter2"
    );
    cp1.sh("grep -rq k8s:enc:secretbox /var/lib/etcd && ! grep -rq hunter2 /var/lib/etcd");

    nix8s(&lab, &["node", "delete", "cp2"], 0);
    nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(sh(&lab, "cut -d ' ' -f 1 ~/calls | xargs"), "create delete");
    assert_eq!(cp2.read(ENCRYPTION_FILE), None);
}
