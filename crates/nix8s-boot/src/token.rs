//! Tokens prove that a report comes from the current boot of a machine.
//!
//! A token is in a script that is sent over HTTP, so everyone on the boot network can read it. It is therefore valid
//! for one card, one boot and one report, and expires after the boot timeout. A second report with it is refused and logged.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::model::MacAddr;

/// The number of tokens that are kept. The oldest ones are removed first.
const TOKENS_MAX: usize = 10_000;

/// The issued tokens.
#[derive(Debug)]
pub struct Tokens {
    all: BTreeMap<MacAddr, Token>,
    time: Duration,
}

#[derive(Debug)]
struct Token {
    text: String,
    until: Timestamp,
    is_used: bool,
    /// Whether it was reported that the token was not used in time.
    is_reported: bool,
}

/// Why a report is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// It is not the token of the last boot.
    #[error("the token is not the one of this machine's last boot")]
    Wrong,
    /// It has expired: booting took too long, or the token was kept for another use.
    #[error("the token has expired: the machine took longer than provisioning.pxe.bootTimeout")]
    Ended,
    /// It was used for an earlier report.
    #[error("the token was used already")]
    Used,
}

impl Tokens {
    /// No tokens yet; each one will be valid for this time.
    pub fn new(time: Duration) -> Self {
        Self { all: BTreeMap::new(), time }
    }

    /// Issues a token for a new boot of a machine. Its earlier token becomes invalid.
    pub fn give(&mut self, mac: MacAddr, text: String, now: Timestamp) {
        if self.all.len() >= TOKENS_MAX && !self.all.contains_key(&mac) {
            let oldest = self.all.iter().min_by_key(|(_, token)| token.until).map(|(mac, _)| *mac);
            oldest.and_then(|oldest| self.all.remove(&oldest));
        }
        self.all.insert(mac, Token { text, until: now + self.time, is_used: false, is_reported: false });
    }

    /// Uses a token for a report.
    ///
    /// # Errors
    /// When it is invalid, expired or already used.
    pub fn take(&mut self, mac: MacAddr, text: &str, now: Timestamp) -> Result<(), Refused> {
        let token = self.all.get_mut(&mac).filter(|token| token.text == text).ok_or(Refused::Wrong)?;
        if token.is_used {
            return Err(Refused::Used);
        }
        if token.until < now {
            return Err(Refused::Ended);
        }
        token.is_used = true;
        Ok(())
    }

    /// Makes a token valid again, whose report could not be stored.
    pub fn give_back(&mut self, mac: MacAddr, text: &str) {
        if let Some(token) = self.all.get_mut(&mac).filter(|token| token.text == text) {
            token.is_used = false;
        }
    }

    /// Machines that did not report in time, each reported once.
    pub fn late(&mut self, now: Timestamp) -> Vec<MacAddr> {
        let late = self.all.iter_mut().filter(|(_, it)| it.until < now && !it.is_used && !it.is_reported);
        late.map(|(mac, token)| {
            token.is_reported = true;
            *mac
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_good_for_one_report_of_one_boot_of_one_machine() {
        let at = |seconds| Timestamp::from_second(seconds).unwrap();
        let [one, other] = [1, 2].map(|last| MacAddr::new([2, 0, 0, 0, 0, last]));
        let mut tokens = Tokens::new(Duration::from_secs(600));
        tokens.give(one, "first".to_owned(), at(0));
        tokens.give(one, "second".to_owned(), at(10));
        assert_eq!(tokens.take(one, "first", at(20)), Err(Refused::Wrong));
        assert_eq!(tokens.take(other, "second", at(20)), Err(Refused::Wrong));
        assert_eq!(tokens.take(one, "second", at(20)), Ok(()));
        assert_eq!(tokens.take(one, "second", at(21)), Err(Refused::Used));
        tokens.give_back(one, "first");
        assert_eq!(tokens.take(one, "second", at(21)), Err(Refused::Used));
        tokens.give_back(one, "second");
        assert_eq!(tokens.take(one, "second", at(21)), Ok(()));
        tokens.give(other, "third".to_owned(), at(30));
        assert_eq!(tokens.take(other, "third", at(631)), Err(Refused::Ended));
        assert_eq!((tokens.late(at(631)), tokens.late(at(632))), (vec![other], vec![]));
    }
}
