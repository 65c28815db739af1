//! Detects the hardware of an unknown machine from the files of its kernel below `/proc` and `/sys`.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::super::UnexpectedOutput;
use crate::model::MacAddr;
pub use crate::model::hardware::Firmware;

/// Files to read, relative to the root; `*` matches each entry of a directory. For links that end in `*`, the
/// target is read.
pub const WANTED: &[&str] = &[
    "proc/cpuinfo",
    "proc/meminfo",
    "sys/block/*/device/model",
    "sys/block/*/device/serial",
    "sys/block/*/device/uevent",
    "sys/block/*/queue/rotational",
    "sys/block/*/removable",
    "sys/block/*/serial",
    "sys/block/*/size",
    "sys/bus/pci/devices/*/class",
    "sys/bus/pci/devices/*/device",
    "sys/bus/pci/devices/*/vendor",
    "sys/class/dmi/id/product_name",
    "sys/class/dmi/id/product_serial",
    "sys/class/dmi/id/product_uuid",
    "sys/class/dmi/id/sys_vendor",
    "sys/class/net/*/address",
    "sys/class/net/*/device/uevent",
    "sys/class/net/*/operstate",
    "sys/class/net/*/speed",
    "sys/firmware/efi/fw_platform_size",
];

/// Links whose targets are read without following them.
pub const LINKS: &[&str] = &["dev/disk/by-id/*"];

/// Content of files and targets of links, by path without a leading slash.
pub type Tree = BTreeMap<String, String>;

/// The hardware of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Discovered {
    /// Its platform in Nix: `x86_64-linux`.
    pub system: String,
    /// The firmware that booted it.
    pub firmware: Firmware,
    /// Its manufacturer, as the firmware reports it; empty if it does not.
    pub vendor: String,
    /// Its model, as `vendor`.
    pub product: String,
    /// Its serial number, as `vendor`.
    pub serial: String,
    /// Its UUID, as `vendor`, in lower case.
    pub uuid: String,
    /// Its processors, all together.
    pub cpu: Cpu,
    /// Memory available to the kernel, in bytes: slightly less than is installed.
    pub memory: u64,
    /// Disks that are not removable, the largest last.
    pub disks: Vec<Disk>,
    /// Physical network interfaces, those with a link first.
    pub nics: Vec<Nic>,
    /// GPUs for which nix8s has drivers.
    pub gpus: Vec<Gpu>,
}

impl std::fmt::Display for Discovered {
    /// A summary: processors, memory, disks.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let disks: Vec<String> =
            self.disks.iter().map(|disk| format!("{} GB", disk.size / 1_000_000_000)).collect();
        let disks = if disks.is_empty() { "no disk".to_owned() } else { disks.join(" + ") };
        let threads = if self.cpu.threads == 1 { "thread" } else { "threads" };
        write!(f, "{} {threads}, {} GB of memory, {disks}", self.cpu.threads, self.memory_gb())
    }
}

impl Discovered {
    /// The nominal size of the machine's memory, rounded up: firmware and kernel reserve a few percent, so that 128 GB appear as
    /// 126.
    pub fn memory_gb(&self) -> u64 {
        let shown = self.memory.div_ceil(1 << 30);
        shown.next_multiple_of((shown.next_power_of_two() / 16).max(1))
    }
}

/// The processors of a machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Cpu {
    /// `hardware.cpu.vendor`: intel or amd; empty for others.
    pub vendor: String,
    /// Its model name.
    pub model: String,
    /// The number of sockets.
    pub sockets: usize,
    /// The number of cores in all sockets.
    pub cores: usize,
    /// The number of logical processors.
    pub threads: usize,
}

/// A disk of a discovered machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "DiscoveredDisk")]
pub struct Disk {
    /// Its current name in the kernel.
    pub device: String,
    /// Its stable names, below /dev/disk/by-id; the first is the one to use in a configuration.
    pub by_id: Vec<String>,
    /// Its size, in bytes.
    pub size: u64,
    /// Its model; empty if it does not report one.
    pub model: String,
    /// Its serial number; empty if it does not report one.
    pub serial: String,
    /// Whether it is a hard disk with rotating platters.
    pub rotational: bool,
}

/// A network interface.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Nic {
    /// Its name in the kernel.
    pub name: String,
    /// Its MAC address.
    pub mac: String,
    /// The kernel driver of the interface.
    pub driver: String,
    /// Whether it has a link.
    pub link: bool,
    /// Its speed in megabits per second, if it has a link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub speed: Option<u64>,
}

