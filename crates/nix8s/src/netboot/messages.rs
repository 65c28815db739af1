//! Formats the boot requests of machines as log lines. Firmware repeats its requests, so repetitions are suppressed.

use std::num::NonZeroUsize;
use std::time::Duration;
use std::time::Instant;

use jiff::Timestamp;
use lru::LruCache;
use nix8s_boot::news::News;

use crate::output::escape_controls;
use crate::report::lines::format_time_of_day;

/// A message is printed again after this time.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// How many messages are remembered.
const MESSAGES_MAX: NonZeroUsize = NonZeroUsize::new(8192).expect("it is not zero");

/// The latest messages, and when each was printed.
pub struct RecentMessages {
    last: LruCache<String, Instant>,
}

impl Default for RecentMessages {
    fn default() -> Self {
        Self { last: LruCache::sparse(MESSAGES_MAX) }
    }
}

impl RecentMessages {
    /// Whether a message is new, and should be printed. The same problem from different unknown senders counts as one message,
    /// because a flood can forge any number of senders.
    pub fn is_new(&mut self, news: &News, now: Instant) -> bool {
        let key = match (news.problem, &news.machine) {
            (Some(problem), None) => format!("{} {} {}", <&str>::from(problem), news.asked, news.got),
            (Some(_), Some(_)) | (None, _) => format_line(news),
        };
        let is_new = self.last.get(&key).is_none_or(|at| now.duration_since(*at) >= REPEAT_INTERVAL);
        if is_new {
            self.last.put(key, now);
        }
        is_new
    }
}

fn format_line(news: &News) -> String {
    let card =
        news.mac.map(|mac| mac.to_string()).or_else(|| news.ip.map(|ip| ip.to_string())).unwrap_or_default();
    let who = match &news.machine {
        Some(name) => format!("{name} ({card})"),
        None => card,
    };
    // Clients choose the file names that they request.
    escape_controls(&format!("{who}: {} gets {}: {}", news.asked, news.got, news.why))
}

/// A message as a line for people, with the time.
pub fn format_timed_line(news: &News) -> String {
    format!("{} {}", format_time_of_day(Timestamp::now()), format_line(news))
}

#[cfg(test)]
mod tests {
    use nix8s_boot::news::Problem;
    use nix8s_core::model::MacAddr;

    use super::*;

    #[test]
    fn a_problem_of_many_unknown_senders_is_printed_once_a_minute() {
        let (mut recent, begin) = (RecentMessages::default(), Instant::now());
        let news = |last| {
            News::new("a DHCP client", "no address", "")
                .with_machine(MacAddr::new([2, 0, 0, 0, 0, last]), None)
        };
        let mut is_new =
            |news: News, second: u8| recent.is_new(&news, begin + Duration::from_secs(second.into()));
        let seconds: Vec<u8> = (0..150)
            .filter(|second| is_new(news(*second).with_problem(Problem::NoAddress), *second))
            .collect();
        assert_eq!(seconds, [0, 60, 120]);
        assert_eq!([1, 1, 2].map(|last| is_new(news(last), 150)), [true, false, true]);
    }
}
