//! A public SSH key whose format has been checked.

use serde::Deserialize;
use serde::Serialize;

/// The only type of key that nix8s generates and that a report may contain.
const KIND: &str = "ssh-ed25519";

/// A public SSH key: `ssh-ed25519 AAAA…`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PublicKey(String);

impl PublicKey {
    /// The key in the format of known_hosts.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> Self {
        key.0
    }
}

impl TryFrom<String> for PublicKey {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let mut words = text.split_whitespace();
        match (words.next(), words.next().filter(|key| is_base64(key))) {
            // The rest of the line is a comment.
            (Some(KIND), Some(key)) => Ok(Self(format!("{KIND} {key}"))),
            _ => Err(format!("it is not an {KIND} key")),
        }
    }
}

fn is_base64(text: &str) -> bool {
    let is_it = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
    !text.is_empty() && text.len() <= 100 && text.bytes().all(is_it)
}
