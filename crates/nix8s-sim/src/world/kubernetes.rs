//! k3s, k0s and kubeadm on a machine: when their units start, join and retry.

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;

use super::Ms;
use super::SECOND;
use super::World;
use super::due::Due;
use super::host::JoinState;
use super::host::KubeState;
use super::host::Running;
use super::system::BuiltSystem;
use crate::exec::k0s::accepts_token;

/// How long k3s and k0s wait before they retry joining.
const JOIN_RETRY_INTERVAL: i64 = 10 * SECOND;

const DAY: Ms = 24 * 3600 * SECOND;

/// The validity of certificates that distributions generate.
pub const CERTIFICATE_VALIDITY: Ms = 365 * DAY;

impl World {
    /// Starts or restarts the distribution's units, which takes a while.
    pub fn start_kubernetes(&mut self, name: &MachineName) {
        let Some(host) = self.hosts.get(name) else { return };
        let joined = matches!(host.kube.state, Some(JoinState::Joined(_)));
        let takes = if joined {
            self.random_duration("restart", 5, 15)
        } else {
            self.random_duration("join", 20, 40)
        };
        let Some(host) = self.host_mut(name) else { return };
        host.kube.active = false;
        host.kube.has_etcd_crashed = false;
        host.kube.start += 1;
        let start = host.kube.start;
        self.refresh(name);
        self.schedule_event(takes, Due::Kubernetes(name.clone(), start));
    }

    /// Stops the distribution's units until the next start or reboot.
    pub fn stop_kubernetes(&mut self, name: &MachineName) {
        if let Some(host) = self.host_mut(name) {
            host.kube.active = false;
            host.kube.start += 1;
        }
        self.refresh(name);
    }

    /// Stops the distribution, and deletes its files and its etcd data.
    pub fn delete_kubernetes(&mut self, name: &MachineName) {
        if let Some(host) = self.host_mut(name) {
            host.kube = KubeState { start: host.kube.start + 1, ..KubeState::default() };
        }
        self.lose_copies(name);
        self.refresh(name);
    }

    /// The running system of a machine.
    pub fn running_system(&self, name: &MachineName) -> Option<&BuiltSystem> {
        self.systems.get(self.hosts.get(name)?.running()?)
    }

    pub(super) fn try_start_kubernetes(&mut self, name: &MachineName, start: u32) {
        let Some(host) = self.hosts.get(name) else { return };
        if host.kube.start != start || !host.is_up(self.now) || host.os != Running::NixOs {
            return;
        }
        let Some(kind) = self.running_system(name).cloned() else { return };
        if kind.role == Role::None {
            return;
        }
        let started = match kind.distribution {
            Distribution::K3s => self.try_start_k3s(name, kind.role),
            Distribution::Kubeadm => self.try_start_kubelet(name),
            Distribution::K0s => self.try_start_k0s(name, kind.role),
        };
        match started {
            Started::Not => {}
            Started::Later => self.schedule_event(JOIN_RETRY_INTERVAL, Due::Kubernetes(name.clone(), start)),
            Started::Yes => self.finish_kubelet_start(name, &kind, start),
        }
    }

    /// Tries to start k3s. The unit waits for its role file, which says whether to initialise or join.
    fn try_start_k3s(&mut self, name: &MachineName, role: Role) -> Started {
        let Some(host) = self.hosts.get(name) else { return Started::Not };
        let Some(file) = host.kube.role_file.clone() else { return Started::Not };
        let cut = self.now < host.peers_cut || self.now < host.skewed;
        let current = self.common.etcd.as_ref().map(|e| e.id);
        let member = self.common.etcd.as_ref().is_some_and(|e| e.members.contains_key(name));
        let has_other_token =
            self.common.etcd.as_ref().is_some_and(|etcd| etcd.token != self.read_token_file(name));
        match (role, host.kube.datastore, host.kube.state) {
            (Role::None, _, _) => Started::Not,
            // "bootstrap data already found and encrypted with different token"
            (Role::ControlPlane, Some(_), _) if has_other_token => Started::Later,
            (Role::ControlPlane, Some(id), _) if Some(id) == current && member => self.mark_joined(name, id),
            // etcd refuses: this member was removed, or the data belongs to another cluster.
            (Role::ControlPlane, Some(_), _) => Started::Later,
            // "duplicate node name found": the machine has lost its data, and etcd still has a member with its name.
            (Role::ControlPlane, None, _) if member && file.contains("server: https://") => Started::Later,
            (Role::ControlPlane, None, _) if file.contains("cluster-init: true") => {
                let id = self.create_etcd(name);
                self.mark_joined(name, id)
            }
            (Role::Worker, _, Some(JoinState::Joined(id))) if Some(id) == current => Started::Yes,
            (Role::ControlPlane | Role::Worker, _, _) => {
                let Some(id) =
                    current.filter(|_| !cut && self.is_api_up() && file.contains("server: https://"))
                else {
                    if let Some(host) = self.host_mut(name) {
                        host.kube.state = host.kube.state.or(Some(JoinState::Begun));
                    }
                    return Started::Later;
                };
                if role == Role::ControlPlane {
                    self.add_learner(name);
                }
                self.mark_joined(name, id)
            }
        }
    }

