//! The commands with which a restore or a recovery restarts etcd on one control plane.

use std::fmt::Write;

use nix8s_core::model::MachineName;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::Upload;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::fail_with;
use super::succeed_with;
use super::words;
use crate::world::World;
use crate::world::backup::Backup;
use crate::world::backup::KEYS;

impl SimExec {
    /// Runs the command if it belongs to a restore or a recovery.
    pub(super) async fn run_recovery_command(
        &self,
        to: &Connection,
        command: &Command,
    ) -> Option<Result<Output, ExecError>> {
        Some(match words(command).as_slice() {
            ["upload", _] => {
                self.run_effect(to, (1, 5), |w, m| receive_archive(w, m, command.upload.as_ref())).await
            }
            ["sh", "-c", _, "kubectl", _, "get", kind, ..] => {
                self.run_effect(to, (0, 2), |w, m| list_objects(w, m, kind)).await
            }
            [
                "sh",
                "-c",
                _,
                "kubectl",
                _,
                "delete",
                "node",
                "--ignore-not-found",
                "--wait=false",
                nodes @ ..,
            ] => self.run_effect(to, (0, 2), |world, _| delete_nodes(world, nodes)).await,
            // A simulated machine has no other address than its own.
            ["ip", "-oneline", "address", "show", "to", _] => {
                self.run_effect(to, (0, 1), |_, _| succeed_with("")).await
            }
            _ => return None,
        })
    }

    /// Simulates a command that starts a control plane, and ends when the API server answers.
    pub(super) async fn start_and_wait_for_api(
        &self,
        to: &Connection,
        start: fn(&mut World, &MachineName) -> Output,
    ) -> Result<Output, ExecError> {
        match self.run_effect(to, (5, 15), start).await {
            Ok(output) if output.status == 0 => {
                self.run_effect(to, (25, 40), |world, _| ask_api(world)).await
            }
            failed => failed,
        }
    }
}

pub(super) fn print_log_end(world: &mut World, name: &MachineName) -> Output {
    succeed_with(serde_json::to_string(&world.find_log_end(name)).expect("plain data"))
}

pub(super) fn stop_etcd(world: &mut World, name: &MachineName) -> Output {
    world.check_quorum_is_lost(name, "etcd was stopped for a recovery");
    world.stop_kubernetes(name);
    succeed_with("")
}

pub(super) fn reset_etcd(world: &mut World, name: &MachineName) -> Output {
    if world.find_log_end(name).is_none() {
        return fail_with(1, "error: etcd did not start again");
    }
    world.check_quorum_is_lost(name, "a second cluster was started");
    world.make_only_member(name);
    world.start_kubernetes(name);
    succeed_with("")
}

pub(super) fn clean_keeping_data(world: &mut World, name: &MachineName) -> Output {
    world.check_replacement(name);
    world.delete_kubernetes(name);
    succeed_with("")
}

/// Stores an uploaded backup on a machine. The archive of a simulated backup contains only the backup's name.
fn receive_archive(world: &mut World, name: &MachineName, upload: Option<&Upload>) -> Output {
    let now = world.now;
    let installed =
        world.host_mut(name).filter(|host| now >= host.full).and_then(|host| host.installed.as_mut());
    let Some(installed) = installed else {
        return fail_with(1, "cat: write error: No space left on device");
    };
    installed.archive = upload.map(|upload| String::from_utf8_lossy(&upload.content).into_owned());
    succeed_with("")
}

fn unpack_archive(world: &mut World, name: &MachineName) -> Result<Backup, Output> {
    let archive = world.host_mut(name).and_then(|host| host.installed.as_mut()?.archive.take());
    let backup = archive.and_then(|archive| world.find_backup(&archive)).filter(|backup| !backup.is_damaged);
    backup.cloned().ok_or_else(|| fail_with(1, "error: etcdutl could not read etcd's data in the backup"))
}

pub(super) fn test_archive(world: &mut World, name: &MachineName) -> Output {
    unpack_archive(world, name)
        .map_or_else(|failure| failure, |_| succeed_with(format!(r#"{{"totalKey":{KEYS}}}"#)))
}

pub(super) fn restore_archive(world: &mut World, name: &MachineName) -> Output {
    // The Lease is in etcd, so an earlier run holds it afterwards.
    world.common_mut().lease.iter_mut().for_each(|lease| lease.run.clear());
    world.check_replacement(name);
    let backup = match unpack_archive(world, name) {
        Ok(backup) => backup,
        Err(failure) => return failure,
    };
    world.check_single_cluster(name);
    world.restore_backup(name, backup);
    succeed_with("")
}

/// Answers `kubectl get`. Only Nodes are listed, because the world does not know when other objects were created.
fn list_objects(world: &World, via: &MachineName, kind: &str) -> Output {
    let mut output = ask_api(world);
    match kind {
        "node" => {
            output.stdout.extend(world.nodes.get(via).and_then(|node| node.ip).map(|ip| ip.to_string()));
        }
        "nodes" => {
            for (name, node) in &world.nodes {
                let paused = if node.to_node_seen().is_paused() { "true" } else { "<none>" };
                let _ = writeln!(output.stdout, "{name} {paused} {paused}");
            }
        }
        _ => {}
    }
    output
}

fn ask_api(world: &World) -> Output {
    if world.is_api_up() { succeed_with("") } else { fail_with(1, "error: the API server does not answer") }
}

fn delete_nodes(world: &mut World, nodes: &[&str]) -> Output {
    if world.is_api_up() {
        for node in nodes.iter().filter_map(|node| node.parse::<MachineName>().ok()) {
            world.check_has_left_etcd(&node, "its Node was deleted");
            if world.nodes.contains_key(&node) {
                world.remove_node(&node);
                world.lose_pods(&node);
            }
        }
        world.schedule_pods();
    }
    ask_api(world)
}
