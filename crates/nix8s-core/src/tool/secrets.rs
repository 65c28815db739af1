//! `nix8s secrets`: runs as a separate program, so that the planning process and its reports never contain a
//! secret.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use super::Command;
use super::SHORT_TIMEOUT;
use super::UnexpectedOutput;
use super::error_message::ErrorMessage;
use super::error_message::permanent;
use super::parse_json;
use super::ssh::PublicKey;
use crate::model::ClusterName;
use crate::model::Machine;
use crate::model::MachineName;
use crate::secret::Secret;
use crate::secret::UnknownSecretName;
use crate::secret::delivery::File;
use crate::secret::delivery::HOST_KEY;
use crate::value::redacted::Redacted;
use crate::value::redacted::reference::USER_PREFIX;
use crate::value::redacted::reference::UserSecrets;

/// Lists the secrets and whether they exist.
pub fn list_secrets(cluster: &ClusterName) -> Command {
    Command::local(["nix8s", "-o", "json", "secrets", "check", cluster.as_str()], SHORT_TIMEOUT)
}

/// Prints the public key of a private key file.
pub fn derive_public_key(file: &str) -> Command {
    Command::local(["ssh-keygen", "-y", "-P", "", "-f", file], SHORT_TIMEOUT)
}

/// Prints the public host key of a machine.
pub fn read_host_key(machine: &Machine) -> Command {
    Command::on_machine(machine, ["cat".to_owned(), format!("/{HOST_KEY}.pub")], SHORT_TIMEOUT)
}

/// The output of `nix8s secrets check`.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SecretsCheckOutput")]
pub struct Checked {
    /// The version of this format.
    pub version: u32,
    /// The state of each secret, by name; [`MISSING`] if it does not exist.
    pub secrets: BTreeMap<String, String>,
    /// Names of former server tokens, with which older snapshots can be restored. They are not among
    /// `secrets`, which the cluster needs.
    #[serde(default, skip_serializing_if = "Vec::is_empty", rename = "formerTokens")]
    pub former_tokens: Vec<String>,
}

/// The state of a secret that does not exist.
pub const MISSING: &str = "missing";

/// The secrets that exist, according to the output of [`list_secrets`].
///
/// # Errors
/// If the output has an unexpected format.
pub fn parse_existing_secrets(stdout: &str) -> Result<BTreeSet<Secret>, UnexpectedOutput> {
    const PROGRAM: &str = "nix8s secrets check";
    let Checked { secrets, .. } = parse_json(PROGRAM, stdout)?;
    let there = secrets.iter().filter(|(name, state)| *state != MISSING && !name.starts_with(USER_PREFIX));
    let read = |(name, _): (&String, &String)| {
        name.parse().map_err(|why: UnknownSecretName| UnexpectedOutput {
            program: PROGRAM,
            why: format!("{name}: {why}"),
        })
    };
    there.map(read).collect()
}

/// Generates the missing secrets; existing ones are not changed.
pub fn generate(cluster: &ClusterName, missing: &BTreeSet<Secret>) -> Command {
    let missing = serde_json::to_string(missing).expect("a list of names");
    let argv = ["nix8s", "secrets", "generate", "--names-on-stdin", cluster.as_str()];
    Command { changes_keys: true, ..Command::local(argv, SHORT_TIMEOUT).with_stdin(missing) }
}

/// Prints a machine's secret files, for the program that copies them. The host key of the machine's `installer` stays valid until
/// [`forget_provisional_keys`].
pub fn request_files(cluster: &ClusterName, machine: &MachineName, installer: Option<&PublicKey>) -> Command {
    let mut argv = vec!["nix8s", "-o", "json", "secrets", "files", cluster.as_str(), machine.as_str()];
    argv.extend(installer.into_iter().flat_map(|key| ["--installer-key", key.as_str()]));
    Command::local(argv, SHORT_TIMEOUT)
}

/// Prints the keys that unlock a machine's disks, in the format of [`request_files`].
pub fn request_unlock_keys(cluster: &ClusterName, machine: &MachineName) -> Command {
    Command::local(
        ["nix8s", "-o", "json", "secrets", "files", cluster.as_str(), machine.as_str(), "--unlock"],
        SHORT_TIMEOUT,
    )
}

/// A file as [`request_files`] prints it.
#[derive(Serialize, Deserialize)]
struct Printed {
    mode: u32,
    text: String,
}

/// Renders the output of [`request_files`].
pub fn render_files(files: &BTreeMap<String, File>) -> Redacted {
    let to_printed = |file: &File| Printed { mode: file.mode, text: file.text.expose().to_owned() };
    let all: BTreeMap<&String, Printed> = files.iter().map(|(path, file)| (path, to_printed(file))).collect();
    serde_json::to_string(&all).expect("strings and numbers").into()
}

/// Parses the output of [`request_files`].
///
/// # Errors
/// If the output has an unexpected format. The error does not quote the output, which may contain secrets.
pub fn parse_files(stdout: &Redacted) -> Result<BTreeMap<String, File>, UnexpectedOutput> {
    let wrong =
        |_| UnexpectedOutput { program: "nix8s secrets files", why: "it is not a list of files".to_owned() };
    let all: BTreeMap<String, Printed> = serde_json::from_str(stdout.expose()).map_err(wrong)?;
    Ok(all.into_iter().map(|(path, file)| (path, File { text: file.text.into(), mode: file.mode })).collect())
}

/// The user's own secrets.
#[derive(Debug)]
pub struct UserValues {
    /// The values, by name.
    pub secrets: UserSecrets,
    /// A secret that is mixed into digests of the values. Otherwise a weak password could be guessed from the event log.
    pub salt: Redacted,
}

