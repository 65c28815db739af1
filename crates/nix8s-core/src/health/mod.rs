//! The one definition of health: derives a record for a cluster and for each machine from their vital signs. `status`, `node show`,
//! `doctor`, the web page, the metrics, the webhook and the operator only render that record.
//!
//! Each problem is a cause. Its symptoms are listed with it, and are no problems of their own.

mod agents;
mod api;
mod checkup;
mod disks;
mod dns;
mod kubernetes;
mod machine;
pub mod news;
mod problem;
pub mod silence;
mod upkeep;

use std::collections::BTreeMap;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::MachineName;
use crate::planner::plan::Wait;
use crate::secret::procedure;
use crate::state::history::History;
use crate::state::roster::Standing;
use crate::state::vitals::DiskUse;
use crate::state::vitals::LocalEtcd;
use crate::state::vitals::NodeCondition;
use crate::state::vitals::Resources;
pub use checkup::Answer;
pub use checkup::ApiFailure;
pub use checkup::Checkup;
use checkup::Examination;
pub use checkup::list_members;
pub use disks::NEARLY_FULL_PERCENT;
pub use problem::Problem;
pub use problem::ProblemKind;
pub use problem::Severity;

/// The health of a cluster at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Health {
    /// When the machines were asked.
    pub at: Timestamp,
    /// The problems, worst first.
    pub problems: Vec<Problem>,
    /// The members of the cluster. Machines that have not joined yet, or have left, are missing.
    pub machines: BTreeMap<MachineName, MachineHealth>,
    /// Whether this computer reaches an API server; `None` if the cluster has no control plane yet.
    pub is_api_up: Option<bool>,
    /// The state of etcd; `None` if it is unknown, or if the cluster has another datastore.
    pub etcd: Option<EtcdHealth>,
    /// The number of ready DNS pods; `None` if it is unknown, or if the cluster has no Service `kube-dns`.
    pub ready_dns_pods: Option<usize>,
    /// When the newest complete backup was made, by any computer.
    pub newest_backup: Option<Timestamp>,
    /// When the certificate authority expires.
    pub authority_end: Option<Timestamp>,
}

/// The state of etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EtcdHealth {
    /// The number of voting members.
    pub voters: usize,
    /// The number of members that are known to be healthy.
    pub healthy: usize,
    /// The number of members whose machine has not reported, although its Node is Ready.
    pub unknown: usize,
    /// Whether etcd has a quorum.
    pub has_quorum: bool,
}

/// The health of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MachineHealth {
    /// The machine's state, in the words of Kubernetes.
    pub status: Status,
    /// The conditions of its Node; empty if the API server did not answer.
    pub conditions: Vec<NodeCondition>,
    /// The systemd units that have failed.
    pub failed_units: Vec<String>,
    /// Its etcd member.
    pub etcd: Option<LocalEtcd>,
    /// Its file systems.
    pub disks: Vec<DiskUse>,
    /// Its memory, load and uptime; `None` if the machine gave no usable answer.
    pub resources: Option<Resources>,
    /// Whether it holds the API address.
    pub holds_address: bool,
    /// When its first certificate expires.
    pub certificates_end: Option<Timestamp>,
}

/// The state of a machine, in the words of Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum Status {
    /// The machine answers, its kubelet runs, and its Node is Ready.
    Ready,
    /// The machine answers, but cannot run pods.
    NotReady,
    /// The machine does not answer.
    Unreachable,
    /// The machine's answer is late or unusable, or its Node could not be read.
    Unknown,
}

impl Status {
    /// Every status.
    pub const ALL: [Self; 4] = [Self::Ready, Self::NotReady, Self::Unreachable, Self::Unknown];
}

impl std::fmt::Display for Status {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(self, f)
    }
}

impl Health {
    /// The problems that need attention, which excludes the notices.
    pub fn list_alarms(&self) -> impl Iterator<Item = &Problem> {
        self.problems.iter().filter(|problem| problem.severity != Severity::Notice)
    }

    /// Whether the cluster has members, all of them are Ready and in service, and nothing needs attention.
    pub fn is_healthy(&self) -> bool {
        let is_advance_notice = |problem: &Problem| {
            problem.severity == Severity::Notice
                && matches!(problem.kind, ProblemKind::CertificatesExpire | ProblemKind::AuthorityExpires)
        };
        !self.machines.is_empty()
            && self.count_machines(Status::Ready) == self.machines.len()
            && self.problems.iter().all(is_advance_notice)
    }

    /// The number of machines with this status.
    pub fn count_machines(&self, status: Status) -> usize {
        self.machines.values().filter(|machine| machine.status == status).count()
    }

