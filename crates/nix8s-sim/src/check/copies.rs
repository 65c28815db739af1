//! Rule 18: replicated volumes keep an up-to-date copy.

use nix8s_core::model::MachineName;
use nix8s_core::state::observed::Cordon;

use crate::world::World;

impl World {
    /// Checks rule 18 when nix8s interrupts or removes a machine. Copies on machines that the same plan interrupts do not count.
    pub(crate) fn check_copies(&mut self, name: &MachineName, what: &str) {
        if self.is_taken_down() {
            return;
        }
        let observed = self.check.observed;
        let is_interrupted = |other: &MachineName| {
            let node = self.nodes.get(other).filter(|node| node.cordon() == Cordon::Managed);
            node.is_some_and(|node| node.unschedulable.is_some_and(|since| since >= observed))
        };
        let broken = self.common.volumes.iter().find(|(_, copies)| {
            let mut others = copies.iter().filter(|(other, _)| *other != name).peekable();
            self.serves_copy(copies, name)
                && others.peek().is_some()
                && others.all(|(other, copy)| match self.serves_copy(copies, other) {
                    true => is_interrupted(other),
                    false => self.was_noticeable(copy.old_since),
                })
        });
        if let Some(volume) = broken.map(|(volume, _)| volume.clone()) {
            self.record_violation(
                "r18",
                name,
                format!("{what} takes the last up-to-date copy of {volume} away"),
            );
        }
    }
}
