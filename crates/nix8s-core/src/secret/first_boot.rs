//! The cloud-init configuration for the first boot of a new virtual machine: who may log in, and which SSH host key the machine
//! uses until NixOS is installed.

use serde_json::json;
use sha2::Digest;
use sha2::Sha256;

use crate::value::redacted::Redacted;

/// Derives the seed of the temporary host key that a machine uses before it is installed. The seed reveals nothing about the real
/// host key, because anyone who can read the VM's settings can read the temporary key.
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
