//! A USB stick that `nix8s iso build` makes, in virtual machines: it boots, installs them, and is not needed any more.
//! Needs the sources in `NIX8S_NIXPKGS` and `NIX8S_DISKO` (development/lab.md).

use std::fs;
use std::process::Command;

use nix8s_lab::Console;
use nix8s_lab::Firmware;
use nix8s_lab::Lab;

use crate::place;

/// Runs a script in the project, and returns all that it printed.
fn ran(lab: &Lab, script: &str) -> String {
    const NIX8S: &str = r#"
        cd project
        if [ ! -e ../bin/nix8s ]; then install -D --target-directory=../bin "$0" "$0-node"; fi
        PATH=$HOME/bin:$PATH
        exec 2>&1"#;
    let script = format!("{NIX8S}\n{script}");
    let mut bash = Command::new("bash");
    bash.args(["-uc", &script, place::NIX8S]).env("XDG_RUNTIME_DIR", lab.home());
    place::operator(lab, &mut bash).stdout
}

/// Builds the image of the whole cluster.
fn built(lab: &Lab) -> String {
    fs::write(lab.home().join("project/disk.key"), "a key").unwrap();
    let output = ran(lab, "nix8s secrets generate && nix8s iso build prod && ls -d prod.iso/iso/*");
    let image = format!("project/{}", output.trim().lines().last().unwrap());
    assert!(image.ends_with(".iso"), "{output}");
    image
}

/// Waits until the installed system of the first machine answers. Its console may ask for a login before its SSH server has started.
fn is_up(lab: &Lab, machine: &mut Console) {
    machine.read_until("prod-cp1 login:");
    place::done(
        lab,
        "timeout 300 sh -c 'until ssh-keyscan -T 30 -p 2201 127.0.0.1 2>&1 | grep -q ed25519; do sleep 1; done'",
    );
}

#[test]
fn a_machine_is_installed_from_a_usb_stick() {
    let Some(lab) = Lab::with_images_or_skip() else { return };
    let image = built(&lab);

    // It boots without UEFI, but the system that it installs would not: nothing is erased.
    let mut machine = lab.power_on(1, Firmware::Bios, Some(&image));
    machine.read_until("This installs prod-cp1, and erases:");
    machine.read_until("Type prod-cp1 to go on: ");
    machine.type_line("prod-cp1");
    machine.read_until("set boot.loader to grub, or switch the firmware to UEFI");
    machine.read_until("error: prod-cp1 is not installed.");
    drop(machine);

    let mut machine = lab.power_on(1, Firmware::Uefi, Some(&image));
    machine.read_until("Type prod-cp1 to go on: ");
    machine.type_line("yes");
    machine.read_until("yes is not prod-cp1\nNothing was erased.");
    machine.read_until("Press Enter to start over.");
    machine.type_line("");
    machine.read_until("Type prod-cp1 to go on: ");
    machine.type_line("prod-cp1");
    machine.read_until("prod-cp1 is installed.");
    machine.read_until("nix8s apply --accept-host-key ");
    let key = machine.read_until("\n");
    drop(machine);

    // Without the stick, it is the machine that nix8s expects.
    let mut machine = lab.power_on(1, Firmware::Uefi, None);
    is_up(&lab, &mut machine);
    let plan = ran(&lab, &format!("nix8s apply --accept-host-key {}", key.trim()));
    assert!(plan.contains("adopts 1 machine and initialises the cluster on prod-cp1"), "{plan}");
}

#[test]
fn a_stick_installs_the_minimal_system_and_nix8s_plans_the_full_one() {
    let Some(lab) = Lab::with_images_or_skip() else { return };
    ran(&lab, "sed -i 's/iso: {}/iso: { system: minimal }/' nix8s.yaml; grep -q minimal nix8s.yaml");
    let mut machine = lab.power_on(1, Firmware::Uefi, Some(&built(&lab)));
    machine.read_until("Type prod-cp1 to go on: ");
    machine.type_line("prod-cp1");
    machine.read_until("nix8s apply --accept-host-key ");
    let key = machine.read_until("\n");
    drop(machine);

    let mut machine = lab.power_on(1, Firmware::Uefi, None);
    is_up(&lab, &mut machine);
    let plan = ran(&lab, &format!("nix8s apply -v --accept-host-key {}", key.trim()));
    assert!(plan.contains("adopts 1 machine") && plan.contains("switch:prod-cp1"), "{plan}");
}

#[test]
fn the_key_of_encrypted_disks_is_typed() {
    let Some(lab) = Lab::with_images_or_skip() else { return };
    let mut machine = lab.power_on(2, Firmware::Uefi, Some(&built(&lab)));
    let typed = |machine: &mut Console, first: &str, second: &str, then: &str| {
        for (question, answer) in
            [("Type prod-w1 to go on: ", "prod-w1"), ("Key: ", first), ("Again: ", second)]
        {
            machine.read_until(question);
            machine.type_line(answer);
        }
        machine.read_until(then);
    };
    typed(
        &mut machine,
        "a key",
        "another",
        "these are two keys\nNothing was erased.\n\nPress Enter to start over.",
    );
    machine.type_line("");
    typed(&mut machine, "a key", "a key", "prod-w1 is installed.");
}
