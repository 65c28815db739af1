//! `nix8s secrets check`: lists which secrets exist and which are missing.

use std::collections::BTreeSet;

use nix8s_core::secret::FormerToken;
use nix8s_core::secret::Secret;
use nix8s_core::secret::list_wanted;
use nix8s_core::tool::secrets::Checked;
use nix8s_core::tool::secrets::MISSING;
use nix8s_core::value::redacted::reference::USER_PREFIX;

use super::ClusterArgument;
use super::FOR_SNAPSHOTS;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::operations::objects::list_used_secrets;
use crate::output::Format;
use crate::output::Paint;
use crate::report::json as document;
use crate::report::table;
use crate::report::table::Cell;

const EXAMPLES: &str = "\
Examples:
  nix8s secrets check                        existing and missing secrets
  nix8s secrets check --detailed-exitcode    exit with 2 if a secret is missing";

/// List which secrets exist and which are missing, without showing their values
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct CheckArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// Exit with 2 if a secret is missing
    #[arg(long)]
    detailed_exitcode: bool,
}

/// The state of a secret, and its colour.
type State = (&'static str, fn(Paint, String) -> String);
const ABSENT: State = (MISSING, Paint::yellow);
const PRESENT: State = ("there", Paint::green);

/// Lists the secrets and their state.
pub fn run(cx: &Cx<'_>, args: &CheckArgs) -> Result<Exit, CliError> {
    let CheckArgs { of, detailed_exitcode } = args;
    let (cluster, vault) = of.open_vault(cx)?;
    let all = vault.read()?.merge_secrets();
    vault.derive_public_keys(&all)?;
    let wanted = list_wanted(&cluster);
    let state = |secret: &Secret| -> State {
        match all.values.get(secret) {
            None => ABSENT,
            Some(value) if value.before.is_some() => ("exists, not on its machines yet", |_, text| text),
            Some(_) if !wanted.contains(secret) => ("exists, but not needed", |_, text| text),
            Some(_) => PRESENT,
        }
    };
    let every: BTreeSet<&Secret> = wanted.iter().chain(all.values.keys()).collect();
    let used = list_used_secrets(cx, &cluster)?;
    let own: BTreeSet<&String> = used.iter().chain(all.user.keys()).collect();
    let own = own.into_iter().map(|name| {
        (format!("{USER_PREFIX}{name}"), if all.user.contains_key(name) { PRESENT } else { ABSENT })
    });
    let states: Vec<_> =
        every.into_iter().map(|secret| (secret.to_string(), state(secret))).chain(own).collect();
    match cx.out.format {
        // Planning reads this too.
        Format::Json => {
            let secrets = states.iter().map(|(name, state)| (name.clone(), state.0.to_owned()));
            // No value is printed, and redaction must not change a name that planning needs.
            cx.out.reveal_secrets();
            cx.out.print_json_line(&Checked {
                version: document::VERSION,
                secrets: secrets.collect(),
                former_tokens: all.former_tokens.iter().map(FormerToken::name).collect(),
            });
        }
        Format::Text => {
            let row = |(name, (state, paint)): &(String, State)| {
                // The JSON output keeps the word `there`, because programs depend on it.
                let state = state.replacen("there", "present", 1);
                vec![Cell::new(name.clone()), Cell::painted(state, *paint)]
            };
            let former = |token: &FormerToken| vec![Cell::new(token.name()), Cell::new(FOR_SNAPSHOTS)];
            let rows: Vec<Vec<Cell>> =
                states.iter().map(row).chain(all.former_tokens.iter().map(former)).collect();
            let lines = table::render(&["SECRET", "STATE"], &rows, "", cx.out.paint);
            cx.out.print_data(&format!("{}\n", lines.join("\n")));
        }
    }
    let is_missing = states.iter().any(|(_, state)| state.0 == MISSING);
    Ok(if *detailed_exitcode && is_missing { Exit::Changes } else { Exit::Done })
}
