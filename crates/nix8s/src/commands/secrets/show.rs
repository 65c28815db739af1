//! `nix8s secrets show`: shows the names, public keys or values of secrets.

use std::collections::BTreeSet;
use std::str::FromStr;

use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::FormerToken;
use nix8s_core::secret::Secret;
use nix8s_core::secret::UnknownSecretName;
use nix8s_core::secret::Value;
use nix8s_core::secret::store::FORMER_TOKEN_PREFIX;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::reference::USER_PREFIX;

use super::ClusterArgument;
use super::FOR_SNAPSHOTS;
use crate::context::Cx;
use crate::context::suggest;
use crate::context::vault::Vault;
use crate::context::vault::VaultContent;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::secrets::SecretsShowOutput;
use crate::json::secrets::ShownSecret;
use crate::json::secrets::ShownToken;
use crate::operations::secrets::select::select_secrets;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::table;
use crate::report::table::Cell;

const EXAMPLES: &str = "\
Examples:
  nix8s secrets show                               names, dates and recipients
  nix8s secrets show --public --only deploy-key    a line for authorized_keys
  nix8s secrets show --reveal --only token         the value itself";

/// Show the names and creation dates of secrets, their public keys, or their values
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ShowArgs {
    #[command(flatten)]
    of: ClusterArgument,
    /// Only this secret: token, agent-token, deploy-key, host-key/MACHINE, user/NAME or former-token/TIME; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<Name>,
    /// Print the values
    #[arg(long, conflicts_with = "public")]
    reveal: bool,
    /// Print the public keys
    #[arg(long)]
    public: bool,
}

/// A name in `--only`.
#[derive(Debug, Clone)]
enum Name {
    Secret(Secret),
    FormerToken(String),
    User(String),
}

impl FromStr for Name {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.starts_with(FORMER_TOKEN_PREFIX) {
            return Ok(Self::FormerToken(text.to_owned()));
        }
        if text.starts_with(USER_PREFIX) {
            return Ok(Self::User(text.to_owned()));
        }
        text.parse().map(Self::Secret).map_err(|error: UnknownSecretName| {
            format!("{error}; for a secret of `secrets set`, write {USER_PREFIX}{text}")
        })
    }
}

/// The selected secrets, former tokens and secrets of the user.
type Selection<'a> = (BTreeSet<Secret>, Vec<&'a FormerToken>, Vec<(String, &'a Redacted)>);

fn select_values<'a>(only: &[Name], all: &'a ClusterSecrets) -> Result<Selection<'a>, CliError> {
    let list_own = || all.user.iter().map(|(name, value)| (format!("{USER_PREFIX}{name}"), value));
    if only.is_empty() {
        return Ok((
            all.values.keys().cloned().collect(),
            all.former_tokens.iter().collect(),
            list_own().collect(),
        ));
    }
    let (mut secrets, mut former, mut own) = Selection::default();
    for name in only {
        match name {
            Name::Secret(secret) => secrets.extend(select_secrets(std::slice::from_ref(secret), all)?),
            Name::FormerToken(name) => {
                let unknown = || {
                    suggest::explain_unknown_name(
                        "secret",
                        name,
                        all.former_tokens.iter().map(FormerToken::name).collect(),
                    )
                };
                former
                    .push(all.former_tokens.iter().find(|token| token.name() == *name).ok_or_else(unknown)?);
            }
            Name::User(name) => {
                let unknown = || {
                    suggest::explain_unknown_name("secret", name, list_own().map(|(name, _)| name).collect())
                };
                own.push(list_own().find(|(other, _)| other == name).ok_or_else(unknown)?);
            }
        }
    }
    Ok((secrets, former, own))
}

