//! The password for sudo on machines: requested once, at the terminal or from the program that sudo(8) would use too.

use std::fs::File;
use std::io;
use std::io::Read;
use std::io::Write;
use std::process::Command;
use std::process::Stdio;
use std::sync::OnceLock;

use nix8s_core::value::redacted::Redacted;
use nix8s_engine::real::trace;
use rustix::termios;
use rustix::termios::LocalModes;
use rustix::termios::OptionalActions;
use rustix::termios::Termios;

use crate::error::CliError;
use crate::error::ErrorKind;
use crate::global::Global;

/// The prompt for the sudo password.
const PROMPT: &str = "sudo password for the machines: ";

/// The entered password, kept for the lifetime of this process.
static SUDO_PASSWORD: OnceLock<Redacted> = OnceLock::new();

/// Asks for the password, if the flags require it and it is not known yet.
pub fn ask_sudo_password(global: &Global) -> Result<(), CliError> {
    if !global.ask_sudo_password || SUDO_PASSWORD.get().is_some() {
        return Ok(());
    }
    let program = std::env::var_os("SUDO_ASKPASS").filter(|program| !program.is_empty());
    let answer = match program {
        Some(program) => ask_program(Command::new(program)),
        None => ask_at_terminal(PROMPT),
    };
    let answer = answer.map_err(|error| {
        CliError::new(ErrorKind::Computer, "could not ask for the sudo password")
            .because(error)
            .hint("Without a terminal, set $SUDO_ASKPASS to a program that prints the password.")
    })?;
    SUDO_PASSWORD.get_or_init(|| answer);
    Ok(())
}

/// The password, if it was entered.
pub fn get_sudo_password() -> Option<Redacted> {
    SUDO_PASSWORD.get().cloned()
}

fn ask_program(mut program: Command) -> io::Result<Redacted> {
    let output = trace::collect_output(program.arg(PROMPT).stdin(Stdio::null()).stderr(Stdio::inherit()))?;
    if !output.status.success() {
        return Err(io::Error::other("the program in $SUDO_ASKPASS failed"));
    }
    take_first_line(
        String::from_utf8(output.stdout)
            .map_err(|_| io::Error::other("the output of $SUDO_ASKPASS is not UTF-8"))?,
    )
}

/// The first line, without its newline. The text is not copied, so that all of it is overwritten when it is freed.
fn take_first_line(mut text: String) -> io::Result<Redacted> {
    text.truncate(text.find(['\r', '\n']).unwrap_or(text.len()));
    if text.is_empty() {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "no password was entered"));
    }
    Ok(text.into())
}

/// A terminal whose echo is switched off. Dropping this value restores the terminal's settings.
struct EchoGuard<'t> {
    terminal: &'t File,
    before: Termios,
}

impl Drop for EchoGuard<'_> {
    fn drop(&mut self) {
        let _ = termios::tcsetattr(self.terminal, OptionalActions::Flush, &self.before);
    }
}

/// Reads one line from the terminal without showing it.
pub fn ask_at_terminal(prompt: &str) -> io::Result<Redacted> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    let before = termios::tcgetattr(&terminal)?;
    let mut silent = before.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    termios::tcsetattr(&terminal, OptionalActions::Flush, &silent)?;
    let silent = EchoGuard { terminal: &terminal, before };
    (&terminal).write_all(prompt.as_bytes())?;
    let answer = read_unbuffered_line(&terminal);
    drop(silent);
    terminal.write_all(b"\n")?;
    take_first_line(answer?)
}

/// Reads a line byte by byte, so that no I/O buffer keeps a copy of the password.
fn read_unbuffered_line(mut terminal: &File) -> io::Result<String> {
    /// Longer than any password.
    const BYTES_MAX: usize = 4096;
    let mut bytes = Vec::with_capacity(BYTES_MAX);
    let mut one = [0];
    while bytes.len() < BYTES_MAX && terminal.read(&mut one)? == 1 && one != *b"\n" {
        bytes.push(one[0]);
    }
    String::from_utf8(bytes).map_err(|_| io::Error::other("the password is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_is_the_password() {
        let read = |text: &str| take_first_line(text.to_owned()).map(|text| text.expose().to_owned());
        assert_eq!(read("a b\r\nc\n").unwrap(), "a b");
        assert_eq!(read("a").unwrap(), "a");
        assert!(read("\n").is_err() && read("").is_err());
    }
}
