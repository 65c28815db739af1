//! Rule 19: which hardware blocks an installation, and that each correction in a message unblocks it.

use std::collections::BTreeSet;
use std::sync::Arc;

use insta::assert_snapshot;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::model::Distribution::K3s;
use nix8s_core::model::Distribution::Kubeadm;
use nix8s_core::model::EraseScope;
use nix8s_core::model::hardware::*;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::planner::plan::rule::Rule;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::Os;

use crate::world::*;

const DISK: &str = "/dev/disk/by-id/main";

fn set(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// A server whose first card has no cable, and whose second card has the address of `w1`.
fn server() -> Equipment {
    let card =
        |has_link| Interface { kind: InterfaceKind::Card, has_link: Some(has_link), ..Interface::default() };
    let used = Interface {
        addresses: vec!["10.0.0.2".parse().unwrap()],
        altnames: vec!["ens2".to_owned()],
        ..card(true)
    };
    Equipment {
        architecture: Some("x86_64".to_owned()),
        firmware: Some(Firmware::Uefi),
        memory: Some(8 << 30),
        interfaces: [("enp1s0".to_owned(), card(false)), ("enp2s0".to_owned(), used)].into(),
        drivers: [(DISK.to_owned(), set(&["ahci", "sd_mod"])), ("enp2s0".to_owned(), set(&["igb"]))].into(),
        ..Equipment::default()
    }
}

/// `w1` is a new machine with this equipment. Its flake reports no needs, like that of an earlier nix8s.
fn new_machine(change: impl FnOnce(&mut Equipment)) -> World {
    let mut world = blank(K3s, &["cp1", "w1"]);
    let mut equipment = server();
    change(&mut equipment);
    world.probe("w1").equipment = Some(Arc::new(equipment));
    world
}

/// Gives `w1` the requirements of these settings.
fn configure(world: &mut World, settings: &str) {
    let text = format!(
        "nodes: {{ n: {{ role: control-plane, install: {{ disk: {DISK} }}, {settings} }} }}\n\
         clusters: {{ c: {{ version: '1.34', members: {{ m: {{ node: n, ip: 10.0.0.2 }} }} }} }}\n\
         provisioning: {{ nixos-anywhere: {{}} }}\n"
    );
    let loaded = load(&[Source {
        name: "nix8s.yaml".to_owned(),
        at: DocumentPart::Document,
        bytes: text.into_bytes(),
    }]);
    let fleet = loaded.fleet.expect("the settings are valid");
    let machine = fleet.clusters.values().next().unwrap().machines.values().next().unwrap();
    world.machine("w1").requirements = Arc::clone(&machine.requirements);
}

/// Lets Nix report these needs for `w1`.
fn evaluate(world: &mut World, needs: Needs) {
    let Known::Known(wanted) = &mut world.seen.wanted else { panic!("the systems are evaluated") };
    wanted.get_mut(&name("w1")).unwrap().needs = Some(Arc::new(needs));
}

fn with_initrd(initrd: &[&str], change: impl FnOnce(&mut Modules)) -> Needs {
    let mut modules = Modules { initrd: set(initrd).into_iter().collect(), ..Modules::default() };
    change(&mut modules);
    Needs { modules: Some(modules), ..Needs::default() }
}

/// Why `w1` is blocked, or `fits`. Something is planned for the machine exactly if it is not blocked.
fn verdict(world: &World) -> String {
    let plan = world.plan();
    let block = plan.waits.iter().find(|wait| wait.cause == Cause::WrongHardware);
    assert_eq!(block.is_none(), plan.steps.iter().any(|step| step.id.ends_with(":w1")), "{}", show(&plan));
    block.map_or_else(|| "fits".to_owned(), |wait| wait.text.clone())
}

fn verdict_with(world: &mut World, settings: &str) -> String {
    configure(world, settings);
    verdict(world)
}

#[test]
fn a_wrong_interface_is_corrected_to_the_card_that_answers() {
    let mut world = new_machine(|_| {});
    let mut with = |network: &str| verdict_with(&mut world, &format!("network: {{ {network} }}"));
    assert_snapshot!(with("interface: eno1"), @"w1 has no network interface eno1, only enp1s0 and enp2s0: set `network.interface: enp2s0`");
    assert_snapshot!(with("interface: enp1s0"), @"w1 has no link on enp1s0, which would carry its address: connect the cable, or change `network.interface` to a card with a link (enp2s0). If you connect the cable later, set `skipHardwareChecks: [interface]`");
    assert_snapshot!(with("bonds: { bond0: { interfaces: [enp2s0, eno2, eno3] } }"), @"w1 has no network interface eno2, only enp1s0 and enp2s0: replace eno2 with enp1s0 in `network.bonds.bond0.interfaces`. The machine also has no network interface eno3, only enp1s0 and enp2s0: remove eno3 from `network.bonds.bond0.interfaces`");
    assert_snapshot!(with("interface: v10, vlans: { v10: { id: 10, interface: eno1 } }"), @"w1 has no network interface eno1, only enp1s0 and enp2s0: set `network.vlans.v10.interface: enp2s0`");
    for network in [
        "",
        "interface: enp2s0",
        "interface: eno1, mac: '02:00:00:00:00:01'",
        "bonds: { bond0: { interfaces: [enp2s0, enp1s0] } }",
        "interface: v10, vlans: { v10: { id: 10, interface: enp2s0 } }",
        "interface: enp2s0, interfaces: { enp1s0: { dhcp: true } }",
    ] {
        assert_eq!(with(network), "fits", "{network}");
    }
    assert_snapshot!(with("interface: ens2"), @"w1 has ens2 only as an alternative name of enp2s0: set `network.interface: enp2s0`");
    assert_snapshot!(with("interface: eth1"), @"w1 has several network cards, and any of them may become eth1: set `network.interface: enp2s0`");
    assert!(with("interface: eth2").contains("no network interface eth2"));
    let later = "network: { interface: enp1s0 }, skipHardwareChecks: [interface]";
    assert_eq!(verdict_with(&mut world, later), "fits");
}

fn interface<'e>(has: &'e mut Equipment, name: &str) -> &'e mut Interface {
    has.interfaces.entry(name.to_owned()).or_default()
}