/// A GPU of a discovered machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Gpu {
    /// The vendor, as in `extensions.gpu.vendor`.
    pub vendor: String,
    /// Its device id, which its vendor assigned.
    pub device: String,
}

/// Parses the files of [`WANTED`] and [`LINKS`]. `arch` is the architecture that the program was built for, which is also the
/// machine's architecture.
///
/// # Errors
/// If the files list no processor or no memory.
pub fn parse_discovered(tree: &Tree, arch: &str) -> Result<Discovered, UnexpectedOutput> {
    let wrong = |why: &str| UnexpectedOutput { program: "/proc", why: why.to_owned() };
    let file = |path: &str| tree.get(path).map(|text| text.trim()).unwrap_or_default();
    let kib = |line: &str| line.strip_prefix("MemTotal:")?.split_whitespace().next()?.parse::<u64>().ok();
    let memory = file("proc/meminfo").lines().find_map(kib);
    let memory = memory.and_then(|kib| kib.checked_mul(1024));
    let cpu = parse_cpu(file("proc/cpuinfo"));
    if cpu.threads == 0 {
        return Err(wrong("cpuinfo names no processor"));
    }
    let is_uefi = tree.contains_key("sys/firmware/efi/fw_platform_size");
    Ok(Discovered {
        system: format!("{arch}-linux"),
        firmware: if is_uefi { Firmware::Uefi } else { Firmware::Bios },
        vendor: file("sys/class/dmi/id/sys_vendor").to_owned(),
        product: file("sys/class/dmi/id/product_name").to_owned(),
        serial: file("sys/class/dmi/id/product_serial").to_owned(),
        uuid: file("sys/class/dmi/id/product_uuid").to_lowercase(),
        cpu,
        memory: memory.ok_or_else(|| wrong("meminfo has no MemTotal"))?,
        disks: parse_disks(tree),
        nics: parse_nics(tree),
        gpus: parse_gpus(tree),
    })
}

/// Parses `/proc/cpuinfo`. ARM reports neither a model nor sockets.
fn parse_cpu(cpuinfo: &str) -> Cpu {
    let fields =
        || cpuinfo.lines().filter_map(|line| line.split_once(':')).map(|(k, v)| (k.trim(), v.trim()));
    let first =
        |name: &str| fields().find(|(key, _)| *key == name).map(|(_, value)| value).unwrap_or_default();
    let threads = fields().filter(|(key, _)| *key == "processor").count();
    let (mut sockets, mut cores, mut socket) = (BTreeSet::new(), BTreeSet::new(), "0");
    for (key, value) in fields() {
        match key {
            "physical id" => {
                socket = value;
                sockets.insert(value);
            }
            "core id" => {
                cores.insert((socket, value));
            }
            _ => {}
        }
    }
    let vendor = match first("vendor_id") {
        "GenuineIntel" => "intel",
        "AuthenticAMD" => "amd",
        _ => "",
    };
    Cpu {
        vendor: vendor.to_owned(),
        model: first("model name").to_owned(),
        sockets: sockets.len().max(1),
        cores: if cores.is_empty() { threads } else { cores.len() },
        threads,
    }
}

/// The entries of a directory from which something was read.
fn list_entries<'a>(tree: &'a Tree, directory: &str) -> BTreeSet<&'a str> {
    let name = |path: &'a String| path.strip_prefix(directory)?.split('/').next();
    tree.keys().filter_map(name).collect()
}

fn parse_disks(tree: &Tree) -> Vec<Disk> {
    let disk = |name: &str| {
        let file = |file: &str| tree.get(&format!("sys/block/{name}/{file}")).map(|text| text.trim());
        let any = |files: [&str; 2]| files.into_iter().find_map(file).unwrap_or_default().to_owned();
        // The size is in sectors of 512 bytes, whatever the disk uses. Virtual devices have no `device`, and
        // removable ones are ignored.
        let size = file("size")?.parse::<u64>().ok()?.checked_mul(512)?;
        let stays = file("removable") == Some("0") && file("device/uevent").is_some();
        (size > 0 && stays).then(|| Disk {
            device: format!("/dev/{name}"),
            by_id: list_stable_names(tree, name),
            size,
            model: file("device/model").unwrap_or_default().to_owned(),
            serial: any(["device/serial", "serial"]),
            rotational: file("queue/rotational") == Some("1"),
        })
    };
    let mut disks: Vec<Disk> = list_entries(tree, "sys/block/").into_iter().filter_map(disk).collect();
    disks.sort_by(|a, b| (a.size, &a.device).cmp(&(b.size, &b.device)));
    disks
}

