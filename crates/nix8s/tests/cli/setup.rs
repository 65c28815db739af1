//! `setup`, which installs a machine from a USB stick: which machine it takes this one for.

use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::process::Stdio;

/// Runs it on an image with these machines, and types an answer. It ends at the disk, which is not there.
fn setup(machines: &[(&str, &str)], typed: &str) -> String {
    let place = tempfile::tempdir().unwrap();
    let (there, programs) = (place.path().join("machines"), place.path().join("bin"));
    for directory in [&there, &programs] {
        fs::create_dir(directory).unwrap();
    }
    for (name, mac) in machines {
        let text = format!("NAME={name} MAC={mac} DISKS=/dev/disk/by-id/none-of-{name} SYSTEM= DISKO=");
        fs::write(there.join(name), text).unwrap();
    }
    // Without this `id`, the script would run sudo.
    for (name, script) in [("id", "echo 0"), ("udevadm", "echo udevadm $1; exit 1")] {
        fs::write(programs.join(name), format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(programs.join(name), PermissionsExt::from_mode(0o755)).unwrap();
    }
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    let mut command = Command::new("bash");
    command.args(["-c", include_str!("../../../../nix/provisioners/setup.sh")]);
    command
        .env("PATH", path)
        .env("MACHINES", there)
        .env("APART", "prod-z1")
        .env("BEFORE", "")
        .env("AFTER", "");
    let mut running =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // It may have ended without a question.
    let _ = writeln!(running.stdin.take().unwrap(), "{typed}");
    let output = running.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn an_image_of_a_cluster_asks_which_machine_it_is_on() {
    let two = [("prod-w1", ""), ("prod-w2", "aa:bb:cc:00:00:01")];
    let output = setup(&two, "prod-w2");
    assert!(
        output.contains("prod-w1\nprod-w2") && output.contains("images of their own: prod-z1"),
        "{output}"
    );
    assert!(
        output.contains("the network card of prod-w2 is aa:bb:cc:00:00:01, and this machine has none"),
        "{output}"
    );
    let output = setup(&two, "prod-w1");
    assert!(
        output.contains("prod-w1 is installed on /dev/disk/by-id/none-of-prod-w1, which is not here"),
        "{output}"
    );
    for wrong in ["../machines/prod-w1", "", "prod"] {
        let output = setup(&two, wrong);
        assert!(output.contains("is none of them") && output.contains("Nothing was erased"), "{output}");
    }
}

#[test]
fn a_machine_of_a_cluster_is_recognised_by_its_network_card() {
    let cards = fs::read_dir("/sys/class/net").unwrap().flatten();
    let mut cards = cards.filter_map(|card| fs::read_to_string(card.path().join("address")).ok());
    let own = cards.next().expect("there is a loopback device");
    let output = setup(&[("prod-w1", "aa:bb:cc:00:00:01"), ("prod-w2", own.trim())], "");
    assert!(output.contains("prod-w2 is installed on") && !output.contains("Which of them"), "{output}");
}

#[test]
fn setup_waits_for_udev_before_it_looks_for_network_cards_and_continues_after_a_timeout() {
    let output = setup(&[("prod-w1", ""), ("prod-w2", "aa:bb:cc:00:00:01")], "");
    assert!(output.starts_with("udevadm settle\nThis image has these machines:"), "{output}");
}

/// Runs the hardware checks with these variables, on a machine with Secure Boot whose disk needs `3w_sas`. Returns
/// what they print.
fn check_hardware(variables: &str) -> String {
    let sys = tempfile::tempdir().unwrap();
    let script = format!(
        r#"set -euo pipefail
        mkdir -p block class/net/enp1s0/device devices/pci/{{driver,block/sda}} module/3w_sas firmware/efi/efivars
        touch module/3w_sas/initstate
        ln -s "$PWD/module/3w_sas" devices/pci/driver/module
        ln -s "$PWD/devices/pci/block/sda" block/
        printf '\6\0\0\0\1' >firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c
        stop() {{ echo "$1"; exit 1; }}
        NAME=w1 INTERFACES= INITRD='ahci 3w-sas' ROOT_DISKS="$PWD/sda" IS_SIGNED=1 SKIPPED=
        {variables}
        {}
        ensure_hardware_fits "$PWD"
        echo fits"#,
        include_str!("../../../../nix/provisioners/fits.sh")
    );
    let output = Command::new("bash").args(["-c", &script]).current_dir(sys.path()).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn nothing_is_erased_for_a_system_that_does_not_fit() {
    assert_eq!(check_hardware(""), "fits\n");
    for (variables, check, message) in [
        ("INTERFACES=missing0", "interface", "has no network interface missing0, only enp1s0:"),
        ("INITRD=ahci", "disk-driver", "add 3w_sas to nixos.boot.initrd.availableKernelModules"),
        ("IS_SIGNED=", "secure-boot", "disable Secure Boot"),
    ] {
        let output = check_hardware(variables);
        assert!(output.contains(message), "{output}");
        assert_eq!(check_hardware(&format!("{variables} SKIPPED='memory {check}'")), "fits\n");
    }
}
