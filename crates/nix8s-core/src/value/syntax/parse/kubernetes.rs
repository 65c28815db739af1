//! Reads YAML as Helm and kubectl do. Both use sigs.k8s.io/yaml, in which `no` is false, `0400` is 256, `<<` merges maps, and the last
//! of two equal keys wins. `tests/cli/yaml.rs` compares the results with Helm's.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use granit_parser::Event;
use granit_parser::Parser;
use granit_parser::ScalarStyle;
use serde_json::Map;
use serde_json::Value;

use super::manifest_limits;

/// Why a string cannot be parsed. Each message continues a sentence whose subject is the input.
#[derive(Debug, thiserror::Error)]
pub enum ParseError {
    /// The message may quote the input.
    #[error("is not YAML: {0}")]
    Syntax(String),
    /// The input is too large.
    #[error("{0}, counted with its aliases expanded")]
    Limit(#[from] manifest_limits::Exceeded),
}

/// The value of an unquoted scalar; `None` if the scalar is a string.
pub fn resolve_scalar(text: &str) -> Option<Value> {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Some(Value::Null),
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => {
            Some(true.into())
        }
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => {
            Some(false.into())
        }
        // After a leading dot, Go accepts an underscore only between digits.
        _ if text.starts_with('.') && (text.starts_with("._") || text.ends_with('_')) => None,
        _ if text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) => {
            let digits = text.replace('_', "").to_ascii_lowercase();
            parse_integer(&digits).or_else(|| {
                let number = digits.parse::<f64>().ok().filter(|number| number.is_finite())?;
                // Go writes 1.0 as 1, which the API server accepts as an integer.
                Some(number.to_string().parse::<i64>().map_or(number.into(), Value::from))
            })
        }
        _ => None,
    }
}

fn parse_integer(text: &str) -> Option<Value> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let mut prefixes = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)].into_iter();
    let (digits, radix) =
        prefixes.find_map(|(prefix, radix)| Some((unsigned.strip_prefix(prefix)?, radix)))?;
    let number = u64::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?;
    if text.starts_with('-') {
        0_i64.checked_sub_unsigned(number).map(Value::from)
    } else {
        Some(number.into())
    }
}

/// Whether Helm and kubectl give an unquoted scalar a meaning that JSON spells differently, such as `no` or `0400`.
pub(super) fn is_read_differently(text: &str) -> bool {
    text == "<<"
        || resolve_scalar(text)
            .is_some_and(|value| !value.is_null() && serde_json::from_str::<Value>(text).ok() != Some(value))
}

/// Parses YAML documents, or a sequence of JSON objects.
///
/// # Errors
/// If the input is neither, or exceeds a limit.
pub fn parse_documents(text: &str) -> Result<Vec<Value>, ParseError> {
    manifest_limits::ensure_within_limits(text)?;
    if text.trim_start().starts_with('{')
        && let Ok(documents) = serde_json::Deserializer::from_str(text).into_iter().collect()
    {
        return Ok(documents);
    }
    let mut options = granit_parser::options! { flow_nesting_limit: manifest_limits::DEPTH_MAX, block_nesting_limit: manifest_limits::DEPTH_MAX };
    options.set_emit_comments(false);
    let mut builder = Builder::default();
    for next in Parser::new_from_str_with_options(text, options) {
        let (event, at) = next.map_err(|error| {
            ParseError::Syntax(format!("line {}: {}", error.marker().line(), error.info()))
        })?;
        builder
            .add_event(event)
            .map_err(|why| ParseError::Syntax(format!("line {}: {why}", at.start.line())))?;
    }
    Ok(builder.documents)
}

enum Key {
    Named(String),
    Merge,
}

enum Collection {
    List(Vec<Value>),
    Map(Map<String, Value>, Option<Key>),
}

#[derive(Default)]
struct Builder {
    /// The unfinished collections, each with its anchor.
    open: Vec<(usize, Collection)>,
    anchors: BTreeMap<usize, Value>,
    documents: Vec<Value>,
}

