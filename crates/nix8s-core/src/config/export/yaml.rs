//! Writes a JSON value as readable YAML that nix8s can parse again.

use std::fmt::Write;

use serde_json::Value;

use crate::config::input::schema::DOCUMENT;
use crate::model::setting::Kind;
use crate::value::syntax::json::escape_control_characters;
use crate::value::syntax::json::is_control;
use crate::value::syntax::parse::kubernetes;

/// A resolved document as block-style YAML. `null` is left out: it removes an inherited value, and a resolved document
/// inherits nothing.
pub fn render(value: &Value) -> String {
    let mut value = value.clone();
    remove_nulls(&mut value);
    render_object(&value)
}

fn remove_nulls(value: &mut Value) {
    value.as_array_mut().into_iter().flatten().for_each(remove_nulls);
    if let Value::Object(entries) = value {
        entries.retain(|_, value| !value.is_null());
        entries.values_mut().for_each(remove_nulls);
    }
}

/// A Kubernetes object as block-style YAML that kubectl reads back unchanged.
pub fn render_object(value: &Value) -> String {
    let mut out = String::new();
    Writer { out: &mut out }.write_document(value, None);
    out
}

/// A document as users write it: keys in the order of the reference, `null` kept.
pub fn render_document(value: &Value) -> String {
    let mut out = String::new();
    Writer { out: &mut out }.write_document(value, Some(&DOCUMENT));
    out
}

struct Writer<'o> {
    out: &'o mut String,
}

impl Writer<'_> {
    fn write_document(&mut self, value: &Value, kind: Option<&Kind>) {
        if is_nested(value) {
            self.write_block(value, kind, 0);
        } else {
            let _ = writeln!(self.out, "{}", format_scalar(value));
        }
    }

    fn write_block(&mut self, value: &Value, kind: Option<&Kind>, depth: usize) {
        let indent = "  ".repeat(depth);
        match value {
            Value::Object(map) => {
                let mut entries: Vec<(&String, &Value)> = map.iter().collect();
                entries.sort_by_key(|(key, _)| kind.map_or(usize::MAX, |kind| kind.find_key_position(key)));
                for (key, value) in entries {
                    let _ = write!(self.out, "{indent}{}:", format_string(key));
                    self.write_value(value, kind.and_then(|kind| kind.find_value_kind(key)), depth);
                }
            }
            Value::Array(list) => {
                for value in list {
                    self.write_item(value, kind.and_then(Kind::find_item_kind), depth);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                let _ = writeln!(self.out, "{indent}{}", format_scalar(value));
            }
        }
    }

    /// Writes an item of a list. The first key of a map goes on the same line as the dash.
    fn write_item(&mut self, value: &Value, kind: Option<&Kind>, depth: usize) {
        let indent = "  ".repeat(depth);
        let _ = write!(self.out, "{indent}-");
        if !value.is_object() || !is_nested(value) {
            return self.write_value(value, kind, depth);
        }
        let from = self.out.len();
        self.write_block(value, kind, depth + 1);
        // The output starts with the indentation of a map, which the dash replaces.
        let rest = self.out.split_off(from);
        self.out.push(' ');
        self.out.push_str(rest.trim_start_matches(' '));
    }

    fn write_value(&mut self, value: &Value, kind: Option<&Kind>, depth: usize) {
        match value {
            _ if is_nested(value) => {
                self.out.push('\n');
                self.write_block(value, kind, depth + 1);
            }
            Value::String(lines) if fits_literal_block(lines) => {
                let indent = "  ".repeat(depth + 1);
                self.out.push_str(if lines.ends_with('\n') { " |\n" } else { " |-\n" });
                for line in lines.lines() {
                    let _ = if line.is_empty() {
                        writeln!(self.out)
                    } else {
                        writeln!(self.out, "{indent}{line}")
                    };
                }
            }
            _ => {
                let _ = writeln!(self.out, " {}", format_scalar(value));
            }
        }
    }
}

