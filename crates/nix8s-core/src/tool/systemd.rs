//! systemctl(1): the states of units, as `systemctl show` prints them (org.freedesktop.systemd1(5)).

use std::collections::BTreeMap;

use crate::model::unit::Unit;
use crate::model::unit::UnitState;

/// The option of `systemctl show` that selects what [`parse_units`] reads. `vitals.sh` has the same properties.
pub const PROPERTIES: &str = "--property=Id,LoadState,ActiveState,SubState,Result,ReloadResult,Transient,FragmentPath,TriggeredBy,Restart,WantedBy,RequiredBy";

/// Parses the output of `systemctl show`, which has a paragraph for each unit. Units that do not exist, and the scopes of containers
/// and logins, are left out. Returns `None` if the output has another format.
pub fn parse_units(text: &str) -> Option<Vec<Unit>> {
    let mut units = BTreeMap::new();
    for paragraph in text.split("\n\n").filter(|paragraph| !paragraph.trim().is_empty()) {
        let properties: BTreeMap<&str, &str> =
            paragraph.lines().filter_map(|line| line.split_once('=')).collect();
        let read = |name: &str| properties.get(name).copied().unwrap_or_default();
        let has_failed = |name: &str| !matches!(read(name), "" | "success");
        let name = read("Id");
        // Names end up in suggested commands.
        if name.is_empty() || !name.bytes().all(|b| b.is_ascii_alphanumeric() || br":-_.\@".contains(&b)) {
            return None;
        }
        // A unit that systemd cannot load stays inactive.
        let is_unloadable = matches!(read("LoadState"), "bad-setting" | "error")
            && ["WantedBy", "RequiredBy"].iter().any(|it| !read(it).is_empty());
        let state = match read("ActiveState") {
            "inactive" if is_unloadable => UnitState::Failed,
            "active" | "reloading" | "refreshing" => UnitState::Active,
            "failed" => UnitState::Failed,
            "activating" if read("SubState").starts_with("auto-restart") && has_failed("Result") => {
                UnitState::Restarting
            }
            "activating" => UnitState::Starting,
            "inactive" | "deactivating" | "maintenance" => UnitState::Stopped,
            _ => return None,
        };
        if read("LoadState") == "not-found" || name.ends_with(".scope") {
            continue;
        }
        // NixOS starts keepalived with a timer.
        let is_periodic = read("TriggeredBy").split(' ').any(|trigger| trigger.ends_with(".timer"))
            && read("Restart") != "always";
        let is_started_by_system =
            read("Transient") != "yes" && !read("FragmentPath").is_empty() && !is_periodic;
        let has_failed_reload = has_failed("ReloadResult");
        units.insert(name, Unit { name: name.to_owned(), state, has_failed_reload, is_started_by_system });
    }
    Some(units.into_values().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_restart_after_a_failure_is_a_failure() {
        let show = |result: &str| {
            format!("Id=a.service\nActiveState=activating\nSubState=auto-restart\nResult={result}\n")
        };
        let states = ["success", "exit-code"].map(|result| parse_units(&show(result)).unwrap()[0].state);
        assert_eq!(states, [UnitState::Starting, UnitState::Restarting]);
    }

    #[test]
    fn an_unloadable_unit_has_failed_if_the_system_wants_it() {
        let show = |wanted_by: &str| {
            format!("Id=a.service\nLoadState=bad-setting\nActiveState=inactive\nWantedBy={wanted_by}\n")
        };
        let states =
            ["", "multi-user.target"].map(|wanted_by| parse_units(&show(wanted_by)).unwrap()[0].state);
        assert_eq!(states, [UnitState::Stopped, UnitState::Failed]);
    }

    #[test]
    fn a_daemon_that_a_timer_starts_is_no_periodic_job() {
        let show = |restart: &str| {
            format!(
                "Id=a.service\nActiveState=failed\nFragmentPath=/a\nTriggeredBy=a.timer\nRestart={restart}\n"
            )
        };
        assert_eq!(
            ["no", "always"].map(|restart| parse_units(&show(restart)).unwrap()[0].is_started_by_system),
            [false, true]
        );
    }

    #[test]
    fn a_name_that_a_shell_would_interpret_is_refused() {
        assert_eq!(parse_units("Id=a;reboot.service\nActiveState=failed\n"), None);
        assert_eq!(parse_units("System has not been booted with systemd\n"), None);
    }

    #[test]
    fn the_script_asks_for_the_same_properties() {
        assert!(crate::tool::on_node::vitals::SCRIPT.contains(PROPERTIES));
    }
}
