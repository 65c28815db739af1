//! The content of the encrypted file: YAML that users may edit.
//!
//! Problems are reported by line number and never quote the content, which is secret.

use std::fmt::Write;

use jiff::Timestamp;
use zeroize::Zeroizing;

use super::ClusterSecrets;
use super::FormerToken;
use super::Value;
use super::is_key;
use super::normalize_private_key;
use crate::model::ClusterName;
use crate::model::MachineName;
use crate::secret::Secret;
use crate::value::redacted::Redacted;
use crate::value::redacted::reference::parse_name;
use crate::value::syntax::parse;
use crate::value::syntax::report::Report;
use crate::value::syntax::tree;
use crate::value::syntax::tree::Entry;
use crate::value::syntax::tree::Tree;

/// The version of this format.
const VERSION: i64 = 1;

/// A problem in the document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {what}")]
pub struct DocumentProblem {
    /// The line number, from 1; 0 means the whole document.
    pub line: u32,
    /// What is wrong.
    pub what: String,
}

/// Writes the document with a cluster's secrets.
pub fn render_secrets(cluster: &ClusterName, kept: &ClusterSecrets) -> Redacted {
    let mut out = Zeroizing::new(String::with_capacity(1024 + 1024 * kept.values.len()));
    let _ = writeln!(
        out,
        "# The secrets of {cluster}. `nix8s secrets edit {cluster}` opens this, checks it and encrypts it again."
    );
    let _ = writeln!(out, "version: {VERSION}\ncluster: {cluster}");
    if !kept.recipients.is_empty() {
        out.push_str("recipients:\n");
        for recipient in &kept.recipients {
            let _ = writeln!(out, "  - {}", quote_string(recipient));
        }
    }
    if !kept.former_tokens.is_empty() {
        out.push_str("# A snapshot of k3s's datastore is restored with the token that was in force when it was made.\nformerTokens:\n");
        for FormerToken { text, until } in &kept.former_tokens {
            let text = Zeroizing::new(quote_string(text.expose()));
            let _ = writeln!(out, "  - until: {until:.0}\n    value: {}", *text);
        }
    }
    if !kept.user.is_empty() {
        out.push_str("user:\n");
        kept.user.iter().for_each(|(name, value)| write_text(&mut out, "", &quote_string(name), value));
    }
    let mut section = None;
    for (secret, value) in &kept.values {
        let (key, indent) = match secret {
            Secret::Token => ("token", ""),
            Secret::AgentToken => ("agentToken", ""),
            Secret::DeployKey => ("deployKey", ""),
            Secret::HostKey(_) => ("hostKeys", "  "),
            Secret::RecoveryKey(_) => ("recoveryKeys", "  "),
            Secret::InitrdKey(_) => ("initrdKeys", "  "),
        };
        if section.replace(key) != Some(key) {
            let _ = writeln!(out, "{key}:");
        }
        if let Some(machine) = secret.machine() {
            let _ = writeln!(out, "{indent}{}:", quote_string(machine.as_str()));
        }
        write_text(&mut out, indent, "value", &value.text);
        if let Some(made) = value.made {
            let _ = writeln!(out, "{indent}  made: {made:.0}");
        }
        if let Some(before) = &value.before {
            write_text(&mut out, indent, "before", before);
        }
    }
    Redacted::new(std::mem::take(&mut *out))
}

fn quote_string(text: &str) -> String {
    // JSON allows some characters that YAML forbids or takes for line breaks.
    let json = Zeroizing::new(serde_json::to_string(text).expect("a string is JSON"));
    let escape = |c: char| {
        if c.is_control() || "\u{2028}\u{2029}\u{feff}\u{fffe}\u{ffff}".contains(c) {
            format!("\\u{:04x}", u32::from(c))
        } else {
            c.to_string()
        }
    };
    json.chars().map(escape).collect()
}

/// Writes strings with several lines as literal blocks, others in quotes.
fn write_text(out: &mut String, indent: &str, key: &str, text: &Redacted) {
    let text = text.expose();
    let is_block = text.ends_with('\n')
        && !text.ends_with("\n\n")
        && text
            .lines()
            .all(|line| !line.is_empty() && line.bytes().all(|b| b.is_ascii_graphic() || b == b' '))
        && !text.starts_with(' ');
    if is_block {
        let _ = writeln!(out, "{indent}  {key}: |");
        for line in text.lines() {
            let _ = writeln!(out, "{indent}    {line}");
        }
    } else {
        let _ = writeln!(out, "{indent}  {key}: {}", *Zeroizing::new(quote_string(text)));
    }
}

