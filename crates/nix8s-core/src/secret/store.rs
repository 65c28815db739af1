//! The stored secrets of a cluster: each value, its creation time, and the previous value until all machines have the new value.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::secret::Secret;
use crate::value::redacted::Redacted;
use crate::value::redacted::reference::UserSecrets;

/// The secrets of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterSecrets {
    /// The recipients for which the secrets were last encrypted.
    pub recipients: Vec<String>,
    /// Every secret that exists.
    pub values: BTreeMap<Secret, Value>,
    /// Replaced server tokens, the oldest first.
    pub former_tokens: Vec<FormerToken>,
    /// The user's own secrets.
    pub user: UserSecrets,
}

/// A server token that is no longer valid. k3s encrypts the cluster's own keys in its datastore with the
/// token, so a snapshot can only be restored with the token of that time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FormerToken {
    /// The value of the token.
    pub text: Redacted,
    /// When the token was replaced.
    pub until: Timestamp,
}

impl FormerToken {
    /// The token's name in messages.
    pub fn name(&self) -> String {
        format!("{FORMER_TOKEN_PREFIX}{:.0}", self.until)
    }
}

/// The prefix of a former token's name. The time of its replacement follows.
pub const FORMER_TOKEN_PREFIX: &str = "former-token/";

/// A stored secret with its previous value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    /// The current value.
    pub text: Redacted,
    /// When the value was generated; `None` if the user entered it.
    pub made: Option<Timestamp>,
    /// The previous value, as long as some machines may still have it.
    pub before: Option<Redacted>,
}

/// The current and the previous public key of a key pair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublicKeyHistory {
    /// The current public key.
    pub now: String,
    /// The previous public key.
    pub before: Option<String>,
}

impl PublicKeyHistory {
    /// The current key, followed by the previous key if there is one.
    pub fn all(&self) -> impl Iterator<Item = &str> {
        [Some(self.now.as_str()), self.before.as_deref()].into_iter().flatten()
    }
}

/// The public keys of all key pairs.
pub type PublicKeys = BTreeMap<Secret, PublicKeyHistory>;

/// Why a secret was not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SecretChangeError {
    /// The secret does not exist.
    #[error("does not exist")]
    Missing,
    /// The previous value is still needed, because some machines may not have the current value yet.
    #[error("has an undelivered change, so the machines may still have the previous value")]
    NotDelivered,
    /// The secret has no previous value.
    #[error("has no previous value")]
    NothingBefore,
}

impl ClusterSecrets {
    /// Adds a missing secret; an existing one is not changed.
    pub fn add_if_missing(&mut self, secret: Secret, text: Redacted, at: Timestamp) {
        self.values.entry(secret).or_insert(Value { text, made: Some(at), before: None });
    }

    /// Sets a new value for a secret, and keeps the previous one until [`ClusterSecrets::mark_delivered`].
    ///
    /// # Errors
    /// If the secret does not exist, or its previous value is still needed.
    pub fn rotate(
        &mut self,
        secret: &Secret,
        text: Redacted,
        at: Timestamp,
    ) -> Result<(), SecretChangeError> {
        let value = self.values.get_mut(secret).ok_or(SecretChangeError::Missing)?;
        if value.before.is_some() {
            return Err(SecretChangeError::NotDelivered);
        }
        value.before = Some(std::mem::replace(&mut value.text, text));
        value.made = Some(at);
        Ok(())
    }

    /// Forgets the previous value of a secret, once every machine has the new value.
    ///
    /// # Errors
    /// If the secret does not exist, or has no previous value.
    pub fn mark_delivered(&mut self, secret: &Secret) -> Result<(), SecretChangeError> {
        let value = self.values.get_mut(secret).ok_or(SecretChangeError::Missing)?;
        value.before.take().map(drop).ok_or(SecretChangeError::NothingBefore)
    }

    /// The secrets whose previous value some machines may still have.
    pub fn list_undelivered(&self) -> BTreeSet<Secret> {
        self.values
            .iter()
            .filter(|(_, value)| value.before.is_some())
            .map(|(secret, _)| secret.clone())
            .collect()
    }

    /// Marks values that the user has edited since `earlier` as new, because machines do not have them yet.
    pub fn mark_edited_values(&mut self, earlier: &Self, at: Timestamp) {
        for (secret, value) in &mut self.values {
            let text = earlier.values.get(secret).map(|earlier| &earlier.text);
            if value.before.is_none() && text.is_some_and(|text| *text != value.text) {
                value.before = text.cloned();
            }
        }
        self.retire_missing_tokens(earlier, at);
    }

    /// Records the previous server token as a former token, after it was replaced in the datastore.
    pub fn retire_previous_token(&mut self, at: Timestamp) {
        if let Some(before) = self.values.get(&Secret::Token).and_then(|token| token.before.clone()) {
            self.add_former_token(before, at);
        }
    }

    /// Records the server tokens that only `earlier` contains as former tokens, because they may have been valid until now. A
    /// token that is valid again is removed from the former tokens.
    pub fn retire_missing_tokens(&mut self, earlier: &Self, at: Timestamp) {
        let (here, there) = (self.list_server_tokens(), earlier.list_server_tokens());
        let has_come_back = |text: &Redacted| here.contains(text) && !there.contains(text);
        self.former_tokens.retain(|former| !has_come_back(&former.text));
        for text in there.into_iter().filter(|text| !here.contains(text)) {
            self.add_former_token(text, at);
        }
    }

    fn add_former_token(&mut self, text: Redacted, until: Timestamp) {
        if self.former_tokens.iter().all(|former| former.text != text) {
            self.former_tokens.push(FormerToken { text, until });
        }
    }

