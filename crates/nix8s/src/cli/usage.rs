//! Errors of the command line: what is wrong, and what the user may have meant. Help and version are handled here too.

use clap::CommandFactory;
use clap::Parser;
use clap::error::ContextKind;
use clap::error::ContextValue;

use crate::cli::arguments::Cli;
use crate::cli::help;
use crate::cli::hints;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Colour;
use crate::output::Detail;
use crate::output::Format;
use crate::output::Output;
use crate::report::failure::format_error_prefix;
use crate::report::failure::print_error_json;

/// Explains why the command line of this process is invalid.
pub fn report_usage_error(error: clap::Error) -> Exit {
    let args: Vec<String> = std::env::args_os().map(|arg| arg.to_string_lossy().into_owned()).collect();
    explain_error(error, &args)
}

fn explain_error(mut error: clap::Error, args: &[String]) -> Exit {
    let mut invalid = read_context(&error, ContextKind::InvalidSubcommand)
        .or_else(|| read_context(&error, ContextKind::InvalidArg))
        .unwrap_or_default();
    let is_command = error.kind() == clap::error::ErrorKind::InvalidSubcommand;
    if is_command && invalid == "help" {
        // `nix8s help node` and `nix8s node help`.
        return print_help(args.iter().filter(|arg| *arg != "help").cloned().collect());
    }
    if !error.use_stderr() {
        // A failed write cannot be reported anywhere.
        let _ = match error.kind() {
            clap::error::ErrorKind::DisplayHelp => {
                help::group_commands().try_get_matches_from(args).err().unwrap_or(error).print()
            }
            _ => error.print(),
        };
        return Exit::Done;
    }
    let out = Output::new(Format::Text, Detail::Normal, Colour::Auto);
    // The words after an unknown command select nothing.
    let valid = args.iter().position(|arg| is_command && *arg == invalid).unwrap_or(args.len());
    let mut command = find_command(&args[..valid]);
    let mut hint = None;
    if let Some(word) = find_single_dash_flag(&error, args, &command) {
        error = make_unknown_flag_error(word, &command);
        if has_flag(&command, word) {
            hint = Some(format!("Long flags have two dashes: `-{word}`."));
        }
        invalid = format!("-{word}");
    }
    let hint = hint.or_else(|| {
        if is_command && command.get_bin_name().is_some_and(|name| name.contains(' ')) {
            let is_similar = error.get(ContextKind::SuggestedSubcommand).is_some();
            let group = format!("`{} ", command.get_bin_name().unwrap_or_default());
            let equivalent = hints::find_command_hint(&invalid).filter(|hint| hint.contains(&group));
            // `nix8s node restart` must not lead to `nix8s node reinstall`.
            let top = Cli::command();
            let moved =
                top.find_subcommand(&invalid).map(|it| format!("Did you mean `nix8s {}`?", it.get_name()));
            equivalent
                .map(str::to_owned)
                .or(moved)
                .or_else(|| (!is_similar).then(|| list_subcommands(&command)))
        } else if is_command {
            hints::find_command_hint(&invalid).map(str::to_owned)
        } else {
            hints::find_argument_hint(&invalid, command.get_name())
        }
    });
    // A typing error must not lead to a command or flag that deletes something.
    let near = read_context(&error, ContextKind::SuggestedArg);
    let is_harmful =
        near.is_some_and(|near| near == hints::HARMFUL_FLAG && differs_by_more_than_typo(&near, &invalid));
    if hint.is_some() || is_harmful {
        for kind in [ContextKind::SuggestedSubcommand, ContextKind::SuggestedArg, ContextKind::Suggested] {
            error.remove(kind);
        }
        // clap adds its suggestion to the usage line too.
        error.insert(ContextKind::Usage, ContextValue::StyledStr(command.render_usage()));
    }
    if let Some(ContextValue::Strings(near)) = error.get(ContextKind::SuggestedSubcommand) {
        let kept = near.iter().filter(|word| {
            !(hints::HARMFUL_COMMANDS.contains(&word.as_str()) && differs_by_more_than_typo(word, &invalid))
        });
        let kept: Vec<String> = kept.cloned().collect();
        error.remove(ContextKind::SuggestedSubcommand);
        if !kept.is_empty() {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(kept));
        }
    }
    let mut text = error.render().to_string();
    if error.kind() == clap::error::ErrorKind::MissingSubcommand {
        // Lists the subcommands with their descriptions, and not only their names.
        let shown =
            help::group_commands().try_get_matches_from(args.iter().map(String::as_str).chain(["--help"]));
        let first = text.lines().next().unwrap_or_default().to_owned();
        text = shown.err().map_or(text, |help| format!("{first}\n\n{}", help.render()));
    }
    out.print_message(text.replacen("error:", &format_error_prefix(&out, ErrorKind::Usage), 1).trim_end());
    if let Some(hint) = &hint {
        out.print_message(&format!("{} {hint}", out.paint_err.green("hint:")));
    }
    if asks_for_json(args) {
        let out = Output::new(Format::Json, Detail::Normal, Colour::Auto);
        let message = text.lines().next().unwrap_or_default().trim_start_matches("error: ");
        let error = CliError::new(ErrorKind::Usage, message);
        print_error_json(&out, &hint.into_iter().fold(error, CliError::hint));
    }
    ErrorKind::Usage.exit()
}

