//! Secrets from environment variables, which are managed elsewhere: nix8s reads them, and never writes them.

use std::collections::BTreeMap;

use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::secret::Secret;
use nix8s_core::secret::document::check_token;
use nix8s_core::secret::is_key;
use nix8s_core::secret::list_wanted;
use nix8s_core::secret::normalize_private_key;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::reference::USER_PREFIX;
use nix8s_core::value::redacted::reference::UserSecrets;

use crate::error::CliError;
use crate::error::ErrorKind;

/// The environment variable for a secret: `NIX8S_SECRET_PROD_TOKEN`, `NIX8S_SECRET_PROD_HOST_KEY_PROD_CP1`.
pub fn format_variable_name(cluster: &ClusterName, secret: &impl std::fmt::Display) -> String {
    let name = format!("NIX8S_SECRET_{cluster}_{secret}");
    name.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' }).collect()
}

/// The user's own secrets: `NIX8S_SECRET_PROD_USER_DB_PASSWORD` is `db-password`.
pub fn read_user_secrets(cluster: &ClusterName) -> UserSecrets {
    let prefix = format_variable_name(cluster, &USER_PREFIX);
    let variables = std::env::vars_os().filter(|(_, value)| !value.is_empty());
    variables
        .filter_map(|(name, value)| {
            Some((
                name.to_str()?.strip_prefix(&prefix)?.to_lowercase().replace('_', "-"),
                value.to_str()?.into(),
            ))
        })
        .collect()
}

/// The secrets whose variables are set.
pub fn read_secrets(cluster: &Cluster) -> Result<BTreeMap<Secret, Redacted>, CliError> {
    let mut all = BTreeMap::new();
    for secret in list_wanted(cluster) {
        let name = format_variable_name(&cluster.name, &secret);
        let Some(value) = std::env::var_os(&name).filter(|value| !value.is_empty()) else { continue };
        let wrong = |why: &str| CliError::new(ErrorKind::Configuration, format!("${name} {why}"));
        let text = value.into_string().map_err(|_| wrong("is not UTF-8"))?;
        let text = if is_key(&secret) { normalize_private_key(Redacted::new(text).expose()) } else { text };
        let text = Redacted::new(text);
        if let Some(why) = (!is_key(&secret)).then(|| check_token(text.expose())).flatten() {
            return Err(wrong(why));
        }
        all.insert(secret, text);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_is_named_after_the_cluster_and_the_secret() {
        let cluster = "prod-eu".parse().unwrap();
        let all = [Secret::AgentToken, Secret::HostKey("prod-eu-cp1".parse().unwrap())];
        let names = all.map(|secret| format_variable_name(&cluster, &secret));
        assert_eq!(names, ["NIX8S_SECRET_PROD_EU_AGENT_TOKEN", "NIX8S_SECRET_PROD_EU_HOST_KEY_PROD_EU_CP1"]);
    }
}
