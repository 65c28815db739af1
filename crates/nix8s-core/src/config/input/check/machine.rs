//! Checks a machine: its disks, hardware and NixOS options, and swap that kubeadm refuses.

use super::super::fleet::member::Member;
use super::super::get;
use super::super::get::is_feature_enabled;
use super::super::schema::matching::is_extension;
use super::context::CheckContext;
use crate::config::input::fleet::settings::list_named_disks;
use crate::config::input::schema::misplaced::advise_nesting;
use crate::model::Role;
use crate::model::provision::SystemDisk;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;
use crate::value::syntax::tree::Value;

/// Checks a machine.
pub fn check_machine(cx: &CheckContext<'_>, member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    check_install_settings(member, path, report);
    super::layout::check_disk_layout(member, path, report);
    super::link::check_links(member, path, report);
    super::bridge::check_stacked_links(member, path, report);
    check_hardware(member, path, report);
    warn_about_unknown_profiles(member, path, report);
    check_nixos_options(member, &member.find_owner(path, &["nixos"]).as_path(), report);
    let extensions = member.settings.tree.get("extensions").map(Tree::entries).unwrap_or_default();
    let owner = member.find_owner(path, &["extensions"]);
    extensions.iter().for_each(|extension| {
        warn_about_empty_feature(extension, &owner.as_path().key("extensions"), report);
    });
    let encryption = member.settings.tree.get("install").and_then(|install| install.entry("encryption"));
    let owner = member.find_owner(path, &["install"]);
    encryption
        .into_iter()
        .for_each(|entry| warn_about_empty_feature(entry, &owner.as_path().key("install"), report));
    if !has_simple_disk_layout(&member.settings.tree) {
        check_disks(member, &member.find_owner(path, &["install", "extensions", "disko"]).as_path(), report);
        let owner = member.find_owner(path, &["install"]);
        check_file_system(member, &owner.as_path(), report);
        check_swap(cx, member, &owner.as_path(), report);
    }
}

/// The built-in profiles. `nix/profiles/default.nix` has the same names.
const PROFILES: [&str; 6] = ["minimal", "staged-hive", "base", "kubernetes", "control-plane", "worker"];

fn warn_about_unknown_profiles(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    for profile in member.settings.tree.get("profiles").map(Tree::items).unwrap_or_default() {
        let Some(name) = profile.text().filter(|name| !PROFILES.contains(&&**name)) else { continue };
        let message =
            format!("nix8s has no profile {name}, so the name has no effect unless your own modules read it");
        let (owner, help) = (
            member.find_owner(path, &["profiles"]),
            super::super::resolve::suggest_name(&name, PROFILES.into_iter()),
        );
        report.add_warning(Problem {
            code: code::NO_EFFECT,
            span: profile.span,
            path: &owner.as_path().key("profiles"),
            message,
            help,
        });
    }
}

/// Checks for settings that contradict the hardware.
fn check_hardware(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let tree = &*member.settings.tree;
    let mut say = |at: &[&str], message: &str| {
        let Some(found) = tree.get_path(at) else { return };
        let owner = member.find_owner(path, &at[..1]);
        let path = format!("{}.{}", owner.as_path(), at.join("."));
        let (path, help) = (&Path::Printed(&path), Some("remove it".to_owned()));
        report.add_error(Problem {
            code: code::UNFIT,
            span: found.span,
            path,
            message: message.to_owned(),
            help,
        });
    };
    if get::text(tree, &["system"]).as_deref() == Some("aarch64-linux") {
        say(&["hardware", "cpu", "vendor"], "an Intel or AMD CPU cannot run an aarch64 system");
    }
    let gpu = tree.get_path(&["extensions", "gpu"]).filter(|gpu| is_feature_enabled(gpu));
    let is = |key, word| gpu.and_then(|gpu| get::text(gpu, &[key])).is_some_and(|text| text == word);
    if is("vendor", "amd") && (is("package", "beta") || is("package", "production")) {
        say(
            &["extensions", "gpu", "package"],
            "AMD's driver is part of the kernel, so its version cannot be selected",
        );
    }
}