/// Formats the hint that lists the subcommands of a command.
fn list_subcommands(command: &clap::Command) -> String {
    let shown = command.get_subcommands().filter(|one| !one.is_hide_set() && one.get_name() != "help");
    let names: Vec<&str> = shown.map(clap::Command::get_name).collect();
    format!("`{}` has these commands: {}.", command.get_bin_name().unwrap_or_default(), names.join(", "))
}

fn read_context(error: &clap::Error, kind: ContextKind) -> Option<String> {
    match error.get(kind)? {
        ContextValue::String(text) => Some(text.clone()),
        _ => None,
    }
}

fn differs_by_more_than_typo(word: &str, typed: &str) -> bool {
    strsim::damerau_levenshtein(word, typed) > 1
}

/// The command that the arguments select, as far as they are valid.
fn find_command(args: &[String]) -> clap::Command {
    let mut all = Cli::command();
    all.build();
    let mut found = &all;
    for arg in args.iter().skip(1) {
        found = found.find_subcommand(arg).unwrap_or(found);
    }
    found.clone()
}

/// Whether a command has this long flag; the word may start with one dash.
fn has_flag(command: &clap::Command, word: &str) -> bool {
    let name = word.trim_start_matches('-').split('=').next();
    command.get_arguments().any(|argument| argument.get_long() == name)
}

/// Finds the long flag that caused the error because it has a single dash, as in Terraform. clap reads each letter of such a word
/// as a separate flag.
fn find_single_dash_flag<'a>(
    error: &clap::Error,
    args: &'a [String],
    command: &clap::Command,
) -> Option<&'a str> {
    let letters = |arg: &'a String| arg.strip_prefix('-').filter(|letters| !letters.starts_with('-'));
    let mut typed = args.iter().skip(1).take_while(|arg| *arg != "--").filter(|arg| letters(arg).is_some());
    let word = match error.kind() {
        clap::error::ErrorKind::UnknownArgument => {
            let letter = read_context(error, ContextKind::InvalidArg)?;
            let letter = letter.strip_prefix('-')?;
            typed.find(|arg| letters(arg).is_some_and(|letters| letters.contains(letter)))?
        }
        // `-out` is read as `-o ut`, but `-owide` is valid.
        clap::error::ErrorKind::InvalidValue => {
            let value = read_context(error, ContextKind::InvalidValue)?;
            let word = typed.find(|arg| arg.ends_with(&value))?;
            let is_known = has_flag(command, word)
                || hints::find_argument_hint(&format!("-{word}"), command.get_name()).is_some();
            Some(word).filter(|_| is_known)?
        }
        _ => return None,
    };
    let name = word.split('=').next().unwrap_or_default();
    let is_one =
        name.len() > 3 && name.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-' || byte == b'_');
    is_one.then_some(word.as_str())
}

/// clap's error for an unknown long flag.
fn make_unknown_flag_error(word: &str, command: &clap::Command) -> clap::Error {
    let mut error = clap::Error::new(clap::error::ErrorKind::UnknownArgument).with_cmd(command);
    let usage = command.clone().render_usage();
    error.insert(ContextKind::InvalidArg, ContextValue::String(word.to_owned()));
    error.insert(ContextKind::Usage, ContextValue::StyledStr(usage));
    error
}

/// Shows the help of a command.
fn print_help(mut args: Vec<String>) -> Exit {
    args.push("--help".to_owned());
    match Cli::try_parse_from(&args) {
        Ok(_) => Exit::Done,
        Err(error) => explain_error(error, &args),
    }
}

/// Whether an invalid command line asks for JSON.
fn asks_for_json(args: &[String]) -> bool {
    let apart =
        args.windows(2).any(|pair| matches!(pair[0].as_str(), "-o" | "--output") && pair[1] == "json");
    apart || args.iter().any(|arg| matches!(arg.as_str(), "-ojson" | "-o=json" | "--output=json"))
}