#[test]
fn the_address_stays_on_the_card_and_the_vlan_where_it_works() {
    let mut world = new_machine(|has| interface(has, "enp1s0").has_link = Some(true));
    assert_snapshot!(verdict_with(&mut world, "network: { interface: enp1s0 }"), @"w1 has its address on enp2s0 now, but its system would put the address on enp1s0: change `network.interface` to enp2s0. If both are connected to the same network, set `skipHardwareChecks: [interface]`");
    let mut world = new_machine(|has| {
        let addresses = std::mem::take(&mut interface(has, "enp2s0").addresses);
        let lower = vec!["enp2s0".to_owned()];
        *interface(has, "v10") =
            Interface { kind: InterfaceKind::Vlan, addresses, lower, ..Interface::default() };
    });
    assert_snapshot!(verdict_with(&mut world, "network: { interface: enp2s0 }"), @"w1 has its address on v10 now, but its system would put the address on enp2s0: add the VLAN to `network.vlans`, and name the VLAN in `network.interface`. If the network also works without a VLAN tag, set `skipHardwareChecks: [interface]`");
    let tagged = "network: { interface: v10, vlans: { v10: { id: 10, interface: enp2s0 } } }";
    assert_eq!(verdict_with(&mut world, tagged), "fits");
}

#[test]
fn the_card_with_the_configured_mac_address_needs_a_link_and_the_configured_name() {
    let macs = ["02:00:00:00:00:01", "02:00:00:00:00:02"].map(|mac| mac.parse().ok());
    let mut world = new_machine(|has| {
        interface(has, "enp1s0").mac = macs[0];
        interface(has, "enp2s0").mac = macs[1];
    });
    world.probe("w1").hardware.macs = macs.into_iter().flatten().collect();
    world.machine("w1").mac = macs[0];
    assert_snapshot!(verdict(&world), @"w1 has no link on enp1s0, which would carry its address: connect the cable, or change `network.mac` to a card with a link (02:00:00:00:00:02). If you connect the cable later, set `skipHardwareChecks: [interface]`");
    world.machine("w1").mac = macs[1];
    let wrong_name = "network: { interface: eno1, mac: '02:00:00:00:00:02' }";
    assert_snapshot!(verdict_with(&mut world, wrong_name), @"w1 has the MAC address from `network.mac` on enp2s0, not on eno1: set `network.interface: enp2s0`");
    assert_eq!(verdict_with(&mut world, &wrong_name.replace("eno1", "enp2s0")), "fits");
    let numbered = wrong_name.replace("eno1", "eth0");
    assert_eq!(verdict_with(&mut world, &numbered), "fits");
    let with_further_card = numbered.replace(" }", ", interfaces: { enp1s0: {} } }");
    assert!(verdict_with(&mut world, &with_further_card).contains("set `network.interface: enp2s0`"));
    // A system without k3s does not look for the name.
    configure(&mut world, wrong_name);
    evaluate(&mut world, Needs { interfaces: Some(set(&[])), ..Needs::default() });
    assert_eq!(verdict(&world), "fits");
}