impl Builder {
    fn add_event(&mut self, event: Event<'_>) -> Result<(), &'static str> {
        match event {
            Event::SequenceStart(_, anchor, _) => self.open.push((anchor, Collection::List(Vec::new()))),
            Event::MappingStart(_, anchor, _) => self.open.push((anchor, Collection::Map(Map::new(), None))),
            Event::SequenceEnd | Event::MappingEnd => match self.open.pop().ok_or("nothing is open")? {
                (anchor, Collection::List(items)) => self.add_value(anchor, Value::Array(items))?,
                (anchor, Collection::Map(entries, _)) => self.add_value(anchor, Value::Object(entries))?,
            },
            Event::Alias(anchor) => self.add_value(
                0,
                self.anchors.get(&anchor).ok_or("an alias is inside its own anchor")?.clone(),
            )?,
            Event::Scalar(text, style, anchor, tag) => {
                let tag = tag
                    .as_deref()
                    .map(granit_parser::Tag::suffix)
                    .or((style != ScalarStyle::Plain).then_some("str"));
                match (self.open.last_mut(), tag) {
                    (Some((_, Collection::Map(_, key @ None))), None | Some("merge")) if text == "<<" => {
                        *key = Some(Key::Merge);
                    }
                    _ => self.add_value(anchor, resolve_tagged(&text, tag)?)?,
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn add_value(&mut self, anchor: usize, value: Value) -> Result<(), &'static str> {
        if anchor != 0 {
            self.anchors.insert(anchor, value.clone());
        }
        match self.open.last_mut() {
            None => self.documents.push(value),
            Some((_, Collection::List(items))) => items.push(value),
            Some((_, Collection::Map(entries, key))) => match (key.take(), value) {
                (None, Value::String(name)) => *key = Some(Key::Named(name)),
                (None, name @ (Value::Bool(_) | Value::Number(_))) => {
                    *key = Some(Key::Named(name.to_string()));
                }
                (None, _) => return Err("a key is null, a list or a map; is this an unrendered template?"),
                (Some(Key::Named(name)), value) => entries.extend([(name, value)]),
                // A merge also replaces the keys before it, although the YAML specification says otherwise.
                (Some(Key::Merge), value) => {
                    for map in
                        value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice).iter().rev()
                    {
                        entries.extend(map.as_object().ok_or("`<<` needs a map or a list of maps")?.clone());
                    }
                }
            },
        }
        Ok(())
    }
}

fn resolve_tagged(text: &str, tag: Option<&str>) -> Result<Value, &'static str> {
    const MISMATCH: &str = "a value does not have the type of its tag";
    match tag {
        None if [".inf", ".Inf", ".INF"].contains(&text.trim_start_matches(['+', '-']))
            || [".nan", ".NaN", ".NAN"].contains(&text) =>
        {
            Err("JSON has neither infinity nor NaN: put the value in quotes")
        }
        None => Ok(resolve_scalar(text).unwrap_or_else(|| text.into())),
        Some("int" | "float") => resolve_scalar(text).filter(Value::is_number).ok_or(MISMATCH),
        Some("bool") => resolve_scalar(text).filter(Value::is_boolean).ok_or(MISMATCH),
        Some("null") => resolve_scalar(text).filter(Value::is_null).ok_or(MISMATCH),
        Some("binary") => {
            let bytes = BASE64_STANDARD.decode(text.replace('\n', "")).map_err(|_| MISMATCH)?;
            String::from_utf8(bytes)
                .map(Value::String)
                .map_err(|_| "a `!!binary` value is not UTF-8: remove the tag")
        }
        Some(_) => Ok(text.into()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_kubectl_tolerates_is_read() {
        let text = "a:\tb\nargs: [\n\"c\"\n]\nport: !!int '80'\na: &a { z: 1 }\nm: { !!merge <<: *a }";
        assert_eq!(
            parse_documents(text).unwrap(),
            [json!({ "a": { "z": 1 }, "args": ["c"], "port": 80, "m": { "z": 1 } })]
        );
        assert_eq!(parse_documents("{\"a\":1}\n{\"a\":2}").unwrap().len(), 2);
        for refused in ["a: {{ b }}", "a: .inf", "<<: 1", "a: &a [*a]", "a: !!int b"] {
            assert!(parse_documents(refused).is_err(), "{refused}");
        }
    }

    proptest::proptest! {
        #[test]
        fn every_input_is_read_or_refused_with_its_line(text in r"(<<|: |- |&a |\*a|!!int |---|0x|[\[\]{},'ä1_.\n |?]){0,24}") {
            proptest::prop_assert!(parse_documents(&text).err().is_none_or(|error| error.to_string().contains("line ")));
        }
    }
}
