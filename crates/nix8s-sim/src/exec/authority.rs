//! The commands that read and replace the certificate authorities (CAs) of k3s, kubeadm and k0s.

use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::authority::PRINT_IF_PRESENT;
use nix8s_core::tool::k0s;
use nix8s_core::tool::kubeadm;
use nix8s_engine::port::ExecError;
use serde::Deserialize;
use serde::Serialize;

use super::Connection;
use super::SimExec;
use super::fail_with;
use super::k0s::accepts_token;
use super::kubeadm::ensure_working_control_plane;
use super::stdin;
use super::succeed_with;
use super::words;
use crate::world::World;
use crate::world::authority::Authority;

/// The file with the staged CAs. It holds the simulated `Authority` in place of the private key.
#[derive(Serialize, Deserialize)]
struct Staged {
    #[serde(rename = "ca.crt")]
    certificates: String,
    #[serde(rename = "ca.key")]
    authority: Authority,
}

pub(super) fn parse_staged(text: &str) -> Option<Authority> {
    serde_json::from_str::<Staged>(text).ok().map(|staged| staged.authority)
}

pub(super) fn print_staged(authority: Authority) -> Output {
    succeed_with(
        serde_json::to_string(&Staged { certificates: authority.to_pem(), authority }).expect("plain data"),
    )
}

impl SimExec {
    /// Runs the command if it concerns CAs.
    pub(super) async fn run_authority_command(
        &self,
        to: &Connection,
        command: &Command,
    ) -> Option<Result<Output, ExecError>> {
        let input = stdin(command);
        Some(match words(command).as_slice() {
            ["sh", "-c", PRINT_IF_PRESENT, _] => {
                self.run_effect(to, (0, 1), |w, m| {
                    w.hosts[m].kube.staged.map_or_else(|| succeed_with(""), print_staged)
                })
                .await
            }
            ["rm", "-f", kubeadm::NEXT_AUTHORITIES | k0s::NEXT_AUTHORITIES] => {
                self.run_effect(to, (0, 1), delete_staged).await
            }
            ["sh", "-c", kubeadm::KUBELET_CERTIFICATE, ..] => {
                self.run_effect(to, (1, 3), sign_kubelet_certificate).await
            }
            ["sh", "-c", kubeadm::INSTALL_CERTIFICATE_SCRIPT] => {
                self.run_effect(to, (1, 3), |w, m| take_kubelet_certificate(w, m, input)).await
            }
            ["sh", "-c", k0s::VERIFY_LOGIN_SCRIPT] => self.start_and_wait_for_api(to, start_k0s).await,
            ["sh", "-c", _, "kubectl", _, _, "rollout", "restart", _] => {
                self.run_effect(to, (1, 3), publish_authority).await
            }
            ["sh", "-c", script] if script.contains("patch configmap cluster-info") => {
                self.run_effect(to, (1, 3), publish_authority).await
            }
            ["cat", last] | ["sh", "-c", last]
                if last.ends_with("ca.crt") || last.ends_with("kubelet.conf | base64 -d") =>
            {
                self.run_effect(to, (0, 1), print_trusted).await
            }
            _ => return None,
        })
    }
}

fn print_trusted(world: &mut World, name: &MachineName) -> Output {
    let kube = &world.hosts[name].kube;
    if kube.state.is_some() {
        succeed_with(kube.authority.to_pem())
    } else {
        fail_with(1, "cat: ca.crt: No such file or directory")
    }
}

pub(super) fn create_next_authority(world: &mut World, name: &MachineName, alone: bool) -> Authority {
    match (world.hosts[name].kube.authority, alone) {
        (own, true) => Authority { former: None, ..own },
        (Authority { signs, former: None }, _) => Authority { signs: world.next_id(), former: Some(signs) },
        (rotated, _) => rotated,
    }
}

pub(super) fn change_k3s_datastore(world: &mut World, name: &MachineName, alone: bool) -> Output {
    let next = create_next_authority(world, name, alone);
    store_in_cluster(world, name, next)
}

pub(super) fn print_new_k0s_authority(world: &mut World, _: &MachineName) -> Output {
    print_staged(Authority { signs: world.next_id(), former: None })
}

fn publish_authority(world: &mut World, name: &MachineName) -> Output {
    store_in_cluster(world, name, world.hosts[name].kube.authority)
}

fn store_in_cluster(world: &mut World, via: &MachineName, authority: Authority) -> Output {
    if let Err(refusal) = ensure_working_control_plane(world, via) {
        return refusal;
    }
    if let Some(etcd) = &mut world.common_mut().etcd {
        etcd.authority = authority;
    }
    succeed_with("")
}

fn delete_staged(world: &mut World, name: &MachineName) -> Output {
    world.check_staging_ends(name);
    if let Some(host) = world.host_mut(name) {
        host.kube.staged = None;
    }
    succeed_with("")
}

fn sign_kubelet_certificate(world: &mut World, via: &MachineName) -> Output {
    let kube = &world.hosts[via].kube;
    if kube.datastore.is_some() {
        print_staged(kube.authority)
    } else {
        fail_with(1, "error: the CA files do not exist")
    }
}

/// Simulates the script that installs a kubelet certificate. It overwrites `ca.crt` with the signing control plane's copy, even on
/// a control plane.
fn take_kubelet_certificate(world: &mut World, name: &MachineName, input: &str) -> Output {
    let Some(authority) = parse_staged(input) else { return fail_with(1, "error: this is no certificate") };
    let kube = &world.hosts[name].kube;
    if kube.datastore.is_some() && kube.authority.signs != authority.signs {
        world.record_violation("r22", name, "its ca.crt no longer matches its ca.key".to_owned());
    }
    world.set_authority(name, authority);
    succeed_with("")
}

pub(super) fn take_k0s_authorities(world: &mut World, name: &MachineName) -> Output {
    let Some(staged) = world.hosts[name].kube.staged else {
        return fail_with(1, "error: no authorities are staged");
    };
    world.stop_kubernetes(name);
    world.set_authority(name, staged);
    succeed_with("")
}

fn start_k0s(world: &mut World, name: &MachineName) -> Output {
    if !world.hosts[name].kube.active {
        world.start_kubernetes(name);
    }
    succeed_with("")
}

pub(super) fn log_in_to_k0s(world: &mut World, name: &MachineName, token: &str) -> Output {
    if world.hosts[name].kube.datastore.is_none() {
        let server =
            world.voters().1.pop().filter(|_| accepts_token(world, Some(&token.to_owned()), Role::Worker));
        let Some(server) = server else { return fail_with(1, "error: the token is not accepted") };
        world.set_authority(name, world.hosts[&server].kube.authority);
    }
    world.start_kubernetes(name);
    succeed_with("")
}