    /// Server tokens that may be valid.
    fn list_server_tokens(&self) -> Vec<Redacted> {
        let token = self.values.get(&Secret::Token).cloned();
        token.into_iter().flat_map(|token| [token.before, Some(token.text)]).flatten().collect()
    }

    /// The public keys of all key pairs; `of` derives the public key from a private one.
    ///
    /// # Errors
    /// Returns the secret and the error if `of` fails for a key.
    pub fn derive_public_keys<E>(
        &self,
        of: impl Fn(&Redacted) -> Result<String, E>,
    ) -> Result<PublicKeys, (Secret, E)> {
        let keys = self.values.iter().filter(|(secret, _)| super::is_key(secret));
        let public = |value: &Value| {
            Ok(PublicKeyHistory {
                now: of(&value.text)?,
                before: value.before.as_ref().map(&of).transpose()?,
            })
        };
        keys.map(|(secret, value)| match public(value) {
            Ok(public) => Ok((secret.clone(), public)),
            Err(error) => Err((secret.clone(), error)),
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generating_never_replaces_an_existing_secret() {
        let mut kept = ClusterSecrets::default();
        kept.add_if_missing(Secret::Token, "first".into(), Timestamp::UNIX_EPOCH);
        kept.add_if_missing(Secret::Token, "second".into(), Timestamp::UNIX_EPOCH);
        assert_eq!(kept.values[&Secret::Token].text.expose(), "first");
    }

    #[test]
    fn the_previous_value_is_kept_until_the_new_one_is_delivered() {
        let mut kept = ClusterSecrets::default();
        let at = Timestamp::UNIX_EPOCH;
        assert_eq!(kept.rotate(&Secret::Token, "x".into(), at), Err(SecretChangeError::Missing));
        kept.add_if_missing(Secret::Token, "1".into(), at);
        assert_eq!(kept.mark_delivered(&Secret::Token), Err(SecretChangeError::NothingBefore));
        assert_eq!(kept.rotate(&Secret::Token, "2".into(), at), Ok(()));
        assert_eq!(kept.rotate(&Secret::Token, "3".into(), at), Err(SecretChangeError::NotDelivered));
        let value = &kept.values[&Secret::Token];
        assert_eq!((value.text.expose(), value.before.as_ref().map(Redacted::expose)), ("2", Some("1")));
        assert_eq!(kept.mark_delivered(&Secret::Token), Ok(()));
        assert_eq!(kept.values[&Secret::Token].before, None);
    }

    #[test]
    fn values_that_the_user_edited_count_as_new() {
        let at = Timestamp::UNIX_EPOCH;
        let mut earlier = ClusterSecrets::default();
        for secret in [Secret::Token, Secret::AgentToken, Secret::DeployKey] {
            earlier.add_if_missing(secret, "1".into(), at);
        }
        earlier.rotate(&Secret::AgentToken, "2".into(), at).unwrap();
        let mut edited = earlier.clone();
        for secret in [Secret::Token, Secret::AgentToken] {
            edited.values.get_mut(&secret).unwrap().text = "3".into();
        }
        edited.add_if_missing(Secret::HostKey("w1".parse().unwrap()), "new".into(), at);
        edited.mark_edited_values(&earlier, at);
        let before: Vec<Option<&str>> =
            edited.values.values().map(|value| value.before.as_ref().map(Redacted::expose)).collect();
        assert_eq!(before, [Some("1"), Some("1"), None, None]);
    }

    fn former(kept: &ClusterSecrets) -> Vec<(&str, i64)> {
        kept.former_tokens.iter().map(|former| (former.text.expose(), former.until.as_second())).collect()
    }

    #[test]
    fn former_server_tokens_are_kept_for_snapshots() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut kept = ClusterSecrets::default();
        kept.add_if_missing(Secret::Token, "1".into(), at(0));
        kept.retire_previous_token(at(1));
        assert_eq!(former(&kept), [], "none has taken its place");
        for (text, second) in [("2", 10), ("3", 20)] {
            kept.rotate(&Secret::Token, text.into(), at(second)).unwrap();
            kept.retire_previous_token(at(second + 1));
            kept.mark_delivered(&Secret::Token).unwrap();
        }
        assert_eq!(former(&kept), [("1", 11), ("2", 21)]);
        // A snapshot with the first token was restored, and is updated to the current one.
        let mut edited = kept.clone();
        edited.values.get_mut(&Secret::Token).unwrap().before = Some("1".into());
        edited.retire_missing_tokens(&kept, at(30));
        assert_eq!(former(&edited), [("2", 21)]);
        edited.retire_previous_token(at(31));
        // After an interruption, the call is repeated.
        edited.retire_previous_token(at(41));
        assert_eq!(former(&edited), [("2", 21), ("1", 31)]);
    }

    #[test]
    fn a_server_token_that_the_user_removed_is_kept_and_a_former_one_is_not() {
        let at = Timestamp::UNIX_EPOCH;
        let mut earlier = ClusterSecrets::default();
        earlier.add_if_missing(Secret::Token, "1".into(), at);
        earlier.add_if_missing(Secret::AgentToken, "agent".into(), at);
        earlier.rotate(&Secret::Token, "2".into(), at).unwrap();
        earlier.former_tokens.push(FormerToken { text: "0".into(), until: at });
        let mut edited = ClusterSecrets::default();
        edited.add_if_missing(Secret::Token, "2".into(), at);
        edited.retire_missing_tokens(&earlier, at);
        assert_eq!(former(&edited), [("1", 0)]);
        let mut edited = ClusterSecrets::default();
        edited.retire_missing_tokens(&earlier, at);
        assert_eq!(former(&edited), [("1", 0), ("2", 0)]);
        let mut same = earlier.clone();
        same.retire_missing_tokens(&earlier, at);
        assert_eq!(same, earlier);
    }
}
