//! The hardware checks: what the probe reads from sysfs, and the way out of each block on simulated machines.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use nix8s_core::model::hardware::Equipment;
use nix8s_core::model::hardware::Firmware;
use nix8s_core::model::hardware::InterfaceKind;
use nix8s_core::tool::on_node;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

fn run(project: &Project, line: &str) -> Ran {
    project.run(&line.split(' ').collect::<Vec<_>>())
}

/// The small cluster with predictable interface names, and these further settings of `cp1`.
fn configuration(settings: &str) -> String {
    SMALL.replace("eth0", "eno1").replace("ip: 10.0.0.11", &format!("ip: 10.0.0.11, {settings}"))
}

#[test]
fn each_block_ends_with_the_correction_that_it_names() {
    let initrd = "nixos: { boot: { initrd: { availableKernelModules: [myrs] } } }";
    for (difference, named, correction) in [
        ("aarch64", "system: aarch64-linux", "system: aarch64-linux"),
        ("bios", "boot.loader: grub", "boot: { loader: grub }"),
        ("secure-boot", "skipHardwareChecks: [secure-boot]", "skipHardwareChecks: [secure-boot]"),
        ("little-memory", "skipHardwareChecks: [memory]", "skipHardwareChecks: [memory]"),
        ("other-interface", "network.interface: enp9s0", "network: { interface: enp9s0 }"),
        ("rare-controller", "nixos.boot.initrd.availableKernelModules", initrd),
        ("vendor-driver", "boot.kernelModules", "boot: { kernelModules: [r8168] }"),
    ] {
        let project = Project::new(&configuration(""));
        assert_eq!(run(&project, &format!("simulate hardware cp1 {difference}")).code, 0);
        let doctor = run(&project, "doctor --simulate -o json");
        assert!(doctor.code == 1 && doctor.stdout.contains(named), "{}", doctor.all());
        let plan = run(&project, "plan --simulate -o json").stdout;
        assert!(plan.contains(named) && !plan.contains("\"install:prod-cp1\""), "{plan}");

        project.write("nix8s.yaml", configuration(correction).as_bytes());
        let applied = run(&project, "apply --simulate --yes -q");
        assert_eq!(applied.code, 0, "{difference}: {}", applied.all());
    }
}

#[test]
fn a_wrong_name_next_to_the_right_mac_address_blocks_only_k3s() {
    let with_mac = configuration("network: { mac: '02:00:00:00:00:01' }");
    for (distribution, is_blocked) in [("k3s", true), ("kubeadm", false)] {
        let project = Project::new(
            &with_mac.replace("    version:", &format!("    distribution: {distribution}\n    version:")),
        );
        let plan = || run(&project, "plan --simulate -o json").stdout;
        assert!(!plan().contains("wrong-hardware"), "{}", plan());
        assert_eq!(run(&project, "simulate hardware cp1 other-interface").code, 0);
        assert_eq!(plan().contains("set `network.interface: enp9s0`"), is_blocked, "{}", plan());
    }
}

#[test]
fn a_machine_with_another_linux_is_compared_again_in_the_installer() {
    let project = Project::new(&configuration(""));
    run(&project, "simulate other-linux cp1");
    run(&project, "simulate hardware cp1 other-interface");
    let doctor = run(&project, "doctor --simulate");
    assert!(doctor.code == 0 && doctor.stdout.contains("under its current Linux"), "{}", doctor.all());

    let blocked = run(&project, "apply --simulate --yes --erase prod-cp1");
    assert!(blocked.code != 0 && blocked.all().contains("enp9s0"), "{}", blocked.all());
    let plan = run(&project, "plan --simulate -o json").stdout;
    assert!(plan.contains("contain unknown data"), "Debian is still there: {plan}");
    assert!(plan.contains("set `network.interface: enp9s0`"), "{plan}");

    project.write("nix8s.yaml", configuration("network: { interface: enp9s0 }").as_bytes());
    let applied = run(&project, "apply --simulate --yes --erase prod-cp1:foreign");
    assert_eq!(applied.code, 0, "{}", applied.all());
}

#[test]
fn another_linux_is_erased_with_the_flag_that_the_plan_names() {
    let project = Project::new(&configuration(""));
    run(&project, "simulate other-linux cp1");
    assert!(run(&project, "plan --simulate").all().contains("`--erase prod-cp1`"));
    let applied = run(&project, "apply --simulate --yes --erase prod-cp1");
    assert_eq!(applied.code, 0, "{}", applied.all());
}

