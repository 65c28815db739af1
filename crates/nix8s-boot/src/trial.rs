//! Detects whether a machine has failed to boot from its disk. After such a failure, the firmware starts over and repeats its
//! first request.

use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_core::model::MacAddr;

use crate::dhcp::client::Client;

/// A client repeats its request for up to this long before the firmware goes on.
const ONE_ATTEMPT: SignedDuration = SignedDuration::from_mins(2);

/// A machine that asks again later than this has probably run its system meanwhile.
const TRIAL_LIFETIME: SignedDuration = SignedDuration::from_mins(15);

/// An attempt of a machine to boot from its disk.
#[derive(Debug)]
pub struct DiskBootTrial {
    installation: String,
    /// The sender of the first request. Firmware tries its other network cards and protocols, for a minute each, before it tries
    /// the disk.
    first: (MacAddr, Client),
    at: Timestamp,
    /// Whether the firmware has started over.
    pub has_failed: bool,
}

impl DiskBootTrial {
    /// Updates the trial of an installation for a new request, or starts a new trial.
    pub fn record_request(
        before: Option<Self>,
        installation: String,
        asker: (MacAddr, Client),
        now: Timestamp,
    ) -> Self {
        match before
            .filter(|it| it.installation == installation && now.duration_since(it.at) <= TRIAL_LIFETIME)
        {
            Some(it) => Self {
                has_failed: it.has_failed || it.first == asker && now.duration_since(it.at) > ONE_ATTEMPT,
                ..it
            },
            None => Self { installation, first: asker, at: now, has_failed: false },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_return_to_the_first_card_and_protocol_is_a_failure() {
        let mut trial = None;
        let mut ask = |(card, client, second)| {
            let asker = (MacAddr::new([2, 0, 0, 0, 0, card]), client);
            let next = DiskBootTrial::record_request(
                trial.take(),
                "a".to_owned(),
                asker,
                Timestamp::from_second(second).unwrap(),
            );
            trial.insert(next).has_failed
        };
        let (pxe, http) = (Client::Pxe(7), Client::Http(16));
        assert_eq!([(1, pxe, 0), (1, pxe, 28), (1, http, 130), (2, pxe, 190)].map(&mut ask), [false; 4]);
        assert_eq!(
            [(1, pxe, 300), (1, Client::Ipxe, 305), (1, pxe, 9000)].map(&mut ask),
            [true, true, false]
        );
    }
}
