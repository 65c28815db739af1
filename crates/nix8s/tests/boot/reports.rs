//! Installers report over TLS: what is trusted afterwards, and what is not.

use crate::place::FULL;
use crate::place::Place;

/// A server, a client with an address, and `status URL KEY`, which reports a host key with curl.
pub const BEGIN: &str = r#"
    serve --files files
    client ip address add 10.77.0.50/24 dev eth0
    hardware=$("$NIX8S" on-node discover --root root)
    status() {
        client curl --silent --insecure --output /dev/null --write-out '%{http_code} ' \
            --data-binary "{\"hardware\":$hardware,\"hostKey\":\"ssh-ed25519 $2\"}" "$1"
    }
"#;

/// A client must not report another machine, and a further report must not change the machine's configuration.
#[test]
fn a_machine_reports_once_and_becomes_a_member_when_it_is_approved() {
    let place = Place::new(FULL).with_installer();
    let script = r#"
        boot 52-54-00-00-00-01; report
        cut -d ' ' -f 1-3 state/lab/known_hosts
        boot 52:54:00:00:00:0A; report
        # Its answer was lost.
        report
        status "$url" AAAAhost
        status https://10.77.0.1:8443/v1/nodes/52-54-00-00-00-0a/00/discovered AAAA
        status https://10.77.0.1:8443/v1/nodes/..%2F..%2Fx/00/discovered AAAA
        status "$(echo "$url" | sed 's/https/http/; s/8443/8080/')" AAAA
        "$NIX8S" -o json discover | grep -o '"mac": "52[^"]*"'
        "$NIX8S" node approve 52-54-00-00-00-0A --name w7 --template any --ip 10.77.0.19 --yes >/dev/null
        echo '# by hand' >>nix8s.d/w7.yaml
        "$NIX8S" validate | grep -o 'valid: .* machines'
        "$NIX8S" discover
        until client curl --silent http://10.77.0.1:8080/boot/52-54-00-00-00-0a | grep 'lab-w7 boots'; do sleep 0.1; done
        boot 52-54-00-00-00-0a; report
        tail -n 1 nix8s.d/w7.yaml
    "#;
    let Some(output) = place.run(&[], &[BEGIN, script].concat()) else { return };
    let expected = "lab-one,10.77.0.11 ssh-ed25519 AAAAhost\n409 403 400 404 \"mac\": \"52:54:00:00:00:0a\"\n\
                    valid: 1 cluster, 3 machines\necho nix8s: lab-w7 boots its installer\n# by hand\n";
    assert_eq!(output, expected, "{}", place.served());
}

#[test]
fn no_host_key_is_trusted_if_two_machines_use_one_token_even_across_restarts() {
    let place = Place::new(FULL).with_installer();
    let script = r#"
        again() { kill -KILL $server; wait $server || true; serve --files files; }
        boot 52-54-00-00-00-01
        again
        status "$url" AAAAthief
        grep -c AAAAthief state/lab/known_hosts
        again
        report 2>&1 | grep -o 'two machines have used the same token'
        wc -c <state/lab/known_hosts
        again
        status "$url" AAAAthief
        boot 52-54-00-00-00-01; report
        cut -d ' ' -f 3 state/lab/known_hosts
    "#;
    let Some(output) = place.run(&[], &[BEGIN, script].concat()) else { return };
    assert_eq!(output, "204 1\ntwo machines have used the same token\n0\n409 AAAAhost\n");
}

#[test]
fn an_installer_tells_nothing_to_a_server_with_another_certificate() {
    let place = Place::new(FULL).with_installer();
    let script = r#"
        boot 52-54-00-00-00-01
        pin=$(openssl x509 -in state/boot.d/tls.pem -outform der | sha256sum | cut -d ' ' -f 1)
        grep -c "nix8s.pin=$pin" root/proc/cmdline
        kill -KILL $server; wait $server || true
        echo damaged >state/boot.d/tls.pem
        serve --files files
        report 2>&1 | grep -o 'not belong to the server that this machine booted from'
        test ! -e state/lab/known_hosts
    "#;
    let Some(output) = place.run(&["openssl"], &[BEGIN, script].concat()) else { return };
    assert_eq!(output, "1\nnot belong to the server that this machine booted from\n");
}

/// It is asked for the host key that it has reported, so that another machine at its address does not count.
#[test]
fn a_discovered_machine_is_forgotten_when_it_has_been_away() {
    let place = Place::new(
        "{ range: 10.77.0.100-10.77.0.120 }\n    discovery: { ttl: 12s, heartbeat: { interval: 1s, timeout: 2s } }",
    ).with_installer();
    let script = r#"
        mkdir /run/sshd
        ssh-keygen -q -t ed25519 -N '' -C '' -f root/etc/ssh/ssh_host_ed25519_key
        serve --files files
        client ip address add 10.77.0.50/24 dev eth0
        client ip link set lo up
        boot 52-54-00-00-00-09
        report
        # Not through the function, which would be another process.
        ip netns exec client "$(command -v sshd)" -D -f /dev/null -h "$PWD/root/etc/ssh/ssh_host_ed25519_key" -o PidFile=none &
        daemon=$!
        known() { "$NIX8S" -o json discover | grep -c '"mac": "52:54:00:00:00:09"' || true; }
        # Longer than it would be remembered.
        sleep 14
        known
        kill $daemon
        until_in served 'no more answers'
        known
        until_in served forgotten
        until_in state/boot.d/reports.jsonl forgotten
        known
    "#;
    let Some(output) = place.run(&["ssh-keygen", "ssh-keyscan", "sshd"], script) else { return };
    assert_eq!(output, "1\n1\n0\n", "{}", place.served());
}
