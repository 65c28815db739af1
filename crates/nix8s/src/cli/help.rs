//! The help of `nix8s` itself, with the commands grouped by task.

use std::fmt::Write;

use clap::Command;
use clap::CommandFactory;

use crate::cli::arguments::Cli;

const GROUPS: &[(&str, &[&str])] = &[
    ("Set up a cluster", &["iso", "init", "validate", "doctor"]),
    ("Change a cluster", &["plan", "apply", "node", "update", "rollback", "destroy"]),
    ("Use and watch a cluster", &["kubeconfig", "status", "events", "logs", "ssh", "exec", "report"]),
    ("Keep a cluster running", &["run", "operator", "monitoring", "reboot", "shutdown", "start"]),
    ("Protect and repair a cluster", &["backup", "restore", "recover", "secrets", "certs", "support"]),
    ("Air-gapped clusters", &["images", "bundle"]),
    ("Practise without machines", &["rehearse", "simulate"]),
    ("Network boot and virtual machines", &["pxe", "discover", "lima"]),
    ("Inspect the configuration and the state", &["config", "objects", "graph", "hive", "state", "reset"]),
    ("About nix8s", &["explain", "completions", "man", "version"]),
];

/// The command line with a help template that has the groups. clap itself has only one heading for all commands.
pub fn group_commands() -> Command {
    let all = Cli::command();
    let style = all.get_styles().get_header();
    let mut groups = String::new();
    for (heading, names) in GROUPS {
        let commands = names
            .iter()
            .filter_map(|name| all.find_subcommand(name))
            .zip(0..)
            .map(|(command, place)| command.clone().display_order(place));
        let group =
            Command::new("group").disable_help_subcommand(true).max_term_width(110).subcommands(commands);
        let _ = write!(
            groups,
            "{style}{heading}:{style:#}\n{}\n",
            group.help_template("{subcommands}").render_help().ansi()
        );
    }
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}{style}Options:{style:#}\n{{options}}{{after-help}}"
    );
    // A command's own option takes the place of a global option with the same name.
    let hidden: Vec<_> =
        all.get_arguments().filter(|arg| arg.is_global_set()).map(|arg| arg.clone().hide(true)).collect();
    all.help_template(template).mut_subcommands(|command| mention_global_options(command.args(&hidden)))
}

fn mention_global_options(command: Command) -> Command {
    const GLOBAL: &str = "Global options, such as --config, --simulate, -o json and -v: see `nix8s --help`.";
    let examples = command.get_after_help().map(|text| format!("\n\n{text}")).unwrap_or_default();
    command.after_help(format!("{GLOBAL}{examples}")).mut_subcommands(mention_global_options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let all = Cli::command();
        let mut commands: Vec<&str> =
            all.get_subcommands().filter(|command| !command.is_hide_set()).map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }
}
