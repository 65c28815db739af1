//! Commands on a machine: probe, read, write, adopt, confirm, health checks, clean, restart.

use std::sync::Arc;

use jiff::Timestamp;
use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::model::distribution;
use nix8s_core::model::hardware::Disk;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::model::hardware::Hardware;
use nix8s_core::secret::Secret;
use nix8s_core::secret::procedure::RECORD_FILE;
use nix8s_core::state::observed::Cleanup;
use nix8s_core::state::observed::DiskSpace;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::state::observed::Os;
use nix8s_core::state::observed::Probe;
use nix8s_core::state::observed::is_healthy_voter;
use nix8s_core::state::shared_record::SHARED_FILE;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::k0s;
use nix8s_core::tool::k3s;
use nix8s_core::tool::kubeadm;
use nix8s_core::tool::on_node::ExpectedMachine;
use nix8s_core::tool::on_node::MEMBERSHIP_FILE;
use nix8s_core::tool::on_node::NOT_CONFIRMED;
use nix8s_core::tool::on_node::NodeRequest;
use nix8s_core::tool::on_node::system::DESCRIPTION;
use nix8s_core::tool::on_node::system::FIND_TEXTS;
use nix8s_engine::port::ExecError;

use super::Connection;
use super::SimExec;
use super::connect_to_address;
use super::fail_with;
use super::reject_unknown_command;
use super::remote_build::realise_derivation;
use super::succeed_with;
use super::this_computer::format_authority_line;
use super::words;
use crate::world::Ms;
use crate::world::SECOND;
use crate::world::World;
use crate::world::host::Content;
use crate::world::host::Host;
use crate::world::host::KubeState;
use crate::world::host::Running;
use crate::world::secret::render_value;
use crate::world::system::Poison;
use crate::world::system::release_of;

impl SimExec {
    pub(super) async fn run_on_machine(
        &self,
        address: Option<&str>,
        command: &Command,
        sent: Ms,
    ) -> Result<Output, ExecError> {
        let to = match self.shared.with_world(|w| connect_to_address(w, address)) {
            Ok(to) => Connection { sent, ..to },
            Err(error) => {
                // A timeout takes long, a refusal does not.
                let takes = if error == ExecError::TimedOut { (10, 10) } else { (0, 1) };
                self.wait_random_seconds("ssh", takes).await;
                return Err(error);
            }
        };
        if let Some(request) = NodeRequest::from_argv(&command.argv) {
            return self.answer_request(&to, &request, command).await;
        }
        match words(command).as_slice() {
            // The simulated k3s does not read labels.
            ["sh", "-c", k3s::FORGET_LABELS, _] => Ok(succeed_with("")),
            ["systemd-run", .., "sshd", "-D", "-p", _] => {
                self.run_effect(&to, (0, 1), |_, _| succeed_with("")).await
            }
            ["systemctl", "restart", unit] => {
                self.run_effect(&to, (1, 3), |w, m| restart_unit(w, m, unit)).await
            }
            ["nix-store", "--realise", derivation, "--add-root", _] => {
                self.run_effect(&to, (40, 120), |w, m| realise_derivation(w, m, derivation)).await
            }
            ["cat", path] if path.ends_with(DESCRIPTION) => {
                let system = StorePath::new(path.trim_end_matches(DESCRIPTION));
                self.run_effect(&to, (0, 1), |w, _| {
                    succeed_with(serde_json::to_string(&w.systems[&system].system).expect("plain data"))
                })
                .await
            }
            ["sh", "-c", FIND_TEXTS, _, path, setting, ..] => {
                let system = StorePath::new(path.trim_end_matches(DESCRIPTION));
                self.run_effect(&to, (0, 1), |w, _| match w.systems[&system].lacks_encryption {
                    true => succeed_with(""),
                    false => succeed_with(*setting),
                })
                .await
            }
            [script, path, number, table, ..] if script.ends_with("/add-data-disk") => {
                let format = |w: &mut World, m: &MachineName| match number.parse() {
                    Ok(number) if w.format_data_disk(m, path, number, table) => succeed_with(""),
                    Ok(_) | Err(_) => fail_with(4, "nothing was formatted: there is no such disk"),
                };
                self.run_effect(&to, (3, 10), format).await
            }
            ["journalctl", ..] => {
                self.run_effect(&to, (0, 2), |_, m| {
                    succeed_with(format!("{m} systemd[1]: a simulated machine keeps no journal\n"))
                })
                .await
            }
            ["k0s", "token", "create", "--role", role @ ("controller" | "worker"), "--expiry", "10m"] => {
                self.run_effect(&to, (1, 3), |w, m| super::k0s::create_token(w, m, role)).await
            }
            ["sh", "-c", kubeadm::UPLOAD_CERTS] => {
                self.run_effect(&to, (2, 5), super::kubeadm::upload_certificates).await
            }
            ["kubeadm", "token", "create", "--ttl", "10m", "--print-join-command"] => {
                self.run_effect(&to, (1, 3), super::kubeadm::create_token).await
            }
            ["sh", "-c", _, script, _, _, marker] if script.ends_with("/enrol-disks") => {
                self.run_effect(&to, (2, 5), |w, m| super::power::enrol_disks(w, m, marker)).await
            }
            _ => {
                if let Some(done) = self.run_recovery_command(&to, command).await {
                    return done;
                }
                if let Some(done) = self.run_authority_command(&to, command).await {
                    return done;
                }
                self.run_secret_command(&to, command)
                    .await
                    .unwrap_or_else(|| Ok(reject_unknown_command(command)))
            }
        }
    }
}

