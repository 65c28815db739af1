//! Asks a machine what its running system contains, and keeps a record of that system's evaluation on the machine.

use std::time::Duration;

use crate::model::Machine;
use crate::model::evaluation::difference::RunningContents;
use crate::tool::Command;

/// The record from which other computers learn that they need not evaluate the running system.
const EVALUATION_FILE: &str = "/var/lib/nix8s/evaluation.json";

/// The timeout is that of a probe: an unreachable machine must not delay a plan for long.
const TIMEOUT: Duration = Duration::from_secs(20);

/// NixOS writes a service to its unit file, or to `overrides.conf` if a package already has a unit file of that name.
const LIST_CONTENTS: &str = r#"cd /run/current-system || exit
printf 'nixos %s\n' "$(cat nixos-version)"
nix-store --query --requisites /run/current-system || exit
cd etc/systemd/system || exit
systemctl list-units --type=service --state=active --plain --no-legend --full | while read -r unit _; do
  for file in "$unit" "$unit.d/overrides.conf"; do [ ! -f "$file" ] || printf '%s\0' "$file"; done
done | xargs -0 -r sha256sum --"#;

/// Prints the packages and active services of the running system. The script works with every NixOS system, including those of other tools.
pub fn list_contents(machine: &Machine) -> Command {
    Command::on_machine(machine, ["sh", "-c", LIST_CONTENTS], TIMEOUT)
}

/// Parses the output of [`list_contents`].
pub fn parse_contents(stdout: &str) -> RunningContents {
    let mut contents = RunningContents::default();
    for line in stdout.lines() {
        if let Some(version) = line.strip_prefix("nixos ") {
            version.clone_into(&mut contents.nixos);
        } else if let Some(path) = line.strip_prefix("/nix/store/") {
            contents.packages.extend(path.split_once('-').map(|(_, name)| name.to_owned()));
        } else if let Some((digest, file)) = line.split_once("  ") {
            let unit = file.strip_suffix(".d/overrides.conf").unwrap_or(file);
            contents.units.entry(unit.to_owned()).or_default().push(digest.to_owned());
        }
    }
    contents
}

/// Prints the record of the evaluation. Read-only commands also need the record, so this runs without `nix8s-node`.
pub fn read_evaluation(machine: &Machine) -> Command {
    Command { stdout_max: 1 << 20, ..Command::on_machine(machine, ["cat", EVALUATION_FILE], TIMEOUT) }
}

/// Replaces the record of the evaluation.
pub fn write_evaluation(machine: &Machine, record: String) -> Command {
    Command { timeout: TIMEOUT, ..super::write_file(machine, EVALUATION_FILE, record) }
}
