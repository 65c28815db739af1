//! kubeadm on a machine, and etcdctl.

use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::StorePath;
use nix8s_core::model::Version;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::fail_with;
use super::reject_unknown_command;
use super::succeed_with;
use crate::world::SECOND;
use crate::world::World;
use crate::world::host::JoinState;
use crate::world::kubernetes::CERTIFICATE_VALIDITY;

impl SimExec {
    /// Runs the kubeadm of the system `of`, or else of the running system.
    pub(super) async fn run_kubeadm(
        &self,
        to: &Connection,
        of: Option<&StorePath>,
        arguments: &[String],
        command: &Command,
    ) -> Result<Output, ExecError> {
        match (of.map(StorePath::as_str), Vec::from_iter(arguments.iter().map(String::as_str)).as_slice()) {
            (None, ["init", "--config", "/etc/kubernetes/kubeadm.yaml", "--skip-token-print"]) => {
                self.init(to).await
            }
            (Some(system), ["upgrade", "apply", "--yes", version]) => {
                self.run_effect(to, (60, 180), |w, m| apply_upgrade(w, m, system, version)).await
            }
            (Some(system), ["upgrade", "node"]) => {
                self.run_effect(to, (20, 60), |w, m| upgrade_node(w, m, system)).await
            }
            _ => Ok(reject_unknown_command(command)),
        }
    }

    async fn init(&self, to: &Connection) -> Result<Output, ExecError> {
        let begun = self.run_effect(to, (2, 5), run_preflight).await?;
        if begun.status != 0 {
            return Ok(begun);
        }
        self.run_effect(to, (40, 90), |w, m| {
            let id = w.create_etcd(m);
            finish_join(w, m, id);
            succeed_with("Your Kubernetes control-plane has initialized successfully!\n")
        })
        .await
    }

    pub(super) async fn join(&self, to: &Connection, stdin: &str) -> Result<Output, ExecError> {
        let arguments: Vec<&str> = stdin.lines().collect();
        let valid = self.shared.with_world(|w| ensure_may_join(w, &to.name, &arguments));
        if let Err(why) = valid {
            self.shared.sleep_ms(5 * SECOND).await;
            return Ok(fail_with(1, why));
        }
        let begun = self.run_effect(to, (2, 5), run_preflight).await?;
        if begun.status != 0 {
            return Ok(begun);
        }
        let control_plane = arguments.contains(&"--control-plane");
        self.run_effect(to, (20, 40), |w, m| {
            let Some(id) = w.common.etcd.as_ref().map(|e| e.id).filter(|_| w.is_api_up()) else {
                return fail_with(1, "error execution phase kubelet-start: the API server does not answer");
            };
            if control_plane {
                w.add_member(m);
            }
            finish_join(w, m, id);
            succeed_with("This node has joined the cluster\n")
        })
        .await
    }
}

/// Runs the preflight checks, after which kubeadm writes its first files.
fn run_preflight(world: &mut World, name: &MachineName) -> Output {
    let fits = world
        .running_system(name)
        .is_some_and(|k| k.distribution == Distribution::Kubeadm && k.role != Role::None);
    if !fits {
        return fail_with(127, "kubeadm: command not found");
    }
    let Some(host) = world.host_mut(name) else { return fail_with(1, "error: no such machine") };
    if host.kube.state.is_some() || host.kube.datastore.is_some() {
        return fail_with(
            1,
            "error execution phase preflight: [ERROR FileAvailable--etc-kubernetes-kubelet.conf]: \
             /etc/kubernetes/kubelet.conf already exists",
        );
    }
    host.kube.state = Some(JoinState::Begun);
    succeed_with("")
}

fn finish_join(world: &mut World, name: &MachineName, id: u64) {
    let Some(kind) = world.running_system(name).cloned() else { return };
    let version = kind.system.version.clone();
    world.hand_out_authority(name);
    let end = (kind.role == Role::ControlPlane).then_some(world.now + CERTIFICATE_VALIDITY);
    if let Some(host) = world.host_mut(name) {
        host.kube.certificates_end = end;
        host.kube.state = Some(JoinState::Joined(id));
        host.kube.active = true;
        host.kube.version.clone_from(&version);
        host.kube.components.clone_from(&version);
    }
    world.refresh(name);
    if let Some(version) = version {
        world.register_node(name, &version, kind.role);
    }
}

/// Fails unless this control plane is a working etcd voter and the API is up.
pub(super) fn ensure_working_control_plane(world: &World, name: &MachineName) -> Result<(), Output> {
    let votes = world.hosts.get(name).is_some_and(|m| world.is_healthy_voter(m));
    if votes && world.is_api_up() {
        Ok(())
    } else {
        Err(fail_with(1, "error: failed to connect to the API server on localhost:6443"))
    }
}

pub(super) fn upload_certificates(world: &mut World, name: &MachineName) -> Output {
    if let Err(no) = ensure_working_control_plane(world, name) {
        return no;
    }
    let mut random = world.random("certificate key");
    let key: String = (0..4).map(|_| format!("{:016x}", random.next_bits())).collect();
    let until = world.now + 2 * 3600 * SECOND;
    world.common_mut().tokens.insert(key.clone(), until);
    succeed_with(format!("[upload-certs] Using certificate key:\n{key}\n"))
}

pub(super) fn create_token(world: &mut World, name: &MachineName) -> Output {
    if let Err(no) = ensure_working_control_plane(world, name) {
        return no;
    }
    let bits = world.random("token").next_bits();
    let token = format!("{:06x}.{bits:016x}", bits >> 40);
    let now = world.now;
    let tokens = &mut world.common_mut().tokens;
    tokens.retain(|_, until| *until > now);
    tokens.insert(token.clone(), now + 600 * SECOND);
    let address = world.hosts.get(name).map_or_else(String::new, |m| m.address.clone());
    succeed_with(format!(
        "kubeadm join {address}:6443 --token {token} --discovery-token-ca-cert-hash sha256:{bits:064x} \n"
    ))
}

