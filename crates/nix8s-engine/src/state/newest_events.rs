//! Reads the event log backwards, so that showing the newest events costs the same for a log of any length.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use nix8s_core::state::event::Event;

use super::dir::StateDir;
use super::layout;
use super::log;
use crate::port::Store;
use crate::port::StoreLocation;

/// The size of one read: a few hundred events.
const BLOCK_BYTES: u64 = 64 << 10;

/// The events of a log, newest first. Damage is reported only when the reading reaches it.
pub struct NewestEvents<'s> {
    state: &'s StateDir,
    /// The end of the log when the reading began.
    pub end: StoreLocation,
    /// The position before the events that have been read.
    start: StoreLocation,
    /// The events that have been read and not returned yet, oldest first.
    block: Vec<Event>,
}

impl<'s> NewestEvents<'s> {
    /// Reads the last block of the log.
    ///
    /// # Errors
    /// If that block cannot be read, or is damaged.
    pub fn open(state: &'s StateDir) -> io::Result<Self> {
        let read_last_block = || {
            let file = File::open(state.root().join(layout::LOG)).ok()?;
            let (start, _) = read_block(&file, file.metadata().ok()?.len())?;
            Some((start, state.read_events_after(start).ok()?))
        };
        // Only reading from the beginning can name the damaged line.
        let (start, (block, end)) = match read_last_block() {
            Some(last) => last,
            None => (StoreLocation::default(), state.read_events_after(StoreLocation::default())?),
        };
        Ok(Self { state, end, start, block })
    }

    fn read_previous_block(&mut self) -> io::Result<()> {
        let until = std::mem::take(&mut self.start);
        let read = || {
            let (start, bytes) =
                read_block(&File::open(self.state.root().join(layout::LOG)).ok()?, until.offset)?;
            let decoded = log::decode(&bytes, start).ok().filter(|decoded| decoded.end == until)?;
            Some((start, decoded.events))
        };
        match read() {
            Some(block) => (self.start, self.block) = block,
            None => {
                self.block = self
                    .state
                    .read_events()?
                    .into_iter()
                    .take_while(|event| event.seq <= until.seq)
                    .collect();
            }
        }
        Ok(())
    }
}

impl Iterator for NewestEvents<'_> {
    type Item = io::Result<Event>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.block.is_empty() && self.start != StoreLocation::default() {
            if let Err(error) = self.read_previous_block() {
                return Some(Err(error));
            }
        }
        self.block.pop().map(Ok)
    }
}

/// Reads the last lines before an offset, and returns them with their position. The position's sequence number comes from the
/// first event.
fn read_block(file: &File, until: u64) -> Option<(StoreLocation, Vec<u8>)> {
    let mut size = BLOCK_BYTES;
    loop {
        let from = until.saturating_sub(size);
        let mut bytes = vec![0; usize::try_from(until - from).ok()?];
        file.read_exact_at(&mut bytes, from).ok()?;
        if from == 0 {
            return Some((StoreLocation::default(), bytes));
        }
        let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
        let mut skipped = lines.next()?.len();
        for line in lines {
            if let Ok(event) = serde_json::from_slice::<Event>(line) {
                let start = StoreLocation { offset: from + skipped as u64, seq: event.seq.checked_sub(1)? };
                return Some((start, bytes.split_off(skipped)));
            }
            skipped += line.len();
        }
        // The event of a large chart can be longer than a block.
        size *= 2;
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use nix8s_core::state::event::EVENT_VERSION;
    use nix8s_core::state::event::What;

    use super::super::dir::Access;
    use super::super::dir::StateKind;
    use super::*;

    /// Several blocks of events, of which some are longer than a block.
    fn make_events() -> Vec<Event> {
        let make_event = |seq| {
            let command = "x".repeat(if seq % 500 == 0 { 150_000 } else { 100 });
            Event {
                v: EVENT_VERSION,
                seq,
                at: Timestamp::UNIX_EPOCH,
                run: "r".to_owned(),
                author: None,
                what: What::RunStarted { command },
            }
        };
        (1..=1400).map(make_event).collect()
    }

    fn read_newest(text: &str, count: usize) -> io::Result<Vec<Event>> {
        let base = tempfile::tempdir().unwrap();
        let state =
            StateDir::open(base.path(), &"c".parse().unwrap(), StateKind::Real, Access::Read).unwrap();
        std::fs::create_dir(state.root()).unwrap();
        std::fs::write(state.root().join(layout::LOG), text).unwrap();
        NewestEvents::open(&state)?.take(count).collect()
    }

    #[test]
    fn every_log_that_can_be_read_forwards_gives_the_same_events_backwards() {
        let mut events = make_events();
        let text = String::from_utf8(log::encode(&events)).unwrap();
        events.reverse();
        let edited = format!("\u{feff}{}", text.replace('\n', "\r\n\r\n"));
        for text in [format!("{text}{{\"v\":1,\"se"), edited, text] {
            assert!(read_newest(&text, usize::MAX).unwrap() == events);
        }
        assert_eq!(read_newest("", 1).unwrap(), []);
    }

    #[test]
    fn old_events_are_not_read_and_damage_is_named_when_it_is_reached() {
        let text =
            String::from_utf8(log::encode(&make_events())).unwrap().replace("\"seq\":600,", "\"seq\":7,");
        assert_eq!(read_newest(&text, 20).unwrap().len(), 20);
        let error = read_newest(&text, usize::MAX).unwrap_err().to_string();
        assert!(error.contains("line 600"), "{error}");
    }
}
