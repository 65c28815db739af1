//! Derives a machine's hardware requirements from its settings. `nix/nixos/network.nix` and `nix/disko/loader.nix` build the
//! system from the same settings.

use super::super::get;
use crate::model::NamedCard;
use crate::model::Requirements;
use crate::model::hardware::Firmware;
use crate::model::hardware::InterfaceKind;
use crate::model::hardware::Modules;
use crate::model::hardware::Needs;
use crate::model::hardware::is_vpn_interface;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

/// Reads the requirements from the resolved settings of a machine.
pub fn read_requirements(tree: &Tree) -> Requirements {
    let network = Network::read(tree);
    let cards = network.named_cards();
    let is_kernel_name =
        |name: &str| name.strip_prefix("eth").is_some_and(|rest| rest.parse::<u32>().is_ok());
    let texts = |keys: &[&str]| get::texts(tree, keys);
    let skipped = texts(&["skipHardwareChecks"]).into_iter();
    Requirements {
        needs: Needs {
            uses_kernel_names: cards.iter().any(|card| is_kernel_name(&card.name)),
            ..read_boot_needs(tree)
        },
        // k3s is not given a name such as eth0, unless further cards are configured (`isByMac` in its Nix module).
        name_of_mac: network
            .find_card_matched_by_mac()
            .filter(|name| !is_kernel_name(name) || !network.others.is_empty()),
        virtual_uplink: network.uplink().map(|name| network.resolve_bridge_port(name)).and_then(|name| {
            Some((network.virtual_kind(&name).filter(|kind| *kind != InterfaceKind::Other)?, name))
        }),
        cards,
        modules: Modules {
            initrd: texts(&["nixos", "boot", "initrd", "availableKernelModules"]),
            initrd_has_network: get::flag(tree, &["nixos", "boot", "initrd", "network", "enable"])
                == Some(true),
            added: texts(&["boot", "kernelModules"]),
            blacklisted: texts(&["nixos", "boot", "blacklistedKernelModules"]),
        },
        skipped: skipped.filter_map(|word| serde_json::from_value(word.into()).ok()).collect(),
    }
}

fn read_boot_needs(tree: &Tree) -> Needs {
    let mut needs = Needs::default();
    if let Some(system) = get::text(tree, &["system"]) {
        system.trim_end_matches("-linux").clone_into(&mut needs.architecture);
    }
    let uses_grub = match get::text(tree, &["boot", "loader"]) {
        Some(loader) => loader == "grub",
        None => matches!(get::text(tree, &["install", "profile"]).as_deref(), Some("raid" | "thin")),
    };
    if uses_grub {
        "GRUB".clone_into(&mut needs.loader);
        needs.firmware.extend((needs.architecture == "x86_64").then_some(Firmware::Bios));
    }
    // Only an evaluation can tell which firmware these options support.
    if tree.get_path(&["nixos", "boot", "loader"]).is_some() {
        needs.firmware.clear();
    }
    needs.is_signed = get::flag(tree, &["nixos", "boot", "lanzaboote", "enable"]) == Some(true);
    needs
}

/// The keys of `network` that name interfaces.
struct Network<'t> {
    interface: Option<String>,
    has_mac: bool,
    bonds: &'t [Entry],
    vlans: &'t [Entry],
    bridges: &'t [Entry],
    others: &'t [Entry],
}

impl<'t> Network<'t> {
    fn read(tree: &'t Tree) -> Self {
        let entries = |key| tree.get_path(&["network", key]).map(Tree::entries).unwrap_or_default();
        Self {
            interface: get::text(tree, &["network", "interface"]),
            has_mac: get::text(tree, &["network", "mac"]).is_some(),
            bonds: entries("bonds"),
            vlans: entries("vlans"),
            bridges: entries("bridges"),
            others: entries("interfaces"),
        }
    }

    fn virtual_kind(&self, name: &str) -> Option<InterfaceKind> {
        let has = |entries: &[Entry]| entries.iter().any(|entry| &*entry.key == name);
        let is_other = has(self.bridges) || is_vpn_interface(name);
        let kinds = [
            (has(self.bonds), InterfaceKind::Bond),
            (has(self.vlans), InterfaceKind::Vlan),
            (is_other, InterfaceKind::Other),
        ];
        kinds.into_iter().find_map(|(is_of_kind, kind)| is_of_kind.then_some(kind))
    }

    /// The first port of a bridge, or else the interface itself.
    fn resolve_bridge_port(&self, name: String) -> String {
        let bridge = self.bridges.iter().find(|bridge| *bridge.key == *name);
        bridge.and_then(|bridge| get::texts(&bridge.tree, &["interfaces"]).into_iter().next()).unwrap_or(name)
    }

    /// The bond that an interface is a member of, or else the interface itself.
    fn resolve_bond(&self, name: String) -> String {
        let has_it = |bond: &&Entry| get::texts(&bond.tree, &["interfaces"]).contains(&name);
        self.bonds.iter().find(has_it).map(|bond| bond.key.to_string()).unwrap_or(name)
    }

    /// The interface with the machine's address.
    fn uplink(&self) -> Option<String> {
        let named = self.interface.clone().map(|name| self.resolve_bond(name));
        named.or_else(|| self.bonds.first().map(|bond| bond.key.to_string()))
    }

    /// The name of the card with the machine's address, if the system finds that card by its MAC address instead.
    fn find_card_matched_by_mac(&self) -> Option<String> {
        self.uplink().filter(|name| self.has_mac && self.virtual_kind(name).is_none())
    }

    /// The card or bond that carries the machine's address: the uplink, or its parent if the uplink is a VLAN.
    fn carrier(&self) -> Option<String> {
        let uplink = self.resolve_bridge_port(self.uplink()?);
        let Some(vlan) = self.vlans.iter().find(|vlan| *vlan.key == *uplink) else { return Some(uplink) };
        let parent = get::text(&vlan.tree, &["interface"]).map(|name| self.resolve_bond(name));
        parent.or_else(|| self.bonds.first().map(|bond| bond.key.to_string()))
    }

    fn named_cards(&self) -> Vec<NamedCard> {
        let mut named: Vec<(String, String)> = Vec::new();
        for Entry { key, tree, .. } in self.bonds {
            let members = get::texts(tree, &["interfaces"]).into_iter();
            named.extend(members.map(|name| (name, format!("network.bonds.{key}.interfaces"))));
        }
        for Entry { key, tree, .. } in self.bridges {
            let ports = get::texts(tree, &["interfaces"]).into_iter();
            named.extend(ports.map(|name| (name, format!("network.bridges.{key}.interfaces"))));
        }
        named.extend(self.interface.clone().map(|name| (name, "network.interface".to_owned())));
        for Entry { key, tree, .. } in self.vlans {
            let parent = get::text(tree, &["interface"]);
            named.extend(parent.map(|name| (name, format!("network.vlans.{key}.interface"))));
        }
        named.extend(self.others.iter().map(|card| (card.key.to_string(), "network.interfaces".to_owned())));

        let found_by_mac = self.find_card_matched_by_mac();
        let carrier = self.carrier();
        let mut cards: Vec<NamedCard> = Vec::new();
        for (name, key) in named {
            let is_card = self.virtual_kind(&name).is_none() && found_by_mac.as_ref() != Some(&name);
            if is_card && cards.iter().all(|card| card.name != name) {
                let is_uplink = carrier == Some(self.resolve_bond(name.clone()));
                cards.push(NamedCard { name, key, is_uplink });
            }
        }
        cards.sort_by_key(|card| !card.is_uplink);
        cards
    }
}
