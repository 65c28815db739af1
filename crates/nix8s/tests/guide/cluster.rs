//! Five containers become three control planes and two workers. keepalived holds their virtual address.

use nix8s_lab::Lab;

use crate::guide::GATEWAY;
use crate::user::User;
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
fn five_machines_become_a_cluster_with_a_virtual_address() {
    let Some(lab) = Lab::with_installers_or_skip(&MEMBERS) else { return };
    let user = User::new(&lab);
    user.run(&format!("ip address add {GATEWAY}/24 dev eth0; ip address add 192.168.1.250/24 dev eth0"));
    let fingerprints: Vec<String> = (11..)
        .zip(MEMBERS)
        .map(|(host, name)| connect_host(&lab, name, &format!("192.168.1.{host}")))
        .collect();
    MEMBERS.iter().for_each(|name| announce_host(&lab, name));
    lab.host("cp2").sh(r#"sed -i 's/"fstype": null/"fstype": "ntfs"/' /etc/lab/disks.json"#);

    let output = user.follow_guide(&fingerprints);
    assert_eq!(ready_nodes(&output), MEMBERS.map(|member| format!("home-{member}")));
    assert!(user.run("nix8s apply").contains("nothing was done"));
    for host in lab.hosts() {
        assert_eq!(host.sh("systemctl list-units --failed --no-legend"), "", "{}", host.name());
    }

    user.run("nix8s kubeconfig --merge && kubectl config use-context home");
    let server = user.run("kubectl config view --minify --output 'jsonpath={.clusters[0].cluster.server}'");
    assert_eq!(server, format!("https://{VIP}:6443"));
    let [first] = find_holders(&lab)[..] else { panic!("holders: {:?}", find_holders(&lab)) };
    assert!(first.starts_with("cp"), "{first}");
    lab.host(first).sh("journalctl --unit=keepalived --grep='Entering MASTER STATE'");

    lab.host(first).disconnect();
    user.wait_until("kubectl --request-timeout=5s create configmap after-failover --dry-run=client -o json | kubectl --request-timeout=5s apply -f -");
    let [second] = find_holders(&lab)[..] else { panic!("holders: {:?}", find_holders(&lab)) };
    assert!(second.starts_with("cp") && second != first, "{first}, then {second}");
}
