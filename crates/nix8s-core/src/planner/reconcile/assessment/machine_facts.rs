//! The facts about one machine: its configuration, its history and its observed state.

use std::net::IpAddr;

use crate::model::Action;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Version;
use crate::model::hardware::Disk;
use crate::model::hardware::DiskContent;
use crate::model::hardware::RecordedDisk;
use crate::state::history::MachineHistory;
use crate::state::observed::Cordon;
use crate::state::observed::DiskSurvey;
use crate::state::observed::Known;
use crate::state::observed::LayoutChange;
use crate::state::observed::NodeState;
use crate::state::observed::Os;
use crate::state::observed::Probe;
use crate::state::observed::SshReachability;
use crate::state::observed::System;
use crate::state::request::RequestKind;
use crate::state::roster::Standing;

/// What is known of one machine: its configuration, its observed state and its history.
pub struct MachineFacts<'a> {
    /// The machine's name.
    pub name: &'a MachineName,
    /// The machine's configuration; `None` if the machine is no longer configured.
    pub machine: Option<&'a Machine>,
    /// The machine's entry in the roster.
    pub standing: Standing,
    /// The result of connecting to the machine over SSH.
    pub reach: &'a SshReachability,
    /// The state that the machine reported, if it answered.
    pub probe: Option<&'a Probe>,
    /// The machine's Node object.
    pub node: NodeState<'a>,
    /// The machine's history, read from events.
    pub history: &'a MachineHistory,
    /// The system that the machine should run.
    pub wanted: Option<&'a System>,
    /// How the wanted system is activated.
    pub action: Action,
}

impl<'a> MachineFacts<'a> {
    /// Whether the API server reports that the machine has no Node.
    pub fn is_node_absent(&self) -> bool {
        self.node == NodeState::Absent
    }

    /// Whether nix8s ever installed, adopted or joined the machine, according to its history.
    pub fn was_provisioned(&self) -> bool {
        self.history.provisioned.is_some() || self.history.joined.is_some()
    }

    /// Whether the machine that answers has a different hardware UUID from the machine that was provisioned.
    pub fn is_other_hardware(&self) -> bool {
        let known = self.history.provisioned.as_ref().and_then(|p| p.uuid.as_ref());
        known.is_some_and(|uuid| self.probe.is_some_and(|p| p.hardware.uuid != *uuid))
    }

    /// Whether the identity mark on the disk names this cluster and this machine.
    pub fn has_our_mark(&self, cluster: &Cluster) -> bool {
        let mark = self.probe.and_then(|p| p.mark.as_ref());
        mark.is_some_and(|m| m.cluster == cluster.name.as_str() && m.machine == self.name.as_str())
    }

    /// Whether an installation of this machine was interrupted before the first boot. The installed system has never run, so the
    /// machine is installed again without approval. The disk has the mark of that installation, or no mark yet.
    pub fn is_half_installed(&self, cluster: &Cluster) -> bool {
        let Some(begun) = &self.history.installing else { return false };
        let Some(probe) = self.probe.filter(|p| p.os == Os::Installer) else { return false };
        match &probe.mark {
            Some(mark) => self.has_our_mark(cluster) && !mark.booted && mark.installation == *begun,
            None => true,
        }
    }

    /// Whether the machine runs NixOS and has its own identity mark.
    pub fn is_provisioned(&self, cluster: &Cluster) -> bool {
        self.probe.is_some_and(|p| matches!(p.os, Os::NixOs { .. })) && self.has_our_mark(cluster)
    }

    /// Whether the running system has a kubelet, or any state of a Kubernetes distribution.
    pub fn holds_kubernetes(&self) -> bool {
        self.probe.is_some_and(|probe| probe.kubelet || probe.distribution_state || probe.datastore)
    }

    /// Whether the machine has a datastore. An installer or a rescue system cannot look into the installation on the disks, so a
    /// control plane that has booted one may still have the cluster's data.
    pub fn has_datastore(&self) -> Known<bool> {
        let Some(probe) = self.probe else { return Known::Unknown };
        let is_system_disk =
            |disk: &Disk| disk.content == DiskContent::Managed && !disk.details.has_data_partition;
        let is_hidden = !matches!(probe.os, Os::NixOs { .. })
            && (probe.mark.is_some() || probe.hardware.disks.iter().any(is_system_disk));
        // A computer without state has not seen the machine join.
        let may_have_joined = self.is_configured_as_control_plane()
            && !self.standing.is_gone()
            && self.history.installing.is_none()
            && probe.mark.as_ref().is_none_or(|mark| mark.booted && mark.machine == self.name.as_str());
        if is_hidden && (self.joined_as_control_plane() || may_have_joined) {
            Known::Unknown
        } else {
            Known::Known(probe.datastore)
        }
    }

