//! `nix8s secrets edit`: opens the user's editor, in a directory that no other user can read.

use nix8s_core::secret::document;
use nix8s_core::secret::list_wanted;

use super::ClusterArgument;
use crate::context::Cx;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::secrets::editor::edit_secrets;
use crate::output::Detail;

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
    of: ClusterArgument,
}

/// Lets the user edit the secrets.
pub fn run(cx: &Cx<'_>, args: &EditArgs) -> Result<Exit, CliError> {
    let EditArgs { of } = args;
    let (cluster, vault) = of.open_vault(cx)?;
    if vault.is_read_only() {
        return Err(vault.explain_read_only());
    }
    let lock = vault.lock()?;
    let held = vault.read()?;
    if held.form.is_none() {
        let message = format!("there is no {} yet", vault.shown);
        return Err(CliError::new(ErrorKind::Secrets, message)
            .hint("To create the file, run `nix8s secrets generate`."));
    }
    let before = document::render_secrets(&cluster.name, &held.kept);
    let needed =
        list_wanted(&cluster).into_iter().filter(|secret| held.kept.values.contains_key(secret)).collect();
    let edited = edit_secrets(cx, &cluster.name, &vault, &before, &needed)?;
    let is_changed = edited.as_ref().is_some_and(|kept| *kept != held.kept);
    let next =
        if edited.as_ref().is_some_and(|kept| kept.values == held.kept.values && kept.user != held.kept.user)
        {
            "apply"
        } else {
            "secrets deliver"
        };
    if let Some(mut kept) = edited.filter(|_| is_changed) {
        kept.mark_edited_values(&held.kept, vault::read_clock());
        vault.write(&kept, &lock)?;
    }
    if cx.out.detail != Detail::Quiet {
        cx.out.print_message(&if is_changed {
            format!(
                "{} is saved and encrypted. To deliver changed secrets to machines: `nix8s {next}`.",
                vault.shown
            )
        } else {
            format!("Nothing has changed in {}.", vault.shown)
        });
    }
    Ok(Exit::Done)
}
