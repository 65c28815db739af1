//! The script that gives network cards their names at boot. Virtual interfaces replace the cards; `guide/hardware.rs` has a real one.

use nix8s_lab::Host;
use nix8s_lab::Lab;

const SCRIPT: &str = include_str!("../../../../nix/nixos/cards.sh");

/// Boots with cards such as `eno1=a`, where the letter ends the MAC address, and returns the cards afterwards.
fn boot(host: &Host<'_>, settings: &str, cards: &str) -> String {
    const BOOT: &str = r#"mkdir -p /var/lib/nix8s; cd /sys/class/net; shopt -s nullglob
        for peer in peer*; do ip link delete $peer; done
        for card in $1; do ip link add ${card%=*} address 02:00:00:00:00:0${card#*=} type veth peer peer${card#*=}; done
        env mac= name_of_mac= by_mac=main $0 bash -c "sleep() { :; }; udevadm() { :; }; $2" >&2
        for card in en*; do echo $card=$(cut -c 17 $card/address); done | xargs"#;
    let script = SCRIPT.replace(r#"[ ! -e "$card/device" ]"#, "[[ $card != */en* && $card != */was* ]]");
    let ran = host.run(&["bash", "-ec", BOOT, settings, cards, &script]);
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    ran.stdout.trim().to_owned()
}

#[test]
fn a_configured_name_follows_its_card_or_the_only_new_card() {
    let Some(lab) = Lab::start_or_skip(&["w1"]) else { return };
    let host = lab.host("w1");
    for (found, named) in [
        ("eno1=a eno2=b", "eno1=a eno2=b"),
        ("eno1=b eno2=a", "eno1=a"),
        // A kernel without the driver must not hand the name over for good.
        ("eno2=b", "eno2=b"),
        ("eno2=b eno3=a", "eno1=a eno2=b"),
        ("eno2=b eno4=c", "eno1=c eno2=b"),
        ("eno5=d eno6=e", "eno5=d eno6=e"),
    ] {
        assert_eq!(boot(&host, "names=eno1", found), named, "{found}");
    }
    let by_mac = "names=eno1 name_of_mac=eno1 mac=02:00:00:00:00:0d";
    assert_eq!(boot(&host, by_mac, "eno7=d"), "eno1=d");
    // The replacement keeps the network at the next boot, too.
    for _ in 0..2 {
        assert_eq!(boot(&host, by_mac, "eno8=f"), "eno1=f");
        host.sh("grep -x MACAddress=02:00:00:00:00:0f /run/systemd/network/main.network.d/nix8s-card.conf");
    }
}
