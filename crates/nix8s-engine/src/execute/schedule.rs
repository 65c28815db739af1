//! Decides which steps of a plan can start: a step's predecessors must be done, and its lane must have a free slot. Each operation
//! takes time proportional to the number of steps that it changes.

use std::collections::BTreeMap;
use std::collections::VecDeque;
use std::sync::Arc;

use nix8s_core::model::Concurrency;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::Lane;

/// How many scripts run at once: most run on this computer, which has other work to do.
const SCRIPTS_AT_ONCE: usize = 8;

/// The state of a plan's steps while it is carried out.
pub struct Schedule {
    entries: Vec<Entry>,
    lanes: BTreeMap<Lane, LaneState>,
    is_closed: bool,
}

struct Entry {
    step: Arc<Step>,
    waits_for: usize,
    followers: Vec<usize>,
    /// The copies whose peer is the machine of this copy. Unlike followers, they also start if this copy fails.
    receivers: Vec<usize>,
    /// Whether the step continues work that an earlier step of this plan began on the same machine.
    continues: bool,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Left,
    /// Taken from its lane, and not started yet.
    AtGuard,
    Begun,
    Over,
    /// Left for the next plan.
    Later,
}

struct LaneState {
    ready: VecDeque<usize>,
    free: usize,
}

impl Schedule {
    /// The step with this index in the plan.
    pub fn step(&self, index: usize) -> Arc<Step> {
        Arc::clone(&self.entries[index].step)
    }

    /// Creates the schedule of these steps. A step never starts if one of its predecessors is missing from the plan.
    pub fn new(steps: &[Step], at_once: Concurrency) -> Self {
        let index: BTreeMap<&str, usize> =
            steps.iter().enumerate().map(|(i, s)| (s.id.as_str(), i)).collect();
        let mut entries: Vec<Entry> = steps
            .iter()
            .map(|step| Entry {
                step: Arc::new(step.clone()),
                waits_for: step.after.len(),
                followers: Vec::new(),
                receivers: Vec::new(),
                continues: false,
                state: State::Left,
            })
            .collect();
        for (i, step) in steps.iter().enumerate() {
            for before in step.after.iter().filter_map(|id| index.get(id.as_str())) {
                entries[*before].followers.push(i);
                entries[i].continues |= steps[*before].effect.machine() == step.effect.machine();
            }
        }
        let mut copies: BTreeMap<_, usize> = BTreeMap::new();
        for (i, step) in steps.iter().enumerate() {
            let Effect::Copy { machine, peer, .. } = &step.effect else { continue };
            if let Some(of_peer) = peer.as_ref().and_then(|peer| copies.get(peer)) {
                entries[*of_peer].receivers.push(i);
                entries[i].waits_for += 1;
            }
            copies.insert(machine, i);
        }
        let lane = |free: usize| LaneState { ready: VecDeque::new(), free: free.max(1) };
        let lanes = BTreeMap::from([
            (Lane::Free, lane(usize::MAX)),
            (Lane::Build, lane(at_once.build)),
            (Lane::Copy, lane(at_once.copy)),
            (Lane::Install, lane(at_once.install)),
            (Lane::Join, lane(at_once.join)),
            (Lane::Script, lane(SCRIPTS_AT_ONCE)),
        ]);
        let mut schedule = Self { entries, lanes, is_closed: false };
        for i in 0..schedule.entries.len() {
            if schedule.entries[i].waits_for == 0 {
                schedule.enqueue(i);
            }
        }
        schedule
    }

    fn lane(&mut self, index: usize) -> &mut LaneState {
        let lane = self.entries[index].step.effect.kind().row().lane;
        self.lanes.get_mut(&lane).expect("every lane is there from the beginning")
    }

    fn enqueue(&mut self, index: usize) {
        self.lane(index).ready.push_back(index);
    }

