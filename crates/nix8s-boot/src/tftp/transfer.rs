//! The transfer of a file to a client: which packets to send next, which to repeat, and when it is over.

use std::time::Duration;

use super::content::Content;
use super::packet;

/// The initial retransmission timeout, unless the client sets a timeout. It doubles with each retransmission.
const TIMEOUT_INITIAL: Duration = Duration::from_millis(250);
/// The longest timeout, unless the client sets a longer one.
const TIMEOUT_MAX: Duration = Duration::from_secs(4);
/// Attempts without an answer after which the client counts as gone.
const TRIES_MAX: u32 = 12;
/// The maximum number of attempts before the client's first answer. The request may be forged, and a real client repeats its
/// request.
const FIRST_TRIES_MAX: u32 = 4;
/// The largest block that fits into an Ethernet frame. Some firmware cannot reassemble IP fragments.
const BLOCK_MAX: usize = 1468;
/// The maximum number of unacknowledged blocks. Network cards drop packets that do not fit into their buffers.
const WINDOW_MAX: usize = 64;

/// Whether a transfer continues.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The transfer continues.
    GoesOn,
    /// The transfer is over: the client has the whole file, or is gone.
    Done,
}

/// A running transfer.
#[derive(Debug)]
pub struct Transfer {
    /// The name in the request.
    pub name: String,
    file: Content,
    block: usize,
    window: usize,
    patience: Duration,
    /// The reply with the accepted options, until the client acknowledges it.
    granted: Option<Vec<u8>>,
    /// The number of blocks that the client has acknowledged. `sent` is the number of blocks that were sent.
    had: usize,
    sent: usize,
    tries: u32,
    is_answered: bool,
    again_at: Duration,
    /// The block from which a window was last retransmitted, because the client had missed a block.
    repeated: Option<usize>,
}

impl Transfer {
    /// Starts a transfer with the requested options, as far as they are supported.
    pub fn begin(
        name: &str,
        file: &Content,
        options: &[(String, &str)],
        now: Duration,
        send: &mut dyn FnMut(&[u8]),
    ) -> Self {
        let asked = |name: &str, least: usize, most: usize| {
            let (_, value) = options.iter().find(|(option, _)| option == name)?;
            value.parse::<usize>().ok().filter(|value| *value >= least).map(|value| value.min(most))
        };
        let block = asked("blksize", 8, BLOCK_MAX);
        let window = asked("windowsize", 1, WINDOW_MAX);
        let seconds = asked("timeout", 1, 255);
        let size = options.iter().any(|(name, _)| name == "tsize").then_some(file.size());
        let granted = [("blksize", block), ("tsize", size), ("timeout", seconds), ("windowsize", window)];
        let granted: Vec<(&str, usize)> =
            granted.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
        let mut transfer = Self {
            name: super::sanitise_name(name),
            file: file.clone(),
            block: block.unwrap_or(512),
            window: window.unwrap_or(1),
            patience: seconds.map_or(TIMEOUT_INITIAL, |seconds| Duration::from_secs(seconds as u64)),
            granted: (!granted.is_empty()).then(|| packet::encode_option_ack(&granted)),
            had: 0,
            sent: 0,
            tries: 0,
            is_answered: false,
            again_at: now,
            repeated: None,
        };
        transfer.send_window(now, send);
        transfer
    }

    /// Whether the client has answered, and no packet has been repeated since.
    pub fn is_flowing(&self) -> bool {
        self.is_answered && self.tries <= 1
    }

    /// The number of blocks. The last block is never full, and may be empty.
    fn count_blocks(&self) -> usize {
        self.file.size() / self.block + 1
    }

