//! Removes anything that looks like a secret from text that others will read.
//!
//! The patterns err on the side of removing too much: the result is read by people who look for a bug, not by programs.

use std::sync::LazyLock;

use regex_lite::Captures;
use regex_lite::Regex;

use super::REMOVED;
use super::VALUE_MIN;

/// Words in names whose values are secret. `key` alone is not listed: most keys are public, or belong to a map. The first word
/// also matches misspellings of `password`, because an error about a misspelt key shows the key's line.
const SECRET_NAME_PATTERN: &str = "pas+[wor]{2,3}d|passwd|passphrase|passwort|secret|token|credential|client-key-data|client-certificate-data|\
    private[-_]?key|secret[-_]?key|access[-_]?key|api[-_]?key|encryption[-_]?key|preshared[-_]?key|authorization|cookie|htpasswd|pass\\b|pwd\\b";

/// A quoted value: as in JSON inside JSON, in JSON, and in YAML.
const QUOTED: &str = r#"\\"(?:[^"\\]|\\[^"])*\\"|"(?:[^"\\]|\\.)*"|'[^']*'"#;

/// Patterns of secrets. `$1` and `$3` are kept.
const PATTERNS: &[&str] = &[
    // k3s: K10, the digest of the certificate authority, user and password. Also without the digest.
    r#"()(K10[0-9A-Za-z]{8,}(?:::(?:\\.|[^\s"\\])*)?)()"#,
    r#"()([A-Za-z0-9]*::(?:server|node|agent):(?:\\.|[^\s"\\])+)()"#,
    // Tokens of kubeadm.
    r"(^|[^A-Za-z0-9.])([a-z0-9]{6}\.[a-z0-9]{16})($|[^A-Za-z0-9])",
    // Tokens of k0s: compressed kubeconfigs in Base64.
    r"()(H4sI[A-Za-z0-9+/]{12,}=*)()",
    // JSON Web Tokens, of service accounts for example.
    r"()(eyJ[A-Za-z0-9_-]{8,}\.[A-Za-z0-9_-]+(?:\.[A-Za-z0-9_-]*)?)()",
    // Identities of age.
    r"()((?i:AGE-SECRET-KEY-|AGE-PLUGIN-)[A-Za-z0-9-]+)()",
    // Base64 of anything in PEM.
    r"()(LS0tLS1CRUdJTi[A-Za-z0-9+/=]+)()",
    // Passwords in the format of crypt(5).
    r#"()(\$(?:1|2[abxy]?|5|6|7|y|gy|argon2[a-z]*)\$[^\s"':]+)()"#,
    // GitHub, GitLab, Slack, AWS.
    r"()((?:gh[pousr]_|github_pat_|glpat-|xox[a-z]-|AKIA|ASIA)[A-Za-z0-9_-]{12,})()",
    // Arguments of curl and sshpass, and the shared password of keepalived.
    r#"((?:-u|--user)[\\"',]*[ \t=]+[\\"']*[^\s:"']+:)([^\s"']+)()"#,
    r#"((?:sshpass[ \t\\"',]+-p|auth_pass)[ \t\\"',]*)([^\s"']+)()"#,
    // Credentials in HTTP headers.
    r"((?i:bearer|basic)[ \t]+)([A-Za-z0-9._~+/-]{6,}=*)()",
    // user:password@ in a URL, and anything else before @ that is not just a user name.
    r#"([A-Za-z][A-Za-z0-9+.-]*://)([^\s/?#@:"]*:[^\s/?#"]*)(@)"#,
    r#"((?i:https?)://)([^\s/?#@"]+)(@)"#,
];

/// Returns the text without anything that looks like a secret.
pub fn remove_secret_shapes(text: &str) -> String {
    static SHAPES: LazyLock<Shapes> = LazyLock::new(Shapes::compile);
    SHAPES.remove_from(text)
}

struct Shapes {
    patterns: Vec<Regex>,
    private_key: Regex,
    /// A name and the rest of its line in YAML or in a sentence, if nothing marks the end of the value.
    rest: Regex,
    named: Regex,
    flag: Regex,
    block: Regex,
}