#[test]
fn a_member_on_a_vlan_is_reinstalled_from_an_installer_that_reaches_it() {
    let yaml = format!("{}policy: {{ remove: true }}\n", configuration(""));
    for names_image in [true, false] {
        let project = Project::new(&yaml);
        assert_eq!(run(&project, "apply --simulate --yes -q").code, 0);
        run(&project, "simulate hardware w1 vlan");
        run(&project, "node reinstall w1 --simulate");
        let plan = run(&project, "plan --simulate -o json").stdout;
        assert!(plan.contains("over the VLAN vlan10") && !plan.contains("drain:"), "{plan}");

        if names_image {
            let image = "nixos-anywhere: { kexec: https://example.com/installer.tar.gz }";
            project.write("nix8s.yaml", yaml.replace("nixos-anywhere: {}", image).as_bytes());
        } else {
            run(&project, "simulate boot-installer w1");
        }
        let applied = run(&project, "apply --simulate --yes");
        assert!(applied.code == 0 && applied.all().contains("install"), "{}", applied.all());
    }
}

/// Runs the real probe after `setup`, with `root` as the root directory.
fn probe(mut shell: Command, setup: &str, root: &Path) -> Equipment {
    let script = format!("set -e\n{setup}\nset +e\n{}", on_node::PROBE);
    let output = shell.args(["-c", &script, "probe"]).arg(root).output().unwrap();
    let probe = on_node::parse_probe(&String::from_utf8_lossy(&output.stdout));
    (*probe.unwrap_or_else(|error| panic!("{error}: {output:?}")).equipment.unwrap()).clone()
}

#[test]
fn the_probe_reads_interfaces_from_the_real_kernel() {
    let setup = "mount -t sysfs none /sys
        ip link add name enp1s0 type veth peer name peer0
        ip link property add dev enp1s0 altname ens1
        ip link add name br0 type bridge
        ip link set enp1s0 master br0 up
        ip address add 192.0.2.1/24 dev br0
        ip link set br0 up
        ip route add default via 192.0.2.254";
    let isolated = || {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--net", "--mount", "sh"]);
        command
    };
    if !isolated().args(["-ec", setup]).output().is_ok_and(|output| output.status.success()) {
        return nix8s_lab::report_skipped("iproute2 and the right to create network namespaces are needed");
    }
    let found = probe(isolated(), setup, Path::new(""));
    assert_eq!(found.architecture.as_deref(), Some(std::env::consts::ARCH));
    let (port, bridge) = (&found.interfaces["enp1s0"], &found.interfaces["br0"]);
    assert_eq!((&port.altnames[..], port.has_link), (&["ens1".to_owned()][..], Some(false)));
    assert_eq!(found.interfaces["peer0"].has_link, None, "it is switched off");
    assert_eq!(bridge.lower, ["enp1s0"]);
    assert!(bridge.has_default_route && bridge.addresses.contains(&"192.0.2.1".parse().unwrap()));
}

