//! Access to machines for commands that log in to them: how OpenSSH reaches them, and what went wrong.

use std::io;
use std::time::Duration;

use nix8s_core::model::Machine;
use nix8s_core::model::Ssh;
use nix8s_core::model::Sudo;
use nix8s_core::tool::Command;
use nix8s_core::tool::Connection;
use nix8s_core::tool::SHORT_TIMEOUT;
use nix8s_core::tool::ssh::Prompting;
use nix8s_core::tool::ssh::known_hosts;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::Machines;
use nix8s_engine::real::SshOptions;
use nix8s_engine::real::trace;
use nix8s_engine::state::dir::StateKind;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::environment;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Format;

/// Refuses `--simulate` for a command that works only with real machines.
pub fn refuse_simulated(cx: &Cx<'_>, command: &str) -> Result<(), CliError> {
    if cx.global.simulate {
        let message = format!("`{command}` works only with real machines");
        let error = CliError::new(ErrorKind::Usage, message);
        let is_about_one = ["exec", "ssh", "logs", "node hardware"].contains(&command);
        return Err(if is_about_one {
            error.hint("`nix8s node show NODE --simulate` shows a simulated machine.")
        } else {
            error.hint("Remove --simulate to work on the real cluster.")
        });
    }
    Ok(())
}

/// Refuses `-o json` for a command that prints a machine's own output.
pub fn refuse_json(cx: &Cx<'_>, command: &str) -> Result<(), CliError> {
    if cx.out.format == Format::Json {
        let message = format!("`{command}` prints the machine's raw output, which is not JSON");
        return Err(CliError::new(ErrorKind::Usage, message).hint("Remove `-o json`."));
    }
    Ok(())
}

/// A command on a machine as the SSH user, who may not be root.
pub fn build_user_command(machine: &Machine, argv: &[String], timeout: Duration) -> Command {
    let ssh = Ssh { sudo: Sudo::None, ..machine.ssh.clone() };
    Command::on_machine(&Machine { ssh, ..machine.clone() }, argv, timeout)
}

/// The user's command as a program and its arguments. A single argument is a line for a shell, as with ssh(1).
pub fn build_argv(command: &[String]) -> Vec<String> {
    match command {
        [line] => vec!["sh".to_owned(), "-c".to_owned(), line.clone()],
        _ => command.to_vec(),
    }
}

/// The `ssh` command line for a user at a terminal, up to and including the host.
///
/// nix8s opens a connection first, which `ssh` then shares. So `ssh` logs in as `apply` does, including with the deploy key, which
/// is not in any file. If the machine does not accept that key, `ssh` prompts the user.
pub fn prepare_ssh_argv(cx: &Cx<'_>, found: &project::ConfiguredMachine) -> Result<Vec<String>, CliError> {
    let project::ConfiguredMachine { cluster, machine } = found;
    let Some(host) = &machine.ssh.host else {
        let message = format!("the address of {} is not known: `ip` is auto", machine.name);
        return Err(CliError::new(ErrorKind::NotKnownYet, message)
            .hint("Set `ssh.host` until the address is discovered."));
    };
    let machines = environment::connect_machines(cx, cluster)?;
    let outcome =
        real_time::block_on(machines.run(&build_user_command(machine, &["true".to_owned()], SHORT_TIMEOUT)))?;
    if let Err(ExecError::WrongKey { fingerprint }) = &outcome {
        let message = format!("the SSH host key of {} has changed to {fingerprint}", machine.name);
        return Err(CliError::new(ErrorKind::HostKey, message).hint(known_hosts::format_changed_key_hint(
            &machine.name,
            host,
            fingerprint,
        )));
    }
    if let Err(error @ (ExecError::Refused | ExecError::TimedOut | ExecError::NoAddress)) = outcome {
        let message = format!("could not reach {}: {}", machine.name, error.describe_with_advice());
        return Err(CliError::new(ErrorKind::MachineFailed, message));
    }
    let state = state_dir::find_state_base(cx.global)?.join(StateKind::Real.directory_name(&cluster.name));
    let ways = SshOptions::new(state.clone());
    let line = ways.build_argv(&machine.name, &machine.ssh, host, Prompting::Person, Connection::Shared);
    line.map_err(|error| {
        let message = format!("could not write the host keys in {}", state.display());
        CliError::new(ErrorKind::File, message).because(error)
    })
}

/// Replaces this process with another program, which takes over the terminal.
pub fn become_program(argv: &[String]) -> CliError {
    use std::os::unix::process::CommandExt;
    let (program, arguments) = argv.split_first().expect("there is a program");
    let mut command = std::process::Command::new(program);
    let traced = trace::TracedProgram::begin(command.args(arguments));
    let error = command.exec();
    traced.record_end(Err(&error));
    let missing = error.kind() == io::ErrorKind::NotFound;
    let kind = if missing { ErrorKind::NoProgram } else { ErrorKind::ProgramFailed };
    let wrong = CliError::new(kind, format!("could not start {program}")).because(error);
    if missing && program != "sudo" {
        wrong.hint("Install the OpenSSH client (Debian: openssh-client).")
    } else {
        wrong
    }
}

/// Runs a command that must succeed; returns its standard output and standard error.
pub async fn run_for_output(machines: &Machines, command: &Command) -> Result<(String, String), String> {
    match tokio::time::timeout(command.timeout, machines.run(command)).await {
        Ok(Ok(output)) if output.status == 0 => Ok((output.stdout, output.stderr)),
        Ok(Ok(output)) => Err(format!("exit code {}: {}", output.status, output.stderr.trim())),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("no answer".to_owned()),
    }
}
