//! Rules 5 to 8, 10, 14, 16 and 17: how changes are rolled out.

use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::Strategy;
use nix8s_core::model::Version;
use nix8s_core::state::observed::Cordon;
use nix8s_core::state::observed::System;

use crate::world::World;
use crate::world::host::Host;

/// The minor and the patch number, by which the versions of kubelets and API servers are compared. The build suffix is ignored.
fn minor_and_patch(version: &Version) -> (u32, Option<u32>) {
    (version.minor, version.patch)
}

impl World {
    /// Checks rule 17 when one more machine is interrupted or removed.
    pub(crate) fn check_affected(&mut self, name: &MachineName) {
        let Some(approval) =
            self.check.approval.as_ref().filter(|_| !self.is_being_restored() && !self.is_taken_down())
        else {
            return;
        };
        if approval.nodes.as_ref().is_some_and(|n| n.contains(name))
            || !self.check.affected.insert(name.clone())
        {
            return;
        }
        let workers = self.fleet.machines.values().filter(|m| m.role == Role::Worker).count();
        let default = (workers / 2).max(5);
        let given = approval.max_affected.or(self.fleet.policy.max_affected);
        let limit = given.map_or(default, |n| n as usize);
        let counts =
            |name: &&MachineName| !self.fleet.has_defaults || given.is_some() || self.is_leaving(name);
        let affected = self.check.affected.iter().filter(counts).count();
        if affected > limit {
            self.record_violation("r17", name, format!("{affected} machines affected, {limit} are allowed"));
        }
    }

    /// Checks rule 5 when nix8s takes a worker out of service.
    pub(crate) fn check_worker_down(&mut self, name: &MachineName, what: &str) {
        if self.fleet.upgrade.strategy == Strategy::Parallel || self.is_taken_down() {
            return;
        }
        let Some(this) = self.nodes.get(name) else { return };
        // A node that has become Ready since the last observation was planned as a node that is down anyway.
        let is_just_back = self
            .hosts
            .get(name)
            .is_some_and(|host| host.health.since > self.check.observed.saturating_sub(20_000));
        if this.control_plane || !this.ready || is_just_back {
            return;
        }
        let down = |(other, node): &(&MachineName, &crate::world::node::Node)| {
            let wanted = self.fleet.machines.get(*other).is_some_and(|m| m.role == Role::Worker && !m.skip);
            // `skip` is the way to tell nix8s that a worker no longer counts.
            let is_skipped = self.fleet.machines.get(*other).is_some_and(|m| m.skip);
            let managed = node.cordon() == Cordon::Managed && !is_skipped;
            *other != name
                && !node.control_plane
                && (managed || (wanted && !node.ready && self.is_known_unhealthy(other)))
        };
        let down: Vec<String> = self.nodes.iter().filter(down).map(|(n, _)| n.to_string()).collect();
        let limit = self.fleet.upgrade.max_unavailable as usize;
        if down.len() + 1 > limit {
            let text = format!(
                "{what} while {} of at most {limit} workers are down: {}",
                down.len(),
                down.join(", ")
            );
            self.record_violation("r5", name, text);
        }
    }

    /// Checks all rollout rules for a requested switch. Rollbacks are not checked here.
    pub(crate) fn check_switch(&mut self, name: &MachineName, to: &StorePath, interrupts: bool) {
        let Some(host) = self.hosts.get(name).filter(|_| !self.is_being_restored()).cloned() else { return };
        if host.failed.contains_key(to) {
            self.record_violation("r16", name, format!("{to} failed its health checks here before"));
        }
        self.check_copied_before_drain(name, &host, to);
        self.check_budget_of_failures(name, to);
        self.check_versions(name, &host, to);
        self.check_same_version_order(name, &host, to);
        // The Nodes and pods of a destroyed cluster stay in the world until the next cluster is initialised.
        if interrupts && host.kube.state.is_some() {
            self.check_pods_left(name, "switched");
            let cordoned = self.nodes.get(name).is_some_and(|n| n.cordon() != Cordon::None);
            if !cordoned {
                self.check_worker_down(name, "a switch");
                self.check_copies(name, "a switch");
            }
            self.check_control_plane_down(name, "a switch");
        }
    }

