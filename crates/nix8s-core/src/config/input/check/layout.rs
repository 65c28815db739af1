//! Refuses impossible disk layouts. `nix/disko/checks.nix` refuses the same layouts.

use super::super::fleet::member::Member;
use super::super::get;
use crate::model::DiskRule;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks the disk layout in `install`.
pub fn check_disk_layout(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let tree = &*member.settings.tree;
    let Some(install) = tree.get("install").filter(|_| member.settings.install) else { return };
    check_system_disk(member, path, report);
    let mut say = |at: &[&str], message: &str, help: &str| {
        let Some(found) = tree.get_path(at) else { return };
        let path = format!("{}.{}", member.find_owner(path, &at[..1]).as_path(), at.join("."));
        let (message, help) = (message.to_owned(), Some(help.to_owned()));
        report.add_error(Problem {
            code: code::UNFIT,
            span: found.span,
            path: &Path::Printed(&path),
            message,
            help,
        });
    };
    let is_size =
        |key| install.get(key).and_then(Tree::text).is_some_and(|size| size != "rest" && size != "none");
    if tree.get("disko").is_some() {
        for key in ["swapSize", "rootSize"].into_iter().filter(|key| is_size(key)) {
            say(&["install", key], "cannot be used together with disko", "set the size under disko");
        }
        if member.settings.encryption.is_some() {
            let help = "use disko's type luks, with passwordFile: /run/nix8s-disk.key";
            say(&["install", "encryption"], "cannot be used together with disko", help);
        }
        return;
    }
    if tree.get_path(&["install", "disks", "main"]).is_none() {
        return;
    }
    let profile = get::text(install, &["profile"]).unwrap_or_default();
    let limits = member.settings.disks.rule.as_ref().and_then(|rule| rule.min_gb.zip(rule.max_gb));
    if limits.is_some_and(|(min, max)| min > max) {
        say(
            &["install", "disks", "main"],
            "the rule matches no disk, because minGb is above maxGb",
            "swap the two sizes",
        );
    }
    if profile == "raid" && member.settings.disks.rule.is_some() {
        say(
            &["install", "disks", "main"],
            "a rule cannot select one disk of a mirror",
            "set a path for each of the two disks",
        );
    }
    if profile == "raid" && get::text(tree, &["boot", "loader"]).as_deref() == Some("systemd-boot") {
        let message = "systemd-boot is installed on only one disk, so the machine could not boot from the second RAID disk";
        say(&["boot", "loader"], message, "remove boot.loader, or set it to grub");
    }
    let file_system = get::text(install, &["filesystem", "type"]);
    if profile == "zfs" && file_system.is_some_and(|kind| kind != "ext4") {
        say(&["install", "filesystem", "type"], "the profile zfs always uses ZFS", "remove it");
    }
    let share = ["extensions", "linstor", "partitionFromRoot"];
    let Some(size) = tree.get_path(&share).filter(|size| size.as_bool() != Some(false)) else { return };
    if profile == "raid" {
        let help = "list dedicated disks in extensions.linstor.disks";
        say(&share, "cannot be used with the profile raid, which mirrors the disks", help);
    } else if profile == "thin" {
        say(&share, "with the profile thin, LINSTOR uses the thin pool vg0/thinpool", "remove it");
    } else if size.as_bool() == Some(true) && !is_size("rootSize") {
        let help = "set install.rootSize, or the size of the partition here";
        say(&share, "install.rootSize leaves no space for this partition", help);
    }
}

/// Warns of a system disk on which an installation would fail. A machine that is already installed is not affected.
fn check_system_disk(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let Some(disk) = member.settings.tree.get_path(&["install", "disks", "main"]) else { return };
    let (message, help) = if member.settings.disks.rule.as_ref().is_some_and(DiskRule::is_too_small) {
        (
            "the rule matches no disk, because rules skip disks below 8 GB",
            "raise maxGb, which is in gigabytes",
        )
    } else if disk.text().is_some_and(|device| is_partition(&device)) {
        (
            "is a partition, but an installation needs a whole disk",
            "name a disk that may be erased completely",
        )
    } else {
        return;
    };
    let path = format!("{}.install.disks.main", member.find_owner(path, &["install"]).as_path());
    report.add_warning(Problem {
        code: code::UNFIT_SYSTEM_DISK,
        span: disk.span,
        path: &Path::Printed(&path),
        message: message.to_owned(),
        help: Some(help.to_owned()),
    });
}

/// Whether the kernel or udev gives such a name to a partition.
fn is_partition(device: &str) -> bool {
    let stem = device.trim_end_matches(|c: char| c.is_ascii_digit());
    let begins_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| stem.starts_with(*prefix));
    let is_numbered_part = stem.ends_with("-part")
        || begins_with(&["/dev/sd", "/dev/vd", "/dev/xvd"])
        || (stem.ends_with('p') && begins_with(&["/dev/nvme", "/dev/mmcblk"]));
    device.starts_with("/dev/disk/by-part") || (stem != device && is_numbered_part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_recognised_by_its_name() {
        assert!(["/dev/sda1", "/dev/nvme0n1p2", "/dev/disk/by-partlabel/a"].into_iter().all(is_partition));
        assert!(
            !["/dev/sdp", "/dev/nvme0n1", "/dev/mmcblk0", "/dev/disk/by-id/ata-1"]
                .into_iter()
                .any(is_partition)
        );
    }
}
