//! Lets the other computer apply a newer commit while a command is suspended, or in turns with that command.

use std::collections::BTreeMap;

use nix8s_core::model::MachineName;
use nix8s_sim::fault::step::TAKE_TURNS;
use nix8s_sim::world::World;

use crate::action::APPLY;
use crate::judge::has_switched;
use crate::judge::is_changed;
use crate::judge::require;
use crate::play::Job;
use crate::play::Play;
use crate::play::Problem;
use crate::sequence::Fault;
use crate::site::Answer;

const FIRST: usize = 0;
const RIVAL: usize = 1;

impl Play<'_> {
    /// Plays both commands to their ends, and returns the answer of the first command.
    pub fn add_rival(&mut self, first: Job, fault: &Fault) -> Result<Answer, Problem> {
        let Fault::AtStep(kind, step) = fault else { panic!("{fault:?} suspends nothing") };
        let turns = (kind == TAKE_TURNS).then(|| Fault::AtStep(kind.clone(), 0));
        self.log.push(format!("During `{}`, the other computer applies a new kernel.", first.line));
        self.config.edit(&["kernel"]);
        self.site.move_to(!self.site.elsewhere);
        let mut jobs = [first, self.start_job(APPLY, &self.config, turns.as_ref())];
        let mut answers = [None, None];
        // Who has switched each machine, without repetitions.
        let mut switches: BTreeMap<MachineName, Vec<usize>> = BTreeMap::new();
        while answers.iter().any(Option::is_none) {
            for who in [RIVAL, FIRST] {
                if answers[who].is_some() {
                    continue;
                }
                let before = self.world.clone();
                answers[who] = self.take_turn(&mut jobs[who])?;
                // A delivery of SSH keys restarts nothing, and is meant to work next to a run.
                let needs_no_lease = jobs[who].line.starts_with("secrets deliver")
                    && !self.log.iter().any(|line| line.contains("--only token"));
                let was_overtaken =
                    who == FIRST && !needs_no_lease && turns.is_none() && *step > 0 && !switches.is_empty();
                require(
                    !was_overtaken || !has_changed_a_machine(&before, &self.world),
                    "a run has changed a machine after it was overtaken",
                )?;
                for (name, host) in &self.world.hosts {
                    if before.hosts.get(name).is_some_and(|before| has_switched(before, host)) {
                        let all = switches.entry(name.clone()).or_default();
                        all.push(who);
                        all.dedup();
                        require(all.len() < 3, "a machine goes back and forth between two runs")?;
                    }
                }
                if jobs[who].line == APPLY
                    && answers[who].as_ref().is_some_and(|answer| answer.code == Some(0))
                {
                    let mut members = switches.iter().filter(|(name, _)| self.world.is_member(name));
                    require(
                        members.all(|(_, all)| all.last() == Some(&who)),
                        "false success: a node runs the commit of the other computer",
                    )?;
                }
            }
        }
        Ok(answers[FIRST].take().unwrap())
    }
}

fn has_changed_a_machine(before: &World, after: &World) -> bool {
    before.hosts.iter().any(|(name, host)| after.hosts.get(name).is_some_and(|after| is_changed(host, after)))
}
