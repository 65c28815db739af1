//! Records the optional events of a life as decisions, so that the same life can be repeated with only some
//! of them.
//!
//! A repeated life draws the same random numbers: for each part, the first tape contains the state of the generator. Removing an
//! event therefore does not shift later events, as far as the world itself allows. A life draws the same numbers with and without
//! a tape.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use crate::random::Random;

/// The content of a tape.
#[derive(Debug, Clone, Default)]
pub struct Recording {
    /// The decisions in the order in which they came up, each once.
    pub decisions: Vec<String>,
    asked: BTreeSet<String>,
    streams: BTreeMap<String, Random>,
    draws: BTreeMap<String, u64>,
    counts: BTreeMap<&'static str, u64>,
}

/// Decides what happens in a life, and records it.
#[derive(Debug, Default)]
pub struct Tape {
    /// The events that may happen; `None`: all.
    kept: Option<BTreeSet<String>>,
    /// The recording of the original life.
    before: Option<Recording>,
    now: Mutex<Recording>,
}

impl Tape {
    /// A tape for repeating a life with only these decisions.
    pub fn for_replay(before: Recording, kept: BTreeSet<String>) -> Self {
        Self { kept: Some(kept), before: Some(before), now: Mutex::default() }
    }

    fn lock_recording(&self) -> MutexGuard<'_, Recording> {
        self.now.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The recording so far.
    pub fn recording(&self) -> Recording {
        self.lock_recording().clone()
    }

    /// Whether this event happens.
    pub fn happens(&self, decision: &str) -> bool {
        let happens = self.kept.as_ref().is_none_or(|kept| kept.contains(decision));
        let mut now = self.lock_recording();
        if happens && now.asked.insert(decision.to_owned()) {
            now.decisions.push(decision.to_owned());
        }
        happens
    }

    /// Whether the next event of this kind happens.
    pub fn next_happens(&self, kind: &'static str) -> bool {
        let number = {
            let mut now = self.lock_recording();
            let count = now.counts.entry(kind).or_default();
            *count += 1;
            *count
        };
        self.happens(&format!("{kind} {number}"))
    }

    /// Starts a part of the life, with the same random numbers as in the original life.
    pub fn begin_part(&self, part: &str, random: &mut Random) {
        if let Some(stream) = self.before.as_ref().and_then(|before| before.streams.get(part)) {
            *random = stream.clone();
        }
        self.lock_recording().streams.insert(part.to_owned(), random.clone());
    }

    /// Draws and records a number, or in a replay returns the recorded number. Returns `None` if the original life did not draw
    /// this number.
    pub fn draw_or_replay(&self, what: String, draw: impl FnOnce() -> u64) -> Option<u64> {
        if let Some(before) = &self.before {
            return before.draws.get(&what).copied();
        }
        let drawn = draw();
        self.lock_recording().draws.insert(what, drawn);
        Some(drawn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_events_do_not_happen_and_random_numbers_are_repeated() {
        let first = Tape::default();
        let mut random = Random::new(1, "life");
        assert!(first.happens("a") && first.happens("b"));
        first.begin_part("part", &mut random);
        let bits = random.next_bits();
        assert_eq!(first.draw_or_replay("death".to_owned(), || 7), Some(7));

        let again = Tape::for_replay(first.recording(), BTreeSet::from(["b".to_owned()]));
        assert!(!again.happens("a") && again.happens("b"));
        let mut other = Random::new(2, "life");
        again.begin_part("part", &mut other);
        assert_eq!(other.next_bits(), bits);
        assert_eq!(again.draw_or_replay("death".to_owned(), || 9), Some(7));
        assert_eq!(again.draw_or_replay("unheard of".to_owned(), || 9), None);
        assert_eq!(again.recording().decisions, ["b"]);
    }
}
