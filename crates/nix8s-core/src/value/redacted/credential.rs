//! Finds credentials that users have written into their configuration: by the name of the key, in URLs, and in assignments and flags.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::LazyLock;

use regex_lite::Regex;

use super::MARK;
use super::word::is_credential;

/// `NAME=VALUE`, `name: value` and `--name value`, without the value.
static ASSIGNMENT: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?:([\w.-]+)"?(?: ?= ?|: |:")|(--[\w-]+) )["']?(?:Bearer |Basic )?"#)
        .expect("a test compiles the pattern")
});

/// `user:password@host:port` without a scheme. The digest of an image looks similar, but has no port.
static BARE_LOGIN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?:^|[\s"'=])[\w.-]+:([^\s"'/][^\s"']*)@[\w-]+\.[\w.-]+:\d+"#)
        .expect("a test compiles the pattern")
});

/// Whether a value is a literal that could be a credential. References to secrets or variables, booleans and placeholders are not.
fn is_literal(value: &str) -> bool {
    !["", "true", "false", "yes", "no", "|", MARK].contains(&value)
        && !["${", "$(", "{{"].iter().any(|start| value.contains(start))
}

/// Finds the passwords of all URLs in a string. In an HTTP URL without a password, the user name counts as a token.
pub fn find_url_passwords(text: &str) -> Vec<Range<usize>> {
    let find_password = |(scheme_end, separator): (usize, &str)| {
        let start = scheme_end + separator.len();
        let authority = text[start..].split(|c: char| c.is_whitespace() || "/?#\"\\".contains(c)).next()?;
        // A password that is not percent-encoded can end the authority early, and then takes the place of the port.
        let is_cut_short = !authority.contains(['@', '['])
            && authority.split_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_err());
        let authority = if is_cut_short { text[start..].split_whitespace().next()? } else { authority };
        let login = authority.rsplit_once('@')?.0;
        // A reference contains a colon too.
        let colon = login.match_indices(':').map(|(at, _)| at).find(|at| !login[..*at].ends_with("${secret"));
        let is_http = ["http", "https"].iter().any(|scheme| text[..scheme_end].ends_with(scheme));
        let offset = colon.map(|at| at + 1).or(is_http.then_some(0))?;
        is_literal(&login[offset..]).then(|| start + offset..start + login.len())
    };
    let mut found: Vec<_> = text.match_indices("://").filter_map(find_password).collect();
    if text.contains('@') {
        let passwords = BARE_LOGIN.captures_iter(text).filter_map(|captures| captures.get(1));
        found.extend(passwords.filter(|found| is_literal(found.as_str())).map(|found| found.range()));
    }
    found.sort_by_key(|range| range.start);
    found
}

/// The name under which the value of `key` in the map `parent` is judged. The URL of a webhook is usually its only credential.
pub fn name_value<'n>(parent: &str, key: &'n str) -> &'n str {
    if (parent, key) == ("notify", "url") { "token" } else { key }
}

/// The credentials in a string that is stored under this name, in order. The ranges may overlap.
pub fn find_credentials(name: &str, text: &str) -> Vec<Range<usize>> {
    if is_credential(name) {
        return is_literal(text).then_some(0..text.len()).into_iter().collect();
    }
    let mut found = find_url_passwords(text);
    found.extend(text.match_indices("PRIVATE KEY-----").filter_map(|(at, label)| {
        text[..at].rsplit("-----").next()?.starts_with("BEGIN ").then_some(())?;
        let start = at + label.len();
        Some(start..text[start..].find("-----END").map_or(text.len(), |length| start + length))
            .filter(|body| is_literal(text[body.clone()].trim()))
    }));
    // Most strings have no assignment, and the pattern is slow.
    if ["=", ": ", ":\"", "--"].iter().any(|sign| text.contains(sign)) {
        found.extend(ASSIGNMENT.captures_iter(text).filter_map(|captures| {
            captures.get(1).or(captures.get(2)).filter(|name| is_credential(name.as_str()))?;
            let start = captures.get(0)?.end();
            let quote = text[..start].chars().next_back().filter(|c| "\"'".contains(*c));
            let is_end = |c: char| {
                quote.map_or_else(|| c.is_whitespace() || "\"'".contains(c), |quote| c == quote || c == '\n')
            };
            let value = text[start..].split(is_end).next()?;
            (is_literal(value) && !value.starts_with(['$', '-'])).then(|| start..start + value.len())
        }));
    }
    found.sort_by_key(|range| range.start);
    found
}

/// Replaces sorted ranges of a string.
pub fn replace_ranges<'t>(text: &'t str, ranges: &[Range<usize>], replacement: &str) -> Cow<'t, str> {
    if ranges.is_empty() {
        return text.into();
    }
    let (mut replaced, mut end) = (String::new(), 0);
    for range in ranges {
        if range.start >= end {
            replaced.extend([&text[end..range.start], replacement]);
        }
        end = end.max(range.end);
    }
    (replaced + &text[end..]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hide(name: &str, text: &str) -> String {
        replace_ranges(text, &find_credentials(name, text), "*").into_owned()
    }

    #[test]
    fn credentials_are_found_by_name_in_urls_and_in_assignments() {
        for (name, text, expected) in [
            ("secretAccessKey", "a b", "*"),
            ("DB_PASS", "x", "*"),
            ("pasword", "x", "*"),
            ("url", "http://svc:a/b#c@proxy:3128", "http://svc:*@proxy:3128"),
            ("url", "svc:a@proxy.example.com:3128", "svc:*@proxy.example.com:3128"),
            ("default", "http://svc:p@ss@proxy:3128/a@b", "http://svc:*@proxy:3128/a@b"),
            ("url", "https://ghp_x@github.com/a", "https://*@github.com/a"),
            (
                "extraFlags",
                "--vpn-auth=name=tailscale,joinKey=x --token y",
                "--vpn-auth=name=tailscale,joinKey=* --token *",
            ),
            (
                "text",
                "DB_PASSWORD='a b' curl -H \"Authorization: Bearer x\"",
                "DB_PASSWORD='*' curl -H \"Authorization: Bearer *\"",
            ),
            ("text", "{\"password\":\"x\"}\nconn_str = pg://a:b@c", "{\"password\":\"*\"}\nconn_str = *"),
        ] {
            assert_eq!(hide(name, text), expected);
        }
    }

    #[test]
    fn references_and_locations_of_credentials_stay() {
        for (name, text) in [
            ("passwordFile", "/run/password"),
            ("existingSecretKey", "key"),
            ("proxyPass", "http://127.0.0.1:80"),
            ("password", "${secret:db}"),
            ("image", "nginx:1.2@sha256:01 https://host:8443/a@b http://[::1]/a@b"),
            (
                "url",
                "https://${secret:user}:${secret:db}@host https://${secret:token}@host ssh://git@host oci://host/a@sha256:0",
            ),
            ("text", "TOKEN=$OTHER login --password --stdin"),
        ] {
            assert_eq!(hide(name, text), text);
        }
    }

    proptest::proptest! {
        #[test]
        fn no_password_of_a_url_survives(before in "(token|[=: '\"ä$@-]|://){0,8}", after in "(token|[=: '\"ä$@-]|://){0,8}") {
            let hidden = hide("text", &format!("{before} https://me:hunter2@host/{after}"));
            proptest::prop_assert!(!hidden.contains("hunter2"));
        }
    }
}
