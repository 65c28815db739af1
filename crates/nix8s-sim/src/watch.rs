//! Records interruptions and their durations: of the API, of workers, and of workloads.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::state::observed::Cordon;

use crate::world::Ms;
use crate::world::World;

/// The interruptions so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Watch {
    /// Outages of the API server, after machines had first reached it.
    pub api: Outages,
    /// Outages of workloads, by name: none of the pods was serving, after at least one had been.
    pub workloads: BTreeMap<String, Outages>,
    /// The highest number of workers that were down at once: not Ready, or cordoned for any reason, after
    /// they had been Ready.
    pub workers_down: usize,
    /// The most workers that nix8s kept out of service at once.
    pub workers_taken: usize,
    quorum_was_lost: bool,
    /// Workers that have been Ready.
    ready: BTreeSet<MachineName>,
}

/// The outages of the API server or of one workload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Outages {
    /// The number of outages.
    pub count: u32,
    /// The longest outage.
    pub longest: Ms,
    /// The total time.
    pub total: Ms,
    was_there: bool,
    since: Option<Ms>,
}

impl Outages {
    /// Records whether the service is available now. `back` is the latest time at which the service returned, if that was before
    /// `now`.
    fn record_availability(&mut self, now: Ms, is_there: bool, back: Ms) {
        match (is_there, self.since) {
            (true, Some(since)) => {
                let lasted = back.clamp(since, now) - since;
                self.since = None;
                self.total += lasted;
                self.longest = self.longest.max(lasted);
            }
            (true, None) => self.was_there = true,
            (false, None) if self.was_there => {
                self.since = Some(now);
                self.count += 1;
            }
            (false, _) => {}
        }
    }

    /// Counts a running outage until now.
    fn close_at(mut self, now: Ms) -> Self {
        self.record_availability(now, true, now);
        self
    }
}

impl Watch {
    /// Counts running outages until now.
    pub fn close_at(mut self, now: Ms) -> Self {
        self.api = self.api.close_at(now);
        for outages in self.workloads.values_mut() {
            *outages = outages.close_at(now);
        }
        self
    }

    fn record_world(&mut self, world: &World) {
        let now = world.now;
        self.record_api(world, now);
        let mut down = 0;
        let mut taken = 0;
        for (name, node) in &world.nodes {
            let is_wanted = world.fleet.machines.get(name).is_some_and(|m| m.role == Role::Worker);
            if node.control_plane || !is_wanted {
                continue;
            }
            if node.ready {
                self.ready.insert(name.clone());
            }
            if self.ready.contains(name) {
                down += usize::from(!node.ready || node.cordon() != Cordon::None);
                taken += usize::from(node.cordon() == Cordon::Managed);
            }
        }
        self.workers_down = self.workers_down.max(down);
        self.workers_taken = self.workers_taken.max(taken);
        for workload in &world.common.workloads {
            let pods = world.pods.values().filter(|p| p.workload == workload.name);
            // No event marks the moment at which a pod becomes ready, so the change is noticed later.
            let ready = pods.filter(|p| world.is_serving(p)).map(|p| p.ready_at).min();
            let outages = match self.workloads.get_mut(&workload.name) {
                Some(outages) => outages,
                None => self.workloads.entry(workload.name.clone()).or_default(),
            };
            let back = ready.filter(|at| outages.since.is_some_and(|since| *at > since)).unwrap_or(now);
            outages.record_availability(now, ready.is_some(), back);
        }
    }

    fn record_api(&mut self, world: &World, now: Ms) {
        let failing = world.common.api_failing;
        let has_quorum = world.has_quorum();
        // No event marks the moment in which the API server stops failing either.
        let back = if self.quorum_was_lost { now } else { failing };
        self.quorum_was_lost = !has_quorum;
        self.api.record_availability(now, has_quorum && now >= failing, back);
    }
}

impl World {
    /// Updates the record of interruptions after a change to the world.
    pub(crate) fn record_interruptions(&mut self) {
        if !self.has_changed() {
            return;
        }
        if let Some(mut watch) = self.watch.take() {
            watch.record_world(self);
            self.watch = Some(watch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_starts_only_after_something_was_available() {
        let mut outages = Outages::default();
        outages.record_availability(5, false, 5);
        outages.record_availability(10, true, 10);
        outages.record_availability(20, false, 20);
        outages.record_availability(25, false, 25);
        outages.record_availability(50, true, 30);
        outages.record_availability(60, false, 60);
        let outages = outages.close_at(65);
        assert_eq!((outages.count, outages.longest, outages.total), (2, 10, 15));
    }
}
