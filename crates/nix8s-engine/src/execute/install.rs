//! Installs a machine's system and its identity.

use std::collections::BTreeMap;
use std::sync::Arc;

use nix8s_core::model::EraseScope;
use nix8s_core::model::InstallPhase;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::model::Ssh;
use nix8s_core::model::StorePath;
use nix8s_core::model::Sudo;
use nix8s_core::model::Version;
use nix8s_core::model::hardware::Hardware;
use nix8s_core::model::hardware::Needs;
use nix8s_core::model::hardware::NewDataDisk;
use nix8s_core::planner::fit::find_misfits;
use nix8s_core::planner::plan::MisfitList;
use nix8s_core::secret::Secret;
use nix8s_core::secret::delivery::AUTHORIZED_KEYS;
use nix8s_core::secret::delivery::File;
use nix8s_core::secret::delivery::INSTALLER_KEYS;
use nix8s_core::secret::delivery::SECRETS_DIR;
use nix8s_core::state::event::Failure;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::tool::nix;
use nix8s_core::tool::nixos_anywhere;
use nix8s_core::tool::on_node;
use nix8s_core::tool::on_node::report::PublicKey;
use nix8s_core::tool::secrets;
use nix8s_core::tool::unlock::PASSPHRASE;
use nix8s_core::tool::unlock::RECOVERY_KEY;
use nix8s_core::tool::unlock::find_typed_passphrase;
use nix8s_core::tool::unlock::format_data_disk;

use super::StepResult;
use super::access::find_machine;
use super::failure::from_exec_error;
use super::failure::from_exit_status;
use super::failure::from_output;
use super::failure::permanent;
use super::failure::run_checked;
use super::failure::transient;
use super::failure::with_hint;
use super::join;
use super::system::ensure_planned_system;
use super::system::find_derivation;
use crate::initrd;
use crate::state::layout;
use crate::world::World;

/// The settings of an installation.
pub struct Install<'a> {
    /// The system.
    pub system: &'a StorePath,
    /// The Kubernetes version that the system is evaluated at.
    pub version: &'a Version,
    /// How much may be erased.
    pub scope: EraseScope,
    /// The id of the installation.
    pub installation: &'a str,
    /// The hardware that was observed.
    pub hardware: &'a Hardware,
    /// Whether the machine may already have nix8s's mark, from an installation that never booted.
    pub again: bool,
    /// Whether an installer has to be booted first.
    pub kexec: bool,
    /// Whether the installer builds the system.
    pub remote: bool,
    /// The hardware requirements of the evaluated system, which are checked again in the booted installer.
    pub needs: Option<&'a Needs>,
    /// The tool that installs the system.
    pub provisioner: Provisioner,
}

