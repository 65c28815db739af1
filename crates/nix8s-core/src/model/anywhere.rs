//! The settings of `provisioning.nixos-anywhere`.

use serde::Deserialize;
use serde::Serialize;

/// How nixos-anywhere installs the machines of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnywhereSettings {
    /// The installer image to boot with kexec, instead of the default one: a file on this computer or a URL.
    pub image: Option<String>,
    /// The phases to run, in order.
    pub phases: Vec<InstallPhase>,
    /// Where the systems for installations are built.
    pub build: BuildOn,
    /// Whether the installed system keeps the SSH host keys of the system that runs now.
    pub copy_host_keys: bool,
    /// Additional flags, each followed by its arguments.
    pub extra_flags: Vec<String>,
}

impl Default for AnywhereSettings {
    fn default() -> Self {
        Self {
            image: None,
            phases: InstallPhase::ALL.to_vec(),
            build: BuildOn::Auto,
            copy_host_keys: false,
            extra_flags: Vec::new(),
        }
    }
}

impl AnywhereSettings {
    /// Whether a phase is included.
    pub fn has_phase(&self, phase: InstallPhase) -> bool {
        self.phases.contains(&phase)
    }
}

/// A phase of nixos-anywhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum InstallPhase {
    /// Boots an installer, unless one is running.
    Kexec,
    /// Erases and partitions disks.
    Disko,
    /// Installs the system on the disks.
    Install,
    /// Reboots into the installed system.
    Reboot,
}

impl InstallPhase {
    /// All phases, in order.
    pub const ALL: [Self; 4] = [Self::Kexec, Self::Disko, Self::Install, Self::Reboot];

    /// The name of the phase in the configuration and on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Kexec => "kexec",
            Self::Disko => "disko",
            Self::Install => "install",
            Self::Reboot => "reboot",
        }
    }
}

/// Where a system is built.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BuildOn {
    /// On this computer if possible, else on the machine.
    #[default]
    Auto,
    /// On this computer.
    Local,
    /// On the machine.
    Remote,
}

impl BuildOn {
    pub(super) fn is_auto(&self) -> bool {
        *self == Self::Auto
    }
}
