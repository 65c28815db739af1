//! Selects the system that the boot loader starts, for every boot or only for the next boot. `tool::boot_loader` in `nix8s-core`
//! parses the boot menus.

use std::fs;
use std::time::Duration;

use nix8s_core::model::StorePath;
use nix8s_core::tool::boot_loader;

use super::failed;
use super::machine::Machine;
use super::machine::PROFILE;
use crate::error::NodeError;

/// The variables that nixos-rebuild sets for switch-to-configuration.
pub const VARIABLES: [&str; 2] = ["--setenv=LOCALE_ARCHIVE", "--setenv=NIXOS_NO_CHECK"];

/// The systemd unit that writes the boot loader.
const BOOT_LOADER: &str = "nix8s-boot-loader";

/// Makes this system the boot default, and cancels any one-shot boot entry.
pub fn make_default(machine: &Machine, system: &StorePath) -> Result<(), NodeError> {
    set_profile(machine, system)?;
    install(machine, system)?;
    forget(machine);
    Ok(())
}

/// Makes this system the boot default after a rollback from the system `from`. The generations of `from` are deleted, because its
/// kernel may have filled up the boot partition.
pub fn return_to(machine: &Machine, system: &StorePath, from: &StorePath) -> Result<(), NodeError> {
    set_profile(machine, system)?;
    // If the same system was only rebooted, there is no generation to delete.
    let given_up = if from == system { Vec::new() } else { generations(machine, from) };
    for generation in given_up {
        // The system stays in the store, so it can be tried again.
        is_done(machine, &["nix-env", "--profile", PROFILE, "--delete-generations", &generation]);
    }
    install(machine, system)?;
    forget(machine);
    Ok(())
}

/// The generation numbers of this system in the profile.
fn generations(machine: &Machine, system: &StorePath) -> Vec<String> {
    let profile = machine.at(PROFILE);
    let links =
        profile.parent().and_then(|directory| fs::read_dir(directory).ok()).into_iter().flatten().flatten();
    let is_it =
        |path: &std::path::Path| fs::read_link(path).is_ok_and(|to| to.as_os_str() == system.as_str());
    let number = |name: &str| Some(name.strip_prefix("system-")?.strip_suffix("-link")?.to_owned());
    links.filter(|link| is_it(&link.path())).filter_map(|link| number(link.file_name().to_str()?)).collect()
}

/// Boots `system` next time, and `default` every other time; returns `false` if the boot loader does not support that.
pub fn start_once(machine: &Machine, system: &StorePath, default: &StorePath) -> Result<bool, NodeError> {
    // The menu lists every generation of the profile, and some boot loaders start the newest.
    set_profile(machine, system)?;
    set_profile(machine, default)?;
    install(machine, default)?;
    Ok(starts_once(machine, system))
}

fn set_profile(machine: &Machine, system: &StorePath) -> Result<(), NodeError> {
    machine.run(&["nix-env", "--profile", PROFILE, "--set", system.as_str()])
}

/// Installs the boot loader. This runs in a systemd service, because the machine could not boot if the installation were
/// interrupted.
fn install(machine: &Machine, system: &StorePath) -> Result<(), NodeError> {
    // An earlier installation may still be running after a lost connection.
    while machine.status(&["systemctl", "--quiet", "is-active", &format!("{BOOT_LOADER}.service")])? == 0 {
        std::thread::sleep(Duration::from_millis(200));
    }
    let program = format!("{system}/bin/switch-to-configuration");
    match machine.service(BOOT_LOADER, &VARIABLES, &[&program, "boot"])? {
        (0, _) => {
            clear_firmware_default(machine, system);
            Ok(())
        }
        (status, stderr) => Err(failed(format!("{program} boot exited with status {status}: {stderr}"))),
    }
}

/// Removes the default entry that the firmware stores (key `d` in the menu of systemd-boot, `bootctl set-default`) if it selects
/// another system. The firmware's default takes precedence over the default that NixOS has just written.
fn clear_firmware_default(machine: &Machine, system: &StorePath) {
    let entries = entries(machine, system);
    // Without an entry of systemd-boot for the system, another boot loader starts this machine.
    if entries.is_empty() {
        return;
    }
    for (variable, command) in boot_loader::FIRMWARE_DEFAULTS {
        let Ok(bytes) = fs::read(machine.at(variable)) else { continue };
        // Some releases of NixOS store their own default in this variable.
        if !entries.contains(&boot_loader::decode_firmware_variable(&bytes)) {
            is_done(machine, &["bootctl", command, ""]);
        }
    }
}

fn starts_once(machine: &Machine, system: &StorePath) -> bool {
    if let Some(entry) = entries(machine, system).first() {
        return is_done(machine, &["bootctl", "set-oneshot", entry]);
    }
    // It is unknown which of two disks the machine boots from, so the choice is written to both.
    let menus = menus(machine);
    let is_listed = !menus.is_empty() && menus.iter().all(|place| tell(machine, place, system));
    if !is_listed {
        forget(machine);
    }
    is_listed
}

/// Cancels the one-shot boot entry. It is still set if the boot has not happened, or has used another disk.
fn forget(machine: &Machine) {
    for place in menus(machine) {
        let environment = machine.at(place).join(boot_loader::ENVIRONMENT);
        if environment.exists() {
            is_done(
                machine,
                &["grub-editenv", &environment.display().to_string(), "unset", boot_loader::NEXT],
            );
        }
    }
    if has(machine, boot_loader::ENTRIES).next().is_some() {
        is_done(machine, &["bootctl", "set-oneshot", ""]);
    }
}

/// The entries of systemd-boot that start a system, which may be in several generations of the profile.
fn entries(machine: &Machine, system: &StorePath) -> Vec<String> {
    let files = has(machine, boot_loader::ENTRIES)
        .filter_map(|place| fs::read_dir(machine.at(place).join(boot_loader::ENTRIES)).ok());
    let entry = |file: fs::DirEntry| {
        let text = fs::read_to_string(file.path()).ok()?;
        boot_loader::find_systemd_boot_entry(file.file_name().to_str()?, &text, system)
    };
    files.flatten().flatten().filter_map(entry).collect()
}

fn has<'a>(machine: &'a Machine, what: &'a str) -> impl Iterator<Item = &'static str> + 'a {
    boot_loader::PLACES.into_iter().filter(move |place| machine.at(place).join(what).exists())
}

fn menus(machine: &Machine) -> Vec<&'static str> {
    has(machine, boot_loader::MENU).collect()
}

fn tell(machine: &Machine, place: &str, system: &StorePath) -> bool {
    let (menu, environment) = (
        machine.at(place).join(boot_loader::MENU),
        machine.at(place).join(boot_loader::ENVIRONMENT).display().to_string(),
    );
    let text = fs::read_to_string(&menu).unwrap_or_default();
    let found = boot_loader::find_grub_entry(&text, system);
    let Some(entry) = found else { return false };
    let menu = menu.display().to_string();
    let on = machine.output_of(&["findmnt", "--noheadings", "--output", "FSTYPE,SOURCE", "--target", &menu]);
    on.is_some_and(|on| boot_loader::is_written_by_grub(&on))
        && (fs::exists(&environment).unwrap_or(false)
            || is_done(machine, &["grub-editenv", &environment, "create"]))
        && is_done(machine, &["grub-editenv", &environment, "set", &format!("{}={entry}", boot_loader::NEXT)])
}

fn is_done(machine: &Machine, argv: &[&str]) -> bool {
    matches!(machine.status(argv), Ok(0))
}
