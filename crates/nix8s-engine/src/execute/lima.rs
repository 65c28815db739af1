//! Lets Lima create, start and destroy virtual machines on this computer.

use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::model::VmSettings;
use nix8s_core::model::created::CreatedMachine;
use nix8s_core::model::created::VmState;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::lima;
use nix8s_core::tool::lima::Ports;
use nix8s_core::tool::secrets;

use super::StepResult;
use super::creation::accept_host_keys;
use super::creation::read_record;
use super::creation::update_record;
use super::failure::permanent;
use super::failure::run_checked;
use super::failure::transient;
use crate::world::World;

/// Creates a machine, or starts it.
pub async fn start_machine(world: &World, name: &MachineName, settings: &VmSettings) -> StepResult {
    let listed = run_checked(world, "listing Lima's VMs", &lima::list_vms()).await?;
    let all = lima::parse_vms(&listed.stdout).map_err(|error| transient(error.to_string()))?;
    if !all.contains_key(name) {
        create_vm(world, name, settings).await?;
    } else if !read_record(world)?.machines.contains_key(name) {
        let ports = lima::parse_ports(&listed.stdout, name);
        let ports = ports.ok_or_else(|| permanent(format!("Lima reports no SSH port for {name}")))?;
        update_record(world, |record| {
            drop(record.machines.insert(name.clone(), build_record_entry(ports, settings)));
        })?;
    }
    let known = read_record(world)?.machines.remove(name).unwrap_or_default().settings;
    if all.get(name) == Some(&VmState::Stopped) && lima::has_other_size(&known, settings) {
        run_checked(world, "resizing the VM with Lima", &lima::resize_vm(name, settings)).await?;
        update_record(world, |record| {
            record.machines.entry(name.clone()).and_modify(|machine| machine.settings = settings.clone());
        })?;
    }
    if all.get(name) != Some(&VmState::Runs) {
        run_checked(world, "starting the VM with Lima", &lima::start_vm(name)).await?;
    }
    accept_host_keys(world).await?;
    Ok(None)
}

/// Builds a VM's entry in the record of created machines.
fn build_record_entry(ports: Ports, settings: &VmSettings) -> CreatedMachine {
    CreatedMachine {
        host: Some("127.0.0.1".to_owned()),
        port: Some(ports.ssh),
        api: Some(ports.api),
        settings: settings.clone(),
        ..CreatedMachine::default()
    }
}

async fn create_vm(world: &World, name: &MachineName, settings: &VmSettings) -> Result<(), Failure> {
    let command = secrets::request_first_boot_data(&world.cluster.name, &BTreeSet::from([name]));
    let output = run_checked(world, "generating the VM's first host key", &command).await?;
    let mut scripts =
        secrets::parse_first_boot(&output.stdout.into()).map_err(|error| transient(error.to_string()))?;
    let record = read_record(world)?;
    let is_used = |port: u16| record.machines.values().any(|machine| machine.port == Some(port));
    let ports = Ports::find_free(name, is_used);
    let instance = lima::render_instance(name, settings, ports, &scripts.remove(name).unwrap_or_default());
    // The VM is recorded before it exists, because an unrecorded VM would count as another user's.
    let machine = CreatedMachine { is_managed: true, ..build_record_entry(ports, settings) };
    update_record(world, |record| {
        record.ordered.insert(name.clone());
        record.machines.insert(name.clone(), machine);
    })?;
    run_checked(world, "creating the VM with Lima", &lima::create_vm(name, instance)).await?;
    Ok(())
}

/// Destroys a machine, with its disks.
pub async fn delete_machine(world: &World, name: &MachineName) -> StepResult {
    run_checked(world, "destroying the VM with Lima", &lima::delete_vm(name)).await?;
    update_record(world, |record| drop(record.machines.remove(name)))?;
    Ok(None)
}
