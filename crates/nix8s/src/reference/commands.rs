//! docs/reference/commands.md: every command and flag, from the same definitions as `--help` and `man`.

use std::fmt::Write;

use clap::Arg;
use clap::Command;
use clap::CommandFactory;

use super::escape_table_cell;
use crate::cli::arguments::Cli;

pub fn render_page() -> String {
    let mut command = Cli::command();
    command.build();
    let mut out = String::from(
        "# Commands\n\nThis page is generated from the code. `nix8s COMMAND --help` and `nix8s man` show the same text \
         offline.\n\n## Global options\n\nEvery command accepts these options.\n\n",
    );
    let everywhere: Vec<&Arg> = command.get_arguments().filter(|arg| arg.is_global_set()).collect();
    write_argument_table(&mut out, &everywhere);
    out.push_str(concat!("\n", include_str!("exit_codes.txt")));
    for below in command.get_subcommands().filter(|below| !below.is_hide_set()) {
        write_command(&mut out, below, "nix8s");
    }
    out
}

fn write_command(out: &mut String, command: &Command, above: &str) {
    let name = format!("{above} {}", command.get_name());
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    write!(out, "\n## {name}\n\n{about}.\n").expect("a string can be written to");
    if command.has_subcommands() {
        for below in command.get_subcommands().filter(|below| !below.is_hide_set()) {
            write_command(out, below, &name);
        }
        return;
    }
    let own: Vec<&Arg> = command
        .get_arguments()
        .filter(|arg| {
            !arg.is_global_set()
                && !arg.is_hide_set()
                && !["help", "version"].contains(&arg.get_id().as_str())
        })
        .collect();
    if !own.is_empty() {
        out.push('\n');
        write_argument_table(out, &own);
    }
    if let Some(help) = command.get_after_help() {
        write!(out, "\n```text\n{}\n```\n", help.to_string().trim_end()).expect("a string can be written to");
    }
}

fn write_argument_table(out: &mut String, args: &[&Arg]) {
    out.push_str("| argument | description |\n|---|---|\n");
    for arg in args {
        let what = escape_table_cell(&arg.get_help().map(ToString::to_string).unwrap_or_default());
        writeln!(out, "| `{}` | {what}{} |", escape_table_cell(&format_argument(arg)), describe_values(arg))
            .expect("a string can be written to");
    }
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
