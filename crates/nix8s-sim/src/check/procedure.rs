//! Rules 20 to 22, which restores, recoveries and rotations have to keep.

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::secret::Secret;
use nix8s_core::secret::procedure::ProcedureStage;

use crate::world::World;
use crate::world::authority::Authority;
use crate::world::host::Host;

impl World {
    /// Checks rule 20 when a cluster restarts on this machine alone. The other members must be unable to continue without this
    /// machine.
    pub(crate) fn check_single_cluster(&mut self, name: &MachineName) {
        let (all, mut working) = self.voters();
        working.retain(|other| other != name);
        if working.len() * 2 > all {
            self.record_violation(
                "r20",
                name,
                format!("a second cluster was started while {} of {all} old members work", working.len()),
            );
        }
    }

    /// Checks rule 21 when a machine discards its etcd data. Either the cluster has continued without the machine, or a good
    /// backup is ready.
    pub(crate) fn check_replacement(&mut self, name: &MachineName) {
        let has_data = self.hosts.get(name).is_some_and(|host| host.kube.datastore.is_some());
        let is_member = self.common.etcd.as_ref().is_some_and(|etcd| etcd.members.contains_key(name));
        let mut copies = self
            .hosts
            .values()
            .filter_map(|host| self.find_backup(host.installed.as_ref()?.archive.as_ref()?));
        if has_data && is_member && copies.all(|backup| backup.is_damaged) {
            self.record_violation(
                "r21",
                name,
                "its etcd data was discarded, and no replacement works".to_owned(),
            );
        }
    }

    /// Checks rule 22 when a control plane changes its CAs. Every member that accepted the control plane before must still accept
    /// it.
    pub(crate) fn check_authority_change(&mut self, name: &MachineName, new: Authority) {
        let Some(host) = self.hosts.get(name).filter(|host| host.kube.datastore.is_some()) else { return };
        // k0s cannot trust two CAs. Its members can follow as long as the new CAs are staged.
        if self.fleet.distribution == Distribution::K0s {
            return;
        }
        let old = host.kube.authority;
        if let Some(other) = self.find_member(|other| {
            other.name != *name && other.kube.authority.accepts(old) && !other.kube.authority.accepts(new)
        }) {
            self.record_violation("r22", &other, format!("it is locked out by the new CAs of {name}"));
        }
    }

    /// Checks rule 22 when a control plane deletes its staged CAs, after which a repeated rotation would create different CAs.
    pub(crate) fn check_staging_ends(&mut self, name: &MachineName) {
        let Some(own) = self.hosts.get(name).filter(|_| self.fleet.distribution == Distribution::K0s) else {
            return;
        };
        if let Some(other) = self.find_member(|other| !other.kube.authority.accepts(own.kube.authority)) {
            self.record_violation("r22", &other, "the rotation has ended without it".to_owned());
        }
    }

    /// Checks rule 22 when the previous value of a secret is deleted.
    pub(crate) fn check_delivered(&mut self, secret: &Secret) {
        let current = self.versions_of(secret).now;
        let is_gone = |name: &MachineName| {
            self.check.lost.contains(name)
                || (self.is_leaving(name) && (!self.is_member(name) || self.hosts[name].kube.is_given_up))
        };
        let lacks_it =
            |name: &MachineName| !is_gone(name) && !self.read_secret_files(name, secret).contains(&current);
        // A member that this checkout lacks has received nothing.
        let left_out = || {
            self.find_member(|host| {
                !self.fleet.machines.contains_key(&host.name) && secret.machine().is_none()
            })
        };
        if let Some(name) = self.list_holders(secret).into_iter().find(lacks_it).or_else(left_out) {
            self.record_violation("r22", &name, format!("it has only the deleted value of {secret}"));
        }
    }

    /// Whether a restore has stopped the cluster. During a restore, machines return to an earlier release, and no rollout rule
    /// applies to them.
    pub(crate) fn is_being_restored(&self) -> bool {
        let hosts = self.fleet.control_planes().filter_map(|machine| self.hosts.get(&machine.name));
        let mut records = hosts.filter_map(|host| host.installed.as_ref()?.procedure.as_ref());
        !self.has_quorum()
            && records.any(|record| record.backup.is_some() && record.stage == ProcedureStage::Begun)
    }

    /// Every member whose credentials differ from those of the cluster, after all procedures have finished.
    pub(crate) fn list_stale_credentials(&self) -> Vec<String> {
        let published = self.common.etcd.as_ref().map(|etcd| etcd.authority);
        let other_cas =
            self.find_member(|host| Some(host.kube.authority) != published || host.kube.staged.is_some());
        let older_tokens = self.find_member(|host| host.kube.has_older_tokens);
        let mut stale: Vec<String> =
            other_cas.map(|name| format!("{name} has other CAs than the cluster")).into_iter().collect();
        stale.extend(older_tokens.map(|name| format!("{name} runs with older tokens")));
        for secret in &self.common.secrets {
            let differs = |name: &MachineName| {
                self.read_secret_files(name, secret) != [self.versions_of(secret).now].into()
            };
            stale.extend(
                self.list_holders(secret)
                    .into_iter()
                    .filter(differs)
                    .map(|name| format!("{name} has a previous value of {secret}")),
            );
        }
        stale
    }

    fn find_member(&self, matches: impl Fn(&Host) -> bool) -> Option<MachineName> {
        let is_member = |host: &&Host| {
            host.kube.state.is_some() && self.is_member(&host.name) && !self.check.lost.contains(&host.name)
        };
        self.hosts.values().filter(is_member).find(|host| matches(host)).map(|host| host.name.clone())
    }
}
