//! nixos-anywhere: boots an installer, erases, installs, reboots. A machine that is lost on the way stays in
//! the state that it had reached.

use std::collections::BTreeMap;

use nix8s_core::model::EraseScope;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::model::Transition;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::state::observed::list_roles;
use nix8s_core::tool::Command;
use nix8s_core::tool::FILES;
use nix8s_core::tool::Output;
use nix8s_core::tool::nixos_anywhere::EXTRA;
use nix8s_core::tool::nixos_anywhere::GIVEN_UP;
use nix8s_core::tool::nixos_anywhere::IDENTITY_FILE;

use super::Connection;
use super::SimExec;
use super::connect_to_address;
use super::fail_with;
use super::succeed_with;
use crate::fault::CallFault;
use crate::world::World;
use crate::world::host::Content;
use crate::world::host::Installed;
use crate::world::host::KubeState;
use crate::world::host::Running;
use crate::world::host::SecretFiles;
use crate::world::host::SimDisk;
use crate::world::system::BuiltSystem;

impl SimExec {
    pub(super) async fn install(&self, arguments: &[&str], command: &Command) -> Output {
        if let [first @ .., "--phases", "kexec"] = arguments {
            return self.kexec(first, command).await;
        }
        let [first @ .., "--extra-files", extra, "--phases", phases] = arguments else {
            return super::reject_unknown_command(command);
        };
        if *extra != format!("{FILES}/{EXTRA}") {
            return super::reject_unknown_command(command);
        }
        let Some((system, address)) = parse_target(first) else {
            return super::reject_unknown_command(command);
        };
        let mark = command.files.get(&format!("{EXTRA}{IDENTITY_FILE}"));
        let mark: Option<IdentityMark> = mark.and_then(|file| serde_json::from_str(file.text.expose()).ok());
        let found = self.shared.with_world(|w| {
            (find_system(w, system), connect_to_address(w, Some(address)), w.now < w.common.here_full)
        });
        let given_up = command.files.get(GIVEN_UP).map_or("", |file| file.text.expose());
        let given_up: Vec<String> = given_up.lines().map(str::to_owned).collect();
        let (Some(kind), Some(mark)) = (found.0, mark) else {
            return fail_with(1, format!("aborted: {system} must be an existing store-path"));
        };
        if found.2 {
            return fail_with(1, "error: writing to file: No space left on device");
        }
        match found.1 {
            Err(e) => fail_with(1, format!("ssh: connect to host {address}: {e}")),
            Ok(to) => {
                self.install_on(to, kind, mark, phases, &given_up).await.unwrap_or_else(|e| fail_with(1, e))
            }
        }
    }

    /// Boots an installer, and does nothing else.
    async fn kexec(&self, arguments: &[&str], command: &Command) -> Output {
        let Some((_, address)) = parse_target(arguments) else {
            return super::reject_unknown_command(command);
        };
        let booted = match self.shared.with_world(|w| connect_to_address(w, Some(address))) {
            Err(e) => Err(format!("ssh: connect to host {address}: {e}")),
            Ok(to) => self.boot_installer(&to).await.map(|_| succeed_with("### Done! ###\n")),
        };
        booted.unwrap_or_else(|e| fail_with(1, e))
    }

    async fn boot_installer(&self, to: &Connection) -> Result<Connection, String> {
        self.wait_random_seconds("kexec", (30, 60)).await;
        self.shared.with_world(|w| {
            ensure_connected(w, to)?;
            kexec_into_installer(w, &to.name).ok_or_else(describe_lost_connection)
        })
    }

    async fn install_on(
        &self,
        to: Connection,
        kind: BuiltSystem,
        mark: IdentityMark,
        phases: &str,
        given_up: &[String],
    ) -> Result<Output, String> {
        let has = |phase: &str| phases.split(',').any(|one| one == phase);
        let name = &to.name;
        if !self.shared.with_world(|w| w.hosts.get(name).is_some_and(|m| m.os == Running::Installer)) {
            return Err("error: no installer runs there".to_owned());
        }
        // nixos-anywhere needs this time to set up its login, and to copy the script that partitions the disks.
        self.wait_random_seconds("kexec", (30, 60)).await;
        if has("disko") {
            self.wait_random_seconds("disko", (15, 30)).await;
            self.shared.with_world(|w| {
                ensure_connected(w, &to)?;
                erase_disks(w, name, &mark.installation, given_up)
            })?;
        }
        let broken = self.shared.draw_call_fault(&format!("{name}: half an installation"));
        self.wait_random_seconds("install", (120, 240)).await;
        if broken == Some(CallFault::Fails) {
            return Err("error: cannot download: curl: (28) Operation timed out".to_owned());
        }
        self.shared.with_world(|w| {
            ensure_connected(w, &to)?;
            install_system(w, name, &kind, &mark);
            Ok::<(), String>(())
        })?;
        self.wait_random_seconds("umount", (3, 10)).await;
        if has("reboot") {
            self.shared.with_world(|w| {
                ensure_connected(w, &to)?;
                w.reboot(name);
                Ok::<(), String>(())
            })?;
        }
        Ok(succeed_with("### Done! ###\n"))
    }
}

