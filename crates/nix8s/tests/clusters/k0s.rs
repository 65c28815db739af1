//! Real k0s: from installers to a cluster, and its later life. `NIX8S_K0S` names the directory of the program.

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

use crate::authorities::ROTATE;
use crate::real::command;
use crate::real::eventually;
use crate::real::install;
use crate::real::is_well;
use crate::real::nix8s;
use crate::recovery::comes_back_from_a_backup;
use crate::recovery::comes_back_from_one_member;

/// A lab with k0s; `None` if there is no program.
fn with_k0s(hosts: &[&str]) -> Option<Lab> {
    if nix8s_lab::find_k0s().is_none() {
        nix8s_lab::report_skipped("NIX8S_K0S names no directory with k0s (development/lab.md)");
        return None;
    }
    let lab = Lab::with_kubernetes_or_skip(&[FIRST], hosts)?;
    lab.write_cluster(Distribution::K0s, FIRST, &[]);
    Some(lab)
}

/// The check needs `kubectl exec`, and k0s approves the serving certificate of only one kubelet every ten seconds
/// (k0s, pkg/component/controller/csrapprover.go).
#[track_caller]
fn assert_pods_reach_each_other(lab: &Lab, nodes: &[&str]) {
    for node in nodes {
        eventually(lab, &format!("kubectl get --raw /api/v1/nodes/{node}/proxy/healthz"));
    }
    crate::real::pods_reach_each_other(lab, nodes.len());
}

#[test]
#[ignore = "needs k0s: development/lab.md"]
fn three_control_planes_and_a_worker_of_k0s() {
    let Some(lab) = with_k0s(&["cp1", "cp2", "cp3", "w1"]) else { return };
    install(&lab, Distribution::K0s);
    let nodes = ["prod-cp1", "prod-cp2", "prod-cp3", "prod-w1"];
    is_well(&lab, &nodes, &Distribution::K0s.node_version(FIRST));
    assert_pods_reach_each_other(&lab, &nodes);
    comes_back_from_a_backup(&lab, &nodes, Distribution::K0s);
    comes_back_from_one_member(&lab, &nodes, Distribution::K0s);
}

/// k0s does not replace the expired certificate of a kubelet by itself.
#[test]
#[ignore = "needs k0s: development/lab.md"]
fn machines_of_k0s_that_were_switched_off_for_a_year_come_back() {
    const EXPIRED: &str = r#"set -eu; cd /var/lib/k0s/pki
        openssl req -new -newkey rsa:2048 -nodes -keyout /tmp/key -subj "/O=system:nodes/CN=system:node:$1" |
          openssl x509 -req -CA ca.crt -CAkey ca.key -days 0
        cat /tmp/key"#;
    let Some(lab) = with_k0s(&["cp1", "w1"]) else { return };
    install(&lab, Distribution::K0s);
    for host in lab.hosts() {
        let made = lab.host("cp1").run(&["sh", "-c", EXPIRED, "sh", &format!("prod-{}", host.name())]);
        assert_eq!(made.code, 0, "{}", made.stderr);
        let take = "systemctl stop k0s; printf %s \"$1\" > /var/lib/kubelet/pki/kubelet-client-current.pem";
        assert_eq!(host.run(&["sh", "-c", take, "sh", &made.stdout]).code, 0);
    }
    lab.hosts().for_each(|host| host.reboot());
    let output = nix8s(&lab, &["apply", "--yes"], 0);
    assert_eq!(output.matches("renewed the expired kubelet certificate").count(), 2, "{output}");
    is_well(&lab, &["prod-cp1", "prod-w1"], &Distribution::K0s.node_version(FIRST));
}

#[test]
#[ignore = "needs k0s: development/lab.md"]
fn no_machine_is_left_behind_when_authorities_of_k0s_are_replaced() {
    const NODES: [&str; 4] = ["prod-cp1", "prod-cp2", "prod-cp3", "prod-w1"];
    let Some(lab) = with_k0s(&["cp1", "cp2", "cp3", "w1"]) else { return };
    install(&lab, Distribution::K0s);
    let former = lab.host("cp1").sh("cat /var/lib/k0s/pki/ca.crt");
    // The outage of the API needs an approval.
    nix8s(&lab, &["certs", "rotate", "prod"], 4);

    // nix8s is killed when the first control plane has the new ones.
    let mut interrupted = command(&lab, &ROTATE).spawn().unwrap();
    while lab.host("cp1").sh("cat /var/lib/k0s/pki/ca.crt") == former {
        assert_eq!(interrupted.try_wait().unwrap(), None);
    }
    interrupted.kill().unwrap();
    interrupted.wait().unwrap();
    let new = lab.host("cp1").sh("cat /var/lib/k0s/pki/ca.crt");
    println!("{}", nix8s(&lab, &ROTATE, 0));
    is_well(&lab, &NODES, &Distribution::K0s.node_version(FIRST));
    assert_eq!(lab.host("cp3").sh("cat /var/lib/k0s/pki/ca.crt"), new);
    assert_pods_reach_each_other(&lab, &NODES);
    assert!(nix8s(&lab, &["certs", "rotate", "prod", "--finish"], 0).contains("nothing to finish"));
}
