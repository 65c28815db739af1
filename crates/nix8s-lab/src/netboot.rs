//! Empty virtual machines that boot over the network, with Debian's firmware, loaders and kernel, and the DHCP programs that a
//! network may have.

use std::path::PathBuf;
use std::process::Command;

use crate::base;
use crate::error::LabError;
use crate::host::LOADER;
use crate::lab::Lab;

/// Debian packages: firmware and boot loaders, installation tools, and DHCP and TFTP clients and servers.
const PACKAGES: &str = "ipxe ipxe-qemu ovmf qemu-efi-aarch64 qemu-system-arm qemu-system-x86 sbsigntool shim-unsigned u-boot-qemu \
    dosfstools e2fsprogs fdisk grub-efi-amd64-bin grub-pc-bin grub2-common udev xz-utils \
    atftp dhcpcd-base dnsmasq-base isc-dhcp-client isc-dhcp-relay isc-dhcp-server kea-dhcp4-server tftp-hpa udhcpc";

/// The scripts that are installed for the operator and the machines, by their path in /usr.
const SCRIPTS: &[(&str, &str)] = &[
    ("local/bin/lab-loader", LOADER),
    ("local/bin/lab-system", include_str!("netboot/system.sh")),
    ("local/bin/lab-write-disk", include_str!("netboot/write-disk.sh")),
    ("bin/bootctl", include_str!("script/bootctl.sh")),
    ("local/bin/power-on", include_str!("netboot/power-on.sh")),
    ("local/bin/reboot", "#!/bin/sh\nsync\nexec busybox reboot -f\n"),
];

/// The root of the operator, and of the machines.
pub fn build_root() -> Result<PathBuf, LabError> {
    if std::env::consts::ARCH != "x86_64" {
        return Err(LabError::Missing("its virtual machines are x86-64 only".to_owned()));
    }
    let init = format!("cat > /tmp/init <<'INIT'\n{}INIT\n", include_str!("netboot/init.sh"));
    base::build_extended_root("netboot", PACKAGES, &[&init, include_str!("netboot/prepare.sh")].concat())
}

impl Lab {
    /// Creates the root file system of the machines, and mounts it at /machine for the operator.
    pub(crate) fn prepare_bare_machines(&self) -> Result<(), LabError> {
        const SHOW: &str = "mkdir /run/lab/operator/root/machine; mount --bind /run/lab/machine/root /run/lab/operator/root/machine";
        const PUT: &str = r#"for root in operator machine; do
            printf '%s' "$2" | install /dev/stdin "/run/lab/$root/root/usr/$1"; done"#;
        let space = self.space();
        space.run_script("make the root of machines", include_str!("script/disk.sh"), &["machine", "16m"])?;
        for (name, text) in SCRIPTS {
            space.run_script(&format!("install {name}"), PUT, &[name, text])?;
        }
        space.run_script("show the root of machines", SHOW, &[]).map(drop)
    }

    /// Returns a command that runs a program of this computer, such as a browser, in the operator's network.
    pub fn command_in_operator_network(&self, program: &str) -> Command {
        let mut command = self.space().command("nsenter");
        command.args(["--net=/run/netns/operator", program]);
        command
    }
}
