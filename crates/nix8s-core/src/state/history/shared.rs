//! The parts of the history that all computers share. Each part is one fact, which is replaced as a whole.
//!
//! Failures, retries and the times at which machines stopped answering stay local, because one computer's network may cause them.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use serde::Deserialize;
use serde::Serialize;

use super::Contact;
use super::History;
use super::Joined;
use super::MachineHistory;
use super::Occurrences;
use super::PendingActivation;
use super::Provisioned;
use super::ScriptHistory;
use super::SetFailed;
use super::flags::Removal;
use super::flags::Upkeep;
use super::flags::export_flags;
use super::flags::is_default;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Repeat;
use crate::model::Scope;
use crate::model::ScriptTrigger;
use crate::model::StorePath;
use crate::model::Transition;
use crate::state::event::Event;
use crate::state::hold::Hold;
use crate::state::request::Request;
use crate::state::request::RequestState;
use crate::state::request::VoidReason;

/// Defines structs that copy some fields out of a history and back.
macro_rules! field_groups {
    ($($(#[$doc:meta])* $name:ident of $owner:ty { $($field:ident: $type:ty),* $(,)? })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct $name {
            $(#[serde(skip_serializing_if = "is_default")] $field: $type,)*
        }

        impl $name {
            fn copy_from(owner: &$owner) -> Self {
                Self { $($field: owner.$field.clone(),)* }
            }

            fn copy_into(&self, owner: &mut $owner) {
                $(owner.$field.clone_from(&self.$field);)*
            }
        }
    )*};
}

field_groups! {
    /// Whether the cluster exists.
    Existence of History {
        first_server: Option<MachineName>,
        initialized: Option<Timestamp>,
        has_had_data: bool,
    }
    /// The events that trigger the cluster's hooks.
    ClusterTriggers of History {
        hooks: BTreeMap<String, Timestamp>,
        transitions: BTreeMap<Transition, Timestamp>,
        errors: Option<Occurrences>,
    }
    /// The charts and manifests that were applied, and those that failed.
    AppliedObjects of History { objects: BTreeMap<String, Option<SetFailed>> }
    /// A machine's installation and membership.
    Installation of MachineHistory {
        provisioned: Option<Provisioned>,
        installs: u32,
        installing: Option<String>,
        before: Option<String>,
        joined: Option<Joined>,
        joining: bool,
    }
    /// The systems that have passed or failed their health checks on a machine.
    TestedSystems of MachineHistory {
        bad: BTreeMap<StorePath, String>,
        good: Option<StorePath>,
        held: Option<PendingActivation>,
        updating: Option<StorePath>,
        untried: bool,
    }
    /// The earlier systems that the cluster is held at.
    HeldSystems of History { hold: Option<Arc<Hold>> }
    /// Whether the user has shut the cluster down.
    Shutdown of History { is_shut_down: bool, started_at: Option<Timestamp> }
    /// The events that trigger a machine's hooks.
    MachineTriggers of MachineHistory {
        transitions: BTreeMap<Transition, Occurrences>,
        drains: u32,
        errors: Option<Occurrences>,
    }
}

/// One shared fact about the cluster or a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fact {
    /// Whether the cluster exists.
    Existence(Existence),
    /// The triggers of the cluster's hooks.
    ClusterTriggers(ClusterTriggers),
    /// The applied charts and manifests.
    Objects(AppliedObjects),
    /// Whether the cluster is shut down.
    Shutdown(Shutdown),
    /// The earlier systems that the cluster is held at.
    Hold(HeldSystems),
    /// The last run of the script with this name.
    Script(Option<MachineName>, String, ScriptHistory),
    /// A machine's installation and membership.
    Installation(MachineName, Installation),
    /// A machine's removal.
    Removal(MachineName, Removal),
    /// A machine's proven and failed systems.
    Systems(MachineName, TestedSystems),
    /// A machine's last certificate renewal.
    #[serde(rename = "requests")]
    Upkeep(MachineName, Upkeep),
    /// A request, open or closed.
    Request(Request),
    /// The triggers of a machine's hooks.
    Triggers(MachineName, MachineTriggers),
    /// How to reach a machine after it has left the configuration. This fact is not part of the history.
    Contact(MachineName, Option<Contact>),
    /// The NixOS release that a machine was installed with. This fact is not part of the history.
    StateVersion(MachineName, Option<String>),
}

