//! Reconcilers: each compares one aspect of the configuration with the observed state, and plans steps for
//! it.
//!
//! Each reconciler is one row of a table: the kinds that it reads, the kind that it writes, and a pure function. Each kind has one
//! writer, and a reconciler runs after the writers of the kinds that it reads. A new reconciler needs one file, one row, a
//! [`Kind`], and a name in `input/check/script.rs`.

pub(crate) mod assessment;
mod backup;
mod builder;
mod bundled;
mod control_plane;
mod creation;
mod data_disks;
mod datastore;
mod destroy;
mod encryption;
mod forecast;
mod former_etcd;
mod heal;
mod kubeconfig;
mod machine;
mod membership_data;
mod metadata;
mod objects;
mod out_of_service;
mod outcome;
mod peers;
mod platform;
mod power;
mod power_control;
mod removal;
mod rollout;
mod script;
mod secret_files;
mod secrets;
mod system;
mod unlock;
mod version;
mod worker;
mod workloads;

use jiff::Timestamp;

use crate::model::Cluster;
use crate::model::approval::Approval;
use crate::model::approval::Task;
use crate::model::phase_name;
use crate::planner::plan::Plan;
use crate::planner::plan::Running;
use crate::planner::plan::Wait;
use crate::secret::procedure::find_unfinished;
use crate::state::observed::Observed;

pub use assessment::change::list_differences;
use assessment::context::PlanContext;
use assessment::facts::Facts;
use assessment::facts::PlanMode;
use assessment::machines::Machines;
pub use assessment::release::choose_next_version;
use builder::PlanBuilder;
pub use forecast::forecast_steps;

/// The kinds of things that reconcilers read and write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "each is what it says")]
pub enum Kind {
    Secrets,
    VirtualMachines,
    Power,
    Machines,
    MembershipData,
    SecretFiles,
    ControlPlane,
    Workers,
    Members,
    Metadata,
    Systems,
    Versions,
    Kubeconfig,
    Backups,
    Datastores,
    Platforms,
    Objects,
    Scripts,
}

impl Kind {
    /// Whether the reconciler of this kind runs during a task.
    fn belongs_to(self, task: Task) -> bool {
        match self {
            Self::Power | Self::Systems | Self::Kubeconfig => true,
            Self::MembershipData
            | Self::SecretFiles
            | Self::ControlPlane
            | Self::Workers
            | Self::Metadata => task == Task::Rejoin,
            Self::Secrets
            | Self::VirtualMachines
            | Self::Machines
            | Self::Members
            | Self::Versions
            | Self::Backups
            | Self::Datastores
            | Self::Platforms
            | Self::Objects
            | Self::Scripts => false,
        }
    }
}

