//! Assesses a machine: the system that it should run, how to activate it, and its row of the decision table.

use super::change::Class;
use super::change::classify_change;
use super::facts::Facts;
use super::machine_facts::MachineFacts;
use super::situation::classify_machine;
use super::view::MachineView;
use crate::history::MachineHistory;
use crate::model::Action;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Reboot;
use crate::observed::Known;
use crate::observed::MachineSeen;
use crate::observed::Reach;
use crate::observed::System;

static NEVER_SEEN: MachineSeen = MachineSeen { reach: Reach::Unknown, probe: None };
static NO_HISTORY: std::sync::LazyLock<MachineHistory> = std::sync::LazyLock::new(MachineHistory::default);

impl<'a> Facts<'a> {
    /// Assesses one machine.
    pub fn view(&self, name: &'a MachineName, machine: Option<&'a Machine>) -> MachineView<'a> {
        let seen = self.seen.machines.get(name).unwrap_or(&NEVER_SEEN);
        let node = match self.api {
            Some(api) => Known::Known(api.nodes.get(name)),
            None => Known::Unknown,
        };
        let systems = self.seen.wanted.known().filter(|_| self.other_cluster.is_none());
        let wanted = systems.and_then(|systems| systems.get(name));
        let history = self.seen.history.machines.get(name).unwrap_or(&NO_HISTORY);
        let probe = seen.probe.as_ref();
        let action = self.action(machine, history);
        let facts = MachineFacts { name, machine, reach: &seen.reach, probe, node, history, wanted, action };
        let held = self.held(&facts);
        let class = match (held, facts.running(), wanted) {
            (None, Some(running), Some(wanted)) => self.class(&facts, running, wanted),
            _ => Class::Same,
        };
        let situation = classify_machine(&facts, class, self);
        MachineView { facts, class, held, situation }
    }

    /// Chooses how a new system is activated: with the action that the user has requested, or else with the configured action.
    /// With `upgrade.reboot: always`, `boot` is the same as a switch.
    fn action(&self, machine: Option<&Machine>, history: &MachineHistory) -> Action {
        let asked = history.rebuild_by.filter(|_| history.rebuild);
        let action = asked.or_else(|| machine.map(|m| m.action)).unwrap_or_default();
        if action == Action::Boot && self.cluster.upgrade.reboot == Reboot::Always {
            return Action::Switch;
        }
        action
    }

    fn held(&self, view: &MachineFacts<'_>) -> Option<Action> {
        let wanted = view.wanted?;
        let asked =
            view.history.held.as_ref().filter(|held| held.system == wanted.path).map(|held| held.action);
        // The new system is already the boot default, but only a reboot can activate it, and `upgrade.reboot` is `never`.
        let is_left_at_that = self.cluster.upgrade.reboot == Reboot::Never
            && !view.history.rebuild
            && !view.has_unconfirmed_switch()
            && view.running().is_some_and(|running| running.path != wanted.path)
            && view.probe.is_some_and(|probe| probe.boots.as_ref() == Some(&wanted.path));
        asked.or(is_left_at_that.then_some(Action::Boot))
    }

    /// Classifies the machine's change by the parts that differ. A requested rebuild or `upgrade.reboot: always` raises the class,
    /// and the action `boot` lowers it.
    fn class(&self, view: &MachineFacts<'_>, running: &System, wanted: &System) -> Class {
        if view.other_layout().is_some() {
            return Class::Same;
        }
        // etcd refuses a member that returns with another address.
        if view.moves().is_some() && view.is_control_plane_node() {
            return Class::Same;
        }
        // During an upgrade over several minor releases, some machines are ahead of the current step.
        let minor = |system: &System| system.version.as_ref().map(|v| v.minor);
        if let (Some(running), Some(wanted)) = (minor(running), minor(wanted))
            && (wanted + 1..=self.cluster.version.minor).contains(&running)
        {
            return Class::Same;
        }
        let boots = view.probe.and_then(|probe| probe.boots.as_ref());
        let asked = view.history.rebuild
            || boots.is_some_and(|boots| *boots != wanted.path && !view.has_unconfirmed_switch());
        let class = classify_change(running, wanted).max(if asked { Class::InPlace } else { Class::Same });
        let reboots = self.cluster.upgrade.reboot == Reboot::Always;
        match (class, view.action) {
            (Class::InPlace, Action::Switch) if reboots => Class::Drain,
            // Nothing is interrupted before the reboot.
            (Class::Drain, Action::Boot) => Class::InPlace,
            (class, _) => class,
        }
    }
}
