//! The script that keeps network boot first, with the real efibootmgr on a directory of firmware variables.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

use std::fs;
use std::path::Path;
use std::process::Command;

use super::ROOT;
use super::report_skipped;

/// The vendor of the variables that UEFI defines.
const GLOBAL: &str = "8be4df61-93ca-11d2-aa0d-00e098032b8c";

const NEW: u16 = 0;
const EARLIER: u16 = 1;
const PORT_1: u16 = 2;
const PORT_2: u16 = 3;
const DELL_PXE: u16 = 4;
const OTHER_DISK: u16 = 5;

fn write_variable(directory: &Path, name: &str, value: &[u8]) {
    // The attributes: non-volatile, and accessible during and after the boot.
    fs::write(directory.join(format!("{name}-{GLOBAL}")), [&[7, 0, 0, 0], value].concat()).unwrap();
}

fn encode(numbers: impl IntoIterator<Item = u16>) -> Vec<u8> {
    numbers.into_iter().flat_map(u16::to_le_bytes).collect()
}

/// Writes an active load option whose device path has one node (UEFI 2.10, sections 3.1.3 and 10.3).
fn write_entry(directory: &Path, number: u16, label: &str, kind: [u8; 2], data: &[u8]) {
    let length = u16::try_from(data.len() + 4).unwrap();
    let path = [&kind[..], &encode([length]), data, &[0x7f, 0xff, 4, 0]].concat();
    let head = encode([1, 0, length + 4].into_iter().chain(label.encode_utf16()).chain([0]));
    write_variable(directory, &format!("Boot{number:04X}"), &[head, path].concat());
}

/// The boot order after the script has run; `None` without efibootmgr.
fn reorder(order: &[u16], booted_from: u16) -> Option<Vec<u16>> {
    if Command::new("efibootmgr").arg("--version").output().is_err() {
        report_skipped("there is no efibootmgr");
        return None;
    }
    let temporary = tempfile::tempdir().unwrap();
    let directory = temporary.path();
    let partition = |id: u8| [&[1, 0, 0, 0][..], &[0; 16], &[id; 16], &[2, 2]].concat();
    write_entry(directory, NEW, "Linux Boot Manager", [4, 1], &partition(1));
    write_entry(directory, EARLIER, "Linux Boot Manager", [4, 1], &partition(2));
    write_entry(directory, PORT_1, "UEFI: IP4 Intel(R) I350", [3, 11], &[1; 33]);
    write_entry(directory, PORT_2, "UEFI: IP4 Intel(R) I350", [3, 11], &[2; 33]);
    write_entry(directory, DELL_PXE, "PXE Device 1: Embedded NIC 1", [1, 4], &[3; 16]);
    write_entry(directory, OTHER_DISK, "debian", [4, 1], &partition(3));
    write_variable(directory, "BootOrder", &encode(order.iter().copied()));
    write_variable(directory, "BootCurrent", &encode([booted_from]));

    let mut script = Command::new("bash");
    script.arg(format!("{ROOT}/nix/disko/boot-order.sh"));
    // With these variables, libefivar uses the directory instead of this computer's firmware.
    script.env("LIBEFIVAR_OPS", "efivarfs").env("EFIVARFS_PATH", format!("{}/", directory.display()));
    let output = script.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let stored = fs::read(directory.join(format!("BootOrder-{GLOBAL}"))).unwrap();
    Some(stored[4..].chunks(2).map(|pair| u16::from_le_bytes([pair[0], pair[1]])).collect())
}

#[test]
fn network_boot_stays_first_after_an_installation() {
    for (order, booted_from, wanted) in [
        (vec![NEW, PORT_1, PORT_2, OTHER_DISK], OTHER_DISK, vec![PORT_1, NEW, PORT_2, OTHER_DISK]),
        (vec![NEW, PORT_1, PORT_2, OTHER_DISK], PORT_2, vec![PORT_1, PORT_2, NEW, OTHER_DISK]),
        (vec![NEW, DELL_PXE, EARLIER], EARLIER, vec![DELL_PXE, NEW, EARLIER]),
    ] {
        let Some(reordered) = reorder(&order, booted_from) else { return };
        assert_eq!(reordered, wanted);
    }
}

#[test]
fn the_boot_order_is_kept_if_network_boot_was_not_first() {
    for order in
        [vec![NEW], vec![NEW, OTHER_DISK, PORT_1], vec![NEW, EARLIER, PORT_1], vec![OTHER_DISK, PORT_1]]
    {
        let Some(reordered) = reorder(&order, PORT_1) else { return };
        assert_eq!(reordered, order);
    }
}