/// A reconciler.
pub struct Reconciler {
    /// The reconciler's name in steps and reports.
    pub name: &'static str,
    /// A description of the reconciler, for display.
    pub does: &'static str,
    /// The kinds that the reconciler reads, apart from the fleet.
    pub reads: &'static [Kind],
    /// The kind that only this reconciler writes.
    pub writes: Kind,
    /// The phase that the reconciler works in; `None` for every phase.
    pub phase: Option<&'static str>,
    plan: fn(&PlanContext<'_>, &mut PlanBuilder<'_, '_>),
}

/// Every reconciler, ordered so that each comes after the writers of the kinds that it reads.
pub const RECONCILERS: &[Reconciler] = &[
    Reconciler {
        name: "secrets",
        does: "generates missing tokens, the deploy key and host keys",
        reads: &[],
        writes: Kind::Secrets,
        phase: Some(phase_name::PRE),
        plan: secrets::plan,
    },
    Reconciler {
        name: "creation",
        does: "creates virtual machines with Terraform or Lima",
        reads: &[Kind::Secrets],
        writes: Kind::VirtualMachines,
        phase: Some(phase_name::PROVISIONING),
        plan: creation::plan,
    },
    Reconciler {
        name: "power",
        does: "switches machines on, unlocks disks, and power-cycles hung machines",
        reads: &[],
        writes: Kind::Power,
        phase: None,
        plan: power::plan,
    },
    Reconciler {
        name: "machine",
        does: "installs missing machines through their provisioner",
        reads: &[Kind::Secrets, Kind::VirtualMachines],
        writes: Kind::Machines,
        phase: Some(phase_name::PROVISIONING),
        plan: machine::plan,
    },
    Reconciler {
        name: "membership-data",
        does: "writes host entries, proxy backends, VRRP peers and the join address",
        reads: &[Kind::Machines],
        writes: Kind::MembershipData,
        phase: Some(phase_name::KUBERNETES),
        plan: membership_data::plan,
    },
    Reconciler {
        name: "secret-files",
        does: "writes your secret files to the machines",
        reads: &[Kind::Machines],
        writes: Kind::SecretFiles,
        phase: Some(phase_name::KUBERNETES),
        plan: secret_files::plan,
    },
    Reconciler {
        name: "removal",
        does: "removes machines: cordon, drain, leave etcd, clean, delete the Node",
        reads: &[Kind::Machines],
        writes: Kind::Members,
        phase: Some(phase_name::KUBERNETES),
        plan: removal::plan,
    },
    Reconciler {
        name: "control-plane",
        does: "initialises the cluster, and joins the other control planes one at a time",
        reads: &[Kind::Machines, Kind::MembershipData, Kind::SecretFiles, Kind::Secrets, Kind::Members],
        writes: Kind::ControlPlane,
        phase: Some(phase_name::KUBERNETES),
        plan: control_plane::plan,
    },
    Reconciler {
        name: "worker",
        does: "joins workers in parallel",
        reads: &[Kind::Machines, Kind::MembershipData, Kind::SecretFiles, Kind::ControlPlane],
        writes: Kind::Workers,
        phase: Some(phase_name::KUBERNETES),
        plan: worker::plan,
    },
    Reconciler {
        name: "backup",
        does: "backs up on schedule, and before control planes are upgraded or removed",
        reads: &[Kind::ControlPlane],
        writes: Kind::Backups,
        phase: Some(phase_name::KUBERNETES),
        plan: backup::plan,
    },
    Reconciler {
        name: "datastore",
        does: "encrypts Secrets, and defragments etcd one member at a time",
        reads: &[Kind::ControlPlane],
        writes: Kind::Datastores,
        phase: Some(phase_name::KUBERNETES),
        plan: datastore::plan,
    },
    Reconciler {
        name: "version",
        does: "upgrades Kubernetes, one minor release at a time",
        reads: &[Kind::ControlPlane, Kind::Workers, Kind::Backups],
        writes: Kind::Versions,
        phase: Some(phase_name::KUBERNETES),
        plan: version::plan,
    },
    Reconciler {
        name: "system",
        does: "updates changed machines in a rolling update",
        reads: &[Kind::Versions, Kind::Workers],
        writes: Kind::Systems,
        phase: Some(phase_name::KUBERNETES),
        plan: system::plan,
    },
    Reconciler {
        name: "metadata",
        does: "sets labels, taints and annotations on Node objects",
        reads: &[Kind::Workers],
        writes: Kind::Metadata,
        phase: Some(phase_name::KUBERNETES),
        plan: metadata::plan,
    },
    Reconciler {
        name: "kubeconfig",
        does: "fetches an admin kubeconfig for this computer",
        reads: &[Kind::ControlPlane],
        writes: Kind::Kubeconfig,
        phase: Some(phase_name::KUBERNETES),
        plan: kubeconfig::plan,
    },
    Reconciler {
        name: "platform",
        does: "installs or upgrades the platform to the configured release",
        reads: &[Kind::Workers],
        writes: Kind::Platforms,
        phase: Some(phase_name::COZYSTACK),
        plan: platform::plan,
    },
    Reconciler {
        name: "objects",
        does: "applies changed manifests and charts, and deletes removed objects",
        reads: &[Kind::ControlPlane, Kind::Workers],
        writes: Kind::Objects,
        phase: Some(phase_name::KUBERNETES),
        plan: objects::plan,
    },
    Reconciler {
        name: "script",
        does: "runs the scripts of phases and hooks, once each",
        reads: &[
            Kind::Secrets,
            Kind::Machines,
            Kind::Workers,
            Kind::Members,
            Kind::Systems,
            Kind::Versions,
            Kind::Metadata,
            Kind::Kubeconfig,
            Kind::Platforms,
            Kind::Objects,
        ],
        writes: Kind::Scripts,
        phase: None,
        plan: script::plan,
    },
];

/// Plans the steps that can start now.
pub fn plan(cluster: &Cluster, seen: &Observed, now: Timestamp, approval: &Approval) -> Plan {
    run_reconcilers(&build_context(cluster, seen, now, approval))
}

/// How many machines a plan would interrupt or remove, if that exceeds the limit of approval and policy (rule
/// 17).
pub fn count_affected_over_limit(
    cluster: &Cluster,
    seen: &Observed,
    now: Timestamp,
    approval: &Approval,
) -> Option<u32> {
    build_context(cluster, seen, now, approval).disruptions.over_limit
}

/// Whether a plan depends on the workloads: a machine's pods are to be interrupted, or a rollout still waits for its workloads.
pub fn needs_workloads(cluster: &Cluster, seen: &Observed, now: Timestamp, approval: &Approval) -> bool {
    let Some(api) = seen.api.as_option() else { return false };
    if !api.watched.is_empty() {
        return true;
    }
    let cx = Machines::from_facts(Facts::new(cluster, seen, now, approval, PlanMode::Now));
    // A system that is only staged for the next boot interrupts no pod now.
    assessment::disruption::has_pods_to_interrupt(&cx)
        || cx.views.values().any(|view| assessment::disk::find_unmounting(view).is_some())
}

/// Builds the context for planning the steps that can start now.
pub(crate) fn build_context<'a>(
    cluster: &'a Cluster,
    seen: &'a Observed,
    now: Timestamp,
    approval: &'a Approval,
) -> PlanContext<'a> {
    PlanContext::new(Facts::new(cluster, seen, now, approval, PlanMode::Now))
}

