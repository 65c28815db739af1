//! Explains why Nix could not download an input of a flake, such as nixpkgs.

use std::fmt;

/// A download that failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DownloadFailure {
    /// What could not be downloaded and why, as a fragment of a sentence.
    pub text: String,
    /// What to do about it, as a sentence.
    pub advice: &'static str,
    /// Whether the configuration is the cause, so that waiting does not help.
    pub is_misconfigured: bool,
}

const RATE_LIMIT: &str =
    "Wait up to an hour, or add `access-tokens = github.com=TOKEN` to ~/.config/nix/nix.conf.";
const TOKEN: &str = "Renew or remove the token under `access-tokens` in nix.conf.";
const BRANCH: &str =
    "Correct `nixpkgs` (in a flake, the input). Releases have names such as nixos-26.05 and nixos-26.11.";
const ADDRESS: &str =
    "Correct the input, or its revision in the lock file. A private repository needs `access-tokens`.";
const CERTIFICATE: &str =
    "Check this computer's clock. If a proxy inspects TLS, set NIX_SSL_CERT_FILE to its CA bundle.";
const NETWORK: &str =
    "Check this computer's network and DNS, or set https_proxy. Then run the command again.";

/// Finds the download that made Nix fail. Downloads that Nix only warned about do not count.
pub fn explain_download_failure(stderr: &str) -> Option<DownloadFailure> {
    let mut lines = stderr.lines().map(str::trim);
    let failed = lines.find_map(|line| line.strip_prefix("error: unable to download '"))?;
    let (url, reason) = failed.split_once("': ")?;
    let has_status = |status: u32| reason.starts_with(&format!("HTTP error {status}"));
    // The body of the response follows on later lines.
    let is_limited = has_status(429) || lines.any(|line| line.contains("rate limit exceeded"));
    let branch = url.split_once("/commits/").map(|(_, branch)| branch).filter(|_| has_status(422));
    let (cause, advice) = match branch {
        Some(branch) => (format!("the branch {branch} does not exist"), BRANCH),
        None if is_limited => ("the server's rate limit is exceeded".to_owned(), RATE_LIMIT),
        None if has_status(401) => ("the server refuses the access token".to_owned(), TOKEN),
        None if has_status(404) => (format!("{url} does not exist"), ADDRESS),
        None if reason.contains("certificate") => (reason.to_owned(), CERTIFICATE),
        None => (reason.to_owned(), NETWORK),
    };
    Some(DownloadFailure {
        text: format!("Nix cannot download {}: {cause}", name_source(url)),
        advice,
        is_misconfigured: branch.is_some() || has_status(404),
    })
}

/// Names a download's source: a GitHub repository by its flake reference, and anything else by its URL.
fn name_source(url: &str) -> String {
    let path = ["https://api.github.com/repos/", "https://github.com/"]
        .iter()
        .find_map(|site| url.strip_prefix(site));
    path.map_or_else(
        || url.to_owned(),
        |path| format!("github:{}", path.split('/').take(2).collect::<Vec<_>>().join("/")),
    )
}

impl fmt::Display for DownloadFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}", self.text, self.advice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output of Nix 2.26, with the reason that it gives for a download.
    fn explain(reason: &str) -> DownloadFailure {
        let stderr = format!(
            "error:\n       … while fetching the input 'github:NixOS/nixpkgs/nixos-26.12'\n\n       error: unable to download \
             'https://api.github.com/repos/NixOS/nixpkgs/commits/nixos-26.12': {reason}\n"
        );
        explain_download_failure(&stderr).unwrap()
    }

    #[test]
    fn each_cause_has_its_own_advice() {
        let http = |status: u32, message: &str| {
            format!("HTTP error {status}\n\n       response body:\n\n       {{\"message\":\"{message}\"}}")
        };
        for (reason, advice, is_misconfigured) in [
            (
                "Could not resolve hostname (6) Could not resolve host: api.github.com".to_owned(),
                NETWORK,
                false,
            ),
            ("SSL peer certificate or SSH remote key was not OK (60)".to_owned(), CERTIFICATE, false),
            (http(403, "API rate limit exceeded for 192.0.2.1."), RATE_LIMIT, false),
            (http(429, "Too Many Requests"), RATE_LIMIT, false),
            (http(403, "Forbidden by the proxy"), NETWORK, false),
            (http(401, "Bad credentials"), TOKEN, false),
            (http(404, "Not Found"), ADDRESS, true),
            (http(422, "No commit found for SHA: nixos-26.12"), BRANCH, true),
        ] {
            let failure = explain(&reason);
            assert_eq!((failure.advice, failure.is_misconfigured), (advice, is_misconfigured), "{reason}");
        }
        assert_eq!(
            explain(&http(422, "")).text,
            "Nix cannot download github:NixOS/nixpkgs: the branch nixos-26.12 does not exist"
        );
    }

    #[test]
    fn a_download_that_was_retried_is_not_the_cause() {
        let stderr = "warning: error: unable to download 'https://x': HTTP error 429; retrying in 268 ms\nerror: syntax error";
        assert_eq!(explain_download_failure(stderr), None);
    }
}
