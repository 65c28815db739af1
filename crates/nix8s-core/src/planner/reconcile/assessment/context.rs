//! The input of every reconciler: the assessed machines, the machines that may be interrupted, and the unfinished phase. This is
//! the last stage of planning before the steps are made.

use std::ops::Deref;

use super::disruption::Disruptions;
use super::facts::Facts;
use super::machines::Machines;
use super::phase;
use super::phase::Barrier;

/// Everything that planning one cluster needs, computed once and in this order: facts, machines, disruptions, phases.
pub struct PlanContext<'a> {
    machines: Machines<'a>,
    /// The machines that may be interrupted now.
    pub disruptions: Disruptions<'a>,
    /// The phase that is not finished because of one of the user's scripts.
    pub barrier: Option<Barrier<'a>>,
}

impl<'a> Deref for PlanContext<'a> {
    type Target = Machines<'a>;

    fn deref(&self) -> &Machines<'a> {
        &self.machines
    }
}

impl<'a> PlanContext<'a> {
    /// Derives everything else from the facts.
    pub fn new(facts: Facts<'a>) -> Self {
        let machines = Machines::from_facts(facts);
        let disruptions = super::disruption::decide_disruptions(&machines);
        let barrier = phase::find_barrier(&machines);
        Self { machines, disruptions, barrier }
    }
}
