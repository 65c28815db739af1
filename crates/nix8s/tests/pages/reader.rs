//! A guide shows what a person types for real machines. This module adds `--simulate` and that person's answers.

/// The commands that reach machines, with the flags that answer their questions. `NAME` is the command's first argument.
const COMMANDS: &[(&str, &str)] = &[
    ("apply", "--yes --quiet"),
    ("certs rotate", "--confirm NAME"),
    ("destroy", "--confirm NAME"),
    ("lima down", "--quiet"),
    ("lima up", "--yes --quiet"),
    ("node approve", "--yes"),
    ("reboot", "--yes"),
    ("recover", "--confirm NAME"),
    ("restore", "--confirm NAME"),
    ("rollback", "--yes --quiet"),
    ("shutdown", "--yes"),
    ("backup", ""),
    ("discover", ""),
    ("doctor", ""),
    ("lima", ""),
    ("node", ""),
    ("plan", ""),
    ("rehearse", ""),
    ("start", ""),
    ("status", ""),
];

/// Where the backups of the example cluster would be with real machines.
const BACKUP_DIRECTORY: &str = "~/.local/state/nix8s/prod.backups";

/// Returns the line to run in place of the typed line, unless the typed line reaches no real machine.
pub fn add_flags(typed: &str) -> Option<String> {
    let line = typed.strip_prefix("nix8s ").filter(|line| !line.contains("--simulate"))?;
    let (command, answers) = COMMANDS.iter().find(|(command, _)| line.starts_with(command))?;
    let rest = line[command.len()..].replace(" --yes", "");
    let answers = match rest.contains("--list") || rest.contains("--print") {
        true => String::new(),
        false => answers.replace("NAME", rest.split_whitespace().next().unwrap_or_default()),
    };
    Some(format!("nix8s --simulate {command} {answers}{rest}"))
}

/// Removes the traces of those flags from the output. `...` takes the place of the plan and the progress that `--quiet` has left out.
pub fn hide_flags(line: &str, output: &str) -> String {
    let output = output
        .replace(" --simulate`", "`")
        .replace(" --simulate\n", "\n")
        .replace("the simulated world", BACKUP_DIRECTORY)
        .replace(" of simulated time, 30ms of real time", "");
    if line.contains("--quiet") { output.replacen("\n\n", "\n...\n", 1) } else { output }
}
