//! Renders a machine's hardware configuration as a file of the project: the output of `nixos-generate-config`, plus the settings
//! that this program omits.
//!
//! If nix8s partitions a machine's disks, the file contains only drivers. Other machines already have file systems and a boot
//! loader, which the running system describes best: its fstab(5) lists the mounts that belong to the system, and no others.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

use serde::Deserialize;

use super::Command;
use super::nix;
use crate::model::Cluster;
use crate::model::Machine;

/// The project's directory for hardware files, unless `hardwareConfig` sets a different directory.
pub const DIRECTORY: &str = "hardware";

/// The directory according to `hardwareConfig`; `None` if hardware files are disabled.
pub fn resolve_directory(flag: Option<bool>, text: Option<&str>) -> Option<String> {
    match (flag, text) {
        (Some(false), _) => None,
        (None, Some(directory)) => Some(directory.trim_end_matches('/').to_owned()),
        _ => Some(DIRECTORY.to_owned()),
    }
}

/// The beginning of the first line of files that nix8s wrote, and may overwrite.
pub const HEADER: &str = "# Written by `nix8s node hardware";

/// A machine with many disks takes a while.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Whether nix8s partitions the machine's disks.
fn is_partitioned_by_nix8s(machine: &Machine) -> bool {
    machine.install && (machine.disks.main.is_some() || !machine.disks.custom.is_empty())
}

/// Asks the machine for its drivers: prints a NixOS module.
pub fn scan_drivers(machine: &Machine) -> Command {
    Command::on_machine(
        machine,
        ["nixos-generate-config", "--show-hardware-config", "--no-filesystems"],
        TIMEOUT,
    )
}

/// The script that prints a machine's mounts and boot loader. Each output line begins with the name of its source. lsblk nests the
/// devices only if NAME is among the columns. GRUB records its installation in a state file in each of its directories.
const SCAN_MOUNTS_SCRIPT: &str = r#"sed 's/^/fstab /' /etc/fstab
[ ! -f /etc/crypttab ] || sed 's/^/crypttab /' /etc/crypttab
echo "disks $(lsblk --json --output NAME,PATH,TYPE,FSTYPE,UUID,MOUNTPOINTS | tr -d '\n')"
zpool list -H -o name 2>/dev/null | sed 's/^/pool /'
echo "host-id $(hostid)"
builder=$(grep -aoE '/nix/store/[a-zA-Z0-9._+-]*install-(grub|systemd-boot)\.sh' /run/current-system/bin/switch-to-configuration | head -n 1)
case $builder in
*install-systemd-boot.sh) echo "systemd-boot $(bootctl --print-esp-path) $(bootctl --print-boot-path)" ;;
*install-grub.sh)
  ! grep -q GRUB_ENABLE_CRYPTODISK=y "$builder" || echo "cryptodisk yes"
  { echo /boot; sed -n '/^#/d; s/^[^ ]* \([^ ]*\) .*/\1/p' /etc/fstab; } | sort -u | while read -r place; do
    [ -f "$place/grub/state" ] || continue
    echo "grub $place|$(sed -n 3,5p "$place/grub/state" | tr '\n' '|')"
    ls "$(sed -n 5p "$place/grub/state")/EFI" 2>/dev/null | sed 's/^/folder /'
  done
  ;;
esac
"#;

/// Asks the machine for its mounts and its boot loader; `None` if nix8s decides both.
pub fn scan_mounts_and_bootloader(machine: &Machine) -> Option<Command> {
    (!is_partitioned_by_nix8s(machine))
        .then(|| Command::on_machine(machine, ["sh", "-c", SCAN_MOUNTS_SCRIPT], TIMEOUT))
}

/// The hardware description of a machine.
#[derive(Debug, PartialEq, Eq)]
pub struct Description {
    /// The NixOS module for the machine's system.
    pub module: String,
    /// What could not be determined, and the option that the user has to set for it.
    pub undetermined: Vec<(&'static str, &'static str)>,
}