/// Reads the document.
///
/// # Errors
/// Returns every problem of an invalid document.
pub fn parse_secrets(cluster: &ClusterName, text: &Redacted) -> Result<ClusterSecrets, Vec<DocumentProblem>> {
    let mut report = Report::for_files(vec![Some("secrets".to_owned())]);
    let tree = parse::parse_source(0, text.expose().as_bytes(), &mut report);
    let problems = report.into_diagnostics();
    let Some(tree) = tree.filter(|_| problems.is_empty()) else {
        // The message may quote the document; the title does not.
        let wrong = problems.iter().map(|problem| DocumentProblem {
            line: problem.place.as_ref().map_or(0, |place| place.line),
            what: crate::value::syntax::code::find(problem.code)
                .map_or(problem.code, |code| code.title)
                .to_owned(),
        });
        let wrong: Vec<DocumentProblem> = wrong.collect();
        return Err(if wrong.is_empty() {
            vec![DocumentProblem { line: 1, what: "the document is empty".to_owned() }]
        } else {
            wrong
        });
    };
    let mut reader = Reader { kept: ClusterSecrets::default(), wrong: Vec::new() };
    reader.read_document(cluster, &tree);
    if reader.wrong.is_empty() { Ok(reader.kept) } else { Err(reader.wrong) }
}

struct Reader {
    kept: ClusterSecrets,
    wrong: Vec<DocumentProblem>,
}

impl Reader {
    fn report_problem(&mut self, tree: &Tree, what: impl Into<String>) {
        self.wrong.push(DocumentProblem { line: tree.span.line, what: what.into() });
    }

    fn read_document(&mut self, cluster: &ClusterName, tree: &Tree) {
        if tree.get("version").and_then(Tree::integer) != Some(VERSION) {
            self.report_problem(tree, format!("expected `version: {VERSION}`: the key is missing, or another version of nix8s wrote the file"));
        }
        if tree.get("cluster").and_then(Tree::text).as_deref() != Some(cluster.as_str()) {
            self.report_problem(
                tree,
                format!("expected `cluster: {cluster}`: are these the secrets of another cluster?"),
            );
        }
        for Entry { key, tree, key_span } in tree.entries() {
            match &**key {
                "version" | "cluster" => {}
                "recipients" => {
                    let texts = tree.items().iter().filter_map(Tree::text).map(|text| text.into_owned());
                    self.kept.recipients = texts.collect();
                }
                "formerTokens" => match &tree.value {
                    tree::Value::List(tokens) => {
                        tokens.iter().for_each(|token| self.read_former_token(token));
                    }
                    _ => self.report_problem(tree, "this is not a list of former tokens"),
                },
                "user" => self.read_user_secrets(tree),
                "token" => self.read_secret(Secret::Token, tree),
                "agentToken" => self.read_secret(Secret::AgentToken, tree),
                "deployKey" => self.read_secret(Secret::DeployKey, tree),
                "hostKeys" => self.read_machine_secrets(Secret::HostKey, tree),
                "recoveryKeys" => self.read_machine_secrets(Secret::RecoveryKey, tree),
                "initrdKeys" => self.read_machine_secrets(Secret::InitrdKey, tree),
                _ => {
                    let what = "unknown key; the known keys are version, cluster, recipients, user, token, agentToken, deployKey, hostKeys, recoveryKeys, initrdKeys and formerTokens";
                    self.wrong.push(DocumentProblem { line: key_span.line, what: what.to_owned() });
                }
            }
        }
    }

    fn read_machine_secrets(&mut self, kind: fn(MachineName) -> Secret, tree: &Tree) {
        for entry in tree.entries() {
            match entry.key.parse() {
                Ok(machine) => self.read_secret(kind(machine), &entry.tree),
                Err(_) => self.report_problem(&entry.tree, "this is not the name of a machine"),
            }
        }
    }