    /// Tries to start k0s. The unit waits for its role file. A machine without data initialises a cluster only if the file says
    /// so, and can only join with a token.
    fn try_start_k0s(&mut self, name: &MachineName, role: Role) -> Started {
        let Some(host) = self.hosts.get(name) else { return Started::Not };
        let Some(turn) = host.kube.role_file.as_deref() else { return Started::Not };
        let current = self.common.etcd.as_ref().map(|etcd| etcd.id);
        let member = self.common.etcd.as_ref().is_some_and(|etcd| etcd.members.contains_key(name));
        let has_joined = matches!(host.kube.state, Some(JoinState::Joined(id)) if Some(id) == current);
        let id = match (role, host.kube.datastore) {
            (Role::None, _) => return Started::Not,
            (Role::Worker, _) if has_joined => return Started::Yes,
            (Role::ControlPlane, Some(id)) if Some(id) == current && member => id,
            // etcd refuses: this member was removed, or the data belongs to another cluster.
            (Role::ControlPlane, Some(_)) => return Started::Later,
            (Role::ControlPlane, None) if turn == "begin" => self.create_etcd(name),
            (Role::ControlPlane | Role::Worker, _) => {
                let cut = self.now < host.peers_cut || self.now < host.skewed;
                let is_let_in =
                    !cut && self.is_api_up() && accepts_token(self, host.kube.token.as_ref(), role);
                let Some(id) = current.filter(|_| is_let_in) else {
                    if let Some(host) = self.host_mut(name) {
                        host.kube.state = host.kube.state.or(Some(JoinState::Begun));
                    }
                    return Started::Later;
                };
                if role == Role::ControlPlane {
                    self.add_learner(name);
                }
                id
            }
        };
        if let Some(host) = self.host_mut(name) {
            host.kube.role_file = Some("stay".to_owned());
            host.kube.token = None;
        }
        self.mark_joined(name, id)
    }

    fn mark_joined(&mut self, name: &MachineName, id: u64) -> Started {
        if self.hosts.get(name).is_some_and(|host| host.kube.state != Some(JoinState::Joined(id))) {
            self.hand_out_authority(name);
        }
        if let Some(host) = self.host_mut(name) {
            host.kube.state = Some(JoinState::Joined(id));
        }
        Started::Yes
    }

    /// A kubelet that was set up by kubeadm starts by itself.
    fn try_start_kubelet(&self, name: &MachineName) -> Started {
        let joined = self.hosts.get(name).is_some_and(|m| matches!(m.kube.state, Some(JoinState::Joined(_))));
        if joined { Started::Yes } else { Started::Not }
    }

    fn finish_kubelet_start(&mut self, name: &MachineName, kind: &BuiltSystem, start: u32) {
        if kind.distribution == Distribution::K3s
            && self.hosts.get(name).is_some_and(|host| !host.kube.active)
        {
            self.load_k3s_credentials(name, kind.role);
        }
        let version = kind.system.version.clone();
        let now = self.now;
        let Some(host) = self.host_mut(name) else { return };
        host.kube.active = true;
        host.kube.version.clone_from(&version);
        let is_renewed = match kind.distribution {
            // Renews certificates that expire within 90 days.
            Distribution::K3s => host.kube.certificates_end.is_none_or(|end| end < now + 90 * DAY),
            // Renews all certificates of a control plane.
            Distribution::K0s => kind.role == Role::ControlPlane,
            Distribution::Kubeadm => false,
        };
        if is_renewed {
            host.kube.certificates_end = Some(now + CERTIFICATE_VALIDITY);
        }
        let cut = host.peers_cut;
        self.refresh(name);
        let known = matches!(self.hosts[name].kube.state, Some(JoinState::Joined(id))
            if self.common.etcd.as_ref().is_some_and(|e| e.id == id));
        if !known {
            return;
        }
        if self.is_api_up() && self.now >= cut {
            if let Some(version) = version {
                self.register_node(name, &version, kind.role);
            }
        } else {
            self.schedule_event(JOIN_RETRY_INTERVAL, Due::Kubernetes(name.clone(), start));
        }
    }
}

/// The result of an attempt to start.
enum Started {
    /// There is nothing to start.
    Not,
    /// The start failed, and systemd will retry.
    Later,
    /// The distribution is running.
    Yes,
}
