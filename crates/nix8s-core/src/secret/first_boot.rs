//! What cloud-init configures at the first boot of a new virtual machine: who may log in, and which SSH host key it
//! shows until NixOS is installed on it.

use serde_json::json;
use sha2::Digest;
use sha2::Sha256;

use crate::redacted::Redacted;

/// The seed of the host key that a machine shows before it has its own. It says nothing about that one, because
/// every user who can read the settings of a virtual machine can read this key.
pub fn derive_host_key_seed(host_key: &Redacted) -> [u8; 32] {
    let mut digest = Sha256::new();
    digest.update(b"nix8s first boot\0");
    digest.update(host_key.expose().as_bytes());
    digest.finalize().into()
}

/// cloud-init's user data. `keys`: the public keys that may log in as root.
pub fn render_user_data(keys: &[String], private: &Redacted, public: &str) -> Redacted {
    // JSON is YAML.
    let config = json!({
        "disable_root": false,
        "users": [{ "name": "root", "ssh_authorized_keys": keys }],
        // Some clouds give root a password that has to be changed first, and sshd then refuses keys, too.
        "runcmd": [["chage", "--lastday", "-1", "--maxdays", "-1", "root"]],
        "ssh_deletekeys": true,
        "ssh_keys": { "ed25519_private": private.expose(), "ed25519_public": public },
    });
    format!("#cloud-config\n{config}\n").into()
}
