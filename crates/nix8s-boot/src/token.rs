//! Tokens prove that a report comes from the current boot of a machine.
//!
//! A token is in a script that is sent over HTTP, so everyone on the boot network can read the token. It is therefore valid for
//! one MAC address, one boot and one report, and expires after the boot timeout. If two host keys are reported with one token,
//! neither key is trusted.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use jiff::Timestamp;
use lru::LruCache;
use nix8s_core::model::MacAddr;
use serde::Deserialize;
use serde::Serialize;

/// The number of tokens of unknown machines that are kept. The oldest ones are removed first.
const UNKNOWN_MAX: NonZeroUsize = NonZeroUsize::new(16_384).expect("it is not zero");

/// The token of a boot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// The machine's MAC address.
    pub mac: MacAddr,
    /// Whether the machine is configured.
    pub is_configured: bool,
    /// The random text.
    pub text: String,
    /// When the token expires.
    pub until: Timestamp,
    /// Whether and how the token was used.
    pub usage: Usage,
}

/// Whether and how a token was used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Usage {
    /// No report has come yet.
    Unused,
    /// The token has expired without a report, and the user has been warned.
    Late,
    /// The token was used for this report.
    Used(Claim),
    /// Two machines have used the token.
    Contested,
}

/// The values that identify a report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Claim {
    /// The host key in the report.
    pub host_key: String,
    /// The digest of the sender's address and the report's content.
    pub digest: String,
}

/// Why a report is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The token is not from the machine's last boot.
    #[error("the token is not from this machine's last boot")]
    Wrong,
    /// The token has expired: booting took too long, or the token was kept for another use.
    #[error("the token has expired: the machine took longer than provisioning.pxe.bootTimeout")]
    Ended,
    /// The token was used for another report with the same host key.
    #[error("the token was used already")]
    Used,
    /// The token was used for a report with another host key.
    #[error(
        "two machines have used the same token, so neither is trusted: check the network for unknown hosts, and reboot the machine"
    )]
    Contested,
}

/// The issued tokens. Requests from unknown machines never evict the tokens of configured machines.
#[derive(Debug)]
pub struct Tokens {
    configured: BTreeMap<MacAddr, Token>,
    unknown: LruCache<MacAddr, Token>,
}

impl Default for Tokens {
    fn default() -> Self {
        Self { configured: BTreeMap::new(), unknown: LruCache::sparse(UNKNOWN_MAX) }
    }
}

impl Tokens {
    /// Adds a token. An earlier token of the same machine becomes invalid.
    pub fn insert(&mut self, token: Token) {
        self.configured.remove(&token.mac);
        self.unknown.pop(&token.mac);
        if token.is_configured {
            self.configured.insert(token.mac, token);
        } else {
            self.unknown.put(token.mac, token);
        }
    }

    /// The token of a machine's last boot.
    pub fn get(&self, mac: MacAddr) -> Option<&Token> {
        self.configured.get(&mac).or_else(|| self.unknown.peek(&mac))
    }

    /// All tokens, in an order that keeps the eviction order if they are added again.
    pub fn iter(&self) -> impl Iterator<Item = &Token> {
        self.configured.values().chain(self.unknown.iter().rev().map(|(_, token)| token))
    }

    /// Uses a token for a report. The same report may come again, because the answer may be lost.
    ///
    /// # Errors
    /// When the token is invalid or expired, or belongs to another report.
    pub fn redeem(&mut self, mac: MacAddr, text: &str, claim: Claim, now: Timestamp) -> Result<(), Refused> {
        let token = self.configured.get_mut(&mac).or_else(|| self.unknown.peek_mut(&mac));
        let token = token.filter(|token| token.text == text).ok_or(Refused::Wrong)?;
        if token.until < now {
            return Err(Refused::Ended);
        }
        match &token.usage {
            Usage::Unused => token.usage = Usage::Used(claim),
            Usage::Used(first) if *first == claim => {}
            Usage::Used(first) if first.host_key == claim.host_key => return Err(Refused::Used),
            Usage::Used(_) | Usage::Contested => {
                token.usage = Usage::Contested;
                return Err(Refused::Contested);
            }
            Usage::Late => return Err(Refused::Ended),
        }
        Ok(())
    }

    /// Marks unused tokens that have expired as late, and returns their machines. Each machine is returned only once.
    pub fn mark_late(&mut self, now: Timestamp) -> Vec<MacAddr> {
        let all = self.configured.values_mut().chain(self.unknown.iter_mut().map(|(_, token)| token));
        let late = all.filter(|token| token.until < now && token.usage == Usage::Unused);
        late.map(|token| {
            token.usage = Usage::Late;
            token.mac
        })
        .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(seconds).unwrap()
    }

    fn mac(number: u16) -> MacAddr {
        let [high, low] = number.to_be_bytes();
        MacAddr::new([2, 0, 0, 0, high, low])
    }

    /// Only the first machine is configured.
    fn token(number: u16, text: &str) -> Token {
        Token {
            mac: mac(number),
            is_configured: number == 0,
            text: text.to_owned(),
            until: at(600),
            usage: Usage::Unused,
        }
    }

    fn claim(host_key: &str, digest: &str) -> Claim {
        Claim { host_key: host_key.to_owned(), digest: digest.to_owned() }
    }

    #[test]
    fn a_token_is_good_for_one_report_of_one_boot_of_one_machine() {
        let mut tokens = Tokens::default();
        [token(0, "first"), token(0, "second"), token(1, "third")]
            .into_iter()
            .for_each(|token| tokens.insert(token));
        let mut take = |number, text, claim, seconds| tokens.redeem(mac(number), text, claim, at(seconds));
        assert_eq!(take(0, "first", claim("key", "a"), 20), Err(Refused::Wrong));
        assert_eq!(take(1, "second", claim("key", "a"), 20), Err(Refused::Wrong));
        assert_eq!(take(0, "second", claim("key", "a"), 20), Ok(()));
        assert_eq!(take(0, "second", claim("key", "b"), 21), Err(Refused::Used));
        assert_eq!(take(0, "second", claim("key", "a"), 22), Ok(()));
        assert_eq!(take(0, "second", claim("other", "c"), 23), Err(Refused::Contested));
        assert_eq!(take(0, "second", claim("key", "a"), 24), Err(Refused::Contested));
        assert_eq!(take(1, "third", claim("key", "a"), 601), Err(Refused::Ended));
        assert_eq!((tokens.mark_late(at(601)), tokens.mark_late(at(602))), (vec![mac(1)], vec![]));
    }

    #[test]
    fn unknown_machines_do_not_displace_configured_ones() {
        let mut tokens = Tokens::default();
        (0..20_000).for_each(|number| tokens.insert(token(number, "text")));
        assert_eq!(tokens.iter().count(), UNKNOWN_MAX.get() + 1);
        assert_eq!(tokens.redeem(mac(0), "text", claim("key", "a"), at(1)), Ok(()));
    }
}
