//! Rules 4 and 9: etcd keeps its quorum, and a control plane is removed from etcd before it is cleaned or deleted.

use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Risk;

use crate::world::World;
use crate::world::etcd::Etcd;

impl World {
    /// Checks rule 4 when nix8s stops the etcd of a machine, temporarily or permanently.
    ///
    /// nix8s is not responsible for members that failed after its last observation, but is responsible for members that it took
    /// down itself.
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
        let others: Vec<MachineName> =
            self.common.etcd.iter().flat_map(Etcd::voters).filter(|m| *m != name).cloned().collect();
        let down_by_us: Vec<&MachineName> =
            others.iter().filter(|m| self.check.taken.contains(*m) && !working.contains(m)).collect();
        let down = others
            .iter()
            .filter(|m| !working.contains(m) && (self.check.taken.contains(*m) || self.is_known_unhealthy(m)))
            .count();
        let staying = others.len() - down;
        let text = if let Some(other) = down_by_us.first() {
            Some(format!("{what} while nix8s has also taken {other} down"))
        } else if staying * 2 <= all {
            Some(format!("{what} leaves {staying} of {all} voters"))
        } else {
            None
        };
        if let Some(text) = text {
            self.record_violation("r4", name, text);
        }
        self.check.taken.insert(name.clone());
    }

    /// Checks that the remaining members still have a quorum after a member is removed from etcd.
    pub(crate) fn check_member_removal(&mut self, name: &MachineName) {
        let (all, working) = self.voters();
        if all < 2 || !working.contains(name) {
            return;
        }
        let others = || self.common.etcd.iter().flat_map(Etcd::voters).filter(|m| *m != name);
        let down = others().filter(|m| !working.contains(m) && self.is_known_unhealthy(m)).count();
        let staying = all - 1 - down;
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
