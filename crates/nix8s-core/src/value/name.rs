//! Names and identifiers: each is parsed once, where it enters the program, and is never checked again.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::Deserializer;
use serde::Serialize;
use serde::Serializer;

/// Why a string is not a DNS label (RFC 1123: 1 to 63 of `a-z`, `0-9` and `-`, no `-` at the ends).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a DNS label (RFC 1123): 1 to 63 characters from a-z, 0-9 and -, beginning and ending with a letter or digit"
)]
pub struct NotALabel {
    text: String,
}

/// The text of a name. Planning mostly looks names up in maps, so comparisons are optimised.
#[derive(PartialEq, Eq, Hash)]
struct Label {
    /// The first bytes as a big-endian number, which sorts like the text.
    head: u128,
    text: Box<str>,
}

/// How many bytes the head of a label has.
const HEAD_BYTES: usize = size_of::<u128>();

impl Label {
    fn new(text: &str) -> Self {
        let mut head = [0; HEAD_BYTES];
        head.iter_mut().zip(text.bytes()).for_each(|(place, byte)| *place = byte);
        Self { head: u128::from_be_bytes(head), text: text.into() }
    }
}

impl Ord for Label {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match self.head.cmp(&other.head) {
            Ordering::Equal if self.text.len() >= HEAD_BYTES => self.text.cmp(&other.text),
            order => order,
        }
    }
}

impl PartialOrd for Label {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

fn parse_label(text: &str) -> Result<Arc<Label>, NotALabel> {
    let bytes = text.as_bytes();
    let inner = |b: &u8| b.is_ascii_lowercase() || b.is_ascii_digit() || *b == b'-';
    let good = (1..=63).contains(&bytes.len())
        && bytes.iter().all(inner)
        && bytes[0] != b'-'
        && bytes[bytes.len() - 1] != b'-';
    if good {
        Ok(Arc::new(Label::new(text)))
    } else {
        Err(NotALabel { text: text.chars().take(80).collect() })
    }
}

macro_rules! label_type {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
        pub struct $name(#[schemars(with = "String")] Arc<Label>);

        impl $name {
            /// The name as written.
            pub fn as_str(&self) -> &str {
                &self.0.text
            }
        }

        impl FromStr for $name {
            type Err = NotALabel;
            fn from_str(text: &str) -> Result<Self, NotALabel> {
                parse_label(text).map(Self)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self.as_str(), f)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
                s.serialize_str(self.as_str())
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
                String::deserialize(d)?.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

label_type! {
    /// The name of a cluster: a key of `clusters`.
    ClusterName
}
label_type! {
    /// The name of a member: a key of `clusters.<cluster>.members`.
    MemberName
}
label_type! {
    /// The name of a machine: hostname, Kubernetes node name and flake attribute. By default
    /// `<cluster>-<member>`.
    MachineName
}

/// A MAC address, printed as `aa:bb:cc:dd:ee:ff`; `-` as separator and upper case are accepted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema)]
pub struct MacAddr(#[schemars(with = "String")] [u8; 6]);

/// Why a string is not a MAC address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not a MAC address such as aa:bb:cc:dd:ee:01")]
pub struct NotAMac {
    text: String,
}

impl MacAddr {
    /// Makes an address from its bytes.
    pub fn new(bytes: [u8; 6]) -> Self {
        Self(bytes)
    }

    /// The six bytes of the address.
    pub fn bytes(self) -> [u8; 6] {
        self.0
    }
}

impl FromStr for MacAddr {
    type Err = NotAMac;
    fn from_str(text: &str) -> Result<Self, NotAMac> {
        let wrong = || NotAMac { text: text.chars().take(80).collect() };
        let mut bytes = [0; 6];
        let mut parts = text.split([':', '-']);
        for byte in &mut bytes {
            let part = parts.next().ok_or_else(wrong)?;
            if part.len() != 2 || !part.bytes().all(|b| b.is_ascii_hexdigit()) {
                return Err(wrong());
            }
            *byte = u8::from_str_radix(part, 16).map_err(|_| wrong())?;
        }
        if parts.next().is_some() { Err(wrong()) } else { Ok(Self(bytes)) }
    }
}

impl fmt::Display for MacAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, e, g] = self.0;
        write!(f, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{g:02x}")
    }
}

impl fmt::Debug for MacAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for MacAddr {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for MacAddr {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        String::deserialize(d)?.parse().map_err(serde::de::Error::custom)
    }
}

/// A path below `/nix/store`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct StorePath(Arc<str>);

impl StorePath {
    /// Wraps a path that a program printed, without checking it.
    pub fn new(path: &str) -> Self {
        Self(Arc::from(path))
    }

    /// The whole path.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The first eight characters of the hash: enough to tell two systems apart.
    pub fn short(&self) -> &str {
        let name = self.0.strip_prefix("/nix/store/").unwrap_or(&self.0);
        name.get(..8).unwrap_or(name)
    }
}

impl fmt::Display for StorePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_order_of_their_text() {
        let texts = [
            "a",
            "a-1",
            "a1",
            "b",
            "fifteen-bytes-a",
            "fifteen-bytes-ab",
            "fifteen-bytes-ab-1",
            "fifteen-bytes-ab2",
        ];
        for (one, other) in texts.iter().flat_map(|one| texts.iter().map(move |other| (one, other))) {
            assert_eq!(Label::new(one).cmp(&Label::new(other)), one.cmp(other), "{one} {other}");
        }
    }

    #[test]
    fn labels_are_rfc_1123() {
        for good in ["a", "cp-1", "9", &"x".repeat(63)] {
            assert!(good.parse::<MachineName>().is_ok(), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a.b", "a_b", "$(id)", "../x", "a\0", &"x".repeat(64), "ä"] {
            assert!(bad.parse::<MachineName>().is_err(), "{bad}");
        }
    }

    #[test]
    fn mac_addresses_are_normalised() {
        let mac: MacAddr = "AA-BB-CC-DD-EE-01".parse().unwrap();
        assert_eq!(mac.to_string(), "aa:bb:cc:dd:ee:01");
        for bad in ["aa:bb:cc:dd:ee", "aa:bb:cc:dd:ee:01:02", "+a:bb:cc:dd:ee:01", "", "aabbccddee01"] {
            assert!(bad.parse::<MacAddr>().is_err(), "{bad}");
        }
    }
}
