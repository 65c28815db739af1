//! The server next to the other programs of a network: more clients, a relay, and other DHCP servers.

use crate::place::FULL;
use crate::place::Place;

/// `ask OPTIONS` prints the address that udhcpc gets, the server with its boot file, and that file.
const ASK: &str = r#"
    printf '#!/bin/sh\n[ $1 != bound ] || echo $ip ${siaddr-} ${boot_file-} ${opt43-}\n' >says
    chmod +x says
    ask() { client udhcpc --interface eth0 --now --quit --foreground --script ./says "$@" 2>/dev/null; }
"#;

/// The server must not depend on dnsmasq. Here it has no other programs at all.
#[test]
fn dhcpcd_and_tftp_hpa_are_served() {
    let Some(place) = Place::in_lab(FULL) else { return };
    let script = r#"
        env PATH=/nowhere "$NIX8S" pxe serve >served 2>&1 &
        until_in served Page:
        client dhcpcd --ipv4only --oneshot --nobackground --noarp --nodelay --script /bin/true eth0 2>&1 | grep -o 'leased.*'
        client tftp -m binary 10.77.0.1 -c get snponly.efi
        cmp snponly.efi /usr/lib/ipxe/snponly.efi
    "#;
    assert_eq!(place.run(&[], script).unwrap(), "leased 10.77.0.11 for 3600 seconds\n");
}

#[test]
fn machines_behind_a_relay_get_addresses_of_their_network() {
    let Some(place) =
        Place::in_lab("{ subnet: 10.78.0.0/24, range: 10.78.0.100-10.78.0.120, gateway: 10.78.0.1 }")
    else {
        return;
    };
    let script = r#"
        serve --files files
        ask --retries 1 --timeout 1 || echo 'not this network'
        add_other
        ip link set port nomaster netns other
        ip -n other address add 10.78.0.1/24 dev port
        ip -n other link set port up
        ip route add 10.78.0.0/24 via 10.77.0.2
        ip netns exec other dhcrelay -q -4 -a --no-pid -id port -iu eth0 10.77.0.1
        ask --vendorclass PXEClient:Arch:00007 | cut -d ' ' -f 1-3
    "#;
    assert_eq!(
        place.run(&[], &[ASK, script].concat()).unwrap(),
        "not this network\n10.78.0.100 10.77.0.1 snponly.efi\n"
    );
}

#[test]
fn another_server_that_assigns_addresses_is_reported() {
    let Some(place) = Place::in_lab("{ range: 10.77.0.100-10.77.0.100 }") else { return };
    let script = r#"
        serve
        for last in 08 09; do
            client ip link set eth0 address 52:54:00:00:00:$last
            ask >/dev/null
            [ $last = 09 ] || dnsmasq
        done
        until_in served 'range has no free address'
        until_in served 'the machine has chosen the DHCP server 10.77.0.2'
    "#;
    place.run(&[], &[ASK, script].concat()).unwrap();
}

#[test]
fn other_servers_name_our_files_with_the_settings_that_are_printed_for_them() {
    for (kind, server) in [("dnsmasq", "dnsmasq"), ("kea", "kea"), ("isc", "dhcpd")] {
        let Some(place) = Place::in_lab("{ mode: 'off' }") else { return };
        let script = format!(
            r#"{ASK}
            "$NIX8S" pxe settings {kind} >other.conf
            {server}
            for options in 0x5d:0000 0x5d:0007 0x5d:000b 0x5d:0010 '0x5d:0007 -x 0x4d:69505845'; do
                ask -x $options | awk '{{ print $NF }}'
            done"#
        );
        let expected = "undionly.kpxe\nsnponly.efi\nipxe-arm64.efi\nhttp://10.77.0.1:8080/loader/snponly.efi\nhttp://10.77.0.1:8080/autoexec.ipxe\n";
        assert_eq!(place.run(&[], &script).unwrap(), expected, "{kind}");
    }
}

/// No emulator has its firmware. udhcpc sends what that sends, and the boot menu is compared with that of dnsmasq, which the
/// documentation of Raspberry Pi recommends.
#[test]
fn a_raspberry_pi_gets_its_boot_menu_and_its_files() {
    let Some(place) = Place::in_lab(FULL) else { return };
    place.put("files/ipxe/raspberry/config.txt", "armstub=RPI_EFI.fd\n");
    let script = r#"
        menu() { ask -O 43 --vendorclass PXEClient:Arch:00000:UNDI:002001 -x 0x5d:0000 -x 0x61:0052506934000000000000000000000000 | awk '{ print $NF }'; }
        serve --files files
        menu
        client ip address add 10.77.0.11/24 dev eth0
        client curl --silent tftp://10.77.0.1/1a2b3c4d/config.txt
        kill -KILL $server
        echo 'pxe-service=0,"Raspberry Pi Boot"' >other.conf
        dnsmasq
        menu
    "#;
    let output = place.run(&[], &[ASK, script].concat()).unwrap();
    let [ours, file, theirs] = output.lines().collect::<Vec<_>>()[..] else { panic!("{output}") };
    assert_eq!((ours, file), (theirs, "armstub=RPI_EFI.fd"));
}
