//! The real Terraform, OpenTofu and Lima take what nix8s gives them, and answer as it expects. A program that is not installed is
//! SKIPPED.

#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests are tests")]

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use nix8s_core::model::MachineName;
use nix8s_core::model::TerraformProgram;
use nix8s_core::model::VmSettings;
use nix8s_core::model::created::ResourceAction;
use nix8s_core::model::created::VmState;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::lima;
use nix8s_core::tool::terraform;
use nix8s_core::tool::terraform::EXIT_CODE_CHANGES;
use nix8s_core::tool::terraform::TerraformWorkdir;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::Processes;
use serde_json::json;

const CONTRACT: &str = include_str!("machines.tf");

/// A user's own file, with a resource that every Terraform has.
const OWN: &str = r#"
resource "terraform_data" "machine" {
  for_each         = var.machines
  input            = each.value.ip
  triggers_replace = each.value.size
}
"#;

fn name(text: &str) -> MachineName {
    text.parse().unwrap()
}

/// What the program answered; `None` if it is not installed.
async fn run(place: &Path, command: &Command) -> Option<Output> {
    match Processes::in_directory(place.to_owned()).run(command).await {
        Ok(output) => Some(output),
        Err(ExecError::Missing { .. }) => None,
        Err(error) => panic!("{:?}: {error}", command.argv),
    }
}

async fn terraform_does_what_it_said(program: TerraformProgram) {
    let place = tempfile::tempdir().unwrap();
    std::fs::write(place.path().join("main.tf"), OWN).unwrap();
    std::fs::write(place.path().join("contract.tf"), CONTRACT).unwrap();
    let dir = place.path().display().to_string();
    let at = TerraformWorkdir { program, plan: format!("{dir}/plan"), dir };
    let Some(ready) = run(place.path(), &at.init()).await else {
        return nix8s_lab::report_skipped(&format!("{} is not installed", program.as_str()));
    };
    assert_eq!(ready.status, 0, "{}", ready.stderr);
    let machine = |ip: &str, size: u32| {
        VmSettings::from_iter([("ip".to_owned(), json!(ip)), ("size".to_owned(), json!(size))])
    };
    let two = BTreeMap::from([(name("c-a"), machine("10.0.0.1", 1)), (name("c-b"), machine("10.0.0.2", 1))]);
    let user_data = |machines: &BTreeMap<MachineName, VmSettings>| {
        machines.keys().map(|name| (name.clone(), "#cloud-config\n".into())).collect()
    };
    let plan = async |machines: &BTreeMap<MachineName, VmSettings>| {
        let command = at.plan(&"c".parse().unwrap(), machines, &user_data(machines));
        let planned = run(place.path(), &command).await.unwrap();
        if planned.status != EXIT_CODE_CHANGES {
            assert_eq!(planned.status, 0, "{}", planned.stderr);
            return Vec::new();
        }
        let shown = run(place.path(), &at.show()).await.unwrap();
        let shown = terraform::parse_plan(&shown.stdout, |name| name.as_str().starts_with("c-")).unwrap();
        shown.changes.into_iter().map(|change| (change.machine.unwrap().to_string(), change.does)).collect()
    };
    let of = |name: &str, does| (name.to_owned(), does);
    assert_eq!(plan(&two).await, [of("c-a", ResourceAction::Create), of("c-b", ResourceAction::Create)]);
    let applied = run(place.path(), &at.apply()).await.unwrap();
    assert_eq!(applied.status, 0, "{}", applied.stderr);
    let output = run(place.path(), &at.output()).await.unwrap();
    let places = terraform::parse_addresses(&output.stdout).unwrap();
    assert_eq!(places[&name("c-b")].ip, "10.0.0.2".parse().ok());
    assert_eq!(plan(&two).await, [], "nothing has changed");

    let other = BTreeMap::from([(name("c-a"), machine("10.0.0.1", 2))]);
    assert_eq!(plan(&other).await, [of("c-a", ResourceAction::Replace), of("c-b", ResourceAction::Delete)]);

    // A plan that is carried out twice is refused, with an error that can be read.
    assert_eq!(run(place.path(), &at.apply()).await.unwrap().status, 0);
    let again = run(place.path(), &at.apply()).await.unwrap();
    assert_eq!(again.status, 1);
    assert!(
        terraform::find_first_error(&again.stderr).unwrap().starts_with("Saved plan is stale"),
        "{}",
        again.stderr
    );

    let command = at.plan(&"c".parse().unwrap(), &other, &user_data(&other));
    a_lock_is_reported(place.path(), program, command).await;

    // Without its state it would create the machine again, and knows none: planning takes that for a lost state.
    std::fs::remove_file(place.path().join("terraform.tfstate")).unwrap();
    assert_eq!(plan(&other).await, [of("c-a", ResourceAction::Create)]);
    let shown = run(place.path(), &at.show()).await.unwrap();
    assert!(terraform::parse_plan(&shown.stdout, |_| true).unwrap().known.is_empty());
}

