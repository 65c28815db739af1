//! `nix8s pxe serve` with real clients in network namespaces: clients and servers of DHCP and TFTP, curl, a browser, and firmware in QEMU.
//! Tests print SKIPPED if something that they need is missing.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod bad_input;
mod browser;
mod firmware;
mod install;
mod neighbours;
mod page;
mod place;
mod reports;

use place::FULL;
use place::Place;

/// A script for udhcpc and dhclient that prints the settings that they received.
const SAYS: &str = "#!/bin/sh\nif [ \"$1\" = bound ]; then echo \"$ip/$mask $router $dns $lease\"; fi\n";

#[test]
fn dhcp_clients_get_their_addresses_also_after_the_server_was_killed() {
    let place = Place::new(FULL);
    place.put("says", SAYS);
    let script = r#"
        chmod +x says
        ask() { client udhcpc --interface eth0 --now --quit --foreground --script ./says 2>/dev/null; }
        serve
        ask
        client ip link set eth0 address 52:54:00:00:00:09
        ask
        kill -KILL $server
        serve
        client ip link set eth0 address 52:54:00:00:00:10
        ask
        client ip link set eth0 address 52:54:00:00:00:09
        ask
    "#;
    let Some(output) = place.run(&["udhcpc"], script) else { return };
    let got: Vec<&str> = output.lines().map(|line| line.split('/').next().unwrap()).collect();
    // The first client is configured; each of the others gets its own address.
    assert_eq!(got, ["10.77.0.11", "10.77.0.100", "10.77.0.101", "10.77.0.100"], "{output}");
    assert!(output.starts_with("10.77.0.11/24 10.77.0.1 10.77.0.1 3600"), "{output}");
}

#[test]
fn dhclient_keeps_its_address() {
    let place = Place::new(FULL);
    let script = r#"
        serve
        touch leases
        for log in first second; do
            client dhclient -1 -d -sf /bin/true -lf "$PWD/leases" -pf "$PWD/pid" eth0 >$log 2>&1 &
            asked=$!
            tries=0
            until grep -q 'bound to' $log || [ $tries -gt 200 ]; do tries=$((tries + 1)); sleep 0.1; done
            kill $asked
            wait $asked || true
            grep -o 'bound to [0-9.]*' $log
        done
    "#;
    let Some(output) = place.run(&["dhclient"], script) else { return };
    assert_eq!(output, "bound to 10.77.0.11\n".repeat(2));
}

/// A path with `..` must not lead to a private key.
#[test]
fn tftp_and_http_serve_whole_files_and_nothing_else() {
    let place = Place::new(FULL);
    let loader: Vec<u8> = (0..1_000_003_u32).map(|at| (at % 251) as u8).collect();
    place.put("files/ipxe/undionly.kpxe", &loader);
    place.put("files/installer/kernel", &loader);
    place.put("files/installer/initrd", "x");
    place.put("files/secret", "secret");
    let script = r#"
        serve --files files
        client ip address add 10.77.0.50/24 dev eth0
        get() { client curl --silent --show-error "$@"; }
        get tftp://10.77.0.1/undionly.kpxe | cmp - files/ipxe/undionly.kpxe
        get --tftp-blksize 1468 tftp://10.77.0.1/undionly.kpxe | cmp - files/ipxe/undionly.kpxe
        client atftp --option 'windowsize 16' --option 'blksize 1400' --get --remote-file undionly.kpxe --local-file got 10.77.0.1
        cmp got files/ipxe/undionly.kpxe
        client atftp --get --remote-file ../secret --local-file none 10.77.0.1 && exit 1 || true
        at=http://10.77.0.1:8080
        get $at/image/installer/kernel | cmp - files/installer/kernel
        # One connection: a file, a script, and the file again.
        get --write-out '%{num_connects}' --output one $at/image/installer/kernel --output first $at/autoexec.ipxe --output two $at/image/installer/kernel
        cmp one two
        get --range 1000000-1000001 $at/image/installer/kernel | od -An -tu1
        get --head $at/image/installer/kernel | tr -d '\r' | grep -i '^content-length\|^http'
        tag=$(get --head $at/image/installer/kernel | tr -d '\r' | sed -n 's/^Etag: //p')
        for path in /image/installer/../../secret /image/..%2f/secret /loader/../secret /image/installer/%2e%2e /boot/..%2f..%2fx /; do
            get --path-as-is --output /dev/null --write-out '%{http_code} ' $at$path
        done
        get --header "If-None-Match: $tag" --output /dev/null --write-out '%{http_code}\n' $at/image/installer/kernel
    "#;
    let Some(output) = place.run(&["atftp"], script) else { return };
    let expected = "100  16  17\nHTTP/1.1 200 OK\nContent-Length: 1000003\n404 404 404 404 400 404 304\n";
    assert_eq!(output, expected);
    assert!(place.served().contains("TFTP gets no ../secret: there is no such file"), "{}", place.served());
}