fn describe_hardware(world: &World, host: &Host) -> Hardware {
    let disk = |disk: &crate::world::host::SimDisk| Disk {
        paths: disk.paths.clone(),
        serial: disk.serial.clone(),
        size: disk.size,
        details: world.describe_disk(host, disk),
        content: match disk.content {
            Content::Empty => DiskContent::Empty,
            Content::Foreign(_) => DiskContent::Foreign,
            Content::Managed(_) => DiskContent::Managed,
        },
    };
    Hardware {
        uuid: host.uuid.clone(),
        macs: host.macs.clone(),
        disks: host.disks.iter().map(disk).collect(),
    }
}

/// The time that the machine's clock shows, in seconds.
fn read_clock_s(host: &Host, now: Ms) -> i64 {
    now / SECOND + if now < host.skewed { 600 } else { 0 }
}

/// The free disk space of an installed system. Other systems report no file systems.
fn list_free_space(host: &Host, now: Ms) -> Vec<DiskSpace> {
    if host.os != Running::NixOs {
        return Vec::new();
    }
    let free = |gigabytes: u64| if now < host.full { 0 } else { gigabytes << 30 };
    let root = |path: &str| DiskSpace { path: path.to_owned(), free: free(400), size: 900 << 30 };
    let boot = DiskSpace { path: "/boot".to_owned(), free: 1 << 29, size: 1 << 30 };
    vec![root("/nix"), boot, root("/tmp"), root("/var/lib")]
}

/// The etcd version that comes with the latest patch release of the system's Kubernetes version.
fn etcd_version(running: &Option<nix8s_core::state::observed::System>) -> Option<String> {
    let minor = running.as_ref()?.version.as_ref()?.minor;
    Some(if minor < 34 { "3.5.27" } else { "3.6.8" }.to_owned())
}