#[test]
fn a_machine_on_wifi_needs_a_system_that_sets_up_wifi() {
    let mut world = new_machine(|has| interface(has, "enp2s0").kind = InterfaceKind::Wireless);
    for network in ["", "interface: enp1s0", "interface: enp2s0"] {
        assert_eq!(
            verdict_with(&mut world, &format!("network: {{ {network} }}")),
            "w1 is connected by Wi-Fi (enp2s0), which its system does not set up: connect a cable, and name the wired card in `network.interface`",
        );
    }
    evaluate(&mut world, Needs { has_wifi: true, ..Needs::default() });
    assert_eq!(verdict(&world), "fits");
}

#[test]
fn a_flake_with_an_earlier_nix8s_is_blocked_for_the_drivers_that_its_initrd_lacks() {
    let mut world = new_machine(|has| has.drivers.extend([(DISK.to_owned(), set(&["megaraid_sas"]))]));
    assert_snapshot!(verdict(&world), @"w1 needs megaraid_sas for its system disk /dev/disk/by-id/main, but its flake uses an older nix8s version, whose initrd lacks that driver: run `nix flake update nix8s`. If you have added the driver yourself, set `skipHardwareChecks: [disk-driver]`");
    let added = "nixos: { boot: { initrd: { availableKernelModules: [megaraid_sas] } } }";
    assert_eq!(verdict_with(&mut world, added), "fits");
}

#[test]
fn a_member_stays_in_its_cluster_until_its_new_system_can_be_installed() {
    let reinstalled = || {
        let mut world = ready(K3s, &["cp1", "w1"]);
        world.approval.erase.insert(name("w1"), EraseScope::System);
        world.request("w1", Work::Reinstall { scope: EraseScope::System });
        world
    };
    let leaves = |world: &World| world.plan().steps.iter().any(|step| step.id.ends_with(":w1"));
    assert!(leaves(&reinstalled()));
    let mut world = reinstalled();
    world.seen.wanted = Known::Known(std::collections::BTreeMap::new());
    assert!(!leaves(&world), "{}", world.planned());
    let mut world = reinstalled();
    world.cluster.anywhere.build = nix8s_core::model::BuildOn::Remote;
    world.cluster.version = "1.36".parse().unwrap();
    assert!(!leaves(&world) && world.planned().contains("set `version` to"), "{}", world.planned());
}

#[test]
fn an_installation_alone_is_blocked_by_a_configuration_that_cannot_be_evaluated() {
    let mut world = new_machine(|_| {});
    world.approval.phase = Some("provisioning".to_owned());
    (world.seen.wanted, world.seen.no_systems) = (Known::Unknown, Some("an option is missing".to_owned()));
    assert_eq!(world.planned().matches("an option is missing").count(), 1, "{}", world.planned());
}

#[test]
fn an_interface_that_the_system_names_itself_is_not_missing() {
    let mut world = new_machine(|_| {});
    evaluate(&mut world, Needs { interfaces: Some(set(&[])), ..Needs::default() });
    assert_eq!(verdict_with(&mut world, "network: { interface: lan0 }"), "fits");
}

#[test]
fn every_controller_of_the_system_disk_needs_its_driver_in_the_initrd() {
    let mut world = new_machine(|has| {
        has.drivers.insert(DISK.to_owned(), set(&["3w_sas", "hv_vmbus", "sd_mod", "vmd"]));
        has.dependents.insert("hv_vmbus".to_owned(), set(&["hv_netvsc", "hv_storvsc"]));
    });
    evaluate(&mut world, with_initrd(&["3w-sas", "hv_storvsc", "sd_mod"], |_| {}));
    assert_snapshot!(verdict(&world), @"w1 needs vmd for its system disk /dev/disk/by-id/main, but the initrd lacks that driver: add vmd to `nixos.boot.initrd.availableKernelModules`");
    let complete = ["3w-sas", "hv_storvsc", "sd_mod", "vmd"];
    evaluate(&mut world, with_initrd(&complete, |_| {}));
    assert_eq!(verdict(&world), "fits");
    evaluate(&mut world, with_initrd(&complete, |modules| modules.blacklisted.push("vmd".to_owned())));
    assert_snapshot!(verdict(&world), @"w1 needs vmd for /dev/disk/by-id/main, but its system blacklists that driver: remove vmd from `boot.blacklistedKernelModules` in its NixOS options");
}

