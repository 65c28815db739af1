//! Assigns addresses: reservations, leases, and addresses that other machines use.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::model::MacAddr;
use serde::Deserialize;
use serde::Serialize;

/// How long an offered address is reserved for the client.
const OFFER_LIFETIME: Duration = Duration::from_secs(60);

/// A leased address, stored as a line of JSON for the next start of the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The address.
    pub ip: Ipv4Addr,
    /// The client. `None` if a machine without a lease uses the address.
    pub mac: Option<MacAddr>,
    /// When the lease expires.
    pub until: Timestamp,
}

/// The addresses that the server assigns.
#[derive(Debug, Clone, Default)]
pub struct Leases {
    /// The first and the last address of the dynamic range.
    range: Option<(Ipv4Addr, Ipv4Addr)>,
    /// Addresses reserved for configured machines.
    reserved: BTreeMap<MacAddr, Ipv4Addr>,
    /// Addresses that are excluded from dynamic assignment: reserved addresses, and addresses that are never leased.
    kept: BTreeSet<Ipv4Addr>,
    by_ip: BTreeMap<Ipv4Addr, Lease>,
    by_mac: BTreeMap<MacAddr, Ipv4Addr>,
    /// All leases, ordered by expiry time.
    by_end: BTreeSet<(Timestamp, Ipv4Addr)>,
    /// How many addresses at the beginning of the range were leased before, or are in `kept`.
    searched: u64,
}

impl Leases {
    /// Creates the lease table for a range, and restores the leases from before a restart.
    pub fn new(range: Option<(Ipv4Addr, Ipv4Addr)>, before: impl IntoIterator<Item = Lease>) -> Self {
        let mut leases = Self { range, ..Self::default() };
        for lease in before {
            leases.insert(lease);
        }
        leases
    }

    /// Sets which addresses are reserved for configured machines, and which are never leased.
    pub fn set_reservations(&mut self, reserved: BTreeMap<MacAddr, Ipv4Addr>, kept: Vec<Ipv4Addr>) {
        self.kept = kept.into_iter().chain(reserved.values().copied()).collect();
        (self.reserved, self.searched) = (reserved, 0);
    }

    /// Offers the client its reserved address, its previous address, the address that it requests, or a free address, in that
    /// order.
    pub fn offer(&mut self, mac: MacAddr, asked: Option<Ipv4Addr>, now: Timestamp) -> Option<Lease> {
        if let Some(ip) = self.reserved.get(&mac) {
            let lease = Lease { ip: *ip, mac: Some(mac), until: now + OFFER_LIFETIME };
            return (!self.is_leased_to_other(*ip, mac, now)).then_some(lease);
        }
        let had = self.by_mac.get(&mac).copied();
        let free = had.into_iter().chain(asked).find(|ip| self.is_free(*ip, mac, now));
        let ip = free.or_else(|| self.find_free_ip(mac, now))?;
        let lease = Lease { ip, mac: Some(mac), until: now + OFFER_LIFETIME };
        // An offer must not shorten an existing lease.
        let until = self
            .by_ip
            .get(&ip)
            .filter(|known| known.mac == Some(mac))
            .map_or(lease.until, |known| known.until);
        self.insert(Lease { until: until.max(lease.until), ..lease });
        Some(lease)
    }

    /// Leases an address to a client for some time, if the client may have it.
    pub fn grant(&mut self, mac: MacAddr, ip: Ipv4Addr, time: Duration, now: Timestamp) -> Option<Lease> {
        let is_own = self.reserved.get(&mac) == Some(&ip);
        let is_other = self.reserved.contains_key(&mac) && !is_own;
        if is_other || self.is_leased_to_other(ip, mac, now) || !(is_own || self.is_free(ip, mac, now)) {
            return None;
        }
        let lease = Lease { ip, mac: Some(mac), until: now + time };
        self.insert(lease);
        Some(lease)
    }

    /// The address that is reserved for a client.
    pub fn reserved_ip(&self, mac: MacAddr) -> Option<Ipv4Addr> {
        self.reserved.get(&mac).copied()
    }

    /// The address of a client, even if its lease has expired.
    pub fn find_ip(&self, mac: MacAddr) -> Option<Ipv4Addr> {
        self.reserved.get(&mac).or_else(|| self.by_mac.get(&mac)).copied()
    }