/// What a machine knows about itself.
fn build_probe(world: &World, host: &Host) -> Probe {
    let name = &host.name;
    let nixos = host.os == Running::NixOs;
    let running = host.running().and_then(|p| world.systems.get(p)).map(|k| k.system.clone());
    let kube = if nixos { host.kube.clone() } else { KubeState::default() };
    let runs = world.running_system(name).map(|kind| kind.distribution);
    let version = running.as_ref().and_then(|s| s.version.clone());
    Probe {
        is_etcd_leader: false,
        os: match &host.os {
            Running::Nothing => Os::Foreign("nothing".to_owned()),
            Running::Foreign(name) => Os::Foreign(name.clone()),
            Running::Installer => Os::Installer,
            Running::NixOs => Os::NixOs { release: host.running().map_or("26.05", release_of).to_owned() },
        },
        hardware: describe_hardware(world, host),
        equipment: world.fleet.machines.get(name).map(|machine| Arc::new(host.equipment(machine))),
        mark: host.installed.as_ref().and_then(|i| i.mark.clone()),
        copied: if nixos { host.store.keys().cloned().collect() } else { Default::default() },
        boots: host.installed.as_ref().filter(|_| nixos).map(|i| i.default.clone()),
        boot_id: Some(host.boots.to_string()),
        disk_tokens: host.disk_marker.iter().filter(|_| nixos).cloned().collect(),
        unmounted: Vec::new(),
        generation: None,
        needs_reboot: world.runs_previous_kernel(host),
        pending: host
            .switch
            .as_ref()
            .is_some_and(|s| s.state == crate::world::host::SwitchState::Unconfirmed),
        unconfirmed: super::switch::find_unconfirmed_switch(host).is_some(),
        kubelet: kube.active,
        datastore: kube.datastore.is_some(),
        sqlite: false,
        serves_api: world.is_healthy_voter(host) && world.is_api_up(),
        data_lost: false,
        secrets_key: world.find_secrets_key(host).filter(|_| nixos),
        distribution_state: kube.state.is_some() || kube.datastore.is_some(),
        procedure: host
            .installed
            .as_ref()
            .filter(|_| nixos)
            .and_then(|installed| installed.procedure.clone()),
        shared_record: (host.installed.as_ref().filter(|_| nixos)).and_then(|installed| {
            Some(nix8s_core::value::digest::short_sha256(installed.shared_record.as_ref()?.as_bytes()))
        }),
        fence: host.installed.as_ref().filter(|_| nixos).and_then(|it| Some(it.fence.as_ref()?.number)),
        membership: if nixos { host.membership.clone() } else { None },
        secret_files: host.installed.as_ref().and_then(|installed| installed.secret_files.digest.clone()),
        stale_units: host.installed.iter().flat_map(|it| it.secret_files.stale_units.clone()).collect(),
        role: kube
            .role_file
            .filter(|_| runs == Some(Distribution::K3s))
            .map(|role| role.trim_end().to_owned()),
        components: match runs {
            Some(Distribution::K3s | Distribution::K0s) => version,
            // A worker has no manifest that would contain the version.
            Some(Distribution::Kubeadm) | None => kube.components.filter(|_| kube.datastore.is_some()),
        },
        kubelet_end: None,
        authority_end: None,
        trusts_former_authority: kube.datastore.is_some() && kube.authority.former.is_some(),
        certificates_end: kube.certificates_end.and_then(|end| Timestamp::from_millisecond(end).ok()),
        etcd: world.members_seen_by(host),
        etcd_address: None,
        etcd_id: None,
        etcd_data: None,
        volumes: world.volumes_on(name),
        etcd_version: etcd_version(&running).filter(|_| kube.datastore.is_some()),
        clock: Some(read_clock_s(host, world.now)),
        space: list_free_space(host, world.now),
        running,
    }
}

pub(super) fn probe(world: &mut World, name: &MachineName) -> Output {
    let Some(host) = world.hosts.get(name) else { return fail_with(1, "error: no such machine") };
    let (probe, now) = (build_probe(world, host), world.now);
    world.check.answered.insert(name.clone(), now);
    if probe.datastore {
        world.check.reported_datastore.insert(name.clone());
    } else {
        world.check.reported_datastore.remove(name);
    }
    if probe.kubelet || probe.distribution_state {
        world.check.reported_unjoined.remove(name);
    } else {
        world.check.reported_unjoined.insert(name.clone());
    }
    if probe.etcd.as_ref().is_some_and(|members| is_healthy_voter(members, name)) {
        world.check.etcd_silent.remove(name);
    } else {
        world.check.etcd_silent.insert(name.clone());
    }
    succeed_with(serde_json::to_string(&probe).expect("a probe is plain data"))
}

