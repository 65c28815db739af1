//! The checks of the strings with which machines reach registries, proxies and OIDC providers.

use ipnet::IpNet;
use x509_cert::Certificate;

use super::HOST;
use super::check_url;
use super::require;
use crate::value::redacted::reference::has_reference;

type Checked = Result<(), Option<String>>;

fn reject_with_hint(help: &str) -> Checked {
    Err(Some(help.to_owned()))
}

pub(super) fn check_server(text: &str) -> Checked {
    if text.contains('@') {
        return reject_with_hint(
            "remove the credentials from the URL, and set username and password instead",
        );
    }
    let Some((_, rest)) = text.split_once("://") else {
        return reject_with_hint("begin the URL with https:// or http://");
    };
    let authority = rest.split('/').next().unwrap_or_default();
    let port = authority.rsplit_once(':').map(|(_, port)| port).filter(|port| !port.ends_with(']'));
    if port.is_some_and(|port| port.parse::<u16>().is_err()) {
        return reject_with_hint("use a port from 1 to 65535");
    }
    check_url(text).and_then(|()| require(!text.contains(['?', '#', '$'])))
}

pub(super) fn check_issuer(text: &str) -> Checked {
    if text.contains("/.well-known/") {
        return reject_with_hint(
            "remove /.well-known and the rest of the path: the API server adds that path itself",
        );
    }
    require(text.starts_with("https://")).and_then(|()| check_server(text))
}

pub(super) fn check_certificate(text: &str) -> Checked {
    if text.contains("PRIVATE KEY") {
        return reject_with_hint("remove the private key: this value is readable on every machine");
    }
    // The parser panics on empty input.
    if !text.contains("-----END CERTIFICATE-----")
        || Certificate::load_pem_chain(text.trim().as_bytes()).is_err()
    {
        return reject_with_hint(
            "after `ca: |`, paste the whole file, from -----BEGIN CERTIFICATE----- to -----END CERTIFICATE-----",
        );
    }
    Ok(())
}

pub(super) fn check_no_proxy(text: &str) -> Checked {
    if text.contains(',') {
        return reject_with_hint("write one item for each entry, as in [.example.com, 10.0.0.0/8]");
    }
    require((HOST.check)(text).is_ok() || text.parse::<IpNet>().is_ok())
}

pub(super) fn check_secret_reference(text: &str) -> Checked {
    if has_reference(text) {
        return Ok(());
    }
    reject_with_hint("store the value with `nix8s secrets set NAME`, and write ${secret:NAME} in quotes here")
}
