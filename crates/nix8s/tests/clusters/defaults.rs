//! A running cluster adopts the production defaults and the encryption of Secrets, and is restored from backups of before and after.

use nix8s_lab::Distribution;
use nix8s_lab::Lab;

use crate::availability::install_project;
use crate::availability::security::list_failed_checks;
use crate::availability::select_defaults;
use crate::real::Server;
use crate::real::assert_nothing_to_apply;
use crate::real::edit;
use crate::real::eventually;
use crate::real::json;
use crate::real::nix8s;
use crate::real::set;
use crate::real::sh;
use crate::recovery;

#[test]
#[ignore = "takes half an hour: make test-features"]
fn a_running_k3s_cluster_adopts_the_defaults() {
    adopt_defaults(Distribution::K3s);
}

#[test]
#[ignore = "takes half an hour: make test-features"]
fn a_running_kubeadm_cluster_adopts_the_defaults() {
    adopt_defaults(Distribution::Kubeadm);
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_rollback_does_not_undo_the_encryption_of_another_computer() {
    for distribution in [Distribution::K3s, Distribution::Kubeadm] {
        let Some(lab) = Lab::for_upgrades_or_skip(distribution, &["cp1"]) else { return };
        edit(&lab, |text| text.replace("kubernetes: { labels", "kubernetes: { taints: [], labels"));
        if !install_project(&lab, distribution) {
            return;
        }
        sh(&lab, "kubectl create secret generic word --from-literal=word=hunter2");
        sh(&lab, "cp -a ~/.local/state/nix8s/prod ~/unaware");
        set(&lab, "secrets", "{ encryptionAtRest: true }");
        nix8s(&lab, &["apply", "--yes"], 0);

        sh(&lab, "rm -r ~/.local/state/nix8s/prod && mv ~/unaware ~/.local/state/nix8s/prod");
        let refusal = nix8s(&lab, &["rollback", "--to", "1", "--yes"], 4);
        assert!(refusal.contains("N8S-0211") && refusal.contains("prod-cp1"), "{refusal}");
        assert_is_encrypted(&lab, distribution);
    }
}

fn adopt_defaults(distribution: Distribution) {
    let Some(lab) = Lab::for_upgrades_or_skip(distribution, &["cp1", "cp2", "cp3"]) else { return };
    edit(&lab, |text| text.replace("kubernetes: { labels", "kubernetes: { taints: [], labels"));
    if !install_project(&lab, distribution) {
        return;
    }
    recovery::deploy(&lab);
    let before = make_backup(&lab);
    assert!(count_plain_secrets(&lab, distribution) > 0);

    select_defaults(&lab);
    // Each API server in turn reads the Secret that the previous one has written.
    let write = "kubectl --server=https://10.80.0.$n:6443 --request-timeout=5s annotate --overwrite secret word at=$SECONDS";
    let writer = Server::start(
        &lab,
        &format!(
            "bash -c 'while true; do for n in 11 12 13; do {write}; sleep 3; done; done >~/writes 2>&1'"
        ),
    );
    println!("{}", nix8s(&lab, &["apply", "--yes"], 0));
    drop(writer);
    let writes = sh(&lab, "cat ~/writes");
    // While k3s starts, it answers with an empty error. A failed decryption has a message.
    let is_unreadable = |line: &str| line.contains("InternalError") && !line.contains(r#"("")"#);
    assert!(writes.contains("annotated") && !writes.lines().any(is_unreadable), "{writes}");
    assert_is_encrypted(&lab, distribution);
    assert_eq!(list_failed_checks(&lab, distribution), [""; 0]);
    eventually(
        &lab,
        "kubectl --namespace=kube-system wait deployment/coredns --for=jsonpath={.status.readyReplicas}=2",
    );
    let after = make_backup(&lab);

    set(&lab, "secrets", "");
    nix8s(&lab, &["restore", "prod", "--from", &after, "--confirm", "prod"], 4);
    select_defaults(&lab);
    for backup in [after, before] {
        for host in lab.hosts() {
            host.run(&["sh", "-c", &format!("{} /var/lib/nix8s/encryption", recovery::WIPE)]);
        }
        println!("{}", nix8s(&lab, &["restore", "prod", "--from", &backup, "--confirm", "prod"], 0));
        println!("{}", nix8s(&lab, &["apply", "--yes"], 0));
        assert_is_encrypted(&lab, distribution);
    }
}

fn make_backup(lab: &Lab) -> String {
    nix8s(lab, &["backup", "now"], 0);
    let listed = json(lab, &["backup", "list", "-o", "json"]);
    listed["backups"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|it| it["name"].as_str())
        .max()
        .unwrap()
        .to_owned()
}

fn assert_is_encrypted(lab: &Lab, distribution: Distribution) {
    assert_eq!(count_plain_secrets(lab, distribution), 0);
    for host in lab.hosts() {
        let read = format!(
            "kubectl --server=https://{}:6443 get secret word --output=jsonpath={{.data.word}}",
            host.address()
        );
        assert_eq!(sh(lab, &format!("{read} | base64 -d")), "hunter2");
    }
    assert_nothing_to_apply(lab);
}

/// Asks etcd itself.
fn count_plain_secrets(lab: &Lab, distribution: Distribution) -> usize {
    let (directory, ca, client) = match distribution {
        Distribution::Kubeadm => ("/etc/kubernetes/pki/etcd", "ca", "healthcheck-client"),
        Distribution::K3s | Distribution::K0s => {
            ("/var/lib/rancher/k3s/server/tls/etcd", "server-ca", "client")
        }
    };
    let stored = lab.host("cp1").sh(&format!(
        "cd {directory}; /run/current-system/sw/bin/etcdctl --cacert={ca}.crt --cert={client}.crt --key={client}.key \
         --endpoints=https://127.0.0.1:2379 get --prefix /registry/secrets/ --write-out=fields"
    ));
    assert!(stored.contains("/registry/secrets/default/word"));
    stored.lines().filter(|line| line.starts_with(r#""Value""#) && !line.contains("k8s:enc:")).count()
}
