//! Five containers become three control planes and two workers. keepalived or kube-vip holds their virtual address.

use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use nix8s_lab::NEXT;
use serde_json::Value;
use serde_json::json;

use crate::guide::GATEWAY;
use crate::user::User;
use crate::user::choose_kubeadm;
use crate::user::read_container_settings;
use crate::user::ready_nodes;

const MEMBERS: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

/// The address that `init` proposes for the API: the first candidate, 192.168.1.250, is taken in this test.
const VIP: &str = "192.168.1.249";

/// Connects a host to the guide's network, and returns its fingerprint.
fn connect_host(lab: &Lab, name: &str, ip: &str) -> String {
    lab.host(name).sh(&format!(
        "ip address flush dev eth0; ip link set eth0 down; ip link set eth0 name eno1 up; ip address add {ip}/24 dev eno1
        ip route add default via {GATEWAY}; rm -f /etc/resolv.conf; echo 'nameserver {GATEWAY}' > /etc/resolv.conf
        ssh-keygen -l -f /etc/ssh/ssh_host_ed25519_key.pub | cut -d ' ' -f 2"
    ))
}

/// Makes a host announce itself as the generic image does.
fn announce_host(lab: &Lab, name: &str) {
    let service = include_str!("../../../../nix/provisioners/installer.dnssd");
    lab.host(name).sh(&format!(
        "mkdir -p /etc/systemd/dnssd /etc/systemd/resolved.conf.d; echo '{service}' > /etc/systemd/dnssd/nix8s.dnssd
        printf '[Resolve]\\nMulticastDNS=yes\\n' > /etc/systemd/resolved.conf.d/nix8s.conf
        systemctl restart systemd-resolved; resolvectl mdns eno1 yes"
    ));
}

/// The hosts that have the virtual address.
fn find_holders(lab: &Lab) -> Vec<&'static str> {
    let show = format!("ip address show to {VIP}");
    MEMBERS.into_iter().filter(|name| !lab.host(name).sh(&show).is_empty()).collect()
}

#[test]
#[ignore = "takes minutes: make test-machine"]
fn five_machines_become_a_k3s_cluster_with_keepalived() {
    let Some(lab) = Lab::with_installers_or_skip(NEXT, &MEMBERS) else { return };
    let user = install_cluster(&lab, &json!({ "k3s": read_container_settings("k3s") }));
    let holder = move_address(&lab, &user);
    lab.host(holder).sh("journalctl --unit=keepalived --grep='Entering MASTER STATE'");
}

#[test]
#[ignore = "takes minutes: make test-machine"]
fn five_machines_become_a_kubeadm_cluster_with_kube_vip() {
    if nix8s_lab::find_kube_vip().is_none() {
        return nix8s_lab::report_skipped("NIX8S_KUBE_VIP names no directory with kube-vip");
    }
    let lab = Lab::with_installers_or_skip(FIRST, &MEMBERS);
    let Some(lab) = lab.filter(|lab| lab.provide_program_or_skip("helm")) else { return };
    let mut settings = choose_kubeadm();
    settings["kubeadm"] = read_container_settings("kubeadm");
    // `init` writes `mode: keepalived`. Without that key, kubeadm gets kube-vip.
    settings["ha"] = json!({ "vip": VIP });
    let user = install_cluster(&lab, &settings);
    let holder = move_address(&lab, &user);
    let lease =
        "kubectl --namespace kube-system get lease plndr-cp-lock --output 'jsonpath={.spec.holderIdentity}'";
    assert_eq!(user.run(lease), format!("home-{holder}"));
}

fn install_cluster<'lab>(lab: &'lab Lab, settings: &Value) -> User<'lab> {
    let user = User::new(lab);
    user.run(&format!("ip address add {GATEWAY}/24 dev eth0; ip address add 192.168.1.250/24 dev eth0"));
    let fingerprints: Vec<String> = (11..)
        .zip(MEMBERS)
        .map(|(host, name)| connect_host(lab, name, &format!("192.168.1.{host}")))
        .collect();
    MEMBERS.iter().for_each(|name| announce_host(lab, name));
    lab.host("cp2").sh(r#"sed -i 's/"fstype": null/"fstype": "ntfs"/' /etc/lab/disks.json"#);

    user.become_ordinary();
    let output = user.follow_guide(&fingerprints, settings);
    assert_eq!(ready_nodes(&output), MEMBERS.map(|member| format!("home-{member}")));
    user.run("nix8s apply -o json | tail -n 1 | jq --exit-status '.done == 0'");
    for host in lab.hosts() {
        assert_eq!(host.sh("systemctl list-units --failed --no-legend"), "", "{}", host.name());
    }
    // A program that NixOS does not have must be missing.
    assert_eq!(user.try_run("nix8s ssh home-w1 -- 'command -v openssl || test -e /bin/bash'").1, 1);
    user
}

/// Cuts off the control plane that has the virtual address, and returns the control plane that takes the address over.
fn move_address(lab: &Lab, user: &User<'_>) -> &'static str {
    user.run("nix8s kubeconfig --merge && kubectl config use-context home");
    let server = user.run("kubectl config view --minify --output 'jsonpath={.clusters[0].cluster.server}'");
    assert_eq!(server, format!("https://{VIP}:6443"));
    let [first] = find_holders(lab)[..] else { panic!("holders: {:?}", find_holders(lab)) };
    assert!(first.starts_with("cp"), "{first}");

    lab.host(first).disconnect();
    user.wait_until("kubectl --request-timeout=5s create configmap after-failover --dry-run=client -o json | kubectl --request-timeout=5s apply -f -");
    // kube-vip gives the address up when its Lease expires, which may be after another machine has taken the Lease.
    lab.host(first)
        .sh(&format!("timeout 60 sh -c 'while ip address show to {VIP} | grep -q .; do sleep 0.2; done'"));
    let [second] = find_holders(lab)[..] else { panic!("holders: {:?}", find_holders(lab)) };
    assert!(second.starts_with("cp") && second != first, "{first}, then {second}");
    second
}
