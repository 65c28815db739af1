//! Parses age recipients and identities, including those of plugins such as age-plugin-yubikey.

use std::io::IsTerminal;
use std::path::Path;

use age::Encryptor;
use age::Identity;
use age::Recipient;
use age::plugin;
use age::secrecy::SecretString;
use age::x25519;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::syntax::text::decode_lossy;

use crate::computer::askpass;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::stream::write_stderr;

/// Whether a recipient needs no plugin, so that a machine can encrypt for it.
pub fn is_native(recipient: &str) -> bool {
    recipient.parse::<x25519::Recipient>().is_ok()
}

/// Prepares the encryption of one file. This runs the plugins of the recipients.
pub fn create_encryptor(recipients: &[String]) -> Result<Encryptor, CliError> {
    let keys: Vec<Box<dyn Recipient>> =
        recipients.iter().map(|text| parse_recipient(text)).collect::<Result<_, _>>()?;
    Encryptor::with_recipients(keys.iter().map(AsRef::as_ref)).map_err(|error| {
        CliError::new(ErrorKind::Configuration, "could not encrypt for the age recipients").because(error)
    })
}

fn parse_recipient(text: &str) -> Result<Box<dyn Recipient>, CliError> {
    if let Ok(native) = text.parse::<x25519::Recipient>() {
        return Ok(Box::new(native));
    }
    if let Ok(tagged) = text.parse::<age::tag::Recipient>() {
        return Ok(Box::new(tagged));
    }
    let Ok(recipient) = text.parse::<plugin::Recipient>() else {
        let hint = if text.starts_with("age1") {
            "The recipient's checksum is wrong. Copy the recipient again, from `age-keygen -y FILE` or \
             from the age plugin."
        } else {
            "For SSH keys, PGP and key services, set `secrets.provider: sops`."
        };
        return Err(
            CliError::new(ErrorKind::Configuration, format!("{text:?} is not an age recipient")).hint(hint)
        );
    };
    let name = recipient.plugin();
    let plugin = plugin::RecipientPluginV1::new(name, std::slice::from_ref(&recipient), &[], Terminal);
    Ok(Box::new(plugin.map_err(|_| explain_missing_plugin(name))?))
}

fn explain_missing_plugin(name: &str) -> CliError {
    CliError::new(
        ErrorKind::NoProgram,
        format!("an age key needs the plugin age-plugin-{name}, which is not installed"),
    )
    .hint("Install the plugin in the PATH of nix8s. Encryption needs the plugin, but not the hardware key.")
}

fn read_identity_file(path: &Path) -> Result<Redacted, CliError> {
    let bytes = std::fs::read(path).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read the age identity {}", path.display()))
            .because(error)
    })?;
    Ok(Redacted::new(decode_lossy(&bytes)))
}

/// The recipients of the identities in a file.
pub fn read_recipients(path: &Path) -> Result<Vec<String>, CliError> {
    read_identities(path)?;
    Ok(crate::computer::identity::list_recipients(read_identity_file(path)?.expose()))
}

/// The identities in a file. Native identities come first, because a hardware key may ask the user for a touch.
pub fn read_identities(path: &Path) -> Result<Vec<Box<dyn Identity>>, CliError> {
    let text = read_identity_file(path)?;
    let lines = || text.expose().lines().map(str::trim);
    let native = lines().filter_map(|line| line.parse::<x25519::Identity>().ok());
    let mut keys: Vec<Box<dyn Identity>> = native.map(|key| Box::new(key) as _).collect();
    let mut missing_plugin = None;
    for identity in lines().filter_map(|line| line.parse::<plugin::Identity>().ok()) {
        match plugin::IdentityPluginV1::new(identity.plugin(), std::slice::from_ref(&identity), Terminal) {
            Ok(plugin) => keys.push(Box::new(plugin)),
            Err(_) => missing_plugin = Some(explain_missing_plugin(identity.plugin())),
        }
    }
    if !keys.is_empty() {
        return Ok(keys);
    }
    Err(missing_plugin.unwrap_or_else(|| {
        CliError::new(
            ErrorKind::Secrets,
            format!("{} has no age identity that nix8s can use", path.display()),
        )
        .hint("The file needs a line that starts with AGE-SECRET-KEY-1 or AGE-PLUGIN-.")
    }))
}

/// Passes the messages and questions of a plugin to the user.
#[derive(Clone)]
struct Terminal;

impl age::Callbacks for Terminal {
    fn display_message(&self, message: &str) {
        write_stderr(&format!("{}\n", crate::output::escape_controls(message)));
    }

    fn confirm(&self, _message: &str, _yes: &str, _no: Option<&str>) -> Option<bool> {
        None
    }

    fn request_public_string(&self, _description: &str) -> Option<String> {
        None
    }

    fn request_passphrase(&self, description: &str) -> Option<SecretString> {
        // A subprocess of the reconcile loop is in the background, where reading the terminal would stop the process.
        let answer =
            std::io::stderr().is_terminal().then(|| askpass::ask_at_terminal(&format!("{description}: ")))?;
        Some(answer.ok()?.expose().into())
    }
}
