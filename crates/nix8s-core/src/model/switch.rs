//! The state machine of a switch with automatic rollback (rule 12).
//!
//! The rollback is set up before anything is activated: from then on a timer restores the previous system,
//! unless a new connection confirms the switch with its nonce. A system becomes the default for booting only
//! after it was confirmed, so that a machine which loses power or does not come up boots the previous system.
//! A system that needs a reboot is started for one boot only ([`crate::tool::boot_loader`]).

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::Serialize;

use crate::model::Reboot;
use crate::model::StorePath;

/// The file on a machine that records the switch that has not been confirmed or rolled back yet.
pub const PENDING_SWITCH_FILE: &str = "/var/lib/nix8s/switch/armed.json";

/// The state on the machine while a switch is unconfirmed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingSwitch {
    /// The nonce that a confirmation must contain.
    pub nonce: String,
    /// The system that is being activated.
    pub to: StorePath,
    /// The previous system.
    pub from: StorePath,
    /// The previous default for booting.
    pub default: StorePath,
    /// How the system is activated.
    pub way: ActivationMethod,
    /// Whether the default for booting stays the same, even after a confirmation.
    #[serde(default)]
    pub test: bool,
    /// Whether the new system is started for one boot only: any later boot starts the previous system.
    #[serde(default)]
    pub once: bool,
    /// Whether a confirmation has started to make the new system the default: profile and boot loader are
    /// written one after the other, and a rollback writes both again.
    #[serde(default)]
    pub confirming: bool,
    /// Whether a boot of the new system got far enough to record it.
    #[serde(default)]
    #[serde(rename = "came_up")]
    pub has_booted: bool,
    /// Whether the new system was successfully activated without a reboot.
    #[serde(default)]
    pub activated: bool,
    /// How long the switch waits for its confirmation, in seconds.
    pub window: u64,
    /// The boot id of the machine when the wait began (`/proc/sys/kernel/random/boot_id`).
    pub boot: String,
}

/// How long a system that was activated without a reboot waits for its confirmation, in seconds. nix8s tries
/// to confirm every few seconds; a network switch may need half a minute before a port that was down forwards
/// again (IEEE 802.1D: twice 15 s).
pub const LIVE_CONFIRM_TIMEOUT_S: u64 = 120;

/// How long a booted system waits for its confirmation, in seconds: services of a large machine may take
/// minutes to let nix8s in.
pub const BOOT_CONFIRM_TIMEOUT_S: u64 = 600;

/// How a system is activated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ActivationMethod {
    /// Without a reboot.
    Live,
    /// By a reboot.
    Boot,
    /// With the next reboot, whenever that happens: the change cannot be activated without one, and rebooting
    /// is not allowed.
    Later,
}

/// The result of a switch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SwitchResult {
    /// The nonce of the switch.
    pub nonce: String,
    /// The system that was being activated.
    pub to: StorePath,
    /// Why the machine rolled back; `None` if the switch was confirmed.
    pub back: Option<String>,
    /// Whether the system was lost, for example in a power failure, and did not fail ([`is_lost`]).
    #[serde(default)]
    pub lost: bool,
}

/// What a system boots with, as links in its store path: `kernel`, `initrd`, `kernel-modules`,
/// `kernel-params`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BootFiles {
    /// The target of each link; `None` if there is no such link.
    pub links: Vec<Option<String>>,
}

/// Chooses how to activate a system. `booted` and `wanted` are the boot files of the booted and the new system, and `is_inhibited`
/// says whether NixOS refuses to activate the new system without a reboot.
pub fn choose_activation(
    reboot: Reboot,
    booted: &BootFiles,
    wanted: &BootFiles,
    is_inhibited: bool,
) -> ActivationMethod {
    match reboot {
        Reboot::Always => ActivationMethod::Boot,
        Reboot::Auto if booted != wanted || is_inhibited => ActivationMethod::Boot,
        Reboot::Never if is_inhibited => ActivationMethod::Later,
        Reboot::Auto | Reboot::Never => ActivationMethod::Live,
    }
}

/// The named values that must not change while a system is running (NixOS's `system.switch.inhibitors`, stored in a system's file
/// `switch-inhibitors`).
pub type Inhibitors = BTreeMap<String, String>;

/// Whether NixOS refuses to activate a system without a reboot because an inhibitor differs. Inhibitors that only one of the
/// systems has do not count.
pub fn is_inhibited(running: &Inhibitors, wanted: &Inhibitors) -> bool {
    running.iter().any(|(name, value)| wanted.get(name).is_some_and(|other| other != value))
}

