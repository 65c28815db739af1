//! The entry point: parses the command line, runs the command, and turns the result into an exit code.

pub mod arguments;
mod debug_log;
mod help;
mod hints;
mod usage;

use std::ffi::OsString;
use std::path::Path;

use clap::CommandFactory;
use clap::FromArgMatches;
use clap_complete::CompleteEnv;

use crate::cli::arguments::Cli;
use crate::cli::arguments::Command;
use crate::commands;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::complete::COMPLETION_VARIABLE;
use crate::context::snapshot;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::global::Global;
use crate::json;
use crate::json::project::DoneOutput;
use crate::output::Format;
use crate::output::Output;
use crate::report::failure::print_error;
use crate::report::json::VERSION;

/// Runs the command line of this process.
pub fn run_command_line() -> Exit {
    answer_completion_request();
    let (cli, name) = match parse_arguments() {
        Ok(parsed) => parsed,
        Err(error) => {
            return usage::report_usage_error(error);
        }
    };
    let out = Output::new(cli.global.output, cli.global.detail(), cli.global.color)
        .with_simulate(cli.global.simulate);
    let run = |()| {
        cli.global.debug_log.as_deref().map_or(Ok(()), debug_log::start_logging)?;
        let project = snapshot::inherit_project()?.into();
        run_command(&Cx { global: &cli.global, out: &out, project }, &cli.command, &name)
    };
    let exit = match check_flags(&cli.global, &cli.command).and_then(run) {
        Ok(exit) => exit,
        Err(error) => {
            print_error(&out, &error);
            error.kind.exit()
        }
    };
    match out.take_write_error() {
        None => exit,
        Some(error) => {
            let error = CliError::new(ErrorKind::File, "could not write to stdout").because(error);
            print_error(&out, &error);
            if exit == Exit::Done { error.kind.exit() } else { exit }
        }
    }
}

/// Parses the command line. Also returns the words that name the command, such as `node list`.
fn parse_arguments() -> Result<(Cli, String), clap::Error> {
    let matches = Cli::command().try_get_matches_from(read_arguments())?;
    let words = std::iter::successors(matches.subcommand(), |(_, below)| below.subcommand());
    let name = words.map(|(word, _)| word).collect::<Vec<_>>().join(" ");
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut Cli::command()))?;
    Ok((cli, name))
}

/// Runs a command so that, with `-o json`, it prints a document or is refused.
fn run_command(cx: &Cx<'_>, command: &Command, name: &str) -> Result<Exit, CliError> {
    if cx.out.format == Format::Json && json::refuses_json(name) {
        let message = format!("`{name}` prints a log or the output of another program, which is not JSON");
        return Err(CliError::new(ErrorKind::Usage, message).hint("Remove `-o json`."));
    }
    if json::may_print_done(name) {
        cx.out.keep_text();
    }
    let exit = dispatch_command(cx, command)?;
    if let Some(text) = cx.out.take_kept_text().filter(|_| exit == Exit::Done) {
        cx.out.print_json(&DoneOutput { version: VERSION, command: name, text: &text });
    }
    Ok(exit)
}