    /// Handles the acknowledgement of all blocks up to this one. Block numbers wrap around after 65535.
    pub fn handle_ack(&mut self, number: u16, now: Duration, send: &mut dyn FnMut(&[u8])) -> Step {
        if self.granted.is_some() {
            if number == 0 {
                self.granted = None;
                self.continue_after_ack(now, send);
            }
            return Step::GoesOn;
        }
        let ahead = usize::from(number.wrapping_sub(self.had as u16));
        if ahead == 0 {
            // The client missed the first block of a window, or received a packet twice. In the second case, repeating
            // the window causes more duplicates, and so on for ever, so it is only repeated once in a while. With a
            // window of one block, only the second case is possible.
            let is_new = self.repeated.is_none_or(|at| self.had > at + 2 * self.window);
            if self.window > 1 && self.sent > self.had && is_new {
                self.repeated = Some(self.had);
                self.sent = self.had;
                self.send_window(now, send);
            }
            return Step::GoesOn;
        }
        if ahead > self.sent - self.had {
            return Step::GoesOn;
        }
        self.had += ahead;
        if self.had == self.count_blocks() {
            return Step::Done;
        }
        // The client has dropped all blocks after a gap.
        self.sent = self.had;
        self.continue_after_ack(now, send);
        Step::GoesOn
    }

    /// Repeats packets that were not acknowledged in time.
    pub fn retransmit_overdue(&mut self, now: Duration, send: &mut dyn FnMut(&[u8])) -> Step {
        if now < self.again_at {
            return Step::GoesOn;
        }
        if self.tries >= if self.is_answered { TRIES_MAX } else { FIRST_TRIES_MAX } {
            return Step::Done;
        }
        self.sent = self.had;
        self.send_window(now, send);
        Step::GoesOn
    }

    fn continue_after_ack(&mut self, now: Duration, send: &mut dyn FnMut(&[u8])) {
        (self.tries, self.is_answered) = (0, true);
        self.send_window(now, send);
    }