/// The result of an activation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ActivationResult {
    /// The system is running.
    Yes,
    /// The system is running with failed units: the health checks decide whether that matters.
    WithFailedUnits,
    /// Only a reboot can activate the system.
    NeedsBoot,
    /// The system is not running, or not correctly.
    No(String),
}

/// Interprets the exit status of `switch-to-configuration`; `log` is the end of its output.
pub fn parse_activation_status(status: i32, log: &str) -> ActivationResult {
    let no = |why: String| ActivationResult::No(if log.is_empty() { why } else { format!("{why}: {log}") });
    match status {
        0 => ActivationResult::Yes,
        4 => ActivationResult::WithFailedUnits,
        100 => ActivationResult::NeedsBoot,
        2 => no("its activation script failed".to_owned()),
        status => no(format!("switch-to-configuration ended with {status}")),
    }
}

/// The result of a confirmation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfirmationResult {
    /// The system is kept.
    Now,
    /// The switch was confirmed earlier.
    Already,
    /// The machine has rolled back.
    TooLate(String),
    /// The machine has rolled back, and the system may be tried again.
    Lost(String),
    /// The system is not running yet.
    NotYet,
    /// There is no switch with this nonce.
    Unknown,
}

/// Decides about a confirmation: it needs the nonce of the unconfirmed switch, and the new system must be running.
pub fn decide_confirmation(
    unconfirmed: Option<&PendingSwitch>,
    ended: Option<&SwitchResult>,
    nonce: &str,
    running: &StorePath,
) -> ConfirmationResult {
    if let Some(unconfirmed) = unconfirmed.filter(|unconfirmed| unconfirmed.nonce == nonce) {
        let runs = unconfirmed.way == ActivationMethod::Later || unconfirmed.to == *running;
        return if runs { ConfirmationResult::Now } else { ConfirmationResult::NotYet };
    }
    match ended.filter(|ended| ended.nonce == nonce) {
        Some(SwitchResult { back: None, .. }) => ConfirmationResult::Already,
        Some(SwitchResult { back: Some(why), lost: true, .. }) => ConfirmationResult::Lost(why.clone()),
        Some(SwitchResult { back: Some(why), .. }) => ConfirmationResult::TooLate(why.clone()),
        None => ConfirmationResult::Unknown,
    }
}

/// Whether the machine runs the new system and only the confirmation is missing, so that a later run of nix8s may confirm the
/// switch. If the system is unchanged and only a reboot was wanted, nothing shows whether the reboot has happened.
pub fn only_lacks_confirmation(unconfirmed: &PendingSwitch, running: &StorePath) -> bool {
    let is_done = match unconfirmed.way {
        ActivationMethod::Live => unconfirmed.activated,
        ActivationMethod::Boot => unconfirmed.from != unconfirmed.to,
        ActivationMethod::Later => false,
    };
    is_done && unconfirmed.to == *running
}

/// The state of an unconfirmed switch after a boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterBoot {
    /// The machine has not rebooted since the switch began. The check also runs during activations, including a rollback, because
    /// they start the same units as a boot.
    Nothing,
    /// The new system is running, and waits for its confirmation again.
    Waits,
    /// The previous system is running: the boot was the rollback.
    WentBack,
}

/// Decides what a boot means for an unconfirmed switch.
pub fn decide_after_boot(unconfirmed: &PendingSwitch, running: &StorePath, boot: &str) -> AfterBoot {
    match (unconfirmed.boot == boot, unconfirmed.to == *running) {
        (true, _) => AfterBoot::Nothing,
        (false, true) => AfterBoot::Waits,
        (false, false) => AfterBoot::WentBack,
    }
}

/// Whether a switch that ended with a reboot was only interrupted, for example by a power failure, and may be retried. A system
/// that does not boot is not retried, and a system that is lost twice in a row is assumed to crash the machine.
pub fn is_lost(unconfirmed: &PendingSwitch, before: Option<&SwitchResult>) -> bool {
    let may_be_good = unconfirmed.way != ActivationMethod::Boot || unconfirmed.has_booted;
    may_be_good && !before.is_some_and(|before| before.lost && before.to == unconfirmed.to)
}

/// How the machine rolls back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollbackMethod {
    /// The machine activates the previous system.
    Activate,
    /// Nothing was activated: the previous system only becomes the default again.
    Nothing,
    /// The previous system becomes the default again and is booted.
    Reboot,
}