/// Prints the user's own secrets.
pub fn request_user_values(cluster: &ClusterName) -> Command {
    Command::local(["nix8s", "-o", "json", "secrets", "values", cluster.as_str()], SHORT_TIMEOUT)
}

/// Renders the output of [`request_user_values`].
pub fn render_user_values(values: &UserValues) -> Redacted {
    let secrets: BTreeMap<_, _> = values.secrets.iter().map(|(name, value)| (name, value.expose())).collect();
    serde_json::json!([secrets, values.salt.expose()]).to_string().into()
}

/// Parses the output of [`request_user_values`].
///
/// # Errors
/// If the output has another format. The error does not quote the output.
pub fn parse_user_values(stdout: &Redacted) -> Result<UserValues, UnexpectedOutput> {
    let (secrets, salt): (BTreeMap<String, String>, String) =
        serde_json::from_str(stdout.expose()).map_err(|_| UnexpectedOutput {
            program: "nix8s secrets values",
            why: "it is not a map of secrets".to_owned(),
        })?;
    Ok(UserValues {
        secrets: secrets.into_iter().map(|(name, value)| (name, value.into())).collect(),
        salt: salt.into(),
    })
}

/// Forgets the host keys that were accepted for a machine before it got its generated key.
pub fn forget_provisional_keys(cluster: &ClusterName, machine: &MachineName) -> Command {
    Command::local(["nix8s", "secrets", "settled", cluster.as_str(), machine.as_str()], SHORT_TIMEOUT)
}

/// Prints the keys to log in with, for the ssh-agent of a run.
pub fn request_login_keys(cluster: &ClusterName) -> Command {
    Command::local(["nix8s", "-o", "json", "secrets", "logins", cluster.as_str()], SHORT_TIMEOUT)
}

/// Renders the output of [`request_login_keys`].
pub fn render_login_keys(keys: &[Redacted]) -> Redacted {
    let all: Vec<&str> = keys.iter().map(Redacted::expose).collect();
    serde_json::to_string(&all).expect("strings").into()
}

/// Parses the output of [`request_login_keys`].
///
/// # Errors
/// If the output has an unexpected format. The error does not quote the output, which may contain secrets.
pub fn parse_logins(stdout: &Redacted) -> Result<Vec<Redacted>, UnexpectedOutput> {
    let wrong =
        |_| UnexpectedOutput { program: "nix8s secrets logins", why: "it is not a list of keys".to_owned() };
    let all: Vec<String> = serde_json::from_str(stdout.expose()).map_err(wrong)?;
    Ok(all.into_iter().map(Redacted::from).collect())
}

/// Prints the cloud-init user data for new virtual machines, which lets nix8s log in and sets a known host key.
pub fn request_first_boot_data(cluster: &ClusterName, machines: &BTreeSet<&MachineName>) -> Command {
    let machines = serde_json::to_string(machines).expect("a list of names");
    let argv = ["nix8s", "-o", "json", "secrets", "first-boot", cluster.as_str()];
    Command::local(argv, SHORT_TIMEOUT).with_stdin(machines)
}

/// Accepts the host keys that [`request_first_boot_data`] gave to virtual machines which have just been created.
pub fn accept_first_boot_keys(cluster: &ClusterName, machines: &BTreeSet<&MachineName>) -> Command {
    let machines = serde_json::to_string(machines).expect("a list of names");
    let argv = ["nix8s", "-o", "json", "secrets", "first-boot", cluster.as_str(), "--created"];
    Command::local(argv, SHORT_TIMEOUT).with_stdin(machines)
}

/// Renders the output of [`request_first_boot_data`].
pub fn render_first_boot_data(texts: &BTreeMap<MachineName, Redacted>) -> Redacted {
    let all: BTreeMap<&MachineName, &str> = texts.iter().map(|(name, text)| (name, text.expose())).collect();
    serde_json::to_string(&all).expect("strings").into()
}

/// Parses the output of [`request_first_boot_data`].
///
/// # Errors
/// If the output has an unexpected format. The error does not quote the output, which contains secrets.
pub fn parse_first_boot(stdout: &Redacted) -> Result<BTreeMap<MachineName, Redacted>, UnexpectedOutput> {
    let wrong = |_| UnexpectedOutput {
        program: "nix8s secrets first-boot",
        why: "it is not a map of strings".to_owned(),
    };
    let all: BTreeMap<MachineName, String> = serde_json::from_str(stdout.expose()).map_err(wrong)?;
    Ok(all.into_iter().map(|(name, text)| (name, text.into())).collect())
}

/// The error of `nix8s secrets` if new secrets would be encrypted for no key.
pub const NO_RECIPIENT: &str = "the secrets have no recipient";

/// Known error messages of `nix8s secrets`.
pub(super) const MESSAGES: &[ErrorMessage] = &[permanent(
    NO_RECIPIENT,
    "run `nix8s secrets generate` to create an identity, or list recipients in `secrets.recipients`",
)];

/// Compares the stored kubeconfig of a cluster with its API server.
pub fn check_kubeconfig(cluster: &ClusterName) -> Command {
    Command::local(["nix8s", "-o", "json", "kubeconfig", cluster.as_str(), "--check"], SHORT_TIMEOUT)
}

/// Parses the output of [`check_kubeconfig`].
///
/// # Errors
/// If the output is not `missing`, `stale` or `works`.
pub fn parse_kubeconfig_check(
    stdout: &str,
) -> Result<crate::state::observed::KubeconfigSeen, UnexpectedOutput> {
    parse_json("nix8s kubeconfig --check", stdout)
}