    /// Checks rule 6: a system is copied before the machine is drained. Only a drain for this change counts, because a machine may
    /// still be drained for an earlier change.
    fn check_copied_before_drain(&mut self, name: &MachineName, host: &Host, to: &StorePath) {
        let Some(drained) = self.check.drained.get(name).copied() else { return };
        let cordoned = self.nodes.get(name).is_some_and(|n| n.cordon() != Cordon::None);
        let copied = host.store.get(to).copied().unwrap_or(self.now);
        if cordoned && drained > self.check.run_since && copied > drained {
            self.record_violation("r6", name, "it was drained before its new system was there".to_owned());
        }
    }

    /// Checks rule 7: a rollout halts when its failure budget is exceeded. The state at the last observation counts.
    ///
    /// Failures of systems that are no longer wanted do not count.
    fn check_budget_of_failures(&mut self, name: &MachineName, to: &StorePath) {
        let observed = self.check.observed;
        let version = self.systems.get(to).and_then(|kind| kind.system.version.clone());
        let version = version.unwrap_or_else(|| self.fleet.version.clone());
        let failed_now = |other: &MachineName| {
            let wanted = self.system_of(other, &version).map(|kind| kind.system.path);
            let failed = self.hosts.get(other).map(|m| &m.failed);
            wanted.is_some_and(|path| failed.is_some_and(|failed| failed.contains_key(&path)))
        };
        let failed: Vec<String> = self
            .check
            .failed
            .iter()
            .filter(|(m, at)| *m != name && **at < observed && !self.is_leaving(m) && failed_now(m))
            .map(|(m, _)| m.to_string())
            .collect();
        let budget = self.fleet.upgrade.failure_budget as usize;
        // A machine that has not joined the cluster is not part of the rollout.
        if failed.len() > budget && self.nodes.contains_key(name) {
            self.record_violation(
                "r7",
                name,
                format!("the rollout should have halted: {} failed before", failed.join(", ")),
            );
        }
    }

    /// Rule 8, versions: one minor release at a time, no downgrades, workers never newer than a control
    /// plane.
    fn check_versions(&mut self, name: &MachineName, host: &Host, to: &StorePath) {
        let from = host.running().and_then(|p| self.systems.get(p)).and_then(|k| k.system.version.clone());
        let kind = self.systems.get(to).cloned();
        let (Some(from), Some(kind)) = (from, kind) else { return };
        let Some(version) = kind.system.version else { return };
        if self.nodes.contains_key(name) && host.kube.state.is_some() {
            if version.minor > from.minor + 1 {
                self.record_violation("r8", name, format!("{from} to {version} skips a minor version"));
            }
            if version.minor < from.minor {
                self.record_violation("r8", name, format!("{from} to {version} is a downgrade"));
            }
            if kind.role == Role::Worker {
                self.check_not_newer(name, &version);
            }
        }
    }

    /// Checks that a worker's kubelet is not newer than any control plane.
    fn check_not_newer(&mut self, name: &MachineName, version: &Version) {
        let Some(etcd) = &self.common.etcd else { return };
        let older = etcd.members.keys().find_map(|cp| {
            let kube = &self.hosts.get(cp)?.kube;
            let theirs = kube.components.clone().or(kube.version.clone())?;
            (minor_and_patch(&theirs) < minor_and_patch(version)).then(|| (cp.clone(), theirs))
        });
        if let Some((cp, theirs)) = older {
            self.record_violation(
                "r8",
                name,
                format!("a worker at {version} while control plane {cp} is at {theirs}"),
            );
        }
    }

    /// Rule 8, for the version with which a Node registers.
    pub(crate) fn check_registered(&mut self, name: &MachineName, version: &Version, role: Role) {
        if role == Role::Worker {
            self.check_not_newer(name, version);
        }
    }

    /// Rule 8 for changes within a version: workers first, then control planes, the first server last.
    fn check_same_version_order(&mut self, name: &MachineName, host: &Host, to: &StorePath) {
        // Machines that have not joined are not part of the order, and machines whose update an earlier plan has started keep
        // their turn.
        let begun = |node: &crate::world::node::Node| {
            node.cordon() == Cordon::Managed && node.unschedulable.is_some_and(|at| at < self.check.observed)
        };
        if self.nodes.get(name).is_none_or(begun) || host.kube.state.is_none() {
            return;
        }
        let from = host.running().and_then(|p| self.systems.get(p)).and_then(|k| k.system.version.clone());
        let Some(kind) = self.systems.get(to).cloned() else { return };
        if kind.role != Role::ControlPlane
            || from != kind.system.version
            || self.fleet.upgrade.control_planes_first
            || self.do_workers_wait_for_control_planes(&kind.system)
        {
            return;
        }
        let Some(version) = kind.system.version else { return };
        // After `nix8s rollback`, workers differ from the configuration on purpose.
        if self.system_of(name, &version).is_some_and(|configured| configured.system.path != *to) {
            return;
        }
        let first = self.common.etcd.as_ref().map(|e| e.first.clone());
        let pending = self.fleet.machines.values().find(|other| {
            let earlier = other.role == Role::Worker
                || (other.role == Role::ControlPlane && first.as_ref() == Some(name) && other.name != *name);
            // A machine whose role changes leaves and joins again first, which may wait for approval.
            let is_in_role = self
                .nodes
                .get(&other.name)
                .is_some_and(|node| node.control_plane == (other.role == Role::ControlPlane));
            earlier && is_in_role && other.name != *name && self.waits_for_update(&other.name, &version)
        });
        if let Some(other) = pending.map(|m| m.name.clone()) {
            self.record_violation("r8", name, format!("a control plane was switched before {other}"));
        }
    }

