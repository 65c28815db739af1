//! A cluster with machines of several provisioners, one of which is created by Terraform or OpenTofu: a host that is switched on for it, and set up
//! from its user data as cloud-init would.

use std::fs;
use std::path::Path;
use std::sync::mpsc;
use std::sync::mpsc::Receiver;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use nix8s_lab::Distribution;
use nix8s_lab::FIRST;
use nix8s_lab::Host;
use nix8s_lab::Lab;
use serde_json::Value;

use crate::real::edit;
use crate::real::is_well;
use crate::real::nix8s;
use crate::real::secrets;

const CONTRACT: &str = include_str!("../../../nix8s-engine/tests/machines.tf");

/// A user's own file. Creating a machine means asking for it in a directory, and waiting until it is there.
const FILES: &str = r#"
resource "terraform_data" "machine" {
  for_each = var.machines
  input    = each.value.ip
  provisioner "local-exec" {
    command     = "printf %s \"$DATA\" > \"$NAME.part\"; mv \"$NAME.part\" \"$NAME.wanted\"; until [ -e \"$NAME\" ]; do sleep 0.2; done"
    working_dir = pathexpand("~/cloud")
    environment = { NAME = each.key, DATA = var.user_data[each.key] }
  }
}
"#;

/// Switches a host on, and gives it the keys in its user data and no others.
fn first_boot(host: &Host<'_>, user_data: &str) {
    host.power_on();
    let data: Value = serde_json::from_str(user_data.split_once('\n').unwrap().1).unwrap();
    let text = |path: &str| data.pointer(path).and_then(Value::as_str).unwrap();
    host.sh(&format!(
        "echo '{}' > /root/.ssh/authorized_keys; cd /etc/ssh; rm ssh_host_*; umask 077
         echo '{}' > ssh_host_ed25519_key; echo '{}' > ssh_host_ed25519_key.pub; systemctl try-restart ssh sshd",
        text("/users/0/ssh_authorized_keys/0"),
        text("/ssh_keys/ed25519_private").trim_end(),
        text("/ssh_keys/ed25519_public"),
    ));
}

/// Creates the machine that is asked for, unless the test ends before.
fn cloud(host: &Host<'_>, name: &str, place: &Path, is_over: &Receiver<()>) {
    while is_over.recv_timeout(Duration::from_millis(200)) == Err(RecvTimeoutError::Timeout) {
        if let Ok(user_data) = fs::read_to_string(place.join(format!("{name}.wanted"))) {
            first_boot(host, &user_data);
            return fs::write(place.join(name), "").unwrap();
        }
    }
}

/// Installs the lab's cluster. Its `cp1` is created by this program, `terraform` or `tofu`, if this computer has it.
pub fn install(lab: &Lab, program: &str) {
    secrets(lab);
    if !lab.provide_program_or_skip(program) {
        nix8s(lab, &["apply", "--yes"], 0);
        return;
    }
    edit(lab, |text| {
        text.replace("cp1: { node: metal,", "cp1: { node: metal, provisioner: terraform,").replace(
            "provisioning:\n",
            &format!("provisioning:\n  terraform: {{ dir: ./machines, binary: {program} }}\n"),
        )
    });
    let (machines, place) = (lab.home().join("flake/machines"), lab.home().join("cloud"));
    for directory in [&machines, &place] {
        fs::create_dir(directory).unwrap();
    }
    fs::write(machines.join("main.tf"), FILES).unwrap();
    fs::write(machines.join("contract.tf"), CONTRACT).unwrap();
    let host = lab.host("cp1");
    host.power_off();
    std::thread::scope(|scope| {
        // Dropping the sender says that it is over, also when this panics.
        let (_running, is_over) = mpsc::channel();
        scope.spawn(move || cloud(&host, "prod-cp1", &place, &is_over));
        let output = nix8s(lab, &["apply", "--yes"], 0);
        assert!(output.contains("Terraform"), "{output}");
    });
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_machine_of_terraform_and_one_that_is_there_are_one_cluster() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &["cp1", "w1"]) else { return };
    lab.write_cluster(Distribution::K3s, FIRST, &[]);
    install(&lab, "terraform");
    is_well(&lab, &["prod-cp1", "prod-w1"], &Distribution::K3s.version(FIRST));
}
