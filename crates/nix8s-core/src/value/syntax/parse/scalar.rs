//! The value of a plain scalar in the core schema of YAML 1.2: `no` is a string, and `1.30` a number.

use super::super::tree::Value;
use super::Interner;

/// The value of an unquoted scalar.
pub fn parse_unquoted(text: &str, interner: &mut Interner) -> Value {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => return Value::Null,
        "true" | "True" | "TRUE" => return Value::Bool(true),
        "false" | "False" | "FALSE" => return Value::Bool(false),
        _ => {}
    }
    let first = text.as_bytes()[0];
    if is_padded(text) {
        return Value::Text(interner.intern(text));
    }
    if first.is_ascii_digit() || matches!(first, b'-' | b'+' | b'.') {
        if let Some(number) = parse_integer(text) {
            return Value::Integer(number);
        }
        if let Some(number) = parse_float(text) {
            return Value::Float(number, interner.intern(text));
        }
    }
    Value::Text(interner.intern(text))
}

/// Whether a scalar is digits with a leading zero or plus sign: a serial number such as `0451`, or permissions such as `0644`,
/// which are octal in YAML 1.1 and decimal in YAML 1.2. Such a scalar stays a string, which numeric settings still accept.
fn is_padded(text: &str) -> bool {
    let digits = text.strip_prefix('+').unwrap_or(text);
    let is_number = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
    is_number && (digits.len() < text.len() || digits.len() > 1 && digits.starts_with('0'))
}

fn parse_integer(text: &str) -> Option<i64> {
    if let Some(digits) = text.strip_prefix("0x") {
        return parse_unsigned(digits, 16);
    }
    if let Some(digits) = text.strip_prefix("0o") {
        return parse_unsigned(digits, 8);
    }
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

fn parse_unsigned(digits: &str, radix: u32) -> Option<i64> {
    let plain = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_hexdigit());
    if plain { i64::from_str_radix(digits, radix).ok() } else { None }
}

/// Accepts only what YAML calls a number: Rust parses `infinity` and `nan` as well.
fn parse_float(text: &str) -> Option<f64> {
    let shape = |b: u8| b.is_ascii_digit() || matches!(b, b'.' | b'-' | b'+' | b'e' | b'E');
    if text.bytes().all(shape) && text.bytes().any(|b| b.is_ascii_digit()) { text.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_scalars_are_read_by_the_core_schema() {
        let mut interner = Interner::default();
        let mut read = |text: &str| parse_unquoted(text, &mut interner);
        assert_eq!(read("~"), Value::Null);
        assert_eq!(read("true"), Value::Bool(true));
        assert_eq!(read("-12"), Value::Integer(-12));
        assert_eq!(read("0o17"), Value::Integer(15));
        assert_eq!(read("1.30"), Value::Float(1.3, "1.30".into()));
        for text in [
            "no",
            "off",
            "1.2.3",
            "192.168.1.1",
            "aa:bb",
            "0x",
            "-",
            "+",
            ".",
            "inf",
            "nan",
            "v1",
            "1h",
            "0451",
            "+5",
        ] {
            assert_eq!(read(text), Value::Text(text.into()), "{text}");
        }
        let long = "99999999999999999999";
        assert_eq!(
            read(long),
            Value::Float(1e20, long.into()),
            "a number too large for 64 bits keeps its text"
        );
    }
}
