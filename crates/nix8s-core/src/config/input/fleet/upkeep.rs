//! Reads the settings for disk unlocking, power control and maintenance windows. Invalid values have already been reported, and
//! count as missing.

use jiff::civil::Weekday;
use jiff::tz::TimeZone;

use super::super::get;
use super::super::get::Table;
use super::super::get::is_feature_enabled;
use super::super::schema::upkeep::DAYS;
use super::super::schema::upkeep::MAINTENANCE;
use super::super::schema::upkeep::POWER;
use crate::model::Bmc;
use crate::model::BmcProtocol;
use crate::model::Encryption;
use crate::model::Power;
use crate::model::Unlock;
use crate::value::maintenance::Maintenance;
use crate::value::maintenance::Window;
use crate::value::syntax::tree::Tree;

/// Reads `install.encryption` of a machine whose disks nix8s encrypts.
pub fn read_encryption(settings: &Tree) -> Option<Encryption> {
    let tree = settings.get_path(&["install", "encryption"]).filter(|tree| is_feature_enabled(tree))?;
    if get::flag(settings, &["install", "enable"]) == Some(false) {
        return None;
    }
    let text = |key| get::text(tree, &["tang", key]).unwrap_or_default();
    let unlock = match get::text(tree, &["unlock"]).as_deref() {
        Some("console") => Some(Unlock::Console),
        Some("tpm") => Some(Unlock::Tpm),
        Some("tang") => Some(Unlock::Tang { url: text("url"), thumbprint: text("thumbprint") }),
        Some("ssh") => Some(Unlock::Ssh),
        _ => None,
    };
    Some(Encryption { unlock })
}

/// Reads `power`.
pub fn read_power(settings: &Tree) -> Option<Power> {
    let tree = settings.get("power")?;
    let (table, address) = (Table::new(Some(tree), &POWER), get::text(tree, &["address"]));
    let protocol = match get::text(tree, &["method"])?.as_str() {
        "redfish" => BmcProtocol::Redfish,
        "ipmi" => BmcProtocol::Ipmi,
        "wake-on-lan" => {
            return Some(Power::WakeOnLan {
                address: address.unwrap_or_else(|| "255.255.255.255".to_owned()),
            });
        }
        _ => return None,
    };
    Some(Power::Bmc(Bmc {
        protocol,
        address: address?.trim_end_matches('/').to_owned(),
        username: get::text(tree, &["username"])?,
        password: get::text(tree, &["password"])?,
        ca: get::text(tree, &["ca"]),
        insecure: table.flag("insecure"),
        boot_timeout: table.duration("bootTimeout"),
    }))
}

/// Reads `maintenance` of a cluster that has windows.
pub fn read_maintenance(cluster: &Tree) -> Option<Maintenance> {
    let tree = cluster.get("maintenance")?;
    let windows: Vec<Window> = tree.get("windows")?.items().iter().filter_map(read_window).collect();
    let zone = TimeZone::get(&get::text(tree, &["timeZone"])?).ok()?;
    let time_per_machine = Table::new(Some(tree), &MAINTENANCE).duration("timePerMachine").try_into().ok()?;
    (!windows.is_empty()).then_some(Maintenance { zone, windows, time_per_machine })
}

fn read_window(tree: &Tree) -> Option<Window> {
    let named = get::texts(tree, &["days"]);
    let days = Weekday::Monday.cycle_forward().zip(DAYS);
    let days = days.filter(|(_, name)| named.is_empty() || named.iter().any(|day| day == *name));
    Some(Window {
        days: days.map(|(day, _)| day).collect(),
        start: get::parsed(tree, &["start"])?,
        end: get::parsed(tree, &["end"])?,
    })
}
