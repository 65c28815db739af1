//! Formats JSON values as Nix expressions.

use serde_json::Value;

use crate::tool::nix::quote_string;

/// Formats a value as an expression, indented by `depth` levels.
pub fn format_expression(value: &Value, depth: usize) -> String {
    let indent = "  ".repeat(depth + 1);
    let end = "  ".repeat(depth);
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(text) => quote_string(text),
        Value::Array(items) if items.is_empty() => "[ ]".to_owned(),
        Value::Array(items) => {
            // A negative number would be a subtraction in a list.
            let one = |item: &Value| match item {
                Value::Number(_) => format!("({item})"),
                Value::Null | Value::Bool(_) | Value::String(_) | Value::Array(_) | Value::Object(_) => {
                    format_expression(item, depth + 1)
                }
            };
            let items: String = items.iter().map(|item| format!("{indent}{}\n", one(item))).collect();
            format!("[\n{items}{end}]")
        }
        Value::Object(map) if map.is_empty() => "{ }".to_owned(),
        Value::Object(map) => {
            let one = |(key, value): (&String, &Value)| {
                format!("{indent}{} = {};\n", format_key(key), format_expression(value, depth + 1))
            };
            let entries: String = map.iter().map(one).collect();
            format!("{{\n{entries}{end}}}")
        }
    }
}

/// Formats a key, without quotes if Nix allows it.
pub fn format_key(key: &str) -> String {
    const WORDS: &[&str] = &[
        "assert", "else", "if", "in", "inherit", "let", "or", "rec", "then", "with", "true", "false", "null",
    ];
    let first = key.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    let rest = key.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_'".contains(&b));
    if first && rest && !WORDS.contains(&key) { key.to_owned() } else { quote_string(key) }
}

/// Formats a file's path. A relative path is relative to the file that contains the expression.
pub fn format_path(text: &str) -> String {
    let relative = text.strip_prefix("./").unwrap_or(text);
    if text.starts_with('/') {
        format!("(/. + {})", quote_string(text))
    } else if !relative.is_empty()
        && relative.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_./+".contains(&b))
    {
        format!("./{relative}")
    } else {
        format!("(./. + {})", quote_string(&format!("/{relative}")))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_written_as_nix_reads_them() {
        let value = json!({ "a-b": [1, -2, "x", {}], "c d": { "e": true, "f": null }, "if": 1.5, "l": [] });
        insta::assert_snapshot!(format_expression(&value, 0), @r#"
        {
          a-b = [
            (1)
            (-2)
            "x"
            { }
          ];
          "c d" = {
            e = true;
            f = null;
          };
          "if" = 1.5;
          l = [ ];
        }
        "#);
    }

    #[test]
    fn nothing_in_a_name_or_a_path_becomes_code() {
        assert_eq!(format_key("${x}"), r#""\${x}""#);
        assert_eq!(format_key("a = 1; b"), r#""a = 1; b""#);
        assert_eq!(format_path("./a/b.nix"), "./a/b.nix");
        assert_eq!(format_path("a b; x"), r#"(./. + "/a b; x")"#);
        assert_eq!(format_path("/etc/x.nix"), r#"(/. + "/etc/x.nix")"#);
    }

    #[test]
    fn control_characters_are_escaped_for_nix() {
        let nix = quote_string("a\u{1b}[31m\u{9b}b\n\u{202e}${x}");
        let json = |code| format!(r#"${{builtins.fromJSON "\"\\u{code}\""}}"#);
        let expected =
            ["\"a", &json("001b"), "[31m", &json("009b"), "b\\n", &json("202e"), "\\${x}\""].concat();
        assert_eq!(nix, expected);
    }
}
