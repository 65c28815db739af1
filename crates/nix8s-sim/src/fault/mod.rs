//! Decides what fails and when: a function of the seed, limited in time so that the cluster can converge.

pub mod step;
pub mod world;

use std::collections::BTreeMap;

use crate::random::Random;
use crate::world::Ms;

/// The level of faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// No faults.
    None,
    /// The faults of a bad week in a good data centre.
    Some,
    /// Every kind of fault, all the time.
    Many,
}

impl std::str::FromStr for Level {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "none" => Ok(Self::None),
            "some" => Ok(Self::Some),
            "many" => Ok(Self::Many),
            other => Err(format!("{other:?} is not none, some or many")),
        }
    }
}

/// How long new faults may begin after the start: three hours, so that every retry with back-off has a chance
/// afterwards.
pub const HORIZON: Ms = 3 * 3600 * 1000;

/// The fault of one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallFault {
    /// The call fails without any effect.
    Fails,
    /// The call never returns.
    Hangs,
    /// The connection breaks before the call has any effect.
    LostBefore,
    /// The call takes effect, and the response is lost.
    LostAfter,
    /// The call is slow.
    Slow,
}

/// Decides which calls get faults.
#[derive(Debug)]
pub struct Faults {
    level: Level,
    seed: u64,
    streams: BTreeMap<String, u64>,
}

impl Faults {
    /// The faults of a seed.
    pub fn new(level: Level, seed: u64) -> Self {
        Self { level, seed, streams: BTreeMap::new() }
    }

    /// The level of faults.
    pub fn level(&self) -> Level {
        self.level
    }

    /// The fault of the next call in a stream, such as the probes of one machine.
    pub fn draw_call_fault(&mut self, stream: &str) -> Option<CallFault> {
        let permille = match self.level {
            Level::None => return None,
            Level::Some => 8,
            Level::Many => 50,
        };
        let count = match self.streams.get_mut(stream) {
            Some(count) => count,
            None => self.streams.entry(stream.to_owned()).or_insert(0),
        };
        *count += 1;
        let mut random = Random::new(self.seed ^ count.wrapping_mul(0x9e37_79b9), stream);
        if !random.chance(permille) {
            return None;
        }
        Some(match random.between(0, 9) {
            0..=3 => CallFault::Fails,
            4 => CallFault::Hangs,
            5..=6 => CallFault::LostBefore,
            7..=8 => CallFault::LostAfter,
            _ => CallFault::Slow,
        })
    }

    /// The number of calls in a stream so far.
    pub(crate) fn count_calls(&self, stream: &str) -> u64 {
        self.streams.get(stream).copied().unwrap_or(0)
    }

    /// The fault of the next write to the state directory, which may fail before or after it takes effect.
    pub fn draw_state_fault(&mut self) -> Option<CallFault> {
        let fault = self.draw_call_fault("state")?;
        let rare = Random::new(self.seed ^ self.streams["state"], "state is seldom at fault").chance(50);
        match (rare, fault) {
            (true, CallFault::Fails | CallFault::LostBefore) => Some(CallFault::Fails),
            (true, CallFault::LostAfter) => Some(CallFault::LostAfter),
            (true, CallFault::Hangs | CallFault::Slow) | (false, _) => None,
        }
    }
}
