//! Decodes text files by their byte-order mark: PowerShell writes UTF-16.

use std::borrow::Cow;

/// Bytes that are invalid in their encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecodeError {
    /// The expected encoding.
    pub encoding: &'static str,
    /// The line of the first invalid byte, from 1.
    pub line: usize,
    /// The column, in characters, from 1.
    pub column: usize,
}

impl DecodeError {
    fn at_end_of(text: &str, encoding: &'static str) -> Self {
        let start = text.rfind('\n').map_or(0, |at| at + 1);
        let line = text.bytes().filter(|byte| *byte == b'\n').count() + 1;
        Self { encoding, line, column: text[start..].chars().count() + 1 }
    }
}

/// Decodes a file and removes its byte-order mark.
///
/// # Errors
/// When the bytes are invalid in their encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    match bytes {
        [0xff, 0xfe, rest @ ..] => decode_utf_16(rest, u16::from_le_bytes).map(Cow::Owned),
        [0xfe, 0xff, rest @ ..] => decode_utf_16(rest, u16::from_be_bytes).map(Cow::Owned),
        _ => {
            let text = std::str::from_utf8(bytes).map_err(|error| {
                DecodeError::at_end_of(&String::from_utf8_lossy(&bytes[..error.valid_up_to()]), "UTF-8")
            })?;
            Ok(Cow::Borrowed(text.strip_prefix('\u{feff}').unwrap_or(text)))
        }
    }
}

/// Decodes a file that other programs accept in any encoding: invalid bytes become U+FFFD.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes))
}

/// Whether a file has nothing but white space, byte-order marks and the zeros that a crash leaves. A file with a comment is empty on
/// purpose, and is not blank.
pub fn is_blank(text: &str) -> bool {
    text.chars().all(|c| c.is_whitespace() || matches!(c, '\0' | '\u{feff}'))
}

fn decode_utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, DecodeError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for c in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        text.push(c.map_err(|_| DecodeError::at_end_of(&text, "UTF-16"))?);
    }
    if rest.is_empty() { Ok(text) } else { Err(DecodeError::at_end_of(&text, "UTF-16")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_marked_encoding_gives_the_same_string() {
        let text = "nodes: { ä: 😀 }\r\n";
        let units = || text.encode_utf16();
        let le: Vec<u8> = [0xfeff].into_iter().chain(units()).flat_map(u16::to_le_bytes).collect();
        let be: Vec<u8> = [0xfeff].into_iter().chain(units()).flat_map(u16::to_be_bytes).collect();
        let marked = format!("\u{feff}{text}");
        for bytes in [text.as_bytes(), marked.as_bytes(), &le, &be] {
            assert_eq!(decode(bytes).as_deref(), Ok(text));
        }
        let cut = DecodeError { encoding: "UTF-16", line: 1, column: 17 };
        assert_eq!(decode(&le[..le.len() - 1]), Err(cut));
        assert_eq!(decode(b"a\nb\xff"), Err(DecodeError { encoding: "UTF-8", line: 2, column: 2 }));
        assert_eq!((&*decode_lossy(b"a\xffb"), &*decode_lossy(&le)), ("a\u{fffd}b", text));
    }
}
