//! Whether a machine has the network cards that its system looks for, and can still be reached after kexec.

use std::net::IpAddr;

use super::Comparison;
use super::interfaces::NamedInterface;
use crate::model::HardwareCheck;
use crate::model::List;
use crate::model::NamedCard;
use crate::model::distribution::Distribution;
use crate::model::hardware::InterfaceKind;
use crate::model::hardware::is_vpn_interface;
use crate::planner::plan::Correction;
use crate::planner::plan::Misfit;
use crate::planner::plan::Mismatch;

pub(super) fn check_interfaces(pair: &Comparison<'_>) -> Vec<Misfit> {
    let cards = pair.cards();
    if cards.is_empty() {
        return Vec::new();
    }
    // The best replacement for a wrong name is the card that carries the SSH connection, then any card with a link.
    let (used, path) = (pair.configured_cards(), pair.list_ssh_interfaces());
    let mut spare: Vec<&NamedInterface<'_>> = cards.iter().filter(|card| !used.contains(card)).collect();
    spare.sort_by_key(|card| (!path.contains(card), card.1.has_link != Some(true)));
    let mut spare = spare.into_iter().map(|(name, _)| (*name).clone());
    let missing = pair.named_cards().filter(|card| !pair.will_have_interface(&card.name));
    let misfit = |NamedCard { name, key, .. }: &NamedCard| {
        let has = cards.iter().map(|(name, _)| name).collect();
        let mismatch = Mismatch::NoInterface { interface: name.clone(), has };
        let (key, old) = (key.clone(), name.clone());
        let correction = match spare.next() {
            Some(interface) if key.ends_with(".interface") => Correction::SetInterface { key, interface },
            Some(new) => Correction::ReplaceInterface { key, old, new },
            None => Correction::RemoveInterface { key, interface: old },
        };
        Misfit { check: HardwareCheck::Interface, mismatch, correction }
    };
    missing.map(misfit).collect()
}

/// Checks that the card for the machine's address is the card that leads to its network.
pub(super) fn check_uplink(pair: &Comparison<'_>) -> Option<Misfit> {
    let checks = [check_wireless, check_name, check_name_of_mac, check_link, check_address];
    let (mismatch, correction) = checks.into_iter().find_map(|check| check(pair))?;
    Some(Misfit { check: HardwareCheck::Interface, mismatch, correction })
}

/// Checks that the machine does not depend on Wi-Fi, because the installed system does not inherit the installer's Wi-Fi
/// credentials.
fn check_wireless(pair: &Comparison<'_>) -> Option<(Mismatch, Correction)> {
    let has_cable = pair.cards().iter().any(|(_, card)| card.has_link == Some(true));
    let used = match pair.uplinks() {
        Some((_, uplinks)) if has_cable => uplinks,
        None if has_cable => Vec::new(),
        _ => pair.list_ssh_interfaces(),
    };
    let (name, _) = used.into_iter().find(|(_, found)| found.kind == InterfaceKind::Wireless)?;
    (!pair.needs.has_wifi).then(|| (Mismatch::Wireless { interface: name.clone() }, Correction::UseCable))
}

/// `network.interface` must be the card's own name, because k3s and keepalived do not look at alternative names.
fn check_name(pair: &Comparison<'_>) -> Option<(Mismatch, Correction)> {
    let card = pair.named_cards().find(|card| card.is_uplink && card.key == "network.interface")?;
    let interface = card.name.clone();
    let (mismatch, name) = match pair.find_interface(&card.name) {
        Some((name, _)) if *name == card.name => return None,
        Some((name, _)) => (Mismatch::AlternativeName { interface, name: name.clone() }, name),
        None if pair.will_have_interface(&card.name) && pair.cards().len() > 1 => {
            let (name, _) = pair
                .list_ssh_interfaces()
                .into_iter()
                .find(|(_, found)| found.kind == InterfaceKind::Card)?;
            (Mismatch::NumberedCard { interface }, name)
        }
        None => return None,
    };
    Some((mismatch, Correction::SetInterface { key: card.key.clone(), interface: name.clone() }))
}

/// Checks that `network.interface` names the card with the configured MAC address. Otherwise the machine would get its address,
/// but k3s would not start.
fn check_name_of_mac(pair: &Comparison<'_>) -> Option<(Mismatch, Correction)> {
    let interface = pair.machine.requirements.name_of_mac.clone()?;
    let is_k3s = pair.cluster.distribution == Distribution::K3s;
    let is_sought = pair.needs.interfaces.as_ref().map_or(is_k3s, |sought| sought.contains(&interface));
    let (name, _) = pair.find_card_with_mac().filter(|(name, _)| is_sought && **name != interface)?;
    let correction =
        Correction::SetInterface { key: "network.interface".to_owned(), interface: name.clone() };
    Some((Mismatch::MacElsewhere { interface, name: name.clone() }, correction))
}

