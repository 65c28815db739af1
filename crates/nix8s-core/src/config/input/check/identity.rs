//! Checks that the names and MAC addresses of machines are unique in the fleet.

use std::collections::BTreeMap;

use super::super::fleet::member::Member;
use super::super::get;
use super::super::resolve::Templates;
use super::context::CheckContext;
use crate::model::MacAddr;
use crate::model::MachineName;
use crate::model::Role;
use crate::value::syntax::code;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Span;
use crate::value::syntax::tree::Tree;

/// The number of members with a MAC address, in the whole document.
#[derive(Debug, Default, Clone, Copy)]
pub struct MacUses {
    /// All members with the address, including members that inherit it from a template.
    pub all: u32,
    /// The members that set the address themselves.
    pub own: u32,
}

/// The names of all machines in the fleet, with their source positions.
pub type Names = BTreeMap<MachineName, Span>;

/// MAC addresses and their uses.
pub type Macs = BTreeMap<MacAddr, MacUses>;

/// Counts the uses of MAC addresses in the whole document.
pub fn count_macs(document: &Tree, templates: &Templates) -> Macs {
    let mut macs = Macs::new();
    let clusters = document.get("clusters").map(Tree::entries).unwrap_or_default();
    let members = clusters.iter().filter_map(|c| c.tree.get("members")).flat_map(|members| members.entries());
    for member in members {
        let own: Option<MacAddr> = read_own_mac(&member.tree);
        let from_template = || {
            let node = &["node", "extends"];
            let name = get::text(&member.tree, &node[..1]).or_else(|| get::text(&member.tree, node))?;
            get::parsed(templates.get(&name)?, &["network", "mac"])
        };
        if let Some(mac) = own.or_else(from_template) {
            let uses = macs.entry(mac).or_default();
            uses.all += 1;
            uses.own += u32::from(own.is_some());
        }
    }
    macs
}

fn read_own_mac(member: &Tree) -> Option<MacAddr> {
    get::parsed(member, &["network", "mac"]).or_else(|| get::parsed(member, &["node", "network", "mac"]))
}

/// Checks the names and MAC addresses of a cluster's members.
pub fn check_names_and_macs(
    cx: &CheckContext<'_>,
    members: &[Member<'_>],
    macs: &Macs,
    names: &mut Names,
    report: &mut Report,
) {
    let above = cx.path.key("members");
    for member in members {
        let path = above.key(&member.entry.key);
        let span = member.entry.key_span;
        if let Some(first) = names.insert(member.machine.name.clone(), span) {
            let message = format!(
                "the machine name {} is already used {}",
                member.machine.name,
                report.format_span(first)
            );
            let help =
                Some("host names must be unique: set a different `name` on one of the members".to_owned());
            report.add_error(Problem { code: code::DUPLICATE_NAME, span, path: &path, message, help });
        }
        let length = member.machine.name.as_str().len();
        let is_control_plane = member.machine.role == Role::ControlPlane;
        let distribution = cx.distribution;
        if let Some(max) =
            distribution.row().control_plane_name_max.filter(|max| is_control_plane && length > *max)
        {
            let message = format!(
                "has a machine name of {length} characters, but the limit for {distribution} control planes is {max}"
            );
            let help = Some("set a shorter name".to_owned());
            report.add_error(Problem { code: code::UNFIT, span, path: &path, message, help });
        }
        let Some(mac) = member.settings.mac else {
            if member.machine.provisioner.row().needs_mac {
                let message = "is installed by network boot, which needs its MAC address".to_owned();
                let help = Some("set network.mac".to_owned());
                report.add_error(Problem { code: code::NO_MAC, span, path: &path, message, help });
            }
            continue;
        };
        let uses = macs.get(&mac).copied().unwrap_or_default();
        if uses.all < 2 {
            continue;
        }
        let owner = member.find_owner(&path, &["network"]);
        let owner = owner.as_path();
        let network = owner.key("network");
        let span = member.settings.tree.get_path(&["network", "mac"]).map_or(span, |tree| tree.span);
        let path = &network.key("mac");
        if read_own_mac(&member.entry.tree).is_some() || member.machine.provisioner.row().needs_mac {
            let message = format!("{mac} is the MAC address of {} members", uses.all);
            let help = Some("set a different network.mac on each member".to_owned());
            report.add_error(Problem { code: code::DUPLICATE_MAC, span, path, message, help });
        } else {
            let message =
                format!("{mac} comes from a template that {} members share, so it is ignored", uses.all);
            let help = Some("set network.mac on the members".to_owned());
            report.add_warning(Problem { code: code::SHARED_MAC, span, path, message, help });
        }
    }
}
