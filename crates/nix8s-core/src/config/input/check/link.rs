//! Checks the interfaces, bonds and VLANs of a machine. `nix/nixos/network.nix` refuses the same settings.

use super::super::fleet::member::Member;
use super::super::get;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;

/// Options of bonds in systemd-networkd, by their names in the kernel; `nix/nixos/bond.nix` translates them.
const BOND_OPTIONS: &[&str] = &[
    "ad_actor_sys_prio",
    "ad_select",
    "ad_user_port_key",
    "all_slaves_active",
    "arp_all_targets",
    "arp_interval",
    "arp_ip_target",
    "arp_validate",
    "downdelay",
    "fail_over_mac",
    "lacp_rate",
    "lp_interval",
    "miimon",
    "min_links",
    "num_grat_arp",
    "num_unsol_na",
    "packets_per_slave",
    "primary",
    "primary_reselect",
    "resend_igmp",
    "tlb_dynamic_lb",
    "updelay",
    "xmit_hash_policy",
];

/// The links of a machine in the document.
struct Links<'t> {
    bonds: &'t [Entry],
    vlans: &'t [Entry],
    cards: &'t [Entry],
    bridges: &'t [Entry],
    /// The interface that `network.interface` names.
    named: Option<String>,
    /// Whether the machine has a MAC address of its own.
    has_mac: bool,
    /// Whether a missing `ip` has already been reported, either directly or as a misspelt key.
    is_reported: bool,
}

/// Checks the links of a machine.
pub fn check_links(member: &Member<'_>, path: &Path<'_>, report: &mut Report) {
    let Some(network) = member.settings.tree.get("network") else { return };
    let entries = |key: &str| network.get(key).map(Tree::entries).unwrap_or_default();
    let links = Links {
        bonds: entries("bonds"),
        vlans: entries("vlans"),
        cards: entries("interfaces"),
        bridges: entries("bridges"),
        named: get::text(network, &["interface"]),
        has_mac: member.machine.mac.is_some(),
        is_reported: !member.machine.provisioner.row().learns_address || report.has_unknown_key(path),
    };
    let owner = member.find_owner(path, &["network"]);
    let above = owner.as_path();
    let above = above.key("network");
    let mut say = |span: Span, key: &str, message: String, help: &str| {
        let path = if key.is_empty() { above } else { Path::Key(&above, key) };
        let help = Some(help.to_owned());
        report.add_error(Problem { code: code::UNFIT, span, path: &path, message, help });
    };
    links.check_main_link(member, network.span, &mut say);
    links.check_bonds(&mut say);
    links.check_vlans(&mut say);
    links.check_cards(&mut say);
    links.check_naming_scheme(&mut say);
}

type ReportError<'s> = &'s mut dyn FnMut(Span, &str, String, &str);

fn list_link_interfaces(bond: &Entry) -> Vec<String> {
    get::texts(&bond.tree, &["interfaces"])
}

fn find_entry<'t>(entries: &'t [Entry], name: &str) -> Option<&'t Entry> {
    entries.iter().find(|entry| *entry.key == *name)
}