    /// Whether a control plane lacks a setting of this system that workers fetch from the control planes.
    fn do_workers_wait_for_control_planes(&self, wanted: &System) -> bool {
        let read_digest = |system: &System| {
            system.foundation.as_ref().and_then(|it| it.watched.from_control_planes.clone())
        };
        let running = self.hosts.values().filter_map(|host| self.systems.get(host.running()?));
        running
            .filter(|built| built.role == Role::ControlPlane)
            .any(|built| read_digest(&built.system) != read_digest(wanted))
    }

    /// Whether a machine could have been updated before.
    fn waits_for_update(&self, name: &MachineName, version: &Version) -> bool {
        let (Some(host), Some(node)) = (self.hosts.get(name), self.nodes.get(name)) else { return false };
        let Some(wanted) = self.system_of(name, version) else { return false };
        let machine = self.fleet.machines.get(name);
        let settled = self.check.observed.saturating_sub(120_000);
        let named = self.check.approval.as_ref().and_then(|approval| approval.nodes.as_ref());
        host.is_reachable(self.now)
            && named.is_none_or(|nodes| nodes.contains(name))
            && host.health.well
            && host.health.since < settled
            && node.ready
            && node.cordon() != Cordon::Foreign
            && machine.is_some_and(|m| !m.skip && m.mac.is_none_or(|mac| host.macs.contains(&mac)))
            // Changed hardware may have to be accepted or named first.
            && !self.has_unaccepted_mainboard(host)
            && host.disks.iter().all(|disk| !disk.data || disk.content != crate::world::host::Content::Empty)
            && machine.is_some_and(|m| m.disks.data.len() == host.disks.iter().filter(|disk| disk.data).count())
            && !self.is_leaving(name)
            && host.failed.is_empty()
            && host.held.as_ref() != Some(&wanted.system.path)
            && host.rejected.as_ref() != Some(&wanted.system.path)
            && !self.check.trouble.contains_key(name)
            && host.running().is_some_and(|p| *p != wanted.system.path)
            && host
                .running()
                .and_then(|p| self.systems.get(p))
                .is_some_and(|k| k.system.version == wanted.system.version)
            && !self
                .pods
                .values()
                .any(|p| p.node.as_ref() == Some(name) && self.workload(p).is_some_and(|w| w.replicas == 0))
    }

    /// Checks rule 10: stopping a machine's pods by any means counts as an eviction.
    pub(crate) fn check_pods_left(&mut self, name: &MachineName, what: &str) {
        if !self.nodes.get(name).is_some_and(|n| n.ready) {
            return;
        }
        let held = self
            .pods
            .values()
            .filter(|p| p.node.as_ref() == Some(name))
            .find_map(|p| self.find_blocking_budget(p));
        if let Some(budget) = held {
            self.record_violation("r10", name, format!("it was {what} with pods that {budget} holds"));
        }
    }

    /// Records that nix8s knows from now on that a system has failed its health checks on a machine.
    pub(crate) fn record_failed_health_checks(&mut self, name: &MachineName, path: &StorePath) {
        let now = self.now;
        self.check.failed.entry(name.clone()).or_insert(now);
        if let Some(host) = self.host_mut(name) {
            host.failed.entry(path.clone()).or_insert(now);
        }
    }

    /// Forgets a machine's failures, because the user has asked for a retry.
    pub fn clear_failures(&mut self, name: &MachineName) {
        self.check.failed.remove(name);
        self.check.trouble.remove(name);
        if let Some(host) = self.host_mut(name) {
            host.failed.clear();
        }
    }
}