/// The system and the address of an installation.
fn parse_target<'a>(arguments: &[&'a str]) -> Option<(&'a str, &'a str)> {
    match arguments {
        ["--store-paths", _, system, "--target-host", target, ..]
        | ["--flake", system, "--target-host", target, ..] => {
            Some((system, target.rsplit('@').next().unwrap_or_default()))
        }
        _ => None,
    }
}

/// The system to install: a store path on this computer, or a machine's system in a flake, which has the
/// configured version.
fn find_system(world: &World, system: &str) -> Option<BuiltSystem> {
    match system.rsplit_once('#') {
        None => world.systems.get(&StorePath::new(system)).cloned(),
        Some((_, machine)) => world.system_of(&machine.parse().ok()?, &world.fleet.version),
    }
}

fn describe_lost_connection() -> String {
    "client_loop: send disconnect: Broken pipe".to_owned()
}

/// Fails if the connection is no longer open.
fn ensure_connected(world: &World, to: &Connection) -> Result<(), String> {
    let host = world.hosts.get(&to.name).ok_or_else(describe_lost_connection)?;
    if host.boots == to.boots && host.is_reachable(world.now) {
        Ok(())
    } else {
        Err(describe_lost_connection())
    }
}

/// Simulates kexec into an installer: everything that was running is gone, and the disks are unchanged.
fn kexec_into_installer(world: &mut World, name: &MachineName) -> Option<Connection> {
    world.check_kexec_works(name);
    if matches!(world.hosts.get(name)?.os, Running::Foreign(_)) {
        world.check.ran_other_linux.insert(name.clone());
    }
    if world.hosts.get(name)?.os == Running::NixOs && world.hosts.get(name)?.kube.active {
        world.check_control_plane_down(name, "an installation");
    }
    let host = world.host_mut(name)?;
    host.os = Running::Installer;
    host.boots += 1;
    host.kube.active = false;
    host.kube.start += 1;
    let boots = host.boots;
    world.refresh(name);
    Some(Connection { name: name.clone(), boots, sent: world.now })
}

/// Simulates disko, which erases the system disk, the etcd disk, and the disks whose data the user has given up. All other disks
/// must belong to nix8s, or be empty.
fn erase_disks(
    world: &mut World,
    name: &MachineName,
    installation: &str,
    given_up: &[String],
) -> Result<(), String> {
    let disks = world.fleet.machines.get(name).map(|m| m.disks.clone()).unwrap_or_default();
    let is_given_up = |path: &str| given_up.iter().any(|given| given == path);
    let holds_other = |path: &str| {
        let at = |disk: &&SimDisk| disk.paths.iter().any(|known| known == path);
        let disk = world.hosts.get(name).and_then(|host| host.disks.iter().find(at));
        disk.is_some_and(|disk| matches!(disk.content, Content::Foreign(_)))
    };
    let mut kept = disks.list_preserved().map(|(path, _)| path).filter(|path| !is_given_up(path));
    if let Some(path) = kept.find(|path| holds_other(path)) {
        return Err(format!(
            "{path} holds something else than what nix8s would put there. It is not erased here"
        ));
    }
    let mut paths: Vec<String> = disks.list_erased(EraseScope::System).map(str::to_owned).collect();
    paths.extend_from_slice(given_up);
    paths.sort();
    paths.dedup();
    world.check_phase_start("provisioning", name);
    world.check_erase(name, &paths);
    world.check_writes_survive(name);
    world.check_system_fits(name);
    let host = world.host_mut(name).ok_or_else(describe_lost_connection)?;
    for disk in &mut host.disks {
        let is_for_data = disk.paths.iter().any(|path| disks.data.contains(path));
        if disk.paths.iter().any(|path| paths.contains(path))
            || (is_for_data && disk.content == Content::Empty)
        {
            (disk.content, disk.data) = (Content::Managed(installation.to_owned()), is_for_data);
            disk.details.role = list_roles(&disks)
                .find(|(path, _)| disk.paths.iter().any(|it| it == path))
                .map(|(_, role)| role);
        }
    }
    host.installed = None;
    host.lived = false;
    host.store.clear();
    host.kube = KubeState { start: host.kube.start + 1, ..KubeState::default() };
    host.membership = None;
    host.switch = None;
    host.failed.clear();
    world.lose_copies(name);
    Ok(())
}

fn install_system(world: &mut World, name: &MachineName, kind: &BuiltSystem, mark: &IdentityMark) {
    let now = world.now;
    let path = kind.system.path.clone();
    world.record_system(kind.clone());
    let Some(host) = world.host_mut(name) else { return };
    host.store.insert(path.clone(), now);
    host.installed = Some(Installed {
        fence: None,
        secret_files: SecretFiles::default(),
        running: path.clone(),
        default: path,
        once: None,
        booted: None,
        mark: Some(mark.clone()),
        procedure: None,
        shared_record: None,
        secrets: BTreeMap::new(),
        archive: None,
    });
    world.record_transition(name, Transition::Provision);
}