    /// The running system.
    pub fn running_system(&self) -> Option<&'a System> {
        self.probe?.running.as_ref()
    }

    /// A change of the disk layout, which only an installation could apply. The machine keeps its current system.
    pub fn find_layout_change(&self) -> Option<LayoutChange<'a>> {
        self.probe?.find_layout_change(self.wanted?, &self.machine?.disks)
    }

    /// The disks in the machine's record.
    pub fn recorded_disks(&self) -> &'a [RecordedDisk] {
        self.history.provisioned.as_ref().map_or(&[], |known| &known.disks)
    }

    /// How the disks of the running machine relate to its wanted system.
    pub fn survey_disks(&self) -> DiskSurvey<'a> {
        let known =
            self.probe.zip(self.wanted).zip(self.machine).filter(|_| self.find_layout_change().is_none());
        known
            .map(|((probe, wanted), machine)| probe.survey_disks(wanted, machine, self.recorded_disks()))
            .unwrap_or_default()
    }

    /// The version of the machine's kubelet. The Node may not report an upgrade yet.
    pub fn kubelet_version(&self) -> Option<&'a Version> {
        let runs = self.running_system().and_then(|system| system.version.as_ref());
        match self.node {
            NodeState::Present(node) => runs.max(Some(&node.version)),
            NodeState::Unknown | NodeState::Absent => runs,
        }
    }

    /// Whether the machine is about to roll back an unconfirmed switch.
    pub fn has_unconfirmed_switch(&self) -> bool {
        self.probe.is_some_and(|p| p.pending)
    }

    /// The ID of the current boot, if the user has requested a reboot that has not happened yet.
    pub fn find_boot_to_end(&self) -> Option<&'a str> {
        let (request, boot) =
            (self.history.find_request(RequestKind::Reboot)?, self.probe?.boot_id.as_deref()?);
        request.begun.as_deref().is_none_or(|begun| begun == boot).then_some(boot)
    }

    /// Whether a requested reboot has happened, or may be happening now, and the health checks have not run since.
    pub fn has_unchecked_reboot(&self) -> bool {
        self.history.find_request(RequestKind::Reboot).is_some_and(|request| request.begun.is_some())
            && self.find_boot_to_end().is_none()
    }

    /// Whether the wanted system has failed the health checks on this machine.
    pub fn has_wanted_system_failed(&self) -> bool {
        self.health_check_error().is_some()
    }

    /// The error message, if the wanted system has failed the health checks on this machine.
    pub fn health_check_error(&self) -> Option<&'a str> {
        self.history.bad.get(&self.wanted?.path).map(String::as_str)
    }

    /// Whether the machine is configured as a control plane.
    pub fn is_configured_as_control_plane(&self) -> bool {
        self.machine.is_some_and(|machine| machine.role == Role::ControlPlane)
    }

    /// Whether the machine joined as a control plane, according to its history, and etcd has not been restarted without it.
    pub fn joined_as_control_plane(&self) -> bool {
        !self.history.left_behind
            && self.history.joined.as_ref().is_some_and(|joined| joined.role == Role::ControlPlane)
    }

    /// Whether the machine's Node is a control plane.
    pub fn is_control_plane_node(&self) -> bool {
        self.node.is_seen_as(|node| node.control_plane)
    }

    /// The machine's current role in the cluster, which may differ from the configured role.
    pub fn current_role(&self) -> Option<Role> {
        match self.node {
            NodeState::Present(node) => {
                Some(if node.control_plane { Role::ControlPlane } else { Role::Worker })
            }
            NodeState::Unknown | NodeState::Absent => self.history.joined.as_ref().map(|joined| joined.role),
        }
    }

    /// Whether the machine is a member whose current role differs from its configured role.
    pub fn changes_role(&self) -> bool {
        match (self.machine, self.node) {
            (Some(machine), NodeState::Present(node)) => match machine.role {
                Role::ControlPlane => !node.control_plane,
                Role::Worker => node.control_plane,
                Role::None => true,
            },
            (None, _) | (_, NodeState::Unknown | NodeState::Absent) => false,
        }
    }

    /// The Node's current address and the configured address, if they differ.
    pub fn find_address_change(&self) -> Option<(IpAddr, IpAddr)> {
        let NodeState::Present(node) = self.node else { return None };
        let (is, wanted) = (node.ip?, self.machine?.ip?);
        (node.ready && is != wanted).then_some((is, wanted))
    }

    /// The present and the configured address of a control plane, if they differ. Its etcd has the address even if the API is gone.
    pub fn find_member_address_change(&self) -> Option<(IpAddr, IpAddr)> {
        match self.node {
            NodeState::Unknown => {
                let (is, wanted) =
                    (self.probe.filter(|probe| probe.datastore)?.etcd_address?, self.machine?.ip?);
                (is != wanted && self.joined_as_control_plane()).then_some((is, wanted))
            }
            NodeState::Present(_) | NodeState::Absent => {
                self.find_address_change().filter(|_| self.is_control_plane_node())
            }
        }
    }

    /// Whether nix8s cordoned the machine's Node.
    pub fn is_our_cordon(&self) -> bool {
        self.node.is_seen_as(|n| n.cordon == Cordon::Managed)
    }

    /// Whether the user has declared the machine lost, so that nothing is asked of it or changed on it.
    pub fn is_lost(&self) -> bool {
        match self.standing {
            Standing::Lost => true,
            Standing::Member
            | Standing::Joining
            | Standing::Returning
            | Standing::Leaving
            | Standing::LeftBehind
            | Standing::Removed
            | Standing::MissingFromCheckout => false,
        }
    }

    /// Whether the user paused the machine.
    pub fn is_paused(&self) -> bool {
        self.node.is_seen_as(|node| node.is_paused() || self.history.may_have_lost_pause())
    }

    /// Whether the machine cannot run pods now, because its Node is not Ready or is cordoned, or its kubelet has stopped.
    pub fn is_down(&self) -> bool {
        self.node.is_seen_as(|n| !n.ready || n.cordon != Cordon::None) || self.is_ready_without_kubelet()
    }

    /// Whether the Node's status is stale. Kubernetes takes most of a minute to notice that a kubelet has stopped.
    pub fn is_ready_without_kubelet(&self) -> bool {
        self.node.is_seen_as(|node| node.ready) && self.probe.is_some_and(|probe| !probe.kubelet)
    }

    /// The machine's operating system, for display.
    pub fn describe_os(&self) -> String {
        match self.probe.map(|p| &p.os) {
            Some(Os::Foreign(name)) => name.clone(),
            Some(Os::Installer) => "an installer".to_owned(),
            Some(Os::NixOs { release }) => format!("NixOS {release}"),
            None => "an unknown system".to_owned(),
        }
    }
}
