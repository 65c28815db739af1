//! `nix8s iso build --write`: which disks an image is written to. The disk is a file, and a stand-in for lsblk describes it.

use serde_json::json;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

/// The beginning of an ISO 9660 image with this label, and a megabyte more.
fn image(label: &str) -> Vec<u8> {
    let mut bytes = vec![0; 32_808];
    bytes[32_769..32_774].copy_from_slice(b"CD001");
    bytes.extend(format!("{label:32}").bytes().chain(std::iter::repeat_n(1, 1 << 20)));
    bytes
}

const BEFORE: &[u8] = b"holiday photos";

/// Writes the image of `prod-w1` with these flags, and returns the result and what is on the stick afterwards.
fn write(label: &str, differences: &serde_json::Value, flags: &[&str]) -> (Ran, Vec<u8>) {
    let project = Project::new(SMALL);
    project.write("w1.iso", &image(label));
    project.write("stick", BEFORE);
    let mut disk = json!({ "path": "stick", "type": "disk", "size": 1_u64 << 34, "model": "Stick", "ro": false, "tran": "usb" });
    disk.as_object_mut().unwrap().extend(differences.as_object().unwrap().clone());
    project.programs(&[("lsblk", &format!("echo '{}'", json!({ "blockdevices": [disk] })))]);
    let mut command = project.command(&[&["iso", "build", "w1", "--image", "w1.iso"], flags].concat());
    let ran = Ran::from(command.env("PATH", project.path().join("bin")).output().unwrap());
    (ran, std::fs::read(project.path().join("stick")).unwrap())
}

#[test]
fn the_image_of_a_machine_is_written_to_the_stick_that_was_named() {
    let (ran, stick) = write("NIX8S-PROD-W1", &json!({}), &["--write", "stick", "--yes"]);
    assert_eq!(ran.stdout, "stick now boots prod-w1.\n", "{}", ran.all());
    assert!(stick == image("NIX8S-PROD-W1"));
}

#[test]
fn nothing_is_written_to_an_unfit_disk_from_a_wrong_image_or_without_approval() {
    let approved: &[&str] = &["--write", "stick", "--yes"];
    for (label, disk, flags, reason) in [
        ("NIX8S-PROD-W2", json!({}), approved, "w1.iso is not the image of prod-w1"),
        ("NIX8S-PROD-W1", json!({ "size": 1_000_000 }), approved, "holds 1 MB, but the image needs 2 MB"),
        ("NIX8S-PROD-W1", json!({ "mountpoints": ["/"] }), approved, "stick is a system disk"),
        ("NIX8S-PROD-W1", json!({ "tran": "sata" }), approved, "is an internal disk"),
        ("NIX8S-PROD-W1", json!({}), &approved[..2], "there is no terminal to ask for approval"),
    ] {
        let (ran, stick) = write(label, &disk, flags);
        assert!(ran.code == 4 && ran.stderr.contains(reason), "{}", ran.all());
        assert_eq!(stick, BEFORE, "{reason}");
    }
}

/// Writing to this device fails, as it does to a stick that is pulled out.
#[test]
fn a_stick_that_stops_taking_data_is_reported_as_not_bootable() {
    let (ran, _) = write("NIX8S-PROD-W1", &json!({}), &["--write", "/dev/full", "--yes"]);
    assert!(ran.code != 0 && ran.stderr.contains("the disk failed after 0 MB were written"), "{}", ran.all());
    assert!(ran.stderr.contains("The disk is not bootable. Reconnect the disk"), "{}", ran.all());
}

#[test]
fn the_generic_image_needs_a_public_key_and_a_private_key_is_not_printed() {
    let project = Project::new(SMALL);
    project.write("id", b"-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXk\n");
    let private = project.run(&["iso", "build", "--key", "id"]);
    assert!(
        private.stderr.contains("id contains no public SSH key") && !private.all().contains("b3Blbn"),
        "{}",
        private.all()
    );
    let none = Ran::from(project.command(&["iso", "build"]).env("HOME", project.path()).output().unwrap());
    assert!(none.stderr.contains("found no public SSH key"), "{}", none.all());
}

#[test]
fn a_truncated_key_is_refused_with_its_line() {
    const KEY: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIM72qkcSlpWiR3V5N8SpJJTWHdQTCNsD9AmYtuD0IMUq";
    let project = Project::new(SMALL);
    project.write("keys", format!("{KEY}\n# a colleague\n{}\n", &KEY[..60]).as_bytes());
    let ran = project.run(&["iso", "build", "--key", "keys"]);
    assert!(ran.stderr.contains("line 3 of keys is not a complete public SSH key"), "{}", ran.all());
}
