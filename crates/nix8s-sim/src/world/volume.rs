//! Replicated volumes (DRBD, LINSTOR): where their copies are, and which of them are up to date.

use std::collections::BTreeMap;

use nix8s_core::model::MachineName;
use nix8s_core::state::observed::CopyState;
use nix8s_core::state::observed::Volume;
use serde::Deserialize;
use serde::Serialize;

use super::Ms;
use super::SECOND;
use super::World;
use super::host::Host;
use super::host::Running;

/// The copies of a volume.
pub type Copies = BTreeMap<MachineName, VolumeCopy>;

/// A copy of a volume on one machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeCopy {
    /// The time from which the copy is up to date; [`NEVER`] while there is no other copy to sync with.
    pub fresh_at: Ms,
    /// The time since which the copy has been outdated.
    pub old_since: Ms,
}

/// The time of an event that never happens by itself.
const NEVER: Ms = Ms::MAX;

/// How many copies LINSTOR makes.
const COPIES: usize = 2;

/// How long LINSTOR waits before it evicts the copies on an unreachable machine (`AutoEvictAfterTime`).
const AUTO_EVICT_AFTER: Ms = 3600 * SECOND;

/// Whether the kernel of a machine can replicate.
fn can_replicate(host: &Host, now: Ms) -> bool {
    host.is_up(now) && host.os == Running::NixOs && now >= host.peers_cut
}

impl World {
    /// Whether a machine has an up-to-date copy that others can read.
    pub(crate) fn serves_copy(&self, copies: &Copies, name: &MachineName) -> bool {
        copies.get(name).is_some_and(|copy| copy.fresh_at <= self.now)
            && self.hosts.get(name).is_some_and(|host| can_replicate(host, self.now))
    }

    /// The volumes with an up-to-date copy on a machine, as its kernel knows them.
    pub(crate) fn volumes_on(&self, name: &MachineName) -> Vec<Volume> {
        let mut volumes = Vec::new();
        for (volume, copies) in
            self.common.volumes.iter().filter(|(_, copies)| self.serves_copy(copies, name))
        {
            let state = |other: &MachineName| match self.hosts.get(other) {
                _ if self.serves_copy(copies, other) => CopyState::UpToDate,
                Some(host) if can_replicate(host, self.now) => CopyState::Syncing,
                Some(_) | None => CopyState::Missing,
            };
            let others = copies.keys().filter(|other| *other != name);
            let others = others.map(|other| (other.to_string(), state(other))).collect();
            volumes.push(Volume { name: volume.clone(), others });
        }
        volumes
    }

    /// Updates the state of a machine's copies after a change to its power or network.
    pub(super) fn update_copies(&mut self, name: &MachineName) {
        let holds = |copies: &Copies| copies.contains_key(name);
        if !self.common.volumes.values().any(holds) {
            return;
        }
        let is_here = self.hosts.get(name).is_some_and(|host| can_replicate(host, self.now));
        let mut volumes = self.common.volumes.clone();
        for copies in volumes.values_mut().filter(|copies| holds(copies)) {
            let is_source = |other: &MachineName| other != name && self.serves_copy(copies, other);
            let has_source = copies.keys().any(is_source);
            let old = VolumeCopy { fresh_at: NEVER, old_since: self.now };
            let own = copies[name];
            if is_here {
                self.resync_copies(copies);
            } else if own.fresh_at > self.now {
                copies.insert(name.clone(), VolumeCopy { fresh_at: NEVER, ..own });
            } else if has_source {
                copies.insert(name.clone(), old);
            } else {
                // The last up-to-date copy stays the newest. The other copies wait until it is back.
                for copy in copies.values_mut().filter(|copy| copy.fresh_at > self.now) {
                    copy.fresh_at = NEVER;
                }
            }
        }
        if volumes != self.common.volumes {
            self.common_mut().volumes = volumes;
        }
    }

    /// Starts to resync the outdated copies, if an up-to-date copy is available.
    fn resync_copies(&mut self, copies: &mut Copies) {
        if !copies.keys().any(|name| self.serves_copy(copies, name)) {
            return;
        }
        let behind: Vec<MachineName> = copies
            .iter()
            .filter(|(_, copy)| copy.fresh_at == NEVER)
            .filter(|(name, _)| self.hosts.get(*name).is_some_and(|host| can_replicate(host, self.now)))
            .map(|(name, _)| name.clone())
            .collect();
        for name in behind {
            let fresh_at = self.now + self.random_duration("sync", 30, 900);
            if let Some(copy) = copies.get_mut(&name) {
                copy.fresh_at = fresh_at;
            }
        }
    }

    /// Replaces lost copies and spreads the volumes across the machines, as LINSTOR does.
    pub(super) fn place_copies(&mut self, places: &[MachineName]) {
        let now = self.now;
        let mut volumes = self.common.volumes.clone();
        for (index, copies) in volumes.values_mut().enumerate() {
            let has_source = copies.keys().any(|name| self.serves_copy(copies, name));
            copies.retain(|name, copy| {
                let is_away = !self.hosts.get(name).is_some_and(|host| can_replicate(host, now));
                let is_given_up = is_away && has_source && copy.old_since + AUTO_EVICT_AFTER < now;
                self.nodes.contains_key(name) && !is_given_up
            });
            let is_new = copies.is_empty();
            if copies.len() >= COPIES || (!is_new && !has_source) {
                continue;
            }
            let spread = places.iter().cycle().skip(index * COPIES).take(places.len());
            let free = spread.filter(|name| !copies.contains_key(*name)).cloned();
            let chosen: Vec<MachineName> = free.take(COPIES - copies.len()).collect();
            for name in chosen {
                let fresh_at = if is_new { now } else { NEVER };
                copies.insert(name, VolumeCopy { fresh_at, old_since: now });
            }
            self.resync_copies(copies);
        }
        if volumes != self.common.volumes {
            self.common_mut().volumes = volumes;
        }
    }

    /// Removes a machine's copies, because its disks were erased or it no longer runs LINSTOR.
    pub(crate) fn lose_copies(&mut self, name: &MachineName) {
        if self.common.volumes.values().any(|copies| copies.contains_key(name)) {
            self.common_mut().volumes.values_mut().for_each(|copies| {
                copies.remove(name);
            });
        }
    }
}
