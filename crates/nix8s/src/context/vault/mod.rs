//! The source of a cluster's secrets: an encrypted file in the project, the environment, or the configuration itself.

pub mod age;
pub mod age_keys;
mod env;
pub mod key;
pub mod recipients;
pub mod references;
mod sops;
pub mod supply;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::SecretProvider;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::PublicKeys;
use nix8s_core::secret::Secret;
use nix8s_core::secret::Value;
use nix8s_core::secret::document;
use nix8s_core::secret::known_hosts;
use nix8s_core::tool::on_node::report::PublicKey;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::syntax::text::decode_lossy;
use nix8s_engine::redaction::register_secrets;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::file;

use crate::computer::identity;
use crate::computer::identity::Identity;
use crate::context::Cx;
use crate::context::known_hosts::edit_known_hosts;
use crate::context::sources;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The largest secrets file: enough for the keys of some ten thousand machines.
const FILE_MAX_BYTES: u64 = 16 << 20;

/// The source of a cluster's secrets.
pub struct Vault {
    cluster: Arc<Cluster>,
    /// The directory of the configuration.
    directory: PathBuf,
    /// The file's path, for messages.
    pub shown: String,
    path: PathBuf,
    /// The path of the age identity, if there is one.
    identity: Option<PathBuf>,
    /// The state directory of the real cluster.
    state: PathBuf,
}

/// The secrets in a vault.
pub struct VaultContent {
    /// The secrets in the file.
    pub kept: ClusterSecrets,
    /// Secrets from the configuration or the environment, which take precedence.
    pub fixed: BTreeMap<Secret, Redacted>,
    /// The format of the file; `None` if there is no file.
    pub form: Option<SecretProvider>,
}

impl VaultContent {
    /// All secrets together.
    pub fn merge_secrets(&self) -> ClusterSecrets {
        let mut all = self.kept.clone();
        for (secret, text) in &self.fixed {
            all.values.insert(secret.clone(), Value { text: text.clone(), made: None, before: None });
        }
        all
    }
}

/// The lock on the secrets file. While this value exists, no other process changes the file.
pub struct Lock {
    _directory: File,
}

/// Decrypts a user's file other than the secrets file. Returns `None` if the file is not encrypted.
pub fn decrypt_if_encrypted(path: &Path, stored: &str) -> Option<Result<Redacted, CliError>> {
    if age::is_encrypted(stored) {
        return Some(age::decrypt_text(stored, identity::find_identity_file().as_deref()));
    }
    // Comment lines are skipped, because a comment may quote the cipher text format of sops.
    let mut lines = stored.split(['\r', '\n']).filter(|line| !line.trim_start().starts_with('#'));
    lines.any(nix8s_core::tool::sops::has_cipher_text).then(|| {
        let identity = identity::find_identity_file().map(|path| path.display().to_string());
        sops::decrypt_file(path, &nix8s_core::tool::sops::SopsFiles { identity, config: None })
    })
}