/// Decides how to roll back.
pub fn choose_rollback(unconfirmed: &PendingSwitch, running: &StorePath) -> RollbackMethod {
    match unconfirmed.way {
        // `/run/current-system` proves nothing: an activation that was killed halfway may have done anything.
        ActivationMethod::Live => RollbackMethod::Activate,
        ActivationMethod::Boot if unconfirmed.to == *running && unconfirmed.from != *running => {
            RollbackMethod::Reboot
        }
        ActivationMethod::Boot | ActivationMethod::Later => RollbackMethod::Nothing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(name: &str) -> StorePath {
        StorePath::new(&format!("/nix/store/{name}-nixos-system"))
    }

    fn pending_switch(way: ActivationMethod) -> PendingSwitch {
        let (to, from) = (path("new"), path("old"));
        PendingSwitch {
            nonce: "n".to_owned(),
            to,
            default: from.clone(),
            from,
            way,
            test: false,
            once: false,
            confirming: false,
            has_booted: false,
            activated: false,
            window: 600,
            boot: "b1".to_owned(),
        }
    }

    fn ended(back: Option<&str>) -> SwitchResult {
        SwitchResult { nonce: "n".to_owned(), to: path("new"), back: back.map(str::to_owned), lost: false }
    }

    #[test]
    fn rule_12_only_the_nonce_of_the_unconfirmed_switch_confirms_it() {
        let live = pending_switch(ActivationMethod::Live);
        let is =
            |unconfirmed: Option<&PendingSwitch>,
             ended: Option<&SwitchResult>,
             nonce: &str,
             running: &str| { decide_confirmation(unconfirmed, ended, nonce, &path(running)) };
        assert_eq!(is(Some(&live), None, "n", "new"), ConfirmationResult::Now);
        assert_eq!(is(Some(&live), None, "x", "new"), ConfirmationResult::Unknown);
        assert_eq!(is(Some(&live), None, "", "new"), ConfirmationResult::Unknown);
        // A confirmation that is repeated, or is too late.
        assert_eq!(is(None, Some(&ended(None)), "n", "new"), ConfirmationResult::Already);
        let late = ConfirmationResult::TooLate("late".to_owned());
        assert_eq!(is(None, Some(&ended(Some("late"))), "n", "old"), late);
        assert_eq!(
            is(Some(&PendingSwitch { nonce: "m".to_owned(), ..live }), Some(&ended(None)), "n", "new"),
            ConfirmationResult::Already
        );
        assert_eq!(is(None, None, "n", "new"), ConfirmationResult::Unknown);
    }

    #[test]
    fn rule_12_a_system_that_does_not_run_yet_is_not_confirmed() {
        let boot = pending_switch(ActivationMethod::Boot);
        assert_eq!(
            decide_confirmation(Some(&boot), None, "n", &path("old")),
            ConfirmationResult::NotYet,
            "it has not rebooted yet"
        );
        assert_eq!(decide_confirmation(Some(&boot), None, "n", &path("new")), ConfirmationResult::Now);
        assert_eq!(
            decide_confirmation(Some(&pending_switch(ActivationMethod::Live)), None, "n", &path("old")),
            ConfirmationResult::NotYet
        );
        assert_eq!(
            decide_confirmation(Some(&pending_switch(ActivationMethod::Later)), None, "n", &path("old")),
            ConfirmationResult::Now
        );
    }

    #[test]
    fn rule_12_a_system_that_came_up_can_be_confirmed_by_another_run() {
        assert!(only_lacks_confirmation(&pending_switch(ActivationMethod::Boot), &path("new")));
        assert!(
            !only_lacks_confirmation(&pending_switch(ActivationMethod::Boot), &path("old")),
            "it is about to"
        );
        assert!(
            !only_lacks_confirmation(&pending_switch(ActivationMethod::Live), &path("new")),
            "it is being activated, or that failed"
        );
        assert!(only_lacks_confirmation(
            &PendingSwitch { activated: true, ..pending_switch(ActivationMethod::Live) },
            &path("new")
        ));
        assert!(!only_lacks_confirmation(
            &PendingSwitch { from: path("new"), ..pending_switch(ActivationMethod::Boot) },
            &path("new")
        ));
    }

    #[test]
    fn a_boot_shows_whether_the_machine_rolled_back() {
        assert_eq!(
            decide_after_boot(&pending_switch(ActivationMethod::Boot), &path("new"), "b2"),
            AfterBoot::Waits
        );
        // This includes a machine that lost power while a system was activated without a reboot.
        assert_eq!(
            decide_after_boot(&pending_switch(ActivationMethod::Live), &path("old"), "b2"),
            AfterBoot::WentBack
        );
        assert_eq!(
            decide_after_boot(&pending_switch(ActivationMethod::Live), &path("old"), "b1"),
            AfterBoot::Nothing
        );
    }

    /// A power failure before the confirmation does not mark a good system as failed.
    #[test]
    fn a_system_may_be_lost_once() {
        let up = PendingSwitch { has_booted: true, ..pending_switch(ActivationMethod::Boot) };
        let lost = SwitchResult { lost: true, ..ended(Some("the power failed")) };
        assert!(is_lost(&up, None) && is_lost(&up, Some(&ended(Some("late")))));
        assert!(!is_lost(&up, Some(&lost)), "twice in a row");
        assert!(is_lost(&up, Some(&SwitchResult { to: path("other"), ..lost.clone() })));
        assert!(!is_lost(&pending_switch(ActivationMethod::Boot), None), "it never came up");
        assert!(is_lost(&pending_switch(ActivationMethod::Live), None), "in the middle of its activation");
        let outcome = decide_confirmation(None, Some(&lost), "n", &path("old"));
        assert_eq!(outcome, ConfirmationResult::Lost("the power failed".to_owned()));
    }

    #[test]
    fn a_rollback_depends_on_how_the_system_was_activated() {
        let to = |way, running: &str| choose_rollback(&pending_switch(way), &path(running));
        assert_eq!(to(ActivationMethod::Live, "new"), RollbackMethod::Activate);
        assert_eq!(
            to(ActivationMethod::Live, "old"),
            RollbackMethod::Activate,
            "an activation that was broken off"
        );
        assert_eq!(to(ActivationMethod::Boot, "new"), RollbackMethod::Reboot);
        assert_eq!(to(ActivationMethod::Boot, "old"), RollbackMethod::Nothing, "it was never rebooted");
        assert_eq!(to(ActivationMethod::Later, "old"), RollbackMethod::Nothing);
        let same = PendingSwitch { from: path("new"), ..pending_switch(ActivationMethod::Boot) };
        assert_eq!(
            choose_rollback(&same, &path("new")),
            RollbackMethod::Nothing,
            "the same system, only rebooted"
        );
    }

    #[test]
    fn a_reboot_follows_from_what_is_booted() {
        let boot = |kernel: &str| BootFiles { links: vec![Some(kernel.to_owned()), None] };
        let of = |reboot, wanted: &str, is_inhibited| {
            choose_activation(reboot, &boot("a"), &boot(wanted), is_inhibited)
        };
        assert_eq!(of(Reboot::Auto, "a", false), ActivationMethod::Live);
        assert_eq!(of(Reboot::Auto, "b", false), ActivationMethod::Boot);
        assert_eq!(of(Reboot::Never, "b", false), ActivationMethod::Live);
        assert_eq!(of(Reboot::Always, "a", false), ActivationMethod::Boot);
        // A system that NixOS would refuse to activate is booted, and does not count as failed.
        assert_eq!(of(Reboot::Auto, "a", true), ActivationMethod::Boot);
        assert_eq!(of(Reboot::Never, "a", true), ActivationMethod::Later);
    }

    #[test]
    fn only_inhibitors_of_both_systems_are_compared() {
        let of = |pairs: &[(&str, &str)]| -> Inhibitors {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let runs = of(&[("dbus-implementation", "dbus"), ("mine", "1")]);
        assert!(!is_inhibited(&runs, &runs));
        assert!(is_inhibited(&runs, &of(&[("dbus-implementation", "broker")])));
        assert!(!is_inhibited(&runs, &of(&[("another", "2")])));
        assert!(!is_inhibited(&of(&[]), &runs));
    }

    /// Some exit statuses other than 0 do not mean a failed deployment (switch-to-configuration-ng).
    #[test]
    fn exit_statuses_of_an_activation() {
        assert_eq!(parse_activation_status(0, "starting k3s"), ActivationResult::Yes);
        assert_eq!(parse_activation_status(4, ""), ActivationResult::WithFailedUnits);
        assert_eq!(parse_activation_status(100, ""), ActivationResult::NeedsBoot);
        let no = |why: &str| ActivationResult::No(why.to_owned());
        assert_eq!(
            parse_activation_status(2, "no such user"),
            no("its activation script failed: no such user")
        );
        assert_eq!(parse_activation_status(137, ""), no("switch-to-configuration ended with 137"));
    }
}