/// Checks that the uplink has a link. On a server with several cards, a wrong name often belongs to a card without a cable.
fn check_link(pair: &Comparison<'_>) -> Option<(Mismatch, Correction)> {
    let (key, uplinks) = pair.uplinks()?;
    if !uplinks.iter().all(|(_, found)| found.kind == InterfaceKind::Card && found.has_link == Some(false)) {
        return None;
    }
    let linked = pair.cards().into_iter().filter(|(_, card)| card.has_link == Some(true));
    let correction = Correction::Connect { linked: format_cards_for_key(&key, linked), key };
    Some((Mismatch::NoLink { interfaces: uplinks.iter().map(|(name, _)| name).collect() }, correction))
}

/// Checks that the machine's address is configured on the card that has the address now, which is the best evidence of where the
/// address works.
fn check_address(pair: &Comparison<'_>) -> Option<(Mismatch, Correction)> {
    let (key, uplinks) = pair.uplinks()?;
    let holder = pair.find_interface_by_address(pair.machine.ip?)?;
    let path = pair.list_interface_stack(Some(holder));
    let cards: Vec<NamedInterface<'_>> =
        path.iter().copied().filter(|(_, found)| found.kind == InterfaceKind::Card).collect();
    let is_tagged = path.iter().any(|(_, found)| found.kind == InterfaceKind::Vlan);
    let has_vlan = matches!(pair.machine.requirements.virtual_uplink, Some((InterfaceKind::Vlan, _)));
    let correction = if !cards.is_empty() && !cards.iter().any(|card| uplinks.contains(card)) {
        Correction::MoveAddress { cards: format_cards_for_key(&key, cards.into_iter()), key }
    } else if is_tagged && !has_vlan {
        Correction::AddVlan
    } else {
        return None;
    };
    let configured = uplinks.iter().map(|(name, _)| name).collect();
    Some((Mismatch::AddressElsewhere { interface: holder.0.clone(), configured }, correction))
}

/// Checks that the system will have the addresses that the machine has now, and at which nix8s and the cluster look for it. IPv6 is left
/// out, because a router may hand out an address without DHCP.
pub(super) fn check_address_survives(pair: &Comparison<'_>) -> Option<Misfit> {
    let system = pair.needs.addresses.as_ref()?;
    let host = pair.machine.ssh.host.as_deref().and_then(|host| host.parse::<IpAddr>().ok());
    let is_held = |address: &IpAddr| {
        pair.find_interface_by_address(*address).is_some_and(|(name, _)| !is_vpn_interface(name))
    };
    let is_kept = |address: &IpAddr| {
        system.fixed.contains(&address.to_string())
            || system.has_dhcp && pair.equipment.leased.contains(address)
    };
    let address =
        host.into_iter().chain(pair.machine.ip).find(|it| it.is_ipv4() && is_held(it) && !is_kept(it))?;
    let (mismatch, correction) = match system.has_dhcp {
        true => (Mismatch::NotLeased { address: address.to_string() }, Correction::MakeStatic),
        false if system.fixed.is_empty() => {
            (Mismatch::NoAddress { address: address.to_string() }, Correction::KeepAddress)
        }
        false => (
            Mismatch::AddressIsLost { address: address.to_string(), has: List::new(&system.fixed) },
            Correction::KeepAddress,
        ),
    };
    Some(Misfit { check: HardwareCheck::Address, mismatch, correction })
}

/// Lists cards in the form that a configuration key takes: as MAC addresses or as names.
fn format_cards_for_key<'a>(key: &str, cards: impl Iterator<Item = NamedInterface<'a>>) -> List {
    let write = |(name, card): NamedInterface<'_>| match card.mac {
        Some(mac) if key == "network.mac" => mac.to_string(),
        _ => name.clone(),
    };
    cards.map(write).collect()
}

/// Checks that the machine stays reachable after kexec. nixos-anywhere's installer restores the addresses of network cards by MAC
/// address, but creates no VLANs, bonds or bridges, and cannot join a Wi-Fi network.
pub(super) fn check_kexec(pair: &Comparison<'_>) -> Option<Misfit> {
    if !pair.boots_default_installer {
        return None;
    }
    let mismatch = pair.list_ssh_interfaces().into_iter().rev().find_map(|(name, interface)| {
        let link = match interface.kind {
            InterfaceKind::Vlan => "VLAN",
            InterfaceKind::Bond => "bond",
            InterfaceKind::Wireless => "Wi-Fi card",
            InterfaceKind::Other if !interface.lower.is_empty() => "virtual interface",
            InterfaceKind::Card | InterfaceKind::Other => return None,
        };
        Some(Mismatch::KexecLoses { link, interface: name.clone() })
    })?;
    Some(Misfit { check: HardwareCheck::Kexec, mismatch, correction: Correction::AvoidKexec })
}
