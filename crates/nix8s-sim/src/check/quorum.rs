//! Rules 4 and 9: etcd keeps its quorum, and a control plane is removed from etcd before it is cleaned or deleted.

use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Risk;

use crate::world::Ms;
use crate::world::SECOND;
use crate::world::World;
use crate::world::etcd::Etcd;

/// How long before a request a member or a copy may fail without nix8s noticing. No check can be at the same moment as its action.
pub const UNAVOIDABLE_GAP: Ms = 5 * SECOND;

impl World {
    /// Whether nix8s could have noticed a failure at this time before it sent the current request.
    pub(super) fn was_noticeable(&self, failed_at: Ms) -> bool {
        failed_at.saturating_add(UNAVOIDABLE_GAP) < self.check.request_sent
    }

    /// Counts the other voters that work, or have failed too recently to be noticed.
    fn count_staying_voters(&self, name: &MachineName) -> usize {
        let others = self.common.etcd.iter().flat_map(Etcd::voters).filter(|other| *other != name);
        let hosts = others.filter_map(|other| self.hosts.get(other));
        hosts
            .filter(|host| {
                self.is_healthy_voter(host) || !(host.health.well || self.was_noticeable(host.health.since))
            })
            .count()
    }

    /// Checks that a working etcd of three or more voters keeps its quorum without this machine.
    pub(crate) fn check_quorum_remains(&mut self, name: &MachineName, what: &str) {
        let ((all, working), staying) = (self.voters(), self.count_staying_voters(name));
        if all >= 3 && self.has_quorum() && working.contains(name) && staying * 2 <= all {
            self.record_violation("r4", name, format!("{what} leaves {staying} of {all} voters"));
        }
    }

    /// Checks rule 4 when nix8s stops the etcd of a machine, temporarily or permanently.
    pub(crate) fn check_control_plane_down(&mut self, name: &MachineName, what: &str) {
        let (all, working) = self.voters();
        // Without a quorum, restarting a member cannot make anything worse.
        if !working.contains(name) || working.len() * 2 <= all {
            return;
        }
        if all < 3 {
            self.check_outage_is_unavoidable(name, what);
            if self.check.approval.as_ref().is_some_and(|p| !p.allows(Risk::Interrupts)) {
                self.record_violation("r4", name, format!("{what} takes the API away without approval"));
            }
            self.check.taken.insert(name.clone());
            return;
        }
        let is_down_by_us =
            |other: &&MachineName| self.check.taken.contains(*other) && !working.contains(other);
        let other = self.common.etcd.iter().flat_map(Etcd::voters).find(is_down_by_us).cloned();
        match other {
            Some(other) => {
                self.record_violation("r4", name, format!("{what} while nix8s has also taken {other} down"));
            }
            None => self.check_quorum_remains(name, what),
        }
        self.check.taken.insert(name.clone());
    }

    /// Checks that the remaining members still have a quorum after a member is removed from etcd.
    pub(crate) fn check_member_removal(&mut self, name: &MachineName) {
        let (all, working) = self.voters();
        if all < 2 || !working.contains(name) {
            return;
        }
        let staying = self.count_staying_voters(name);
        if staying * 2 < all {
            self.record_violation("r4", name, format!("leaving etcd leaves {staying} of {} voters", all - 1));
        }
    }

    /// Checks rule 20 when a recovery stops or resets a member, which is only safe if the members have no quorum.
    pub(crate) fn check_quorum_is_lost(&mut self, name: &MachineName, what: &str) {
        let (all, working) = self.voters();
        if all > 1 && working.len() * 2 > all {
            self.record_violation(
                "r20",
                name,
                format!("{what} while {} of {all} voters work", working.len()),
            );
        }
    }

    /// Checks that a machine has left etcd before it is cleaned, or before its Node is deleted.
    pub(crate) fn check_has_left_etcd(&mut self, name: &MachineName, what: &str) {
        let Some(etcd) = &self.common.etcd else { return };
        if etcd.members.contains_key(name) && etcd.members.len() > 1 {
            self.record_violation("r9", name, format!("{what} before it left etcd"));
        }
    }
}
