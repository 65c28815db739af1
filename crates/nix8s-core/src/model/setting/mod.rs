//! The definition of a setting: its name, the kind of its value, its default and its description. The tables of settings are in
//! `input/schema/`, `provision/` and `distribution/`.

pub mod file;
pub mod form;

use form::Form;

use self::file::FileKind;

/// The kind of a value.
#[derive(Debug, Clone, Copy)]
pub enum Kind {
    /// Any value, passed on unchanged.
    Any,
    /// Any map, passed on unchanged.
    AnyMap,
    /// `true` or `false`.
    Flag,
    /// A whole number within these bounds.
    Int(i64, i64),
    /// A number within these bounds.
    Number(f64, f64),
    /// A string of this form.
    Text(&'static Form),
    /// One of these words. The second list has deprecated spellings.
    Words(&'static [&'static str], &'static [&'static str]),
    /// A list.
    List(&'static Self),
    /// A map with keys that are defined by nix8s.
    Table(&'static [&'static [Key]]),
    /// A map with keys that the user chooses.
    Named(&'static Form, &'static Self),
    /// One of two kinds, distinguished by whether the value is a map, a list or neither.
    Either(&'static [Self]),
}

/// A key of a table.
#[derive(Debug, Clone, Copy)]
pub struct Key {
    /// The key's name.
    pub name: &'static str,
    /// The kind of the key's value.
    pub kind: Kind,
    /// The default, as the user would write it. `None` if there is none, or the description explains it.
    pub default: Option<&'static str>,
    /// A description in one sentence.
    pub about: &'static str,
    /// Whether the key is supported, deprecated or secret.
    pub note: KeyStatus,
    /// What the key configures; `None` for the scope of its table.
    pub scope: Option<Scope>,
    /// Whether nix8s resolves `${secret:NAME}` in the value, at any depth.
    pub resolves_secrets: bool,
    /// The kind of file that the value names.
    pub file: Option<FileKind>,
    /// The part of a system that a change of the value affects.
    pub part: Option<Part>,
}

/// A part of a machine's system. The part decides whether a change of a setting restarts Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// Kubernetes on every machine that the key applies to.
    Kubernetes,
    /// Kubernetes on control planes. Only for keys of a cluster.
    ControlPlane,
    /// The network.
    Network,
    /// Anything that changes without an interruption.
    Other,
}

/// What a key configures. A key of a cluster or a machine has the scope [`Scope::System`], unless its row says otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The generated NixOS systems. The key is refused if the systems come from the user's own flake.
    System,
    /// The generated NixOS systems. Next to the user's own flake, the key causes only a warning, because releases have accepted it there.
    ToleratedSystem,
    /// nix8s itself, and possibly the generated systems too.
    Both,
    /// Only nix8s itself. Nix never gets the key, which may therefore have credentials.
    Nix8s,
}

/// The status of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyStatus {
    /// A supported key.
    Now,
    /// A deprecated spelling of the named key. Without a replacement, nix8s ignores the key, and the key's description says why.
    Older(Option<&'static str>),
    /// A secret, which is never shown.
    Secret,
}

/// A supported key.
pub const fn key(name: &'static str, kind: Kind, about: &'static str) -> Key {
    Key {
        name,
        kind,
        default: None,
        about,
        note: KeyStatus::Now,
        scope: None,
        resolves_secrets: false,
        file: None,
        part: None,
    }
}

/// A supported key with a default.
pub const fn key_with_default(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    about: &'static str,
) -> Key {
    Key { default: Some(default), ..key(name, kind, about) }
}

/// A deprecated spelling of the key `now`, which has the description.
pub const fn deprecated_key(name: &'static str, kind: Kind, now: &'static str) -> Key {
    Key { note: KeyStatus::Older(Some(now)), ..key(name, kind, "") }
}

/// A deprecated key that has no replacement. `why` completes the sentence "The key has no effect: …".
pub const fn ignored_key(name: &'static str, kind: Kind, why: &'static str) -> Key {
    Key { note: KeyStatus::Older(None), ..key(name, kind, why) }
}

