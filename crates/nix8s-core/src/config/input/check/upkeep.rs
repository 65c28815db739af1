//! Checks the settings for disk unlocking, power control and maintenance windows.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use super::content::check_required_key;
use super::context::CheckContext;
use super::context::refuse_setting;
use crate::config::input::fleet::member::Member;
use crate::config::input::fleet::upkeep::read_maintenance;
use crate::config::input::get;
use crate::model::Unlock;
use crate::model::setting::form::is_plain_url;
use crate::tool::bmc::split_ipmi_address;
use crate::value::syntax::code;
use crate::value::syntax::report::Path;
use crate::value::syntax::report::Problem;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree::Tree;

/// Checks that the unlock method has its settings.
pub fn check_encryption(member: &Member<'_>, encryption: &Tree, path: &Path<'_>, report: &mut Report) {
    let unlock = member.settings.encryption.as_ref().and_then(|it| it.unlock.as_ref());
    if matches!(unlock, None | Some(Unlock::Console)) {
        check_required_key(Some(encryption), "keyFile", path, report);
    }
    match (unlock, encryption.get("tang")) {
        (Some(Unlock::Tang { .. }), None) => check_required_key(Some(encryption), "tang", path, report),
        (Some(Unlock::Tang { .. }), tang) => {
            ["url", "thumbprint"]
                .iter()
                .for_each(|key| check_required_key(tang, key, &path.key("tang"), report));
        }
        (None, Some(tang)) => {
            let (message, help) =
                ("has no effect without `unlock: tang`".to_owned(), Some("set unlock: tang".to_owned()));
            report.add_warning(Problem {
                code: code::NO_EFFECT,
                span: tang.span,
                path: &path.key("tang"),
                message,
                help,
            });
        }
        _ => {}
    }
}

/// Checks that every machine can reach its Tang server while the whole cluster is switched off.
pub fn check_tang_servers(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let above = cx.path.key("members");
    let uses_tang =
        |member: &&Member<'_>| matches!(member.machine.unlock_method(), Some(Unlock::Tang { .. }));
    let addresses =
        members.iter().filter(uses_tang).filter_map(|member| Some(member.machine.ip?.to_string()));
    let inside: BTreeSet<String> = addresses.chain(get::text(cx.tree, &["ha", "vip"])).collect();
    let mut reported = BTreeSet::new();
    for member in members {
        let Some(Unlock::Tang { url, .. }) = member.machine.unlock_method() else { continue };
        let Some(tree) = member.settings.tree.get_path(&["install", "encryption", "tang", "url"]) else {
            continue;
        };
        let authority = url.split('/').nth(2).unwrap_or_default();
        let host = authority
            .rsplit_once(':')
            .filter(|(_, port)| !port.ends_with(']'))
            .map_or(authority, |(host, _)| host);
        let (message, help) = if url.starts_with("https:") {
            (
                "the initrd has no CA certificates, so it cannot use HTTPS",
                "use http://; the thumbprint authenticates the server, and Tang sends no secret",
            )
        } else if inside.contains(host.trim_matches(['[', ']'])) || host.ends_with(".cluster.local") {
            (
                "this Tang server can start only after Tang has unlocked a disk",
                "run Tang outside the cluster, or on a machine with another unlock method",
            )
        } else {
            continue;
        };
        if reported.insert(url) {
            let path = above.key(&member.entry.key);
            let (message, help) = (format!("{url}: {message}"), Some(help.to_owned()));
            report.add_error(Problem {
                code: code::UNFIT,
                span: tree.span,
                path: &path.key("install"),
                message,
                help,
            });
        }
    }
}

/// Checks that each machine's `power` is complete, and that no two machines name the same BMC.
pub fn check_power(cx: &CheckContext<'_>, members: &[Member<'_>], report: &mut Report) {
    let mut owners: BTreeMap<&str, &str> = BTreeMap::new();
    let above = cx.path.key("members");
    for member in members {
        let Some(power) = member.settings.tree.get("power") else { continue };
        let path = above.key(&member.entry.key);
        let path = &path.key("power");
        let (method, address) = (get::text(power, &["method"]), get::text(power, &["address"]));
        let required: &[&str] = match method.as_deref() {
            None => &["method"],
            Some("redfish" | "ipmi") => &["address", "username", "password"],
            Some(_) => &[],
        };
        required.iter().for_each(|key| check_required_key(Some(power), key, path, report));
        let other = member.machine.bmc().and_then(|bmc| owners.insert(&bmc.address, &member.entry.key));
        let (message, help) = match (method.as_deref(), address.as_deref(), other) {
            (_, Some(address), Some(other)) => {
                (format!("{address} is also the BMC of {other}"), "set power.address for each member")
            }
            (Some("redfish"), Some(address), _) if !is_plain_url(address) => {
                ("the address of a Redfish BMC must be a URL".to_owned(), "for example https://10.0.9.11")
            }
            (Some("ipmi"), Some(address), _) if split_ipmi_address(address).is_none() => (
                "the address of an IPMI BMC must be a host with an optional port".to_owned(),
                "for example 10.0.9.11 or 10.0.9.11:623",
            ),
            (Some("wake-on-lan"), Some(address), _) if address.parse::<Ipv4Addr>().is_err() => (
                "the address for Wake-on-LAN must be an IPv4 broadcast address".to_owned(),
                "use an address such as 192.168.1.255, or remove power.address",
            ),
            (Some("wake-on-lan"), _, _) if member.machine.mac.is_none() => {
                ("Wake-on-LAN needs the machine's MAC address".to_owned(), "set network.mac")
            }
            _ => continue,
        };
        let span = power.get("address").unwrap_or(power).span;
        report.add_error(Problem { code: code::UNFIT, span, path, message, help: Some(help.to_owned()) });
    }
}

/// Checks that the windows are complete, and that a machine can be updated within a window.
pub fn check_maintenance(cx: &CheckContext<'_>, report: &mut Report) {
    let Some(tree) = cx.tree.get("maintenance") else { return };
    let path = &cx.path.key("maintenance");
    let windows = tree.get("windows").map(Tree::items).unwrap_or_default();
    if windows.is_empty() {
        let help =
            "add a window, or remove maintenance. To forbid all interruptions, set policy.interrupt: false";
        return refuse_setting(cx, &["maintenance"], code::UNFIT, "has no windows".to_owned(), help, report);
    }
    check_required_key(Some(tree), "timeZone", path, report);
    for window in windows {
        ["start", "end"]
            .iter()
            .for_each(|key| check_required_key(Some(window), key, &path.key("windows"), report));
        if let Some(days) = window.get("days").filter(|days| days.items().is_empty()) {
            let (message, help) = (
                "a window has no days".to_owned(),
                Some("list the days, or remove `days` to open the window every day".to_owned()),
            );
            report.add_error(Problem {
                code: code::UNFIT,
                span: days.span,
                path: &path.key("windows"),
                message,
                help,
            });
        }
    }
    let Some(maintenance) = read_maintenance(cx.tree) else { return };
    let (longest, needed) = (maintenance.measure_longest_window(), maintenance.time_per_machine);
    if longest <= needed {
        let message = format!(
            "the longest window lasts {longest:#}, but a machine needs {needed:#}, so no update would ever start"
        );
        let help = "make a window longer, or lower maintenance.timePerMachine";
        refuse_setting(cx, &["maintenance", "windows"], code::UNFIT, message, help, report);
    }
}