/// Reads or writes the shared record. That takes no simulated time, and fails only if the machine is unreachable or its disk is full.
pub(super) fn access_shared_record(
    world: &mut World,
    address: Option<&str>,
    command: &Command,
) -> Result<Output, ExecError> {
    let name = connect_to_address(world, address)?.name;
    if let Some(text) = &command.stdin {
        return Ok(write_file(world, &name, SHARED_FILE, text.expose().to_owned()));
    }
    let host = &world.hosts[&name];
    let installed = host.installed.as_ref().filter(|_| host.os == Running::NixOs);
    Ok(succeed_with(installed.and_then(|installed| installed.shared_record.as_deref()).unwrap_or_default()))
}

pub(super) fn write_file(world: &mut World, name: &MachineName, path: &str, content: String) -> Output {
    let now = world.now;
    let Some(host) = world.host_mut(name) else { return fail_with(1, "error: no such machine") };
    if host.os != Running::NixOs {
        return fail_with(1, "error: this is not an installed machine");
    }
    if now < host.full {
        return fail_with(1, format!("error: could not write {path}: No space left on device"));
    }
    match path {
        MEMBERSHIP_FILE => {
            let stayed_out = host.membership.is_none() && !host.kube.active;
            host.membership = Some(nix8s_core::value::digest::short_sha256(content.as_bytes()));
            if stayed_out && host.kube.role_file.is_some() {
                world.start_kubernetes(name);
            }
            succeed_with("")
        }
        k3s::ROLE_FILE => {
            let runs = host.kube.active;
            host.kube.role_file = Some(content);
            world.check_phase_start("kubernetes", name);
            // The path condition of the unit starts k3s. If k3s is already running, it is not restarted.
            if !runs {
                world.start_kubernetes(name);
            }
            succeed_with("")
        }
        SHARED_FILE => {
            host.installed
                .iter_mut()
                .for_each(|installed| installed.shared_record = Some(content.as_str().into()));
            succeed_with("")
        }
        RECORD_FILE => {
            if let Some(installed) = &mut host.installed {
                installed.procedure = serde_json::from_str(&content).ok();
            }
            succeed_with("")
        }
        kubeadm::NEXT_AUTHORITIES | k0s::NEXT_AUTHORITIES => {
            host.kube.staged = super::authority::parse_staged(&content);
            succeed_with("")
        }
        other => fail_with(1, format!("error: the simulated world keeps no file {other}")),
    }
}

pub(super) fn read_file(world: &World, name: &MachineName, path: &str) -> Output {
    let Some(host) = world.hosts.get(name) else { return fail_with(1, "error: no such machine") };
    let missing = || fail_with(1, format!("error: could not read {path}: No such file or directory"));
    match path {
        _ if distribution::ROWS.iter().any(|row| row.kubeconfig == path) => {
            let Some(id) = host.kube.datastore else { return missing() };
            let ca = format_authority_line(id);
            succeed_with(format!(
                "apiVersion: v1\nkind: Config\nclusters:\n- name: default\n  cluster:\n    {ca}\n    server: https://127.0.0.1:6443\n\
                 contexts:\n- name: default\n  context:\n    cluster: default\n    user: default\ncurrent-context: default\n\
                 users:\n- name: default\n  user:\n    client-certificate-data: c2ltdWxhdGVk\n    client-key-data: c2ltdWxhdGVk\n"
            ))
        }
        k3s::ROLE_FILE => host.kube.role_file.clone().map_or_else(missing, succeed_with),
        k3s::SAVED_TOKEN => {
            let etcd = world.common.etcd.as_ref().filter(|etcd| host.kube.datastore == Some(etcd.id));
            etcd.map_or_else(missing, |etcd| succeed_with(render_value(&Secret::Token, etcd.token)))
        }
        _ => missing(),
    }
}

pub(super) fn adopt(world: &mut World, name: &MachineName, mark: &str) -> Output {
    let Ok(mark) = serde_json::from_str::<IdentityMark>(mark) else {
        return fail_with(64, "error: not a mark");
    };
    let Some(host) = world.host_mut(name) else { return fail_with(1, "error: no such machine") };
    match (&host.os, &mut host.installed) {
        (Running::NixOs, Some(installed)) => {
            installed.mark = Some(mark);
            succeed_with("")
        }
        _ => fail_with(1, "error: this is not an installed machine"),
    }
}

