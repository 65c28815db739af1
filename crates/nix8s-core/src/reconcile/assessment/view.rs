//! One machine, with the assessment that follows from its facts.

use std::ops::Deref;

use super::change::Class;
use super::machine_facts::MachineFacts;
use super::situation::Situation;
use crate::model::Action;

/// One machine with its assessment, which follows from what is known of it.
pub struct MachineView<'a> {
    /// What is known of it.
    pub facts: MachineFacts<'a>,
    /// What a change to the wanted system needs; [`Class::Same`] when either is not known.
    pub class: Class,
    /// The action by which its wanted system was activated, if it is active only until the next reboot, or
    /// only from then on.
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
    /// Whether the next reboot activates its wanted system.
    pub fn starts_later(&self) -> bool {
        let runs = self.running().map(|system| &system.path);
        self.held == Some(Action::Boot) && runs != self.wanted.map(|wanted| &wanted.path)
    }
}