    fn read_secret(&mut self, secret: Secret, tree: &Tree) {
        let known = ["value", "made", "before"];
        if let Some(entry) = tree.entries().iter().find(|entry| !known.contains(&&*entry.key)) {
            let what = "unknown key; the known keys are value, made and before";
            self.wrong.push(DocumentProblem { line: entry.key_span.line, what: what.to_owned() });
        }
        let Some(text) = self.read_value(&secret, tree.get("value").unwrap_or(tree)) else { return };
        let before = tree.get("before").and_then(|tree| self.read_value(&secret, tree));
        let made = tree.get("made").and_then(|made| self.read_time(made));
        self.kept.values.insert(secret, Value { text, made, before });
    }

    fn read_user_secrets(&mut self, tree: &Tree) {
        if !matches!(tree.value, tree::Value::Map(_) | tree::Value::Null) {
            self.report_problem(tree, "this is not a map from names to values");
        }
        for entry in tree.entries() {
            match (parse_name(&entry.key), &entry.tree.value) {
                (Err(rule), _) => self.report_problem(&entry.tree, rule),
                (Ok(name), tree::Value::Text(text)) if !text.is_empty() => {
                    drop(self.kept.user.insert(name, Redacted::new(&**text)));
                }
                (Ok(name), _) => self.report_problem(
                    &entry.tree,
                    format!("{name} is empty or not a string; put a number in quotes"),
                ),
            }
        }
    }

    fn read_former_token(&mut self, tree: &Tree) {
        let (Some(value), Some(until), 2) = (tree.get("value"), tree.get("until"), tree.entries().len())
        else {
            return self.report_problem(
                tree,
                "a former token must have exactly the keys value and until (the end of its validity)",
            );
        };
        if let (Some(text), Some(until)) = (self.read_value(&Secret::Token, value), self.read_time(until)) {
            self.kept.former_tokens.push(FormerToken { text, until });
        }
    }

    fn read_time(&mut self, tree: &Tree) -> Option<Timestamp> {
        let at = tree.text().and_then(|text| text.parse::<Timestamp>().ok());
        if at.is_none() {
            self.report_problem(tree, "this is not a time such as 2026-01-31T12:00:00Z");
        }
        at
    }

    fn read_value(&mut self, secret: &Secret, tree: &Tree) -> Option<Redacted> {
        let text = match &tree.value {
            tree::Value::Text(text) if is_key(secret) => Some(Redacted::new(normalize_private_key(text))),
            tree::Value::Text(text) => Some(Redacted::new(&**text)),
            tree::Value::Null
            | tree::Value::Bool(_)
            | tree::Value::Integer(_)
            | tree::Value::Float(..)
            | tree::Value::List(_)
            | tree::Value::Map(_) => None,
        };
        let what = match (&text, is_key(secret)) {
            (None, _) => Some(format!("{secret} is not a string; put a number in quotes")),
            (Some(text), true) => (!is_private_key(text.expose()))
                .then(|| format!("{secret} is not a private key in OpenSSH format")),
            (Some(text), false) => check_token(text.expose()).map(|what| format!("{secret} {what}")),
        };
        match what {
            None => text,
            Some(what) => {
                self.report_problem(tree, what);
                None
            }
        }
    }
}

fn is_private_key(text: &str) -> bool {
    text.starts_with("-----BEGIN OPENSSH PRIVATE KEY-----\n")
        && text.trim_end().ends_with("-----END OPENSSH PRIVATE KEY-----")
}

