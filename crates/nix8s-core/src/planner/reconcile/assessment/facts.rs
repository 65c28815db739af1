//! The first stage of planning: the input, and the facts that follow from it without assessing single machines.

use jiff::SignedDuration;
use jiff::Timestamp;

use crate::model::Cluster;
use crate::model::EraseScope;
use crate::model::MachineName;
use crate::model::approval::Approval;
use crate::planner::plan::Reason;
use crate::state::observed::Observed;
use crate::state::observed::ObservedApi;
use crate::state::observed::ObservedNode;

/// Whether a plan is for now, or a forecast.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlanMode {
    /// For now: machines are interrupted one after another.
    Now,
    /// A forecast: the order is kept, but machines are not planned one by one, and earlier failures do not
    /// count.
    Foreseen,
}

/// The facts from which one cluster is planned.
pub struct Facts<'a> {
    /// The configuration of the cluster.
    pub cluster: &'a Cluster,
    /// The observed state.
    pub seen: &'a Observed,
    /// The current time.
    pub now: Timestamp,
    /// What the user has approved.
    pub approval: &'a Approval,
    /// Whether this is a forecast.
    pub foresee: bool,
    /// What the API server reports, if it answered.
    pub api: Option<&'a ObservedApi>,
    /// Set if the configuration changes a setting that is fixed for the life of the cluster. No system of such a configuration may
    /// be activated on any machine.
    pub other_cluster: Option<Reason>,
    /// The Nodes of the control planes. They are listed once here, because the assessment of every worker needs them.
    pub control_plane_nodes: Vec<(&'a MachineName, &'a ObservedNode)>,
}

impl<'a> Facts<'a> {
    /// Collects the facts.
    pub fn new(
        cluster: &'a Cluster,
        seen: &'a Observed,
        now: Timestamp,
        approval: &'a Approval,
        when: PlanMode,
    ) -> Self {
        let api = seen.api.as_option();
        let nodes = api.into_iter().flat_map(|api| &api.nodes);
        Self {
            cluster,
            seen,
            now,
            approval,
            foresee: when == PlanMode::Foreseen,
            api,
            other_cluster: super::foundation::check_same_cluster(cluster, seen),
            control_plane_nodes: nodes.filter(|(_, node)| node.control_plane).collect(),
        }
    }

    /// The control plane that initialises the cluster, or has initialised it.
    pub fn first_server(&self) -> &'a MachineName {
        self.seen.history.first_server.as_ref().unwrap_or(&self.cluster.ha.first_server)
    }

    /// Whether this run may change the machine: `--node` names the machine, or was not given.
    pub fn is_selected(&self, name: &MachineName) -> bool {
        self.approval.nodes.as_ref().is_none_or(|nodes| nodes.contains(name))
    }

    /// The scope that the user has approved for erasing a machine. `None` if no approval names the machine, or if the approval is
    /// used up.
    pub fn approved_erase_scope(&self, name: &MachineName) -> Option<EraseScope> {
        let used = self.seen.history.installed.contains(name);
        let find_probe = || self.seen.machines.get(name)?.probe.as_ref();
        let is_outdated = self.approval.erase_if_unused.contains(name)
            && find_probe().is_some_and(|probe| probe.kubelet || probe.datastore || probe.distribution_state);
        self.approval.erase.get(name).copied().filter(|_| !used && !is_outdated)
    }

    /// When a step that has failed `count` times in a row may be retried on this machine; `None`: now.
    pub fn retry_at(&self, last: Timestamp, count: u32, name: &str) -> Option<Timestamp> {
        // A failure in the future was recorded while the clock was wrong: it is due now.
        let at = if last > self.now { self.now } else { last + compute_backoff(count, name) };
        (at > self.now && !self.foresee).then_some(at)
    }

    /// The time of the next regular observation.
    pub fn next_observation_time(&self) -> Timestamp {
        self.now + self.cluster.reconciler.interval
    }
}

/// The delay after the `count`th consecutive failure: 5 s, doubling up to 5 min, plus up to 20% of jitter so that machines that
/// failed together are not retried together. The jitter is derived from the name, so that the same input gives the same plan.
pub fn compute_backoff(count: u32, name: &str) -> SignedDuration {
    let base = 5_000_i64.saturating_mul(1 << count.saturating_sub(1).min(10)).min(300_000);
    let spread = name.bytes().fold(0_u64, |sum, b| sum.wrapping_mul(31).wrapping_add(u64::from(b))) % 21;
    SignedDuration::from_millis(base + base * spread as i64 / 100)
}
