//! A cache of Secrets with rate-limited refreshes. A thousand machines may have a Secret each, and the operator must not keep
//! asking the API server for all of them.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;
use std::time::Instant;

use nix8s_core::value::redacted::Redacted;

/// The namespace and the name of a Secret.
type Key = (String, String);

/// The data of a Secret, by key.
pub type Data = BTreeMap<String, Redacted>;

/// The refresh interval for the Secret of a machine that answers.
pub const SLOW_REFRESH_INTERVAL: Duration = Duration::from_secs(600);

/// The refresh interval for a Secret that does not exist, or whose machine does not answer. It is short because a user may soon
/// correct such a Secret.
pub const FAST_REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// How many Secrets are refreshed per minute. If more are due, the most overdue come first, and the others keep their cached data.
const REFRESHES_PER_MINUTE_MAX: usize = 30;
const MINUTE: Duration = Duration::from_secs(60);

/// The cache of all Secrets that were read.
#[derive(Default)]
pub struct SecretCache {
    all: BTreeMap<Key, CachedSecret>,
    /// The Secrets that are refreshed in this round.
    due: BTreeSet<Key>,
    /// When the current minute of the rate limit began, and how many Secrets were refreshed in that minute.
    minute: Option<(Instant, usize)>,
}

struct CachedSecret {
    at: Instant,
    /// When the Secret was last requested, and the refresh interval of that request.
    wanted: (Instant, Duration),
    /// `None`: there is no such Secret.
    data: Option<Data>,
}

impl SecretCache {
    /// Begins a round of reconciliation: evicts the Secrets that are no longer needed, and chooses the Secrets to refresh.
    pub fn begin_round(&mut self, now: Instant) {
        self.all.retain(|_, read| now - read.wanted.0 < SLOW_REFRESH_INTERVAL);
        let (begun, count) = self.minute.filter(|(begun, _)| now - *begun < MINUTE).unwrap_or((now, 0));
        let overdue = |read: &CachedSecret| (now - read.at).div_duration_f64(read.wanted.1);
        let mut due: Vec<(&Key, f64)> = self.all.iter().map(|(key, read)| (key, overdue(read))).collect();
        due.retain(|(_, overdue)| *overdue >= 1.0);
        due.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        self.due =
            due.into_iter().take(REFRESHES_PER_MINUTE_MAX - count).map(|(key, _)| key.clone()).collect();
        self.minute = Some((begun, count + self.due.len()));
    }

    /// Returns the cached data of a Secret, and sets its refresh interval to `age`. The outer `None` means that the Secret must be
    /// read, and the inner `None` that it does not exist.
    pub fn get(&mut self, key: &Key, age: Duration, now: Instant) -> Option<Option<Data>> {
        let known = self.all.get_mut(key)?;
        known.wanted = (now, if known.data.is_none() { FAST_REFRESH_INTERVAL } else { age });
        (!self.due.remove(key)).then(|| known.data.clone())
    }

    /// Caches the result of reading a Secret.
    pub fn put(&mut self, key: Key, data: Option<Data>, now: Instant) {
        let age = if data.is_none() { FAST_REFRESH_INTERVAL } else { SLOW_REFRESH_INTERVAL };
        self.all.insert(key, CachedSecret { at: now, wanted: (now, age), data });
    }

    /// Returns the cached data of a Secret, however old it is.
    pub fn get_stale(&self, key: &Key) -> Option<Data> {
        self.all.get(key)?.data.clone()
    }

    /// Whether a requested Secret in this namespace does not exist.
    pub fn has_missing_secret(&self, namespace: &str) -> bool {
        let own = self.all.range((namespace.to_owned(), String::new())..);
        own.take_while(|((other, _), _)| other == namespace).any(|(_, read)| read.data.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: usize) -> Key {
        ("default".to_owned(), number.to_string())
    }

    #[test]
    fn a_thousand_secrets_are_read_again_little_by_little() {
        let (mut secrets, begun) = (SecretCache::default(), Instant::now());
        let mut reads = vec![0; 1000];
        // Two hours in which all are wanted every fifteen seconds. The machines of the last fifty do not answer.
        for round in 0..480 {
            let now = begun + Duration::from_secs(15) * round;
            secrets.begin_round(now);
            for (number, reads) in reads.iter_mut().enumerate() {
                let age = if number >= 950 { FAST_REFRESH_INTERVAL } else { SLOW_REFRESH_INTERVAL };
                if secrets.get(&key(number), age, now).is_none() {
                    *reads += 1;
                    secrets.put(key(number), Some(Data::new()), now);
                }
            }
        }
        let sum = |reads: &[usize]| reads.iter().sum::<usize>();
        assert!(sum(&reads) <= 1000 + 120 * 30, "{}", sum(&reads));
        assert!(reads.iter().all(|reads| *reads >= 2), "{reads:?}");
        assert!(sum(&reads[950..]) / 50 > 2 * sum(&reads[..950]) / 950, "{reads:?}");
    }

    #[test]
    fn a_secret_that_may_be_wrong_is_read_again_soon() {
        let (mut secrets, begun) = (SecretCache::default(), Instant::now());
        for (number, data) in [Some(Data::new()), Some(Data::new()), None].into_iter().enumerate() {
            secrets.put(key(number), data, begun);
        }
        assert!(
            secrets.has_missing_secret("default")
                && !secrets.has_missing_secret("other")
                && !secrets.has_missing_secret("defaul")
        );
        secrets.get(&key(1), FAST_REFRESH_INTERVAL, begun);
        let later = begun + FAST_REFRESH_INTERVAL;
        secrets.begin_round(later);
        let is_read = |number| secrets.get(&key(number), SLOW_REFRESH_INTERVAL, later).is_none();
        assert_eq!([0, 1, 2].map(is_read), [false, true, true]);
        secrets.begin_round(later + SLOW_REFRESH_INTERVAL);
        assert_eq!(secrets.get_stale(&key(0)), None, "it was not asked for");
    }
}
