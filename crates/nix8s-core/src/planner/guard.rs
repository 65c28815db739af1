//! The guard: whether fresh facts still allow a planned step (rules 4 and 18). A drain or a hook may have taken minutes.
//!
//! The guard demands no more than the planner does. Otherwise a run would plan the same refused step again and again.

use std::collections::BTreeSet;

use super::plan::Plan;
use super::plan::Reason;
use super::plan::rule::Rule;
use crate::model::Action;
use crate::model::MachineName;
use crate::model::approval::Approval;
use crate::model::approval::Task;
use crate::state::effect::Checks;
use crate::state::effect::Effect;
use crate::state::observed::CopyState;
use crate::state::observed::Cordon;
use crate::state::observed::EtcdMember;
use crate::state::observed::NodeState;
use crate::state::observed::Probe;
use crate::state::observed::Volume;
use crate::state::observed::compute_quorum;
use crate::state::observed::is_healthy_voter;
use crate::state::observed::is_needed_for_quorum;
use crate::state::observed::list_voters;

/// What a plan as a whole means for the conditions of its steps.
#[derive(Debug)]
pub struct Guard<'p> {
    /// The machines that are cordoned while the plan changes them.
    cordoned: BTreeSet<&'p MachineName>,
    /// Whether the plan stops the whole cluster on purpose.
    stops_cluster: bool,
}

/// What must be true when one step starts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Conditions {
    /// No other run has taken over.
    pub lease: bool,
    /// No computer has cancelled the removal or the reinstallation that the step belongs to.
    pub request: bool,
    /// The machine answers.
    pub answers: bool,
    /// The node is still cordoned.
    pub cordon: bool,
    /// etcd can do without the machine's vote.
    pub vote: Option<Vote>,
    /// Replicated volumes can do without the machine for this time.
    pub copies: Option<Absence>,
}

/// Why a step takes a vote away from etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vote {
    /// The work can wait, so the other members must be known to be a quorum. During an election, a needed member looks unhealthy too.
    Update,
    /// The member leaves, so that even a cluster of two needs its other member.
    Removal,
    /// The step may be what brings etcd back, so only a vote that is known to be needed prevents the step.
    Repair,
    /// A repair that was planned because the member had no vote.
    Revival,
    /// A repair that restarts nothing important, unless the failed update has needed a drain.
    LiveRollback,
    /// A rotation, which restarts a healthy member only while all members are healthy.
    Rotation,
}

/// How long a machine's copies of volumes are away.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absence {
    /// Until the machine is back.
    Temporary,
    /// For good.
    Permanent,
}

/// The facts about the machine of a step. `None` means unknown.
#[derive(Debug, Clone, Copy)]
pub struct FreshFacts<'f> {
    /// The machine's own report.
    pub probe: Option<&'f Probe>,
    /// The machine's Node.
    pub node: NodeState<'f>,
    /// The members of etcd, according to the machine or to another control plane.
    pub members: Option<&'f [EtcdMember]>,
}

impl<'p> Guard<'p> {
    /// Prepares the guard for the steps of a plan.
    pub fn new(plan: &'p Plan, approval: &Approval) -> Self {
        let effects = || plan.steps.iter().map(|step| &step.effect);
        let shows_cordon = |effect: &&Effect| {
            matches!(effect, Effect::Cordon { .. } | Effect::Drain { .. } | Effect::Uncordon { .. })
        };
        let restarts_cluster = effects()
            .any(|effect| matches!(effect, Effect::Procedure { action, .. } if action.ends_membership()));
        Self {
            cordoned: effects().filter(shows_cordon).filter_map(Effect::machine).collect(),
            stops_cluster: restarts_cluster || approval.destroy || approval.task == Some(Task::Shutdown),
        }
    }

    /// Selects the conditions of a step: those of its row, unless its fields show that the step does less, or repairs.
    pub fn select_conditions(&self, effect: &Effect) -> Conditions {
        let cordon = effect.machine().is_some_and(|name| self.cordoned.contains(name));
        let checks = match effect {
            Effect::Procedure { action, .. } => action.select_checks(),
            _ => effect.kind().row().checks,
        };
        let lease = Conditions { lease: true, ..Conditions::default() };
        let restart = Conditions { answers: true, vote: Some(Vote::Update), ..lease };
        let row = match checks {
            Checks::None => return Conditions::default(),
            Checks::Lease => {
                let request = matches!(effect, Effect::Install { .. } | Effect::DeleteNode { .. });
                return Conditions { request, ..lease };
            }
            _ if self.stops_cluster => return lease,
            Checks::Cordon => Conditions { cordon, ..lease },
            Checks::Restart => restart,
            Checks::Stop => Conditions { cordon, copies: Some(Absence::Temporary), ..restart },
            Checks::Remove => Conditions {
                cordon,
                vote: Some(Vote::Removal),
                request: true,
                copies: Some(Absence::Permanent),
                ..restart
            },
        };
        match effect {
            Effect::Cordon { .. } => Conditions { cordon: false, ..row },
            Effect::Switch { action: Action::Boot, .. } | Effect::Clean { orphan: true, .. } => lease,
            Effect::Switch { restarts: false, .. } if !cordon => lease,
            Effect::Rollback { live, .. } => Conditions::for_rollback(*live),
            Effect::Restart { voted: false, .. } => Conditions { vote: Some(Vote::Revival), ..row },
            Effect::Defragment { .. } => Conditions { vote: Some(Vote::Repair), ..row },
            Effect::PowerCycle { .. } => Conditions { answers: false, vote: Some(Vote::Repair), ..row },
            Effect::LeaveEtcd { there, .. } => Conditions { answers: *there, ..row },
            // The machine itself refuses to be cleaned while it is a member.
            Effect::Clean { .. } => Conditions { vote: None, ..row },
            Effect::Procedure { .. } => Conditions { vote: Some(Vote::Rotation), ..row },
            _ => row,
        }
    }
}

