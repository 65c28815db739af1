//! Lima virtual machines, next to the lab's hosts or instead of them: the operator's tools for creating the machines, and a boot
//! image with Kubernetes.

use std::path::PathBuf;
use std::process::Command;

use crate::base;
use crate::error::LabError;
use crate::host::LOADER;
use crate::lab::Lab;
use crate::missing;

/// Debian packages: the kernel and cloud-init for the machines, QEMU and firmware for the operator, and tools to build an image.
const PACKAGES: &str = "cloud-guest-utils cloud-init dosfstools e2fsprogs fdisk initramfs-tools linux-image-cloud-amd64 mtools netplan.io \
    ovmf qemu-system-x86 qemu-utils systemd-boot-efi systemd-ukify udev zstd";

/// The root file system of the machines, and of an operator who creates them.
pub fn build_root() -> Result<PathBuf, LabError> {
    if std::env::consts::ARCH != "x86_64" {
        return Err(LabError::Missing("its virtual machines are x86-64 only".to_owned()));
    }
    find_limactl()?;
    base::build_extended_root("virtual", PACKAGES, include_str!("virtual/prepare.sh"))
}

fn find_limactl() -> Result<PathBuf, LabError> {
    let missing =
        || LabError::Missing("there is no limactl (https://lima-vm.io/docs/installation)".to_owned());
    missing::find_program("limactl").ok_or_else(missing)
}

impl Lab {
    /// Builds a boot image with Kubernetes and returns its path. Also creates an unprivileged user, because Lima refuses to run as
    /// root.
    pub(crate) fn prepare_virtual_machines(&self) -> Result<PathBuf, LabError> {
        let image = self.home().join("machine.qcow2");
        let space = self.space();
        space.run_script(
            "make the disk of a machine",
            include_str!("script/disk.sh"),
            &["machine", "512m"],
        )?;
        let files = [
            LOADER,
            include_str!("virtual/init.sh"),
            include_str!("toy/lsblk.sh"),
            include_str!("script/bootctl.sh"),
        ];
        space.run_script("make a machine", include_str!("virtual/root.sh"), &files)?;
        let mut disk = Command::new("sh");
        disk.args(["-c", include_str!("virtual/disk.sh"), "disk"]).arg(&image);
        base::run_build_command("make an image", self.operator(&disk))?;
        let limactl = find_limactl()?;
        let user = [self.home().to_string_lossy(), limactl.to_string_lossy()];
        space.run_script("make a user", include_str!("virtual/user.sh"), &[&user[0], &user[1]])?;
        Ok(image)
    }

    /// Wraps a command so that it runs as the unprivileged user. Its virtual machines are emulated, so they run on any computer.
    pub fn as_user(&self, command: &Command) -> Command {
        // Tests write files into the operator's home.
        const ENTER: &str =
            "chown -R 1000:1000 \"$HOME\"; exec setpriv --reuid=1000 --regid=1000 --clear-groups \"$@\"";
        let mut user = Command::new("sh");
        user.args(["-c", ENTER, "user"]).arg(command.get_program()).args(command.get_args());
        // Without KVM, Lima adds `-accel` itself, which QEMU refuses next to `-machine accel=`.
        user.env("QEMU_SYSTEM_X86_64", "qemu-system-x86_64 -machine q35,vmport=off -accel tcg -cpu max");
        for (name, value) in command.get_envs() {
            if let Some(value) = value {
                user.env(name, value);
            }
        }
        if let Some(directory) = command.get_current_dir() {
            user.current_dir(directory);
        }
        self.operator(&user)
    }
}
