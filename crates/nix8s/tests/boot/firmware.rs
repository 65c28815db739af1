//! Firmware in QEMU boots over DHCP, TFTP and HTTP into a running kernel.

use std::fs;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;

use super::place::Place;
use super::place::is_root;
use super::place::is_there;

const QEMU: &str = "qemu-system-x86_64";
/// UEFI for virtual machines, from Debian's package `ovmf`.
const OVMF: &str = "/usr/share/OVMF/OVMF_CODE.fd";
const QEMU_ARM64: &str = "qemu-system-aarch64";
/// UEFI for arm64, from Debian's package `qemu-efi-aarch64`.
const AAVMF: &str = "/usr/share/qemu-efi-aarch64/QEMU_EFI.fd";
/// A statically linked shell, from Debian's package `busybox-static`.
const SHELL: &str = "/bin/busybox";

/// Starts a virtual machine on the test's network, waits until it ends, and prints the output of its serial port. It
/// does not use KVM, which some computers that run tests do not have.
const POWER_ON: &str = r#"
    ip tuntap add machine mode tap
    ip link set machine master lan up
    power_on() {
        timeout 600 qemu-system-x86_64 -accel tcg -machine q35,graphics=off -m 1024 -display none -serial stdio -no-reboot -boot n \
            -netdev tap,id=lan,ifname=machine,script=no,downscript=no "$@" </dev/null 2>>qemu | tr -d '\000\r' | tee said
    }
"#;

/// The kernel of this computer, or the one that `NIX8S_KERNEL` names.
fn kernel() -> Option<PathBuf> {
    let named = std::env::var_os("NIX8S_KERNEL").map(PathBuf::from);
    let here = fs::read_dir("/boot").into_iter().flatten().flatten().map(|entry| entry.path());
    let mut here = here
        .filter(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("vmlinuz")));
    let found = named.or_else(|| here.next()).filter(|path| fs::File::open(path).is_ok());
    if found.is_none() {
        nix8s_lab::skipped("there is no kernel, neither in /boot nor in $NIX8S_KERNEL");
    }
    found
}

/// Creates an image for this computer's processor.
fn put_image(place: &Place) -> Option<()> {
    if std::env::var_os("NIX8S_LAB").is_some_and(|lab| lab == "off") {
        nix8s_lab::skipped("NIX8S_LAB is off, and virtual machines take minutes");
        return None;
    }
    let kernel = kernel()?;
    if let Some(program) = [SHELL, "cpio"].iter().find(|program| !is_there(program)) {
        nix8s_lab::skipped(&format!("{program} is not installed"));
        return None;
    }
    put(place, "files/installer", &kernel, Path::new(SHELL), "ttyS0");
    Some(())
}

/// Creates an image whose system prints its kernel arguments and then reboots, which ends QEMU.
fn put(place: &Place, image: &str, kernel: &Path, shell: &Path, console: &str) {
    place.put("root/init", "#!/bin/busybox sh\n/bin/busybox mkdir /proc\n/bin/busybox mount -t proc proc /proc\necho RUNS $(/bin/busybox cat /proc/cmdline)\n/bin/busybox reboot -f\n");
    place.put("root/bin/busybox", fs::read(shell).unwrap());
    let pack = "chmod +x init bin/busybox; find . | cpio --quiet -o -H newc";
    let packed = Command::new("sh").args(["-c", pack]).current_dir(place.at("root")).output().unwrap();
    assert!(packed.status.success());
    place.put(&format!("{image}/initrd"), packed.stdout);
    place.put(&format!("{image}/kernel"), fs::read(kernel).unwrap());
    place.put(&format!("{image}/cmdline"), format!("console={console} panic=1 quiet no_timer_check\n"));
}

const FULL: &str = "{ range: 10.77.0.100-10.77.0.120 }";

