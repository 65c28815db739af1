//! Finds the end of an etcd member's write-ahead log, which shows which member has the newest data, even if etcd is not running.
//! As in Raft, the higher term wins, and then the higher index.
//!
//! A file is a sequence of frames: eight bytes with the length of a record (little-endian; the highest byte
//! contains the padding's length), the record, the padding (etcd, server/storage/wal/decoder.go). A record is
//! a protobuf with a type, a checksum and data.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::Serialize;

/// The last position of a log. A greater value is newer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogEnd {
    /// The term of the last entry.
    pub term: u64,
    /// The index of the last entry.
    pub index: u64,
}

/// Types of records (etcd, server/storage/wal/wal.go).
const METADATA: u64 = 1;
const ENTRY: u64 = 2;
const STATE: u64 = 3;
const SNAPSHOT: u64 = 5;

/// The end of the log in this file; `None` if it has no entry.
pub fn find_log_end(file: &[u8]) -> Option<LogEnd> {
    let mut last = None;
    for (kind, data) in read_records(file) {
        // An entry has its index in field 3, and a snapshot in field 1. Both have the term in field 2.
        let index = match kind {
            ENTRY => find_number_field(data, 3),
            SNAPSHOT => find_number_field(data, 1),
            _ => continue,
        };
        let end =
            Some(LogEnd { term: find_number_field(data, 2), index }).filter(|end| *end != LogEnd::default());
        // An entry overwrites the later entries of an earlier term. A snapshot covers only the applied entries, so it may end
        // before the log does.
        last = if kind == ENTRY { end.or(last) } else { last.max(end) };
    }
    last
}

/// Whether the member with these log files, oldest first, is a learner. A learner cannot continue alone: etcd would remove all
/// voters, and never start again. Without a quorum, the member's API does not report whether it is a learner.
pub fn is_learner(files: impl IntoIterator<Item = Vec<u8>>) -> bool {
    /// The type of an entry that changes the members, and the types of such changes (etcd-io/raft, raftpb/raft.proto).
    const CONF_CHANGE: u64 = 1;
    const ADD_VOTER: u64 = 0;
    const ADD_LEARNER: u64 = 3;
    let (mut own, mut committed, mut is_learner_from) = (0, 0, BTreeMap::new());
    for file in files {
        for (kind, data) in read_records(&file) {
            match kind {
                METADATA => own = find_number_field(data, 1),
                STATE => committed = committed.max(find_number_field(data, 3)),
                SNAPSHOT if !find_bytes_field(data, 3).is_empty() => {
                    let is_own =
                        |(field, value)| field == 2 && matches!(value, Value::Number(id) if id == own);
                    is_learner_from
                        .insert(find_number_field(data, 1), Fields(find_bytes_field(data, 3)).any(is_own));
                    committed = committed.max(find_number_field(data, 1));
                }
                ENTRY
                    if find_number_field(data, 1) == CONF_CHANGE
                        && find_number_field(find_bytes_field(data, 4), 3) == own =>
                {
                    if let change @ (ADD_VOTER | ADD_LEARNER) =
                        find_number_field(find_bytes_field(data, 4), 2)
                    {
                        is_learner_from.insert(find_number_field(data, 3), change == ADD_LEARNER);
                    }
                }
                // A member whose log starts at index 1 has no vote until the log reaches the entry that adds the member as a
                // voter.
                ENTRY if find_number_field(data, 3) == 1 => drop(is_learner_from.insert(0, true)),
                _ => {}
            }
        }
    }
    // A member that continues alone drops the uncommitted entries.
    is_learner_from.range(..=committed).next_back().is_some_and(|(_, is_learner)| *is_learner)
}