/// Renders the hardware file of a machine from the output of [`scan_drivers`] and [`scan_mounts_and_bootloader`].
pub fn render_hardware_file(
    machine: &Machine,
    cluster: &Cluster,
    scanned: &str,
    around: Option<&str>,
) -> Description {
    let mut text = format!(
        "{HEADER} {}`, which overwrites it. Settings of your own belong under `nixos`.\n{{\n  imports = [\n    (\n",
        machine.name
    );
    // Drop the header of `nixos-generate-config`, which says that the file must not be changed.
    let module = scanned.trim().lines().skip_while(|line| line.starts_with('#'));
    for line in module {
        let indent = if line.is_empty() { "" } else { "      " };
        let _ = writeln!(text, "{indent}{line}");
    }
    text.push_str("    )\n  ];\n");
    let around = around.map(|around| MountScan::parse(around, cluster.distribution.row().accepts_swap));
    let (settings, undetermined) = around.map(|around| around.render_settings()).unwrap_or_default();
    for setting in settings {
        let _ = writeln!(text, "  {setting};");
    }
    text.push_str("}\n");
    Description { module: text, undetermined }
}

/// A line of fstab(5).
struct FstabEntry {
    device: String,
    place: String,
    kind: String,
    options: Vec<String>,
}

impl FstabEntry {
    fn parse(line: &str) -> Option<Self> {
        let words: Vec<String> =
            line.split_whitespace().map(|word| word.replace(r"\040", " ").replace(r"\011", "\t")).collect();
        let [device, place, kind, options, ..] = &words[..] else { return None };
        let options = options.split(',').map(str::to_owned).collect();
        (!line.starts_with('#')).then(|| Self {
            device: device.clone(),
            place: place.clone(),
            kind: kind.clone(),
            options,
        })
    }

    /// Renders the entry as a Nix attribute set: `keys`, followed by the mount options.
    fn render_attributes(&self, keys: &[(&str, &str)]) -> String {
        let assignments = keys.iter().map(|(key, value)| format!("{key} = {};", nix::quote_string(value)));
        let options: Vec<&str> = self
            .options
            .iter()
            .map(String::as_str)
            .filter(|option| !DROPPED_MOUNT_OPTIONS.contains(option))
            .collect();
        let options = (!options.is_empty()).then(|| format!("options = {};", render_string_list(&options)));
        let is_early = self.options.iter().any(|option| option == NEEDED_FOR_BOOT_OPTION);
        let early = is_early.then(|| "neededForBoot = true;".to_owned());
        format!("{{ {} }}", assignments.chain(options).chain(early).collect::<Vec<_>>().join(" "))
    }
}

/// The option in fstab(5) that corresponds to `neededForBoot`.
const NEEDED_FOR_BOOT_OPTION: &str = "x-initrd.mount";

/// Options in fstab(5) that NixOS adds itself, and one that creates file systems.
const DROPPED_MOUNT_OPTIONS: [&str; 4] =
    ["defaults", NEEDED_FOR_BOOT_OPTION, "x-systemd.makefs", "X-mount.mkdir"];

/// A block device, as lsblk(8) reports it.
#[derive(Deserialize)]
struct Block {
    path: String,
    #[serde(rename = "type")]
    kind: String,
    fstype: Option<String>,
    uuid: Option<String>,
    mountpoints: Vec<Option<String>>,
    #[serde(default)]
    children: Vec<Self>,
}

/// The layers between disks and file systems.
#[derive(Default)]
struct DeviceLayers {
    /// LUKS: names, and the UUIDs of the encrypted devices.
    encrypted: BTreeMap<String, String>,
    has_lvm: bool,
    has_raid: bool,
}

impl DeviceLayers {
    /// Records the LUKS, LVM and RAID layers below the wanted devices. Returns whether one of `blocks`, or a device on top of it,
    /// is wanted.
    fn collect_layers(
        &mut self,
        blocks: &[Block],
        below: Option<&Block>,
        is_wanted: &dyn Fn(&Block) -> bool,
    ) -> bool {
        let mut any = false;
        for block in blocks {
            if !(self.collect_layers(&block.children, Some(block), is_wanted) | is_wanted(block)) {
                continue;
            }
            any = true;
            match (&*block.kind, below.and_then(|below| below.uuid.as_ref())) {
                ("crypt", Some(uuid)) => {
                    let name = block.path.rsplit('/').next().unwrap_or_default();
                    self.encrypted.insert(name.to_owned(), uuid.clone());
                }
                ("lvm", _) => self.has_lvm = true,
                (kind, _) if kind.starts_with("raid") => self.has_raid = true,
                _ => {}
            }
        }
        any
    }
}