/// Warns about an empty map, which does not switch a feature on.
pub fn warn_about_empty_feature(feature: &Entry, above: &Path<'_>, report: &mut Report) {
    if matches!(&feature.tree.value, Value::Map(entries) if entries.is_empty()) && !is_extension(&feature.key)
    {
        let message = format!("has no effect: the map is empty, so {} stays disabled", feature.key);
        let help = Some("write enable: true, or remove the key".to_owned());
        let path = &above.key(&feature.key);
        report.add_warning(Problem { code: code::NO_EFFECT, span: feature.key_span, path, message, help });
    }
}

/// Whether a machine has one disk and no settings that need the disk checks. Most machines qualify, so skipping the checks saves
/// time.
fn has_simple_disk_layout(tree: &Tree) -> bool {
    let install = tree.get("install").map(Tree::entries).unwrap_or_default();
    let disks = tree.get_path(&["install", "disks"]).map(Tree::entries).unwrap_or_default();
    let alone = |entry: &Entry| matches!(&*entry.key, "disks" | "profile" | "enable" | "rootSize");
    install.iter().all(alone)
        && disks.len() < 2
        && tree.get("extensions").is_none()
        && tree.get("disko").is_none()
}

fn check_install_settings(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let (tree, disks) = (&*member.settings.tree, &member.settings.disks);
    let installs = member.machine.provisioner.row().disk != SystemDisk::HasSystem && member.settings.install;
    let has_layout = tree.get("disko").is_some() || disks.main.is_some();
    if installs && !has_layout {
        let message = "has no system disk".to_owned();
        let help = Some(
            "set install.disk to a path below /dev/disk/by-id, or to {} for the only built-in disk"
                .to_owned(),
        );
        let span = member.entry.key_span;
        let template = member.entry.tree.get("node").and_then(Tree::text).unwrap_or_default();
        let above = Path::Root.key("nodes");
        let above = above.key(&template);
        let tables = [*path, path.key("install"), above, above.key("install")];
        report.add_missing_key(&tables, Problem { code: code::NO_DISK, span, path, message, help });
    }
    let Some(profile) = tree.get_path(&["install", "profile"]) else { return };
    let is_laid_out = installs || (member.settings.install && disks.main.is_some());
    let has_mirror =
        tree.get_path(&["install", "disks", "data"]).is_some_and(|disks| !disks.items().is_empty())
            || tree.get("disko").is_some();
    let install = path.key("install");
    let mut missing = |what: &str, help: &str| {
        let message = format!("the profile {} needs {what}", profile.text().unwrap_or_default());
        let (span, path) = (profile.span, &install.key("profile"));
        report.add_error(Problem { code: code::MISSING, span, path, message, help: Some(help.to_owned()) });
    };
    match profile.text().as_deref() {
        Some("etcd-optimized") if is_laid_out && disks.etcd.is_none() => {
            missing("a disk for etcd", "set install.disks.etcd");
        }
        Some("raid") if is_laid_out && has_layout && !has_mirror => {
            missing("a second disk", "list the second disk of the mirror in install.disks.data");
        }
        Some("custom") if installs && tree.get("disko").is_none() => {
            missing("disko", "describe the layout under disko");
        }
        _ => {}
    }
}

/// Refuses keys with dots instead of nested maps. Checks the top level only: `environment.etc`, for example, has keys with dots.
fn check_nixos_options(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    const USE_PACKAGES: &str = "list the names under `packages`, next to `nixos`: packages: [htop]";
    let above = path.key("nixos");
    let packages = member.settings.tree.get_path(&["nixos", "environment", "systemPackages"]);
    let is_name = |item: &&Tree| item.text().is_some_and(|text| !text.contains(['/', ' ']));
    let expression = packages.filter(|packages| packages.text().is_some());
    if let Some(item) = packages.map(Tree::items).unwrap_or_default().iter().find(is_name).or(expression) {
        let message = "environment.systemPackages takes Nix values, and not names".to_owned();
        report.add_error(Problem {
            code: code::UNFIT,
            span: item.span,
            path: &above,
            message,
            help: Some(USE_PACKAGES.to_owned()),
        });
    }
    for entry in member.settings.tree.get("nixos").map(Tree::entries).unwrap_or_default() {
        if !entry.key.contains('.') {
            continue;
        }
        let message = "is read as a single key with dots, and NixOS has no option of that name".to_owned();
        let help = Some(if &*entry.key == "environment.systemPackages" {
            USE_PACKAGES.to_owned()
        } else {
            advise_nesting(&entry.key)
        });
        let (span, path) = (entry.key_span, &above.key(&entry.key));
        report.add_error(Problem { code: code::UNKNOWN_KEY, span, path, message, help });
    }
}