/// The type and the data of each record in a file. An incomplete record at the end was never acknowledged, and is skipped.
fn read_records(mut file: &[u8]) -> impl Iterator<Item = (u64, &[u8])> {
    std::iter::from_fn(move || {
        let (length, rest) = file.split_first_chunk::<8>()?;
        let field = u64::from_le_bytes(*length);
        // Space that was allocated and not written yet is zero.
        let length = usize::try_from(field & !(0xff << 56)).ok().filter(|length| *length > 0)?;
        let padding = usize::try_from(if field >> 63 == 1 { (field >> 56) & 0x7 } else { 0 }).ok()?;
        let (frame, rest) = rest.split_at_checked(length.checked_add(padding)?)?;
        file = rest;
        Some((find_number_field(&frame[..length], 1), find_bytes_field(&frame[..length], 3)))
    })
}

/// A number in a protobuf message; zero if it is missing.
fn find_number_field(message: &[u8], wanted: u64) -> u64 {
    let found = Fields(message).find_map(|(field, value)| match value {
        Value::Number(number) if field == wanted => Some(number),
        Value::Number(_) | Value::Bytes(_) => None,
    });
    found.unwrap_or(0)
}

/// Bytes or a message in a protobuf message; empty if they are missing.
fn find_bytes_field(message: &[u8], wanted: u64) -> &[u8] {
    let found = Fields(message).find_map(|(field, value)| match value {
        Value::Bytes(bytes) if field == wanted => Some(bytes),
        Value::Number(_) | Value::Bytes(_) => None,
    });
    found.unwrap_or_default()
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
        let key = self.read_varint()?;
        let value = match key & 7 {
            0 => Value::Number(self.read_varint()?),
            2 => {
                let length = usize::try_from(self.read_varint()?).ok()?;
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
    fn read_varint(&mut self) -> Option<u64> {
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
        assert_eq!(find_log_end(&whole), Some(LogEnd { term: 3, index: 8 }));
        let torn = [metadata.clone(), entry(2, 7), entry(3, 8)[..12].to_vec()].concat();
        assert_eq!(find_log_end(&torn), Some(LogEnd { term: 2, index: 7 }));
        assert_eq!(find_log_end(&metadata), None);
        let snapshot = frame(&[8, 5, 16, 9, 26, 4, 8, 100, 16, 4]);
        assert_eq!(find_log_end(&snapshot), Some(LogEnd { term: 4, index: 100 }));
    }

    #[test]
    fn a_member_is_a_learner_until_its_promotion_is_committed() {
        let own = frame(&[8, 1, 26, 2, 8, 7]);
        let change =
            |index, kind, id| frame(&[8, 2, 26, 12, 8, 1, 16, 2, 24, index, 34, 4, 16, kind, 24, id]);
        let commit = |index| frame(&[8, 3, 26, 2, 24, index]);
        let added = [own.clone(), change(1, 0, 6), change(5, 3, 7), commit(5)].concat();
        assert!(is_learner([added.clone()]) && is_learner([[own.clone(), change(1, 0, 6)].concat()]));
        assert!(!is_learner([[own.clone(), change(1, 0, 7), commit(1)].concat()]));
        assert!(is_learner([added.clone(), [own.clone(), change(9, 0, 7)].concat()]));
        assert!(!is_learner([added, [own.clone(), change(9, 0, 7), commit(9)].concat()]));
        let snapshot = |voter, learner| frame(&[8, 5, 26, 10, 8, 100, 16, 4, 26, 4, 8, voter, 16, learner]);
        assert!(is_learner([[own.clone(), snapshot(6, 7)].concat()]));
        assert!(!is_learner([[own, snapshot(7, 6)].concat()]));
    }

    #[test]
    fn a_higher_term_is_newer_whatever_the_index() {
        assert!(LogEnd { term: 3, index: 8 } > LogEnd { term: 2, index: 900 });
    }

    proptest::proptest! {
        #[test]
        fn any_bytes_are_read_without_a_panic(bytes in proptest::collection::vec(proptest::num::u8::ANY, 0..256)) {
            let _ = (find_log_end(&bytes), is_learner([bytes]));
        }
    }
}