/// Lists a disk's names below `/dev/disk/by-id`, with descriptive names before numeric names.
fn list_stable_names(tree: &Tree, disk: &str) -> Vec<String> {
    const DIRECTORY: &str = "dev/disk/by-id/";
    let rank = |name: &str| {
        let kinds = ["nvme-eui.", "nvme-uuid.", "nvme-nvme.", "wwn-", "dm-", "lvm-"];
        (kinds.iter().any(|kind| name.starts_with(kind)), name.len())
    };
    let of_disk = |(path, target): (&String, &String)| {
        let name = path.strip_prefix(DIRECTORY)?;
        (target.trim().rsplit('/').next()? == disk).then(|| name.to_owned())
    };
    let mut names: Vec<String> = tree.iter().filter_map(of_disk).collect();
    names.sort_by(|a, b| (rank(a), a).cmp(&(rank(b), b)));
    names.into_iter().map(|name| format!("/{DIRECTORY}{name}")).collect()
}

fn parse_nics(tree: &Tree) -> Vec<Nic> {
    let nic = |name: &str| {
        let file = |file: &str| tree.get(&format!("sys/class/net/{name}/{file}")).map(|text| text.trim());
        let mac: MacAddr = file("address")?.parse().ok()?;
        let driver = file("device/uevent")?.lines().find_map(|line| line.strip_prefix("DRIVER="));
        let link = file("operstate") == Some("up");
        Some(Nic {
            name: name.to_owned(),
            mac: mac.to_string(),
            driver: driver.unwrap_or_default().to_owned(),
            link,
            // -1 if it is unknown.
            speed: file("speed").filter(|_| link).and_then(|speed| speed.parse().ok()),
        })
    };
    let mut nics: Vec<Nic> = list_entries(tree, "sys/class/net/").into_iter().filter_map(nic).collect();
    nics.sort_by(|a, b| (!a.link, &a.name).cmp(&(!b.link, &b.name)));
    nics
}