fn run_reconcilers(cx: &PlanContext<'_>) -> Plan {
    if cx.approval.destroy {
        return destroy::plan(cx);
    }
    // A half-restored cluster looks broken, and a repair could restart or rejoin the wrong etcd member.
    let records =
        cx.seen.machines.values().filter_map(|machine| machine.probe.as_ref()?.procedure.as_deref());
    if let Some(record) = find_unfinished(&cx.cluster.name, records) {
        let waits = vec![Wait::for_unfinished(record)];
        return Plan {
            running: Default::default(),
            cluster: cx.cluster.name.clone(),
            at: cx.now,
            steps: Vec::new(),
            waits,
        };
    }
    let mut out = PlanBuilder::new(cx);
    if cx.seen.history.is_shut_down || cx.approval.task == Some(Task::Shutdown) {
        out.set_reconciler("power", None);
        power::plan_shutdown(cx, &mut out);
    } else {
        let is_needed =
            |reconciler: &&Reconciler| cx.approval.task.is_none_or(|task| reconciler.writes.belongs_to(task));
        for reconciler in RECONCILERS.iter().filter(is_needed) {
            out.set_reconciler(reconciler.name, reconciler.phase);
            (reconciler.plan)(cx, &mut out);
        }
        out.set_reconciler("outcome", None);
        outcome::report_unmet_goals(cx, &mut out);
    }
    let (mut steps, waits) = out.into_parts();
    peers::assign_peers(cx, &mut steps);
    let unmounted =
        cx.views.values().map(|view| (view.name, assessment::disk::list_unmounted_claims(cx, view)));
    let running = Running {
        workloads: cx.api.map(|api| api.workloads.clone()).unwrap_or_default(),
        version: cx.lowest_control_plane_version().cloned(),
        claims: cx
            .api
            .iter()
            .flat_map(|api| &api.objects)
            .map(|(name, set)| (name.clone(), set.claims.clone()))
            .collect(),
        unmounted_claims: unmounted
            .filter(|(_, claims)| !claims.is_empty())
            .map(|(name, claims)| (name.clone(), claims))
            .collect(),
    };
    Plan { cluster: cx.cluster.name.clone(), at: cx.now, steps, waits, running }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_kind_has_one_writer() {
        let writers: BTreeSet<Kind> = RECONCILERS.iter().map(|r| r.writes).collect();
        assert_eq!(writers.len(), RECONCILERS.len());
    }

    #[test]
    fn users_reconcilers_can_follow_each() {
        let known = crate::config::input::check::script::RECONCILERS;
        assert!(RECONCILERS.iter().all(|reconciler| known.contains(&reconciler.name)), "{known:?}");
    }

    #[test]
    fn each_comes_after_the_writers_of_what_it_reads() {
        let mut written = BTreeSet::new();
        for reconciler in RECONCILERS {
            for kind in reconciler.reads {
                assert!(written.contains(kind), "{} reads {kind:?} before it is written", reconciler.name);
            }
            written.insert(reconciler.writes);
        }
    }
}
