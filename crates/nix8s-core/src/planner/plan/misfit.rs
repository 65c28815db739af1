//! The sentences about a system that does not fit a machine's hardware: what differs, and how to correct it.

use serde::Serialize;

use super::Remedy;
use super::sentence::sentences;
use crate::model::HardwareCheck;
use crate::model::List;

/// A reason why a machine would not come back from an installation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Misfit {
    /// The check that failed.
    pub check: HardwareCheck,
    /// What differs.
    pub mismatch: Mismatch,
    /// What the user can do about it.
    pub correction: Correction,
}

/// All misfits of one machine, as sentences that follow its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MisfitList(pub Vec<Misfit>);

impl std::fmt::Display for MisfitList {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sentences = self.0.iter().map(|misfit| format!("{}: {}", misfit.mismatch, misfit.correction));
        f.write_str(&sentences.collect::<Vec<_>>().join(". The machine also "))
    }
}

sentences! {
    /// How a machine differs from what its system needs. Each sentence follows the name of the machine.
    Mismatch
    Architecture { has: String, needs: String } "has an {has} processor, but its system is built for {needs}";
    Bios { loader: String } "was booted by a BIOS, but {loader} is set up for UEFI only";
    NoUefi { loader: String } "was booted without UEFI, which {loader} needs on this processor";
    Uefi { loader: String } "was booted by UEFI, but {loader} is set up for a BIOS only";
    SecureBoot "has Secure Boot enabled, but its system is not signed";
    Memory { has_mib: u64, needs_mib: u64, user: &'static str } "has {has_mib} MiB of memory, but {user} needs {needs_mib} MiB";
    NoInterface { interface: String, has: List } "has no network interface {interface}, only {has}";
    NoLink { interfaces: List } "has no link on {interfaces}, which would carry its address";
    Wireless { interface: String } "is connected by Wi-Fi ({interface}), which its system does not set up";
    AlternativeName { interface: String, name: String } "has {interface} only as an alternative name of {name}";
    MacElsewhere { interface: String, name: String } "has the MAC address from `network.mac` on {name}, not on {interface}";
    NumberedCard { interface: String } "has several network cards, and any of them may become {interface}";
    AddressElsewhere { interface: String, configured: List }
        "has its address on {interface} now, but its system would put the address on {configured}";
    NotLeased { address: String } "has the static address {address}, but its system would only ask a DHCP server for an address";
    AddressIsLost { address: String, has: List } "is reached at {address}, but its system would only have {has}";
    NoAddress { address: String } "is reached at {address}, but its system would have no address";
    DiskDriver { disk: String, modules: List } "needs {modules} for its system disk {disk}, but the initrd lacks that driver";
    EarlierInitrd { disk: String, modules: List }
        "needs {modules} for its system disk {disk}, but its flake uses an older nix8s version, whose initrd lacks that driver";
    InitrdNetworkDriver { interface: String, modules: List }
        "needs {modules} for {interface}, but the initrd uses the network and lacks that driver";
    Blacklisted { device: String, modules: List } "needs {modules} for {device}, but its system blacklists that driver";
    OutOfTree { interface: String, modules: List } "needs {modules} for {interface}, but that driver is not part of Linux";
    KexecLoses { link: &'static str, interface: String }
        "is reached over the {link} {interface}, which the default kexec installer does not set up";
}

sentences! {
    /// What the user can do about a [`Mismatch`].
    Correction
    SetSystem { architecture: String } "set `system: {architecture}-linux`";
    UseOtherMachine "boot a 64-bit installer, or use an x86_64 or aarch64 machine";
    UseGrub "set `boot.loader: grub`, or switch the firmware to UEFI";
    AddBiosPartition "add a BIOS boot partition (type EF02) to the disk layout, or switch the firmware to UEFI";
    ProvideUefi "boot the machine with UEFI firmware that is not on the system disk";
    EnableEfi "set `nixos.boot.loader.grub.efiSupport: true`, or switch the firmware to BIOS mode";
    DisableSecureBoot
        "disable Secure Boot in the firmware. If you sign the system yourself, set `skipHardwareChecks: [secure-boot]`";
    AddMemory "add memory, or set `skipHardwareChecks: [memory]` to try anyway";
    AvoidKexec "boot a NixOS installer on the machine yourself, or name a suitable image in `provisioning.nixos-anywhere.kexec`";
    SetInterface { key: String, interface: String } "set `{key}: {interface}`";
    ReplaceInterface { key: String, old: String, new: String } "replace {old} with {new} in `{key}`";
    RemoveInterface { key: String, interface: String } "remove {interface} from `{key}`";
    Connect { key: String, linked: List }
        "connect the cable, or change `{key}` to a card with a link ({linked}). If you connect the cable later, set \
         `skipHardwareChecks: [interface]`";
    UseCable "connect a cable, and name the wired card in `network.interface`";
    MoveAddress { key: String, cards: List }
        "change `{key}` to {cards}. If both are connected to the same network, set `skipHardwareChecks: [interface]`";
    AddVlan
        "add the VLAN to `network.vlans`, and name the VLAN in `network.interface`. If the network also works without a \
         VLAN tag, set `skipHardwareChecks: [interface]`";
    MakeStatic
        "set `network.interface`, `network.prefixLength` and `network.gateway`. If a DHCP server reserves that address for the \
         machine, set `skipHardwareChecks: [address]`";
    KeepAddress "give the machine an address of its system, and correct `ip` and `ssh.host`, or correct the system's network";
    UpdateInput "run `nix flake update nix8s`. If you have added the driver yourself, set `skipHardwareChecks: [disk-driver]`";
    AddToInitrd { modules: List } "add {modules} to `nixos.boot.initrd.availableKernelModules`";
    Unblacklist { modules: List } "remove {modules} from `boot.blacklistedKernelModules` in its NixOS options";
    AddPackage { modules: List }
        "add the driver's package to `boot.extraModulePackages` in a NixOS module, and add {modules} to `boot.kernelModules`";
}
