//! Refuses impossible disk layouts. `nix/disko/checks.nix` refuses the same layouts.

use super::super::fleet::member::Member;
use super::super::get;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks the disk layout in `install`.
pub fn check_disk_layout(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let tree = &*member.settings.tree;
    let Some(install) = tree.get("install").filter(|_| member.settings.install) else { return };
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
