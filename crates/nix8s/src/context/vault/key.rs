//! Generates tokens and SSH keys, and derives public keys.

use std::io;

use nix8s_core::value::redacted::Redacted;
use ssh_key::LineEnding;
use ssh_key::PrivateKey;
use ssh_key::private::Ed25519Keypair;

/// The characters of tokens: k3s handles only these safely.
const ALPHABET: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// The length of a token: 285 bits.
const TOKEN_LENGTH: usize = 48;

/// A new token.
pub fn generate_token() -> io::Result<Redacted> {
    let mut out = String::with_capacity(TOKEN_LENGTH);
    while out.len() < TOKEN_LENGTH {
        let mut bytes = [0; 2 * TOKEN_LENGTH];
        getrandom::fill(&mut bytes).map_err(io::Error::other)?;
        // The highest byte values are rejected, because they would make some characters more likely than others (modulo bias).
        let usable = bytes.iter().filter(|byte| usize::from(**byte) < 256 / ALPHABET.len() * ALPHABET.len());
        let left = TOKEN_LENGTH - out.len();
        out.extend(usable.take(left).map(|byte| char::from(ALPHABET[usize::from(*byte) % ALPHABET.len()])));
        bytes.fill(0);
    }
    Ok(Redacted::new(out))
}

/// A new ed25519 key in the format of OpenSSH.
pub fn generate_private_key(comment: &str) -> io::Result<Redacted> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(io::Error::other)?;
    let key = derive_private_key(&seed, comment);
    seed.fill(0);
    key
}

/// Derives an ed25519 key from a seed, in the format of OpenSSH.
pub fn derive_private_key(seed: &[u8; 32], comment: &str) -> io::Result<Redacted> {
    let pair = Ed25519Keypair::from_seed(seed);
    let key = PrivateKey::new(pair.into(), comment).map_err(io::Error::other)?;
    let text = key.to_openssh(LineEnding::LF).map_err(io::Error::other)?;
    Ok(Redacted::new(text.as_str()))
}

/// The public key of a private key, without a comment.
pub fn derive_public_key(private: &Redacted) -> Result<String, String> {
    let key = PrivateKey::from_openssh(private.expose()).map_err(|_| "it is damaged".to_owned())?;
    if key.is_encrypted() {
        return Err("it has a passphrase".to_owned());
    }
    if key.algorithm() != ssh_key::Algorithm::Ed25519 {
        return Err("it is not an ed25519 key".to_owned());
    }
    let text = key.public_key().to_openssh().map_err(|_| "it is damaged".to_owned())?;
    Ok(text.split(' ').take(2).collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_long_plain_and_never_the_same() {
        let [a, b] = [generate_token().unwrap(), generate_token().unwrap()];
        assert_ne!(a, b);
        assert_eq!(a.expose().len(), TOKEN_LENGTH);
        assert_eq!(nix8s_core::secret::document::check_token(a.expose()), None);
        assert!(a.expose().bytes().all(|b| b.is_ascii_alphanumeric()));
    }

    #[test]
    fn a_key_has_its_public_half() {
        let [a, b] =
            [generate_private_key("host-key/w1").unwrap(), generate_private_key("host-key/w1").unwrap()];
        let [public_a, public_b] = [derive_public_key(&a).unwrap(), derive_public_key(&b).unwrap()];
        assert!(public_a.starts_with("ssh-ed25519 AAAA") && public_a != public_b, "{public_a}");
        assert_eq!(derive_public_key(&"nothing".into()), Err("it is damaged".to_owned()));
    }

    /// Compares our keys with the output of ssh-keygen.
    #[test]
    fn openssh_reads_our_keys() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("key");
        let key = generate_private_key("deploy-key").unwrap();
        nix8s_engine::real::private::write_new_file(
            &path,
            &nix8s_core::secret::delivery::File::private(key.clone()),
        )
        .unwrap();
        match std::process::Command::new("ssh-keygen").arg("-y").arg("-f").arg(&path).output() {
            Ok(output) => {
                let output = String::from_utf8_lossy(&output.stdout);
                assert_eq!(output.trim(), format!("{} deploy-key", derive_public_key(&key).unwrap()));
            }
            Err(_) => nix8s_lab::report_skipped("OpenSSH's ssh-keygen is not on the PATH"),
        }
    }
}
