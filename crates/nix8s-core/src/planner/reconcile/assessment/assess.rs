//! Assesses a machine: the system that it should run, how to activate it, and its row of the decision table.

use super::change::ChangeClass;
use super::change::classify_change;
use super::change::needs_reboot;
use super::facts::Facts;
use super::machine_facts::MachineFacts;
use super::situation::classify_machine;
use super::view::MachineView;
use crate::model::Action;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Reboot;
use crate::state::history::MachineHistory;
use crate::state::observed::NodeState;
use crate::state::request::RequestKind;
use crate::state::request::Work;
use crate::state::roster::Standing;

use crate::state::observed::ObservedMachine;
use crate::state::observed::SshReachability;
use crate::state::observed::System;

static NEVER_SEEN: ObservedMachine = ObservedMachine { reach: SshReachability::Unknown, probe: None };
static NO_HISTORY: std::sync::LazyLock<MachineHistory> = std::sync::LazyLock::new(MachineHistory::default);

impl<'a> Facts<'a> {
    /// Assesses one machine.
    pub fn assess_machine(&self, name: &'a MachineName, standing: Standing) -> MachineView<'a> {
        let machine = self.cluster.machines.get(name).map(|machine| &**machine);
        let seen = self.seen.machines.get(name).unwrap_or(&NEVER_SEEN);
        let node = NodeState::look_up(&self.seen.api, name);
        let systems = self.seen.wanted.as_option().filter(|_| self.other_cluster.is_none());
        let wanted = systems.and_then(|systems| systems.get(name));
        let history = self.seen.history.machines.get(name).unwrap_or(&NO_HISTORY);
        let probe = seen.probe.as_ref();
        let action = self.choose_action(machine, history);
        let facts = MachineFacts {
            name,
            machine,
            standing,
            reach: &seen.reach,
            probe,
            node,
            history,
            wanted,
            action,
        };
        let held = self.find_held_action(&facts);
        let class = match (held, facts.running_system(), wanted) {
            (None, Some(running), Some(wanted)) => self.classify_system_change(&facts, running, wanted),
            _ => ChangeClass::Same,
        };
        let situation = classify_machine(&facts, class, self);
        MachineView { facts, class, held, situation }
    }

    /// Chooses how a new system is activated: with the action that the user has requested, or else with the configured action.
    /// With `upgrade.reboot: always`, `boot` is the same as a switch.
    fn choose_action(&self, machine: Option<&Machine>, history: &MachineHistory) -> Action {
        let asked = match self.find_rebuild(history) {
            Some(Work::Rebuild { action }) => *action,
            _ => None,
        };
        let action = asked.or_else(|| machine.map(|m| m.action)).unwrap_or_default();
        if action == Action::Boot && self.cluster.upgrade.reboot == Reboot::Always {
            return Action::Switch;
        }
        action
    }

    /// The requested rebuild, which is meant for `apply`. Its action must not turn a rollback into a test.
    fn find_rebuild<'h>(&self, history: &'h MachineHistory) -> Option<&'h Work> {
        history
            .find_request(RequestKind::Rebuild)
            .filter(|_| self.approval.task.is_none())
            .map(|request| &request.work)
    }

    fn find_held_action(&self, view: &MachineFacts<'_>) -> Option<Action> {
        let wanted = view.wanted.filter(|_| self.find_rebuild(view.history).is_none())?;
        let asked =
            view.history.held.as_ref().filter(|held| held.system == wanted.path).map(|held| held.action);
        // The new system is already the boot default, but only a reboot can activate it, and `upgrade.reboot` is `never`.
        let is_left_at_that = self.cluster.upgrade.reboot == Reboot::Never
            && !view.has_unconfirmed_switch()
            && view.running_system().is_some_and(|running| running.path != wanted.path)
            && view.probe.is_some_and(|probe| probe.boots.as_ref() == Some(&wanted.path));
        asked.or(is_left_at_that.then_some(Action::Boot))
    }

    /// Classifies the machine's change by the parts that differ. A requested rebuild or `upgrade.reboot: always` raises the class,
    /// and the action `boot` lowers it.
    fn classify_system_change(
        &self,
        view: &MachineFacts<'_>,
        running: &System,
        wanted: &System,
    ) -> ChangeClass {
        if view.find_layout_change().is_some() || view.survey_disks().holds_update {
            return ChangeClass::Same;
        }
        // etcd refuses a member that returns with another address.
        if view.find_member_address_change().is_some() {
            return ChangeClass::Same;
        }
        // During an upgrade over several minor releases, some machines are ahead of the current step.
        let minor = |system: &System| system.version.as_ref().map(|v| v.minor);
        if let (Some(running), Some(wanted)) = (minor(running), minor(wanted))
            && (wanted + 1..=self.cluster.version.minor).contains(&running)
        {
            return ChangeClass::Same;
        }
        let boots = view.probe.and_then(|probe| probe.boots.as_ref());
        let asked = self.find_rebuild(view.history).is_some()
            || boots.is_some_and(|boots| *boots != wanted.path && !view.has_unconfirmed_switch());
        let class = classify_change(running, wanted).max(if asked {
            ChangeClass::InPlace
        } else {
            ChangeClass::Same
        });
        let reboots = needs_reboot(self.cluster, view, wanted);
        match (class, view.action) {
            (ChangeClass::InPlace, Action::Switch) if reboots => ChangeClass::Drain,
            // Nothing is interrupted before the reboot.
            (ChangeClass::Drain, Action::Boot) => ChangeClass::InPlace,
            (class, _) => class,
        }
    }
}