/// A key whose value is never shown.
pub const fn secret_key(name: &'static str, kind: Kind, about: &'static str) -> Key {
    Key { note: KeyStatus::Secret, ..key(name, kind, about) }
}

/// A list of one-line strings.
pub const TEXTS: Kind = Kind::List(&Kind::Text(&form::TEXT));
/// A list of words without spaces.
pub const WORDS: Kind = Kind::List(&Kind::Text(&form::WORD));

/// The role of a machine.
pub const ROLE: Kind = Kind::Words(&["control-plane", "worker", "none"], &["server", "agent"]);

impl Key {
    /// Sets what this key and the keys below it configure.
    pub const fn with_scope(self, scope: Scope) -> Self {
        Self { scope: Some(scope), ..self }
    }

    /// Declares that the value names files of this kind.
    pub const fn with_file(self, kind: FileKind) -> Self {
        Self { file: Some(kind), ..self }
    }

    /// Declares the part of a system that this key, and the keys below it, affect. Inside a list or a map with the user's names, only
    /// the row of that list or map counts.
    pub const fn with_part(self, part: Part) -> Self {
        Self { part: Some(part), ..self }
    }

    /// Allows references to secrets in the value. The code that uses the value has to resolve them.
    pub const fn with_secrets(self) -> Self {
        Self { resolves_secrets: true, ..self }
    }

    /// The key's default as JSON: a string for string settings, otherwise the parsed value.
    pub fn default_value(&self) -> Option<serde_json::Value> {
        let text = self.default?;
        let is_text = matches!(self.kind, Kind::Text(_) | Kind::Words(..));
        Some(serde_json::from_str(text).ok().filter(|_| !is_text).unwrap_or_else(|| text.into()))
    }
}

/// Look-ups in the schema.
impl Kind {
    /// The position of a key in the order of the reference. Unknown keys come last.
    pub fn find_key_position(&self, key: &str) -> usize {
        self.keys().iter().position(|known| known.name == key).unwrap_or(usize::MAX)
    }

    /// The alternatives of [`Kind::Either`], or the kind itself.
    fn alternatives(&self) -> Vec<&Self> {
        match self {
            Self::Either(kinds) => kinds.iter().flat_map(Self::alternatives).collect(),
            kind => vec![kind],
        }
    }

    /// The keys of a table, in the order of the schema.
    pub fn keys(&self) -> Vec<&'static Key> {
        let mut keys = Vec::new();
        for kind in self.alternatives() {
            if let Self::Table(tables) = kind {
                keys.extend(tables.iter().flat_map(|table| table.iter()));
            }
        }
        keys
    }

    /// The kinds of the values in lists and in maps with names that users choose, each with its notation in paths: `[]` or `.*`.
    pub fn list_element_kinds(&self) -> Vec<(&'static str, &'static Self)> {
        let mut insides = Vec::new();
        for kind in self.alternatives() {
            if let Self::Named(_, below) = kind {
                insides.push((".*", *below));
            }
            if let Self::List(below) = kind {
                insides.push(("[]", *below));
            }
        }
        insides
    }

    /// A key of a table.
    pub fn key(&self, name: &str) -> Option<&'static Key> {
        match self {
            Self::Table(tables) => tables.iter().flat_map(|table| table.iter()).find(|key| key.name == name),
            Self::Either(kinds) => kinds.iter().find_map(|kind| kind.key(name)),
            _ => None,
        }
    }

    /// The kind of the value of a key.
    pub fn find_value_kind(&self, key: &str) -> Option<&'static Self> {
        match self {
            Self::Named(_, below) => Some(below),
            Self::Either(kinds) => kinds.iter().find_map(|kind| kind.find_value_kind(key)),
            _ => self.key(key).map(|known| &known.kind),
        }
    }

    /// The default of a key of this table, which must have one.
    pub fn default_of(&self, key: &str) -> &'static str {
        self.key(key).and_then(|key| key.default).expect("callers only ask for keys that have a default")
    }

    /// The kind of the items of a list.
    pub fn find_item_kind(&self) -> Option<&'static Self> {
        match self {
            Self::List(below) => Some(below),
            Self::Either(kinds) => kinds.iter().find_map(Self::find_item_kind),
            _ => None,
        }
    }
}
