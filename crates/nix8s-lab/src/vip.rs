//! Hosts that hold a virtual IP (VIP) with Debian's keepalived and HAProxy, using the units and files that NixOS generates.

use std::path::PathBuf;

use crate::base;
use crate::error::LabError;
use crate::lab::Lab;

/// A value of `ha.mode` that runs keepalived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VipMode {
    /// The API server of the machine that holds the VIP answers directly.
    Keepalived,
    /// HAProxy on the machine that holds the VIP balances connections across all API servers.
    Haproxy,
}

impl VipMode {
    /// The port at which clients reach the API.
    pub fn port(self) -> u16 {
        match self {
            Self::Keepalived => 6443,
            Self::Haproxy => 8443,
        }
    }

    /// The files of a control plane, as nix/tests/lab-vip.nix records them.
    fn recorded_files(self) -> &'static str {
        match self {
            Self::Keepalived => include_str!("vip/keepalived.txt"),
            Self::Haproxy => include_str!("vip/haproxy.txt"),
        }
    }
}

fn build_root() -> Result<PathBuf, LabError> {
    base::build_extended_root("vip", "gettext-base keepalived", include_str!("vip/prepare.sh"))
}

impl Lab {
    /// Starts control planes of a k3s cluster `prod` whose virtual address is 10.80.0.5, for a test. They have no k3s, no token and no
    /// membership data yet.
    ///
    /// # Panics
    /// If the lab could have been started and did not start.
    pub fn with_vip_or_skip(mode: VipMode, names: &[&str]) -> Option<Self> {
        let lab = Self::or_skip(Self::start_on_root(build_root, names, None))?;
        for host in lab.hosts() {
            let text = mode
                .recorded_files()
                .replace("@name@", &format!("prod-{}", host.name()))
                .replace("@address@", host.address());
            let ran = host.run(&["sh", "-c", include_str!("vip/install.sh"), "install", &text]);
            assert_eq!(ran.code, 0, "on {}: {}", host.name(), ran.stderr);
        }
        Some(lab)
    }
}
