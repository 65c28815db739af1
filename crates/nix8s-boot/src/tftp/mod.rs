//! The TFTP server: read-only, with the options for block size, file size, timeout and window (RFC 2348,
//! 2349, 7440). All transfers use one port: clients are distinguished by their address and port.

pub mod content;
pub mod packet;
pub(crate) mod socket;
pub mod transfer;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use self::content::Content;
use self::packet::Code;
use self::packet::Packet;
use self::transfer::Step;
use self::transfer::Transfer;
use crate::news::News;
use crate::news::Problem;

/// The port of TFTP.
pub const PORT: u16 = 69;

/// The maximum number of concurrent transfers. Transfers share the files, so each transfer only needs memory for the window that
/// is being sent.
const TRANSFERS_MAX: usize = 4096;

/// The running transfers.
#[derive(Debug, Default)]
pub struct Transfers {
    all: BTreeMap<SocketAddr, Transfer>,
}

impl Transfers {
    /// Handles a packet; calls `send` with each reply.
    pub fn handle_packet(
        &mut self,
        bytes: &[u8],
        from: SocketAddr,
        find: impl FnOnce(&str) -> Option<Content>,
        now: Duration,
        send: &mut dyn FnMut(&[u8]),
    ) -> Option<News> {
        let news = |got: String, why: &str| News::new("TFTP", got, why).with_ip(from.ip());
        let mut refuse = |name: &str, code, why| {
            send(&packet::encode_error(code, why));
            news(format!("no {}", sanitise_name(name)), why)
        };
        match Packet::parse(bytes) {
            Some(Packet::Read { name, mode, options }) => {
                if !mode.eq_ignore_ascii_case("octet") {
                    return Some(refuse(
                        name,
                        Code::Illegal,
                        "text mode is not supported: use mode octet (binary)",
                    ));
                }
                match self.all.get(&from) {
                    None if self.all.len() >= TRANSFERS_MAX => {
                        return Some(
                            refuse(name, Code::Full, "too many transfers are in progress")
                                .with_problem(Problem::Limit),
                        );
                    }
                    // A delayed duplicate of the request must not restart a transfer.
                    Some(running) if running.is_flowing() && running.name == sanitise_name(name) => {
                        return None;
                    }
                    Some(_) | None => {}
                }
                let Some(file) = find(name) else {
                    return Some(refuse(name, Code::NotFound, "there is no such file"));
                };
                self.all.insert(from, Transfer::begin(name, &file, &options, now, send));
                None
            }
            Some(Packet::Ack(block)) => match self.all.get_mut(&from)?.handle_ack(block, now, send) {
                Step::Done => Some(news(self.all.remove(&from)?.name, "the transfer is complete")),
                Step::GoesOn => None,
            },
            // Some firmware first asks for the size, and cancels the transfer once it knows the size.
            Some(Packet::Error(_)) => {
                self.all.remove(&from);
                None
            }
            Some(Packet::Write) => Some(refuse("upload", Code::Access, "this server is read-only")),
            None => {
                Some(news("no answer".to_owned(), "the packet is malformed").with_problem(Problem::Malformed))
            }
        }
    }

    /// Repeats packets that were not acknowledged in time, and removes transfers of clients that are gone.
    pub fn retransmit_overdue(&mut self, now: Duration, send: &mut dyn FnMut(SocketAddr, &[u8])) {
        self.all.retain(|to, transfer| {
            transfer.retransmit_overdue(now, &mut |bytes| send(*to, bytes)) == Step::GoesOn
        });
    }
}

/// Makes a file name safe for messages, because clients can send any characters.
fn sanitise_name(name: &str) -> String {
    name.chars().take(80).map(|c| if c.is_control() { '?' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const REQUEST: &[u8] = b"\0\x01loader\0octet\0";

    /// The replies to a packet, and the problem that it is.
    fn hear(transfers: &mut Transfers, port: u16, bytes: &[u8]) -> (Vec<Vec<u8>>, Option<Problem>) {
        let (files, mut sent) = (|_: &str| Some(Content::Bytes([7; 2000].into())), Vec::new());
        let from = SocketAddr::from(([10, 0, 0, 2], port));
        let news = transfers
            .handle_packet(bytes, from, files, Duration::ZERO, &mut |bytes| sent.push(bytes[..4].to_vec()));
        (sent, news.and_then(|news| news.problem))
    }

    #[test]
    fn a_late_copy_of_the_request_does_not_restart_a_transfer() {
        let mut transfers = Transfers::default();
        let packets = [REQUEST, REQUEST, &[0, 4, 0, 1], REQUEST, &[0, 4, 0, 2]];
        let sent = packets.map(|packet| hear(&mut transfers, 1, packet).0.concat());
        assert_eq!(sent, [&[0, 3, 0, 1][..], &[0, 3, 0, 1], &[0, 3, 0, 2], &[], &[0, 3, 0, 3]]);
    }

    #[test]
    fn forged_requests_cause_few_packets_and_do_not_disturb_a_running_transfer() {
        let mut transfers = Transfers::default();
        hear(&mut transfers, 0, REQUEST);
        hear(&mut transfers, 0, &[0, 4, 0, 1]);
        let refused = (1..5000).filter(|port| hear(&mut transfers, *port, REQUEST).1 == Some(Problem::Limit));
        assert_eq!(refused.count(), 5000 - TRANSFERS_MAX);
        let mut repeated = 0;
        for seconds in 1..=6 {
            transfers.retransmit_overdue(Duration::from_secs(seconds), &mut |to, _| {
                repeated += u32::from(to.port() == 1);
            });
        }
        assert_eq!((repeated, transfers.all.len()), (3, 1));
        assert_eq!(hear(&mut transfers, 0, &[0, 4, 0, 2]).0, [[0, 3, 0, 3]]);
    }
}
