//! docs/reference/commands.md: every command and flag, from the same definitions as `--help` and `man`.

use std::collections::BTreeMap;
use std::fmt::Write;

use clap::Arg;
use clap::Command;
use clap::CommandFactory;

use super::escape_table_cell;
use crate::cli::arguments::Cli;

/// How many commands make an option a shared option. For two commands, the link is about as long as the repetition.
const SHARING_COMMANDS_MIN: usize = 3;

/// The options that the page describes once, by their spelling in a usage line.
type SharedOptions<'a> = BTreeMap<String, &'a Arg>;

pub fn render_page() -> String {
    let mut command = Cli::command();
    command.build();
    let mut out = String::from(
        "# Commands\n\nThis page is generated from the code. `nix8s COMMAND --help` and `nix8s man` show the same text \
         offline.\n\n## Global options\n\nEvery command accepts these options.\n\n",
    );
    let everywhere: Vec<&Arg> = command.get_arguments().filter(|arg| arg.is_global_set()).collect();
    write_argument_table(&mut out, &everywhere);
    let shared = find_shared_options(&command);
    out.push_str("\n## Shared options\n\nA command accepts these options if its section links here.\n\n");
    write_argument_table(&mut out, &Vec::from_iter(shared.values().copied()));
    out.push_str(concat!("\n", include_str!("exit_codes.txt")));
    for below in list_subcommands(&command) {
        write_command(&mut out, below, "nix8s", &shared);
    }
    out
}

fn list_subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|below| !below.is_hide_set())
}

fn list_own_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| {
        !arg.is_global_set() && !arg.is_hide_set() && !["help", "version"].contains(&arg.get_id().as_str())
    })
}

/// Finds the options that several commands describe in the same words.
fn find_shared_options(root: &Command) -> SharedOptions<'_> {
    let mut uses: BTreeMap<String, Vec<&Arg>> = BTreeMap::new();
    let mut commands = vec![root];
    while let Some(command) = commands.pop() {
        commands.extend(list_subcommands(command));
        for arg in list_own_arguments(command).filter(|arg| !arg.is_positional()) {
            uses.entry(format_row(arg)).or_default().push(arg);
        }
    }
    let shared = uses.into_values().filter(|args| args.len() >= SHARING_COMMANDS_MIN);
    shared.map(|args| (format_argument(args[0]), args[0])).collect()
}

/// Compares the descriptions too, because an option such as `--timeout` has several meanings.
fn is_shared(arg: &Arg, shared: &SharedOptions<'_>) -> bool {
    shared.get(&format_argument(arg)).is_some_and(|other| format_row(other) == format_row(arg))
}

fn write_command(out: &mut String, command: &Command, above: &str, shared: &SharedOptions<'_>) {
    let name = format!("{above} {}", command.get_name());
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    write!(out, "\n## {name}\n\n{about}.\n").expect("a string can be written to");
    if name == "nix8s simulate" {
        write_subcommand_table(out, command, &name);
        return;
    }
    if command.has_subcommands() {
        for below in list_subcommands(command) {
            write_command(out, below, &name, shared);
        }
        return;
    }
    let (linked, own): (Vec<&Arg>, Vec<&Arg>) =
        list_own_arguments(command).partition(|arg| is_shared(arg, shared));
    if !own.is_empty() {
        out.push('\n');
        write_argument_table(out, &own);
    }
    if !linked.is_empty() {
        let names = Vec::from_iter(linked.into_iter().map(format_argument)).join("`, `");
        writeln!(out, "\n[Shared options](#shared-options): `{names}`.").expect("a string can be written to");
    }
    if let Some(help) = command.get_after_help() {
        write!(out, "\n```text\n{}\n```\n", help.to_string().trim_end()).expect("a string can be written to");
    }
}

/// Writes one row for each subcommand, and then describes each of their arguments once.
fn write_subcommand_table(out: &mut String, command: &Command, name: &str) {
    let mut args: BTreeMap<String, &Arg> = BTreeMap::new();
    out.push_str("\n| command | description |\n|---|---|\n");
    for below in list_subcommands(command) {
        let mut words = vec![name.to_owned(), below.get_name().to_owned()];
        words.extend(list_own_arguments(below).map(format_argument));
        let usage = escape_table_cell(&words.join(" "));
        let about = escape_table_cell(&below.get_about().map(ToString::to_string).unwrap_or_default());
        writeln!(out, "| `{usage}` | {about} |").expect("a string can be written to");
        args.extend(list_own_arguments(below).map(|arg| (format_row(arg), arg)));
    }
    out.push('\n');
    write_argument_table(out, &Vec::from_iter(args.into_values()));
}

fn write_argument_table(out: &mut String, args: &[&Arg]) {
    out.push_str("| argument | description |\n|---|---|\n");
    for arg in args {
        out.push_str(&format_row(arg));
    }
}

fn format_row(arg: &Arg) -> String {
    let what = escape_table_cell(&arg.get_help().map(ToString::to_string).unwrap_or_default());
    format!("| `{}` | {what}{} |\n", escape_table_cell(&format_argument(arg)), describe_values(arg))
}

/// Formats an argument as in a usage line: `-o, --output <FORMAT>`, `[CLUSTER]`.
fn format_argument(arg: &Arg) -> String {
    let value = || {
        let names = arg.get_value_names().unwrap_or_default();
        names.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    };
    if arg.is_positional() {
        return if arg.is_required_set() { value() } else { format!("[{}]", value()) };
    }
    let short = arg.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let long = arg.get_long().map(|long| format!("--{long}")).unwrap_or_default();
    let taken = if arg.get_action().takes_values() { format!(" {}", value()) } else { String::new() };
    format!("{short}{long}{taken}")
}

/// The possible values, the default, and the environment variable of an argument.
fn describe_values(arg: &Arg) -> String {
    let mut out = String::new();
    let words: Vec<String> = if arg.get_action().takes_values() {
        let shown = arg.get_possible_values().into_iter().filter(|word| !word.is_hide_set());
        shown.map(|word| format!("`{}`", word.get_name())).collect()
    } else {
        Vec::new()
    };
    if !words.is_empty() {
        write!(out, "; one of {}", words.join(", ")).expect("a string can be written to");
    }
    let defaults = arg.get_default_values();
    if arg.get_action().takes_values() && !defaults.is_empty() {
        let defaults: Vec<String> =
            defaults.iter().map(|word| format!("`{}`", word.to_string_lossy())).collect();
        write!(out, "; by default {}", defaults.join(", ")).expect("a string can be written to");
    }
    if let Some(variable) = arg.get_env() {
        write!(out, "; environment variable `{}`", variable.to_string_lossy())
            .expect("a string can be written to");
    }
    out
}