/// Erases and installs a machine, after the machine itself has confirmed that it is the planned one (rules 2 and 15).
pub async fn install_machine(world: &World, name: &MachineName, install: Install<'_>) -> StepResult {
    let machine = find_machine(world, name)?;
    if !install.provisioner.uses_nixos_anywhere() {
        let kind = install.provisioner.as_str();
        return Err(permanent(format!("{kind} does not install machines in this version of nix8s")));
    }
    // Slow steps that touch nothing come first, so that the machine's confirmation is recent when its disks are erased.
    let built = build_disko_and_system(world, name, &install).await?;
    let system = match &built {
        Some([disko, path]) => nixos_anywhere::System::Here { disko, path },
        None => nixos_anywhere::System::There(&world.flake),
    };
    let mut keys = load_disk_keys(world, machine).await?;
    let passphrase = find_typed_passphrase(machine, &keys).map_err(|problem| {
        let failure = permanent(format!(
            "nothing was erased, because the file in install.encryption.keyFile {problem}"
        ));
        with_hint(failure, "write the passphrase on one line, then `nix8s node retry`")
    })?;
    let recovery_key = machine.unlock_method().and_then(|_| keys.remove(RECOVERY_KEY));
    // The build may have taken an hour since the guard.
    world.confirm_tenure().await;
    world
        .expect_new_identity(name)
        .await
        .map_err(|error| from_exec_error("verifying the machine's identity", &error))?;
    let host_key = confirm_identity(world, machine, &install).await?;
    let secrets = read_secret_files(world, name, PublicKey::try_from(host_key.clone()).ok()).await?;
    let machine = if install.kexec && world.cluster.anywhere.has_phase(InstallPhase::Kexec) {
        let installer =
            boot_installer(world, machine, host_key, system, secrets.get(AUTHORIZED_KEYS)).await?;
        // Another kernel may give the confirmed name to another disk.
        confirm_identity(world, &installer, &install).await?;
        ensure_system_fits(world, machine, &installer, install.needs).await?;
        Arc::new(installer)
    } else if machine.ssh.sudo == Sudo::Password {
        // nixos-anywhere cannot answer sudo, so the planner allows this only for an image that root can log in to.
        let ssh = Ssh { user: "root".to_owned(), sudo: Sudo::None, ..machine.ssh.clone() };
        Arc::new(Machine { ssh, ..Machine::clone(machine) })
    } else {
        Arc::clone(machine)
    };
    let mark = build_mark(world, name, install.installation);
    let given = nixos_anywhere::InstallRequest {
        system,
        mark: &mark,
        scope: install.scope,
        secrets,
        recovery_key,
        passphrase,
    };
    let command = nixos_anywhere::install(&machine, &world.cluster, given);
    run_checked(world, "installing with nixos-anywhere", &command)
        .await
        .map_err(|failure| add_log_path(world, name, failure))?;
    if !world.cluster.anywhere.has_phase(InstallPhase::Reboot) {
        return Ok(None);
    }
    let settled = run_checked(
        world,
        "forgetting the installer's host key",
        &secrets::forget_provisional_keys(&world.cluster.name, name),
    )
    .await;
    Ok(settled.err().map(|failure| failure.message))
}

/// Boots an installer from the running system, and returns the machine with the settings to reach the installer.
async fn boot_installer(
    world: &World,
    machine: &Machine,
    host_key: String,
    system: nixos_anywhere::System<'_>,
    keys: Option<&File>,
) -> Result<Machine, Failure> {
    if host_key.is_empty() {
        let message =
            "the machine has no SSH host key in /etc/ssh, so nix8s could not verify the installer's host key";
        return Err(with_hint(permanent(message), "boot an installer yourself, then `nix8s node retry`"));
    }
    // The installer presents the machine's host key, but on a port that may have no known key. The machine reported the key itself
    // over a verified connection, so from now on no other key is accepted.
    let mut machine = machine.clone();
    machine.ssh.host_key = Some(host_key);
    // The deploy key is in a separate file, which an installer does not read.
    if let Some(keys) = keys {
        let keys = BTreeMap::from([(INSTALLER_KEYS.to_owned(), keys.clone())]);
        run_checked(world, "adding SSH keys to the installer", &on_node::deliver_secrets(&machine, &keys))
            .await?;
    }
    let command = nixos_anywhere::boot_installer(&machine, &world.cluster, system);
    run_checked(world, "booting an installer with nixos-anywhere", &command)
        .await
        .map_err(|failure| add_log_path(world, &machine.name, failure))?;
    let installer = nixos_anywhere::derive_installer_login(&machine, &world.cluster.anywhere);
    if installer.ssh.port != machine.ssh.port {
        // A failure is ignored: the installation does not need the additional port.
        let _ = world
            .exec(&nixos_anywhere::listen_on_port(&installer, machine.ssh.port).over_new_connection())
            .await;
    }
    Ok(installer)
}

