//! The commands that deliver keys and tokens to a machine.

use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::secret::is_key;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::secrets;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::complained;
use super::kubeadm::in_charge;
use super::prints;
use super::stdin;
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
            ["nix8s", "on-node", "deliver"] => self.effect(to, (0, 1), |w, m| write_files(w, m, input)).await,
            ["curl", "--config", "-"] => {
                self.effect(to, (0, 2), |w, m| answer_token_request(w, m, input)).await
            }
            ["sh", "-c", script] if script.contains("ExecMainStartTimestamp") => {
                self.effect(to, (0, 1), |w, m| {
                    prints(if w.hosts[m].kube.has_older_tokens { "yes\n" } else { "no\n" })
                })
                .await
            }
            ["systemctl", "try-reload-or-restart", "sshd.service"] | ["true"] => {
                self.effect(to, (0, 1), |_, _| prints("")).await
            }
            _ => return None,
        })
    }
}

fn write_files(world: &mut World, name: &MachineName, input: &str) -> Output {
    let Ok(files) = secrets::files_printed(&input.into()) else {
        return complained(64, "error: not a list of files");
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
    prints("")
}

/// Answers `/v1-k3s/token`. The request has the password, followed by the new token if it is a PUT.
fn answer_token_request(world: &mut World, name: &MachineName, request: &str) -> Output {
    if in_charge(world, name).is_err() {
        return complained(7, "curl: (7) Failed to connect to 127.0.0.1 port 6443");
    }
    let mut tokens = find_values(request).map(|(_, version)| version);
    let Some(etcd) = world.common_mut().etcd.as_mut().filter(|etcd| tokens.next() == Some(etcd.token)) else {
        return prints("401");
    };
    let Some(new) = tokens.next() else { return prints("405") };
    etcd.token = new;
    prints("200")
}
