//! The cloud-init data of new virtual machines.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::secret::Secret;
use nix8s_core::secret::first_boot;
use nix8s_core::tool::lima;
use nix8s_core::value::redacted::Redacted;

use crate::context::vault::Vault;
use crate::context::vault::key;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The data that virtual machines get when they are created.
pub struct FirstBoot {
    /// The user data for cloud-init.
    pub texts: BTreeMap<MachineName, Redacted>,
    /// The public host keys in that data.
    pub host_keys: BTreeMap<MachineName, String>,
}

/// Builds the cloud-init data of these virtual machines.
pub fn build_first_boot(
    cluster: &Cluster,
    vault: &Vault,
    names: BTreeSet<MachineName>,
) -> Result<FirstBoot, CliError> {
    let all = vault.read()?.merge_secrets();
    let publics = vault.derive_public_keys(&all)?;
    let missing = |secret: &Secret| {
        CliError::new(ErrorKind::Secrets, format!("the secret {secret} does not exist"))
            .hint("`nix8s secrets generate` creates it.")
    };
    let deploy = publics.get(&Secret::DeployKey).ok_or_else(|| missing(&Secret::DeployKey))?;
    let users = cluster.secrets.ssh_pub_key.iter().map(|key| key.trim().to_owned());
    let keys: Vec<String> = deploy.all().map(ToString::to_string).chain(users).collect();
    let mut texts: BTreeMap<MachineName, Redacted> = BTreeMap::new();
    let mut host_keys = BTreeMap::new();
    for name in names {
        let secret = Secret::HostKey(name.clone());
        // A machine that has left the cluster keeps the user data that it was created with, so the text does not matter.
        let Some(own) = all.values.get(&secret) else {
            texts.insert(name, Redacted::new(""));
            continue;
        };
        let wrong = |error: String| {
            CliError::new(ErrorKind::Secrets, format!("could not generate a host key for {name}: {error}"))
        };
        let is_lima = cluster.machines.get(&name).is_some_and(|m| m.provisioner == Provisioner::Lima);
        // Lima refuses to start a machine whose host key has changed, so a Lima machine gets its final key. That is safe, because
        // anyone who can read Lima's files can also read the machine's disk.
        let private = match is_lima {
            true => own.text.clone(),
            false => key::derive_private_key(&first_boot::derive_host_key_seed(&own.text), name.as_str())
                .map_err(|error| wrong(error.to_string()))?,
        };
        let public = key::derive_public_key(&private).map_err(wrong)?;
        let text = match is_lima {
            true => lima::render_first_boot_script(&keys, &private, &public),
            false => first_boot::render_user_data(&keys, &private, &public),
        };
        texts.insert(name.clone(), text);
        host_keys.insert(name, public);
    }
    Ok(FirstBoot { texts, host_keys })
}
