//! Watches every change to the world from outside, and reports the changes that break a safety rule. The checks use none of the
//! rule code in `nix8s-core`: they compare the true state of the world with nix8s's actions.

pub mod converged;
mod copies;
pub mod disk;
mod hardware;
mod intent;
mod outcome;
mod procedure;
pub mod quorum;
pub mod roll;
pub mod script;
mod workloads;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::collections::VecDeque;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Task;
use nix8s_core::state::history::History;

use crate::world::Ms;
use crate::world::World;
use crate::world::host::Host;

/// A broken rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The rule, for example `r4`.
    pub rule: &'static str,
    /// The machine, if the violation concerns one.
    pub machine: Option<MachineName>,
    /// What happened, as a sentence.
    pub text: String,
    /// When the violation happened.
    pub at: Ms,
    /// The last calls before the violation, in order.
    pub calls: Vec<String>,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let machine = self.machine.as_ref().map_or("the cluster", |m| m.as_str());
        writeln!(f, "rule {} was broken on {machine} at {}: {}", self.rule, self.at, self.text)?;
        for call in &self.calls {
            writeln!(f, "  {call}")?;
        }
        Ok(())
    }
}

/// The state of the safety checks.
#[derive(Debug, Clone)]
pub struct Check {
    pub(crate) fleet: Arc<Cluster>,
    /// The user's approval for this run; while it is unknown, rules about approval are not checked.
    pub(crate) approval: Option<Approval>,
    /// Members that the user asked to remove.
    pub(crate) leaving: BTreeSet<MachineName>,
    /// Members that the user declared lost.
    pub lost: BTreeSet<MachineName>,
    /// The violations so far.
    pub violations: Vec<Violation>,
    pub(crate) calls: VecDeque<String>,
    /// When the configuration last changed.
    pub(crate) fleet_since: Ms,
    /// When the last observation began.
    pub(crate) observed: Ms,
    /// When nix8s sent the request that is taking effect.
    pub(crate) request_sent: Ms,
    /// Machines that this run interrupted or removed.
    pub(crate) affected: BTreeSet<MachineName>,
    /// Control planes that nix8s took down and that are not back yet.
    pub(crate) taken: BTreeSet<MachineName>,
    /// When each machine last reported its facts.
    pub(crate) answered: BTreeMap<MachineName, Ms>,
    /// Machines that reported a datastore in their last answer.
    pub(crate) reported_datastore: BTreeSet<MachineName>,
    /// Machines that had not begun to join in their last answer.
    pub(crate) reported_unjoined: BTreeSet<MachineName>,
    /// Nodes that the user had cordoned at the time of the last observation.
    pub(crate) foreign_cordons: BTreeSet<MachineName>,
    /// Machines whose etcd had no working vote at the time of the last observation.
    pub(crate) etcd_silent: BTreeSet<MachineName>,
    /// When draining each machine was last started.
    pub(crate) drained: BTreeMap<MachineName, Ms>,
    /// When a request to each machine, or a step for it, last failed.
    pub(crate) trouble: BTreeMap<MachineName, Ms>,
    /// When this run started.
    pub(crate) run_since: Ms,
    /// Machines whose update failed since the last change of the configuration, and when nix8s learned of it.
    pub(crate) failed: BTreeMap<MachineName, Ms>,
    /// Machines that this run has booted from another Linux into an installer.
    pub(crate) ran_other_linux: BTreeSet<MachineName>,
    /// The state of the checks for users' scripts.
    pub(crate) scripts: script::Scripts,
}

/// How many calls a violation shows.
const CALLS_SHOWN: usize = 30;

impl Check {
    /// A check without any history.
    pub fn new(fleet: Arc<Cluster>) -> Self {
        Self {
            fleet,
            approval: None,
            leaving: BTreeSet::new(),
            lost: BTreeSet::new(),
            ran_other_linux: BTreeSet::new(),
            violations: Vec::new(),
            calls: VecDeque::new(),
            fleet_since: Ms::MIN,
            observed: Ms::MIN,
            request_sent: Ms::MIN,
            affected: BTreeSet::new(),
            taken: BTreeSet::new(),
            answered: BTreeMap::new(),
            reported_unjoined: BTreeSet::new(),
            reported_datastore: BTreeSet::new(),
            foreign_cordons: BTreeSet::new(),
            etcd_silent: BTreeSet::new(),
            drained: BTreeMap::new(),
            trouble: BTreeMap::new(),
            run_since: Ms::MIN,
            failed: BTreeMap::new(),
            scripts: script::Scripts::default(),
        }
    }

    /// Records a changed configuration, which starts a new rollout.
    pub(crate) fn start_rollout(&mut self, fleet: Arc<Cluster>, now: Ms) {
        self.fleet = fleet;
        self.fleet_since = now;
        self.failed.clear();
    }

    /// Records the start of a run with this approval.
    pub fn start_run(&mut self, approval: &Approval, now: Ms) {
        self.run_since = now;
        self.approval = Some(approval.clone());
        self.scripts.start_run();
        self.affected.clear();
    }