impl Fact {
    /// The key of this fact. A later fact with the same key replaces this fact.
    pub fn format_key(&self) -> String {
        match self {
            Self::Existence(_) => "existence".to_owned(),
            Self::ClusterTriggers(_) => "triggers".to_owned(),
            Self::Objects(_) => "objects".to_owned(),
            Self::Shutdown(_) => "shutdown".to_owned(),
            Self::Hold(_) => "hold".to_owned(),
            Self::Script(None, script, _) => format!("script:{script}"),
            Self::Script(Some(machine), script, _) => format!("{machine}/script:{script}"),
            Self::Installation(machine, _) => format!("{machine}/installation"),
            Self::Removal(machine, _) => format!("{machine}/removal"),
            Self::Systems(machine, _) => format!("{machine}/systems"),
            Self::Upkeep(machine, _) => format!("{machine}/requests"),
            Self::Request(request) => format!("{}/request:{}", request.subject.machine, request.id),
            Self::Triggers(machine, _) => format!("{machine}/triggers"),
            Self::Contact(machine, _) => format!("{machine}/contact"),
            Self::StateVersion(machine, _) => format!("{machine}/state-version"),
        }
    }

    /// Returns the empty fact with the same key. A request is never empty, but ends with its cluster.
    pub fn to_empty(&self) -> Self {
        match self {
            Self::Existence(_) => Self::Existence(Existence::default()),
            Self::ClusterTriggers(_) => Self::ClusterTriggers(ClusterTriggers::default()),
            Self::Objects(_) => Self::Objects(AppliedObjects::default()),
            Self::Shutdown(_) => Self::Shutdown(Shutdown::default()),
            Self::Hold(_) => Self::Hold(HeldSystems::default()),
            Self::Script(machine, script, _) => {
                Self::Script(machine.clone(), script.clone(), ScriptHistory::default())
            }
            Self::Installation(machine, _) => Self::Installation(machine.clone(), Installation::default()),
            Self::Removal(machine, _) => Self::Removal(machine.clone(), Removal::default()),
            Self::Systems(machine, _) => Self::Systems(machine.clone(), TestedSystems::default()),
            Self::Upkeep(machine, _) => Self::Upkeep(machine.clone(), Upkeep::default()),
            Self::Request(request) if request.is_open() => Self::Request(Request {
                state: RequestState::Void(VoidReason::OtherCluster),
                ..request.clone()
            }),
            Self::Request(_) => self.clone(),
            Self::Triggers(machine, _) => Self::Triggers(machine.clone(), MachineTriggers::default()),
            Self::Contact(machine, _) => Self::Contact(machine.clone(), None),
            Self::StateVersion(machine, _) => Self::StateVersion(machine.clone(), None),
        }
    }

    fn is_empty(&self) -> bool {
        *self == self.to_empty()
    }
}