    /// Ends a client's lease.
    pub fn release(&mut self, mac: MacAddr, ip: Ipv4Addr, now: Timestamp) -> Option<Lease> {
        self.by_ip.get(&ip).filter(|lease| lease.mac == Some(mac))?;
        let lease = Lease { ip, mac: Some(mac), until: now };
        self.insert(lease);
        Some(lease)
    }

    /// Takes an address out of use because a client found another machine that uses it.
    pub fn decline(&mut self, mac: MacAddr, ip: Ipv4Addr, time: Duration, now: Timestamp) -> Option<Lease> {
        self.by_ip.get(&ip).filter(|lease| lease.mac == Some(mac))?;
        let lease = Lease { ip, mac: None, until: now + time };
        self.insert(lease);
        Some(lease)
    }

    /// All leases, by address.
    pub fn iter(&self) -> impl Iterator<Item = &Lease> {
        self.by_ip.values()
    }

    /// Adds a lease, and replaces earlier leases of the same address and of the same client.
    pub fn insert(&mut self, lease: Lease) {
        if let Some(before) = self.by_ip.insert(lease.ip, lease) {
            self.by_end.remove(&(before.until, before.ip));
            if let Some(mac) = before.mac.filter(|mac| self.by_mac.get(mac) == Some(&lease.ip)) {
                self.by_mac.remove(&mac);
            }
        }
        self.by_end.insert((lease.until, lease.ip));
        // A client has only one address.
        if let Some(other) = lease.mac.and_then(|mac| self.by_mac.insert(mac, lease.ip)) {
            self.insert(Lease { ip: other, mac: None, until: Timestamp::UNIX_EPOCH });
        }
    }

    fn is_free(&self, ip: Ipv4Addr, mac: MacAddr, now: Timestamp) -> bool {
        self.is_in_range(ip) && !self.kept.contains(&ip) && !self.is_leased_to_other(ip, mac, now)
    }

    fn is_in_range(&self, ip: Ipv4Addr) -> bool {
        self.range.is_some_and(|(first, last)| first <= ip && ip <= last)
    }

    /// Whether this address is in the range and leased to another client. Outside the range, such a lease belongs to a network
    /// card that was replaced.
    fn is_leased_to_other(&self, ip: Ipv4Addr, mac: MacAddr, now: Timestamp) -> bool {
        self.is_in_range(ip)
            && self.by_ip.get(&ip).is_some_and(|lease| lease.mac != Some(mac) && lease.until > now)
    }

    /// Finds the next free address. Addresses that were never leased come first, so that former clients can get their old
    /// addresses again.
    fn find_free_ip(&mut self, mac: MacAddr, now: Timestamp) -> Option<Ipv4Addr> {
        let (first, last) = self.range?;
        let at = |offset: u64| u32::try_from(u64::from(first.to_bits()) + offset).ok().map(Ipv4Addr::from);
        while let Some(ip) = at(self.searched).filter(|ip| *ip <= last) {
            self.searched += 1;
            if !self.by_ip.contains_key(&ip) && !self.kept.contains(&ip) {
                return Some(ip);
            }
        }
        let expired = self.by_end.iter().take_while(|(until, _)| *until <= now);
        expired.map(|(_, ip)| *ip).find(|ip| self.is_free(*ip, mac, now))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn ip(last: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, 0, last)
    }

