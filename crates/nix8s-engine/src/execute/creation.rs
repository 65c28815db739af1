//! Creates virtual machines with `terraform plan` and `terraform apply`.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::model::Terraform;
use nix8s_core::model::TerraformFiles;
use nix8s_core::model::VmSettings;
use nix8s_core::model::created::Created;
use nix8s_core::model::created::CreatedMachine;
use nix8s_core::model::created::TerraformPlan;
use nix8s_core::model::provision::terraform::find_backend_variable;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::error_messages::find_known_message;
use nix8s_core::tool::secrets;
use nix8s_core::tool::terraform;
use nix8s_core::tool::terraform::EXIT_CODE_CHANGES;
use nix8s_core::tool::terraform::TerraformWorkdir;
use nix8s_core::tool::terraform::find_cloud;
use nix8s_core::value::redacted::reference;

use super::StepResult;
use super::failure::from_exec_error;
use super::failure::from_exit_status;
use super::failure::permanent;
use super::failure::run_checked;
use super::failure::transient;
use super::failure::with_hint;
use crate::state::created;
use crate::state::layout;
use crate::user_secrets;
use crate::world::World;

/// The README that explains the Terraform directory inside the state directory.
const TERRAFORM_README: &[u8] = b"Written by nix8s. If the configuration names no other place for it, terraform.tfstate here is the only record of
which servers are yours: keep it.\n";

/// Asks Terraform what it would change, and records the answer.
pub async fn plan_machines(
    world: &World,
    digest: &str,
    machines: &BTreeMap<MachineName, VmSettings>,
) -> StepResult {
    let terraform = require_terraform(world)?;
    let at = locate_files(world, terraform);
    let machines = prepare_files(world, terraform, machines)?;
    let names: BTreeSet<&MachineName> = machines.keys().collect();
    run_terraform(world, "preparing Terraform", &at.init(), &[0]).await?;
    let command = secrets::request_first_boot_data(&world.cluster.name, &names);
    let output = run_checked(world, "generating the keys of new machines", &command).await?;
    let user_data = secrets::parse_first_boot(&output.stdout.into()).map_err(|e| transient(e.to_string()))?;
    let planning = at.plan(&world.cluster.name, &machines, &user_data);
    let planned = run_terraform(world, "planning with Terraform", &planning, &[0, EXIT_CODE_CHANGES]).await?;
    if let Some(variable) = terraform::find_undeclared_variable(&planned.stdout) {
        let message = format!(
            "the Terraform files do not declare the variable {variable}, without which nix8s cannot log in to the machines"
        );
        return Err(permanent(message));
    }
    let asked = Some(world.ports.clock.now());
    if planned.status == EXIT_CODE_CHANGES {
        let shown = run_terraform(world, "reading Terraform's plan", &at.show(), &[0]).await?;
        let known = read_record(world)?.machines;
        let is_machine = |name: &MachineName| machines.contains_key(name) || known.contains_key(name);
        let shown = terraform::parse_plan(&shown.stdout, is_machine).map_err(|e| permanent(e.to_string()))?;
        let (changes, known) = (shown.changes, shown.known);
        if !machines.is_empty() && known.is_empty() && changes.iter().all(|change| change.machine.is_none()) {
            let message = format!(
                "no Terraform resource in {} belongs to a machine: create machines with `for_each = var.machines`, so that the \
                 resource addresses contain the machine names",
                at.dir
            );
            return Err(permanent(message));
        }
        let count = changes.len();
        let planned = Some(TerraformPlan { digest: digest.to_owned(), changes, known, dir: at.dir });
        update_record(world, |record| (record.asked, record.planned) = (asked, planned))?;
        return Ok(Some(format!("Terraform would change {count} of its resources")));
    }
    record_outputs(world, &at, &machines).await?;
    let applied = Some(digest.to_owned());
    update_record(world, |record| (record.asked, record.applied, record.planned) = (asked, applied, None))?;
    Ok(Some("Terraform has nothing to change".to_owned()))
}

