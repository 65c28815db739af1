//! `nix8s secrets show`: shows the names, public keys or values of secrets.

use std::collections::BTreeSet;
use std::str::FromStr;

use nix8s_core::redacted::Redacted;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::FormerToken;
use nix8s_core::secret::NoSecret;
use nix8s_core::secret::Secret;
use nix8s_core::secret::Value;
use nix8s_core::secret::store::FORMER_TOKEN;

use super::FOR_SNAPSHOTS;
use super::Of;
use crate::context::Cx;
use crate::context::suggest;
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
  nix8s secrets show                               names, ages, and readers
  nix8s secrets show --public --only deploy-key    a line for authorized_keys
  nix8s secrets show --reveal --only token         the value itself";

/// Show secrets: names and ages, public keys, or with --reveal the values
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ShowArgs {
    #[command(flatten)]
    of: Of,
    /// Only this one: token, agent-token, deploy-key, host-key/MACHINE or former-token/TIME; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<Name>,
    /// Print the values
    #[arg(long, conflicts_with = "public")]
    reveal: bool,
    /// Print the public halves of keys
    #[arg(long)]
    public: bool,
}

/// A name in `--only`.
#[derive(Debug, Clone)]
enum Name {
    Secret(Secret),
    FormerToken(String),
}

impl FromStr for Name {
    type Err = NoSecret;

    fn from_str(text: &str) -> Result<Self, NoSecret> {
        if text.starts_with(FORMER_TOKEN) {
            return Ok(Self::FormerToken(text.to_owned()));
        }
        text.parse().map(Self::Secret)
    }
}

/// The selected values: current secrets, and former server tokens.
fn named<'a>(
    only: &[Name],
    all: &'a ClusterSecrets,
) -> Result<(BTreeSet<Secret>, Vec<&'a FormerToken>), CliError> {
    if only.is_empty() {
        return Ok((all.values.keys().cloned().collect(), all.former_tokens.iter().collect()));
    }
    let (mut secrets, mut former) = (BTreeSet::new(), Vec::new());
    for name in only {
        match name {
            Name::Secret(secret) => secrets.extend(select_secrets(std::slice::from_ref(secret), all)?),
            Name::FormerToken(name) => match all.former_tokens.iter().find(|token| token.name() == *name) {
                Some(token) => former.push(token),
                None => {
                    let there = all.former_tokens.iter().map(FormerToken::name).collect();
                    return Err(suggest::explain_unknown_name("secret", name, there));
                }
            },
        }
    }
    Ok((secrets, former))
}

/// Prints the secrets.
pub fn run(cx: &Cx<'_>, args: &ShowArgs) -> Result<Exit, CliError> {
    let ShowArgs { of, only, reveal, public } = args;
    if *reveal {
        cx.out.reveal_secrets();
    }
    let (cluster, vault) = of.open(cx)?;
    let held = vault.read()?;
    let all = held.all();
    let publics = vault.derive_public_keys(&all)?;
    let (chosen, former) = named(only, &all)?;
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
        let secrets: Vec<_> = chosen.iter().map(one).collect();
        let former_tokens = former
            .iter()
            .map(|token| ShownToken {
                name: token.name(),
                until: token.until,
                value: reveal.then(|| token.text.expose()),
            })
            .collect();
        let file = held.form.map(|_| vault.shown.as_str());
        cx.out.json(&SecretsShowOutput {
            version: VERSION,
            file,
            recipients: &all.recipients,
            secrets,
            former_tokens,
        });
        return Ok(Exit::Done);
    }
    if *reveal {
        let secrets = chosen.iter().map(|secret| revealed(&secret.to_string(), &all.values[secret].text));
        let former = former.iter().map(|token| revealed(&token.name(), &token.text));
        cx.out.data(Redacted::new(secrets.chain(former).collect::<String>()).expose());
    } else if *public {
        let comment = |secret: &Secret| match secret {
            Secret::HostKey(machine) => machine.to_string(),
            Secret::DeployKey | Secret::Token | Secret::AgentToken => format!("nix8s-{}", cluster.name),
        };
        let lines = chosen.iter().filter_map(|secret| Some(format!("{} {}\n", of(secret)?, comment(secret))));
        cx.out.data(&lines.collect::<String>());
    } else {
        let mut text = String::new();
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
                Cell::new(note(value, held.fixed.contains_key(secret))),
            ]
        };
        let history =
            |token: &&FormerToken| vec![Cell::new(token.name()), Cell::new("-"), Cell::new(FOR_SNAPSHOTS)];
        let rows: Vec<Vec<Cell>> = chosen.iter().map(row).chain(former.iter().map(history)).collect();
        for line in table::render(&["SECRET", "MADE", "NOTE"], &rows, "", cx.out.paint) {
            text.push_str(line.trim_end());
            text.push('\n');
        }
        cx.out.data(&text);
    }
    Ok(Exit::Done)
}

fn note(value: &Value, is_fixed: bool) -> &'static str {
    match (is_fixed, value.before.is_some()) {
        (true, _) => "from the configuration or the environment",
        (false, true) => "changed; its machines may have the previous one",
        (false, false) => "",
    }
}

/// A value with its name; one with several lines starts on a new line.
fn revealed(name: &str, text: &Redacted) -> String {
    let text = text.expose().trim_end();
    if text.contains('\n') { format!("{name}:\n{text}\n") } else { format!("{name}: {text}\n") }
}
