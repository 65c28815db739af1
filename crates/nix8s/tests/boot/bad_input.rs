//! Floods, damaged packets, slow clients and a full disk: the server reports them, stays small, and goes on.

use crate::place::FULL;
use crate::place::Place;
use crate::reports::BEGIN;

/// Prints how often a problem was counted.
const COUNTED: &str = r#"
    counted() { curl --silent http://127.0.0.1:8090/metrics | sed -n "s/^nix8s_boot_problems_total{problem=\"$1\"} //p"; }
"#;

fn run(place: &Place, needs: &[&str], script: &str) -> Option<String> {
    place.run(needs, &[COUNTED, BEGIN, "until_in served Page:", script].concat())
}

#[test]
fn ten_thousand_unknown_machines_are_kept_and_do_not_displace_a_configured_one() {
    let place = Place::new(FULL).with_installer();
    let script = r#"
        boot 52-54-00-00-00-01
        echo "{\"hardware\":$hardware,\"hostKey\":\"ssh-ed25519 AAAA\"}" >body
        client curl --silent 'http://10.77.0.1:8080/boot/06-00-00-00-[00-99]-[00-99]' | sed -n 's/.*nix8s.report=\([^ ]*\).*/url \1/p' >urls
        client curl --no-progress-meter --insecure --parallel --parallel-max 24 --data-binary @body --write-out '%{http_code}\n' --config urls | uniq -c
        report
        test "$(awk '/VmHWM/ { print $2 }' /proc/$server/status)" -lt 100000
        curl --silent http://127.0.0.1:8090/ | grep -o 'And [0-9]* more'
        kill -KILL $server
        "$NIX8S" discover | grep -c '^06:'
    "#;
    let Some(output) = run(&place, &[], script) else { return };
    assert_eq!(output, "  10000 204\nAnd 9900 more\n10000\n");
}

#[test]
fn damaged_and_oversized_packets_are_counted_and_printed_once() {
    let place = Place::new(FULL).with_installer();
    place.put("files/ipxe/undionly.kpxe", "loader\n");
    let script = r#"
        for port in 67 69 4011; do for size in 1 239 1400 60000; do
            yes damaged | head -c $size >packet
            client bash -c "cat packet >/dev/udp/10.77.0.1/$port"
        done; done
        boot 52-54-00-00-00-01
        status "$url" "$(yes A | head -c 200000 | tr -d '\n')"
        client curl --silent --output /dev/null --write-out '%{http_code}\n' --header "X: $(yes A | head -c 40000 | tr -d '\n')" http://10.77.0.1:8080/
        until [ "$(counted malformed)" = 13 ]; do sleep 0.1; done
        client curl --silent tftp://10.77.0.1/undionly.kpxe
        report
        until_in served accepted
        grep -c 'gets no answer' served
    "#;
    let Some(output) = run(&place, &["bash"], script) else { return };
    assert_eq!(output, "400 431\nloader\n2\n", "{}", place.served());
}

#[test]
fn clients_that_send_nothing_or_read_nothing_are_limited_and_then_disconnected() {
    let place = Place::new(FULL).with_installer();
    place.put("files/installer/kernel", vec![7; 50_000_000]);
    let script = r#"
        open() { ss --no-header --tcp state established '( sport = 8080 or sport = 8443 )' | wc -l; }
        client bash -c 'exec {one}<>/dev/tcp/10.77.0.1/8443 {other}<>/dev/tcp/10.77.0.1/8080
            printf "GET /image/installer/kernel HTTP/1.1\r\n\r\n" >&$other
            for _ in {1..99}; do exec {more}<>/dev/tcp/10.77.0.1/8080; done; exec sleep 600' &
        until [ "$(counted limit)" = 68 ]; do sleep 0.1; done
        open
        curl --silent http://10.77.0.1:8080/boot/52-54-00-00-00-01 | sed -n 2p
        until [ "$(open)" = 0 ]; do sleep 0.5; done
    "#;
    let Some(output) = run(&place, &["bash", "ss"], script) else { return };
    assert_eq!(output, "33\necho nix8s: lab-one boots its installer\n");
}

#[test]
fn on_a_full_disk_nothing_is_confirmed_and_nothing_is_lost() {
    let place = Place::new(FULL).with_installer();
    let script = r#"
        boot 52-54-00-00-00-09; report
        boot 52-54-00-00-00-01
        cat /dev/zero >state/filler 2>/dev/null || true
        # Their last pages have room left.
        for journal in state/boot.d/*.jsonl; do yes '' >>$journal 2>/dev/null || true; done
        ask() { client udhcpc --interface eth0 --now --quit --foreground --retries 1 --timeout 1 --script /bin/true 2>&1 | grep -c obtained || true; }
        ask
        status "$url" AAAAhost
        until_in served 'a report gets refused: the report could not be stored: No space left'
        rm state/filler
        ask
        status "$url" AAAAhost
        kill -KILL $server
        "$NIX8S" discover | grep -c '^52:54:00:00:00:09'
        grep -c AAAAhost state/lab/known_hosts
    "#;
    let small = "mkdir state; mount -t tmpfs -o size=1m tmpfs state";
    let Some(output) = place.run(&["udhcpc"], &[small, BEGIN, script].concat()) else { return };
    assert_eq!(output, "0\n507 1\n204 1\n1\n");
    assert!(place.served().contains("its lease could not be stored: No space left"), "{}", place.served());
}

#[test]
fn a_second_server_does_not_touch_the_files_of_the_first_which_has_dropped_its_privileges() {
    let place = Place::new(FULL).with_installer();
    let script = r#"
        "$NIX8S" pxe serve 2>&1 | grep -o 'another boot server uses'
        # CAP_NET_BIND_SERVICE and CAP_NET_RAW, in all threads.
        sed -n 's/^CapPrm:\s*/0x/p' /proc/$server/task/*/status | while read -r set; do echo $((set & 0x2400)); done | uniq
    "#;
    let Some(output) = run(&place, &[], script) else { return };
    assert_eq!(output, "another boot server uses\n0\n");
}

#[test]
fn damaged_files_are_reported_and_machines_go_on_being_updated() {
    let place = Place::new(FULL).with_installer();
    let script = r#"
        boot 52-54-00-00-00-09; report
        printf 'quiet\nshell' >files/installer/cmdline
        until_in served 'cmdline is not one line'
        "$NIX8S" node approve 52:54:00:00:00:09 --name new --template any --ip 10.77.0.1 --yes 2>&1 | grep -o 'address of the boot server'
        "$NIX8S" node approve 52:54:00:00:00:09 --name one --template any --yes 2>&1 | grep -o 'already has a member one'
        "$NIX8S" node approve 52:54:00:00:00:09 --name new --template any --yes >/dev/null 2>&1
        until client curl --silent http://10.77.0.1:8080/boot/52-54-00-00-00-09 | grep -o 'lab-new boots its installer'; do sleep 0.1; done
        has_errors() { curl --silent http://127.0.0.1:8090/ | grep -q 'configuration has errors'; }
        echo 'clusters: [' >nix8s.d/broken.yaml
        until has_errors; do sleep 0.1; done
        rm nix8s.d/broken.yaml
        while has_errors; do sleep 0.1; done
        kill -KILL $server; wait $server || true
        rm files/installer/cmdline
        for file in state/page.password state/boot.d/tls.pem state/boot.d/*.jsonl; do printf '\377\376\0junk' >$file; done
        serve --files files
        until [ "$(grep -c Page: served)" = 2 ]; do sleep 0.1; done
        grep -ci 'damaged' served
        boot 52-54-00-00-00-01
        rm -r state/boot.d
        status "$url" AAAAhost
    "#;
    let Some(output) = run(&place, &[], script) else { return };
    let expected =
        "address of the boot server\nalready has a member one\nlab-new boots its installer\n3\n507 ";
    assert_eq!(output, expected, "{}", place.served());
}

#[test]
fn the_server_waits_for_an_interface_that_is_down_and_ends_when_it_is_replaced() {
    let place = Place::new(FULL).with_installer();
    let script = r#"
        ip link set lan down
        until_in served 'lan is down'
        ip link set lan up
        boot 52-54-00-00-00-01
        ip link delete lan; ip link add lan type bridge; ip address add 10.77.0.1/24 dev lan
        wait $server || grep -o 'lan was recreated' served
    "#;
    let Some(output) = run(&place, &[], script) else { return };
    assert_eq!(output, "lan was recreated\n");
}