/// Prints the secrets.
pub fn run(cx: &Cx<'_>, args: &ShowArgs) -> Result<Exit, CliError> {
    let ShowArgs { of, only, reveal, public } = args;
    if *reveal {
        cx.out.reveal_secrets();
    }
    let (cluster, vault) = of.open_vault(cx)?;
    let held = vault.read()?;
    let all = held.merge_secrets();
    let publics = vault.derive_public_keys(&all)?;
    let selection = select_values(only, &all)?;
    let (chosen, former, own) = &selection;
    let of = |secret: &Secret| publics.get(secret).map(|public| public.now.clone());
    if cx.out.format == Format::Json {
        let one = |secret: &Secret| {
            let value = &all.values[secret];
            ShownSecret {
                name: secret.to_string(),
                made: value.made,
                is_rotating: value.before.is_some(),
                public: of(secret),
                value: reveal.then(|| value.text.expose()),
            }
        };
        let own = own.iter().map(|(name, value)| ShownSecret {
            name: name.clone(),
            made: None,
            is_rotating: false,
            public: None,
            value: reveal.then(|| value.expose()),
        });
        let secrets: Vec<_> = chosen.iter().map(one).chain(own).collect();
        let former_tokens = former
            .iter()
            .map(|token| ShownToken {
                name: token.name(),
                until: token.until,
                value: reveal.then(|| token.text.expose()),
            })
            .collect();
        let file = held.form.map(|_| vault.shown.as_str());
        cx.out.print_json(&SecretsShowOutput {
            version: VERSION,
            file,
            recipients: &all.recipients,
            secrets,
            former_tokens,
        });
        return Ok(Exit::Done);
    }
    if *reveal {
        let secrets =
            chosen.iter().map(|secret| format_revealed_value(&secret.to_string(), &all.values[secret].text));
        let former = former.iter().map(|token| format_revealed_value(&token.name(), &token.text));
        let own = own.iter().map(|(name, value)| format_revealed_value(name, value));
        cx.out.print_data(Redacted::new(secrets.chain(own).chain(former).collect::<String>()).expose());
    } else if *public {
        let comment = |secret: &Secret| match secret {
            Secret::HostKey(machine) | Secret::RecoveryKey(machine) | Secret::InitrdKey(machine) => {
                machine.to_string()
            }
            Secret::DeployKey | Secret::Token | Secret::AgentToken => format!("nix8s-{}", cluster.name),
        };
        let lines = chosen.iter().filter_map(|secret| Some(format!("{} {}\n", of(secret)?, comment(secret))));
        cx.out.print_data(&lines.collect::<String>());
    } else {
        print_table(cx, &vault, &held, &selection);
    }
    Ok(Exit::Done)
}

fn print_table(cx: &Cx<'_>, vault: &Vault, held: &VaultContent, (chosen, former, own): &Selection<'_>) {
    let (all, mut text) = (held.merge_secrets(), String::new());
    if held.form.is_some() {
        text.push_str(&format!("{}, encrypted for\n", vault.shown));
        text.extend(all.recipients.iter().map(|recipient| format!("  {recipient}\n")));
    }
    let row = |secret: &Secret| {
        let value = &all.values[secret];
        let made = value.made.map_or_else(|| "-".to_owned(), |at| format!("{at:.0}"));
        vec![
            Cell::new(secret.to_string()),
            Cell::new(made),
            Cell::new(describe_value_state(value, held.fixed.contains_key(secret))),
        ]
    };
    let history =
        |token: &&FormerToken| vec![Cell::new(token.name()), Cell::new("-"), Cell::new(FOR_SNAPSHOTS)];
    let own = own.iter().map(|(name, _)| vec![Cell::new(name.clone()), Cell::new("-"), Cell::new("")]);
    let rows: Vec<Vec<Cell>> = chosen.iter().map(row).chain(own).chain(former.iter().map(history)).collect();
    for line in table::render(&["SECRET", "MADE", "NOTE"], &rows, "", cx.out.paint) {
        text.push_str(line.trim_end());
        text.push('\n');
    }
    cx.out.print_data(&text);
}

fn describe_value_state(value: &Value, is_fixed: bool) -> &'static str {
    match (is_fixed, value.before.is_some()) {
        (true, _) => "from the configuration or the environment",
        (false, true) => "changed; the machines may still have the previous value",
        (false, false) => "",
    }
}

/// Formats a value with its name. A multi-line value starts on a new line.
fn format_revealed_value(name: &str, text: &Redacted) -> String {
    let text = text.expose().trim_end();
    if text.contains('\n') { format!("{name}:\n{text}\n") } else { format!("{name}: {text}\n") }
}