#[test]
fn the_network_card_needs_a_driver_that_the_system_loads() {
    let with = |world: &mut World, change: fn(&mut Modules)| {
        evaluate(world, with_initrd(&["ahci", "sd_mod"], change));
        verdict(world)
    };
    let mut world = new_machine(|_| {});
    assert_eq!(with(&mut world, |_| {}), "fits");
    assert_snapshot!(with(&mut world, |modules| modules.blacklisted.push("igb".to_owned())), @"w1 needs igb for enp2s0, but its system blacklists that driver: remove igb from `boot.blacklistedKernelModules` in its NixOS options");
    assert_snapshot!(with(&mut world, |modules| modules.initrd_has_network = true), @"w1 needs igb for enp2s0, but the initrd uses the network and lacks that driver: add igb to `nixos.boot.initrd.availableKernelModules`");
    let early = |modules: &mut Modules| {
        modules.initrd_has_network = true;
        modules.initrd.push("igb".to_owned());
    };
    assert_eq!(with(&mut world, early), "fits");
    let mut world = new_machine(|has| has.out_of_tree = set(&["igb"]));
    assert_snapshot!(with(&mut world, |_| {}), @"w1 needs igb for enp2s0, but that driver is not part of Linux: add the driver's package to `boot.extraModulePackages` in a NixOS module, and add igb to `boot.kernelModules`");
    assert_eq!(with(&mut world, |modules| modules.added.push("igb".to_owned())), "fits");
}

#[test]
fn the_firmware_must_be_able_to_start_the_boot_loader() {
    let mut world = new_machine(|has| has.firmware = Some(Firmware::Bios));
    assert_snapshot!(verdict(&world), @"w1 was booted by a BIOS, but systemd-boot is set up for UEFI only: set `boot.loader: grub`, or switch the firmware to UEFI");
    assert_eq!(verdict_with(&mut world, "boot: { loader: grub }"), "fits");
    let mut world = new_machine(|has| {
        (has.architecture, has.firmware) = (Some("aarch64".to_owned()), Some(Firmware::Bios));
    });
    assert_snapshot!(verdict(&world), @"w1 has an aarch64 processor, but its system is built for x86_64: set `system: aarch64-linux`");
    assert_snapshot!(verdict_with(&mut world, "system: aarch64-linux, boot: { loader: grub }"), @"w1 was booted without UEFI, which GRUB needs on this processor: boot the machine with UEFI firmware that is not on the system disk");
    evaluate(
        &mut world,
        Needs { architecture: "aarch64".to_owned(), firmware: Vec::new(), ..Needs::default() },
    );
    assert_eq!(verdict(&world), "fits", "a NixOS module has chosen another boot loader");
}

#[test]
fn secure_boot_needs_a_signed_system() {
    let mut world = new_machine(|has| has.secure_boot = true);
    assert_snapshot!(verdict(&world), @"w1 has Secure Boot enabled, but its system is not signed: disable Secure Boot in the firmware. If you sign the system yourself, set `skipHardwareChecks: [secure-boot]`");
    assert_eq!(verdict_with(&mut world, "skipHardwareChecks: [secure-boot]"), "fits");
    evaluate(&mut world, Needs { is_signed: true, ..Needs::default() });
    assert_eq!(verdict_with(&mut world, ""), "fits");
}

#[test]
fn the_memory_must_be_enough_for_kexec_and_for_kubernetes() {
    let mut world = new_machine(|has| has.memory = Some(960 << 20));
    assert_eq!(verdict(&world), "fits");
    world.probe("w1").os = Os::Foreign("Debian".to_owned());
    world.approval.erase.insert(name("w1"), EraseScope::Foreign);
    assert_snapshot!(verdict(&world), @"w1 has 960 MiB of memory, but the default kexec installer needs 1300 MiB: boot a NixOS installer on the machine yourself, or name a suitable image in `provisioning.nixos-anywhere.kexec`");
    world.cluster.anywhere.image = Some("small.tar.gz".to_owned());
    assert_eq!(verdict(&world), "fits");
    world.cluster.distribution = Kubeadm;
    world.machine("w1").role = nix8s_core::model::Role::ControlPlane;
    assert_snapshot!(verdict(&world), @"w1 has 960 MiB of memory, but a kubeadm control plane needs 1700 MiB: add memory, or set `skipHardwareChecks: [memory]` to try anyway");
    assert_eq!(verdict_with(&mut world, "skipHardwareChecks: [memory]"), "fits");
}

