//! `nix8s secrets generate`: generates missing secrets.

use std::collections::BTreeSet;
use std::io::Read;

use nix8s_core::model::ClusterName;
use nix8s_core::secret::Secret;
use nix8s_core::secret::wanted;
use nix8s_engine::state::snapshot;

use super::Of;
use super::names;
use crate::context::Cx;
use crate::context::state_dir;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::secrets::SecretsGenerateOutput;
use crate::output::Detail;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::words::sentence_list;

const EXAMPLES: &str = "\
Example:
  nix8s secrets generate prod        existing secrets are not changed

It also encrypts the file again when its recipients or `secrets.provider` have changed.

If the secrets of a running cluster are lost for good, `--lost` makes new ones. Machines still have the former server \
token in /var/lib/nix8s/secrets/token: put it back with `nix8s secrets edit`, then run `nix8s secrets deliver`. You need \
an SSH key of your own for that.";

/// A limit that no list of names reaches.
const NAMES_MAX: u64 = 64 << 20;

/// Generate missing secrets; existing ones are not changed
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct GenerateArgs {
    #[command(flatten)]
    of: Of,
    /// Generate only those named on stdin, in the format of `check -o json`
    #[arg(long)]
    names_on_stdin: bool,
    /// Make new ones although the cluster's machines still use secrets that were lost
    #[arg(long, conflicts_with = "names_on_stdin")]
    lost: bool,
}

/// Generates the missing secrets.
pub fn run(cx: &Cx<'_>, args: &GenerateArgs) -> Result<Exit, CliError> {
    let GenerateArgs { of, names_on_stdin, lost } = args;
    let (cluster, mut vault) = of.open(cx)?;
    let mut asked = wanted(&cluster);
    if *names_on_stdin {
        let named = named()?;
        if let Some(other) = named.difference(&asked).next() {
            let message = format!("{} needs no secret {other}", cluster.name);
            return Err(CliError::new(ErrorKind::Usage, message));
        }
        asked = named;
    }
    if vault.is_read_only() {
        let all = vault.read()?.all();
        let missing: Vec<String> = asked
            .iter()
            .filter(|secret| !all.values.contains_key(*secret))
            .map(|s| format!("${}", vault.format_variable_name(s)))
            .collect();
        return if missing.is_empty() {
            Ok(Exit::Done)
        } else {
            Err(vault.explain_read_only().with_output(missing))
        };
    }
    // `apply` generates secrets too, but only for recipients that the user has chosen.
    if !names_on_stdin && let Some(identity) = vault.make_identity()? {
        let path = identity.path.display();
        cx.out.say(&format!("Your new age identity is in {path}: keep a copy of it somewhere safe."));
    }
    let lock = vault.lock()?;
    let held = vault.read()?;
    // `apply` has decided that already.
    if held.form.is_none() && !names_on_stdin && !lost && has_members(cx, &cluster.name)? {
        let message = format!("{} is missing, but machines of {} use its secrets", vault.shown, cluster.name);
        let hint = "Restore the file from Git or from a copy. Only if it is lost for good, make new secrets with \
             `--lost`.";
        return Err(CliError::new(ErrorKind::Secrets, message).hint(hint));
    }
    let missing: BTreeSet<Secret> =
        asked.into_iter().filter(|secret| !held.all().values.contains_key(secret)).collect();
    let mut kept = held.kept.clone();
    for secret in &missing {
        kept.add(secret.clone(), vault::generate_secret(secret)?, vault::read_clock());
    }
    let recipients = vault.choose_recipients(&held.kept.recipients)?;
    let again = held.form.is_some_and(|form| form != vault.provider() || recipients != held.kept.recipients);
    if !missing.is_empty() || again {
        vault.write(&kept, &lock)?;
    }
    drop(lock);
    match cx.out.format {
        Format::Json => cx.out.json(&SecretsGenerateOutput {
            version: VERSION,
            file: &vault.shown,
            made: names(&missing),
            recipients: &recipients,
            encrypted_again: again,
        }),
        Format::Text if cx.out.detail == Detail::Quiet => {}
        Format::Text => {
            let mut text = if missing.is_empty() {
                format!("Nothing is missing in {}.\n", vault.shown)
            } else {
                format!("Made {}, in {}.\n", sentence_list(&names(&missing)), vault.shown)
            };
            if again {
                text.push_str("It is encrypted again: its recipients or `secrets.provider` have changed.\n");
            }
            cx.out.data(&text);
        }
    }
    Ok(Exit::Done)
}

/// Whether machines have joined the cluster, according to its state directory.
fn has_members(cx: &Cx<'_>, cluster: &ClusterName) -> Result<bool, CliError> {
    let state = state_dir::open_to_read(cx, cluster)?;
    let history =
        snapshot::read(&*state).map_err(|error| state_dir::explain_io_error(&state, error))?.history;
    Ok(history.has_given_secrets())
}

fn named() -> Result<BTreeSet<Secret>, CliError> {
    let mut text = String::new();
    std::io::stdin()
        .lock()
        .take(NAMES_MAX)
        .read_to_string(&mut text)
        .map_err(|error| CliError::new(ErrorKind::File, "could not read names from stdin").because(error))?;
    serde_json::from_str(&text)
        .map_err(|error| CliError::new(ErrorKind::Usage, "stdin is not a list of secrets").because(error))
}
