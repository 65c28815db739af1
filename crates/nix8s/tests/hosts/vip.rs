//! The virtual address of the API, held by real keepalived and HAProxy with the units and files of nix8s. A small TLS server that
//! answers with its host's name takes the place of each API server.

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::state::membership;
use nix8s_core::tool::on_node::MEMBERSHIP_FILE;
use nix8s_lab::Host;
use nix8s_lab::Lab;
use nix8s_lab::VipMode;

use crate::place::done;

const VIP: &str = "10.80.0.5";
const NODE: &str = "/opt/nix8s-node";

/// The directory with the certificates of k3s. One certificate serves as the authority, the server and the client.
const TLS: &str = "/var/lib/rancher/k3s/server/tls";

/// Starts the hosts, and gives them certificates and the cluster's token.
fn start(mode: VipMode, names: &[&str]) -> Option<Lab> {
    let lab = Lab::with_vip_or_skip(mode, names)?;
    let pem = done(
        &lab,
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=kubernetes -keyout key -out crt 2> /dev/null; cat key crt | tee api.pem",
    );
    for host in lab.hosts() {
        host.copy_executable(env!("CARGO_BIN_EXE_nix8s-node").as_ref(), NODE);
        host.sh(&format!(
            r#"mkdir -p {TLS}; cd {TLS}; echo '{pem}' | tee server-ca.crt client-admin.crt > client-admin.key
            printf '%s\n' 'sed -n "/^\r$/q"' 'printf "HTTP/1.0 200 OK\r\nContent-Length: 3\r\n\r\n{}"' > /opt/answer
            echo token > /var/lib/nix8s/secrets/token"#,
            host.name()
        ));
    }
    Some(lab)
}

/// Gives these hosts the membership data that nix8s writes for a cluster of them.
fn write_membership(lab: &Lab, names: &[&str]) {
    let member = |name: &&str| {
        format!(
            "{name}: {{ role: control-plane, ip: {}, install: {{ disk: /dev/sda }} }}",
            lab.host(name).address()
        )
    };
    let members: Vec<String> = names.iter().map(member).collect();
    let text = format!(
        "clusters: {{ prod: {{ version: '1.35', provisioner: nixos-anywhere, ha: {{ vip: {VIP} }}, members: {{ {} }} }} }}",
        members.join(", ")
    );
    let loaded = load(&[Source {
        name: "nix8s.yaml".to_owned(),
        at: DocumentPart::Document,
        bytes: text.into_bytes(),
    }]);
    let content =
        membership::render_membership(loaded.fleet.unwrap().clusters.values().next().unwrap(), None).content;
    for name in names {
        lab.host(name).sh(&format!("echo '{content}' | {NODE} on-node write {MEMBERSHIP_FILE}"));
    }
}

fn start_api(host: Host<'_>) {
    host.sh(&format!(
        "systemd-run --quiet --collect --unit=api --setenv=PATH=/usr/bin socat \
         OPENSSL-LISTEN:6443,fork,reuseaddr,cert={TLS}/server-ca.crt,cafile={TLS}/server-ca.crt 'EXEC:/bin/sh /opt/answer'"
    ));
}

/// Repeats a script on a host until it succeeds.
#[track_caller]
fn wait_until(host: Host<'_>, script: &str) {
    let repeated = format!("until {script}; do sleep 0.2; done");
    let ran = host.run(&["timeout", "120", "sh", "-c", &repeated]);
    let log = || host.sh("journalctl --lines=40 --output=cat");
    assert_eq!(ran.code, 0, "on {}: {script}\n{}", host.name(), log());
}

/// Waits until keepalived has logged these words so many times.
#[track_caller]
fn wait_for_log(host: Host<'_>, words: &str, times: usize) {
    wait_until(
        host,
        &format!("[ $(journalctl --unit=keepalived --output=cat | grep -c '{words}') -ge {times} ]"),
    );
}

/// Waits until a host has received six more advertisements from the holder. keepalived takes the address over after the time of four.
#[track_caller]
fn wait_for_advertisements(host: Host<'_>, holder: Host<'_>) {
    host.sh(&format!(
        "nft 'flush ruleset; table ip count {{ chain input {{ type filter hook input priority 0; ip saddr {} ip protocol 112 counter; }}; }}'",
        holder.address()
    ));
    wait_until(host, "nft list ruleset | grep -Eq 'packets ([6-9]|[0-9]{2})'");
}

