//! Rules 1, 2, 3 and 15: erasing disks, and initialising clusters.

use nix8s_core::model::EraseScope;
use nix8s_core::model::MachineName;

use super::Check;
use crate::world::Ms;
use crate::world::World;
use crate::world::host::Content;

impl Check {
    /// Checks rule 3 when a new etcd cluster is created. `holders` are the machines that have data of another cluster.
    pub(crate) fn check_new_etcd(&mut self, name: &MachineName, holders: &[MachineName], now: Ms) {
        let lost = |m: &&MachineName| !self.lost.contains(*m);
        let holders: Vec<&str> = holders.iter().filter(lost).map(MachineName::as_str).collect();
        if !holders.is_empty() {
            let text = format!(
                "a second cluster was initialised while there is a datastore on {}",
                holders.join(", ")
            );
            self.record_violation("r3", Some(name), text, now);
        }
    }
}

impl World {
    /// Checks that a machine's disks at these paths may be erased. Erasing does not count for rule 17, because it needs its own
    /// approval that names the machine.
    pub(crate) fn check_erase(&mut self, name: &MachineName, paths: &[String]) {
        let Some(approval) = self.check.approval.clone() else { return };
        let Some(host) = self.hosts.get(name) else { return };
        let scope = approval.erase.get(name).copied();
        let foreign_allowed = matches!(scope, Some(EraseScope::Foreign | EraseScope::All))
            // The plan has named the running system, so the user knows what `--erase NODE` erases.
            || (scope.is_some() && self.check.ran_other_linux.contains(name))
            || (approval.erase_all_new && !host.lived)
            // The machine was created for this cluster, from an image.
            || (self.fleet.machines.get(name).is_some_and(|machine| machine.provisioner.creates_machines()) && !host.lived);
        let mut wrong = Vec::new();
        if host.lived && scope.is_none() {
            wrong.push(("r2", "an installation that had been in use was erased without approval".to_owned()));
        }
        for disk in host.disks.iter().filter(|d| d.paths.iter().any(|p| paths.contains(p))) {
            if disk.data && disk.content != Content::Empty && scope != Some(EraseScope::All) {
                wrong.push(("r15", format!("data disk {} was erased", disk.serial)));
            }
            if matches!(disk.content, Content::Foreign(_)) && !foreign_allowed {
                wrong.push((
                    "r15",
                    format!("foreign data on disk {} was erased without approval", disk.serial),
                ));
            }
        }
        for (rule, text) in wrong {
            self.record_violation(rule, name, text);
        }
    }
}
