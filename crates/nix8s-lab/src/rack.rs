//! A server in QEMU with a TPM (swtpm) and a Redfish BMC (sushy-tools), and a Tang server next to it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::FIRST;
use crate::Lab;
use crate::Server;
use crate::base;
use crate::error::LabError;
use crate::error::with_io_context;
use crate::image;

const PACKAGES: &str =
    "clevis clevis-luks ipmitool ipxe jose libtss2-esys-3.0.2-0t64 libtss2-rc0t64 openipmi socat swtpm tang";

/// Debian has no package of sushy-tools. The wheels are those for the Python of the lab's root, which needs legacy-cgi.
const INSTALL_SUSHY: &str = r#"python3 -m pip --version > /dev/null 2>&1 || { echo "pip is not installed"; exit 75; }
    python3 -m pip install --quiet --target "$0.part" --python-version 3.13 --only-binary=:all: sushy-tools==2.2.0 legacy-cgi && mv "$0.part" "$0""#;

fn make_root() -> Result<PathBuf, LabError> {
    image::extend_root("rack", PACKAGES)
}

impl Lab {
    /// Starts a lab like [`Self::with_server_or_skip`], and a BMC whose server is switched off. `rack/set-up.sh` has the addresses.
    ///
    /// # Panics
    /// If the lab could have been started and did not start.
    pub fn with_rack_or_skip() -> Option<(Self, Server)> {
        let lab = Self::or_skip(Self::with_rack())?;
        let mut bmc = Command::new("python3");
        let server = lab.spawn_server(bmc.args(["-c", include_str!("rack/bmc.py")]));
        Some((lab, server))
    }

    fn with_rack() -> Result<Self, LabError> {
        let sushy = base::build_cached("sushy", &[INSTALL_SUSHY], |target| {
            let mut pip = Command::new("sh");
            pip.args(["-c", INSTALL_SUSHY]).arg(target);
            base::run_build_command("install sushy-tools", pip)
        })?;
        let lab = Self::with_server(make_root, FIRST, include_str!("rack/machine.nix"))?;
        let mut copy = Command::new("cp");
        copy.arg("-r").args([sushy, lab.home().join("server/sushy")]);
        base::run_build_command("copy sushy-tools", copy)?;
        let init = lab.home().join("server/init");
        with_io_context(
            || format!("write {}", init.display()),
            fs::write(&init, include_str!("rack/init.sh")),
        )?;
        let mut set_up = Command::new("sh");
        base::run_build_command(
            "set up the rack",
            lab.operator(set_up.args(["-c", include_str!("rack/set-up.sh")])),
        )?;
        Ok(lab)
    }
}