fn is_nested(value: &Value) -> bool {
    match value {
        Value::Object(map) => !map.is_empty(),
        Value::Array(list) => !list.is_empty(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// Whether a string has several lines that a literal block preserves exactly.
fn fits_literal_block(text: &str) -> bool {
    let plain = |c: char| c == '\n' || !is_control(c);
    text.contains('\n')
        && text.chars().all(plain)
        && !text.ends_with("\n\n")
        && !text.starts_with([' ', '\n'])
        && !text.lines().any(|line| line.ends_with(' '))
}

fn format_scalar(value: &Value) -> String {
    match value {
        Value::String(value) => format_string(value),
        // Empty lists and maps, numbers, booleans and null are the same in JSON and YAML.
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            value.to_string()
        }
    }
}

/// Formats a string. The string is quoted as in JSON, which is valid YAML, unless every parser would read the plain text as the
/// same string.
fn format_string(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '/' | '+');
    let first = text.starts_with("./") || text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '/');
    let word =
        ["true", "false", "yes", "no", "on", "off", "null", "y", "n"].contains(&&*text.to_ascii_lowercase());
    if first && !word && !is_like_a_number(text) && text.chars().all(plain) {
        text.to_owned()
    } else {
        escape_control_characters(&Value::from(text).to_string()).into_owned()
    }
}

/// Whether a parser of any YAML version could read a string as a number or a date.
fn is_like_a_number(text: &str) -> bool {
    let digits = |c: char| c.is_ascii_digit() || matches!(c, '-' | '_' | '.' | '+');
    let based = text.starts_with("0x") || text.starts_with("0o") || text.starts_with("0b");
    let dotted = text.chars().filter(|c| *c == '.').count() > 1;
    based
        || text.parse::<f64>().is_ok()
        || kubernetes::resolve_scalar(text).is_some()
        || (!dotted && text.chars().all(digits))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_nested_and_strings_quoted_where_needed() {
        let value = json!({
            "ip": "10.0.0.1", "on": true, "no": "no", "list": [1, {"a": "x y", "b": []}, []], "odd": ["1.34", "1e3", "2026-01-01", "0x1", "512M"], "empty": {}, "unset": null, "path": "/dev/sda"
        });
        insta::assert_snapshot!(render(&value), @r#"
        empty: {}
        ip: 10.0.0.1
        list:
          - 1
          - a: "x y"
            b: []
          - []
        "no": "no"
        odd:
          - "1.34"
          - "1e3"
          - "2026-01-01"
          - "0x1"
          - 512M
        "on": true
        path: /dev/sda
        "#);
    }

    #[test]
    fn no_control_character_is_printed_and_all_are_read_back() {
        let text = "a\u{1b}[31m\u{9b}\u{7f}\u{202e}\nb";
        let value = json!({ "x-a": text, "x-\u{202e}": "b\n" });
        let shown = render(&value);
        assert!(!shown.chars().any(|c| c != '\n' && is_control(c)), "{shown:?}");
        assert!(shown.contains(r#""a\u001b[31m\u009b\u007f\u202e\nb""#), "{shown}");
    }

    #[test]
    fn documents_have_the_order_of_the_reference_and_strings_of_several_lines_as_such() {
        let value = json!({
            "provisioning": { "manual": {} },
            "nodes": { "b": { "install": { "profile": "lvm", "disk": "/dev/sda" }, "role": "worker", "extends": "a" } },
            "clusters": { "c": { "scripts": [{ "text": "one\n\n  two\n", "name": "one" }], "domain": null, "version": "1.34" } },
        });
        insta::assert_snapshot!(render_document(&value), @r#"
        nodes:
          b:
            extends: a
            role: worker
            install:
              disk: /dev/sda
              profile: lvm
        clusters:
          c:
            version: "1.34"
            domain: null
            scripts:
              - name: one
                text: |
                  one

                    two
        provisioning:
          manual: {}
        "#);
    }

    fn generate_values() -> impl proptest::strategy::Strategy<Value = Value> {
        use proptest::prelude::*;

        const STRING: &str = r"(yes|N|null|<<|---|0X|[0-9_e.:#' \t\n-]){0,5}|(?s).{0,4}";
        let scalar = prop_oneof![
            any::<Option<bool>>().prop_map(Value::from),
            any::<i64>().prop_map(Value::from),
            STRING.prop_map(Value::from)
        ];
        scalar.prop_recursive(4, 24, 4, |inner| {
            prop::collection::vec(inner.clone(), 0..4)
                .prop_map(Value::from)
                .boxed()
                .prop_union(prop::collection::vec((STRING, inner), 0..4).prop_map(Value::from_iter).boxed())
        })
    }

    proptest::proptest! {
        #[test]
        fn a_printed_object_reads_back_unchanged(value in generate_values()) {
            proptest::prop_assert_eq!(kubernetes::parse_documents(&render_object(&value)).unwrap(), [value]);
        }
    }
}
