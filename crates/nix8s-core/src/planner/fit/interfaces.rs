//! Finds the network interfaces that a machine's configuration refers to, and the interfaces over which nix8s reaches the machine.

use std::net::IpAddr;

use super::Comparison;
use crate::model::NamedCard;
use crate::model::hardware::Interface;
use crate::model::hardware::InterfaceKind;

/// An interface of the machine, with its name.
pub(super) type NamedInterface<'a> = (&'a String, &'a Interface);

impl<'a> Comparison<'a> {
    /// The network cards that the system will use: the configured cards, or else the cards that carry the current SSH connection.
    pub(super) fn needed_cards(&self) -> Vec<NamedInterface<'a>> {
        let mut cards = self.configured_cards();
        if cards.is_empty() {
            cards = self.list_ssh_interfaces();
        }
        cards.retain(|(_, interface)| interface.kind == InterfaceKind::Card);
        cards
    }

    /// The cards of the machine that the configuration identifies, by name or by MAC address.
    pub(super) fn configured_cards(&self) -> Vec<NamedInterface<'a>> {
        let is_configured = |found: &NamedInterface<'_>| {
            let is_named = self.named_cards().any(|card| self.find_interface(&card.name) == Some(*found));
            is_named || self.machine.mac.is_some_and(|mac| found.1.mac == Some(mac))
        };
        self.equipment.interfaces.iter().filter(is_configured).collect()
    }

    /// The configured card names that the evaluated system actually uses. A NixOS module may rename a card or override a match.
    pub(super) fn named_cards(&self) -> impl Iterator<Item = &'a NamedCard> {
        let sought = self.needs.interfaces.as_ref();
        let cards = self.machine.requirements.cards.iter();
        cards.filter(move |card| sought.is_none_or(|sought| sought.contains(&card.name)))
    }

    /// The wired network cards of the machine. A container has no cards, so its virtual interfaces are returned instead.
    pub(super) fn cards(&self) -> Vec<NamedInterface<'a>> {
        let all = || self.equipment.interfaces.iter();
        let cards: Vec<NamedInterface<'a>> =
            all().filter(|(_, found)| found.kind == InterfaceKind::Card).collect();
        let others = || all().filter(|(_, found)| found.kind != InterfaceKind::Wireless).collect();
        if cards.is_empty() { others() } else { cards }
    }

    /// The cards that would carry the machine's address, and the key that identifies them.
    pub(super) fn uplinks(&self) -> Option<(String, Vec<NamedInterface<'a>>)> {
        let named: Vec<&NamedCard> = self.named_cards().filter(|card| card.is_uplink).collect();
        if let Some(first) = named.first() {
            let found = named.iter().map(|card| self.find_interface(&card.name));
            return Some((first.key.clone(), found.collect::<Option<_>>()?));
        }
        Some(("network.mac".to_owned(), vec![self.find_card_with_mac()?]))
    }

    /// The card with the MAC address of `network.mac`.
    pub(super) fn find_card_with_mac(&self) -> Option<NamedInterface<'a>> {
        let has_mac = |(_, found): &NamedInterface<'_>| {
            let is_card = matches!(found.kind, InterfaceKind::Card | InterfaceKind::Wireless);
            is_card && found.mac.is_some() && found.mac == self.machine.mac
        };
        self.equipment.interfaces.iter().find(has_mac)
    }

    pub(super) fn find_interface(&self, name: &str) -> Option<NamedInterface<'a>> {
        let mut all = self.equipment.interfaces.iter();
        all.find(|(known, interface)| *known == name || interface.altnames.iter().any(|alt| alt == name))
    }

    /// Whether the installed system will have an interface of this name. If the system uses the kernel's names, the cards are
    /// numbered from `eth0`, whatever their names are in the installer.
    pub(super) fn will_have_interface(&self, name: &str) -> bool {
        let number = name.strip_prefix("eth").and_then(|number| number.parse::<usize>().ok());
        let is_numbered = self.needs.uses_kernel_names && number.is_some_and(|at| at < self.cards().len());
        is_numbered || self.find_interface(name).is_some()
    }

    /// The interface over which nix8s reaches the machine, followed by all interfaces below it. If `ssh.host` is a name
    /// or the address of a router, the default route is the best evidence.
    pub(super) fn list_ssh_interfaces(&self) -> Vec<NamedInterface<'a>> {
        let host = self.machine.ssh.host.as_ref().and_then(|host| host.parse::<IpAddr>().ok());
        let by_route = || self.equipment.interfaces.iter().find(|(_, found)| found.has_default_route);
        self.list_interface_stack(host.and_then(|ip| self.find_interface_by_address(ip)).or_else(by_route))
    }

    /// The interface that has this address.
    pub(super) fn find_interface_by_address(&self, address: IpAddr) -> Option<NamedInterface<'a>> {
        self.equipment.interfaces.iter().find(|(_, found)| found.addresses.contains(&address))
    }

    /// An interface, followed by all interfaces below it.
    pub(super) fn list_interface_stack(&self, top: Option<NamedInterface<'a>>) -> Vec<NamedInterface<'a>> {
        let interfaces = &self.equipment.interfaces;
        let mut path: Vec<NamedInterface<'a>> = top.into_iter().collect();
        let mut next = 0;
        while let Some(&(_, upper)) = path.get(next) {
            for lower in upper.lower.iter().filter_map(|name| interfaces.get_key_value(name)) {
                if !path.contains(&lower) {
                    path.push(lower);
                }
            }
            next += 1;
        }
        path
    }
}
