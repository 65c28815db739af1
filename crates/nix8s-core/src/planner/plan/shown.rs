//! What an approval covers: the risks that the user has seen, in a plan and in its forecast.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use super::Step;
use crate::model::MachineName;
use crate::model::approval::Risk;
use crate::state::effect::Effect;

/// The risky steps that were shown. The approval to remove one machine says nothing about another machine.
#[derive(Debug, Clone, Default)]
pub struct ShownRisks {
    highest: BTreeMap<String, Risk>,
    rebooted: BTreeSet<MachineName>,
}

impl ShownRisks {
    /// Adds steps that the user has seen.
    pub fn add_steps<'s>(&mut self, steps: impl IntoIterator<Item = &'s Step>) {
        for step in steps.into_iter().filter(|step| step.risk > Risk::None) {
            let highest = self.highest.entry(name_subject(step).to_owned()).or_insert(step.risk);
            *highest = step.risk.max(*highest);
            self.rebooted.extend(find_rebooted(step).cloned());
        }
    }

    /// Whether a step is no riskier than what was shown for its machine, or for its chart or manifest.
    pub fn covers(&self, step: &Step) -> bool {
        step.risk == Risk::None
            || (self.highest.get(name_subject(step)) >= Some(&step.risk)
                && find_rebooted(step).is_none_or(|machine| self.rebooted.contains(machine)))
    }
}

fn name_subject(step: &Step) -> &str {
    step.effect.machine().map_or(&step.id, MachineName::as_str)
}

fn find_rebooted(step: &Step) -> Option<&MachineName> {
    let reboots = matches!(step.effect, Effect::Switch { restarts: true, .. } | Effect::Reboot { .. });
    step.effect.machine().filter(|_| reboots)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::plan::Purpose;

    fn make_step(effect: Effect, risk: Risk) -> Step {
        Step { id: effect.id(), effect, purpose: Purpose::AskedForAgain, by: "test", risk, after: Vec::new() }
    }

    #[test]
    fn an_approval_covers_no_other_machine_no_higher_risk_and_no_unseen_reboot() {
        let cordon = |name: &str, risk| make_step(Effect::Cordon { machine: name.parse().unwrap() }, risk);
        let mut shown = ShownRisks::default();
        shown.add_steps(&[cordon("w1", Risk::Removes), cordon("w2", Risk::Interrupts)]);
        assert!(shown.covers(&cordon("w1", Risk::Interrupts)));
        assert!(shown.covers(&cordon("w3", Risk::None)));
        assert!(!shown.covers(&cordon("w2", Risk::Removes)));
        assert!(!shown.covers(&cordon("w3", Risk::Interrupts)));
        let reboot = Effect::Reboot { machine: "w2".parse().unwrap(), boot: String::new() };
        assert!(!shown.covers(&make_step(reboot, Risk::Interrupts)));
    }
}