impl Conditions {
    /// The conditions of a rollback, which may reboot the machine unless it is `live`.
    pub fn for_rollback(live: bool) -> Self {
        let vote = Some(if live { Vote::LiveRollback } else { Vote::Repair });
        Self {
            lease: true,
            request: false,
            answers: true,
            cordon: !live,
            vote,
            copies: (!live).then_some(Absence::Temporary),
        }
    }

    /// Whether the decision depends on the machine's Node.
    pub fn needs_node(&self) -> bool {
        self.cordon || self.vote == Some(Vote::LiveRollback)
    }

    /// Whether the decision depends on the members of etcd. A member that is removed may have lost its data.
    pub fn needs_members(&self, probe: Option<&Probe>) -> bool {
        self.vote.is_some_and(|vote| {
            vote == Vote::Removal || probe.is_none_or(|probe| probe.datastore && !probe.sqlite)
        })
    }

    /// Whether the step may start only if etcd is known to work.
    pub fn needs_quorum(&self) -> bool {
        matches!(self.vote, Some(Vote::Update | Vote::Removal))
    }

    /// Finds the reason why the step may not start on this machine.
    pub fn find_obstacle(&self, name: &MachineName, facts: FreshFacts<'_>) -> Option<Reason> {
        let check_copies = || {
            let absence = self.copies?;
            facts.probe?.volumes.iter().find_map(|volume| check_last_copy(name, volume, absence, &|_| false))
        };
        Rule::EtcdQuorum
            .refuses(self.check_vote(name, facts))
            .or_else(check_copies)
            .or_else(|| self.check_cordon(name, facts.node))
    }

    fn check_cordon(&self, name: &MachineName, node: NodeState<'_>) -> Option<Reason> {
        let name = self.cordon.then(|| name.clone())?;
        match node {
            NodeState::Present(node) => {
                (node.ready && node.cordon == Cordon::None).then_some(Reason::CordonIsGone { name })
            }
            NodeState::Absent => None,
            // A failed system, or a member that has just left etcd, may be the reason why the API server does not answer.
            NodeState::Unknown => {
                (self.needs_quorum() || !self.answers).then_some(Reason::CordonIsUnknown { name })
            }
        }
    }

    fn check_vote(&self, name: &MachineName, facts: FreshFacts<'_>) -> Option<Reason> {
        let (vote, name) = (self.vote.filter(|_| self.needs_members(facts.probe))?, name.clone());
        let Some(members) = facts.members else {
            return self.needs_quorum().then_some(Reason::EtcdIsUnknown { name });
        };
        let own = list_voters(members).find(|member| member.name == name.as_str())?;
        let (voters, needed) = (list_voters(members).count(), compute_quorum(members));
        let healthy = list_voters(members).filter(|member| member.healthy && member.name != own.name).count();
        let own_view = facts.probe.and_then(|probe| probe.etcd.as_deref()).unwrap_or_default();
        let is_needed = match vote {
            // The user has approved the outage of a cluster with one or two voters.
            Vote::Update => voters >= 3 && healthy < needed,
            Vote::Removal => healthy < if voters >= 3 { needed } else { 1 },
            Vote::Revival if is_healthy_voter(own_view, &name) => {
                return Some(Reason::MemberHasRecovered { name });
            }
            Vote::LiveRollback if facts.node.is_seen_as(|node| node.cordon == Cordon::None) => false,
            Vote::Repair | Vote::Revival | Vote::LiveRollback => is_needed_for_quorum(members, &name),
            Vote::Rotation => {
                let other = list_voters(members).find(|member| own.healthy && !member.healthy)?.name.clone();
                return Some(Reason::OtherMemberIsUnhealthy { name, other });
            }
        };
        is_needed.then_some(Reason::BreaksMajority { name, healthy, voters, needed })
    }
}

/// Returns the reason to wait if a volume needs its copy on this machine. `goes` says whether another node is interrupted too.
pub(crate) fn check_last_copy(
    name: &MachineName,
    volume: &Volume,
    absence: Absence,
    goes: &dyn Fn(&String) -> bool,
) -> Option<Reason> {
    let (name, of) = (name.clone(), volume.name.clone());
    let Some(first) = volume.others.keys().next() else {
        // A user who keeps a single copy accepts that the volume is unavailable during an update.
        let is_lost = Rule::VolumeCopies.forbids(absence == Absence::Permanent);
        return is_lost.then_some(Reason::HasOnlyCopyOfVolume { name, volume: of });
    };
    let stays = |(node, state): (&String, &CopyState)| *state == CopyState::UpToDate && !goes(node);
    let is_last = Rule::VolumeCopies.forbids(!volume.others.iter().any(stays));
    is_last.then(|| Reason::HasLastCopyOfVolume { name, volume: of, other: first.clone() })
}
