//! One machine, with the assessment that follows from its facts.

use std::ops::Deref;

use super::change::ChangeClass;
use super::machine_facts::MachineFacts;
use super::situation::Situation;
use crate::model::Action;

/// The facts about one machine, and the assessment that follows from them.
pub struct MachineView<'a> {
    /// The facts about the machine.
    pub facts: MachineFacts<'a>,
    /// How disruptive the change to the wanted system is; [`ChangeClass::Same`] if the running or the wanted system is unknown.
    pub class: ChangeClass,
    /// The action that activated the wanted system, if that system is active only until the next reboot, or only after it.
    pub held: Option<Action>,
    /// The matching row of the decision table.
    pub situation: Situation,
}

impl<'a> Deref for MachineView<'a> {
    type Target = MachineFacts<'a>;

    fn deref(&self) -> &MachineFacts<'a> {
        &self.facts
    }
}

impl MachineView<'_> {
    /// Whether the next reboot activates the machine's wanted system.
    pub fn is_staged_for_next_boot(&self) -> bool {
        let runs = self.running_system().map(|system| &system.path);
        self.held == Some(Action::Boot) && runs != self.wanted.map(|wanted| &wanted.path)
    }
}
