//! Recognises names whose values are secrets: of variables, of chart values, of keys in settings.

/// Substrings that mark a name as secret, in lower case without punctuation.
const SECRET_SUBSTRINGS: &[&str] =
    &["password", "passwd", "passphrase", "apikey", "privatekey", "credential"];

/// Suffixes that mark a name as secret.
const SECRET_SUFFIXES: &[&str] = &["token", "secret"];

/// Suffixes of names whose value is the credential itself, in lower case without punctuation.
const CREDENTIAL_ENDS: &[&str] = &[
    "password",
    "passwd",
    "passphrase",
    "token",
    "apikey",
    "privatekey",
    "secretkey",
    "accesskey",
    "accountkey",
    "authkey",
    "customerkey",
    "joinkey",
    "licensekey",
    "masterkey",
    "presharedkey",
    "encryptionkey",
    "signingkey",
    "clientsecret",
    "credentials",
    "connstr",
    "connectionstring",
    "psk",
    "secretkeybase",
    "bindpw",
    "erlangcookie",
    "dsn",
    "authorization",
];

fn strip_punctuation(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// Whether a value with this name may be a secret or contain secrets: `adminPassword`, `DB_TOKEN`, `passwords`.
pub fn is_secret(name: &str) -> bool {
    let letters = strip_punctuation(name);
    SECRET_SUBSTRINGS.iter().any(|part| letters.contains(part))
        || SECRET_SUFFIXES.iter().any(|end| letters.ends_with(end))
        || is_credential(name)
}

/// Whether a string with this name is a credential. Unlike [`is_secret`], this excludes names such as `passwordFile` and `tlsSecret`,
/// whose values only say where a credential is.
pub fn is_credential(name: &str) -> bool {
    let letters = strip_punctuation(name);
    let last_word = name.rsplit(['_', '.']).next().unwrap_or(name);
    !letters.contains("existing")
        && (CREDENTIAL_ENDS.iter().any(|end| letters.ends_with(end))
            // The error about a misspelt key shows the key's line.
            || (letters.starts_with('p') && !letters.ends_with('s') && strsim::damerau_levenshtein(&letters, "password") == 1)
            || ["secret", "pass", "pwd"].iter().any(|word| last_word.eq_ignore_ascii_case(word)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_secrets_are_recognised() {
        assert!(["adminPassword", "DB_TOKEN", "api-key", "clientSecret"].into_iter().all(is_secret));
        assert!(!["secretName", "tokens", "imagePullSecrets", "user"].into_iter().any(is_secret));
    }

    #[test]
    fn nix_recognises_the_same_credentials() {
        let nix = include_str!("../../../../../nix/lib/without-credentials.nix");
        assert!(nix.contains(&format!("endings = \"{}\";", CREDENTIAL_ENDS.join("|"))));
    }
}