    fn mac(last: u8) -> MacAddr {
        MacAddr::new([2, 0, 0, 0, 0, last])
    }

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(seconds).unwrap()
    }

    fn leases() -> Leases {
        Leases::new(Some((ip(10), ip(12))), [])
    }

    #[test]
    fn a_new_reservation_waits_for_the_lease_of_another_client() {
        let mut leases = leases();
        leases.grant(mac(1), ip(10), HOUR, at(0)).unwrap();
        leases.set_reservations([(mac(2), ip(10))].into(), Vec::new());
        assert_eq!(
            (leases.offer(mac(2), None, at(1)), leases.grant(mac(2), ip(10), HOUR, at(1))),
            (None, None)
        );
        assert_eq!(leases.grant(mac(1), ip(10), HOUR, at(1800)), None);
        assert_eq!(leases.offer(mac(1), None, at(1800)).unwrap().ip, ip(11));
        assert_eq!(leases.offer(mac(2), None, at(1801)).unwrap().ip, ip(10));
    }

    #[test]
    fn each_client_keeps_its_own_address() {
        let mut leases = leases();
        assert_eq!(leases.offer(mac(1), None, at(0)).unwrap().ip, ip(10));
        assert_eq!(leases.offer(mac(2), Some(ip(10)), at(0)).unwrap().ip, ip(11));
        leases.grant(mac(1), ip(10), HOUR, at(0)).unwrap();
        assert_eq!(leases.grant(mac(2), ip(10), HOUR, at(0)), None);
        assert_eq!(leases.offer(mac(1), None, at(9000)).unwrap().ip, ip(10));
        // Addresses that were never leased come first: a former client may ask for its own again.
        assert_eq!(leases.offer(mac(3), None, at(9000)).unwrap().ip, ip(12));
        assert_eq!(leases.offer(mac(4), None, at(9001)).unwrap().ip, ip(11));
        assert_eq!(leases.offer(mac(5), None, at(9001)), None);
    }

    #[test]
    fn leases_survive_a_restart() {
        let mut before = leases();
        before.grant(mac(7), ip(12), HOUR, at(0)).unwrap();
        let mut after = Leases::new(Some((ip(10), ip(12))), before.iter().copied());
        assert_eq!(after.offer(mac(7), None, at(1)).unwrap().ip, ip(12));
        assert_eq!(after.grant(mac(8), ip(12), HOUR, at(1)), None);
    }

    #[test]
    fn reserved_addresses_are_only_leased_to_their_machines() {
        let mut leases = leases();
        leases.set_reservations(BTreeMap::from([(mac(1), ip(10)), (mac(2), ip(99))]), vec![ip(11)]);
        assert_eq!(leases.offer(mac(2), None, at(0)).unwrap().ip, ip(99));
        assert_eq!(leases.offer(mac(3), Some(ip(10)), at(0)).unwrap().ip, ip(12));
        assert_eq!(leases.grant(mac(2), ip(12), HOUR, at(0)), None);
        assert!(leases.grant(mac(2), ip(99), HOUR, at(0)).is_some());
    }

    #[test]
    fn a_declined_address_is_not_leased_for_a_while() {
        let mut leases = leases();
        leases.grant(mac(1), ip(10), HOUR, at(0)).unwrap();
        assert_eq!(leases.decline(mac(2), ip(10), HOUR, at(0)), None);
        leases.decline(mac(1), ip(10), HOUR, at(0)).unwrap();
        assert_eq!(leases.offer(mac(1), None, at(1)).unwrap().ip, ip(11));
        assert_eq!(leases.grant(mac(1), ip(10), HOUR, at(1)), None);
        assert!(leases.grant(mac(1), ip(10), HOUR, at(4000)).is_some());
    }

    proptest! {
        /// Clients ask in any order, and the server restarts from what it has recorded.
        #[test]
        fn no_address_has_two_clients_and_none_is_lost(steps in proptest::collection::vec((0..5, 0..5_u8, 10..13_u8), 0..60)) {
            let (mut leases, mut recorded, mut held) = (leases(), Vec::new(), BTreeMap::new());
            for (now, (step, client, wanted)) in (0..).map(|count| at(count * 500)).zip(steps) {
                let (client, wanted) = (mac(client), ip(wanted));
                held.retain(|_, (_, until): &mut (MacAddr, Timestamp)| *until > now);
                let changed = match step {
                    0 => {
                        let offered = leases.offer(client, None, now).map(|lease| lease.ip);
                        prop_assert!(offered.is_some() || held.len() == 3);
                        offered.and_then(|ip| leases.grant(client, ip, HOUR, now))
                    }
                    1 | 2 => leases.grant(client, wanted, HOUR, now),
                    3 => leases.release(client, wanted, now),
                    _ => {
                        leases = Leases::new(leases.range, recorded.clone());
                        None
                    }
                };
                if let Some(lease) = changed {
                    recorded.push(lease);
                    held.retain(|_, (holder, _)| *holder != client);
                    prop_assert_eq!(held.insert(lease.ip, (client, lease.until)), None);
                }
            }
        }
    }
}