/// Returns why k3s would not treat a token as a plain password. The full form of a token pins a certificate authority, and is not
/// for servers.
pub fn check_token(text: &str) -> Option<&'static str> {
    if text.is_empty() {
        Some("is empty")
    } else if text.contains(':') {
        Some("has a colon: k3s needs the short form of the token, which is the password after the last colon")
    } else if !text.bytes().all(|b| b.is_ascii_graphic()) {
        Some("has spaces or characters that are not ASCII")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    const KEY: &str = "-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n";

    fn prod() -> ClusterName {
        "prod".parse().unwrap()
    }

    fn kept() -> ClusterSecrets {
        let mut kept = ClusterSecrets { recipients: vec!["age1x".to_owned()], ..ClusterSecrets::default() };
        kept.add_if_missing(Secret::Token, "1234".into(), Timestamp::UNIX_EPOCH);
        kept.add_if_missing(Secret::DeployKey, KEY.into(), Timestamp::UNIX_EPOCH);
        kept.add_if_missing(Secret::HostKey("prod-cp1".parse().unwrap()), KEY.into(), Timestamp::UNIX_EPOCH);
        kept.add_if_missing(Secret::HostKey("1".parse().unwrap()), KEY.into(), Timestamp::UNIX_EPOCH);
        kept.rotate(&Secret::Token, "a\"b#c".into(), Timestamp::UNIX_EPOCH).unwrap();
        kept.retire_previous_token(Timestamp::UNIX_EPOCH);
        kept
    }

    #[test]
    fn a_document_is_read_as_it_was_written() {
        let written = render_secrets(&prod(), &kept());
        assert_snapshot!(written.expose());
        assert_eq!(parse_secrets(&prod(), &written), Ok(kept()));
    }

    #[test]
    fn a_value_without_metadata_is_accepted() {
        let read = parse_secrets(&prod(), &"version: 1\ncluster: prod\ntoken: abc\n".into()).unwrap();
        assert_eq!(read.values[&Secret::Token], Value { text: "abc".into(), made: None, before: None });
    }

    /// `|-` in YAML drops the last line end, and editors on Windows write other ones.
    #[test]
    fn a_key_is_kept_as_openssh_reads_it() {
        let written = render_secrets(&prod(), &kept());
        let short = written.expose().replace("|\n", "|-\n");
        assert_ne!(short, written.expose());
        for edited in [short, written.expose().replace('\n', "\r\n")] {
            assert_eq!(parse_secrets(&prod(), &edited.into()), Ok(kept()));
        }
    }

    /// The format from before there were former tokens. A document without any is written so that older
    /// versions can read it.
    #[test]
    fn a_document_of_an_earlier_version_opens_and_is_written_unchanged() {
        const BEFORE: &str = include_str!("../../tests/secrets/document-v1.yaml");
        let kept = parse_secrets(&prod(), &BEFORE.into()).unwrap();
        assert_eq!(kept.values.len(), 4);
        assert_eq!(kept.values[&Secret::Token].before.as_ref().map(Redacted::expose), Some("1234"));
        assert_eq!(render_secrets(&prod(), &kept).expose(), BEFORE);
    }

    /// Each case has the secret word where an error message might quote it.
    #[test]
    fn problems_are_reported_without_quoting_the_content() {
        let head = "version: 1\ncluster: prod\n";
        let mut all = String::new();
        for body in [
            "token: \"hunter2",
            "token: hunter2\ntoken: hunter2",
            "hunter2: x",
            "token: { hunter2: x, value: y }",
            "token: [hunter2]",
            "token: K10hunter2::server:x",
            "token: hunter2 hunter2",
            "token: 12345",
            "deployKey: hunter2",
            "hostKeys: { hunter2!: x }",
            "hostKeys: { cp1: hunter2 }",
            "token: { value: x, made: hunter2 }",
            "token: *hunter2",
            "formerTokens: hunter2",
            "formerTokens: [hunter2]",
            "formerTokens: [{ value: hunter2, until: hunter2 }]",
            "formerTokens: [{ value: hunter2 hunter2, until: 2026-01-31T12:00:00Z }]",
        ] {
            let wrong = parse_secrets(&prod(), &format!("{head}{body}\n").into()).unwrap_err();
            let messages: Vec<String> = wrong.iter().map(ToString::to_string).collect();
            let _ = writeln!(all, "{}", messages.join("; "));
        }
        for whole in ["", "hunter2", "version: 2\ncluster: hunter2\n"] {
            let wrong = parse_secrets(&prod(), &whole.into()).unwrap_err();
            let messages: Vec<String> = wrong.iter().map(ToString::to_string).collect();
            let _ = writeln!(all, "{}", messages.join("; "));
        }
        assert!(!all.contains("hunter"), "{all}");
        assert_snapshot!(all);
    }

    proptest::proptest! {
        #[test]
        fn every_value_of_a_user_is_read_as_it_was_written(value in "([^\0]|[ \n#:-]){1,12}|([ -~]{0,4}\n){1,3}") {
            let (cluster, user) = ("prod".parse().unwrap(), [("no".to_owned(), value.into())].into());
            let secrets = ClusterSecrets { user, ..kept() };
            proptest::prop_assert_eq!(parse_secrets(&cluster, &render_secrets(&cluster, &secrets)).unwrap(), secrets);
        }
    }
}