/// Applies Terraform's saved plan, and records the machines' addresses. After a failure, Terraform has to plan again.
pub async fn create_machines(world: &World, digest: &str, new: &BTreeSet<MachineName>) -> StepResult {
    let at = locate_files(world, require_terraform(world)?);
    if read_record(world)?.planned.as_ref().is_none_or(|plan| plan.digest != digest) {
        return Err(transient("Terraform's plan has changed since it was checked"));
    }
    // The machines are recorded before they exist, so that nix8s manages every machine that a failed apply leaves behind.
    update_record(world, |record| {
        record.planned = None;
        record.ordered.extend(new.iter().cloned());
    })?;
    let applied = run_terraform(world, "creating machines with Terraform", &at.apply(), &[0]).await;
    let probed = record_outputs(world, &at, &BTreeMap::new()).await;
    applied?;
    probed?;
    update_record(world, |record| record.applied = Some(digest.to_owned()))?;
    Ok(None)
}

/// Records the addresses of Terraform's machines, and accepts the host keys of new machines.
async fn record_outputs(
    world: &World,
    at: &TerraformWorkdir,
    machines: &BTreeMap<MachineName, VmSettings>,
) -> Result<(), Failure> {
    let output = run_terraform(world, "reading Terraform's outputs", &at.output(), &[0]).await?;
    let places = terraform::parse_addresses(&output.stdout).map_err(|e| permanent(e.to_string()))?;
    update_record(world, |record| {
        // Lima's machines stay in the record. Only they have an API port on this computer.
        let before = std::mem::take(&mut record.machines);
        let (of_lima, before): (BTreeMap<_, _>, BTreeMap<_, _>) =
            before.into_iter().partition(|(_, machine)| machine.api.is_some());
        record.machines = of_lima;
        for (name, place) in places {
            let before = before.get(&name);
            let configured = || Some(world.cluster.machines.get(&name)?.vm.as_deref()?.settings.clone());
            let settings = machines.get(&name).cloned().or_else(configured);
            let settings =
                settings.or_else(|| before.map(|before| before.settings.clone())).unwrap_or_default();
            let is_managed = record.ordered.contains(&name) || before.is_some_and(|before| before.is_managed);
            record.machines.insert(name, CreatedMachine { is_managed, settings, ..place });
        }
    })?;
    accept_host_keys(world).await
}

/// Accepts the host keys that new machines were given, at the addresses in the record.
pub(super) async fn accept_host_keys(world: &World) -> Result<(), Failure> {
    let Created { machines, ordered, .. } = read_record(world)?;
    let there: BTreeSet<&MachineName> = ordered.iter().filter(|name| machines.contains_key(*name)).collect();
    if there.is_empty() {
        return Ok(());
    }
    run_checked(
        world,
        "accepting the host keys of new machines",
        &secrets::accept_first_boot_keys(&world.cluster.name, &there),
    )
    .await?;
    update_record(world, |record| record.ordered.retain(|name| !there.contains(name)))
}

fn require_terraform(world: &World) -> Result<&Terraform, Failure> {
    let terraform = world.cluster.terraform.as_ref();
    terraform.ok_or_else(|| permanent("no machine of the configuration is created by Terraform"))
}

/// The directory in which Terraform works, and the file with its plan.
fn locate_files(world: &World, terraform: &Terraform) -> TerraformWorkdir {
    let state = world.state_dir();
    let dir = match &terraform.files {
        TerraformFiles::Own { dir, .. } => dir.clone(),
        TerraformFiles::Written { .. } => format!("{state}/{}", layout::TERRAFORM),
    };
    TerraformWorkdir { program: terraform.program, dir, plan: format!("{state}/{}", layout::TERRAFORM_PLAN) }
}

