//! The commands that deliver keys and tokens to a machine.

use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::secret::is_key;
use nix8s_core::secret::user_files::SecretFileBundle;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::secrets;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::fail_with;
use super::kubeadm::ensure_working_control_plane;
use super::stdin;
use super::succeed_with;
use super::words;
use crate::world::World;
use crate::world::secret::find_values;

impl SimExec {
    /// Runs the command if it belongs to a delivery.
    pub(super) async fn run_secret_command(
        &self,
        to: &Connection,
        command: &Command,
    ) -> Option<Result<Output, ExecError>> {
        let input = stdin(command);
        Some(match words(command).as_slice() {
            ["curl", "--config", "-"] => {
                self.run_effect(to, (0, 2), |w, m| answer_token_request(w, m, input)).await
            }
            ["sh", "-c", script] if script.contains("ExecMainStartTimestamp") => {
                self.run_effect(to, (0, 1), |w, m| {
                    succeed_with(if w.hosts[m].kube.has_older_tokens { "yes\n" } else { "no\n" })
                })
                .await
            }
            ["systemctl", "try-reload-or-restart", "sshd.service"] | ["true"] => {
                self.run_effect(to, (0, 1), |_, _| succeed_with("")).await
            }
            _ => return None,
        })
    }
}

pub(super) fn write_parcel(world: &mut World, name: &MachineName, input: &str) -> Output {
    let (Ok(parcel), Some(host)) = (serde_json::from_str::<SecretFileBundle>(input), world.host_mut(name))
    else {
        return fail_with(64, "error: stdin is not a list of files");
    };
    if let Some(installed) = &mut host.installed {
        installed.secret_files.digest = parcel.digest;
        installed.secret_files.stale_units =
            parcel.files.into_iter().filter(|_| host.kube.active).flat_map(|(file, _)| file.units).collect();
    }
    succeed_with("")
}

pub(super) fn settle_units(world: &mut World, name: &MachineName, forget: bool) -> Output {
    let Some(installed) = world.host_mut(name).and_then(|host| host.installed.as_mut()) else {
        return succeed_with("");
    };
    if forget {
        installed.secret_files.stale_units.clear();
    } else if installed
        .secret_files
        .stale_units
        .iter()
        .any(|unit| unit.starts_with("k3s") || unit.starts_with("k0s"))
    {
        world.check_control_plane_down(name, "a restart");
        world.start_kubernetes(name);
    }
    succeed_with("")
}

pub(super) fn write_files(world: &mut World, name: &MachineName, input: &str) -> Output {
    let Ok(files) = secrets::parse_files(&input.into()) else {
        return fail_with(64, "error: not a list of files");
    };
    for file in files.values() {
        let (secrets, versions): (Vec<_>, BTreeSet<u32>) = find_values(file.text.expose()).unzip();
        let Some(secret) = secrets.first().filter(|secret| world.read_secret_files(name, secret) != versions)
        else {
            continue;
        };
        world.write_secret_files(name, secret, versions);
        if let Some(host) = world.host_mut(name) {
            host.kube.has_older_tokens |= !is_key(secret) && host.kube.state.is_some();
        }
    }
    succeed_with("")
}

/// Answers `/v1-k3s/token`. The request has the password, followed by the new token if it is a PUT.
fn answer_token_request(world: &mut World, name: &MachineName, request: &str) -> Output {
    if ensure_working_control_plane(world, name).is_err() {
        return fail_with(7, "curl: (7) Failed to connect to 127.0.0.1 port 6443");
    }
    let mut tokens = find_values(request).map(|(_, version)| version);
    let Some(etcd) = world.common_mut().etcd.as_mut().filter(|etcd| tokens.next() == Some(etcd.token)) else {
        return succeed_with("401");
    };
    let Some(new) = tokens.next() else { return succeed_with("405") };
    etcd.token = new;
    succeed_with("200")
}