    /// Sends the accepted options, or the next blocks up to the window size.
    fn send_window(&mut self, now: Duration, send: &mut dyn FnMut(&[u8])) {
        let longest = TIMEOUT_MAX.max(self.patience);
        self.again_at = now + self.patience.saturating_mul(1 << self.tries.min(8)).min(longest);
        self.tries += 1;
        if let Some(granted) = &self.granted {
            return send(granted);
        }
        let last = (self.had + self.window).min(self.count_blocks());
        for at in self.sent..last {
            let Some(bytes) = self.file.read_range(at * self.block, self.block) else {
                return send(&packet::encode_error(packet::Code::Access, "the file cannot be read"));
            };
            // Block numbers start at 1, and wrap around to 0.
            send(&packet::encode_data((at + 1) as u16, &bytes));
        }
        self.sent = last;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a client with a connection that loses one of `loses` packets, and returns the received file.
    fn receive(size: usize, options: &[(&str, &str)], loses: usize) -> Vec<u8> {
        let file = Content::Bytes((0..size).map(|at| (at % 251) as u8).collect::<Vec<u8>>().into());
        let options: Vec<(String, &str)> =
            options.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect();
        let option = |wanted: &str, otherwise: usize| {
            options
                .iter()
                .find(|(name, _)| name == wanted)
                .map_or(otherwise, |(_, value)| value.parse().unwrap())
        };
        let (block, window) = (option("blksize", 512), option("windowsize", 1));
        let (mut line, mut got, mut next, mut now, mut count) =
            (Vec::new(), Vec::new(), 1_u16, Duration::ZERO, 0);
        let mut transfer = Transfer::begin("f", &file, &options, now, &mut |bytes| line.push(bytes.to_vec()));
        for _ in 0..1_000_000 {
            let mut answers = Vec::new();
            let mut in_window = 0;
            for packet in std::mem::take(&mut line) {
                count += 1;
                // Spreads the losses; otherwise the same block would always be lost.
                if loses > 0 && (usize::wrapping_mul(count, 2_654_435_761) >> 16).is_multiple_of(loses) {
                    continue;
                }
                let number = u16::from_be_bytes([packet[2], packet[3]]);
                match packet[1] {
                    6 => answers.push(0),
                    3 if number == next => {
                        got.extend(&packet[4..]);
                        next = next.wrapping_add(1);
                        in_window += 1;
                        if in_window == window || packet.len() < 4 + block {
                            answers.push(number);
                            in_window = 0;
                        }
                        if packet.len() < 4 + block {
                            return got;
                        }
                    }
                    3 => answers.push(next.wrapping_sub(1)),
                    other => panic!("packet {other}"),
                }
            }
            for number in answers {
                transfer.handle_ack(number, now, &mut |bytes| line.push(bytes.to_vec()));
            }
            if line.is_empty() {
                now += TIMEOUT_MAX;
                assert_eq!(
                    transfer.retransmit_overdue(now, &mut |bytes| line.push(bytes.to_vec())),
                    Step::GoesOn
                );
            }
        }
        panic!("it does not end");
    }

    #[test]
    fn files_arrive_whole_whatever_is_lost() {
        let whole = |size: usize| (0..size).map(|at| (at % 251) as u8).collect::<Vec<u8>>();
        for size in [0, 1, 511, 512, 513, 100_000] {
            for loses in [0, 2, 7, 20] {
                assert_eq!(receive(size, &[], loses), whole(size), "{size} {loses}");
                let options = [("blksize", "1468"), ("windowsize", "8"), ("tsize", "0")];
                assert_eq!(receive(size, &options, loses), whole(size), "{size} {loses}");
            }
        }
        // More blocks than there are block numbers.
        assert_eq!(receive(70_000 * 8, &[("blksize", "8"), ("windowsize", "64")], 0), whole(70_000 * 8));
    }

    #[test]
    fn only_requested_options_are_accepted() {
        let file = Content::Bytes(vec![0; 1000].into());
        let options = [("blksize", "99999"), ("tsize", "0"), ("rollover", "1"), ("windowsize", "0")];
        let options = options.map(|(name, value)| (name.to_owned(), value));
        let mut sent = Vec::new();
        Transfer::begin("f", &file, &options, Duration::ZERO, &mut |bytes| sent.push(bytes.to_vec()));
        assert_eq!(sent, [b"\0\x06blksize\x001468\0tsize\x001000\0".to_vec()]);
    }

    /// atftp acknowledges duplicates, and then received every further window twice.
    #[test]
    fn a_duplicate_acknowledgement_does_not_repeat_every_window() {
        let file = Content::Bytes(vec![0; 50_000].into());
        let options = [("windowsize".to_owned(), "4")];
        let mut sent = Vec::new();
        let mut transfer = Transfer::begin("f", &file, &options, Duration::ZERO, &mut |_| {});
        for number in [0, 4, 4, 8, 8, 12, 12] {
            let mut count = 0;
            transfer.handle_ack(number, Duration::ZERO, &mut |_| count += 1);
            sent.push(count);
        }
        assert_eq!(sent, [4, 4, 4, 4, 0, 4, 0]);
    }

    #[test]
    fn duplicate_acknowledgements_are_ignored_and_transfers_of_silent_clients_end() {
        let file = Content::Bytes(vec![0; 5000].into());
        let mut sent = 0;
        let mut transfer = Transfer::begin("f", &file, &[], Duration::ZERO, &mut |_| sent += 1);
        transfer.handle_ack(1, Duration::ZERO, &mut |_| sent += 1);
        transfer.handle_ack(1, Duration::ZERO, &mut |_| sent += 1);
        transfer.handle_ack(9, Duration::ZERO, &mut |_| sent += 1);
        assert_eq!(sent, 2);
        let mut now = Duration::ZERO;
        while transfer.retransmit_overdue(now, &mut |_| sent += 1) == Step::GoesOn {
            now += TIMEOUT_INITIAL;
            assert!(now < Duration::from_secs(60));
        }
        assert!(sent < 20);
    }
}
