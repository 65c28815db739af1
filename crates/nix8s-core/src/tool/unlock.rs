//! Enrols the keys of encrypted disks, and unlocks disks through the initrd's SSH server. `nix/disko/unlock.nix` is the machine's side.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Command;
use super::FILES;
use super::KNOWN_HOSTS;
use super::ssh;
use crate::model::Machine;
use crate::model::Ssh;
use crate::model::StorePath;
use crate::model::Unlock;
use crate::model::hardware::NewDataDisk;
use crate::model::setting::file::normalise_passphrase;
use crate::secret::delivery::File;
use crate::secret::delivery::INITRD_KEY;

/// The name of the recovery key among [`UnlockKeys`].
pub const RECOVERY_KEY: &str = "recovery-key";

/// The name of the user's passphrase among [`UnlockKeys`].
pub const PASSPHRASE: &str = "passphrase";

/// Where the disk layout reads the recovery key during an installation.
pub const RECOVERY_KEY_IN_INSTALLER: &str = "/run/nix8s-recovery.key";

/// The initrd's answer to [`ask_initrd`] while a disk waits for its key.
pub const LOCKED: &str = "locked";

/// The port of the initrd's SSH server. Port 22 would show two different host keys.
const PORT: &str = "2222";

/// The secrets that unlock one machine, by name.
pub type UnlockKeys = BTreeMap<String, File>;

/// Returns the passphrase as a person types it, if an installation would read another passphrase from the user's file.
///
/// # Errors
/// If the disks could not be encrypted with that file, or could not be unlocked afterwards.
pub fn find_typed_passphrase(machine: &Machine, keys: &UnlockKeys) -> Result<Option<File>, &'static str> {
    let Some(text) = keys.get(PASSPHRASE).map(|file| file.text.expose()) else { return Ok(None) };
    // The user's own layout may use the exact bytes as a key file.
    let is_exact = !machine.disks.custom.is_empty();
    let is_typed = !is_exact && machine.unlock_method().is_none_or(|method| *method == Unlock::Console);
    match normalise_passphrase(text) {
        Ok(typed) => Ok((!is_exact && typed != text.trim_end_matches('\n')).then(|| File::private(typed))),
        Err(problem) if is_typed || text.trim().is_empty() => Err(problem),
        Err(_) => Ok(None),
    }
}

/// Runs the enrolment script of a system. With a marker, the script also removes the other methods.
pub fn enrol_disks(
    machine: &Machine,
    system: &StorePath,
    marker: Option<&str>,
    keys: &UnlockKeys,
) -> Command {
    // A system that `nix8s rollback` returns to may be older than the setting.
    let run = r#"[ -z "$3" ] && [ ! -e "$0" ] || exec "$0" "$@""#;
    let script = format!("{system}/etc/nix8s/enrol-disks");
    let (recovery, passphrase) = (format!("{FILES}/{RECOVERY_KEY}"), format!("{FILES}/{PASSPHRASE}"));
    let argv = ["sh", "-c", run, &script, &recovery, &passphrase, marker.unwrap_or_default()];
    let mut files = keys.clone();
    files.retain(|name, _| name == RECOVERY_KEY || name == PASSPHRASE);
    Command { files, ..Command::on_machine(machine, argv, Duration::from_secs(600)) }
}

/// Runs `nix/disko/add.sh` of a system. `keys` are the files that may open the machine's encrypted disks.
pub fn format_data_disk(
    machine: &Machine,
    system: &StorePath,
    new: &NewDataDisk,
    keys: &UnlockKeys,
) -> Command {
    let mut files = keys.clone();
    files.retain(|name, _| name == RECOVERY_KEY || name == PASSPHRASE);
    let NewDataDisk { number, path, table, disk } = new;
    let script = format!("{system}/etc/nix8s/add-data-disk");
    let argv =
        [script, path.clone(), number.to_string(), table.clone(), disk.size.to_string(), disk.serial.clone()];
    let argv: Vec<String> =
        argv.into_iter().chain(files.keys().map(|name| format!("{FILES}/{name}"))).collect();
    // Discarding all blocks of a large SSD takes minutes.
    Command { files, ..Command::on_machine(machine, argv, Duration::from_secs(1800)) }
}

/// Asks the initrd whether a disk waits for its key. No key is sent.
pub fn ask_initrd(machine: &Machine, keys: &UnlockKeys) -> Option<Command> {
    connect_to_initrd(machine, keys, "status")
}

/// Sends the recovery key to the initrd.
pub fn send_key(machine: &Machine, keys: &UnlockKeys) -> Option<Command> {
    let key = format!("{}\n", keys.get(RECOVERY_KEY)?.text.expose());
    Some(connect_to_initrd(machine, keys, "unlock")?.with_stdin(key))
}

/// The initrd has no shell for nix8s's usual commands, so this is a plain call of ssh that accepts one host key.
fn connect_to_initrd(machine: &Machine, keys: &UnlockKeys, request: &str) -> Option<Command> {
    let own = ["HostKeyAlias=initrd", "IdentitiesOnly=yes", "ControlPath=none"];
    let way = Ssh { password_file: None, ..machine.ssh.clone() };
    let options = own.map(str::to_owned).into_iter().chain(ssh::list_options(&way));
    let mut argv = vec!["ssh".to_owned()];
    argv.extend(options.flat_map(|option| ["-o".to_owned(), option]));
    let rest = [
        "-i",
        &format!("{FILES}/key"),
        "-p",
        PORT,
        "-l",
        "root",
        "--",
        machine.ssh.host.as_deref()?,
        request,
    ];
    argv.extend(rest.map(str::to_owned));
    let public = keys.get(&format!("{INITRD_KEY}.pub"))?.text.expose();
    let files = [
        ("key".to_owned(), keys.get(INITRD_KEY)?.clone()),
        (KNOWN_HOSTS.to_owned(), File::private(format!("initrd {public}"))),
    ];
    Some(Command { files: files.into(), ..Command::local(argv, Duration::from_secs(180)) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_passphrase_that_disko_would_misread_is_replaced() {
        let mut machine =
            Machine::with_defaults("w1".parse().unwrap(), "w1".parse().unwrap(), crate::model::Role::Worker);
        let find = |machine: &Machine, text: &str| {
            find_typed_passphrase(machine, &[(PASSPHRASE.to_owned(), File::private(text))].into())
        };
        assert_eq!(find(&machine, "correct horse\r\n"), Ok(Some(File::private("correct horse"))));
        assert_eq!(find(&machine, "correct horse\n"), Ok(None));
        assert!(find(&machine, "two\nlines").is_err());
        std::sync::Arc::make_mut(&mut machine.disks).custom.push("/dev/sda".to_owned());
        assert_eq!([find(&machine, "exact\r\n"), find(&machine, "two\nlines")], [Ok(None), Ok(None)]);
        assert!(find(&machine, "\n").is_err());
    }
}
