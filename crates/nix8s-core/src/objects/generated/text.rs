//! Finds the random words in a string, such as the password in a URL or in a configuration file.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use regex_lite::Captures;
use regex_lite::Regex;

use crate::value::digest;

/// A bcrypt hash, or the output of `randAlphaNum`, `uuidv4` or `b64enc`.
static WORD: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\$2[aby]\$\d\d\$[./A-Za-z0-9]{53}|[A-Za-z0-9+/_-]+").expect("tests compile it")
});

/// The minimum length of a random word. Shorter words that differ between two renderings are parts of a timestamp.
const RANDOM_MIN: usize = 5;

/// A string in two renderings and in the running release.
pub struct TextVersions {
    pub first: String,
    pub second: String,
    pub former: Option<String>,
}

fn is_hash(word: &str) -> bool {
    word.starts_with('$')
}

fn list_words(text: &str) -> Vec<&str> {
    WORD.find_iter(text).map(|word| word.as_str()).collect()
}

fn decode_word(word: &str) -> Option<String> {
    String::from_utf8(STANDARD_NO_PAD.decode(word.trim_end_matches('=')).ok()?).ok()
}

impl TextVersions {
    /// Whether the renderings differ in single words only. All other values are kept as a whole.
    pub fn is_partly_random(&self) -> bool {
        let mut pairs = list_words(&self.first).into_iter().zip(list_words(&self.second));
        !self.first.contains("-----BEGIN ")
            && WORD.split(&self.first).eq(WORD.split(&self.second))
            && pairs.any(|(first, second)| first == second || is_hash(first))
    }

    /// Pairs each random word with the word of the running release that has the most equal words before it, or else the same length.
    fn match_random_words(&self) -> Vec<(&str, &str)> {
        let [first, second, former] =
            [&self.first, &self.second, self.former.as_deref().unwrap_or_default()].map(list_words);
        let known: BTreeSet<_> = first.iter().collect();
        let mut pairs = Vec::new();
        for new in (0..first.len()).filter(|at| first[*at] != second[*at] && first[*at].len() >= RANDOM_MIN) {
            for old in (0..former.len())
                .filter(|at| former[*at].len() >= RANDOM_MIN && !known.contains(&former[*at]))
            {
                let context = first[..new]
                    .iter()
                    .rev()
                    .zip(former[..old].iter().rev())
                    .take_while(|(a, b)| a == b)
                    .count();
                pairs.push((Reverse((context, first[new].len() == former[old].len())), new, old));
            }
        }
        pairs.sort_unstable();
        let mut matches: Vec<(&str, &str)> = Vec::new();
        for (Reverse(agreement), new, old) in pairs {
            if agreement != (0, false)
                && matches.iter().all(|taken| taken.0 != first[new] && taken.1 != former[old])
            {
                matches.push((first[new], former[old]));
            }
        }
        matches
    }
}

/// The values of the running release, by the new random values that they replace.
pub struct Replacements<'t>(BTreeMap<&'t str, &'t str>);

impl<'t> Replacements<'t> {
    /// Matches the random values of a whole release, so that all copies of a password agree.
    pub fn from_texts(all: &[&'t TextVersions], is_hash_of: fn(&str, &str) -> bool) -> Self {
        let (partial, whole): (Vec<&TextVersions>, Vec<&TextVersions>) =
            all.iter().partition(|texts| texts.is_partly_random());
        let words = partial.into_iter().flat_map(TextVersions::match_random_words);
        let (mut hashes, mut known): (BTreeMap<_, _>, BTreeMap<_, _>) =
            words.partition(|(word, _)| is_hash(word));
        known.extend(
            whole.into_iter().filter_map(|texts| Some((texts.first.as_str(), texts.former.as_deref()?))),
        );
        known.retain(|new, former| !new.is_empty() && !former.is_empty());
        // The hash of a configured password differs by its salt only, and has to follow the configuration.
        hashes.retain(|hash, _| known.keys().any(|password| is_hash_of(password, hash)));
        known.extend(hashes);
        Self(known)
    }

    fn list_passwords(&self) -> impl Iterator<Item = (&'t str, &'t str)> {
        self.0.iter().map(|(new, former)| (*new, *former)).filter(|(new, _)| new.len() >= RANDOM_MIN)
    }

    /// If a word is the SHA-256 of a new password, or base64 text that contains a new password, derives the same word from the
    /// former password.
    fn derive_word(&self, word: &str) -> Option<String> {
        let decoded = decode_word(word).unwrap_or_default();
        self.list_passwords().find_map(|(new, former)| {
            if word.len() == 64 && digest::sha256(new.as_bytes()) == word {
                return Some(digest::sha256(former.as_bytes()));
            }
            // The base64 padding is not part of the word, so the replacement must need the same padding.
            (decoded.contains(new) && new.len() % 3 == former.len() % 3)
                .then(|| STANDARD_NO_PAD.encode(decoded.replace(new, former)))
        })
    }

    /// Whether both values are base64 text that contains the password, such as `user:password`. The rest of such a value follows
    /// the configuration.
    pub fn wraps_password(&self, new: &str, former: &str) -> bool {
        let decoded = decode_word(former).unwrap_or_default();
        self.list_passwords().any(|(_, password)| decoded.contains(password))
            && self.derive_word(new.trim_end_matches('=')).is_some()
    }

    /// The string with the values of the running release, or `None` if nothing is replaced.
    pub fn rewrite(&self, text: &str) -> Option<String> {
        let find_former = |new: &str| {
            self.0
                .get(new)
                .filter(|former| !self.wraps_password(new, former))
                .map(|former| (*former).to_owned())
        };
        let by_words = || {
            WORD.replace_all(text, |word: &Captures<'_>| {
                find_former(&word[0])
                    .or_else(|| self.derive_word(&word[0]))
                    .unwrap_or_else(|| word[0].to_owned())
            })
            .into_owned()
        };
        Some(find_former(text).unwrap_or_else(by_words)).filter(|rewritten| rewritten != text)
    }
}