/// Fails unless the join token is valid and the API server answers.
fn ensure_may_join(world: &World, name: &MachineName, arguments: &[&str]) -> Result<(), String> {
    let after =
        |flag: &str| arguments.iter().position(|a| *a == flag).and_then(|at| arguments.get(at + 1)).copied();
    let good = |text: Option<&str>| {
        text.and_then(|t| world.common.tokens.get(t)).is_some_and(|until| *until > world.now)
    };
    let Some(host) = world.hosts.get(name) else { return Err("no such machine".to_owned()) };
    if world.now < host.skewed {
        return Err(
            "error execution phase preflight: x509: certificate has expired or is not yet valid".to_owned()
        );
    }
    if world.now < host.peers_cut || !world.is_api_up() {
        return Err(
            "error execution phase preflight: couldn't validate the identity of the API Server".to_owned()
        );
    }
    if !good(after("--token")) {
        return Err(
            "error execution phase preflight: could not find a JWS signature for the token".to_owned()
        );
    }
    if arguments.contains(&"--control-plane") && !good(after("--certificate-key")) {
        return Err(
            "error execution phase control-plane-prepare: Secret \"kubeadm-certs\" was not found".to_owned()
        );
    }
    Ok(())
}

/// Whether a system on the machine contains a kubeadm of this version.
fn has_kubeadm_version(world: &World, name: &MachineName, system: &str, version: &Version) -> bool {
    let Some(host) = world.hosts.get(name) else { return false };
    let there = host.store.keys().find(|path| path.as_str() == system);
    let system = there.and_then(|path| world.systems.get(path));
    system.is_some_and(|kind| kind.system.version.as_ref() == Some(version))
}

fn apply_upgrade(world: &mut World, name: &MachineName, system: &str, version: &str) -> Output {
    if let Err(no) = ensure_working_control_plane(world, name) {
        return no;
    }
    let Ok(version) = version.parse::<Version>() else {
        return fail_with(1, format!("error: {version:?} is not a version"));
    };
    if version.patch.is_none() || !has_kubeadm_version(world, name, system, &version) {
        return fail_with(1, format!("error: {system} has no kubeadm {version}"));
    }
    let Some(current) = world.common.etcd.as_ref().and_then(|e| e.version.clone()) else {
        return fail_with(1, "error: this cluster was not made by kubeadm");
    };
    if version.minor > current.minor + 1 || version.minor < current.minor {
        world.record_violation("r8", name, format!("kubeadm upgrade apply from {current} to {version}"));
        return fail_with(
            1,
            format!("error: FATAL: this version of kubeadm cannot upgrade {current} to {version}"),
        );
    }
    world.check_control_plane_down(name, "an upgrade");
    if let Some(etcd) = &mut world.common_mut().etcd {
        etcd.version = Some(version.clone());
    }
    upgrade_components(world, name, version)
}

fn upgrade_node(world: &mut World, name: &MachineName, system: &str) -> Output {
    let Some(version) = world.common.etcd.as_ref().and_then(|e| e.version.clone()) else {
        return fail_with(1, "error: this cluster was not made by kubeadm");
    };
    if !world.is_api_up() {
        return fail_with(
            1,
            "error: couldn't get the cluster's configuration: the API server does not answer",
        );
    }
    if !has_kubeadm_version(world, name, system, &version) {
        return fail_with(1, format!("error: {system} has no kubeadm {version}"));
    }
    world.check_control_plane_down(name, "an upgrade");
    upgrade_components(world, name, version)
}

fn upgrade_components(world: &mut World, name: &MachineName, version: Version) -> Output {
    let end = world.now + CERTIFICATE_VALIDITY;
    if let Some(host) = world.host_mut(name) {
        host.kube.components = Some(version);
        // This also renews the certificates of a control plane.
        host.kube.certificates_end = host.kube.certificates_end.map(|_| end);
    }
    world.check.taken.remove(name);
    succeed_with("[upgrade] The configuration for this node was successfully upgraded!\n")
}

/// Renews the certificates, and restarts the static pods.
pub(super) fn renew_certificates(world: &mut World, name: &MachineName) -> Output {
    let end = world.now + CERTIFICATE_VALIDITY;
    if world.hosts.get(name).is_none_or(|host| host.kube.datastore.is_none()) {
        return fail_with(
            1,
            "cp: cannot stat '/etc/kubernetes/pki/apiserver.crt': No such file or directory",
        );
    }
    if !world.check.etcd_silent.contains(name) {
        world.check_control_plane_down(name, "new certificates");
    }
    if let Some(host) = world.host_mut(name) {
        host.kube.certificates_end = Some(end);
        if let Some(staged) = host.kube.staged.take() {
            world.set_authority(name, staged);
        }
    }
    world.start_kubernetes(name);
    succeed_with(
        "Done renewing certificates. You must restart the kube-apiserver, kube-controller-manager, kube-scheduler and etcd, so that they can use the new certificates.\n",
    )
}

pub(super) fn remove_member(world: &mut World, via: &MachineName, id: &str) -> Output {
    if let Err(no) = ensure_working_control_plane(world, via) {
        return no;
    }
    let member = world
        .common
        .etcd
        .iter()
        .flat_map(|e| &e.members)
        .find(|(_, m)| m.as_str() == id)
        .map(|(n, _)| n.clone());
    let Some(member) = member else {
        return fail_with(1, "Error: etcdserver: member not found");
    };
    world.check_member_removal(&member);
    world.remove_member(&member);
    succeed_with(format!("Member {id} removed from cluster\n"))
}