fn parse_gpus(tree: &Tree) -> Vec<Gpu> {
    /// Graphics chips by ATI for the consoles of servers.
    const SCREENS: [&str; 2] = ["515e", "5969"];
    let gpu = |slot: &str| {
        let file = |file: &str| {
            let text = tree.get(&format!("sys/bus/pci/devices/{slot}/{file}"))?;
            text.trim().strip_prefix("0x")
        };
        let vendor = match file("vendor")? {
            "10de" => "nvidia",
            "1002" => "amd",
            _ => return None,
        };
        let device = file("device")?;
        // Display controllers, and AMD's accelerators without a display.
        let draws = ["0300", "0302", "0380", "1200"]
            .iter()
            .any(|class| file("class").is_some_and(|c| c.starts_with(class)));
        (draws && !SCREENS.contains(&device))
            .then(|| Gpu { vendor: vendor.to_owned(), device: device.to_owned() })
    };
    list_entries(tree, "sys/bus/pci/devices/").into_iter().filter_map(gpu).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str =
        "processor\t: 0\nvendor_id\t: AuthenticAMD\nmodel name\t: AMD EPYC 9354P 32-Core Processor\n";

    fn tree(files: &[(&str, &str)]) -> Tree {
        let least = [("proc/cpuinfo", ONE), ("proc/meminfo", "MemTotal:  1024 kB\n")];
        least.iter().chain(files).map(|(path, text)| ((*path).to_owned(), (*text).to_owned())).collect()
    }

    fn read(files: &[(&str, &str)]) -> Discovered {
        parse_discovered(&tree(files), "x86_64").unwrap()
    }

    #[test]
    fn files_without_processors_or_memory_are_refused() {
        let found = read(&[]);
        assert_eq!(
            (found.memory, found.firmware, found.system.as_str()),
            (1 << 20, Firmware::Bios, "x86_64-linux")
        );
        assert_eq!((found.cpu.vendor.as_str(), found.cpu.cores, found.cpu.sockets), ("amd", 1, 1));
        for without in ["proc/cpuinfo", "proc/meminfo"] {
            let mut tree = tree(&[]);
            tree.remove(without);
            let message = parse_discovered(&tree, "x86_64").unwrap_err().to_string();
            assert!(message.contains(without.trim_start_matches("proc/")), "{message}");
        }
    }

    /// The files of a virtual machine with QEMU 7.2 and Linux 6.1: each path, followed by its content.
    const QEMU: &str = include_str!("../../../tests/discover/qemu.txt");

    #[test]
    fn a_captured_machine_is_read() {
        let part = |part: &str| part.split_once('\n').map(|(path, text)| (path.to_owned(), text.to_owned()));
        let tree: Tree = QEMU.trim_start_matches("= ").split("\n= ").filter_map(part).collect();
        let found = parse_discovered(&tree, "x86_64").unwrap();
        assert_eq!((found.vendor.as_str(), found.firmware), ("QEMU", Firmware::Bios));
        assert_eq!((found.cpu.sockets, found.cpu.cores, found.cpu.threads), (1, 2, 2));
        assert!(found.memory > 2 << 30 && found.memory < 3 << 30, "{}", found.memory);
        let first = |disk: &Disk| format!("{} {} {}", disk.device, disk.size >> 20, disk.by_id[0]);
        let disks: Vec<_> = found.disks.iter().map(first).collect();
        assert_eq!(
            disks,
            [
                "/dev/sda 256 /dev/disk/by-id/ata-QEMU-HDD_SATA0001",
                "/dev/nvme0n1 512 /dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_NVME0001",
                "/dev/vdc 1024 /dev/disk/by-id/virtio-etcd",
                "/dev/vde 1024 /dev/disk/by-id/virtio-d1",
                "/dev/vda 3072 /dev/disk/by-id/virtio-root",
                "/dev/vdb 6144 /dev/disk/by-id/virtio-main",
                "/dev/vdd 6144 /dev/disk/by-id/virtio-d0",
            ]
        );
        let nics: Vec<_> = found.nics.iter().map(|nic| (nic.name.as_str(), nic.driver.as_str())).collect();
        assert_eq!(nics, [("ens3", "e1000")]);
        assert_eq!(found.gpus, []);
    }

    #[test]
    fn processors_are_counted_by_socket_core_and_thread() {
        let thread = |processor: u32, socket: u32, core: u32| {
            format!(
                "processor : {processor}\nvendor_id : GenuineIntel\nphysical id : {socket}\ncore id : {core}\n\n"
            )
        };
        let two: String = (0..8).map(|processor| thread(processor, processor / 4, processor % 2)).collect();
        let cpu = read(&[("proc/cpuinfo", &two)]).cpu;
        assert_eq!((cpu.vendor.as_str(), cpu.sockets, cpu.cores, cpu.threads), ("intel", 2, 4, 8));
        let arm = "processor\t: 0\nCPU part\t: 0xd0c\n\nprocessor\t: 1\nCPU part\t: 0xd0c\n";
        let cpu = read(&[("proc/cpuinfo", arm)]).cpu;
        assert_eq!(cpu, Cpu { sockets: 1, cores: 2, threads: 2, ..Cpu::default() });
    }

    #[test]
    fn only_fixed_disks_are_listed_with_their_stable_names() {
        let disk = |name: &str, size: &str, removable: &str| {
            [("size", size), ("removable", removable), ("device/uevent", "")]
                .map(|(file, text)| (format!("sys/block/{name}/{file}"), text.to_owned()))
        };
        let mut files = tree(&[
            ("sys/block/nvme0n1/device/model", "Samsung SSD 980 PRO 2TB                 \n"),
            ("sys/block/nvme0n1/device/serial", "S6B0NL0T123456      \n"),
            ("sys/block/nvme0n1/queue/rotational", "0\n"),
            ("sys/block/sda/queue/rotational", "1\n"),
            ("sys/block/dm-0/size", "99\n"),
            ("sys/block/dm-0/removable", "0\n"),
            ("dev/disk/by-id/nvme-eui.0025385b01234567", "../../nvme0n1"),
            ("dev/disk/by-id/nvme-Samsung_SSD_980_PRO_2TB_S6B0NL0T123456_1", "../../nvme0n1"),
            ("dev/disk/by-id/nvme-Samsung_SSD_980_PRO_2TB_S6B0NL0T123456", "../../nvme0n1"),
            ("dev/disk/by-id/nvme-Samsung_SSD_980_PRO_2TB_S6B0NL0T123456-part1", "../../nvme0n1p1"),
            ("dev/disk/by-id/wwn-0x5000c500a1b2c3d4", "../../sda"),
        ]);
        for (name, size, removable) in [
            ("nvme0n1", "3907029168\n", "0\n"),
            ("sda", "2048\n", "0\n"),
            ("sdb", "2048\n", "1\n"),
            ("sdc", "0\n", "0\n"),
        ] {
            files.extend(disk(name, size, removable));
        }
        let disks = parse_discovered(&files, "x86_64").unwrap().disks;
        let summaries: Vec<_> = disks.iter().map(|d| (d.device.as_str(), d.size, d.rotational)).collect();
        assert_eq!(summaries, [("/dev/sda", 1 << 20, true), ("/dev/nvme0n1", 2_000_398_934_016, false)]);
        assert_eq!(disks[0].by_id, ["/dev/disk/by-id/wwn-0x5000c500a1b2c3d4"]);
        assert_eq!(
            disks[1].by_id,
            [
                "/dev/disk/by-id/nvme-Samsung_SSD_980_PRO_2TB_S6B0NL0T123456",
                "/dev/disk/by-id/nvme-Samsung_SSD_980_PRO_2TB_S6B0NL0T123456_1",
                "/dev/disk/by-id/nvme-eui.0025385b01234567",
            ]
        );
        assert_eq!(
            (disks[1].model.as_str(), disks[1].serial.as_str()),
            ("Samsung SSD 980 PRO 2TB", "S6B0NL0T123456")
        );
    }

    #[test]
    fn interfaces_are_hardware_and_those_with_a_link_come_first() {
        let nics = read(&[
            ("sys/class/net/lo/address", "00:00:00:00:00:00\n"),
            ("sys/class/net/bond0/address", "aa:bb:cc:dd:ee:02\n"),
            ("sys/class/net/ib0/address", "80:00:02:08:fe:80:00:00:00:00:00:00:00:02:c9:03:00:0e:2b:11\n"),
            ("sys/class/net/ib0/device/uevent", "DRIVER=mlx4_core\n"),
            ("sys/class/net/eno1/address", "AA:BB:CC:DD:EE:01\n"),
            ("sys/class/net/eno1/device/uevent", "DRIVER=igb\nPCI_CLASS=20000\n"),
            ("sys/class/net/eno1/operstate", "down\n"),
            ("sys/class/net/eno1/speed", "-1\n"),
            ("sys/class/net/eno2/address", "aa:bb:cc:dd:ee:02\n"),
            ("sys/class/net/eno2/device/uevent", "DRIVER=igb\n"),
            ("sys/class/net/eno2/operstate", "up\n"),
            ("sys/class/net/eno2/speed", "10000\n"),
        ])
        .nics;
        let nic = |name: &str, mac: &str, speed: Option<u64>| Nic {
            name: name.to_owned(),
            mac: mac.to_owned(),
            driver: "igb".to_owned(),
            link: speed.is_some(),
            speed,
        };
        assert_eq!(
            nics,
            [nic("eno2", "aa:bb:cc:dd:ee:02", Some(10_000)), nic("eno1", "aa:bb:cc:dd:ee:01", None)]
        );
    }

    #[test]
    fn only_gpus_with_drivers_are_listed() {
        let device = |slot: &str, class: &str, vendor: &str, device: &str| {
            [("class", class), ("vendor", vendor), ("device", device)]
                .map(|(file, text)| (format!("sys/bus/pci/devices/{slot}/{file}"), format!("0x{text}\n")))
        };
        let mut files = tree(&[]);
        files.extend(device("0000:01:00.0", "030200", "10de", "20b5"));
        files.extend(device("0000:01:00.1", "040300", "10de", "22ba"));
        files.extend(device("0000:02:00.0", "120000", "1002", "74a1"));
        files.extend(device("0000:03:00.0", "030000", "1a03", "2000"));
        files.extend(device("0000:04:00.0", "030000", "1002", "515e"));
        let gpus = parse_discovered(&files, "x86_64").unwrap().gpus;
        let summaries: Vec<_> = gpus.iter().map(|gpu| (gpu.vendor.as_str(), gpu.device.as_str())).collect();
        assert_eq!(summaries, [("nvidia", "20b5"), ("amd", "74a1")]);
    }
}
