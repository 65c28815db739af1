//! `nix8s on-node …`: the commands that nix8s runs on machines.

pub mod admission;
mod confirm;
pub mod contents;
pub mod discover;
mod equipment;
mod facts;
mod lsblk;
pub mod report;
pub mod request;
pub mod system;
pub mod vitals;
mod words;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde::Serialize;

use super::Command;
use super::SHORT_TIMEOUT;
use super::UnexpectedOutput;
use super::error_message::ErrorMessage;
use super::error_message::permanent;
use super::error_message::transient;
use super::parse_json;
use super::secrets;
use super::ssh::remote::NEEDS_STATIC_PROGRAM;
use crate::model::Action;
use crate::model::Distribution;
use crate::model::Gates;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Reboot;
use crate::model::Role;
use crate::model::Ssh;
use crate::model::StorePath;
use crate::model::activation::Breakage;
use crate::secret::delivery::File;
use crate::secret::user_files::SecretFileBundle;
use crate::state::observed::Cleanup;
use crate::state::observed::IdentityMark;
use crate::state::observed::Probe;
use crate::state::shared_record::SHARED_FILE;
pub use confirm::ExpectedMachine;
pub use request::NodeRequest;
use request::SwitchArgs;

/// A script for sh(1) that knows how to query the etcd of a machine.
pub const ETCD_SCRIPT: &str = include_str!("../../../../../nix/distributions/etcd.sh");

/// A script for sh(1) that prints the facts of a machine, whether or not nix8s is on it. An argument sets
/// another root than `/`.
pub const PROBE: &str = concat!(
    include_str!("../../../../../nix/distributions/etcd.sh"),
    include_str!("sections.sh"),
    include_str!("equipment.sh"),
    include_str!("probe.sh")
);

/// Collects all facts of a machine in one round trip.
pub fn probe(machine: &Machine) -> Command {
    let probe = NodeRequest::Probe.to_command(machine, Duration::from_secs(20));
    Command { instead: Some(PROBE), ..probe }
}

/// Collects the facts of a machine that is not configured yet. Nothing is copied to the machine.
pub fn probe_new_machine(name: &MachineName, ssh: &Ssh) -> Command {
    Command::over_ssh(name, ssh, ["sh", "-c", PROBE], Duration::from_secs(60))
}

/// Parses the output of [`probe`]: JSON, or the format of [`PROBE`].
///
/// # Errors
/// If the output has neither format.
pub fn parse_probe(stdout: &str) -> Result<Probe, UnexpectedOutput> {
    if stdout.starts_with(facts::HEADER_LINE) {
        facts::parse_script_output(stdout)
    } else {
        parse_json("nix8s on-node probe", stdout)
    }
}

/// Writes a file atomically: temporary file, fsync, rename; mode 0600.
pub fn write_file(machine: &Machine, path: &str, content: String) -> Command {
    NodeRequest::Write { path: path.to_owned() }.to_command(machine, SHORT_TIMEOUT).with_stdin(content)
}

/// The file with the membership data.
pub const MEMBERSHIP_FILE: &str = "/var/lib/nix8s/membership.json";

/// Reads a small file.
pub fn read_file(machine: &Machine, path: &str) -> Command {
    NodeRequest::Read { path: path.to_owned() }.to_command(machine, SHORT_TIMEOUT)
}

/// The timeout is that of a probe: an unreachable control plane must not delay a run for long.
const SHARED_TIMEOUT: Duration = Duration::from_secs(20);