impl History {
    /// The shared facts of this history, without the empty facts.
    pub fn list_shared_facts(&self, cluster: &Cluster) -> Vec<Fact> {
        // These scripts run once for each run, and every computer counts its own runs.
        let is_local = |name: &str| {
            let mut scripts = cluster.bootstrap.scripts.iter().filter(|script| script.name == name);
            scripts.any(|script| {
                (script.repeat == Repeat::EachApply && matches!(script.when, ScriptTrigger::Phase { .. }))
                    || (script.scope == Scope::Cluster && matches!(script.when, ScriptTrigger::Before(_)))
            })
        };
        let mut facts = vec![
            Fact::Existence(Existence::copy_from(self)),
            Fact::ClusterTriggers(ClusterTriggers::copy_from(self)),
            Fact::Objects(AppliedObjects::copy_from(self)),
            Fact::Shutdown(Shutdown::copy_from(self)),
            Fact::Hold(HeldSystems::copy_from(self)),
        ];
        facts.extend(self.machines.iter().flat_map(|(name, machine)| list_machine_facts(name, machine)));
        let scripts = self
            .machines
            .iter()
            .map(|(name, machine)| (Some(name), &machine.scripts))
            .chain([(None, &self.scripts)]);
        for (machine, scripts) in scripts {
            let shared = scripts.iter().filter(|(name, _)| !is_local(name));
            facts.extend(
                shared.map(|(name, script)| Fact::Script(machine.cloned(), name.clone(), script.clone())),
            );
        }
        facts.retain(|fact| !fact.is_empty());
        let closed = self.closed_requests.values().flatten().filter(|request| {
            request.subject.cluster.is_none() || request.subject.cluster == self.initialized
        });
        let requests = self.list_open_requests().filter(|request| !request.is_shared_as_flag()).chain(closed);
        facts.extend(requests.map(|request| Fact::Request(Request { is_local: false, ..request.clone() })));
        facts
    }

    /// Replaces parts of the history by the facts that other computers have recorded.
    pub(super) fn import_facts(&mut self, facts: &[serde_json::Value], event: &Event) {
        let mut facts: Vec<Fact> = facts.iter().filter_map(|fact| Fact::deserialize(fact).ok()).collect();
        // A flag has no subject, and gets it from the other facts.
        facts.sort_by_key(|fact| matches!(fact, Fact::Removal(..) | Fact::Upkeep(..)));
        let mut changed = Vec::new();
        for fact in &facts {
            match fact {
                Fact::Existence(existence) => existence.copy_into(self),
                Fact::ClusterTriggers(triggers) => triggers.copy_into(self),
                Fact::Objects(objects) => objects.copy_into(self),
                Fact::Shutdown(shutdown) => shutdown.copy_into(self),
                Fact::Hold(hold) => hold.copy_into(self),
                Fact::Script(machine, name, script) => {
                    self.script_mut(name, machine.as_ref()).clone_from(script);
                }
                Fact::Installation(name, installation) => {
                    installation.copy_into(self.machine_mut(name));
                    changed.push(name);
                }
                Fact::Removal(name, removal) => {
                    self.import_removal(name, removal, event);
                    changed.push(name);
                }
                Fact::Systems(name, systems) => {
                    systems.copy_into(self.machine_mut(name));
                    changed.push(name);
                }
                Fact::Upkeep(name, upkeep) => self.import_upkeep(name, upkeep, event),
                Fact::Request(request) => {
                    self.import_request(request);
                    changed.push(&request.subject.machine);
                }
                Fact::Triggers(name, triggers) => triggers.copy_into(self.machine_mut(name)),
                Fact::Contact(..) | Fact::StateVersion(..) => {}
            }
        }
        for name in Vec::from_iter(self.machines.keys().chain(self.closed_requests.keys()).cloned()) {
            self.review_requests(&name);
        }
        for name in changed {
            let machine = self.machine_mut(name);
            // Another computer has worked on the machine since these steps failed.
            machine.failures.clear();
            if machine.created.is_none()
                && machine.requests.is_empty()
                && list_machine_facts(name, machine).iter().all(Fact::is_empty)
            {
                self.machines.remove(name);
            }
        }
    }
}

fn list_machine_facts(name: &MachineName, machine: &MachineHistory) -> [Fact; 5] {
    let (removal, upkeep) = export_flags(machine);
    [
        Fact::Installation(name.clone(), Installation::copy_from(machine)),
        Fact::Removal(name.clone(), removal),
        Fact::Systems(name.clone(), TestedSystems::copy_from(machine)),
        Fact::Upkeep(name.clone(), upkeep),
        Fact::Triggers(name.clone(), MachineTriggers::copy_from(machine)),
    ]
}
