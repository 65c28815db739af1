//! The objects that a cluster should contain.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKey;
use nix8s_core::objects::ObjectKind;
use nix8s_core::redacted::redactor::redact_strings_of;
use nix8s_core::tool::objects::PrintedSet;
use serde_json::Value;

use crate::redaction::redact;

/// The objects that a cluster should contain, by set.
#[derive(Default)]
pub struct Wanted {
    /// All sets, in the order of the configuration.
    pub sets: Vec<WantedSet>,
    /// The output of `nix8s objects`, and when it was printed.
    pub printed: Option<(Timestamp, Vec<PrintedSet>)>,
    /// The set of each object, by its [`name`].
    pub owners: BTreeMap<String, String>,
}

/// What an object is called in every version of its API.
pub fn name(id: &ObjectId) -> String {
    format!("{} {id}", id.kind.group())
}

/// A set of objects.
pub struct WantedSet {
    /// Its name.
    pub name: String,
    /// Digest of all its objects.
    pub digest: String,
    /// Its objects.
    pub objects: Vec<WantedObject>,
    /// Why it cannot be applied.
    pub problems: Vec<String>,
    /// Kinds that the API server does not have yet.
    pub lacks: BTreeSet<ObjectKind>,
}

/// An object that the cluster should contain.
pub struct WantedObject {
    /// Its identity.
    pub id: ObjectId,
    /// The object as it is applied.
    pub object: Value,
    /// Its digest, without the values that change with each rendering.
    pub digest: String,
    /// JSON pointers to these values: those of an existing object are kept.
    pub generated: Vec<String>,
    /// Whether it was made from an encrypted file.
    pub was_encrypted: bool,
}

impl WantedObject {
    /// Redacts a message of the API server about this object. Such messages quote invalid values.
    pub fn redact_message(&self, message: &str) -> String {
        if self.was_encrypted || self.id.kind.is("", "Secret") {
            redact_strings_of(&self.object, message)
        } else {
            redact(message).into_owned()
        }
    }
}

impl WantedObject {
    /// Whether each rendering makes another certificate. It fits only what was made with it, such as its authority.
    pub fn makes_certificate(&self) -> bool {
        let is_certificate = |at: &String| {
            let text = self.object.pointer(at).and_then(Value::as_str).unwrap_or_default();
            let decoded = STANDARD.decode(text).ok().and_then(|bytes| String::from_utf8(bytes).ok());
            decoded.as_deref().unwrap_or(text).contains("-----BEGIN ")
        };
        self.generated.iter().any(is_certificate)
    }
}

impl WantedSet {
    /// Its objects, by their identity.
    pub fn by_key(&self) -> BTreeMap<ObjectKey<'_>, &WantedObject> {
        self.objects.iter().map(|wanted| (wanted.id.key(), wanted)).collect()
    }

    /// Whether the generated certificates of a set are all replaced, because some of its objects with one do not exist.
    pub fn renews_certificates(&self, exists: impl Fn(&WantedObject) -> bool) -> bool {
        let mut there = self.objects.iter().filter(|wanted| wanted.makes_certificate()).map(exists);
        let first = there.next();
        there.any(|is_there| Some(is_there) != first)
    }
}

impl Wanted {
    /// The set with this name.
    pub fn set(&self, name: &str) -> Option<&WantedSet> {
        self.sets.iter().find(|set| set.name == name)
    }

    /// Whether a set contains this object.
    pub fn has(&self, id: &ObjectId) -> bool {
        self.owners.contains_key(&name(id))
    }
}
