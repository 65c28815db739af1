//! Logins for the page. A login needs the password and a connection from this computer, and expires after some hours.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use axum::http::HeaderMap;
use axum::http::HeaderName;
use axum::http::header::HOST;
use axum::http::header::ORIGIN;
use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_core::value::digest::sha256;
use nix8s_core::value::syntax::text;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;

/// The file with the password, in the state directory. Its name cannot collide with a cluster's, because cluster names contain no
/// dots.
const PASSWORD_FILE: &str = "page.password";

/// How long a login is valid.
const SESSION_LIFETIME: SignedDuration = SignedDuration::from_hours(12);

/// The maximum number of logins. The oldest is removed first.
const SESSIONS_MAX: usize = 100;

/// Letters and digits except those that look alike: 32, so that each has 5 bits.
const LETTERS: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// The password, and the valid logins.
pub struct Logins {
    /// The path of the password file.
    pub place: PathBuf,
    password: String,
    sessions: Mutex<Sessions>,
}

impl Logins {
    /// Reads the password from a state directory, or creates a password if the file is missing or damaged.
    ///
    /// # Errors
    /// When the password file cannot be read or written.
    pub fn open(state: &Path) -> io::Result<Self> {
        let place = state.join(PASSWORD_FILE);
        // Two servers may start at the same time.
        let _held = file::lock_directory(state)?;
        let is_typed = |word: &str| {
            !word.is_empty() && !word.contains(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER)
        };
        let password = match std::fs::read(&place).map(|bytes| text::decode_lossy(&bytes).trim().to_owned()) {
            Ok(password) if is_typed(&password) => password,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(_) | Err(_) => {
                let password = format_password(&generate_random_bytes()?);
                file::replace_private_files(
                    &[(place.clone(), format!("{password}\n").as_bytes())],
                    Durability::Fsync,
                )?;
                password
            }
        };
        Ok(Self { place, password, sessions: Mutex::default() })
    }

    /// The password, for the terminal.
    pub fn password(&self) -> &str {
        &self.password
    }

    /// Logs in with a password. Returns the value of the browser's cookie, or `None` if the password is wrong.
    ///
    /// # Errors
    /// When there are no random numbers.
    pub fn log_in(&self, password: &str, now: Timestamp) -> io::Result<Option<String>> {
        // Digests are compared, so that the timing of the comparison reveals nothing about the password.
        if sha256(password.trim().as_bytes()) != sha256(self.password.as_bytes()) {
            return Ok(None);
        }
        let (cookie, form) = (format_hex(&generate_random_bytes()?), format_hex(&generate_random_bytes()?));
        self.sessions().add(&cookie, form, now);
        Ok(Some(cookie))
    }

    /// The CSRF token of a login, if the login is valid.
    pub fn find_csrf_token(&self, cookie: &str, now: Timestamp) -> Option<String> {
        self.sessions().find_csrf_token(cookie, now)
    }

    /// Ends a login.
    pub fn log_out(&self, cookie: &str) {
        self.sessions().0.remove(&sha256(cookie.as_bytes()));
    }

    fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Logins, by the digest of their cookie.
#[derive(Default)]
struct Sessions(BTreeMap<String, Session>);

struct Session {
    until: Timestamp,
    form: String,
}

impl Sessions {
    fn add(&mut self, cookie: &str, form: String, now: Timestamp) {
        self.0.retain(|_, session| session.until > now);
        if self.0.len() >= SESSIONS_MAX {
            let oldest = self.0.iter().min_by_key(|(_, session)| session.until).map(|(key, _)| key.clone());
            oldest.and_then(|oldest| self.0.remove(&oldest));
        }
        self.0.insert(sha256(cookie.as_bytes()), Session { until: now + SESSION_LIFETIME, form });
    }

