//! The commands, one public module each, what several of them share, and the entry point that turns their results into exit codes.

mod access;
pub mod apply;
mod approval;
mod askpass;
pub mod backup;
pub mod certs;
mod changed;
pub mod cli;
mod complete;
pub mod completions;
pub mod config;
mod confirmation;
mod control_planes;
mod created;
pub mod destroy;
mod discarding_store;
pub mod discover;
pub mod doctor;
mod environment;
pub mod events;
pub mod exclusive;
pub mod exec;
pub mod explain;
mod former_cluster;
pub mod graph;
mod hints;
pub mod hive;
mod host_key;
mod identity;
pub mod init;
pub mod iso;
mod known_clusters;
mod known_hosts;
pub mod kubeconfig;
pub mod lima;
pub mod logs;
pub mod man;
mod memory;
pub mod monitoring;
mod new_member;
mod nix_failure;
pub mod node;
pub mod objects;
pub mod operator;
mod owner;
pub mod plan;
mod procedure;
mod project;
pub mod pxe;
mod real_time;
pub mod recover;
pub mod rehearse;
pub mod report;
pub mod reset;
pub mod restore;
pub mod run;
mod scratch_flake;
pub mod secrets;
mod signal;
pub mod simulate;
mod site;
mod sources;
pub mod ssh;
pub mod state;
pub mod state_dir;
pub mod status;
pub mod suggest;
pub mod support;
mod systems;
mod together;
mod unconfigured;
mod unit;
pub mod update;
mod usage;
mod user_file;
pub mod validate;
mod vault;
pub mod version;
mod vm_records;
mod watch;
mod watcher;

use clap::Parser;
use serde_json::json;

use crate::commands::cli::Cli;
use crate::commands::cli::Command;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::global::Global;
use crate::output::Format;
use crate::output::Output;
use crate::output::clean;

/// The context of every command.
pub struct Cx<'a> {
    /// The global flags.
    pub global: &'a Global,
    /// The output streams.
    pub out: &'a Output,
}

/// Runs the command line of this process.
pub fn run() -> Exit {
    complete::answer();
    let cli = match Cli::try_parse_from(operator::words()) {
        Ok(cli) => cli,
        Err(error) => {
            return usage::misunderstood(error);
        }
    };
    let out =
        Output::new(cli.global.output, cli.global.detail(), cli.global.color).simulating(cli.global.simulate);
    let cx = Cx { global: &cli.global, out: &out };
    let exit = match check(&cli.global, &cli.command).and_then(|()| dispatch(&cx, &cli.command)) {
        Ok(exit) => exit,
        Err(error) => {
            report(&out, &error);
            error.kind.exit()
        }
    };
    match out.failure() {
        None => exit,
        Some(error) => {
            let error = CliError::new(ErrorKind::File, "could not write to stdout").because(error);
            report(&out, &error);
            if exit == Exit::Done { error.kind.exit() } else { exit }
        }
    }
}

fn dispatch(cx: &Cx<'_>, command: &Command) -> Result<Exit, CliError> {
    if !matches!(command, Command::OnNode(_)) {
        signal::end_programs_on_signal()?;
    }
    match command {
        Command::Init(args) => init::run(cx, args),
        Command::Validate(args) => validate::run(cx, args),
        Command::Doctor(args) => doctor::run(cx, args),
        Command::Config(args) => config::run(cx, args),
        Command::Plan(args) => plan::run(cx, args),
        Command::Apply(args) => apply::run(cx, args),
        Command::Rehearse(args) => rehearse::run(cx, args),
        Command::Simulate(args) => simulate::run(cx, args),
        Command::Run(args) => run::run(cx, args),
        Command::Status(args) => status::run(cx, args),
        Command::Events(args) => events::run(cx, args),
        Command::Monitoring(args) => monitoring::run(cx, args),
        Command::Report(args) => report::run(cx, args),
        Command::Graph(args) => graph::run(cx, args),
        Command::Explain(args) => explain::run(cx, args),
        Command::Node(args) => node::run(cx, args),
        Command::Pxe(args) => pxe::run(cx, args),
        Command::Discover(args) => discover::run(cx, args),
        Command::Lima(args) => lima::run(cx, args),
        Command::Iso(args) => iso::run(cx, args),
        Command::Hive(args) => hive::run(cx, args),
        Command::Exec(args) => exec::run(cx, args),
        Command::Ssh(args) => ssh::run(cx, args),
        Command::Logs(args) => logs::run(cx, args),
        Command::Kubeconfig(args) => kubeconfig::run(cx, args),
        Command::Objects(args) => objects::run(cx, args),
        Command::Operator(args) => operator::run(cx, args),
        Command::Secrets(args) => secrets::run(cx, args),
        Command::Backup(args) => backup::run(cx, args),
        Command::Restore(args) => restore::run(cx, args),
        Command::Recover(args) => recover::run(cx, args),
        Command::Certs(args) => certs::run(cx, args),
        Command::Reset(args) => reset::run(cx, args),
        Command::Destroy(args) => destroy::run(cx, args),
        Command::Update(args) => update::run(cx, args),
        Command::State(args) => state::run(cx, args),
        Command::Support(args) => support::run(cx, args),
        Command::Completions(args) => completions::run(cx, args),
        Command::Man(args) => man::run(cx, args),
        Command::Version(args) => version::run(cx, args),
        Command::OnNode(args) => nix8s_node::run(args).map(|()| Exit::Done).map_err(CliError::from_node),
    }
}

/// Refuses contradictory flags, wherever they are on the command line.
fn check(global: &Global, command: &Command) -> Result<(), CliError> {
    let alone = [
        ("--seed", global.seed.is_some()),
        ("--faults", global.faults.is_some()),
        ("--pace", global.pace.is_some()),
    ];
    let given = alone.iter().find(|(_, given)| *given);
    if let Command::Rehearse(_) = command {
        // A rehearsal is always simulated, even if it starts from the real state.
        if global.pace.is_some() {
            let message = "--pace has no effect on a rehearsal, whose time always jumps";
            return Err(CliError::new(ErrorKind::Usage, message));
        }
    } else if let Some((flag, _)) = given.filter(|_| !global.simulate) {
        let message = format!("{flag} needs --simulate");
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    if global.simulate && global.ask_sudo_password {
        let message = "--ask-sudo-password is for real machines: simulated ones have no sudo";
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    if global.quiet && global.verbose {
        return Err(CliError::new(ErrorKind::Usage, "-q and -v cannot be combined"));
    }
    Ok(())
}

/// The prefix of every error message.
fn beginning(out: &Output, kind: ErrorKind) -> String {
    out.paint_err.red(format_args!("error[{}]:", kind.code()))
}

/// Prints an error for people, and for programs.
fn report(out: &Output, error: &CliError) {
    let paint = out.paint_err;
    out.say(&format!("{} {}", beginning(out, error.kind), clean(&error.to_string())));
    for line in &error.reported {
        out.say(&format!("  {}", clean(line)));
    }
    for hint in &error.hints {
        out.say(&format!("{} {}", paint.green("hint:"), clean(hint)));
    }
    if out.format == Format::Json {
        tell(out, error);
    }
}

/// Prints an error for programs.
fn tell(out: &Output, error: &CliError) {
    out.json_line(&json!({
        "version": 1,
        "type": "error",
        "error": {
            "code": error.kind.code(),
            "kind": error.kind.exit().as_str(),
            "message": error.to_string(),
            "said": error.reported,
            "hints": error.hints,
            "problems": error.problems,
        },
    }));
}
