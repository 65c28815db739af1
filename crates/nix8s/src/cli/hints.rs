//! Commands and flags of kubectl, terraform, talosctl, colmena and k0sctl, with their equivalents in nix8s. No hint
//! suggests a command that deletes more than the word implies.

use crate::context::suggest::suggest_config_flag;

const STATUS: &str = "`nix8s status` shows clusters and their machines. For everything else, use kubectl \
                      with `nix8s kubeconfig`.";
const APPLY: &str = "`nix8s apply` makes all pending changes; `nix8s plan` shows them first.";
const PLAN: &str = "`nix8s plan` shows what `apply` would do, and changes nothing on machines.";
const VALIDATE: &str =
    "`nix8s validate` checks the configuration; `nix8s doctor` checks this computer and the machines.";
const CONFIGURATION: &str =
    "Change the configuration (nix8s.yaml): `nix8s plan` shows the changes, and `nix8s apply` applies them.";
const SHOW: &str = "`nix8s node show NODE` shows a machine; `nix8s config show` shows the configuration with its \
                    defaults.";
const DRAIN: &str = "`nix8s node drain NODE` evicts pods and pauses the machine; `nix8s node drain NODE --cancel` \
    resumes the machine.";
const POWER_OFF: &str = "`nix8s shutdown` switches off a whole cluster. For one machine, run `nix8s node drain NODE`, then \
                         `nix8s ssh NODE -- poweroff`.";
const DELETE: &str = "`nix8s node delete NODE` removes a machine from its cluster; `nix8s destroy CLUSTER` \
                      removes a whole cluster, after asking for its name.";
const ONE_MACHINE: &str = "`nix8s node --help` lists the commands for a single machine.";
const LOCK: &str = "A lock is released when its process exits; `nix8s apply` shows the lock's holder. `nix8s start` unlocks encrypted disks.";

/// Commands of other tools, with their equivalents in nix8s.
pub const COMMANDS: &[(&[&str], &str)] = &[
    (&["upgrade"], "To upgrade a cluster, change its `version` in the configuration, and run `nix8s apply`."),
    (
        &[
            "bootstrap",
            "build",
            "create",
            "deploy",
            "install",
            "provision",
            "push",
            "reconcile",
            "switch",
            "sync",
            "up",
        ],
        APPLY,
    ),
    (&["diff", "dry-run", "preview", "refresh"], PLAN),
    (&["check", "fmt", "health", "lint", "test", "verify"], VALIDATE),
    (
        &[
            "cluster", "clusters", "get", "info", "list", "ls", "machines", "members", "nodes", "pods", "ps",
            "top",
        ],
        STATUS,
    ),
    (&["describe", "inspect", "output", "show"], SHOW),
    (
        &["add", "join"],
        "`nix8s node add 192.168.1.14` adds the machine at that address to the configuration.",
    ),
    (&["annotate", "edit", "label", "patch", "scale", "set", "taint"], CONFIGURATION),
    (&["cordon", "drain", "maintenance", "pause"], DRAIN),
    (
        &["resume", "uncordon", "undrain"],
        "`nix8s node drain NODE --cancel` resumes a machine after `nix8s node drain NODE`.",
    ),
    (&["halt", "poweroff", "stop"], POWER_OFF),
    (&["delete", "remove", "rm"], DELETE),
    (
        &["down", "nuke", "teardown", "uninstall"],
        "`nix8s destroy CLUSTER` removes a whole cluster, after asking for its name.",
    ),
    (&["revert", "undo"], "`nix8s rollback` rolls the machines back to the systems of an earlier run."),
    (
        &["etcd", "snapshot"],
        "`nix8s status` shows the health of etcd. `nix8s backup now` backs up the cluster, and `nix8s restore` restores it.",
    ),
    (&["rebuild", "reinstall", "replace", "retry"], ONE_MACHINE),
    (
        &["console", "exec-on", "login", "shell"],
        "`nix8s ssh NODE` opens a shell on a machine; `nix8s exec` runs a command on all machines.",
    ),
    (
        &["dmesg", "journal"],
        "`nix8s logs NODE` shows a machine's journal, and with --kernel the kernel's log.",
    ),
    (
        &["dashboard", "ui"],
        "`nix8s report` writes an HTML page; `nix8s run --listen 127.0.0.1:8080` serves a status page.",
    ),
    (&["watch"], "`nix8s status --watch` shows every change."),
    (&["export", "import"], "`nix8s config import` and `nix8s config export` convert configurations."),
    (&["new"], "`nix8s init` creates a project to start from."),
    (&["force-unlock", "unlock"], LOCK),
    (
        &["context", "use", "workspace"],
        "One configuration can have many clusters: `nix8s plan CLUSTER` selects a cluster.",
    ),
];