impl Links<'_> {
    fn find_bond(&self, interface: &str) -> Option<&str> {
        let bond =
            self.bonds.iter().find(|bond| list_link_interfaces(bond).iter().any(|name| name == interface));
        bond.map(|bond| &*bond.key)
    }

    fn is_virtual(&self, name: &str) -> bool {
        [self.bonds, self.vlans, self.bridges].iter().any(|links| find_entry(links, name).is_some())
    }

    /// The name of the link with the machine's address, if known.
    fn find_main_link(&self) -> Option<&str> {
        match &self.named {
            Some(named) => self.find_bond(named).or(Some(named)),
            None => self.bonds.iter().map(|bond| &*bond.key).min(),
        }
    }

    fn check_main_link(&self, member: &Member<'_>, span: Span, say: ReportError<'_>) {
        let is_static = member.settings.has_static_address;
        match member.machine.ip {
            Some(ip) if is_static && self.find_main_link().is_none() && !self.has_mac => {
                let message = format!("{ip} is a static address, but no interface is configured for it");
                say(span, "", message, "set network.interface, or network.mac on the member");
            }
            None if !self.is_reported
                && get::flag(&member.settings.tree, &["network", "dhcp"]) == Some(false) =>
            {
                let own = self
                    .find_main_link()
                    .and_then(|main| find_entry(self.bonds, main).or_else(|| find_entry(self.vlans, main)));
                if own.is_none_or(|own| own.tree.get("addresses").is_none()) {
                    say(
                        span,
                        "dhcp",
                        "is false, but the machine has no static address".to_owned(),
                        "set the member's ip, or remove dhcp",
                    );
                }
            }
            _ => {}
        }
        if self.named.is_none() && self.bonds.len() > 1 {
            let message =
                "there are several bonds, but none is configured for the machine's address".to_owned();
            say(self.bonds[0].key_span, "bonds", message, "set network.interface");
        }
    }

    fn check_bonds(&self, say: ReportError<'_>) {
        let mut seen: Vec<String> = Vec::new();
        for bond in self.bonds {
            let (span, parts) = (bond.key_span, list_link_interfaces(bond));
            if parts.is_empty() {
                say(
                    span,
                    "bonds",
                    format!("{} is a bond without interfaces", bond.key),
                    "list the bond's network cards under `interfaces`",
                );
            }
            for option in bond.tree.get("options").map(Tree::entries).unwrap_or_default() {
                if !BOND_OPTIONS.contains(&&*option.key) {
                    let message = format!("{} is not a bonding option", option.key);
                    let known = BOND_OPTIONS.iter().copied();
                    let help = super::super::resolve::suggest_name(&option.key, known).unwrap_or_default();
                    say(option.key_span, "bonds", message, &help);
                } else if &*option.key == "primary"
                    && option.tree.text().is_some_and(|one| !parts.contains(&one.into_owned()))
                {
                    let message = format!("primary is not an interface of {}", bond.key);
                    say(option.tree.span, "bonds", message, "set primary to one of the bond's interfaces");
                }
            }
            for part in parts {
                if seen.contains(&part) {
                    say(
                        span,
                        "bonds",
                        format!("{part} is part of two bonds"),
                        "remove the interface from one of the bonds",
                    );
                }
                seen.push(part);
            }
        }
    }

    fn check_vlans(&self, say: ReportError<'_>) {
        let on = |vlan: &Entry| get::text(&vlan.tree, &["interface"]).filter(|on| **on != *vlan.key);
        let main = self.find_main_link();
        let base = match main.and_then(|main| find_entry(self.vlans, main)) {
            None => main.is_some(),
            Some(vlan) => on(vlan).is_some() || self.bonds.len() == 1,
        };
        for vlan in self.vlans {
            if vlan.tree.get("id").is_none() {
                say(
                    vlan.key_span,
                    "vlans",
                    format!("{} has no VLAN id", vlan.key),
                    "set id to a number from 1 to 4094",
                );
            }
            if on(vlan).is_none() && !base && !self.has_mac {
                let message = format!("no interface is configured for {}", vlan.key);
                say(vlan.key_span, "vlans", message, "set the VLAN's interface, or network.interface");
            }
        }
    }

    fn check_cards(&self, say: ReportError<'_>) {
        let Some(first) = self.cards.first() else { return };
        if self.find_main_link().is_none() {
            let message =
                "there are several network cards, but none is configured for the member's ip".to_owned();
            say(first.key_span, "interfaces", message, "set network.interface");
        }
        for card in self.cards {
            let name = &*card.key;
            let what = if self.find_bond(name).is_some() {
                "part of a bond"
            } else if self.is_virtual(name) {
                "a bond, a VLAN or a bridge, not a network card"
            } else if self.find_main_link() == Some(name) {
                "the interface with the member's ip"
            } else {
                continue;
            };
            say(
                card.key_span,
                "interfaces",
                format!("{name} is {what}"),
                "move its settings to the bond, the VLAN or `network`, and remove it from network.interfaces",
            );
        }
    }

    /// Refuses a mix of kernel names (`eth0`) and predictable names (`enp1s0`): a machine has only one kind.
    fn check_naming_scheme(&self, say: ReportError<'_>) {
        let parts = self
            .bonds
            .iter()
            .chain(self.bridges)
            .flat_map(|link| list_link_interfaces(link).into_iter().map(|name| (name, link.key_span)));
        let cards = self.cards.iter().map(|card| (card.key.to_string(), card.key_span));
        let parents = self
            .vlans
            .iter()
            .filter_map(|vlan| Some((get::text(&vlan.tree, &["interface"])?, vlan.key_span)));
        let all: Vec<(String, Span)> = parts.chain(cards).chain(parents).collect();
        let by_kernel = |name: &str| {
            name.strip_prefix("eth")
                .is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit()))
        };
        let by_place = |name: &str| name.starts_with("en") && name.bytes().any(|b| b.is_ascii_digit());
        let named = self.named.iter().filter(|_| !self.has_mac).map(String::as_str);
        let names = || {
            all.iter()
                .map(|(name, _)| name.as_str())
                .chain(named.clone())
                .filter(|name| !self.is_virtual(name))
        };
        let (Some(one), Some(other)) =
            (names().find(|name| by_kernel(name)), names().find(|name| by_place(name)))
        else {
            return;
        };
        let span = all.first().map_or(Span::default(), |(_, span)| *span);
        let message =
            format!("{one} and {other} follow different naming schemes, but a machine uses only one scheme");
        say(span, "", message, "use the names that `ip link` prints on the machine");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bond_options_are_those_that_nix_translates() {
        let module = include_str!("../../../../../../nix/nixos/bond.nix");
        let (_, names) = module.split_once("  names = {").expect("the list begins there");
        let (names, _) = names.split_once("\n  };").expect("the list ends there");
        let lines = names.lines().filter(|line| line.starts_with("    ") && !line.starts_with("     "));
        let names = lines.filter_map(|line| Some(line.trim().split_once(" = ")?.0));
        let managed = BOND_OPTIONS.iter().copied().filter(|name| *name != "primary");
        assert!(names.eq(managed), "{module}");
    }
}
