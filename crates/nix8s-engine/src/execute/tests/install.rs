//! Installing a machine: only disks that it has confirmed are erased.

use std::sync::Arc;

use nix8s_core::model::Distribution;
use nix8s_core::model::EraseScope;
use nix8s_core::model::Provisioner;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::tool::on_node;

use super::effects::failure;
use super::effects::run;
use crate::execute::blocked;
use crate::execute::blocked::ObstacleReporter;
use crate::execute::run_effect;
use crate::port::ExecError;
use crate::port::Store;
use crate::testing::*;

fn install() -> Effect {
    install_over(false)
}

/// An installation, onto a running installer or over an existing system.
fn install_over(kexec: bool) -> Effect {
    Effect::Install {
        machine: name("w1"),
        provisioner: Provisioner::NixosAnywhere,
        system: system("a"),
        version: "v1.34.1".parse().unwrap(),
        scope: EraseScope::System,
        installation: "w1-1".to_owned(),
        hardware: hardware("w1"),
        again: false,
        kexec,
        remote: false,
        needs: None,
    }
}

/// The system to install is in the local store.
fn builds(fakes: &Fakes) {
    fakes.exec.on(
        "nix build",
        [succeed_with("/nix/store/disko".to_owned()), succeed_with(system("a").to_string())],
    );
    fakes.exec.on("on-node probe", [succeed_with(serde_json::to_string(&probe("w1")).unwrap())]);
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_denies_being_the_planned_one_is_not_installed() {
    let fakes = Fakes::new();
    builds(&fakes);
    fakes.exec.on("confirm", [fail_with(on_node::NOT_CONFIRMED, "disk QM00001 is not there")]);
    let failure = failure(run(&fakes, Distribution::K3s, install()).await);
    assert_eq!(failure.class, FailureClass::Permanent);
    assert!(failure.message.contains("QM00001"), "{failure:?}");
    assert!(fakes.exec.list_commands_with("nixos-anywhere").is_empty());
}

/// The host key that the machine passes on to an installer.
const HOST_KEY: &str = "ssh-ed25519 AAAA\n";

/// An installer shows the machine's host key at its own port, for which no host key is known yet.
#[tokio::test(start_paused = true)]
async fn an_installer_is_identified_by_the_host_key_that_the_machine_reports() {
    let installed = async |confirmation: &str| {
        let fakes = Fakes::new();
        builds(&fakes);
        fakes.exec.on("confirm", [succeed_with(confirmation)]);
        let mut cluster = cluster(Distribution::K3s, &["w1"]);
        let machine = cluster.machines.get_mut(&name("w1")).unwrap();
        Arc::get_mut(machine).unwrap().ssh.port = 2222;
        let (says, _) = blocked::channel();
        let done =
            run_effect(&fakes.world(cluster), &install_over(true), &mut ObstacleReporter::new(0, says)).await;
        let reached =
            fakes.exec.reached.lock().unwrap().iter().map(|ssh| (ssh.port, ssh.host_key.clone())).collect();
        (done, reached, fakes.exec.list_commands_with("sshd"))
    };
    let (done, reached, answers): (_, Vec<_>, _) = installed(HOST_KEY).await;
    assert_eq!(done, Ok(None));
    let key = Some(HOST_KEY.trim().to_owned());
    assert_eq!(reached, [(2222, key.clone()), (22, key)]);
    // If it stays in the installer, nix8s finds it at the configured address.
    assert!(answers.len() == 1 && answers[0].ends_with("sshd -D -p 2222"), "{answers:?}");

    let (done, reached, _) = installed("").await;
    assert!(failure(done).message.contains("no SSH host key in /etc/ssh"));
    assert_eq!(reached, []);
}

/// Another kernel may give the confirmed name to another disk.
#[tokio::test(start_paused = true)]
async fn rule_15_disks_are_confirmed_once_more_by_the_installer_that_erases_them() {
    let fakes = Fakes::new();
    builds(&fakes);
    let denial = "/dev/sda is the disk \"S2\", not \"S1\"";
    fakes.exec.on("confirm", [succeed_with(HOST_KEY), fail_with(on_node::NOT_CONFIRMED, denial)]);
    let failure = failure(run(&fakes, Distribution::K3s, install_over(true)).await);
    assert!(failure.message.contains(denial), "{failure:?}");
    let ran = fakes.exec.list_commands_with("nixos-anywhere");
    assert_eq!(ran.len(), 1);
    assert!(ran[0].ends_with("--phases kexec"), "{ran:?}");

    let fakes = Fakes::new();
    builds(&fakes);
    fakes.exec.on("confirm", [succeed_with(HOST_KEY)]);
    fakes.exec.on("secrets files", [succeed_with("{}".to_owned())]);
    run(&fakes, Distribution::K3s, install_over(true)).await.unwrap();
    assert_eq!(fakes.exec.list_commands_with("confirm").len(), 2);
    let ran = fakes.exec.list_commands_with("nixos-anywhere");
    assert_eq!(ran.len(), 2);
    assert!(ran[1].contains("root@") && ran[1].ends_with("--phases disko,install,reboot"), "{ran:?}");
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_cannot_be_asked_is_not_installed() {
    let fakes = Fakes::new();
    builds(&fakes);
    fakes.exec.on("confirm", [Reply::Error(ExecError::Lost)]);
    let failure = failure(run(&fakes, Distribution::K3s, install()).await);
    assert_eq!(failure.class, FailureClass::Transient);
    assert!(fakes.exec.list_commands_with("nixos-anywhere").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_system_that_is_not_the_planned_one_is_not_installed() {
    let fakes = Fakes::new();
    fakes.exec.on(
        "nix build",
        [succeed_with("/nix/store/disko".to_owned()), succeed_with(system("b").to_string())],
    );
    let failure = failure(run(&fakes, Distribution::K3s, install()).await);
    assert_eq!(failure.class, FailureClass::Permanent);
    assert!(failure.message.contains("the build produced /nix/store/b"), "{failure:?}");
    assert!(fakes.exec.list_commands_with("confirm").is_empty());
}

/// The installed machine has another host key than the installer. If the installer's key stays accepted, the
/// installation still succeeds.
#[tokio::test(start_paused = true)]
async fn the_installers_host_key_is_recorded_and_forgotten_after_the_installation() {
    let fakes = Fakes::new();
    builds(&fakes);
    fakes.exec.on("confirm", [succeed_with("ssh-ed25519 c2ltdWxhdGVk root@nixos\n")]);
    fakes.exec.on("secrets files", [succeed_with("{}".to_owned())]);
    fakes.exec.on("secrets settled", [fail_with(1, "error: no room")]);
    let note = run(&fakes, Distribution::K3s, install()).await.unwrap();
    assert!(note.unwrap().contains("no room"));
    assert_eq!(fakes.exec.list_commands_with("--installer-key ssh-ed25519 c2ltdWxhdGVk").len(), 1);
    assert_eq!(fakes.exec.list_commands_with("secrets settled").len(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_installation_that_failed_names_its_log() {
    let fakes = Fakes::new();
    builds(&fakes);
    fakes.exec.on("secrets files", [succeed_with("{}".to_owned())]);
    fakes.exec.on("nixos-anywhere", [fail_with(1, "error: disko broke off")]);
    fakes.store.write("nodes/w1/install.log", b"all of it").unwrap();
    let failure = failure(run(&fakes, Distribution::K3s, install()).await);
    assert!(
        failure.message.ends_with("disko broke off; the full log is in /nodes/w1/install.log"),
        "{failure:?}"
    );
}
