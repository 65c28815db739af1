//! Finds the end of the write-ahead log of an etcd member. It shows which member has the newest data, whether
//! or not it is running: the one with the higher term, then with the higher index, as Raft compares them.
//!
//! A file is a sequence of frames: eight bytes with the length of a record (little-endian; the highest byte
//! contains the padding's length), the record, the padding (etcd, server/storage/wal/decoder.go). A record is
//! a protobuf with a type, a checksum and data.

use serde::Deserialize;
use serde::Serialize;

/// The end of a log. The greater one is newer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    /// The term of the last entry.
    pub term: u64,
    /// The index of the last entry.
    pub index: u64,
}

/// Types of records (etcd, server/storage/wal/wal.go).
const ENTRY: u64 = 2;
const SNAPSHOT: u64 = 5;

/// The end of the log in this file; `None` if it has no entry. An incomplete record at the end was never
/// acknowledged.
pub fn end(mut file: &[u8]) -> Option<LogEnd> {
    let mut last = None;
    while let Some((length, rest)) = file.split_first_chunk::<8>() {
        let field = u64::from_le_bytes(*length);
        let (record, padding) =
            (field & !(0xff << 56), if field >> 63 == 1 { (field >> 56) & 0x7 } else { 0 });
        let (Ok(record), Ok(padding)) = (usize::try_from(record), usize::try_from(padding)) else { break };
        let Some((frame, rest)) = record.checked_add(padding).and_then(|whole| rest.split_at_checked(whole))
        else {
            break;
        };
        // Space that was allocated and not written yet is zero.
        if record == 0 {
            break;
        }
        last = match position(&frame[..record]) {
            // An entry replaces later ones of an earlier term. A snapshot is of what was applied, which may end before the log.
            Some((ENTRY, end)) => Some(end),
            Some((_, end)) => last.max(Some(end)),
            None => last,
        };
        file = rest;
    }
    last
}

/// The position in the log that a record refers to, and the type of the record.
fn position(record: &[u8]) -> Option<(u64, LogEnd)> {
    let (mut kind, mut data) = (0, &[][..]);
    for (field, value) in Fields(record) {
        match (field, value) {
            (1, Value::Number(number)) => kind = number,
            (3, Value::Bytes(bytes)) => data = bytes,
            _ => {}
        }
    }
    // Both contain two numbers, in different fields: an entry its term and index, a snapshot its index and
    // term.
    let (term, index) = match kind {
        ENTRY => (2, 3),
        SNAPSHOT => (2, 1),
        _ => return None,
    };
    let number = |wanted| {
        Fields(data).find_map(|(field, value)| match value {
            Value::Number(number) if field == wanted => Some(number),
            Value::Number(_) | Value::Bytes(_) => None,
        })
    };
    let end = LogEnd { term: number(term).unwrap_or(0), index: number(index).unwrap_or(0) };
    (end != LogEnd::default()).then_some((kind, end))
}

/// The fields of a protobuf message, up to the first one that cannot be read.
struct Fields<'a>(&'a [u8]);

enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

impl<'a> Iterator for Fields<'a> {
    type Item = (u64, Value<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        let key = self.number()?;
        let value = match key & 7 {
            0 => Value::Number(self.number()?),
            2 => {
                let length = usize::try_from(self.number()?).ok()?;
                let (bytes, rest) = self.0.split_at_checked(length)?;
                self.0 = rest;
                Value::Bytes(bytes)
            }
            _ => return None,
        };
        Some((key >> 3, value))
    }
}

impl Fields<'_> {
    fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first()?;
            self.0 = rest;
            number |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(number);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(record: &[u8]) -> Vec<u8> {
        let padding = (8 - record.len() % 8) % 8;
        let mark = if padding == 0 { 0 } else { (0x80 | padding as u64) << 56 };
        let mut bytes = (record.len() as u64 | mark).to_le_bytes().to_vec();
        bytes.extend(record);
        bytes.extend(vec![0; padding]);
        bytes
    }

    fn entry(term: u8, index: u8) -> Vec<u8> {
        frame(&[8, 2, 16, 9, 26, 6, 8, 0, 16, term, 24, index])
    }

    #[test]
    fn the_last_complete_entry_counts() {
        let metadata = frame(&[8, 1, 16, 9, 26, 2, 8, 1]);
        let whole = [metadata.clone(), entry(2, 7), entry(3, 8), vec![0; 64]].concat();
        assert_eq!(end(&whole), Some(LogEnd { term: 3, index: 8 }));
        let torn = [metadata.clone(), entry(2, 7), entry(3, 8)[..12].to_vec()].concat();
        assert_eq!(end(&torn), Some(LogEnd { term: 2, index: 7 }));
        assert_eq!(end(&metadata), None);
        let snapshot = frame(&[8, 5, 16, 9, 26, 4, 8, 100, 16, 4]);
        assert_eq!(end(&snapshot), Some(LogEnd { term: 4, index: 100 }));
    }

    #[test]
    fn a_higher_term_is_newer_whatever_the_index() {
        assert!(LogEnd { term: 3, index: 8 } > LogEnd { term: 2, index: 900 });
    }

    proptest::proptest! {
        #[test]
        fn any_bytes_are_read_without_a_panic(bytes in proptest::collection::vec(proptest::num::u8::ANY, 0..256)) {
            let _ = end(&bytes);
        }
    }
}
