//! The parts of the history that all computers share. Each part is one fact, which is replaced as a whole.
//!
//! Failures, retries and the times at which machines stopped answering stay local, because one computer's network may cause them.
//! An unused approval to erase a machine also stays local, because a file on a machine must not be able to order an erasure.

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
use super::RebootRequest;
use super::ScriptHistory;
use super::SetFailed;
use crate::model::Action;
use crate::model::Cluster;
use crate::model::MachineName;
use crate::model::Repeat;
use crate::model::Scope;
use crate::model::ScriptTrigger;
use crate::model::StorePath;
use crate::model::Transition;
use crate::state::hold::Hold;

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

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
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
    /// Whether a machine is to be removed, or has been removed.
    Removal of MachineHistory { delete: bool, lost: bool, replace: bool, removed: bool, left_behind: bool }
    /// The systems that have passed or failed their health checks on a machine.
    TestedSystems of MachineHistory {
        bad: BTreeMap<StorePath, String>,
        good: Option<StorePath>,
        held: Option<PendingActivation>,
        updating: Option<StorePath>,
        untried: bool,
    }
    /// The rebuilds, reboots and certificate renewals that the user has requested.
    Requests of MachineHistory {
        rebuild: bool,
        rebuild_by: Option<Action>,
        renew: bool,
        renewed: Option<Timestamp>,
        reboot: Option<RebootRequest>,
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
    /// The open requests for a machine.
    Requests(MachineName, Requests),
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
            Self::Requests(machine, _) => format!("{machine}/requests"),
            Self::Triggers(machine, _) => format!("{machine}/triggers"),
            Self::Contact(machine, _) => format!("{machine}/contact"),
            Self::StateVersion(machine, _) => format!("{machine}/state-version"),
        }
    }

    /// Returns the empty fact with the same key.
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
            Self::Requests(machine, _) => Self::Requests(machine.clone(), Requests::default()),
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
        facts
    }

    /// Replaces parts of the history by the facts that other computers have recorded.
    pub(super) fn import_facts(&mut self, facts: &[serde_json::Value], run: &str) {
        let facts: Vec<Fact> = facts.iter().filter_map(|fact| Fact::deserialize(fact).ok()).collect();
        let mut changed = Vec::new();
        for fact in &facts {
            match fact {
                Fact::Existence(existence) => {
                    // The approvals were given for a cluster that has been destroyed since.
                    if self.initialized.is_some() && self.initialized != existence.initialized {
                        for (name, machine) in &mut self.machines {
                            if machine.reinstall.take().is_some() {
                                self.done_before.insert(name.clone(), run.to_owned());
                                self.installed.insert(name.clone());
                            }
                        }
                    }
                    existence.copy_into(self);
                }
                Fact::ClusterTriggers(triggers) => triggers.copy_into(self),
                Fact::Objects(objects) => objects.copy_into(self),
                Fact::Shutdown(shutdown) => shutdown.copy_into(self),
                Fact::Hold(hold) => hold.copy_into(self),
                Fact::Script(machine, name, script) => {
                    self.script_mut(name, machine.as_ref()).clone_from(script);
                }
                Fact::Installation(name, installation) => {
                    if let Some(provisioned) = &installation.provisioned {
                        self.record_reinstallation(name, &provisioned.installation, run);
                    }
                    installation.copy_into(self.machine_mut(name));
                    changed.push(name);
                }
                Fact::Removal(name, removal) => {
                    let machine = self.machine_mut(name);
                    removal.copy_into(machine);
                    machine.reinstall.take_if(|_| removal.removed);
                    changed.push(name);
                }
                Fact::Systems(name, systems) => {
                    systems.copy_into(self.machine_mut(name));
                    changed.push(name);
                }
                Fact::Requests(name, requests) => requests.copy_into(self.machine_mut(name)),
                Fact::Triggers(name, triggers) => triggers.copy_into(self.machine_mut(name)),
                Fact::Contact(..) | Fact::StateVersion(..) => {}
            }
        }
        for name in changed {
            let machine = self.machine_mut(name);
            // Another computer has worked on the machine since these steps failed.
            machine.failures.clear();
            if machine.created.is_none() && list_machine_facts(name, machine).iter().all(Fact::is_empty) {
                self.machines.remove(name);
            }
        }
    }
}

fn list_machine_facts(name: &MachineName, machine: &MachineHistory) -> [Fact; 5] {
    [
        Fact::Installation(name.clone(), Installation::copy_from(machine)),
        Fact::Removal(name.clone(), Removal::copy_from(machine)),
        Fact::Systems(name.clone(), TestedSystems::copy_from(machine)),
        Fact::Requests(name.clone(), Requests::copy_from(machine)),
        Fact::Triggers(name.clone(), MachineTriggers::copy_from(machine)),
    ]
}
