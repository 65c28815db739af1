//! The arguments of `on-node switch`.

use nix8s_core::model::Reboot;
use nix8s_core::model::StorePath;
use nix8s_core::switch;

/// How a system is switched to.
#[derive(Debug, clap::Args)]
pub struct SwitchArgs {
    /// The store path of the system to activate
    #[arg(value_parser = crate::parse_system)]
    pub(super) system: StorePath,
    /// When to reboot
    #[arg(long, value_parser = parse_reboot, default_value = "never")]
    pub(super) reboot: Reboot,
    /// Refuse the switch if it needs a reboot
    #[arg(long, requires = "nonce")]
    pub(super) refuse_reboot: bool,
    /// The nonce that a client must send to confirm the switch
    #[arg(long, required_unless_present_any = ["without_rollback", "boot_only"])]
    pub(super) nonce: Option<String>,
    /// Activate without automatic rollback, for a manual rollback
    #[arg(long = "unarmed", conflicts_with = "nonce")]
    pub(super) without_rollback: bool,
    /// Make the system the boot default without activating it
    #[arg(long, conflicts_with_all = ["nonce", "without_rollback"])]
    pub(super) boot_only: bool,
    /// Do not change the boot default, even after confirmation
    #[arg(long, requires = "nonce")]
    pub(super) test: bool,
    /// Seconds to wait for confirmation before rolling back
    #[arg(long, default_value_t = switch::BOOT_CONFIRM_TIMEOUT_S)]
    pub(super) window: u64,
}

fn parse_reboot(text: &str) -> Result<Reboot, String> {
    match text {
        "auto" => Ok(Reboot::Auto),
        "always" => Ok(Reboot::Always),
        "never" => Ok(Reboot::Never),
        _ => Err("it must be auto, always or never".to_owned()),
    }
}