#[test]
fn under_another_linux_only_the_installer_decides_on_names_and_drivers() {
    let mut world = new_machine(|_| {});
    world.probe("w1").os = Os::Foreign("Debian".to_owned());
    world.approval.erase.insert(name("w1"), EraseScope::Foreign);
    evaluate(&mut world, with_initrd(&[], |_| {}));
    assert_eq!(verdict_with(&mut world, "network: { interface: eno1 }"), "fits");
}

#[test]
fn a_member_stays_in_its_cluster_if_kexec_would_cut_it_off() {
    for kind in [InterfaceKind::Vlan, InterfaceKind::Bond, InterfaceKind::Other] {
        let mut world = ready(K3s, &["cp1", "w1"]);
        let mut has = server();
        let addresses = std::mem::take(&mut has.interfaces.get_mut("enp2s0").unwrap().addresses);
        let above = |lower: &str| Interface { lower: vec![lower.to_owned()], ..Interface::default() };
        has.interfaces.insert("up0".to_owned(), Interface { kind, ..above("enp2s0") });
        has.interfaces.insert("br0".to_owned(), Interface { addresses, ..above("up0") });
        world.probe("w1").equipment = Some(Arc::new(has));
        world.approval.erase.insert(name("w1"), EraseScope::System);
        world.request("w1", Work::Reinstall { scope: EraseScope::System });
        assert!(verdict(&world).contains(" up0, which the default kexec installer"), "{}", world.planned());
        world.cluster.anywhere.image = Some("with-vlans.tar.gz".to_owned());
        assert_eq!(verdict(&world), "fits");
    }
}

#[test]
fn rule_19_the_check_refuses_an_installation_that_does_not_fit() {
    let plan = new_machine(|_| {}).plan();
    let changes: [fn(&mut Equipment); 6] = [
        |has| has.architecture = Some("aarch64".to_owned()),
        |has| has.firmware = Some(Firmware::Bios),
        |has| has.secure_boot = true,
        |has| has.interfaces.retain(|name, _| name != "enp2s0"),
        |has| has.drivers.extend([(DISK.to_owned(), set(&["vmd"]))]),
        |has| has.drivers.extend([("enp2s0".to_owned(), set(&["tg3"]))]),
    ];
    let broken = |change: fn(&mut Equipment)| -> Vec<Rule> {
        let mut world = new_machine(change);
        configure(&mut world, "network: { interface: enp2s0 }");
        let needs = with_initrd(&["ahci", "sd_mod"], |modules| modules.blacklisted.push("tg3".to_owned()));
        evaluate(&mut world, Needs { interfaces: Some(set(&["enp2s0"])), ..needs });
        list_violations(&world.cluster, &world.seen, &plan, &world.approval)
            .iter()
            .map(|found| found.rule)
            .collect()
    };
    assert_eq!(broken(|_| {}), []);
    for change in changes {
        assert_eq!(broken(change), [Rule::SystemFits]);
    }
}

#[test]
fn the_system_must_keep_the_address_at_which_the_machine_answers() {
    let verdict_for = |is_leased: bool, fixed: &[&str], has_dhcp: bool| {
        let mut world = new_machine(|has| {
            has.leased.extend(is_leased.then(|| "10.0.0.2".parse::<std::net::IpAddr>().unwrap()));
        });
        evaluate(
            &mut world,
            Needs { addresses: Some(Addresses { fixed: set(fixed), has_dhcp }), ..Needs::default() },
        );
        verdict(&world)
    };
    assert_eq!([verdict_for(true, &[], true), verdict_for(false, &["10.0.0.2"], false)], ["fits"; 2]);
    assert_snapshot!(
        [
            verdict_for(false, &[], true),
            verdict_for(true, &["10.0.0.9"], false),
            verdict_for(true, &[], false)
        ]
        .join("\n")
    );
}