/// The sysfs of a server with Secure Boot: a multipath NVMe disk behind Intel VMD and a built-in PCIe port, a USB disk
/// whose controller needs a PHY, a VLAN on a card with a vendor's driver, and a Wi-Fi card.
const SERVER: &str = r#"cd "$1"
drive() { # DEVICE MODULE
    mkdir -p "$1/driver" "sys/module/$2/holders"
    ln -s "$PWD/sys/module/$2" "$1/driver/module"
    [ "$2" = pcieportdrv ] || echo live >"sys/module/$2/initstate"
}
disk() { # DIRECTORY DEVICE
    mkdir -p "$1" && echo 1000 >"$1/size" && ln -s "$PWD/$2" "$1/device" && ln -s "$PWD/$1" sys/block/
}
mkdir -p sys/block sys/class/net sys/firmware/efi/efivars proc/sys/kernel lib/modules/6.1
vmd=sys/devices/pci0/0e.0 subsystem=sys/devices/virtual/nvme-subsystem/nvme-subsys0 usb=sys/devices/pci0/14.0
drive $vmd vmd; drive $vmd/port pcieportdrv; drive $vmd/port/00.0 nvme
mkdir -p $vmd/port/00.0/nvme/nvme0
disk $subsystem/nvme0n1 $subsystem; ln -s "$PWD/$vmd/port/00.0/nvme/nvme0" $subsystem/
drive $usb usb_storage; disk $usb/block/sda $usb
drive sys/devices/phy0 phy_usb; mkdir $usb/supplier:phy0; ln -s "$PWD/sys/devices/phy0" $usb/supplier:phy0/supplier
echo 6.1 >proc/sys/kernel/osrelease
echo 'kernel/usb/uas.ko.xz: kernel/usb/usb-storage.ko.xz kernel/scsi/scsi_mod.ko.xz' >lib/modules/6.1/modules.dep
card=sys/devices/pci0/1f.0
drive $card r8168; echo OE >sys/module/r8168/taint
mkdir -p $card/net/lab1 sys/class/net/lab10/lower_lab1 sys/class/net/veth1
ln -s "$PWD/$card" $card/net/lab1/device; ln -s "$PWD/$card/net/lab1" sys/class/net/
echo DEVTYPE=vlan >sys/class/net/lab10/uevent
mkdir -p sys/class/net/lab2/device; echo DEVTYPE=wlan >sys/class/net/lab2/uevent
printf '\006\000\000\000\001' >sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c
echo 'MemTotal:        2048 kB' >proc/meminfo"#;

#[test]
fn the_probe_follows_each_disk_through_its_controllers() {
    let root = tempfile::tempdir().unwrap();
    let found = probe(Command::new("sh"), SERVER, root.path());
    let set = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
    assert_eq!(found.drivers["/dev/nvme0n1"], set(&["nvme", "vmd"]));
    assert_eq!(found.drivers["/dev/sda"], set(&["phy_usb", "usb_storage"]));
    assert_eq!(found.dependents, [("usb_storage".to_owned(), set(&["uas"]))].into());
    assert_eq!((&found.drivers["lab1"], &found.out_of_tree), (&set(&["r8168"]), &set(&["r8168"])));
    let kinds: Vec<_> = found.interfaces.iter().map(|(name, found)| (name.as_str(), found.kind)).collect();
    assert_eq!(
        kinds,
        [("lab1", InterfaceKind::Card), ("lab10", InterfaceKind::Vlan), ("lab2", InterfaceKind::Wireless)]
    );
    assert_eq!(
        (found.firmware, found.secure_boot, found.memory),
        (Some(Firmware::Uefi), true, Some(2 << 20))
    );

    let container = "mkdir -p \"$1/run/systemd\"; echo systemd-nspawn >\"$1/run/systemd/container\"";
    let found = probe(Command::new("sh"), container, root.path());
    assert_eq!(
        (found.firmware, found.secure_boot, found.memory, found.drivers.len()),
        (None, false, None, 0)
    );
}

#[test]
fn doctor_asks_nix_for_the_needs_and_changes_no_file() {
    let project = Project::new(&configuration("").replace("10.0.0.", "127.0.0."));
    let machine = r#"{"os":"installer","hardware":{"uuid":"u","macs":[],"disks":[]},"equipment":{"secure_boot":true},
        "mark":null,"running":null,"copied":[],"kubelet":false,"datastore":false,"distribution_state":false}"#;
    project.write("probe.json", machine.as_bytes());
    let ssh = "case \" $* \" in *' -V '*) echo OpenSSH_9.2p1 >&2 ;; *' -O '*) ;; *) cat \"$HOME/probe.json\"; printf '\\nnix8s: ended with 0\\n' >&2 ;; esac";
    let nix = r#"case $* in *--no-write-lock-file*) echo '{"prod-w1":{"needs":{"isSigned":true}},"prod-w2":{"needs":null}}' ;; esac"#;
    project.programs(&[("ssh", ssh), ("nix", nix)]);
    let path = format!("{}:{}", project.path().join("bin").display(), std::env::var("PATH").unwrap());
    let mut doctor = project.command(&["doctor"]);
    let output = Ran::from(doctor.env("PATH", path).env("HOME", project.path()).output().unwrap()).all();
    assert!(output.contains("the hardware of prod-w1 fits its system"), "{output}");
    assert!(output.contains("prod-w2 has Secure Boot enabled"), "{output}");
    assert!(
        !project.path().join("nix8s.lock").exists() && !project.path().join("state/prod/flakes").exists()
    );
}
