//! `nix8s secrets edit`: opens the user's editor, in a directory that no other user can read.

use std::collections::BTreeSet;
use std::io;
use std::io::IsTerminal;
use std::path::Path;
use std::process::Child;
use std::process::ExitStatus;

use nix8s_core::model::ClusterName;
use nix8s_core::redacted::Redacted;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::delivery::File;
use nix8s_core::secret::document;
use nix8s_core::secret::wanted;
use nix8s_engine::real::private;
use nix8s_engine::real::private::Private;
use rustix::process::Pid;
use rustix::process::Signal;
use rustix::process::kill_process;
use signal_hook::consts::SIGCHLD;
use signal_hook::consts::SIGHUP;
use signal_hook::consts::SIGINT;
use signal_hook::consts::SIGQUIT;
use signal_hook::consts::SIGTERM;
use signal_hook::iterator::Signals;

use super::Of;
use super::names;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::vault;
use crate::context::vault::Vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Detail;
use crate::report::words::sentence_list;

const EXAMPLES: &str = "\
Example:
  EDITOR=nano nix8s secrets edit prod

The editor opens a file in a private directory, which is always removed afterwards. Your editor may keep copies elsewhere \
(swap and undo files). The file is checked before it is encrypted.";

/// Edit the secrets with $VISUAL or $EDITOR
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct EditArgs {
    #[command(flatten)]
    of: Of,
}

/// Lets the user edit the secrets.
pub fn run(cx: &Cx<'_>, args: &EditArgs) -> Result<Exit, CliError> {
    let EditArgs { of } = args;
    let (cluster, vault) = of.open(cx)?;
    if vault.is_read_only() {
        return Err(vault.explain_read_only());
    }
    let lock = vault.lock()?;
    let held = vault.read()?;
    if held.form.is_none() {
        let message = format!("there is no {} yet", vault.shown);
        return Err(CliError::new(ErrorKind::Secrets, message).hint("`nix8s secrets generate` creates it."));
    }
    let before = document::write(&cluster.name, &held.kept);
    let needed =
        wanted(&cluster).into_iter().filter(|secret| held.kept.values.contains_key(secret)).collect();
    let edited = edit(cx, &cluster.name, &vault, &before, &needed)?;
    let is_changed = edited.as_ref().is_some_and(|kept| *kept != held.kept);
    if let Some(mut kept) = edited.filter(|_| is_changed) {
        kept.edited(&held.kept, vault::read_clock());
        vault.write(&kept, &lock)?;
    }
    if cx.out.detail != Detail::Quiet {
        cx.out.say(&if is_changed {
            format!(
                "{} is saved and encrypted. To deliver changed secrets to machines: `nix8s secrets deliver`.",
                vault.shown
            )
        } else {
            format!("Nothing has changed in {}.", vault.shown)
        });
    }
    Ok(Exit::Done)
}

/// The edited secrets, checked; `None` if the user changed nothing. They must still have those that are `needed`.
fn edit(
    cx: &Cx<'_>,
    cluster: &ClusterName,
    vault: &Vault,
    before: &Redacted,
    needed: &BTreeSet<Secret>,
) -> Result<Option<ClusterSecrets>, CliError> {
    let failed = |error: io::Error| {
        CliError::new(ErrorKind::ProgramFailed, "could not open the secrets in an editor").because(error)
    };
    // An editor that was killed has left its file.
    private::sweep();
    let private = Private::new().map_err(failed)?;
    let path = private.path().join("secrets.yaml");
    private::write(&path, &File::private(before.clone())).map_err(failed)?;
    // From here on, a signal must not end this process before the directory is removed.
    let mut signals = signal::catch_signals(&[SIGCHLD, SIGINT, SIGQUIT, SIGTERM, SIGHUP]).map_err(failed)?;
    loop {
        match open(&path, &mut signals).map_err(failed)? {
            None => return Err(CliError::new(ErrorKind::Interrupted, "interrupted; nothing was changed")),
            Some(status) if !status.success() => {
                let message = format!("the editor ended with {status}; nothing was changed");
                return Err(CliError::new(ErrorKind::ProgramFailed, message));
            }
            Some(_) => {}
        }
        let text = Redacted::new(std::fs::read_to_string(&path).map_err(failed)?);
        if text == *before {
            return Ok(None);
        }
        let read = document::read(cluster, &text).map_err(|wrong| vault.explain_invalid_content(&wrong));
        let wrong = match read
            .and_then(|kept| vault.derive_public_keys(&kept).map(|_| kept))
            .and_then(|kept| whole(kept, needed))
        {
            Ok(kept) => return Ok(Some(kept)),
            Err(wrong) => wrong,
        };
        if !again(cx, &wrong).map_err(failed)? {
            return Err(wrong.hint("Nothing was changed."));
        }
    }
}

/// The edited secrets, unless one is gone that machines need.
fn whole(kept: ClusterSecrets, needed: &BTreeSet<Secret>) -> Result<ClusterSecrets, CliError> {
    let gone: BTreeSet<Secret> =
        needed.iter().filter(|secret| !kept.values.contains_key(secret)).cloned().collect();
    if gone.is_empty() {
        return Ok(kept);
    }
    let message = format!("machines need {}, which is no longer in the file", sentence_list(&names(&gone)));
    let hint = "Keep it. `nix8s secrets rotate --only NAME` replaces a secret.";
    Err(CliError::new(ErrorKind::Configuration, message).hint(hint))
}

/// Asks whether to open the editor again, if there is a user to ask.
fn again(cx: &Cx<'_>, wrong: &CliError) -> io::Result<bool> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    cx.out.say(&wrong.to_string());
    wrong.reported.iter().for_each(|line| cx.out.say(&format!("  {line}")));
    cx.out.ask("Open it again? Otherwise your changes are lost. [Y/n] ");
    let mut answer = String::new();
    let read = io::stdin().read_line(&mut answer)?;
    Ok(read > 0 && !answer.trim().eq_ignore_ascii_case("n"))
}

/// Runs the editor to its end; `None` if nix8s was asked to end, and the editor has ended.
fn open(path: &Path, signals: &mut Signals) -> io::Result<Option<ExitStatus>> {
    let from = |name: &str| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
    let editor = from("VISUAL").or_else(|| from("EDITOR")).unwrap_or_else(|| "vi".to_owned());
    // The variable may contain a command with arguments, so a shell runs it; the path is added as the last argument.
    let mut child = std::process::Command::new("sh")
        .arg("-c")
        .arg(format!("exec {editor} \"$1\""))
        .arg("sh")
        .arg(path)
        .spawn()?;
    let mut asked = 0;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok((asked == 0).then_some(status));
        }
        // Ctrl-C reaches the editor too, which handles it itself.
        let is_end = |signal: &i32| *signal == SIGTERM || *signal == SIGHUP;
        let before = asked;
        asked += signals.wait().filter(is_end).count();
        match asked {
            0 => {}
            // The editor may restore the terminal and remove its own copies.
            1 if before == 0 => end(&child)?,
            1 => {}
            _ => child.kill()?,
        }
    }
}

fn end(child: &Child) -> io::Result<()> {
    let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw).expect("a process has an id");
    Ok(kill_process(pid, Signal::TERM)?)
}
