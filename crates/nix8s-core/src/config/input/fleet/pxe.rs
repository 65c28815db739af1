//! Reads `provisioning.pxe` into the model.

use std::time::Duration;

use super::super::get;
use super::super::get::Table;
use super::settings::read_role;
use crate::model::DhcpMode;
use crate::model::Discovery;
use crate::model::DiscoveryRule;
use crate::model::Heartbeat;
use crate::model::Pxe;
use crate::model::PxeDhcp;
use crate::model::provision::pxe::PXE;
use crate::model::setting::form;
use crate::value::syntax::tree::Tree;

/// The shortest heartbeat interval. Polling all discovered machines takes a few seconds.
const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Reads the settings of network boot.
pub fn read_settings(document: &Tree) -> Pxe {
    let none = Tree::empty(document.span);
    let pxe = document.get_path(&["provisioning", "pxe"]).unwrap_or(&none);
    let table = Table::new(Some(pxe), &PXE);
    let range = get::text(pxe, &["dhcp", "range"]).and_then(|text| form::parse_address_range(&text));
    let modes = [("full", DhcpMode::Full), ("proxy", DhcpMode::Proxy), ("off", DhcpMode::Off)];
    // Some YAML writers turn `off` into `false`.
    let is_off = get::flag(pxe, &["dhcp", "mode"]) == Some(false);
    let usual = if range.is_some() { DhcpMode::Full } else { DhcpMode::Proxy };
    let dns = get::parsed(pxe, &["dhcp", "dns"]).into_iter();
    let more = get::texts(pxe, &["dhcp", "dns"]);
    Pxe {
        ip: get::parsed(pxe, &["server", "ip"]),
        interface: get::text(pxe, &["server", "interface"]),
        dhcp: PxeDhcp {
            mode: get::word(pxe, &["dhcp", "mode"], &modes).unwrap_or(if is_off {
                DhcpMode::Off
            } else {
                usual
            }),
            range,
            subnet: get::parsed(pxe, &["dhcp", "subnet"]),
            gateway: get::parsed(pxe, &["dhcp", "gateway"]),
            dns: dns.chain(more.iter().filter_map(|text| text.parse().ok())).collect(),
            lease: table.subtable("dhcp").duration("lease"),
        },
        tftp: table.subtable("tftp").flag("enable"),
        http_port: table.subtable("http").number("port"),
        tls_port: table.subtable("http").number("tlsPort"),
        boot_timeout: table.duration("bootTimeout"),
        discovery: read_discovery(pxe.get("discovery").unwrap_or(&none), table.subtable("discovery")),
    }
}

fn read_discovery(tree: &Tree, table: Table<'_>) -> Discovery {
    let rules = tree.get("rules").map(Tree::items).unwrap_or_default();
    let text = |tree: &Tree| match tree.as_bool() {
        Some(truth) => Some(truth.to_string()),
        None => tree.text().map(std::borrow::Cow::into_owned),
    };
    let rule = |rule: &Tree| {
        let wanted = rule.get("match").map(Tree::entries).unwrap_or_default();
        Some(DiscoveryRule {
            matches: wanted.iter().filter_map(|e| Some((e.key.to_string(), text(&e.tree)?))).collect(),
            assign: get::text(rule, &["assign"])?,
        })
    };
    Discovery {
        enable: table.flag("enable"),
        auto_approve: table.flag("autoApprove"),
        ttl: table.duration("ttl"),
        heartbeat: Heartbeat {
            interval: table.subtable("heartbeat").duration("interval").max(HEARTBEAT_INTERVAL_MIN),
            timeout: table.subtable("heartbeat").duration("timeout"),
        },
        rules: rules.iter().filter_map(rule).collect(),
        role: tree.get("defaults").and_then(read_role),
    }
}