fn find_holders(lab: &Lab) -> Vec<String> {
    let holders = lab.hosts().filter(|host| !host.sh(&format!("ip address show to {VIP}")).is_empty());
    holders.map(|host| host.name().to_owned()).collect()
}

/// Sends requests to the virtual address until the API server of this host answers.
#[track_caller]
fn wait_for_answer(lab: &Lab, mode: VipMode, name: &str) {
    let curl = format!(
        "curl --silent --max-time 2 --cacert api.pem --cert api.pem --connect-to ::{VIP}:{} https://kubernetes/",
        mode.port()
    );
    done(lab, &format!("until [ \"$({curl})\" = {name} ]; do [ $SECONDS -lt 120 ]; sleep 0.2; done"));
}

#[test]
fn the_address_follows_a_working_api_and_does_not_move_back() {
    let mode = VipMode::Keepalived;
    let Some(lab) = start(mode, &["cp1", "cp2", "cp3"]) else { return };
    let [cp1, cp2, cp3] = ["cp1", "cp2", "cp3"].map(|name| lab.host(name));
    write_membership(&lab, &["cp1", "cp2"]);
    for host in [cp1, cp2] {
        wait_for_log(host, "nix8s_api) failed", 1);
    }
    assert_eq!(find_holders(&lab), [""; 0]);

    start_api(cp1);
    wait_for_answer(&lab, mode, "cp1");
    start_api(cp2);
    cp1.sh("systemctl stop api");
    wait_for_answer(&lab, mode, "cp2");
    wait_until(cp1, &format!("[ -z \"$(ip address show to {VIP})\" ]"));
    assert_eq!(find_holders(&lab), ["cp2"]);

    // cp1 has the higher priority. The holder sends advertisements to the new member cp3 only if it has read the new membership data.
    let process = cp2.read("/run/keepalived.pid");
    start_api(cp1);
    start_api(cp3);
    write_membership(&lab, &["cp1", "cp2", "cp3"]);
    wait_for_log(cp1, "nix8s_api) succeeded", 2);
    wait_for_log(cp3, "nix8s_api) succeeded", 1);
    wait_for_advertisements(cp1, cp2);
    wait_for_advertisements(cp3, cp2);
    assert_eq!(find_holders(&lab), ["cp2"]);
    assert_eq!(cp2.read("/run/keepalived.pid"), process, "keepalived was restarted instead of reloaded");

    cp1.sh("systemctl stop api");
    cp2.disconnect();
    wait_for_answer(&lab, mode, "cp3");
}

#[test]
fn clients_find_the_remaining_holder_after_a_split() {
    let mode = VipMode::Keepalived;
    let Some(lab) = start(mode, &["cp1", "cp2"]) else { return };
    let [cp1, cp2] = ["cp1", "cp2"].map(|name| lab.host(name));
    write_membership(&lab, &["cp1", "cp2"]);
    start_api(cp1);
    wait_for_answer(&lab, mode, "cp1");
    start_api(cp2);
    wait_for_advertisements(cp2, cp1);
    // The client keeps its ARP entries for hours, as routers do.
    done(&lab, "ip ntable change name arp_cache dev eth0 base_reachable 14400000");
    for host in [cp1, cp2] {
        host.sh("nft 'table ip split { chain input { type filter hook input priority 0; ip protocol 112 drop; }; }'");
    }
    wait_for_answer(&lab, mode, "cp2");

    // cp2 gives way before cp1 has heard of it.
    cp2.sh("nft flush ruleset");
    wait_until(cp2, &format!("[ -z \"$(ip address show to {VIP})\" ]"));
    wait_for_answer(&lab, mode, "cp1");
}

#[test]
fn haproxy_passes_connections_to_the_api_servers_that_work() {
    let mode = VipMode::Haproxy;
    let Some(lab) = start(mode, &["cp1", "cp2"]) else { return };
    let [cp1, cp2] = ["cp1", "cp2"].map(|name| lab.host(name));
    write_membership(&lab, &["cp1"]);
    start_api(cp1);
    wait_for_answer(&lab, mode, "cp1");

    write_membership(&lab, &["cp1", "cp2"]);
    start_api(cp2);
    wait_for_answer(&lab, mode, "cp2");

    cp1.sh("systemctl stop api");
    let state = "echo 'show stat' | socat - /run/haproxy/haproxy.sock | grep ',prod-cp1,'";
    wait_until(cp1, &format!("{state} | grep -q ,DOWN,"));
    wait_for_answer(&lab, mode, "cp2");
}