/// A slow download must not block other clients.
#[test]
fn a_slow_client_does_not_delay_others() {
    let place = Place::new(FULL);
    place.put("files/installer/kernel", vec![7; 50_000_000]);
    place.put("files/installer/initrd", "x");
    let script = r#"
        serve --files files
        client ip address add 10.77.0.50/24 dev eth0
        for _ in 1 2 3 4 5 6 7 8; do
            client curl --silent --limit-rate 1k --output /dev/null http://10.77.0.1:8080/image/installer/kernel &
        done
        until [ "$(ss --no-header --tcp state established | wc -l)" = 8 ]; do sleep 0.1; done
        for _ in 1 2 3; do
            client curl --silent http://10.77.0.1:8080/boot/52-54-00-00-00-01 | head -n 2 | tail -n 1
        done
        # Whole files must not be in memory.
        test $(awk '/VmRSS/ { print $2 }' /proc/$server/status) -lt 100000
    "#;
    let Some(output) = place.run(&[], script) else { return };
    assert_eq!(output, "echo nix8s: lab-one boots its installer\n".repeat(3));
}

#[test]
fn a_shim_finds_the_signed_ipxe_of_its_processor_at_the_top() {
    let place = Place::new(FULL).with_installer();
    for name in
        ["x86_64-sb/snponly-shim.efi", "x86_64-sb/ipxe.efi", "arm64-sb/snponly-shim.efi", "arm64-sb/ipxe.efi"]
    {
        place.put(&format!("files/ipxe/{name}"), format!("{name}\n"));
    }
    let script = r#"
        serve --files files
        for cpu in arm64 x86_64; do curl --silent "tftp://10.77.0.1/{$cpu-sb/snponly-shim.efi,ipxe.efi}" | tail -n 1; done
    "#;
    let Some(output) = place.run(&[], script) else { return };
    assert_eq!(output, "arm64-sb/ipxe.efi\nx86_64-sb/ipxe.efi\n");
}

#[test]
fn a_server_for_one_cluster_leaves_the_machines_of_another_to_their_disks() {
    let place = Place::new(FULL).with_installer();
    let member = r#"{ node: any, provisioner: pxe, ip: 10.77.0.21, network: { mac: "52:54:00:00:00:21" } }"#;
    place.put(
        "nix8s.d/other.yaml",
        format!("clusters: {{ other: {{ version: \"1.34\", members: {{ cp: {member} }} }} }}"),
    );
    let script = r#"
        "$NIX8S" secrets generate lab >/dev/null 2>&1
        "$NIX8S" pxe serve --files files --cluster lab >served 2>&1 &
        until_in served Page:
        curl --silent 'http://10.77.0.1:8080/boot/52-54-00-00-00-{01,21}' | grep -o 'lab-one boots its installer\|other-cp boots its own disk'
    "#;
    let Some(output) = place.run(&[], script) else { return };
    assert_eq!(output, "lab-one boots its installer\nother-cp boots its own disk\n");
}
