//! Parses the sections of the probe that `equipment.sh` prints: sysfs, and the one-line format of ip(8).

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnet::IpNet;

use crate::model::hardware::Equipment;
use crate::model::hardware::Firmware;
use crate::model::hardware::Interface;
use crate::model::hardware::InterfaceKind;
use crate::model::hardware::normalize_module;

/// The lines of the probe, by section.
type Sections<'a> = BTreeMap<&'a str, Vec<&'a str>>;

/// Reads the equipment of a machine. A fact that is missing or unreadable stays unknown.
pub(super) fn parse_equipment(sections: &Sections<'_>) -> Equipment {
    let words = |section| split_lines(sections, section).next().unwrap_or_default();
    let mut equipment = Equipment {
        architecture: words("architecture").first().map(|word| (*word).to_owned()),
        firmware: match words("firmware")[..] {
            ["uefi"] => Some(Firmware::Uefi),
            ["bios"] => Some(Firmware::Bios),
            _ => None,
        },
        secure_boot: words("secure-boot").get(4) == Some(&"1"),
        memory: match words("memory")[..] {
            ["MemTotal:", kib, "kB"] => kib.parse::<u64>().ok().and_then(|kib| kib.checked_mul(1024)),
            _ => None,
        },
        interfaces: parse_interfaces(sections),
        ..Equipment::default()
    };
    add_network_settings(&mut equipment, sections);
    add_modules(&mut equipment, sections);
    equipment
}

fn add_network_settings(equipment: &mut Equipment, sections: &Sections<'_>) {
    let route = split_lines(sections, "ip-routes").next().unwrap_or_default();
    equipment.gateway = values_after(&route, "via").find_map(|router| router.parse().ok());
    for server in
        split_lines(sections, "nameservers").filter_map(|words| words.first()?.parse::<IpAddr>().ok())
    {
        if !server.is_loopback() && !equipment.nameservers.contains(&server) {
            equipment.nameservers.push(server);
        }
    }
    for words in split_lines(sections, "ip-addresses") {
        // A node has an interface for each pod, and those interfaces are not listed.
        let is_listed = words.get(1).is_some_and(|name| equipment.interfaces.contains_key(*name));
        let network = values_after(&words, "inet")
            .chain(values_after(&words, "inet6"))
            .find_map(|cidr| cidr.parse::<IpNet>().ok());
        let Some(network) = network.filter(|_| is_listed) else { continue };
        equipment.prefix_lengths.insert(network.addr(), network.prefix_len());
        equipment.leased.extend(words.contains(&"dynamic").then(|| network.addr()));
    }
    // An address with an infinite lease is not `dynamic`, but its route names DHCP.
    for words in
        split_lines(sections, "ip-routes").filter(|words| values_after(words, "proto").any(|it| it == "dhcp"))
    {
        equipment.leased.extend(
            values_after(&words, "src").filter_map(|address| address.parse::<std::net::IpAddr>().ok()),
        );
    }
}

fn split_lines<'a>(sections: &Sections<'a>, section: &str) -> impl Iterator<Item = Vec<&'a str>> {
    // These words reach the user's terminal, and Linux allows escape characters in the name of an interface.
    let is_printable = |word: &&str| !word.contains(char::is_control);
    let lines = sections.get(section).into_iter().flatten();
    lines.map(move |line| line.split_whitespace().filter(is_printable).collect())
}

/// The words that follow each occurrence of `key`.
fn values_after<'a>(words: &[&'a str], key: &str) -> impl Iterator<Item = &'a str> {
    // `ip -o` replaces each line break by a backslash.
    words.windows(2).filter(move |pair| pair[0] == key).map(|pair| pair[1].trim_end_matches('\\'))
}

fn parse_interfaces(sections: &Sections<'_>) -> BTreeMap<String, Interface> {
    let mut interfaces: BTreeMap<String, Interface> = BTreeMap::new();
    for words in split_lines(sections, "interfaces") {
        let [name, key, value] = words[..] else { continue };
        let interface = interfaces.entry(name.to_owned()).or_default();
        match (key, value) {
            ("mac", mac) => interface.mac = mac.parse().ok(),
            ("kind", "card") => interface.kind = InterfaceKind::Card,
            ("kind", "wlan") => interface.kind = InterfaceKind::Wireless,
            ("kind", "vlan") => interface.kind = InterfaceKind::Vlan,
            ("kind", "bond") => interface.kind = InterfaceKind::Bond,
            ("carrier", carrier) => interface.has_link = Some(carrier == "1"),
            ("lower", lower) => interface.lower.push(lower.to_owned()),
            _ => {}
        }
    }
    // Both `3: vlan10@eno1: <UP> … altname enp1s0` and `3: vlan10 inet 10.0.0.1/24 …` have the name in second place.
    for words in split_lines(sections, "ip-links").chain(split_lines(sections, "ip-addresses")) {
        let name = words.get(1).and_then(|name| name.split(['@', ':']).next());
        let Some(interface) = name.and_then(|name| interfaces.get_mut(name)) else { continue };
        interface.altnames.extend(values_after(&words, "altname").map(str::to_owned));
        let addresses = values_after(&words, "inet").chain(values_after(&words, "inet6"));
        let addresses = addresses.filter_map(|cidr| cidr.split('/').next()?.parse::<IpAddr>().ok());
        interface.addresses.extend(addresses);
    }
    // ip lists the route with the lowest metric first.
    let route = split_lines(sections, "ip-routes").find_map(|words| values_after(&words, "dev").next());
    if let Some(interface) = route.and_then(|name| interfaces.get_mut(name)) {
        interface.has_default_route = true;
    }
    interfaces
}

/// Reads the lines `drives DEVICE MODULE [TAINT]`, and the lines `MODULE: DEPENDENCY…` of modules.dep(5).
fn add_modules(equipment: &mut Equipment, sections: &Sections<'_>) {
    for words in split_lines(sections, "modules") {
        let ["drives", device, module, ref taint @ ..] = words[..] else { continue };
        let module = normalize_module(module);
        if taint.iter().any(|flags| flags.contains('O')) {
            equipment.out_of_tree.insert(module.clone());
        }
        equipment.drivers.entry(device.to_owned()).or_default().insert(module);
    }
    let drivers: BTreeSet<&String> = equipment.drivers.values().flatten().collect();
    for words in split_lines(sections, "modules") {
        let Some(dependent) = words.first().and_then(|word| word.strip_suffix(':')) else { continue };
        for module in words[1..].iter().map(|module| normalize_module(module)) {
            if drivers.contains(&module) {
                equipment.dependents.entry(module).or_default().insert(normalize_module(dependent));
            }
        }
    }
}