fn dispatch_command(cx: &Cx<'_>, command: &Command) -> Result<Exit, CliError> {
    if !matches!(command, Command::OnNode(_)) {
        signal::start_receiving()?;
    }
    match command {
        Command::Init(args) => commands::init::run(cx, args),
        Command::Validate(args) => commands::validate::run(cx, args),
        Command::Doctor(args) => commands::doctor::run(cx, args),
        Command::Config(args) => commands::config::run(cx, args),
        Command::Plan(args) => commands::plan::run(cx, args),
        Command::Apply(args) => commands::apply::run(cx, args),
        Command::Rehearse(args) => commands::rehearse::run(cx, args),
        Command::Simulate(args) => commands::simulate::run(cx, args),
        Command::Run(args) => commands::run::run(cx, args),
        Command::Status(args) => commands::status::run(cx, args),
        Command::Events(args) => commands::events::run(cx, args),
        Command::Monitoring(args) => commands::monitoring::run(cx, args),
        Command::Report(args) => commands::report::run(cx, args),
        Command::Graph(args) => commands::graph::run(cx, args),
        Command::Explain(args) => commands::explain::run(cx, args),
        Command::Node(args) => commands::node::run(cx, args),
        Command::Reboot(args) => commands::reboot::run(cx, args),
        Command::Rollback(args) => commands::rollback::run(cx, args),
        Command::Shutdown(args) => commands::shutdown::shut_down(cx, args),
        Command::Start(args) => commands::shutdown::start(cx, args),
        Command::Pxe(args) => commands::pxe::run(cx, args),
        Command::Discover(args) => commands::discover::run(cx, args),
        Command::Lima(args) => commands::lima::run(cx, args),
        Command::Iso(args) => commands::iso::run(cx, args),
        Command::Hive(args) => commands::hive::run(cx, args),
        Command::Exec(args) => commands::exec::run(cx, args),
        Command::Ssh(args) => commands::ssh::run(cx, args),
        Command::Logs(args) => commands::logs::run(cx, args),
        Command::Kubeconfig(args) => commands::kubeconfig::run(cx, args),
        Command::Objects(args) => commands::objects::run(cx, args),
        Command::Operator(args) => commands::operator::run(cx, args),
        Command::Secrets(args) => commands::secrets::run(cx, args),
        Command::Backup(args) => commands::backup::run(cx, args),
        Command::Restore(args) => commands::restore::run(cx, args),
        Command::Recover(args) => commands::recover::run(cx, args),
        Command::Certs(args) => commands::certs::run(cx, args),
        Command::Images(args) => commands::images::run(cx, args),
        Command::Bundle(args) => commands::bundle::run(cx, args),
        Command::Reset(args) => commands::reset::run(cx, args),
        Command::Destroy(args) => commands::destroy::run(cx, args),
        Command::Update(args) => commands::update::run(cx, args),
        Command::State(args) => commands::state::run(cx, args),
        Command::Support(args) => commands::support::run(cx, args),
        Command::Completions(args) => commands::completions::run(cx, args),
        Command::Man(args) => commands::man::run(cx, args, Cli::command()),
        Command::Version(args) => commands::version::run(cx, args),
        Command::OnNode(args) => nix8s_node::run(args).map(|()| Exit::Done).map_err(CliError::from_node),
    }
}

/// Refuses contradictory flags, wherever they are on the command line.
fn check_flags(global: &Global, command: &Command) -> Result<(), CliError> {
    let alone = [
        ("--seed", global.seed.is_some()),
        ("--faults", global.faults.is_some()),
        ("--pace", global.pace.is_some()),
    ];
    let given = alone.iter().find(|(_, given)| *given);
    if let Command::Rehearse(_) = command {
        // A rehearsal is always simulated, even if it starts from the real state.
        if global.pace.is_some() {
            let message = "--pace has no effect on a rehearsal, which always runs at full speed";
            return Err(CliError::new(ErrorKind::Usage, message));
        }
    } else if let Some((flag, _)) = given.filter(|_| !global.simulate) {
        let message = format!("{flag} needs --simulate");
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    if global.simulate && global.ask_sudo_password {
        let message = "--ask-sudo-password cannot be combined with --simulate";
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    if global.quiet && global.verbose {
        return Err(CliError::new(ErrorKind::Usage, "-q and -v cannot be combined"));
    }
    Ok(())
}

/// The arguments of this process. When the program is called as the plugin `kubectl-nix8s`, it runs `nix8s operator`.
fn read_arguments() -> Vec<OsString> {
    let mut words: Vec<OsString> = std::env::args_os().collect();
    let name = words.first().map(Path::new).and_then(Path::file_name);
    if name.is_some_and(|name| name == "kubectl-nix8s") {
        words.insert(1, "operator".into());
    }
    words
}

/// If a shell asks for completions, prints them and ends the process.
fn answer_completion_request() {
    CompleteEnv::with_factory(Cli::command).var(COMPLETION_VARIABLE).complete();
}