/// Writes the Terraform files, unless the user provides them. Returns the machines' settings in the form that the files expect.
fn prepare_files(
    world: &World,
    terraform: &Terraform,
    machines: &BTreeMap<MachineName, VmSettings>,
) -> Result<BTreeMap<MachineName, VmSettings>, Failure> {
    let store = &world.ports.store;
    let written = |path: &str, bytes: &[u8]| {
        store.write(path, bytes).map_err(|error| transient(format!("writing {path}: {error}")))
    };
    // Writing the README also creates the private directory for the plan file.
    written(layout::TERRAFORM_README, TERRAFORM_README)?;
    let TerraformFiles::Written { provider, backend } = &terraform.files else {
        return Ok(machines
            .iter()
            .map(|(name, settings)| (name.clone(), add_role_and_ip(world, name, settings)))
            .collect());
    };
    let cloud = find_cloud(provider)
        .ok_or_else(|| permanent(format!("there are no Terraform files for {provider}")))?;
    let machines: BTreeMap<_, _> =
        machines.iter().map(|(name, settings)| (name.clone(), cloud.translate_settings(settings))).collect();
    written(layout::TERRAFORM_FILE, cloud.render_main_file(backend.as_ref(), machines.values()).as_bytes())?;
    Ok(machines)
}

/// Adds a machine's role and IP address to its settings, for users' own Terraform files.
fn add_role_and_ip(world: &World, name: &MachineName, settings: &VmSettings) -> VmSettings {
    let mut settings = settings.clone();
    if let Some(machine) = world.cluster.machines.get(name) {
        let ip = machine.vm.as_ref().and_then(|vm| vm.ip);
        let role = serde_json::to_value(machine.role).expect("a word");
        settings.entry("role").or_insert(role);
        settings.entry("ip").or_insert_with(|| ip.map(|ip| ip.to_string()).into());
    }
    settings
}

pub(super) fn read_record(world: &World) -> Result<Created, Failure> {
    created::read(&*world.ports.store)
        .map_err(|error| transient(format!("reading {}: {error}", layout::CREATED_MACHINES)))
}

/// Reads, changes and saves the record of created machines. Each call reads it, because steps for other machines change it too.
pub(super) fn update_record(world: &World, change: impl FnOnce(&mut Created)) -> Result<(), Failure> {
    let mut record = read_record(world)?;
    change(&mut record);
    created::save(&*world.ports.store, &record)
        .map_err(|error| transient(format!("writing {}: {error}", layout::CREATED_MACHINES)))
}

/// Gives Terraform the secrets that the backend refers to.
async fn add_backend_secrets(world: &World, mut command: Command) -> Result<Command, String> {
    let Some(TerraformFiles::Written { backend: Some(backend), .. }) =
        world.cluster.terraform.as_ref().map(|terraform| &terraform.files)
    else {
        return Ok(command);
    };
    for (key, value) in backend.as_object().into_iter().flatten() {
        if let Some(text) = value.as_str().filter(|text| reference::has_reference(text))
            && let Some(variable) = find_backend_variable(backend["type"].as_str().unwrap_or_default(), key)
        {
            let resolved = user_secrets::resolve_with(world, text, reference::resolve_text).await?;
            command.environment.insert(variable.to_owned(), resolved.expose().to_owned());
        }
    }
    Ok(command)
}

/// Runs Terraform, and extracts the error from the middle of its output. `good` lists the exit codes that count as success.
async fn run_terraform(
    world: &World,
    doing: &str,
    command: &Command,
    good: &[i32],
) -> Result<Output, Failure> {
    let command = &add_backend_secrets(world, command.clone())
        .await
        .map_err(|why| transient(format!("{doing}: {why}")))?;
    let output = world.exec(command).await.map_err(|error| from_exec_error(doing, &error))?;
    if good.contains(&output.status) {
        return Ok(output);
    }
    let failure = match terraform::find_first_error(&output.stderr) {
        Some(error) => transient(format!("{doing}: {error}")),
        None => from_exit_status(doing, &output),
    };
    Err(match find_known_message(command, &output) {
        Some(known) => {
            let unlock = terraform::suggest_unlock_command(command, &output.stderr);
            let advice = unlock
                .map(|unlock| format!("{}: if no other process is running, run `{unlock}`", known.hint));
            Failure { class: known.class, ..with_hint(failure, advice.as_deref().unwrap_or(known.hint)) }
        }
        None => failure,
    })
}