impl Shapes {
    fn compile() -> Self {
        let regex = |text: &str| Regex::new(text).expect("a test compiles it");
        Self {
            patterns: PATTERNS.iter().map(|text| regex(text)).collect(),
            private_key: regex(r"-----BEGIN [A-Z0-9 ]*PRIVATE KEY"),
            rest: regex(&format!(
                r#"((?i)[a-z0-9_.-]*(?:{SECRET_NAME_PATTERN})[a-z0-9_.-]*[ \t]*:[ \t]+)([^\s"'{{\[|>&*!][^"\n\\]*)()"#
            )),
            named: regex(&format!(
                r#"((?i)[a-z0-9_.-]*(?:{SECRET_NAME_PATTERN})[a-z0-9_.-]*(?:\\?["'])?[ \t]*[:=][ \t]*)({QUOTED}|[^\s,}}\]&"'\\]+)()"#
            )),
            flag: regex(&format!(
                r#"((?im)(?:^|[\s"'\[(,=])--?[a-z0-9-]*(?:{SECRET_NAME_PATTERN})(?:\\?["'])?(?:,\s*|\s+))({QUOTED}|[^\s"'\\-][^\s"'\\]*)()"#
            )),
            block: regex(&format!(
                r#"^([ \t-]*)["']?(?i)[A-Za-z0-9_.-]*(?:{SECRET_NAME_PATTERN})[A-Za-z0-9_.-]*["']?[ \t]*:[ \t]*[|>][0-9+-]*[ \t]*$"#
            )),
        }
    }

    fn remove_from(&self, text: &str) -> String {
        let mut out = self.remove_private_keys(text);
        out = self.remove_secret_blocks(&out);
        for pattern in &self.patterns {
            let replaced = pattern
                .replace_all(&out, |found: &Captures<'_>| format!("{}{REMOVED}{}", &found[1], &found[3]));
            out = replaced.into_owned();
        }
        for pattern in [&self.rest, &self.named, &self.flag] {
            let replaced = pattern.replace_all(&out, |found: &Captures<'_>| {
                format!("{}{}{}", &found[1], choose_replacement(&found[2]), &found[3])
            });
            out = replaced.into_owned();
        }
        out
    }

    /// Removes PEM private keys from the BEGIN line to the END line, whatever prefix the lines have. If the END line is missing,
    /// removes the rest of the text.
    fn remove_private_keys(&self, text: &str) -> String {
        let (mut out, mut rest) = (String::with_capacity(text.len()), text);
        while let Some(begin) = self.private_key.find(rest) {
            out.push_str(&rest[..begin.start()]);
            out.push_str(REMOVED);
            rest = &rest[begin.end()..];
            // The last line of a key has the same prefix as the first.
            let Some(end) = rest.find("-----END ") else { return out };
            let after = &rest[end + "-----END ".len()..];
            rest = after.find("-----").map_or("", |at| &after[at + "-----".len()..]);
        }
        out.push_str(rest);
        out
    }

    /// Removes multi-line strings in YAML below a name whose value is secret.
    fn remove_secret_blocks(&self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        let mut within: Option<usize> = None;
        for line in text.split_inclusive('\n') {
            let bare = line.trim_end_matches(['\n', '\r']);
            let indent = bare.len() - bare.trim_start().len();
            if let Some(outer) = within {
                if bare.trim().is_empty() || indent > outer {
                    continue;
                }
                within = None;
            }
            out.push_str(line);
            if let Some(found) = self.block.captures(bare) {
                within = Some(found[1].len());
                out.push_str(&format!("{}  {REMOVED}\n", &found[1].replace('-', " ")));
            }
        }
        out
    }
}