    fn find_csrf_token(&self, cookie: &str, now: Timestamp) -> Option<String> {
        let session = self.0.get(&sha256(cookie.as_bytes())).filter(|session| session.until > now)?;
        Some(session.form.clone())
    }
}

/// Whether a form was sent by a page of this server, according to the browser.
pub fn is_same_origin(headers: &HeaderMap) -> bool {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    // Browsers only send this header over HTTPS and to localhost. It is checked first, because a proxy may have changed the `Host`
    // header.
    if let Some(site) = text(HeaderName::from_static("sec-fetch-site")) {
        return site == "same-origin";
    }
    text(ORIGIN).is_none_or(|origin| origin.split_once("://").map(|(_, host)| host) == text(HOST))
}

/// The environment variable with further host names of the page, separated by commas.
pub const ALLOWED_HOSTS: &str = "NIX8S_ALLOWED_HOSTS";

/// Whether a `Host` header is an IP address, `localhost`, or in the comma-separated list `allowed`.
pub fn is_allowed_host(header: &str, allowed: &str) -> bool {
    let Ok(authority) = header.parse::<axum::http::uri::Authority>() else { return false };
    let host = authority.host().trim_matches(['[', ']']).trim_end_matches('.');
    let mut names = allowed.split(',').map(str::trim).filter(|name| !name.is_empty()).chain(["localhost"]);
    host.parse::<IpAddr>().is_ok() || names.any(|name| name.eq_ignore_ascii_case(host))
}

/// Whether this is a loopback address, so that a password sent from it does not cross a network unencrypted.
pub fn is_loopback(from: IpAddr) -> bool {
    from.to_canonical().is_loopback()
}

fn generate_random_bytes() -> io::Result<[u8; 16]> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(bytes)
}

fn format_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A password that is easy to type: 16 letters in groups of four, 80 bits.
fn format_password(bytes: &[u8; 16]) -> String {
    let letters: Vec<char> = bytes.iter().map(|byte| char::from(LETTERS[usize::from(byte % 32)])).collect();
    letters.chunks(4).map(|group| group.iter().collect::<String>()).collect::<Vec<_>>().join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(hour: i64) -> Timestamp {
        Timestamp::from_second(hour * 3600).unwrap()
    }

    #[test]
    fn a_login_with_the_password_is_valid_for_some_hours() {
        let state = tempfile::tempdir().unwrap();
        let logins = Logins::open(state.path()).unwrap();
        assert_eq!(logins.password().len(), 19);
        assert_eq!(Logins::open(state.path()).unwrap().password(), logins.password(), "it stays the same");
        for wrong in ["", "x", &logins.password()[1..]] {
            assert_eq!(logins.log_in(wrong, at(0)).unwrap(), None, "{wrong}");
        }
        let cookie = logins.log_in(&format!(" {} ", logins.password()), at(0)).unwrap().unwrap();
        assert!(logins.find_csrf_token(&cookie, at(11)).is_some());
        assert_eq!(
            (logins.find_csrf_token(&cookie, at(12)), logins.find_csrf_token("", at(0))),
            (None, None)
        );
        logins.log_out(&cookie);
        assert_eq!(logins.find_csrf_token(&cookie, at(1)), None);
    }

    #[test]
    fn only_this_user_can_read_the_password() {
        use std::os::unix::fs::PermissionsExt;
        let state = tempfile::tempdir().unwrap();
        let logins = Logins::open(state.path()).unwrap();
        assert_eq!(std::fs::metadata(&logins.place).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn forms_of_other_sites_are_recognised() {
        let sent = |pairs: &[(&'static str, &'static str)]| {
            let pairs = pairs.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            is_same_origin(&pairs.collect::<HeaderMap>())
        };
        assert!(sent(&[("host", "127.0.0.1:8090"), ("origin", "http://127.0.0.1:8090")]));
        assert!(!sent(&[("host", "127.0.0.1:8090"), ("origin", "http://127.0.0.1:9000")]));
        assert!(!sent(&[("host", "127.0.0.1:8090"), ("origin", "null")]));
        assert!(!sent(&[("host", "a"), ("origin", "http://a"), ("sec-fetch-site", "cross-site")]));
        assert!(sent(&[
            ("host", "inside"),
            ("origin", "https://outside"),
            ("sec-fetch-site", "same-origin")
        ]));
    }

    #[test]
    fn passwords_are_only_accepted_from_this_computer() {
        let from = |ip: &str| is_loopback(ip.parse().unwrap());
        assert!(from("127.0.0.1") && from("::1") && from("::ffff:127.0.0.1"));
        assert!(!from("192.168.1.7") && !from("2001:db8::1"));
    }

    #[test]
    fn only_addresses_and_listed_names_are_allowed_hosts() {
        let is_allowed = |host| is_allowed_host(host, "desk, nix8s.example.com,");
        assert!(
            ["127.0.0.1:9108", "[::1]:9108", "localhost", "Desk:80", "nix8s.example.com."]
                .into_iter()
                .all(is_allowed)
        );
        assert!(
            !["", "evil.example:9108", "127.0.0.1.evil.example", "localhost.evil.example"]
                .into_iter()
                .any(is_allowed)
        );
    }
}
