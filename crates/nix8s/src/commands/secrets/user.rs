//! `nix8s secrets set`, `remove` and `values`: the user's own secrets.

use clap::Args;
use nix8s_core::secret::Secret;
use nix8s_core::tool::secrets;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::reference::USER_PREFIX;
use nix8s_core::value::redacted::reference::parse_name;

use super::ClusterArgument;
use crate::context::Cx;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::objects::list_used_secrets;
use crate::operations::secrets::user;
use crate::output::Detail;

/// The examples of `set` and `remove`.
pub const EXAMPLES: &str = "\
Examples:
  nix8s secrets set db-password           asks for the value
  nix8s secrets set tls-key < key.pem     reads the value from a file
  nix8s secrets remove db-password";

#[derive(Debug, Args)]
pub struct NameArgs {
    /// The name of the secret, as in `${secret:NAME}`
    #[arg(value_parser = |name: &str| parse_name(name.strip_prefix(USER_PREFIX).unwrap_or(name)))]
    name: String,
    #[command(flatten)]
    of: ClusterArgument,
}

/// Stores a secret.
pub fn set_secret(cx: &Cx<'_>, NameArgs { name, of }: &NameArgs) -> Result<Exit, CliError> {
    if let Some(given) = &of.cluster
        && !project::load_fleet(cx)?.clusters.keys().any(|cluster| cluster.as_str() == given)
    {
        let hint = "The value is not an argument: type it at the prompt, or pass it on standard input.";
        return Err(
            CliError::new(ErrorKind::Usage, "the second argument is not the name of a cluster").hint(hint)
        );
    }
    let (cluster, mut vault) = of.open_vault(cx)?;
    user::store_secret(cx, &cluster, &mut vault, name, user::read_value(name)?)?;
    if cx.out.detail != Detail::Quiet {
        let next = if list_used_secrets(cx, &cluster)?.contains(name) {
            "Run `nix8s apply` to use the value.".to_owned()
        } else {
            format!("Refer to the secret as \"${{secret:{name}}}\".")
        };
        cx.out.print_message(&format!("Stored {name} in {}. {next}", vault.shown));
    }
    Ok(Exit::Done)
}

/// Removes a secret.
pub fn remove_secret(cx: &Cx<'_>, NameArgs { name, of }: &NameArgs) -> Result<Exit, CliError> {
    let (cluster, vault) = of.open_vault(cx)?;
    user::remove_secret(cx, &cluster, &vault, name)?;
    if cx.out.detail != Detail::Quiet {
        cx.out.print_message(&format!("Removed {name} from {}.", vault.shown));
    }
    Ok(Exit::Done)
}

/// Prints the values for the engine.
pub(super) fn print_values(cx: &Cx<'_>, of: &ClusterArgument) -> Result<Exit, CliError> {
    super::ensure_json_pipe(cx, "values")?;
    let all = of.open_vault(cx)?.1.read()?.merge_secrets();
    let salt =
        digest::sha256(all.values.get(&Secret::DeployKey).map_or("", |key| key.text.expose()).as_bytes())
            .into();
    cx.out.print_secret_json(&secrets::render_user_values(&secrets::UserValues { secrets: all.user, salt }));
    Ok(Exit::Done)
}