/// The replacement for a value. Its quotes are kept, so that JSON stays valid; numbers, booleans and
/// structures are not secrets.
fn choose_replacement(value: &str) -> String {
    /// Empty values, and placeholders.
    const PLAIN: [&str; 10] =
        ["", "true", "false", "null", "~", "|", ">", "|-", REMOVED, crate::value::redacted::MARK];
    let quote = ["\\\"", "\"", "'"].into_iter().find(|quote| value.starts_with(quote)).unwrap_or_default();
    let bare = value.strip_prefix(quote).unwrap_or(value);
    let bare = bare.strip_suffix(quote).unwrap_or(bare);
    let is_number = bare.len() < VALUE_MIN && bare.parse::<f64>().is_ok();
    if is_number || PLAIN.contains(&bare) || bare.starts_with(['{', '[']) {
        return value.to_owned();
    }
    format!("{quote}{REMOVED}{quote}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scrubbed(text: &str) -> String {
        remove_secret_shapes(text)
    }

    #[test]
    fn everything_that_looks_like_a_secret_is_removed() {
        let digest = "0123456789abcdef".repeat(4);
        for (text, left) in [
            (format!("token K10{digest}::server:hunter2 is used"), "token (removed) is used"),
            ("joined with abcdef.0123456789abcdef.".to_owned(), "joined with (removed)."),
            ("joins with H4sIAAAAAAAC/2yV0Y7iOhBE3w==".to_owned(), "joins with (removed)"),
            ("eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJrM3MifQ.c2lnbmF0dXJl".to_owned(), "(removed)"),
            ("# AGE-SECRET-KEY-1QQPZRY9 #".to_owned(), "# (removed) #"),
            ("client-key-data: R0hJSktM".to_owned(), "client-key-data: (removed)"),
            ("ca: LS0tLS1CRUdJTiBFQyBQUklWQVRF".to_owned(), "ca: (removed)"),
            ("hash $6$salt$abc/def. end".to_owned(), "hash (removed) end"),
            (
                "git clone https://me:hunter2@git.example.org/x".to_owned(),
                "git clone https://(removed)@git.example.org/x",
            ),
            ("https://hunter2@git.example.org/x".to_owned(), "https://(removed)@git.example.org/x"),
            ("Authorization: Bearer abc.def-ghi".to_owned(), "Authorization: (removed)"),
            ("DB_PASSWORD=hunter2 run".to_owned(), "DB_PASSWORD=(removed) run"),
            (r#"{"password":"hunter \"2\"","a":1}"#.to_owned(), r#"{"password":"(removed)","a":1}"#),
            (r#"say "{\"token\":\"hunter2\"}""#.to_owned(), r#"say "{\"token\":\"(removed)\"}""#),
            ("k3s agent --token hunter2 --server x".to_owned(), "k3s agent --token (removed) --server x"),
            (r#"["k3s","--token","hunter2"]"#.to_owned(), r#"["k3s","--token","(removed)"]"#),
            ("/login?user=a&password=hunter2&x=1".to_owned(), "/login?user=a&password=(removed)&x=1"),
            ("dbPassword: 'hunter2'".to_owned(), "dbPassword: '(removed)'"),
            ("  - password: hunter2 and, more\n    b: 1".to_owned(), "  - password: (removed)\n    b: 1"),
            ("2026 k3s: token: hunter2 of hunter2".to_owned(), "2026 k3s: token: (removed)"),
            (r#"{"said":"token: hunter2 of hunter2"}"#.to_owned(), r#"{"said":"token: (removed)"}"#),
            ("run --password 'hunter2 hunter2' --x".to_owned(), "run --password '(removed)' --x"),
            (r#"["--token", "hunter2 hunter2", "-x"]"#.to_owned(), r#"["--token", "(removed)", "-x"]"#),
            ("curl -u me:hunter2 https://x".to_owned(), "curl -u me:(removed) https://x"),
            ("'curl' '-u' 'me:hunter2'".to_owned(), "'curl' '-u' 'me:(removed)'"),
            (r#"["sshpass", "-p", "hunter2"]"#.to_owned(), r#"["sshpass", "-p", "(removed)"]"#),
            ("auth_pass hunter2".to_owned(), "auth_pass (removed)"),
            ("DB_PASS=hunter2".to_owned(), "DB_PASS=(removed)"),
            ("Cookie: session=hunter2; other=hunter2".to_owned(), "Cookie: (removed)"),
        ] {
            assert_eq!(scrubbed(&text), left, "{text}");
        }
    }

    #[test]
    fn private_keys_are_removed_completely_whatever_precedes_their_lines() {
        let key = "a\nNov 21 k3s: -----BEGIN EC PRIVATE KEY-----\nNov 21 k3s: AAAA\nNov 21 k3s: -----END EC PRIVATE KEY-----\nb";
        assert_eq!(scrubbed(key), "a\nNov 21 k3s: (removed)\nb");
        let json =
            r#"{"k":"-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n","l":1}"#;
        assert_eq!(scrubbed(json), r#"{"k":"(removed)\n","l":1}"#);
        assert_eq!(scrubbed("a -----BEGIN PRIVATE KEY-----\nAAAA\nBBBB"), "a (removed)", "it was cut off");
        let block = "x:\n  dbPassword: |\n    hunter2\n    more\n\n  y: 1\n";
        assert_eq!(scrubbed(block), "x:\n  dbPassword: |\n    (removed)\n  y: 1\n");
        let certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        assert_eq!(scrubbed(certificate), certificate);
    }

    #[test]
    fn text_without_secrets_is_unchanged() {
        for text in [
            "prod-w1 answers at 10.0.0.21 (NixOS 26.05)",
            "ssh -l root -- 10.0.0.21, ssh://root@10.0.0.21",
            "/nix/store/6d5q1gq3p1b0m0v8zrhn9bq6a7kzvj3n-nixos-system-w1-26.05",
            "SHA256:uNiVztksCsDhcc0u9e8BrQXVUpKZIDTMczCvj3tD2vk ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ",
            r#"{"secrets":{"provider":"age"},"token":null,"tokens":2,"secret":true}"#,
            "  \"token\": null,\n  \"tokens\": 2,\n  \"secrets\": {\n  \"passed\": true",
            "1 passed, 2 failed, bypass of nothing",
            r#"{"missing":["token","agent-token","deploy-key"]}"#,
            "version v1.34.3+k3s1, token: (redacted)",
        ] {
            assert_eq!(scrubbed(text), text);
        }
    }
}
