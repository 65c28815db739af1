//! The report that an installer, booted over the network, sends to the boot server: its hardware and its host
//! key.
//!
//! The kernel arguments contain the URL for reports, the digest of the server's certificate, and the keys that may log in.

use serde::Deserialize;
use serde::Serialize;

use super::discover::Discovered;
pub use crate::tool::ssh::PublicKey;

/// The kernel argument with the URL for reports.
const URL_ARGUMENT: &str = "nix8s.report=https://";
/// The kernel argument with the SHA-256 of the server's certificate.
const PIN_ARGUMENT: &str = "nix8s.pin=";
/// The kernel argument for each key that may log in; a unit of the image reads it
/// (`nix/provisioners/netboot.nix`).
const KEY_ARGUMENT: &str = "nix8s.key=";

/// The report of an installer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The hardware of the machine.
    pub hardware: Discovered,
    /// The installer's SSH host key.
    pub host_key: PublicKey,
    /// Whether a disk has the identity mark of a system that nix8s installed.
    #[serde(default)]
    pub is_installed: bool,
}

/// Where a machine reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receiver<'a> {
    /// The server's address with its port.
    pub address: &'a str,
    /// The path, with the token.
    pub path: &'a str,
    /// The SHA-256 of the server's certificate.
    pub pin: &'a str,
}

/// The kernel arguments of an image: where it reports, and which keys (`ssh-ed25519 AAAA…`) may log in.
pub fn format_kernel_arguments(to: &Receiver<'_>, logins: &[PublicKey]) -> String {
    let Receiver { address, path, pin } = to;
    let keys = logins.iter().filter_map(|key| key.as_str().split(' ').nth(1));
    let keys: String = keys.map(|key| format!(" {KEY_ARGUMENT}{key}")).collect();
    format!("{URL_ARGUMENT}{address}{path} {PIN_ARGUMENT}{pin}{keys}")
}

/// Reads from the kernel arguments where a machine reports. Without a digest, no server is trusted.
pub fn parse_receiver(arguments: &str) -> Option<Receiver<'_>> {
    let value = |name| arguments.split_whitespace().find_map(|word| word.strip_prefix(name));
    let url = value(URL_ARGUMENT)?;
    let (address, path) = url.split_at(url.find('/')?);
    Some(Receiver { address, path, pin: value(PIN_ARGUMENT).unwrap_or_default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_for_reports_is_read_from_kernel_arguments() {
        let key = |text: &str| PublicKey::try_from(text.to_owned());
        let login = key("ssh-ed25519 AAAAC3Nz+/= deploy").unwrap();
        let to = Receiver { address: "10.0.0.1:8443", path: "/v1/x", pin: "ab" };
        let text = format_kernel_arguments(&to, &[login]);
        assert_eq!(text, "nix8s.report=https://10.0.0.1:8443/v1/x nix8s.pin=ab nix8s.key=AAAAC3Nz+/=");
        assert_eq!(parse_receiver(&format!("quiet {text}")), Some(to));
        assert_eq!(parse_receiver("quiet"), None);
        for wrong in
            ["", "ssh-rsa AAAA", "ssh-ed25519", "ssh-ed25519 $(id)", "ssh-ed25519 A\n* ssh-ed25519 B;"]
        {
            assert_eq!(key(wrong).ok().filter(|key| key.as_str() != "ssh-ed25519 A"), None, "{wrong}");
        }
    }
}