    /// Records a call, to be shown with a violation.
    pub(crate) fn record_call(&mut self, call: String) {
        if self.calls.len() == CALLS_SHOWN {
            self.calls.pop_front();
        }
        self.calls.push_back(call);
    }

    pub(crate) fn record_violation(
        &mut self,
        rule: &'static str,
        machine: Option<&MachineName>,
        text: String,
        at: Ms,
    ) {
        let calls = self.calls.iter().cloned().collect();
        self.violations.push(Violation { rule, machine: machine.cloned(), text, at, calls });
    }
}

impl World {
    pub(crate) fn record_violation(&mut self, rule: &'static str, machine: &MachineName, text: String) {
        let now = self.now;
        self.check.record_violation(rule, Some(machine), text, now);
    }

    /// Tells the checks what the user has requested with earlier commands: removals, lost machines and retries.
    pub fn learn_requests(&mut self, history: &History) {
        for (name, known) in &history.machines {
            self.check.lost.extend((known.is_declared_lost() || known.left_behind).then(|| name.clone()));
            self.check.leaving.extend(
                ((known.is_leaving() && !known.is_being_replaced()) || known.removed).then(|| name.clone()),
            );
            if (known.is_declared_lost() || known.left_behind)
                && let Some(host) = self.host_mut(name)
            {
                host.kube.is_given_up = true;
            }
            if known.bad.is_empty() && self.hosts.get(name).is_some_and(|host| !host.failed.is_empty()) {
                self.clear_failures(name);
            }
            self.check.trouble.extend(
                (!known.failures.is_empty()
                    || known.find_requested_erasure().is_some()
                    || known.is_being_replaced())
                .then(|| (name.clone(), self.now)),
            );
        }
    }

    /// Whether the user is destroying or shutting down the whole cluster, in which case no quorum, budget or limit applies.
    pub(crate) fn is_taken_down(&self) -> bool {
        self.check
            .approval
            .as_ref()
            .is_some_and(|approval| approval.destroy || approval.task == Some(Task::Shutdown))
    }

    /// Checks that a machine is only powered off during a shutdown of the whole cluster.
    pub(crate) fn check_power_off(&mut self, name: &MachineName) {
        if !self.is_taken_down() {
            self.record_violation(
                "r4",
                name,
                "it was switched off although the cluster is not shut down".to_owned(),
            );
        }
        self.check_taken_down(name);
    }

    /// Checks a machine that is cleaned or powered off while the whole cluster is taken down. Control planes with data must come
    /// last, and machines of other clusters must not be touched. Workers that do not answer or cannot be cleaned do not block the
    /// rest.
    pub(crate) fn check_taken_down(&mut self, name: &MachineName) {
        let cluster = self.fleet.name.clone();
        let is_its = |host: &Host| {
            let mark = host.installed.as_ref().and_then(|installed| installed.mark.as_ref());
            mark.is_some_and(|mark| mark.cluster == cluster.as_str())
        };
        let Some(host) = self.hosts.get(name) else { return };
        let holds = host.kube.datastore.is_some();
        if !is_its(host) {
            self.record_violation("r1", name, "it was cleaned and is no machine of this cluster".to_owned());
        }
        let check = &self.check;
        let is_left = |host: &&Host| {
            let has_answered = check.answered.get(&host.name).is_some_and(|at| *at >= check.run_since);
            let runs = host.kube.active && host.kube.datastore.is_none() && host.is_reachable(self.now);
            // A machine with another mainboard may be a clone, so a shutdown leaves it running and reports it.
            let is_recognised = is_its(host) && !self.has_unaccepted_mainboard(host);
            // The join of a killed run may arrive after the observation. The next round cleans that worker.
            let was_seen = has_answered && !check.reported_unjoined.contains(&host.name);
            runs && was_seen && is_recognised && !check.trouble.contains_key(&host.name)
        };
        let worker = self.hosts.values().find(is_left).map(|host| host.name.clone());
        if let Some(worker) = worker.filter(|_| holds) {
            self.record_violation("r8", name, format!("a control plane was cleaned before {worker}"));
        }
    }

    /// Whether a machine has a new mainboard, and the user has not run `node accept` since.
    pub(crate) fn has_unaccepted_mainboard(&self, host: &Host) -> bool {
        host.uuid.starts_with("board-") && !self.common.accepted_mainboards.contains(&host.uuid)
    }

    /// Whether the user asked to remove a member, or the member is no longer configured.
    pub(crate) fn is_leaving(&self, name: &MachineName) -> bool {
        self.check.leaving.contains(name) || !self.fleet.machines.contains_key(name)
    }

    /// Whether nix8s could know, from its last observation, that a machine's kubelet or etcd is not healthy.
    pub(crate) fn is_known_unhealthy(&self, name: &MachineName) -> bool {
        let Some(host) = self.hosts.get(name) else { return true };
        let noticed = host.health.since.saturating_add(crate::world::node::NODE_GRACE_PERIOD + 5_000);
        !host.health.well && noticed < self.check.observed
    }
}
