//! The format of the event log: one JSON document per line, counted from 1; only the last line may be incomplete.

use std::io;

use nix8s_core::state::event::EVENT_VERSION;
use nix8s_core::state::event::Event;

use crate::port::StoreLocation;

/// The content of a log.
#[derive(Debug, Default)]
pub struct Decoded {
    /// The complete events.
    pub events: Vec<Event>,
    /// The position after the last complete event.
    pub end: StoreLocation,
    /// The length of an incomplete last line. The line is dropped, because the killed run that was writing it never
    /// reported the event as done.
    pub torn: u64,
}

/// Why a log cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {why}")]
pub struct Damage {
    /// The line, counted from 1.
    pub line: u64,
    /// The problem.
    pub why: String,
    /// Whether the line is unreadable because a newer nix8s wrote it, and not because of damage.
    pub is_newer: bool,
}

impl Damage {
    fn at_line(line: u64, why: String) -> Self {
        Self { line, why, is_newer: false }
    }
}

impl From<Damage> for io::Error {
    fn from(damage: Damage) -> Self {
        Self::new(io::ErrorKind::InvalidData, damage)
    }
}

/// Encodes events as lines of JSON.
pub fn encode(events: &[Event]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(events.len() * 256);
    for event in events {
        serde_json::to_writer(&mut bytes, event).expect("events have no maps with keys that are not strings");
        bytes.push(b'\n');
    }
    bytes
}

/// Reads the events after `from`; `bytes` starts at that position.
///
/// # Errors
/// When a complete line is not an event or was written by a newer nix8s, or when a number is missing or repeated.
pub fn decode(bytes: &[u8], from: StoreLocation) -> Result<Decoded, Damage> {
    let mut decoded = Decoded { end: from, ..Decoded::default() };
    let mut rest = bytes;
    // Editors and Windows may add a byte order mark at the beginning, and blank lines.
    if let Some(after) = bytes.strip_prefix(b"\xef\xbb\xbf").filter(|_| from.offset == 0) {
        decoded.end.offset += 3;
        rest = after;
    }
    while !rest.is_empty() {
        let line = decoded.end.seq + 1;
        let Some(length) = rest.iter().position(|b| *b == b'\n') else {
            // An incomplete line of a newer version must not be cut off either: it may be complete, and only its
            // newline lost.
            refuse_newer_version(rest, line)?;
            decoded.torn = rest.len() as u64;
            break;
        };
        let (text, after) = rest.split_at(length + 1);
        if text.iter().all(u8::is_ascii_whitespace) {
            decoded.end.offset += text.len() as u64;
            rest = after;
            continue;
        }
        match parse_event(&text[..length], line) {
            Ok(event) => decoded.events.push(event),
            // File systems may leave zeros where an append was interrupted.
            Err(_) if after.is_empty() && text.contains(&0) => {
                decoded.torn = rest.len() as u64;
                break;
            }
            Err(damage) => return Err(damage),
        }
        decoded.end = StoreLocation { offset: decoded.end.offset + length as u64 + 1, seq: line };
        rest = after;
    }
    Ok(decoded)
}

fn parse_event(text: &[u8], line: u64) -> Result<Event, Damage> {
    refuse_newer_version(text, line)?;
    let event: Event = serde_json::from_slice(text).map_err(|error| {
        let why = error.to_string();
        // New events do not always come with a new version.
        let is_newer = why.starts_with("unknown variant");
        Damage { line, why, is_newer }
    })?;
    if event.seq != line {
        return Err(Damage::at_line(line, format!("found event {}, but expected event {line}", event.seq)));
    }
    Ok(event)
}

/// Refuses a line of a later version, even an incomplete one: the version is its first field.
fn refuse_newer_version(text: &[u8], line: u64) -> Result<(), Damage> {
    let Some(rest) = text.strip_prefix(b"{\"v\":") else { return Ok(()) };
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let version = std::str::from_utf8(&rest[..digits]).ok().and_then(|digits| digits.parse::<u32>().ok());
    match version.filter(|version| *version > EVENT_VERSION && rest.len() > digits) {
        None => Ok(()),
        Some(version) => {
            let why = format!(
                "events of version {version}, but this nix8s supports only versions up to {EVENT_VERSION}"
            );
            Err(Damage { line, why, is_newer: true })
        }
    }
}
