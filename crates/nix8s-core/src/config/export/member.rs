//! Writes the settings of one machine as YAML, or as a module for a flake.

use serde_json::Value;

use super::nix;
use crate::model::ClusterName;
use crate::model::MemberName;

/// A setting of a machine. The key has at most two levels, such as `install.disk`, and the keys of one table are adjacent.
pub type Setting = (&'static str, Value);

/// A configuration file that adds one member to a cluster.
#[derive(Debug, Clone)]
pub struct MemberFile<'a> {
    /// The cluster.
    pub cluster: &'a ClusterName,
    /// The key in `members`.
    pub member: &'a MemberName,
    /// A description of the hardware.
    pub comment: String,
    /// The member's settings.
    pub settings: Vec<Setting>,
}

impl MemberFile<'_> {
    /// The file as YAML. Text from the hardware is quoted or put into a one-line comment, so that it cannot be read as
    /// configuration.
    pub fn render_yaml(&self) -> String {
        let [cluster, member] = [self.cluster.as_str(), self.member.as_str()].map(format_text);
        let settings = format_settings(&self.settings, 8);
        format!(
            "{}clusters:\n  {cluster}:\n    members:\n      {member}:\n{settings}",
            format_comment(&self.comment, 0)
        )
    }

    /// The file as a module for a flake.
    pub fn render_nix(&self) -> String {
        let [cluster, member] = [self.cluster.as_str(), self.member.as_str()].map(nix::format_key);
        let format_line =
            |(key, value): &Setting| format!("    {key} = {};\n", nix::format_expression(value, 2));
        let lines: String = self.settings.iter().map(format_line).collect();
        format!(
            "{}{{\n  nix8s.clusters.{cluster}.members.{member} = {{\n{lines}  }};\n}}\n",
            format_comment(&self.comment, 0)
        )
    }
}

/// Formats a one-line comment. YAML also treats some non-ASCII characters as line breaks, so only printable ASCII is kept.
pub fn format_comment(text: &str, indent: usize) -> String {
    format!(
        "{:indent$}# {}\n",
        "",
        text.chars().filter(|c| matches!(c, ' '..='~')).take(200).collect::<String>()
    )
}

/// Settings as lines of YAML, with one line for each top-level key.
pub fn format_settings(settings: &[Setting], indent: usize) -> String {
    let find_table = |(key, _): &Setting| key.split_once('.').map(|(table, _)| table);
    let format_group = |group: &[Setting]| {
        let format_entry = |(key, value): &Setting| {
            format!("{}: {}", key.rsplit('.').next().unwrap_or(key), format_value(value))
        };
        let entries = group.iter().map(format_entry).collect::<Vec<_>>().join(", ");
        match find_table(&group[0]) {
            Some(table) => format!("{:indent$}{table}: {{ {entries} }}\n", ""),
            None => format!("{:indent$}{entries}\n", ""),
        }
    };
    settings
        .chunk_by(|a, b| find_table(a).is_some() && find_table(a) == find_table(b))
        .map(format_group)
        .collect()
}

fn format_value(value: &Value) -> String {
    match value {
        Value::String(text) => format_text(text),
        Value::Array(items) => format!("[{}]", items.iter().map(format_value).collect::<Vec<_>>().join(", ")),
        other => other.to_string(),
    }
}

/// Quotes a string unless YAML is certain to read it unchanged.
pub fn format_text(text: &str) -> String {
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte))
        && !["true", "false", "null"].contains(&text.to_lowercase().as_str());
    if is_word || text.parse::<std::net::Ipv4Addr>().is_ok() {
        text.to_owned()
    } else {
        Value::from(text).to_string()
    }
}