    /// The problems of one machine.
    pub fn list_problems_of<'a>(&'a self, name: &'a MachineName) -> impl Iterator<Item = &'a Problem> {
        self.problems.iter().filter(move |problem| problem.machine.as_ref() == Some(name))
    }
}

impl MachineHealth {
    /// The file system with the largest used share.
    pub fn find_fullest_disk(&self) -> Option<&DiskUse> {
        self.disks.iter().rev().max_by_key(|disk| disk.percent())
    }
}

/// Derives the health of a cluster.
pub fn assess_health(cluster: &Cluster, history: &History, checkup: &Checkup) -> Health {
    let exam = Examination::new(cluster, history, checkup);
    let (mut machines, mut problems) = (BTreeMap::new(), Vec::new());
    for name in checkup.machines.keys() {
        let (health, own) = machine::assess_machine(&exam, name);
        machines.insert(name.clone(), health);
        problems.extend(own);
    }
    if let Some(problem) = find_overriding_problem(&exam, &machines) {
        problems = vec![problem];
    } else {
        api::add_problems(&exam, &mut problems);
        agents::add_problems(&exam, &mut problems);
        dns::add_problem(&exam, &mut problems);
        problems.extend(upkeep::find_backup_problem(&exam));
        problems.extend(find_missing_machines(&exam));
    }
    problems.extend(upkeep::find_certificate_problem(&exam));
    problems.extend(upkeep::find_authority_problem(&exam));
    problems.sort_by_key(|problem| (problem.severity, problem.kind));
    let dns = exam.api().and_then(|api| api.dns.as_ref());
    Health {
        at: checkup.at,
        problems,
        machines,
        is_api_up: exam.list_control_planes().next().map(|_| checkup.api.is_ok()),
        etcd: exam.etcd,
        ready_dns_pods: dns.map(|dns| dns.pods.iter().filter(|pod| pod.is_ready).count()),
        newest_backup: upkeep::find_newest_backup(&exam),
        authority_end: upkeep::find_authority_end(&exam),
    }
}

/// Reports the configured machines that are no members yet.
fn find_missing_machines(exam: &Examination<'_>) -> Option<Problem> {
    let is_missing = |(name, standing): &(&MachineName, Standing)| {
        matches!(standing, Standing::Joining | Standing::Returning | Standing::LeftBehind)
            && !exam.checkup.machines.contains_key(*name)
            && exam.cluster.machines.get(*name).is_some_and(|machine| !machine.skip)
    };
    let missing: Vec<_> = exam.roster.list_standings().filter(is_missing).map(|(name, _)| name).collect();
    let cause = match missing.as_slice() {
        [] => return None,
        [one] => format!("{one} has not joined the cluster yet"),
        [first, others @ ..] => format!("{first} and {} more have not joined the cluster yet", others.len()),
    };
    Some(Problem::new(
        ProblemKind::NotJoined,
        cause,
        "Unless nix8s is already working on that, run `nix8s apply`.",
    ))
}

/// Finds a state of the whole cluster that explains all other problems.
fn find_overriding_problem(
    exam: &Examination<'_>,
    machines: &BTreeMap<MachineName, MachineHealth>,
) -> Option<Problem> {
    let name = &exam.cluster.name;
    if exam.history.is_shut_down {
        let cause = format!("{name} is shut down");
        return Some(Problem::new(
            ProblemKind::ShutDown,
            cause,
            format!("Start it with `nix8s start {name}`."),
        ));
    }
    // A procedure stops etcd on purpose, and starting a stopped member by hand could bring the former cluster back.
    let records = exam.list_vitals().filter_map(|(_, vitals)| vitals.procedure.as_ref());
    if let Some(record) = procedure::find_unfinished(name, records) {
        let advice = "Do not start or restart Kubernetes by hand until then.";
        return Some(Problem::new(
            ProblemKind::ProcedureUnfinished,
            Wait::for_unfinished(record).text,
            advice,
        ));
    }
    let is_silent = machines.values().all(|machine| machine.status == Status::Unreachable);
    let has_asked_all = list_members(exam.cluster, exam.history, None).len() <= machines.len();
    (is_silent && has_asked_all && machines.len() > 1 && exam.api().is_none()).then(|| {
        let cause = format!("none of the {} machines answers, and neither does the API server", machines.len());
        let advice = "Check this computer's network or VPN first, and then the power and the switch of the machines. Once the \
                      machines are on, the cluster recovers by itself.";
        Problem::new(ProblemKind::ClusterUnreachable, cause, advice).soften_if(exam.has_just_started())
    })
}