/// Prints the shared record, or nothing if there is none. Read-only commands also need the record, so this runs without
/// `nix8s-node`.
pub fn read_shared_record(machine: &Machine) -> Command {
    Command::on_machine(machine, ["sh", "-c", r#"[ ! -e "$0" ] || cat "$0""#, SHARED_FILE], SHARED_TIMEOUT)
}

/// Replaces the shared record.
pub fn write_shared_record(machine: &Machine, text: String) -> Command {
    Command { timeout: SHARED_TIMEOUT, ..write_file(machine, SHARED_FILE, text) }
}

/// Writes the identity mark.
pub fn write_mark(machine: &Machine, mark: &IdentityMark) -> Command {
    let mark = serde_json::to_string(mark).expect("a mark is three strings");
    NodeRequest::Adopt.to_command(machine, SHORT_TIMEOUT).with_stdin(mark)
}

/// Writes the files of a machine that contain secrets, each atomically.
pub fn deliver_secrets(machine: &Machine, files: &BTreeMap<String, File>) -> Command {
    NodeRequest::Deliver.to_command(machine, SHORT_TIMEOUT).with_stdin(secrets::render_files(files))
}

/// Replaces the user's secret files, and notes the units that need a restart.
pub fn write_secret_files(machine: &Machine, parcel: &SecretFileBundle) -> Command {
    NodeRequest::SecretFiles
        .to_command(machine, SHORT_TIMEOUT)
        .with_stdin(serde_json::to_string(parcel).expect("plain data"))
}

/// Restarts the units that [`write_secret_files`] has noted.
pub fn restart_stale_units(machine: &Machine) -> Command {
    NodeRequest::StaleUnits { forget: false }.to_command(machine, Duration::from_secs(600))
}

/// Clears the list of units that [`write_secret_files`] has noted.
pub fn forget_stale_units(machine: &Machine) -> Command {
    NodeRequest::StaleUnits { forget: true }.to_command(machine, SHORT_TIMEOUT)
}

/// Asks a machine to confirm that it is the planned machine. With exit status 0, stdout has the host key of the installer that is
/// booted next. With [`NOT_CONFIRMED`], stderr lists the differences.
pub fn confirm_identity(machine: &Machine, expected: &ExpectedMachine) -> Command {
    let expected = serde_json::to_string(expected).expect("plain data");
    NodeRequest::Confirm.to_command(machine, SHORT_TIMEOUT).with_stdin(expected)
}

/// The exit status of [`confirm_identity`] for another machine, or another disk.
pub const NOT_CONFIRMED: i32 = 4;

/// Activates a system that was copied before, with automatic rollback: the switch is kept only if `nonce`
/// arrives over a new connection. A test does not change the default for reboots.
pub fn switch_system(machine: &Machine, system: &StorePath, activation: Activation, nonce: u64) -> Command {
    let Activation { reboot, action, restarts } = activation;
    let switch = SwitchArgs {
        reboot,
        refuse_reboot: reboot == Reboot::Auto && !restarts,
        nonce: Some(format!("{nonce:016x}")),
        test: action == Action::Test,
        ..SwitchArgs::new(system.clone())
    };
    NodeRequest::Switch(switch).to_command(machine, Duration::from_secs(900))
}

/// How the plan activates a system.
#[derive(Debug, Clone, Copy)]
pub struct Activation {
    /// The configured policy for reboots.
    pub reboot: Reboot,
    /// Whether the system becomes the boot default.
    pub action: Action,
    /// Whether the plan has a reboot. If not, a machine that would need a reboot refuses the switch.
    pub restarts: bool,
}

/// Makes an already copied system the default for booting. The running system stays active.
pub fn set_boot_default(machine: &Machine, system: &StorePath) -> Command {
    let switch = SwitchArgs { boot_only: true, ..SwitchArgs::new(system.clone()) };
    NodeRequest::Switch(switch).to_command(machine, Duration::from_secs(300))
}

/// Confirms a switch over a new connection. Exit status 0: confirmed; [`ROLLED_BACK`]: too late.
pub fn confirm_switch(machine: &Machine, nonce: u64) -> Command {
    let request = NodeRequest::ConfirmSwitch { nonce: format!("{nonce:016x}") };
    // The timeout allows for writing the boot loader, possibly to two disks.
    request.to_command(machine, Duration::from_secs(300)).over_new_connection()
}

/// Confirms, over a new connection, the system that a machine has booted for an earlier run. Exit status 0:
/// confirmed.
pub fn confirm_boot(machine: &Machine, system: &StorePath) -> Command {
    let request = NodeRequest::ConfirmBoot { system: system.clone() };
    request.to_command(machine, Duration::from_secs(300)).over_new_connection()
}

/// The exit status of [`confirm_switch`] if no such switch is waiting, because the switch was never started or the machine lost
/// power. Another attempt is possible.
pub const NO_SUCH_SWITCH: i32 = 4;

/// Exit status of [`switch_system`] and [`confirm_switch`] when the machine rolled back to the previous system.
pub const ROLLED_BACK: i32 = 6;

/// The standard output of a switch that was refused because it needs an unplanned reboot.
pub const NEEDS_REBOOT: &str = "needs-reboot";

/// Why a machine rolled back ([`ROLLED_BACK`]): the last line. The lines before it are the output of the
/// rollback.
pub fn parse_rollback_reason(stderr: &str) -> &str {
    let last = stderr.trim_end().lines().next_back().unwrap_or_default().trim();
    last.split_once("]: ").filter(|(code, _)| code.starts_with("error[")).map_or(last, |(_, why)| why)
}

/// Rolls back to a system that is on the machine.
pub fn roll_back(machine: &Machine, to: &StorePath, reboot: Reboot) -> Command {
    let switch = SwitchArgs { reboot, without_rollback: true, ..SwitchArgs::new(to.clone()) };
    NodeRequest::Switch(switch).to_command(machine, Duration::from_secs(900))
}

/// Reboots the machine, unless the boot with this ID has ended. The command prints [`HAS_REBOOTED`] in that case.
pub fn reboot(machine: &Machine, boot: &str) -> Command {
    NodeRequest::Reboot { boot: boot.to_owned() }.to_command(machine, SHORT_TIMEOUT).over_new_connection()
}

/// The output of [`reboot`] after the reboot.
pub const HAS_REBOOTED: &str = "rebooted";

/// Shuts the machine down.
pub fn power_off(machine: &Machine) -> Command {
    NodeRequest::PowerOff.to_command(machine, SHORT_TIMEOUT)
}

/// Makes the machine give up the virtual IP. The command prints a note, unless the machine did not have the address.
pub fn release_address(machine: &Machine, address: std::net::IpAddr) -> Command {
    NodeRequest::ReleaseAddress { address }.to_command(machine, SHORT_TIMEOUT)
}

/// The command that does nothing after its admission.
pub const ONLY_ADMISSION: [&str; 2] = ["true", "admission"];

/// Only asks a machine to admit this run.
pub fn request_admission(machine: &Machine) -> Command {
    Command::on_machine(machine, ONLY_ADMISSION, SHARED_TIMEOUT)
}

/// Only logs in, to find out whether the machine is running.
pub fn log_in(machine: &Machine) -> Command {
    Command::on_machine(machine, ["true"], Duration::from_secs(20)).over_new_connection()
}

/// Runs the health checks that the machine can run itself: units and local addresses.
pub fn run_health_checks(machine: &Machine, gates: &Gates) -> Command {
    // A Node stays Ready for 40 seconds or more after its kubelet has died, which is longer than the default soak.
    // The kubelet of a control plane is checked together with its etcd.
    let kubelet = gates.ready && machine.role == Role::Worker;
    let switch = SwitchCheck { ignore_units: gates.ignore_units.clone(), accept: false };
    let asked =
        serde_json::json!({ "units": gates.units, "http": gates.http, "kubelet": kubelet, "switch": switch });
    let timeout = gates.timeout + gates.soak + Duration::from_secs(30);
    NodeRequest::Gates.to_command(machine, timeout).with_stdin(asked.to_string())
}

/// Runs only the checks that the machine's system has for its own settings, such as the login to a registry.
pub fn check_settings(machine: &Machine) -> Command {
    NodeRequest::Gates
        .to_command(machine, Duration::from_secs(300))
        .with_stdin(r#"{"units":[],"http":[]}"#.to_owned())
}

/// How a machine checks what its last switch has broken.
#[derive(Debug, Serialize, Deserialize)]
pub struct SwitchCheck {
    /// `gates.ignoreUnits`.
    pub ignore_units: Vec<String>,
    /// Whether the system has passed all health checks, so that later failures are not blamed on the switch.
    pub accept: bool,
}

/// The output of [`run_health_checks`].
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HealthCheckResults {
    /// Each failed health check with its message.
    pub failed: BTreeMap<String, String>,
    /// What the last switch has broken.
    pub broken: Vec<Breakage>,
    /// Whether the last switch waits for [`accept_switch`].
    pub is_unaccepted: bool,
    /// The warnings of the system's own checks that have passed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Tells a machine that its system has passed all health checks.
pub fn accept_switch(machine: &Machine) -> Command {
    let switch = SwitchCheck { ignore_units: Vec::new(), accept: true };
    let asked = serde_json::json!({ "units": [], "http": [], "switch": switch });
    NodeRequest::Gates.to_command(machine, SHORT_TIMEOUT).with_stdin(asked.to_string())
}

/// Parses the output of [`run_health_checks`].
///
/// # Errors
/// If the output has an unexpected format.
pub fn parse_health_check_results(stdout: &str) -> Result<HealthCheckResults, UnexpectedOutput> {
    parse_json("nix8s on-node gates", stdout)
}

/// Prevents k3s from starting again after it stops, until the machine is rebooted or cleaned.
pub fn prevent_k3s_restart(machine: &Machine) -> Command {
    NodeRequest::StayOut.to_command(machine, SHORT_TIMEOUT)
}

/// Stops the distribution and removes its state; data disks are not touched.
pub fn remove_kubernetes_state(machine: &Machine, distribution: Distribution, cleanup: Cleanup) -> Command {
    let (destroy, leftovers) = (cleanup == Cleanup::Destruction, cleanup == Cleanup::Leftovers);
    NodeRequest::Clean { keep_data: false, destroy, leftovers, distribution }
        .to_command(machine, Duration::from_secs(300))
}

/// A part of the message that nix8s lacks `nix8s-node` for a machine's architecture.
pub const NO_NODE_PROGRAM: &str = "this nix8s has no nix8s-node binary";

/// Known error messages of nix8s on machines.
pub const MESSAGES: &[ErrorMessage] = &[
    transient("No space left on device", "free some space on the machine: nix-collect-garbage -d"),
    permanent(NO_NODE_PROGRAM, "install that binary, then run `nix8s node retry`"),
    permanent(NEEDS_STATIC_PROGRAM, "install nix8s again, then run `nix8s node retry`"),
    permanent(
        "nix8s: command not found",
        "nix8s is not installed on the machine, because nix8s did not build the machine's system",
    ),
];