pub(super) fn confirm_identity(world: &World, name: &MachineName, expected: &str) -> Output {
    let Ok(expected) = serde_json::from_str::<ExpectedMachine>(expected) else {
        return fail_with(64, "error: not an expectation");
    };
    let Some(host) = world.hosts.get(name) else { return fail_with(1, "error: no such machine") };
    // This is the guard of nix8s-node itself, and not a check of the simulation.
    let differences = expected.list_differences(&build_probe(world, host));
    if !differences.is_empty() {
        return fail_with(NOT_CONFIRMED, differences.join("; "));
    }
    succeed_with("ssh-ed25519 c2ltdWxhdGVk\n")
}

pub(super) fn run_health_checks(world: &World, name: &MachineName, asked: &str) -> Output {
    let Ok(asked) = serde_json::from_str::<serde_json::Value>(asked) else {
        return fail_with(64, "error: not a list of gates");
    };
    let Some(running) = world.hosts.get(name).and_then(|m| m.running()).cloned() else {
        return fail_with(1, "error: this is not an installed machine");
    };
    if world.poison_of(&running) == Some(Poison::FailsUnit) {
        let unit = asked["units"][0].as_str().unwrap_or("systemd");
        return succeed_with(serde_json::json!({ "failed": { unit: "failed" } }).to_string());
    }
    succeed_with("{}")
}

/// Keeps k3s from starting again until the machine gets membership data.
pub(super) fn prevent_k3s_restart(world: &mut World, name: &MachineName) -> Output {
    if let Some(host) = world.host_mut(name) {
        host.membership = None;
        host.kube.start += u32::from(!host.kube.active);
    }
    succeed_with("")
}

pub(super) fn clean_unless_member(world: &mut World, name: &MachineName, cleanup: Cleanup) -> Output {
    if world.hosts.get(name).is_some_and(|host| build_probe(world, host).refuses_cleanup(cleanup)) {
        world.check_has_left_etcd(name, "nix8s tried to clean it");
        return fail_with(NOT_CONFIRMED, "error: this machine is still an etcd member");
    }
    clean(world, name)
}

pub(super) fn clean(world: &mut World, name: &MachineName) -> Output {
    if !world.hosts.get(name).is_some_and(|m| m.os == Running::NixOs) {
        return fail_with(1, "error: this is not an installed machine");
    }
    if world.is_taken_down() {
        world.check_taken_down(name);
    } else {
        world.check_has_left_etcd(name, "it was cleaned");
        world.check_writes_survive(name);
        world.check_pods_left(name, "cleaned");
        world.check_control_plane_down(name, "cleaning");
        world.check_copies(name, "cleaning");
        world.check_affected(name);
    }
    if let Some(host) = world.host_mut(name) {
        host.kube = KubeState { start: host.kube.start + 1, ..KubeState::default() };
        if let Some(installed) = &mut host.installed {
            (installed.procedure, installed.shared_record) = (None, None);
        }
    }
    world.lose_copies(name);
    world.refresh(name);
    succeed_with("")
}

/// Renews k3s's certificates with a restart: k3s generates missing certificates when it starts.
pub(super) fn renew_k3s_certificates(world: &mut World, name: &MachineName) -> Output {
    if let Some(host) = world.host_mut(name) {
        host.kube.certificates_end = None;
    }
    restart_unit(world, name, "k3s.service")
}

fn restart_unit(world: &mut World, name: &MachineName, unit: &str) -> Output {
    let fits = world.running_system(name).is_some_and(|k| match k.distribution {
        Distribution::K3s => unit == "k3s.service",
        Distribution::Kubeadm => unit == "kubelet.service",
        Distribution::K0s => unit == "k0s.service",
    });
    if !fits {
        return fail_with(5, format!("Failed to restart {unit}: Unit {unit} not found."));
    }
    if unit != "kubelet.service" {
        // If etcd did not answer a moment ago, it had no vote to lose as far as nix8s could know.
        if !world.check.etcd_silent.contains(name) {
            world.check_control_plane_down(name, "a restart");
        }
    }
    world.start_kubernetes(name);
    succeed_with("")
}