/// Compares the system with the hardware that the installer reports (rule 19). The previous system may have had other
/// names for the interfaces, and other drivers.
async fn ensure_system_fits(
    world: &World,
    machine: &Machine,
    installer: &Machine,
    needs: Option<&Needs>,
) -> Result<(), Failure> {
    let command = on_node::probe(installer).over_new_connection();
    let output = run_checked(world, "reading the hardware in the installer", &command).await?;
    let probe = on_node::parse_probe(&output.stdout).map_err(|error| transient(error.to_string()))?;
    let misfits = find_misfits(&world.cluster, machine, needs, &probe).blocking;
    if misfits.is_empty() {
        return Ok(());
    }
    // The failure is transient: the next plan sees the installer, and stays blocked until the cause is corrected.
    let advice =
        "nothing was erased. The machine now runs an installer; reboot it to return to the previous system";
    Err(with_hint(transient(format!("{} {}", machine.name, MisfitList(misfits))), advice))
}

/// Builds the disko script and the system, which must match the plan; `None` if the machine builds them itself.
async fn build_disko_and_system(
    world: &World,
    name: &MachineName,
    install: &Install<'_>,
) -> Result<Option<[StorePath; 2]>, Failure> {
    let (cluster, version) = (&world.cluster, install.version);
    if install.remote {
        // The installer builds whatever the flake describes by then, and only after it has erased the disks.
        let command = nix::instantiate_system(&world.flake, &cluster.name, name, &cluster.version);
        let output = run_checked(world, "evaluating its system", &command).await?;
        let derivation = nix::parse_derivation(&output.stdout).map_err(|e| permanent(e.to_string()))?;
        ensure_planned_system(world, name, install.system, &derivation.system)?;
        return Ok(None);
    }
    let mut paths = Vec::new();
    for part in nixos_anywhere::list_build_attributes(&cluster.anywhere) {
        let derivation =
            if part == "toplevel" { find_derivation(world, name, install.system).await } else { None };
        let command = match derivation {
            Some(derivation) => nix::build_derivation(&derivation),
            None => nix::build_part(&world.flake, &cluster.name, name, version, part),
        };
        let doing = if part == "toplevel" { "building its system" } else { "building its disk layout" };
        let output = run_checked(world, doing, &command).await?;
        paths.push(nix::parse_built_path(&output.stdout).map_err(|e| permanent(e.to_string()))?);
    }
    let paths: [StorePath; 2] = paths.try_into().expect("there are two parts");
    ensure_planned_system(world, name, install.system, &paths[1])?;
    Ok(Some(paths))
}

/// The files with a machine's secrets.
async fn read_secret_files(
    world: &World,
    name: &MachineName,
    installer: Option<PublicKey>,
) -> Result<BTreeMap<String, File>, Failure> {
    let command = secrets::request_files(&world.cluster.name, name, installer.as_ref());
    let output = run_checked(world, "reading its secrets", &command).await?;
    secrets::parse_files(&output.stdout.into()).map_err(|e| transient(e.to_string()))
}

/// Adds the path of the installation's log to a failure.
fn add_log_path(world: &World, name: &MachineName, failure: Failure) -> Failure {
    let log = layout::install_log_path(name);
    match world.ports.store.exists(&log) {
        Ok(true) => {
            let message = format!("{}; the full log is in {}/{log}", failure.message, world.state_dir());
            Failure { message, ..failure }
        }
        Ok(false) | Err(_) => failure,
    }
}

/// Checks that the machine is the planned machine. Returns the host key that an installer booted from the machine will
/// present.
async fn confirm_identity(
    world: &World,
    machine: &Machine,
    install: &Install<'_>,
) -> Result<String, Failure> {
    let expected = on_node::ExpectedMachine {
        cluster: world.cluster.name.to_string(),
        hardware: install.hardware.clone(),
        erase: list_erased_disks(world, machine, install.scope),
        foreign: install.scope >= EraseScope::Foreign,
        managed: install.again || world.approval.erase.contains_key(&machine.name),
        // The approval is asked as well, so that a wrong scope in a plan cannot cost a data disk.
        data: install.scope == EraseScope::All
            && world.approval.erase.get(&machine.name) == Some(&EraseScope::All),
        mark: install.again.then(|| build_mark(world, &machine.name, install.installation)),
        any_mark: world.approval.erase.contains_key(&machine.name),
    };
    let doing = "verifying the machine's identity";
    // Booting the installer ended the previous system, and with it the shared SSH connection.
    let command = on_node::confirm_identity(machine, &expected);
    let command = if install.kexec { command.over_new_connection() } else { command };
    match world.exec(&command).await {
        Ok(output) if output.status == 0 => Ok(output.stdout.trim().to_owned()),
        Ok(output) if output.status == on_node::NOT_CONFIRMED => {
            let advice = "nothing was erased; check the machine, then run `nix8s node retry`";
            Err(with_hint(permanent(from_exit_status(doing, &output).message), advice))
        }
        Ok(output) => Err(from_output(doing, &command, &output)),
        Err(error) => Err(from_exec_error(doing, &error)),
    }
}

