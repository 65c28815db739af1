//! `nix8s secrets generate`: generates missing secrets.

use std::collections::BTreeSet;
use std::io::Read;

use nix8s_core::secret::Secret;

use super::ClusterArgument;
use super::list_secret_names;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::secrets::SecretsGenerateOutput;
use crate::operations::secrets::generate::GeneratedSecrets;
use crate::operations::secrets::generate::Scope;
use crate::operations::secrets::generate::generate_secrets;
use crate::output::Detail;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::words::format_sentence_list;

const EXAMPLES: &str = "\
Example:
  nix8s secrets generate prod        existing secrets are not changed

The command also re-encrypts the secrets file if the recipients or `secrets.provider` have changed.

If the secrets of a running cluster are permanently lost, generate new secrets with `--lost`. Then copy the old server token from \
/var/lib/nix8s/secrets/token on a machine into `nix8s secrets edit`, and run `nix8s secrets deliver`. These steps need your own SSH access \
to the machines.";

/// The most bytes that are read from stdin. No list of names reaches this limit.
const NAMES_MAX: u64 = 64 << 20;

/// Generate missing secrets, without changing existing secrets
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct GenerateArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// Generate only the secrets that are named on stdin, in the format of `check -o json`
    #[arg(long)]
    names_on_stdin: bool,
    /// Generate new secrets even though the machines still use the lost secrets
    #[arg(long, conflicts_with = "names_on_stdin")]
    lost: bool,
}

/// Generates the missing secrets.
pub fn run(cx: &Cx<'_>, args: &GenerateArgs) -> Result<Exit, CliError> {
    let GenerateArgs { of, names_on_stdin, lost } = args;
    let (cluster, mut vault) = of.open_vault(cx)?;
    let scope = match (names_on_stdin, lost) {
        (true, _) => Scope::Planned(read_names_from_stdin()?),
        (false, true) => Scope::Lost,
        (false, false) => Scope::Missing,
    };
    let Some(GeneratedSecrets { made: missing, recipients, is_encrypted_again: again }) =
        generate_secrets(cx, &cluster, &mut vault, &scope)?
    else {
        return Ok(Exit::Done);
    };
    match cx.out.format {
        Format::Json => cx.out.print_json(&SecretsGenerateOutput {
            version: VERSION,
            file: &vault.shown,
            made: list_secret_names(&missing),
            recipients: &recipients,
            encrypted_again: again,
        }),
        Format::Text if cx.out.detail == Detail::Quiet => {}
        Format::Text => {
            let mut text = if missing.is_empty() {
                format!("No secret is missing in {}.\n", vault.shown)
            } else {
                format!(
                    "Generated {} in {}.\n",
                    format_sentence_list(&list_secret_names(&missing)),
                    vault.shown
                )
            };
            if again {
                text.push_str(
                    "The file was re-encrypted, because its recipients or `secrets.provider` have \
                     changed.\n",
                );
            }
            cx.out.print_data(&text);
        }
    }
    Ok(Exit::Done)
}

fn read_names_from_stdin() -> Result<BTreeSet<Secret>, CliError> {
    let mut text = String::new();
    std::io::stdin()
        .lock()
        .take(NAMES_MAX)
        .read_to_string(&mut text)
        .map_err(|error| CliError::new(ErrorKind::File, "could not read names from stdin").because(error))?;
    serde_json::from_str(&text)
        .map_err(|error| CliError::new(ErrorKind::Usage, "stdin is not a list of secrets").because(error))
}