/// The vault of a cluster.
pub fn open_vault(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Vault, CliError> {
    if cx.global.simulate {
        let message = "simulated machines have no secrets";
        return Err(
            CliError::new(ErrorKind::Usage, message).hint("Remove --simulate to work on the real secrets.")
        );
    }
    let settings = &cluster.secrets;
    let directory = sources::find_project_directory(cx)?;
    Ok(Vault {
        path: directory.join(&settings.file),
        directory,
        shown: settings.file.clone(),
        identity: cx.global.identity.clone().or_else(identity::find_identity_file),
        state: state_dir::find_state_base(cx.global)?.join(StateKind::Real.directory_name(&cluster.name)),
        cluster: Arc::clone(cluster),
    })
}

impl Vault {
    /// The format for writing the file, or the other source of the secrets.
    pub fn provider(&self) -> SecretProvider {
        self.cluster.secrets.provider
    }

    /// Whether the cluster has a secrets file, or gets its secrets from the environment.
    pub fn exists(&self) -> bool {
        self.is_read_only() || self.path.exists()
    }

    /// Reads all secrets, and keeps the tokens and the user's secrets out of all later output.
    pub fn read(&self) -> Result<VaultContent, CliError> {
        let content = self.decrypt_content()?;
        let all = content.merge_secrets();
        let tokens = [Secret::Token, Secret::AgentToken]
            .into_iter()
            .filter_map(|token| Some(&all.values.get(&token)?.text));
        register_secrets(&[&self.cluster], tokens.chain(all.user.values()));
        Ok(content)
    }

    fn decrypt_content(&self) -> Result<VaultContent, CliError> {
        let mut fixed = self.list_inline_tokens();
        if self.provider() == SecretProvider::Env {
            fixed.extend(env::read_secrets(&self.cluster)?);
            let kept = ClusterSecrets {
                user: env::read_user_secrets(&self.cluster.name),
                ..ClusterSecrets::default()
            };
            return Ok(VaultContent { kept, fixed, form: None });
        }
        let Some(text) = self.read_file()? else {
            return Ok(VaultContent { kept: ClusterSecrets::default(), fixed, form: None });
        };
        let (form, plain) = if age::is_encrypted(&text) {
            (SecretProvider::Age, age::decrypt_text(&text, self.identity.as_deref()))
        } else if nix8s_core::tool::sops::is_encrypted(&text) {
            (SecretProvider::Sops, sops::decrypt_file(&self.path, &self.locate_sops_files()))
        } else {
            return Err(self.explain_unencrypted(&text));
        };
        let plain = plain.map_err(|error| self.explain_decryption_error(error))?;
        let kept = document::parse_secrets(&self.cluster.name, &plain)
            .map_err(|wrong| self.explain_invalid_content(&wrong))?;
        Ok(VaultContent { kept, fixed, form: Some(form) })
    }

    /// Tokens in the configuration.
    fn list_inline_tokens(&self) -> BTreeMap<Secret, Redacted> {
        let settings = &self.cluster.secrets;
        let all = [(Secret::Token, &settings.token), (Secret::AgentToken, &settings.agent_token)];
        all.into_iter().filter_map(|(secret, text)| Some((secret, text.clone()?))).collect()
    }

    /// The error for a string that is encrypted neither by age nor by sops.
    fn explain_unencrypted(&self, text: &str) -> CliError {
        let restore = "Restore the file from Git or from a copy. If you have no copy, move the file away: `nix8s \
                       secrets generate` then creates new secrets.";
        let (what, hint) = if text.trim_matches(|c: char| c.is_whitespace() || c == '\0').is_empty() {
            ("is empty", restore)
        } else if text.contains("<<<<<<< ") {
            (
                "has Git merge conflicts",
                "Choose one side: run `git checkout --ours` or `--theirs` on the file.",
            )
        } else if text.contains(['\0', '\u{fffd}']) || !text.contains(": ") {
            ("is damaged: it is not a valid age or sops file", restore)
        } else {
            (
                "is not encrypted with age or sops",
                "If the file contains secrets, everyone with access to the file could read them. Move the \
                 file away, and create new secrets with `nix8s secrets generate`.",
            )
        };
        CliError::new(ErrorKind::Secrets, format!("{} {what}", self.shown)).hint(hint)
    }

    fn read_file(&self) -> Result<Option<String>, CliError> {
        let failed = |error: io::Error| {
            CliError::new(ErrorKind::File, format!("could not read {}", self.shown)).because(error)
        };
        match std::fs::metadata(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(error)),
            Ok(found) if !found.is_file() || found.len() > FILE_MAX_BYTES => {
                return Err(CliError::new(
                    ErrorKind::Secrets,
                    format!("{} is not a secrets file", self.shown),
                ));
            }
            Ok(_) => {}
        }
        std::fs::read(&self.path).map(|bytes| Some(decode_lossy(&bytes).into_owned())).map_err(failed)
    }

    fn explain_decryption_error(&self, error: CliError) -> CliError {
        let message = format!("could not decrypt {}: {}", self.shown, error.message);
        CliError { message, ..error }
    }

    /// The error for an invalid secrets document, with one line for each problem.
    pub fn explain_invalid_content(&self, wrong: &[document::DocumentProblem]) -> CliError {
        let messages = wrong.iter().map(ToString::to_string).collect();
        let message = format!("the content of {} cannot be used", self.shown);
        CliError::new(ErrorKind::Configuration, message).with_output(messages)
    }

    /// The public keys of all private keys; fails if a secret is not a valid key.
    pub fn derive_public_keys(&self, kept: &ClusterSecrets) -> Result<PublicKeys, CliError> {
        kept.derive_public_keys(key::derive_public_key).map_err(|(secret, why)| {
            let message = format!("{secret} in {} is not a key that nix8s can use: {why}", self.shown);
            CliError::new(ErrorKind::Configuration, message)
        })
    }

    /// Locks the file; waits while another process changes it.
    pub fn lock(&self) -> Result<Lock, CliError> {
        let directory = self.path.parent().unwrap_or(Path::new("."));
        file::lock_directory(directory)
            .map(|directory| Lock { _directory: directory })
            .map_err(|error| self.explain_write_error(error))
    }

    fn explain_write_error(&self, error: io::Error) -> CliError {
        CliError::new(ErrorKind::File, format!("could not write {}", self.shown)).because(error)
    }

    /// The recipients that the file is encrypted for when it is written; `before` are those of the existing file.
    ///
    /// # Errors
    /// When there is no recipient, or the user is not among the recipients.
    pub fn choose_recipients(&self, before: &[String]) -> Result<Vec<String>, CliError> {
        recipients::choose_recipients(self, &self.list_own_recipients()?, before)
    }

    /// The recipients of backups and support bundles: those who can read the secrets.
    ///
    /// # Errors
    /// When there is no age recipient.
    pub fn list_readers(&self) -> Result<Vec<String>, CliError> {
        recipients::list_readers(self, &self.list_own_recipients()?)
    }

    /// The recipients of the local identity.
    pub fn list_own_recipients(&self) -> Result<Vec<String>, CliError> {
        Ok(self.identity.as_deref().map(age_keys::read_recipients).transpose()?.unwrap_or_default())
    }

    /// Creates an identity for the user if there is none and the project names no recipients, because a new file could
    /// not be encrypted otherwise.
    pub fn make_identity(&mut self) -> Result<Option<Identity>, CliError> {
        if self.identity.is_some() || self.path.exists() || !recipients::are_unconfigured(self)? {
            return Ok(None);
        }
        let made = identity::ensure_identity()?;
        self.identity = Some(made.path.clone());
        Ok(Some(made))
    }

    /// Encrypts the file and writes it atomically. Machines that already have a generated host key in known_hosts get their new
    /// key there too.
    pub fn write(&self, kept: &ClusterSecrets, _lock: &Lock) -> Result<ClusterSecrets, CliError> {
        let kept = ClusterSecrets { recipients: self.choose_recipients(&kept.recipients)?, ..kept.clone() };
        let publics = self.derive_public_keys(&kept)?;
        let plain = document::render_secrets(&self.cluster.name, &kept);
        let text = match self.provider() {
            SecretProvider::Age => age::encrypt_text(&plain, &kept.recipients)?,
            SecretProvider::Sops => {
                // `.sops.yaml` is for sops to interpret: it may name keys of other kinds.
                let given = if self.find_sops_yaml().is_some() && self.cluster.secrets.recipients.is_empty() {
                    &[][..]
                } else {
                    &kept.recipients
                };
                sops::encrypt_text(&self.path, &self.locate_sops_files(), given, &plain)?
            }
            SecretProvider::Env => {
                return Err(self.explain_read_only());
            }
        };
        // If the path is a symbolic link, the link stays and its target is replaced.
        let path = std::fs::canonicalize(&self.path).unwrap_or_else(|_| self.path.clone());
        file::replace_private_files(&[(path, text.as_bytes())], Durability::Fsync)
            .map_err(|error| self.explain_write_error(error))?;
        self.trust_host_keys(&publics, None)?;
        Ok(kept)
    }

    /// The error for changing secrets that are only in the environment.
    pub fn explain_read_only(&self) -> CliError {
        let message = "secrets come from the environment, which nix8s cannot change";
        CliError::new(ErrorKind::Secrets, message)
            .hint("To store secrets in a file, set `secrets.provider: age`.")
    }

    /// Whether all secrets come from the environment.
    pub fn is_read_only(&self) -> bool {
        self.provider() == SecretProvider::Env
    }

    /// The name of the environment variable for a secret.
    pub fn format_variable_name(&self, secret: &Secret) -> String {
        env::format_variable_name(&self.cluster.name, secret)
    }

    /// Writes the host keys that nix8s generated to known_hosts: for the machines that already have their key, and for `given`,
    /// which is getting its key now. When several machines are installed at the same time, a separate process handles each
    /// machine.
    pub fn trust_host_keys(&self, publics: &PublicKeys, given: Option<&MachineName>) -> Result<(), CliError> {
        let merge =
            |existing: &str| known_hosts::merge_generated_keys(existing, &self.cluster, publics, given);
        edit_known_hosts(&self.state, merge)
    }

    /// Accepts the host key of a machine's installer, until the machine shows its own.
    pub fn trust_installer_key(&self, machine: &Machine, key: &PublicKey) -> Result<(), CliError> {
        edit_known_hosts(&self.state, |existing| {
            known_hosts::add_installer_key(existing, machine, key.as_str())
        })
    }

    /// Accepts the host keys of virtual machines that were just created, in place of the keys of their predecessors.
    pub fn trust_created_vms(&self, keys: &BTreeMap<MachineName, String>) -> Result<(), CliError> {
        let machines = |name| self.cluster.machines.get(name);
        edit_known_hosts(&self.state, |existing| {
            let shown = keys.iter().filter_map(|(name, key)| Some((machines(name)?, key)));
            shown.fold(existing.to_owned(), |text, (machine, key)| {
                known_hosts::replace_vm_key(&text, machine, key)
            })
        })
    }

    /// Removes accepted host keys of a machine that shows its own key by now.
    pub fn forget_installer_keys(&self, machine: &Machine) -> Result<(), CliError> {
        edit_known_hosts(&self.state, |existing| known_hosts::remove_provisional_keys(existing, machine))
    }

    fn find_sops_yaml(&self) -> Option<PathBuf> {
        Some(self.directory.join(".sops.yaml")).filter(|path| path.is_file())
    }

    fn locate_sops_files(&self) -> nix8s_core::tool::sops::SopsFiles {
        nix8s_core::tool::sops::SopsFiles {
            identity: self.identity.as_ref().map(|path| path.display().to_string()),
            config: self.find_sops_yaml().map(|path| path.display().to_string()),
        }
    }
}

/// Generates a new value for a secret: a private key or a token.
pub fn generate_secret(secret: &Secret) -> Result<Redacted, CliError> {
    let made = if nix8s_core::secret::is_key(secret) {
        key::generate_private_key(&secret.to_string())
    } else {
        key::generate_token()
    };
    made.map_err(|error| {
        CliError::new(ErrorKind::Computer, "could not generate random numbers").because(error)
    })
}

/// The current time, in whole seconds.
pub fn read_clock() -> Timestamp {
    Timestamp::from_second(Timestamp::now().as_second()).expect("the present is a time")
}