    /// Takes the next step that can start. The step occupies a slot in its lane until it ends.
    pub fn take_next(&mut self) -> Option<(usize, Arc<Step>)> {
        for lane in self.lanes.values_mut() {
            if lane.free == 0 {
                continue;
            }
            if let Some(index) = lane.ready.pop_front() {
                lane.free -= 1;
                self.entries[index].state = State::AtGuard;
                return Some((index, self.entries[index].step.clone()));
            }
        }
        None
    }

    /// Marks a step that has passed the guard as started.
    pub fn mark_begun(&mut self, index: usize) {
        self.entries[index].state = State::Begun;
    }

    /// Leaves steps that have not started to the next plan. Work that has begun on a machine is finished.
    pub fn defer_unstarted(&mut self) {
        if std::mem::replace(&mut self.is_closed, true) {
            return;
        }
        let begin = |entry: &Entry| entry.state == State::Left && !entry.continues;
        let mut queue: Vec<usize> = (0..self.entries.len()).filter(|i| begin(&self.entries[*i])).collect();
        while let Some(index) = queue.pop() {
            let entry = &mut self.entries[index];
            if entry.state == State::Left {
                entry.state = State::Later;
                queue.extend(entry.followers.iter().chain(&entry.receivers));
            }
        }
        let entries = &self.entries;
        for lane in self.lanes.values_mut() {
            lane.ready.retain(|index| entries[*index].state == State::Left);
        }
    }

    /// Marks a step as done: steps that waited only for it can start.
    pub fn mark_succeeded(&mut self, index: usize) {
        self.finish_entry(index);
        let followers = std::mem::take(&mut self.entries[index].followers);
        self.release_followers(followers);
    }

    /// Notes that one predecessor of each of these steps has ended.
    fn release_followers(&mut self, followers: Vec<usize>) {
        for follower in followers {
            let entry = &mut self.entries[follower];
            entry.waits_for -= 1;
            if entry.waits_for == 0 && entry.state == State::Left {
                self.enqueue(follower);
            }
        }
    }

    /// Marks a step as failed: the steps that depend on it are returned, with the reason, and will not start.
    pub fn mark_failed(&mut self, index: usize, why: &str) -> Vec<(Arc<Step>, String)> {
        self.finish_entry(index);
        self.drop_followers(index, why)
    }

    /// Drops a step that [`Self::take_next`] returned, and the steps that depend on it.
    pub fn drop_with_followers(&mut self, index: usize, why: &str) -> Vec<(Arc<Step>, String)> {
        self.finish_entry(index);
        let step = self.entries[index].step.clone();
        let after = format!("{} is not done", step.id);
        let mut dropped = vec![(step, why.to_owned())];
        dropped.extend(self.drop_followers(index, &after));
        dropped
    }

    fn finish_entry(&mut self, index: usize) {
        self.entries[index].state = State::Over;
        self.lane(index).free += 1;
        let receivers = std::mem::take(&mut self.entries[index].receivers);
        self.release_followers(receivers);
    }

    fn drop_followers(&mut self, index: usize, why: &str) -> Vec<(Arc<Step>, String)> {
        let mut dropped = Vec::new();
        let mut queue: Vec<usize> = std::mem::take(&mut self.entries[index].followers);
        while let Some(follower) = queue.pop() {
            let entry = &mut self.entries[follower];
            if entry.state != State::Left {
                continue;
            }
            entry.state = State::Over;
            dropped.push((entry.step.clone(), why.to_owned()));
            queue.append(&mut entry.followers);
            let receivers = std::mem::take(&mut entry.receivers);
            self.release_followers(receivers);
        }
        dropped
    }

    /// Steps that neither started, nor were dropped, nor left for the next plan.
    pub fn pending_steps(&self) -> impl Iterator<Item = Arc<Step>> {
        self.entries
            .iter()
            .filter(|entry| matches!(entry.state, State::Left | State::AtGuard))
            .map(|entry| entry.step.clone())
    }
}
