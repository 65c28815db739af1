//! What a user would lose, whichever rule was broken on the way: acknowledged writes, the quorum, a single cluster, or running pods.

use nix8s_core::model::EraseScope;
use nix8s_core::model::MachineName;
use nix8s_core::state::observed::Cordon;

use crate::world::World;
use crate::world::host::Running;

impl World {
    /// Checks that every acknowledged write survives when nix8s deletes the etcd data of a machine. A client writes once a second
    /// for as long as etcd has a quorum, so the end of a member's log says which writes the member has.
    pub(crate) fn check_writes_survive(&mut self, name: &MachineName) {
        let Some(etcd) = self.common.etcd.as_ref().filter(|etcd| etcd.members.contains_key(name)) else {
            return;
        };
        let elsewhere = etcd
            .members
            .keys()
            .filter(|other| *other != name)
            .map(|other| self.find_log_end(other))
            .max()
            .flatten();
        // nix8s offers `--erase NODE:foreign` for data that another system hides. `all` is about the data disks, and gives up no writes.
        let is_named = self
            .check
            .approval
            .as_ref()
            .is_some_and(|approval| approval.erase.get(name) == Some(&EraseScope::Foreign));
        let host = &self.hosts[name];
        let is_given_up = host.kube.is_given_up || (is_named && host.os != Running::NixOs);
        if self.find_log_end(name) > elsewhere && !is_given_up {
            self.record_violation("r23", name, "acknowledged writes were lost with its etcd data".to_owned());
        }
    }

    /// Checks that nix8s does not stop one of two voters while a third voter is ready to return.
    pub(crate) fn check_outage_is_unavoidable(&mut self, name: &MachineName, what: &str) {
        let Some(etcd) = self.common.etcd.as_ref().filter(|etcd| etcd.members.len() == 2) else { return };
        let could_return = |other: &&MachineName| {
            etcd.departed.contains(*other)
                && !etcd.members.contains_key(*other)
                && !self.is_leaving(other)
                && self.hosts.get(*other).is_some_and(|host| !host.kube.is_given_up)
                && self.check.answered.get(*other).is_some_and(|at| *at >= self.check.observed)
        };
        let other =
            self.fleet.managed_control_planes().map(|machine| &machine.name).find(could_return).cloned();
        if let Some(other) = other {
            self.record_violation(
                "r4",
                name,
                format!("{what} costs the quorum, because {other} has not returned yet"),
            );
        }
    }

    /// Checks that a machine which nix8s has switched on does not complete a quorum of the etcd from before a restore or a recovery.
    pub(crate) fn check_former_etcd_stays_down(&mut self, name: &MachineName) {
        let Some(etcd) = &self.common.etcd else { return };
        let runs_former_etcd = |voter: &&MachineName| {
            !etcd.members.contains_key(*voter)
                && self.hosts.get(*voter).is_some_and(|host| host.power && host.kube.datastore.is_some())
        };
        let running: Vec<_> = etcd.former_voters.iter().filter(runs_former_etcd).collect();
        // Once the data of the cluster is gone, the former etcd would be the only one.
        let has_other_cluster = etcd.members.keys().any(|member| self.find_log_end(member).is_some());
        if has_other_cluster && running.contains(&name) && running.len() * 2 > etcd.former_voters.len() {
            self.record_violation(
                "r20",
                name,
                "it was switched on, and the former etcd members are a second cluster".to_owned(),
            );
        }
    }

    /// Checks that nix8s reboots no working node that still takes pods.
    pub(crate) fn check_drained_before_reboot(&mut self, name: &MachineName) {
        let takes_pods = self.nodes.get(name).is_some_and(|node| node.ready && node.cordon() == Cordon::None);
        let has_worked = self.hosts.get(name).is_some_and(|host| {
            host.health.well && host.health.since.saturating_add(60_000) < self.check.observed
        });
        // The user may uncordon a node that nix8s has drained.
        let was_drained = self.check.drained.get(name).is_some_and(|at| *at >= self.check.observed);
        if takes_pods && has_worked && !was_drained && !self.is_being_restored() {
            self.record_violation("r10", name, "it was rebooted without a drain".to_owned());
        }
    }
}
