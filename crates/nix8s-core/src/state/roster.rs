//! Who belongs to a cluster. The planner, the procedures and the commands all take the answer from here.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Transition;
use crate::state::history::History;
use crate::state::history::MachineHistory;
use crate::state::observed::Known;
use crate::state::observed::NodeState;
use crate::state::observed::ObservedApi;

/// A machine's relation to its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// The machine has joined, and stays. A machine with `role: none` is a member once it is installed.
    Member,
    /// The machine is configured, and has never been a member.
    Joining,
    /// The machine has left, and is expected back: it is being replaced, reinstalled or joined again.
    Returning,
    /// The user has asked for an orderly removal.
    Leaving,
    /// The user has declared the machine lost with `node delete --lost` or `node replace`, and the cluster may still list it.
    Lost,
    /// A restore or a recovery went on without this control plane (`--lost`). Its disk may have the data of the former etcd.
    LeftBehind,
    /// The machine has been removed, and stays out until `node undelete`.
    Removed,
    /// The machine was installed for the cluster, but this checkout lacks it. Either the user wants it removed, or the checkout is outdated.
    MissingFromCheckout,
}

impl Standing {
    /// Whether the cluster does without the machine, so that nix8s neither switches it on nor waits for it.
    pub fn is_gone(self) -> bool {
        match self {
            Self::Lost | Self::LeftBehind | Self::Removed => true,
            Self::Member | Self::Joining | Self::Returning | Self::Leaving | Self::MissingFromCheckout => {
                false
            }
        }
    }
}

/// The standing of every machine that is configured, or that the cluster still has to deal with.
#[derive(Debug, Clone)]
pub struct Roster<'a>(BTreeMap<&'a MachineName, Standing>);

impl<'a> Roster<'a> {
    /// Computes the roster. `history` includes the shared record, and decides alone if the API server did not answer.
    pub fn new(cluster: &'a Cluster, history: &'a History, api: &Known<ObservedApi>) -> Self {
        let remembered = history.machines.iter().filter(|(name, known)| {
            !cluster.machines.contains_key(*name)
                && (known.joined.is_some() || known.provisioned.is_some() || known.is_leaving())
        });
        let unknown = MachineHistory::default();
        let entries = cluster.machines.keys().chain(remembered.map(|(name, _)| name)).map(|name| {
            let (machine, known) =
                (cluster.machines.get(name), history.machines.get(name).unwrap_or(&unknown));
            (name, decide_standing(machine.map(|it| &**it), known, NodeState::look_up(api, name)))
        });
        Self(entries.collect())
    }

    /// Computes the roster for a command that has not asked the API server.
    pub fn from_history(cluster: &'a Cluster, history: &'a History) -> Self {
        Self::new(cluster, history, &Known::Unknown)
    }

    /// All machines with their standings, by name.
    pub fn list_standings(&self) -> impl Iterator<Item = (&'a MachineName, Standing)> {
        self.0.iter().map(|(name, standing)| (*name, *standing))
    }

    /// The standing of a machine; `None` if the cluster has no such machine.
    pub fn find_standing(&self, name: &MachineName) -> Option<Standing> {
        self.0.get(name).copied()
    }

    /// Whether the cluster does without this machine.
    pub fn is_gone(&self, name: &MachineName) -> bool {
        self.find_standing(name).is_some_and(Standing::is_gone)
    }
}

/// Lists the control planes that nix8s manages, without those that the cluster does without.
pub fn list_current_control_planes<'c>(cluster: &'c Cluster, history: &History) -> Vec<&'c Arc<Machine>> {
    let roster = Roster::from_history(cluster, history);
    cluster.control_planes().filter(|machine| !machine.skip && !roster.is_gone(&machine.name)).collect()
}

fn decide_standing(machine: Option<&Machine>, known: &MachineHistory, node: NodeState<'_>) -> Standing {
    let has_node = match node {
        NodeState::Present(_) => true,
        NodeState::Absent => false,
        NodeState::Unknown => known.joined.is_some() && !known.removed,
    };
    // The history of a replaced machine begins with the removal of its predecessor.
    let was_member = known.joined.is_some()
        || [Transition::Join, Transition::Delete].into_iter().any(|it| known.count_transitions(it) > 0);
    match machine {
        _ if known.is_declared_lost() => Standing::Lost,
        _ if known.must_stay_off() => Standing::LeftBehind,
        _ if known.is_leaving() => Standing::Leaving,
        // A restore brings back the Node of a machine that was removed after the backup.
        _ if known.removed && has_node => Standing::Leaving,
        _ if known.removed => Standing::Removed,
        None => Standing::MissingFromCheckout,
        Some(_) if has_node => Standing::Member,
        Some(machine) if machine.role == Role::None && known.provisioned.is_some() => Standing::Member,
        Some(machine) if machine.role != Role::None && was_member => Standing::Returning,
        Some(_) => Standing::Joining,
    }
}