#[test]
fn a_bios_machine_boots_its_installer() {
    let place = Place::new(FULL);
    if put_image(&place).is_none() {
        return;
    }
    let script = format!(
        "{POWER_ON}\nserve --files files\npower_on -device virtio-net-pci,netdev=lan,mac=52:54:00:00:00:01"
    );
    let Some(printed) = place.run(&[QEMU], &script) else { return };
    assert!(
        printed.contains("RUNS")
            && printed.contains("nix8s.report=http://10.77.0.1:8080/v1/nodes/52-54-00-00-00-01/"),
        "{printed}"
    );
    assert!(
        place
            .served()
            .contains("lab-one (52:54:00:00:00:01): iPXE gets its installer: it was never installed"),
        "{}",
        place.served()
    );
}

#[test]
fn a_uefi_machine_boots_its_installer_next_to_another_dhcp_server() {
    if !is_root() {
        return nix8s_lab::skipped("dnsmasq runs as root only");
    }
    let place = Place::new("{ mode: proxy }");
    if put_image(&place).is_none() {
        return;
    }
    let script = format!(
        "{POWER_ON}
        cp /usr/share/OVMF/OVMF_VARS.fd variables
        ip netns add other
        ip link add port2 type veth peer name eth0 netns other
        ip link set port2 master lan up
        ip -n other link set eth0 up
        ip -n other address add 10.77.0.2/24 dev eth0
        ip netns exec other dnsmasq --port=0 --interface=eth0 --bind-interfaces --user=root --group=root --pid-file= \
            --dhcp-range=10.77.0.50,10.77.0.60 --dhcp-leasefile=\"$PWD/leases\"
        serve --files files
        power_on -device virtio-net-pci,netdev=lan,mac=52:54:00:00:00:01,romfile= -device virtio-rng-pci \
            -drive if=pflash,format=raw,readonly=on,file={OVMF} -drive if=pflash,format=raw,file=variables"
    );
    let Some(printed) = place.run(&[QEMU, OVMF, "dnsmasq", "/usr/lib/ipxe/snponly.efi"], &script) else {
        return;
    };
    assert!(printed.contains("RUNS"), "{printed}\n{}", place.served());
    assert!(place.served().contains("UEFI x86-64 firmware gets snponly.efi"), "{}", place.served());
}

/// `NIX8S_ARM64` names a directory with `kernel`, `busybox` (Debian's linux-image-cloud-arm64 and busybox-static) and iPXE's `snponly.efi`
/// for arm64, which Debian does not have.
#[test]
fn an_arm64_machine_boots_the_installer_for_its_processor() {
    let Some(files) = std::env::var_os("NIX8S_ARM64").map(PathBuf::from) else {
        return nix8s_lab::skipped("NIX8S_ARM64 is not set");
    };
    let place = Place::new(FULL);
    if put_image(&place).is_none() {
        return;
    }
    let (kernel, shell) = (files.join("kernel"), files.join("busybox"));
    put(&place, "files/installer/aarch64", &kernel, &shell, "ttyAMA0");
    place.put("files/ipxe/arm64/snponly.efi", fs::read(files.join("snponly.efi")).unwrap());
    let script = format!(
        "{POWER_ON}\nserve --files files
        timeout 900 {QEMU_ARM64} -machine virt -cpu cortex-a57 -m 1024 -display none -serial stdio -no-reboot -bios {AAVMF} \
            -netdev tap,id=lan,ifname=machine,script=no,downscript=no -device virtio-rng-pci \
            -device virtio-net-pci,netdev=lan,mac=52:54:00:00:00:01,romfile= </dev/null 2>>qemu | tr -d '\\000\\r' | tee said"
    );
    let Some(printed) = place.run(&[QEMU_ARM64, AAVMF], &script) else { return };
    assert!(printed.contains("RUNS"), "{printed}\n{}", place.served());
    assert!(place.served().contains("UEFI arm64 firmware gets arm64/snponly.efi"), "{}", place.served());
}
