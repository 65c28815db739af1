//! A cluster moves to another network, as docs/guides/renumber.md describes. The operator's computer has lost the old network.

use nix8s_lab::Distribution;
use nix8s_lab::Lab;

use crate::availability::install_new_project;
use crate::real::assert_nothing_to_apply;
use crate::real::edit;
use crate::real::eventually;
use crate::real::json;
use crate::real::nix8s;
use crate::real::pods_reach_each_other;
use crate::real::sh;
use crate::recovery;

#[test]
#[ignore = "takes a quarter of an hour: make test-features"]
fn five_machines_with_k3s() {
    move_cluster(Distribution::K3s, &["cp1", "cp2", "cp3", "w1", "w2"]);
}

#[test]
#[ignore = "takes ten minutes: make test-features"]
fn an_only_control_plane_with_kubeadm() {
    move_cluster(Distribution::Kubeadm, &["cp1", "w1"]);
}

#[test]
#[ignore = "takes ten minutes: make test-features"]
fn an_only_control_plane_with_k3s() {
    move_cluster(Distribution::K3s, &["cp1", "w1"]);
}

fn move_cluster(distribution: Distribution, names: &[&str]) {
    let Some(lab) = Lab::for_upgrades_or_skip(distribution, names) else { return };
    if !install_new_project(&lab, distribution) {
        return;
    }
    recovery::deploy(&lab);
    let volume = "/var/lib/rancher/k3s/storage/volume";
    lab.host("w1").sh(&format!("mkdir -p {volume}"));

    let renumber = |text: &str| text.replace("10.80.0.", "10.81.0.");
    sh(
        &lab,
        "read -r _ link _ old _ < <(ip -oneline address show to 10.80.0.0/24); ip address add ${old/10.80/10.81} dev $link; ip address delete $old dev $link",
    );
    for host in lab.hosts() {
        host.sh(&format!("ip address add {}/24 dev eth0", renumber(host.address())));
    }
    edit(&lab, |text| renumber(&text));
    let waits = json(&lab, &["plan", "-o", "json"])["plans"][0]["waits"].to_string();
    assert!(waits.contains("--renumber"), "{waits}");

    nix8s(&lab, &["backup", "now"], 0);
    // A container keeps its addresses through a reboot.
    for host in lab.hosts() {
        host.sh("ip address flush dev eth0 to 10.80.0.0/24");
    }
    println!(
        "{}",
        nix8s(&lab, &["restore", "prod", "--from", "newest", "--renumber", "--confirm", "prod"], 0)
    );
    println!("{}", nix8s(&lab, &["apply", "--yes"], 0));
    assert_nothing_to_apply(&lab);
    recovery::runs(&lab);
    pods_reach_each_other(&lab, names.len());
    eventually(
        &lab,
        "kubectl exec deployment/web -- sh -c 'nslookup -type=a kubernetes.default.svc.cluster.local'",
    );
    lab.host("w1").sh(&format!("test -d {volume}"));
    assert!(lab.hosts().all(|host| !host.sh("ip address").contains("10.80.0.")));
}
