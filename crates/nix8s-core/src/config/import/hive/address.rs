//! Finds the address and the network card of a machine in its NixOS options.

use serde_json::json;

use super::OtherSettings;
use super::stages;
use crate::config::import::Why;
use crate::config::import::draft::Draft;
use crate::config::import::source::Part;

/// Imports the machine's address: from the k3s flag `--node-ip`, or else from colmena's target host, or else from the first static
/// address in the network configuration.
pub(super) fn import_address(
    part: &mut Part<'_>,
    own: &[&str],
    rest: OtherSettings,
    node_ip: Option<String>,
    draft: &mut Draft,
) {
    let mut static_one = None;
    for interface in part.below(&["networking", "interfaces"]).keys() {
        let at = ["networking", "interfaces", &interface, "ipv4", "addresses"];
        let Some(first) = part.peek(&at).and_then(|list| list.items().first()).cloned() else { continue };
        if static_one.is_some() {
            continue;
        }
        let (ip, length) =
            (first.get("address").and_then(|ip| ip.text().map(String::from)), first.get("prefixLength"));
        if let (Some(ip), Some(length)) = (ip, length.and_then(|length| length.integer())) {
            static_one = Some((interface.clone(), ip, length));
        }
    }
    let target = part.take_text(&["deployment", "targetHost"]);
    let is_ip = |text: &String| text.parse::<std::net::IpAddr>().is_ok();
    let ip = node_ip.filter(is_ip).or_else(|| target.clone().filter(is_ip));
    let ip = ip.or_else(|| static_one.as_ref().map(|(_, ip, _)| ip.clone()));
    let is_reached = target.filter(|target| Some(target) != ip.as_ref());
    match ip {
        Some(ip) => draft.put(&[own, &["ip"]].concat(), ip),
        None => part.add_note(
            Why::Missing,
            &["deployment", "targetHost"],
            "the machine's address is not known",
            "set the member's ip",
        ),
    }
    if let Some(host) = is_reached {
        draft.put(&[own, &["ssh", "host"]].concat(), host);
    }
    // An interface with another address keeps its NixOS options.
    let is_main = |ip: &String| draft.get(&[own, &["ip"]].concat()).is_some_and(|main| main == ip);
    let static_one = static_one.filter(|(_, ip, _)| is_main(ip));
    if rest == OtherSettings::File {
        if let Some((interface, _, length)) = static_one {
            stages::copy_network(part, own, (&interface, length), draft);
        }
        return;
    }
    if let Some((interface, _, length)) = static_one {
        let network = json!({ "interface": interface, "dhcp": false, "prefixLength": length });
        draft.put(&[own, &["network"]].concat(), network);
        let all = part.take_items(&["networking", "interfaces", &interface, "ipv4", "addresses"]);
        for entry in all.first().map(crate::value::syntax::tree::Tree::entries).unwrap_or_default() {
            if !["address", "prefixLength"].contains(&&*entry.key) {
                let key = format!("addresses[0].{}", entry.key);
                let at = ["networking", "interfaces", &interface, "ipv4", &key];
                part.add_note(
                    Why::Left,
                    &at,
                    "only address and prefixLength are imported",
                    "set the option under the machine's `nixos` key",
                );
            }
        }
        for (index, more) in all.iter().enumerate().skip(1) {
            if let Some(value) =
                part.convert_to_json(&[&format!("networking.interfaces.{interface}[{index}]")], more)
            {
                let at = ["nixos", "networking", "interfaces", &interface, "ipv4", "addresses"];
                draft.push(&[own, &at].concat(), value);
            }
        }
    }
    let gateway = part.take_value(&["networking", "defaultGateway", "address"]);
    if let Some(gateway) = gateway.or_else(|| part.take_value(&["networking", "defaultGateway"])) {
        draft.put(&[own, &["network", "gateway"]].concat(), gateway);
    }
}