fn check_disks(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let named = list_named_disks(&member.settings.tree);
    let customs = member.settings.disks.custom.len();
    if named.len() + customs < 2 {
        return;
    }
    let mut seen: Vec<std::borrow::Cow<'_, str>> =
        member.settings.disks.custom.iter().map(|d| d.as_str().into()).collect();
    let mut by_kernel = Vec::new();
    for tree in named {
        let Some(device) = tree.text() else { continue };
        if seen.contains(&device) {
            let message = format!("{device} is used for two purposes");
            report.add_error(Problem { code: code::DISK_TWICE, span: tree.span, path, message, help: None });
        }
        if is_kernel_name(&device) {
            by_kernel.push((tree.span, device.to_string()));
        }
        seen.push(device);
    }
    if let Some((span, _)) = by_kernel.first() {
        warn_about_kernel_names(*span, &by_kernel, path, report);
    }
}

/// Whether the kernel chose a disk's name: it numbers disks as they respond, so the name may change at the next boot.
fn is_kernel_name(device: &str) -> bool {
    let Some(name) = device.strip_prefix("/dev/") else { return false };
    !name.contains('/')
        && ["sd", "nvme", "vd", "hd", "xvd", "mmcblk"].iter().any(|kind| name.starts_with(kind))
}

fn warn_about_kernel_names(span: Span, disks: &[(Span, String)], path: &Path<'_>, report: &mut Report) {
    let names: Vec<&str> = disks.iter().map(|(_, name)| &**name).collect();
    let message = format!(
        "{} may refer to different disks after a reboot, because the kernel numbers disks in detection order",
        names.join(", ")
    );
    let help = Some("use stable paths: /dev/disk/by-id/…".to_owned());
    report.add_warning(Problem { code: code::KERNEL_NAME, span, path, message, help });
}

fn check_file_system(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let tree = &*member.settings.tree;
    let install = path.key("install");
    let encryption =
        tree.get_path(&["install", "encryption"]).filter(|encryption| is_feature_enabled(encryption));
    if let Some(encryption) = encryption {
        let path = &install.key("encryption");
        if member.settings.install {
            super::upkeep::check_encryption(member, encryption, path, report);
        } else {
            let message =
                "has no effect: nix8s does not partition the disks of this machine (install.enable: false)"
                    .to_owned();
            let help = Some("remove it, or set enable: false here as well".to_owned());
            report.add_warning(Problem { code: code::NO_EFFECT, span: encryption.span, path, message, help });
        }
    }
    let is_xfs = get::text(tree, &["install", "filesystem", "type"]).as_deref() == Some("xfs");
    let options = tree.get_path(&["install", "filesystem", "options"]).map(Tree::items).unwrap_or_default();
    for option in options.iter().filter(|_| is_xfs) {
        if matches!(option.text().as_deref(), Some("nobarrier" | "barrier")) {
            let message = "this XFS option was removed in Linux 4.19, so the mount would fail".to_owned();
            let help = Some("remove it".to_owned());
            let path = &install.key("filesystem");
            report.add_error(Problem { code: code::MOUNT_OPTION, span: option.span, path, message, help });
        }
    }
}

/// Refuses swap with kubeadm, whose kubelet does not start on a machine with swap. The kubelets of k3s and k0s accept swap.
fn check_swap(cx: &CheckContext<'_>, member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    if cx.distribution.row().accepts_swap || member.machine.role == Role::None {
        return;
    }
    let Some(size) = member.settings.tree.get_path(&["install", "swapSize"]) else { return };
    if size.text().as_deref() != Some("none") {
        let message = "kubeadm's kubelet does not start with swap".to_owned();
        let help = Some("remove swapSize".to_owned());
        let install = path.key("install");
        let path = &install.key("swapSize");
        report.add_error(Problem { code: code::SWAP, span: size.span, path, message, help });
    }
}
