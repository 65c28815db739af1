//! Opens secrets in the user's editor, in a directory that no other user can read.

use std::collections::BTreeSet;
use std::io;
use std::io::IsTerminal;
use std::path::Path;
use std::process::Child;
use std::process::ExitStatus;
use std::sync::mpsc;

use nix8s_core::model::ClusterName;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::delivery::File;
use nix8s_core::secret::document;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::real::private;
use nix8s_engine::real::private::PrivateDir;
use nix8s_engine::real::trace;
use rustix::process::Pid;
use rustix::process::Signal;
use rustix::process::kill_process;
use signal_hook::consts::SIGCHLD;
use signal_hook::consts::SIGHUP;
use signal_hook::consts::SIGINT;
use signal_hook::consts::SIGQUIT;
use signal_hook::consts::SIGTERM;

use crate::computer::signal;
use crate::context::Cx;
use crate::context::vault::Vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::report::words::format_sentence_list;

/// Opens the secrets in an editor, and returns the validated result; `None` if the user changed nothing. The result must still
/// contain the `needed` secrets.
pub fn edit_secrets(
    cx: &Cx<'_>,
    cluster: &ClusterName,
    vault: &Vault,
    before: &Redacted,
    needed: &BTreeSet<Secret>,
) -> Result<Option<ClusterSecrets>, CliError> {
    let failed = |error: io::Error| {
        CliError::new(ErrorKind::ProgramFailed, "could not open the secrets in an editor").because(error)
    };
    // An earlier edit that was killed may have left its file behind.
    private::remove_abandoned_directories();
    let private = PrivateDir::new().map_err(failed)?;
    let path = private.path().join("secrets.yaml");
    private::write_new_file(&path, &File::private(before.clone())).map_err(failed)?;
    // From here on, a signal must not end this process before the directory is removed.
    let (tell, signals) = mpsc::channel();
    signal::listen_for(&[SIGCHLD, SIGINT, SIGQUIT, SIGTERM, SIGHUP], move |signal| {
        let _ = tell.send(signal);
    })?;
    loop {
        match run_editor(&path, &signals).map_err(failed)? {
            None => return Err(CliError::new(ErrorKind::Interrupted, "interrupted; nothing was changed")),
            Some(status) if !status.success() => {
                let message = format!("the editor failed with {status}; nothing was changed");
                return Err(CliError::new(ErrorKind::ProgramFailed, message));
            }
            Some(_) => {}
        }
        let text = Redacted::new(std::fs::read_to_string(&path).map_err(failed)?);
        if text == *before {
            return Ok(None);
        }
        let read =
            document::parse_secrets(cluster, &text).map_err(|wrong| vault.explain_invalid_content(&wrong));
        let wrong = match read
            .and_then(|kept| vault.derive_public_keys(&kept).map(|_| kept))
            .and_then(|kept| ensure_needed_secrets_exist(kept, needed))
        {
            Ok(kept) => return Ok(Some(kept)),
            Err(wrong) => wrong,
        };
        if !ask_to_reopen(cx, &wrong).map_err(failed)? {
            return Err(wrong.hint("Nothing was changed."));
        }
    }
}

/// Returns the edited secrets, or fails if a secret that machines need was deleted.
fn ensure_needed_secrets_exist(
    kept: ClusterSecrets,
    needed: &BTreeSet<Secret>,
) -> Result<ClusterSecrets, CliError> {
    let gone: Vec<String> =
        needed.iter().filter(|secret| !kept.values.contains_key(secret)).map(ToString::to_string).collect();
    if gone.is_empty() {
        return Ok(kept);
    }
    let message = format!("machines need {}, which is no longer in the file", format_sentence_list(&gone));
    let hint = "Keep that secret in the file. `nix8s secrets rotate --only NAME` replaces a secret.";
    Err(CliError::new(ErrorKind::Configuration, message).hint(hint))
}

/// Asks whether to open the editor again, if there is a user to ask.
fn ask_to_reopen(cx: &Cx<'_>, wrong: &CliError) -> io::Result<bool> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    cx.out.print_message(&wrong.to_string());
    wrong.output.iter().for_each(|line| cx.out.print_message(&format!("  {line}")));
    cx.out.print_prompt("Reopen the editor? Otherwise your changes are lost. [Y/n] ");
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer)?;
    Ok(read > 0 && !answer.trim().eq_ignore_ascii_case("n"))
}

/// Runs the editor until it exits. Returns `None` if nix8s received SIGTERM or SIGHUP meanwhile.
fn run_editor(path: &Path, signals: &mpsc::Receiver<i32>) -> io::Result<Option<ExitStatus>> {
    let from = |name: &str| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
    let editor = from("VISUAL").or_else(|| from("EDITOR")).unwrap_or_else(|| "vi".to_owned());
    // The variable may contain a command with arguments, so a shell runs it; the path is added as the last argument.
    let mut shell = std::process::Command::new("sh");
    shell.arg("-c").arg(format!("exec {editor} \"$1\"")).arg("sh").arg(path);
    let traced = trace::TracedProgram::begin(&shell);
    let mut child = shell.spawn()?;
    let mut asked = 0;
    loop {
        if let Some(status) = child.try_wait()? {
            traced.record_end(Ok(status));
            return Ok((asked == 0).then_some(status));
        }
        // SIGINT is ignored here, because Ctrl-C also reaches the editor, which handles the signal.
        let is_end = |signal: &i32| *signal == SIGTERM || *signal == SIGHUP;
        let before = asked;
        asked += signals.recv().into_iter().filter(is_end).count();
        match asked {
            0 => {}
            // SIGTERM comes first, so that the editor can restore the terminal and remove its own copies of the file.
            1 if before == 0 => terminate_editor(&child)?,
            1 => {}
            _ => child.kill()?,
        }
    }
}

fn terminate_editor(child: &Child) -> io::Result<()> {
    let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw).expect("a process has an id");
    Ok(kill_process(pid, Signal::TERM)?)
}