fn flatten_blocks(blocks: &[Block]) -> Vec<&Block> {
    blocks.iter().flat_map(|block| std::iter::once(block).chain(flatten_blocks(&block.children))).collect()
}

fn render_string_list<T: AsRef<str>>(words: &[T]) -> String {
    let words: Vec<String> = words.iter().map(|word| nix::quote_string(word.as_ref())).collect();
    format!("[ {} ]", words.join(" "))
}

/// The parsed output of [`SCAN_MOUNTS_SCRIPT`].
struct MountScan<'t> {
    lines: Vec<(&'t str, &'t str)>,
    entries: Vec<FstabEntry>,
}

impl<'t> MountScan<'t> {
    fn parse(text: &'t str, may_swap: bool) -> Self {
        let lines: Vec<_> = text.lines().filter_map(|line| line.split_once(' ')).collect();
        let entries =
            lines.iter().filter(|(is, _)| *is == "fstab").filter_map(|(_, line)| FstabEntry::parse(line));
        // With kubeadm the kubelet does not accept swap.
        let entries = entries.filter(|entry| may_swap || entry.kind != "swap").collect();
        Self { lines, entries }
    }

    fn list_values(&self, what: &str) -> Vec<&'t str> {
        self.lines.iter().filter(|(is, _)| *is == what).map(|(_, value)| *value).collect()
    }

    /// Finds the layers below the mounted file systems; `None` if the machine did not report its block devices.
    fn find_device_layers(&self) -> Option<DeviceLayers> {
        #[derive(Deserialize)]
        struct Disks {
            blockdevices: Vec<Block>,
        }
        let Disks { blockdevices } = serde_json::from_str(&self.list_values("disks").concat()).ok()?;
        let mut between = DeviceLayers::default();
        let is_managed = |place: &String| {
            let is_swap = place == "[SWAP]";
            self.entries.iter().any(|entry| entry.place == *place || (is_swap && entry.kind == "swap"))
        };
        // All devices of a file system share its UUID, but only one device is listed as mounted.
        let mounted: BTreeSet<&String> = flatten_blocks(&blockdevices)
            .into_iter()
            .filter(|block| block.mountpoints.iter().flatten().any(is_managed))
            .filter_map(|block| block.uuid.as_ref())
            .collect();
        let is_wanted = |block: &Block| {
            block.uuid.as_ref().is_some_and(|uuid| mounted.contains(uuid))
                || block.fstype.as_deref() == Some("zfs_member")
        };
        between.collect_layers(&blockdevices, None, &is_wanted);
        Some(between)
    }

    /// Options that `nixos-generate-config` leaves to the user, or derives from the current mounts.
    fn render_settings(&self) -> (Vec<String>, Vec<(&'static str, &'static str)>) {
        let mut settings = Vec::new();
        let mut undetermined = Vec::new();

        let between = self.find_device_layers();
        if between.is_none() {
            undetermined.push(("the devices below its file systems", "boot.initrd"));
        }
        let DeviceLayers { mut encrypted, has_lvm, has_raid } = between.unwrap_or_default();
        // The keys of devices that are opened after the initrd are on the machine.
        let late = self.list_values("crypttab");
        encrypted.retain(|name, _| !late.iter().any(|line| line.split_whitespace().next() == Some(name)));
        if !late.is_empty() {
            let text = late.iter().map(|line| format!("{line}\n")).collect::<String>();
            settings.push(format!("environment.etc.crypttab.text = {}", nix::quote_string(&text)));
        }
        for (name, uuid) in &encrypted {
            let device = nix::quote_string(&format!("/dev/disk/by-uuid/{uuid}"));
            settings.push(format!("boot.initrd.luks.devices.{}.device = {device}", nix::quote_string(name)));
        }
        if !encrypted.is_empty() {
            undetermined
                .push(("how its disks are decrypted, if not by a passphrase", "boot.initrd.luks.devices"));
        }
        if has_lvm {
            settings.push("boot.initrd.services.lvm.enable = true".to_owned());
        }
        if has_raid {
            settings.push("boot.swraid.enable = true".to_owned());
        }

        for entry in self.entries.iter().filter(|entry| entry.kind != "swap") {
            let value = entry.render_attributes(&[("device", &entry.device), ("fsType", &entry.kind)]);
            settings.push(format!("fileSystems.{} = {value}", nix::quote_string(&entry.place)));
        }
        // Swap that is encrypted with a new key at each boot is on a device that only its own settings
        // create.
        let (new_key, swap): (Vec<&FstabEntry>, Vec<&FstabEntry>) = self
            .entries
            .iter()
            .filter(|entry| entry.kind == "swap")
            .partition(|entry| entry.device.starts_with("/dev/mapper/dev-"));
        if !new_key.is_empty() {
            undetermined.push(("which swap devices are encrypted with a random key", "swapDevices"));
        }
        if !swap.is_empty() {
            let swap: Vec<String> =
                swap.iter().map(|entry| entry.render_attributes(&[("device", &entry.device)])).collect();
            settings.push(format!("swapDevices = [ {} ]", swap.join(" ")));
        }

        let pools = self.list_values("pool");
        if !pools.is_empty() {
            settings.push("boot.supportedFilesystems = [ \"zfs\" ]".to_owned());
        }
        if let (false, Some(id)) = (pools.is_empty(), self.list_values("host-id").first()) {
            // A machine imports a pool only if it has the pool's host id.
            settings.push(format!("networking.hostId = {}", nix::quote_string(id)));
        }
        let is_named = |pool: &&str| {
            self.entries
                .iter()
                .any(|entry| entry.kind == "zfs" && entry.device.split('/').next() == Some(*pool))
        };
        let others: Vec<&str> = pools.iter().copied().filter(|pool| !is_named(pool)).collect();
        if !others.is_empty() {
            settings.push(format!("boot.zfs.extraPools = {}", render_string_list(&others)));
        }

        let loader = self.render_boot_loader();
        if loader.is_empty() {
            undetermined.push(("its boot loader", "boot.loader"));
        }
        settings.extend(loader);
        (settings, undetermined)
    }

    /// The boot loader's settings; empty if the boot loader is neither systemd-boot nor GRUB.
    fn render_boot_loader(&self) -> Vec<String> {
        let places = self.list_values("systemd-boot").first().and_then(|places| places.split_once(' '));
        if let Some((esp, boot)) = places.filter(|(esp, boot)| !esp.is_empty() && !boot.is_empty()) {
            let mut settings = vec!["boot.loader.systemd-boot.enable = true".to_owned()];
            if esp != "/boot" {
                settings.push(format!("boot.loader.efi.efiSysMountPoint = {}", nix::quote_string(esp)));
            }
            if boot != esp {
                settings.push(format!(
                    "boot.loader.systemd-boot.xbootldrMountPoint = {}",
                    nix::quote_string(boot)
                ));
            }
            return settings;
        }
        let mut starts_by_uefi = false;
        let mut places = Vec::new();
        for line in self.list_values("grub") {
            let [path, efi, devices, esp, ..] = line.split('|').collect::<Vec<_>>()[..] else { continue };
            let mut place = format!(
                "path = {}; devices = {};",
                nix::quote_string(path),
                render_string_list(&devices.split(',').collect::<Vec<_>>())
            );
            if efi != "no" {
                starts_by_uefi = true;
                let _ = write!(place, " efiSysMountPoint = {};", nix::quote_string(esp));
            }
            places.push(format!("{{ {place} }}"));
        }
        if places.is_empty() {
            return Vec::new();
        }
        let mut settings = vec![format!("boot.loader.grub.mirroredBoots = [ {} ]", places.join(" "))];
        if !self.list_values("cryptodisk").is_empty() {
            settings.push("boot.loader.grub.enableCryptodisk = true".to_owned());
        }
        if starts_by_uefi {
            settings.push("boot.loader.grub.efiSupport = true".to_owned());
            // Otherwise the firmware starts the boot loader at the default path.
            if !self.list_values("folder").iter().any(|directory| directory.starts_with("NixOS")) {
                settings.push("boot.loader.grub.efiInstallAsRemovable = true".to_owned());
            }
        }
        settings
    }
}

#[cfg(test)]
mod tests;
