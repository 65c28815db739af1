//! Makes up the reports of simulated machines that boot over the network.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::net::Ipv4Addr;

use jiff::Timestamp;
use nix8s_boot::reports::AcceptedReport;
use nix8s_core::model::Fleet;
use nix8s_core::model::MacAddr;
use nix8s_core::tool::on_node::discover::Cpu;
use nix8s_core::tool::on_node::discover::Discovered;
use nix8s_core::tool::on_node::discover::Disk;
use nix8s_core::tool::on_node::discover::Firmware;
use nix8s_core::tool::on_node::discover::Nic;
use nix8s_core::tool::on_node::report::Report;

/// Typical servers: product, cores, gigabytes of memory, gigabytes of each disk.
const MODELS: [(&str, usize, u64, &[u64]); 3] = [
    ("Worker 100", 16, 64, &[480]),
    ("Storage 200", 16, 128, &[480, 7680, 7680]),
    ("Control 50", 8, 32, &[240]),
];

/// Makes up the report of a new machine, with a free address in the network of the configured machines.
pub fn invent_machine(fleet: &Fleet, before: &[AcceptedReport]) -> Option<AcceptedReport> {
    let machines = || fleet.clusters.values().flat_map(|cluster| cluster.machines.values());
    let virtuals = fleet.clusters.values().filter_map(|cluster| cluster.ha.vip);
    let taken: BTreeSet<IpAddr> = machines()
        .filter_map(|machine| machine.ip)
        .chain(virtuals)
        .chain(before.iter().map(|it| it.ip))
        .collect();
    let near = taken.iter().find_map(|ip| match ip {
        IpAddr::V4(ip) => Some(ip.octets()),
        IpAddr::V6(_) => None,
    });
    let [a, b, c, _] = near.unwrap_or([10, 0, 0, 0]);
    let ip =
        (100..=254).map(|last| IpAddr::from(Ipv4Addr::new(a, b, c, last))).find(|ip| !taken.contains(ip))?;
    let cards: BTreeSet<MacAddr> =
        machines().filter_map(|machine| machine.mac).chain(before.iter().map(|it| it.mac)).collect();
    let mac = (1..=u8::MAX)
        .map(|last| MacAddr::new([0x52, 0x54, 0, 0x5e, 0, last]))
        .find(|mac| !cards.contains(mac))?;
    let hardware = invent_hardware(mac);
    // The text has the format of a host key, but is not a real key.
    let host_key =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA".to_owned().try_into().expect("it has the form of one");
    Some(AcceptedReport {
        mac,
        machine: None,
        ip,
        at: Timestamp::now(),
        report: Report { hardware, host_key, is_installed: false },
    })
}

fn invent_hardware(mac: MacAddr) -> Discovered {
    let [.., number] = mac.bytes();
    let (product, cores, memory, disks) = MODELS[usize::from(number - 1) % MODELS.len()];
    let disk = |(at, gigabytes): (usize, &u64)| Disk {
        device: format!("/dev/nvme{at}n1"),
        by_id: vec![format!("/dev/disk/by-id/nvme-simulated-{number}-{at}")],
        size: gigabytes * 1_000_000_000,
        model: "Simulated NVMe".to_owned(),
        serial: format!("S{number}-{at}"),
        rotational: false,
    };
    Discovered {
        system: "x86_64-linux".to_owned(),
        firmware: Firmware::Uefi,
        vendor: "Simulated".to_owned(),
        product: product.to_owned(),
        serial: format!("SIM{number:04}"),
        uuid: String::new(),
        cpu: Cpu {
            vendor: "amd".to_owned(),
            model: "Simulated CPU".to_owned(),
            sockets: 1,
            cores,
            threads: cores * 2,
        },
        memory: memory << 30,
        disks: disks.iter().enumerate().map(disk).collect(),
        nics: vec![Nic {
            name: "eno1".to_owned(),
            mac: mac.to_string(),
            driver: "simulated".to_owned(),
            link: true,
            speed: Some(25_000),
        }],
        gpus: Vec::new(),
    }
}
