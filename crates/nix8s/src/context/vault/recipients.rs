//! The recipients of a secrets file: those in the configuration, or else in `.sops.yaml`, or else the user who creates
//! it.

use nix8s_core::model::SecretProvider;
use nix8s_core::tool::secrets::NO_RECIPIENT;
use nix8s_core::tool::sops_yaml;
use nix8s_core::tool::sops_yaml::SopsRuleError;

use crate::computer::identity;
use crate::context::vault::Vault;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Chooses the recipients of a vault. `own` are the recipients of the local identity, and `before` are those of the existing file.
/// If the project names no recipients, the existing recipients stay: the project may be a copy without its `.sops.yaml`, and other
/// users would lose their access.
pub fn choose_recipients(vault: &Vault, own: &[String], before: &[String]) -> Result<Vec<String>, CliError> {
    let Some(all) = find_configured_recipients(vault)? else {
        if own.is_empty() {
            let hint = "Run `nix8s secrets generate` to create an age identity, or list recipients in `secrets.recipients`.";
            return Err(CliError::new(ErrorKind::Configuration, NO_RECIPIENT).hint(hint));
        }
        let is_among = own.iter().any(|key| before.contains(key));
        return Ok(if is_among { before } else { own }.to_vec());
    };
    // sops may decrypt with keys of other kinds, which cannot be checked here.
    if vault.provider() != SecretProvider::Sops && !own.iter().any(|key| all.contains(key)) {
        let message = match own {
            [] => "you would not be able to read the secrets: there is no age identity",
            _ => "you would not be able to read the secrets: your recipient is not in the list",
        };
        let hint = match own.first() {
            Some(own) => format!("Add {own} to `secrets.recipients`."),
            None => identity::suggest_copying_identity(),
        };
        return Err(CliError::new(ErrorKind::Secrets, message).hint(hint));
    }
    Ok(all)
}

/// The recipients of files that are encrypted like the secrets, such as backups. The user need not be among the recipients: a
/// service that makes backups has no reason to read them.
pub fn list_readers(vault: &Vault, own: &[String]) -> Result<Vec<String>, CliError> {
    let mut all = match find_configured_recipients(vault)? {
        Some(all) => all,
        None if own.is_empty() => Vec::new(),
        // A failure to read the secrets file is ignored, because that file may be lost or damaged.
        None => choose_recipients(
            vault,
            own,
            &vault.read().map(|content| content.kept.recipients).unwrap_or_default(),
        )?,
    };
    if vault.provider() == SecretProvider::Sops {
        all.retain(|recipient| recipient.starts_with("age1"));
    }
    if all.is_empty() {
        let message = "there is no age recipient to encrypt for";
        let hint = "List recipients in `secrets.recipients`; `nix8s init` creates an age identity for you.";
        return Err(CliError::new(ErrorKind::Configuration, message).hint(hint));
    }
    Ok(all)
}

/// Whether sops encrypts the secrets for keys that cannot open a backup, such as PGP keys, SSH keys and key services.
pub fn has_keys_without_age(vault: &Vault) -> bool {
    let given = &vault.cluster.secrets.recipients;
    let rules = vault.find_sops_yaml().filter(|_| given.is_empty()).and_then(|path| std::fs::read(path).ok());
    let recipients = match rules.map(|text| sops_yaml::parse_recipients(&text, &vault.shown)) {
        Some(Err(SopsRuleError::OnlySops { feature, .. })) => {
            return ["pgp", "kms", "vault"].iter().any(|kind| feature.contains(kind));
        }
        Some(listed) => listed.unwrap_or_default(),
        None => given.clone(),
    };
    recipients.iter().any(|recipient| !recipient.starts_with("age1"))
}

/// Whether the project names no recipients, so that the user who creates the file is the only one.
pub fn are_unconfigured(vault: &Vault) -> Result<bool, CliError> {
    Ok(find_configured_recipients(vault)?.is_none())
}

/// The recipients that the project names, if it does.
fn find_configured_recipients(vault: &Vault) -> Result<Option<Vec<String>>, CliError> {
    let given = &vault.cluster.secrets.recipients;
    if given.is_empty() { read_sops_yaml(vault) } else { Ok(Some(given.clone())) }
}

fn read_sops_yaml(vault: &Vault) -> Result<Option<Vec<String>>, CliError> {
    let Some(path) = vault.find_sops_yaml() else { return Ok(None) };
    let text = std::fs::read(&path).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read {}", path.display())).because(error)
    })?;
    match sops_yaml::parse_recipients(&text, &vault.shown) {
        Ok(all) => Ok(Some(all)),
        Err(SopsRuleError::OnlySops { age, .. }) if vault.provider() == SecretProvider::Sops => Ok(Some(age)),
        Err(_) if vault.provider() == SecretProvider::Sops => Ok(Some(Vec::new())),
        Err(SopsRuleError::NoRule) => Ok(None),
        Err(error) => {
            let hint = "List recipients in `secrets.recipients`, or set `secrets.provider: sops`.";
            Err(CliError::new(ErrorKind::Configuration, format!("{} cannot be used", path.display()))
                .because(error)
                .hint(hint))
        }
    }
}
