//! Rules 2 and 23: a machine that was installed once is erased only with approval, and only after it has left the cluster.

use super::Check;
use crate::model::EraseScope;
use crate::model::InstallPhase;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::created::ResourceAction;
use crate::model::created::ResourceChange;
use crate::model::hardware::Disk;
use crate::model::hardware::DiskContent;
use crate::model::hardware::DiskRole;
use crate::planner::plan::Step;
use crate::planner::plan::rule::Rule;
use crate::state::effect::Effect;
use crate::state::observed::IdentityMark;
use crate::state::observed::Os;

impl Check<'_> {
    /// A virtual machine is destroyed only if the user has named it with `--erase` (rule 2), and if it is not a member (rule 9).
    pub(super) fn check_vm_destruction(&mut self, step: &Step) {
        let gone: Vec<Option<&MachineName>> = match &step.effect {
            Effect::DeleteMachine { machine } => vec![Some(machine)],
            Effect::ApplyMachines { changes, .. } => changes
                .iter()
                .filter(|change| change.does.destroys() && !self.is_creation_retry(change))
                .map(|change| change.machine.as_ref())
                .collect(),
            _ => return,
        };
        for name in gone {
            let Some(name) = name else {
                self.report_violation(
                    Rule::NeverErasedTwice,
                    &step.id,
                    "a destroyed resource belongs to no machine".to_owned(),
                );
                continue;
            };
            if !self.approval.erase.contains_key(name) {
                self.report_violation(
                    Rule::NeverErasedTwice,
                    &step.id,
                    format!("{name} would be destroyed without approval"),
                );
            }
            let is_running = self.probe(name).is_some_and(|probe| probe.datastore || probe.kubelet)
                && self.has_mark(name)
                && self.seen.history.machines.get(name).is_some_and(|known| known.joined.is_some());
            if self.node(name).is_some() || is_running {
                self.report_violation(
                    Rule::LeaveBeforeDelete,
                    &step.id,
                    format!("{name} is destroyed while it is a member"),
                );
            }
        }
    }

    /// Whether a change replaces a machine whose creation has failed: nix8s has requested the machine, but never installed it.
    fn is_creation_retry(&self, change: &ResourceChange) -> bool {
        let is_blank = |name: &MachineName| {
            let history = self.seen.history.machines.get(name);
            let was_installed =
                history.is_some_and(|history| history.provisioned.is_some() || history.joined.is_some());
            self.seen.created.is_managed(name) && !was_installed && self.node(name).is_none()
        };
        change.does == ResourceAction::Replace && change.machine.as_ref().is_some_and(is_blank)
    }

    /// Neither a running member nor a disk that may have the last datastore is erased (rule 23).
    pub(super) fn check_erased_machine_has_left(&mut self, step: &Step) {
        let Effect::Install { machine, .. } = &step.effect else { return };
        let Some(probe) = self.probe(machine) else { return };
        let joined = self
            .seen
            .history
            .machines
            .get(machine)
            .filter(|history| !history.left_behind)
            .and_then(|history| history.joined.as_ref());
        let is_ours = self.has_mark(machine);
        let text = if (probe.datastore || probe.kubelet) && (is_ours || self.node(machine).is_some()) {
            format!("{machine} still runs Kubernetes, or has etcd data")
        } else if self
            .etcd
            .into_iter()
            .flatten()
            .any(|member| member.healthy && member.name == machine.as_str())
            && is_ours
        {
            format!("{machine} is still an etcd member")
        } else if is_ours
            && !matches!(probe.os, Os::NixOs { .. })
            && self.api().is_none()
            && joined.is_some_and(|it| it.role == Role::ControlPlane)
        {
            format!("the disks of {machine} may have the last datastore")
        } else {
            return;
        };
        self.report_violation(Rule::MembersAreNotErased, &step.id, text);
    }

    /// Without an approval, only a disk without data is formatted (rule 2).
    fn check_formatting(&mut self, step: &Step) {
        let Effect::FormatDataDisks { machine, disks, .. } = &step.effect else { return };
        for new in disks {
            let found = self.probe(machine).and_then(|probe| probe.find_disk(&new.path));
            if !found.is_some_and(|it| {
                it.content == DiskContent::Empty || it.details.role == Some(DiskRole::Unfinished)
            }) {
                self.report_violation(
                    Rule::NeverErasedTwice,
                    &step.id,
                    format!("{} of {machine} is not blank", new.path),
                );
            }
        }
    }

    /// An installed machine is erased only with an approval, and if its hardware is the same (rule 2).
    pub(super) fn check_erasure(&mut self, step: &Step) {
        self.check_formatting(step);
        let Effect::Install { machine, scope, hardware, .. } = &step.effect else { return };
        let history = self.seen.history.machines.get(machine);
        let provisioned = history.and_then(|p| p.provisioned.as_ref());
        // An installation that was started and never booted does not count yet.
        let begun = history.and_then(|p| p.installing.as_deref());
        let marked = self.probe(machine).is_some_and(|probe| {
            let half = |mark: &IdentityMark| {
                probe.os == Os::Installer && !mark.booted && begun == Some(mark.installation.as_str())
            };
            probe.mark.as_ref().is_some_and(|mark| !half(mark))
        });
        let is_managed = |path: &str| {
            let at =
                |d: &&Disk| d.content == DiskContent::Managed && d.paths.iter().any(|known| known == path);
            hardware.disks.iter().any(|d| at(&d))
        };
        let configured = self.cluster.machines.get(machine);
        let laid_out = begun.is_none()
            && configured.is_some_and(|m| m.disks.list_erased(EraseScope::System).any(is_managed));
        let marked = marked || laid_out;
        let known = provisioned.is_some() || history.is_some_and(|p| p.joined.is_some()) || marked;
        let used = self.seen.history.installed.contains(machine);
        let named = self.approval.erase.get(machine).filter(|_| !used);
        if known && named.is_none() {
            self.report_violation(
                Rule::NeverErasedTwice,
                &step.id,
                format!("{machine} would be erased again without approval"),
            );
        }
        let has_kubernetes =
            self.probe(machine).is_some_and(|it| it.kubelet || it.datastore || it.distribution_state);
        if has_kubernetes && named.is_none() {
            let text = format!("{machine} belongs to a Kubernetes cluster, and no approval names it");
            self.report_violation(Rule::NeverErasedTwice, &step.id, text);
        }
        if let Some(uuid) = provisioned.and_then(|p| p.uuid.as_ref())
            && *uuid != hardware.uuid
        {
            self.report_violation(
                Rule::NeverErasedTwice,
                &step.id,
                format!("the hardware of {machine} differs from the hardware that was provisioned"),
            );
        }
        let allowed = named.copied().unwrap_or(EraseScope::System);
        let lays_out = self.cluster.anywhere.has_phase(InstallPhase::Disko);
        let mut erased =
            configured.into_iter().filter(|_| lays_out).flat_map(|m| m.disks.list_erased(*scope));
        let is_data_disk =
            |path| hardware.disks.iter().any(|disk| disk.has_path(path) && disk.details.has_data_partition);
        if allowed < EraseScope::All && erased.any(is_data_disk) {
            self.report_violation(
                Rule::NeverErasedTwice,
                &step.id,
                format!("a data disk of {machine} would be erased"),
            );
        }
        let is_new = self.seen.created.machines.get(machine).is_some_and(|machine| machine.is_managed);
        let fresh =
            (self.approval.erase_all_new || is_new || self.approval.offered.contains(machine)) && !known;
        if *scope > allowed.max(EraseScope::Foreign)
            || (*scope > EraseScope::System && named.is_none() && !fresh)
        {
            self.report_violation(
                Rule::NeverErasedTwice,
                &step.id,
                format!("more data on {machine} would be erased than was approved"),
            );
        }
    }
}