/// Flags of other tools, with their equivalents in nix8s. Terraform's single-dash flags are listed with two dashes.
pub const FLAGS: &[(&[&str], &str)] = &[
    (&["--check", "--diff", "--dry-run", "--refresh-only"], PLAN),
    (
        &["--chdir", "--file", "--filename", "--manifest", "--var-file", "-c", "-f"],
        "Choose a configuration with --config: `nix8s validate --config PATH`.",
    ),
    (
        &["--var"],
        "A configuration has no variables, but you can generate it with a program: `nix8s plan --config -` reads the configuration \
         from stdin.",
    ),
    (
        NO_PROMPT_FLAGS,
        "`nix8s apply --yes` skips the prompt, and runs only the steps that `policy` approves.",
    ),
    (
        &["--limit", "--nodes", "--on", "--target", "-n"],
        "`nix8s apply --node NODE` changes a single machine. To select a cluster, pass its name as an argument.",
    ),
    (&["--cluster", "--context"], "Pass the cluster's name as an argument: `nix8s plan CLUSTER`."),
    (
        &["--destroy", "--prune"],
        "`nix8s destroy CLUSTER` removes a whole cluster, after asking for its name.",
    ),
    (
        &["--delete", "--remove"],
        "`nix8s apply` asks before it removes a machine; with --yes, a removal requires `policy.remove: true`.",
    ),
    (&["--rebuild", "--reinstall", "--replace", "--retry", "--taint"], ONE_MACHINE),
    (
        &["--out"],
        "`nix8s plan --out FILE` saves a plan, and `nix8s apply --plan FILE` applies the saved plan.",
    ),
    (&["--json"], "Use `-o json`: `nix8s status -o json`."),
    (&["--no-color", "--no-colour"], "Use `--color never`: `nix8s plan --color never`."),
    (&["--debug", "--trace"], "Use `-v` for all details: `nix8s plan -v`."),
    (&["--compact-warnings", "--silent"], "Use `-q` for results and problems only: `nix8s plan -q`."),
    (&["--refresh"], "Every plan checks the machines; `nix8s plan --offline` uses the last observation."),
    (
        &["--forks", "--parallel", "--parallelism"],
        "In the configuration, `reconciler.concurrency` limits parallel steps, and `upgrade.maxUnavailable` \
         limits how many machines may be down at once.",
    ),
    (&["--lock", "--lock-timeout"], LOCK),
    (&["--state"], "Choose the state directory with --state-dir: `nix8s status --state-dir DIR`."),
    (&["--simulated", "--simulation"], "Use `--simulate`: `nix8s plan --simulate`."),
];

/// Flags that skip questions in other tools.
const NO_PROMPT_FLAGS: &[&str] = &[
    "--approve",
    "--assume-yes",
    "--auto-approve",
    "--force",
    "--input",
    "--no-confirm",
    "--non-interactive",
];

/// Destructive commands, which are suggested only if the typed word differs by a single typing error.
pub const HARMFUL_COMMANDS: [&str; 2] = ["destroy", "reset"];
/// The destructive flag, which is suggested only if the typed flag differs by a single typing error.
pub const HARMFUL_FLAG: &str = "--erase";

/// The equivalent of another tool's command.
pub fn find_command_hint(word: &str) -> Option<&'static str> {
    find_hint(COMMANDS, word)
}

/// Finds a hint for an unknown flag or argument of `command`.
pub fn find_argument_hint(word: &str, command: &str) -> Option<String> {
    let flag = word.split_once('=').map_or(word, |(flag, _)| flag);
    if (HARMFUL_COMMANDS.contains(&command) || ["restore", "recover"].contains(&command))
        && (NO_PROMPT_FLAGS.contains(&flag) || ["--yes", "-y"].contains(&flag))
    {
        return Some(format!(
            "Without a terminal, confirm with the cluster's name: `nix8s {command} CLUSTER --confirm \
             CLUSTER`."
        ));
    }
    if ["-n", "--tail", "--limit"].contains(&flag) {
        match command {
            "events" => return Some("`nix8s events --last 5` shows the last five events.".to_owned()),
            "rehearse" => {
                return Some("`nix8s rehearse --runs 5` runs the simulation five times.".to_owned());
            }
            _ => {}
        }
    }
    find_hint(FLAGS, flag).map(str::to_owned).or_else(|| suggest_config_flag(word))
}

fn find_hint(table: &[(&[&str], &'static str)], word: &str) -> Option<&'static str> {
    table.iter().find(|(words, _)| words.contains(&word)).map(|(_, hint)| *hint)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::CommandFactory;
    use clap::Parser;

    use super::*;
    use crate::cli::arguments::Cli;

    #[test]
    fn every_hint_names_existing_commands() {
        for (words, hint) in COMMANDS.iter().chain(FLAGS) {
            let quoted = hint.split('`').skip(1).step_by(2).filter(|quoted| quoted.starts_with("nix8s "));
            for line in quoted {
                let parsed = Cli::try_parse_from(line.split(' '));
                let is_shown = |error: &clap::Error| {
                    let lacks = [
                        clap::error::ErrorKind::MissingSubcommand,
                        clap::error::ErrorKind::MissingRequiredArgument,
                        clap::error::ErrorKind::DisplayHelp,
                    ];
                    lacks.contains(&error.kind())
                };
                assert!(parsed.as_ref().err().is_none_or(is_shown), "{words:?}: {line}");
            }
        }
    }

    #[test]
    fn no_word_is_listed_twice_or_is_a_command_of_nix8s() {
        let managed = Cli::command();
        let mut seen = BTreeSet::new();
        for word in COMMANDS.iter().chain(FLAGS).flat_map(|(words, _)| *words) {
            assert!(seen.insert(word), "{word} is listed twice");
            assert!(managed.find_subcommand(word).is_none(), "{word} is a command");
        }
    }
}