/// Another process holds the lock of the state: its console, until that has read all its input.
async fn a_lock_is_reported(place: &Path, program: TerraformProgram, mut plan: Command) {
    let mut console = std::process::Command::new(program.as_str());
    console.arg("console").env("CHECKPOINT_DISABLE", "1").current_dir(place);
    let mut console = console.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let is_locked =
        || std::fs::read(place.join(".terraform.tfstate.lock.info")).is_ok_and(|info| !info.is_empty());
    while !is_locked() {
        assert_eq!(console.try_wait().unwrap(), None);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    plan.argv.retain(|word| !word.starts_with("-lock-timeout"));
    let locked = run(place, &plan).await.unwrap();
    assert!(
        terraform::find_first_error(&locked.stderr).unwrap().starts_with("Error acquiring the state lock")
    );
    let unlock = terraform::suggest_unlock_command(&plan, &locked.stderr).unwrap();
    assert_eq!(unlock.rsplit(' ').next().unwrap().len(), 36, "it names the lock: {unlock}");
    console.wait().unwrap();
}

#[tokio::test]
async fn terraform_does_what_it_has_planned() {
    terraform_does_what_it_said(TerraformProgram::Terraform).await;
}

#[tokio::test]
async fn opentofu_does_what_it_has_planned() {
    terraform_does_what_it_said(TerraformProgram::Tofu).await;
}

/// Copies Lima to where every user can run it; `None` if it is not installed.
fn install_lima(place: &Path) -> Option<()> {
    let path = std::env::var_os("PATH")?;
    let program =
        std::env::split_paths(&path).map(|directory| directory.join("limactl")).find(|path| path.exists())?;
    std::fs::copy(program, place.join("limactl")).unwrap();
    Some(())
}

/// Runs a command of Lima, which refuses root.
async fn lima(place: &Path, mut command: Command) -> Output {
    command.argv[0] = place.join("limactl").display().to_string();
    if let Some(file) = command.files.remove(lima::INSTANCE) {
        let path = place.join(lima::INSTANCE);
        std::fs::write(&path, file.text.expose()).unwrap();
        *command.argv.last_mut().unwrap() = path.display().to_string();
    }
    if rustix::process::getuid().is_root() {
        let user = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"];
        command.argv.splice(0..0, user.map(str::to_owned));
    }
    for name in ["HOME", "LIMA_HOME"] {
        command.environment.insert(name.to_owned(), place.display().to_string());
    }
    run(place, &command).await.unwrap()
}

#[tokio::test]
async fn lima_makes_the_machines_that_are_described_to_it() {
    let place = tempfile::tempdir().unwrap();
    std::fs::set_permissions(place.path(), Permissions::from_mode(0o777)).unwrap();
    if install_lima(place.path()).is_none() {
        return nix8s_lab::report_skipped("limactl is not installed");
    }
    if std::process::Command::new("qemu-img").arg("--version").output().is_err() {
        return nix8s_lab::report_skipped("qemu-img is not installed (Debian: qemu-utils)");
    }
    let image = place.path().join("image");
    std::fs::write(&image, [0; 4096]).unwrap();
    let key = lima::render_first_boot_script(
        &["ssh-ed25519 AAAA me".to_owned()],
        &"key".into(),
        "ssh-ed25519 AAAA host",
    );
    let machine = name("laptop-cp1");
    for (setting, value) in
        [("disk", json!("8GiB")), ("memory", json!("8GiB")), ("vmType", json!("qemu")), ("cpus", json!(1))]
    {
        let of = |key: &str, value| (key.to_owned(), value);
        let settings = VmSettings::from_iter([of("image", json!(image)), of(setting, value)]);
        let ports = lima::Ports::find_free(&machine, |_| false);
        let create = lima::create_vm(&machine, lima::render_instance(&machine, &settings, ports, &key));
        let created = lima(place.path(), create).await;
        assert_eq!(created.status, 0, "{settings:?}: {}", created.stderr);
        let listed = lima(place.path(), lima::list_vms()).await;
        assert_eq!(lima::parse_vms(&listed.stdout).unwrap()[&machine], VmState::Stopped);
        assert_eq!(lima::parse_ports(&listed.stdout, &machine), Some(ports));
        for command in [lima::resize_vm(&machine, &settings), lima::delete_vm(&machine)] {
            let output = lima(place.path(), command).await;
            assert_eq!(output.status, 0, "{settings:?}: {}", output.stderr);
        }
    }

    // To this description, the installed Lima is an outdated one.
    let settings = VmSettings::from_iter([("image".to_owned(), json!(image))]);
    let mut create = lima::create_vm(
        &machine,
        lima::render_instance(&machine, &settings, lima::Ports::find_free(&machine, |_| false), &key),
    );
    let file = create.files.get_mut(lima::INSTANCE).unwrap();
    file.text = file.text.expose().replace("\"2.0.0\"", "\"99.0.0\"").into();
    let refused = lima(place.path(), create).await;
    assert!(refused.status != 0 && refused.stderr.contains("requires Lima version"), "{}", refused.stderr);
}
