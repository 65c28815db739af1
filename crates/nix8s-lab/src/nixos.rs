//! Real NixOS on hosts of the lab: systems that are built by the modules of nixpkgs, with programs from
//! Debian.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::base;
use crate::error::LabError;
use crate::error::with_io_context;
use crate::lab::Lab;
use crate::programs;
use crate::toy;
use crate::toy::Distribution;

/// Packages that only the modules of NixOS need on hosts. The scripts that activate and switch systems are
/// written in Perl.
pub const PACKAGES: &str = "libconfig-inifiles-perl libfile-slurp-perl libjson-perl libnet-dbus-perl libxml-twig-perl \
    conntrack cpio cryptsetup-bin dosfstools e2fsprogs ethtool fuse3 haproxy iptables keepalived kmod less libpam-systemd logrotate \
    lvm2 netbase systemd-container systemd-coredump systemd-cryptsetup systemd-resolved systemd-timesyncd tzdata udev uidmap util-linux-extra";

/// The lab's own files for nixpkgs, in addition to its modules and its lib.
const FILES: &[(&str, &str)] = &[
    ("flake.nix", include_str!("nixos/flake.nix")),
    ("eval-config.nix", include_str!("nixos/eval-config.nix")),
    ("debian.nix", include_str!("nixos/debian.nix")),
    ("packages.nix", include_str!("nixos/packages.nix")),
    ("stdenv.sh", include_str!("nixos/stdenv.sh")),
];

/// The paths of nixpkgs and disko.
#[derive(Debug)]
pub struct Sources {
    pub nixpkgs: PathBuf,
    disko: PathBuf,
}

/// The sources that the environment variables name.
pub fn find_sources() -> Result<Sources, LabError> {
    Ok(Sources {
        nixpkgs: find_checkout("NIX8S_NIXPKGS", "nixos/modules")?,
        disko: find_checkout("NIX8S_DISKO", "module.nix")?,
    })
}

/// The directory that an environment variable names, which must contain this path.
pub fn find_checkout(variable: &str, has: &str) -> Result<PathBuf, LabError> {
    let directory = std::env::var_os(variable).and_then(|directory| fs::canonicalize(directory).ok());
    let directory = directory.filter(|directory| directory.join(has).exists());
    directory.ok_or_else(|| LabError::Missing(format!("${variable} names no directory with {has}")))
}

/// Makes the programs of Debian look like packages of nixpkgs.
pub const PROGRAMS: &str = include_str!("nixos/programs.sh");

/// The root file system of hosts that run NixOS.
pub fn build_root() -> Result<PathBuf, LabError> {
    base::build_extended_root("nixos", PACKAGES, PROGRAMS)
}

/// Writes a project with these files into the operator's home. The project's lock file refers to these sources instead of
/// github.com.
pub fn write_project(lab: &Lab, sources: &Sources, files: &[(&str, &str)]) -> Result<(), LabError> {
    let (nixpkgs, project) = (lab.home().join("nixpkgs"), lab.home().join("project"));
    for directory in [&nixpkgs, &project] {
        with_io_context(|| format!("make {}", directory.display()), fs::create_dir_all(directory))?;
    }
    let write = |path: PathBuf, text: &str| {
        with_io_context(|| format!("write {}", path.display()), fs::write(&path, text))
    };
    for (name, text) in FILES {
        write(nixpkgs.join(name), text)?;
    }
    for (name, text) in files {
        write(project.join(name), text)?;
    }
    // Runs outside the lab: the operator may not be able to see the sources.
    let mut copy = Command::new("sh");
    copy.args(["-c", include_str!("nixos/sources.sh"), "sources"]);
    copy.args([&sources.nixpkgs, &sources.disko]).arg(lab.home());
    base::run_build_command("copy nixpkgs and disko", copy)?;
    let mut lock = Command::new("sh");
    lock.args(["-c", include_str!("nixos/lock.sh"), "lock"]).arg(lab.home());
    base::run_build_command("lock nixpkgs and disko", lab.operator(&lock))
}

/// The name and content of the NixOS module for containers, which have no disk to boot from.
pub const HOST: (&str, &str) = ("host.nix", include_str!("nixos/host.nix"));

/// The configuration of the hosts.
pub fn render_configuration(distribution: Distribution, hosts: &[(&str, &str)]) -> String {
    let host = "    install: { disk: /dev/sda }\n";
    let more = format!(
        "{host}    network: {{ interface: eth0, dhcp: false }}\n    # What a container needs that has no disk to boot from.\n    \
         nixosModules: [./host.nix]\n"
    );
    toy::render_configuration(distribution, programs::FIRST, hosts).replace(host, &more)
}