/// The device paths that an installation erases.
fn list_erased_disks(world: &World, machine: &Machine, scope: EraseScope) -> Vec<String> {
    let lays_out = machine.install && world.cluster.anywhere.has_phase(InstallPhase::Disko);
    machine.disks.list_erased(scope).filter(|_| lays_out).map(str::to_owned).collect()
}

/// Formats blank disks. The machine checks each disk again.
pub async fn format_data_disks(
    world: &World,
    name: &MachineName,
    system: &StorePath,
    disks: &[NewDataDisk],
) -> StepResult {
    let machine = find_machine(world, name)?;
    let mut keys = load_disk_keys(world, machine).await?;
    keys.extend(
        find_typed_passphrase(machine, &keys).unwrap_or_default().map(|typed| (PASSPHRASE.to_owned(), typed)),
    );
    for new in disks {
        run_checked(
            world,
            &format!("formatting {}", new.path),
            &format_data_disk(machine, system, new, &keys),
        )
        .await?;
    }
    Ok(None)
}

async fn load_disk_keys(world: &World, machine: &Machine) -> Result<BTreeMap<String, File>, Failure> {
    match machine.unlock_method().is_some() || machine.disk_key.is_some() {
        true => initrd::load_keys(world, machine).await.map_err(transient),
        false => Ok(BTreeMap::new()),
    }
}

/// Gives a machine that already runs NixOS its secrets and its identity mark.
pub async fn adopt_machine(
    world: &World,
    name: &MachineName,
    installation: &str,
    hardware: &Hardware,
) -> StepResult {
    let machine = find_machine(world, name)?;
    let mark = IdentityMark { booted: true, ..build_mark(world, name, installation) };
    let expected = on_node::ExpectedMachine {
        cluster: world.cluster.name.to_string(),
        hardware: hardware.clone(),
        erase: Vec::new(),
        foreign: true,
        managed: true,
        data: false,
        mark: Some(mark.clone()),
        any_mark: false,
    };
    let doing = "verifying the machine's identity";
    world.expect_new_identity(name).await.map_err(|error| from_exec_error(doing, &error))?;
    match world.exec(&on_node::confirm_identity(machine, &expected)).await {
        Ok(output) if output.status == 0 => {}
        Ok(output) if output.status == on_node::NOT_CONFIRMED => {
            return Err(permanent(from_exit_status(doing, &output).message));
        }
        Ok(output) => return Err(from_exit_status(doing, &output)),
        Err(error) => return Err(from_exec_error(doing, &error)),
    }
    // The mark says that the machine has everything it needs, so it is written last.
    let secrets = read_secret_files(world, name, None).await?;
    join::keep_running_kubernetes(world, machine, secrets.get(&format!("{SECRETS_DIR}/{}", Secret::Token)))
        .await?;
    run_checked(world, "writing its secrets", &on_node::deliver_secrets(machine, &secrets)).await?;
    run_checked(world, "writing the identity mark", &on_node::write_mark(machine, &mark)).await?;
    Ok(None)
}

/// The mark of an installation whose system has not booted yet.
fn build_mark(world: &World, name: &MachineName, installation: &str) -> IdentityMark {
    IdentityMark {
        cluster: world.cluster.name.to_string(),
        machine: name.to_string(),
        installation: installation.to_owned(),
        booted: false,
    }
}
