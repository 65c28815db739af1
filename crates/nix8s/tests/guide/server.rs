//! One server in QEMU, from the generic installer and an empty disk behind a RAID controller to a Ready node.

use nix8s_lab::FIRST;
use nix8s_lab::Firmware;
use nix8s_lab::Lab;
use nix8s_lab::LiveSystem;
use nix8s_lab::NEXT;
use nix8s_lab::Server;
use serde_json::Value;

use crate::user::User;
use crate::user::choose_k3s;
use crate::user::choose_kubeadm;
use crate::user::ready_nodes;

const ADDRESS: &str = Server::ADDRESS;

/// Switches to a system whose initrd cannot load the driver of the RAID controller, as an update would. The boot loader must start that
/// system once, and then the previous system.
fn boot_a_broken_system_once(user: &User<'_>, server: &mut Server) {
    let ssh = "nix8s ssh home-cp1 --";
    let before = user.run(&format!("{ssh} readlink /run/current-system"));
    user.run(&format!(
        r#"set -e
        broken=$(nix --extra-experimental-features "nix-command flakes" build --quiet --impure --no-link --print-out-paths --expr "
          ((builtins.getFlake \"path:$(echo ~/.local/state/nix8s/home/flakes/*)\").nixosConfigurations.home-cp1.extendModules {{
            modules = [{{ boot.kernelParams = [\"modprobe.blacklist=megaraid_sas\"]; }}]; }}).config.system.build.toplevel")
        added=$(nix-store --query --requisites $broken | grep -vxFf <(nix-store --query --requisites {}))
        nix-store --export $added | {ssh} nix-store --import
        program=~/bin/nix8s-node; [ -e $program ] || program=~/bin/nix8s
        {ssh} install -D /dev/stdin /var/lib/nix8s/bin/nix8s-test < $program
        {ssh} /var/lib/nix8s/bin/nix8s-test on-node switch --reboot auto --nonce broken --window 3600 $broken"#,
        before.trim()
    ));
    server.wait_for_line("nix8s-root was not found");
    wait_for_boot_from_disk(server);
    user.wait_until(&format!("{ssh} cat /var/lib/nix8s/switch/ended.json | grep 'it did not come up'"));
    assert_eq!(user.run(&format!("{ssh} readlink /run/current-system")), before);
}

/// Waits until an initrd has found the root file system, which must be behind the RAID controller.
fn wait_for_boot_from_disk(server: &mut Server) {
    let drivers = server.wait_for_line("nix8s-root has the drivers ");
    assert!(drivers.contains("megaraid_sas"), "{drivers}");
}

/// Builds the generic installer, and boots the server from it. Returns the fingerprint that the console shows.
pub fn boot_from_stick(lab: &Lab, user: &User<'_>, settings: &Value) -> (Server, String) {
    // The lock file in that directory names the lab's nixpkgs.
    let built = user
        .run("(cd ~/project && echo {} > nix8s.yaml && nix8s iso build && realpath installer.iso/iso/*.iso)");
    // kubeadm refuses a single processor, and a second processor slows the emulator down.
    let processors = if settings["distribution"] == "kubeadm" { 2 } else { 1 };
    let mut server =
        lab.start_server(Firmware::Uefi, LiveSystem::Image(built.lines().last().unwrap()), processors);
    server.wait_for_line(&format!("Address:   {ADDRESS}"));
    let fingerprint = server.wait_for_line("Host key:  ");
    (server, fingerprint)
}

/// Follows the guide from the USB stick on, as an ordinary user, and checks that Kubernetes runs as it would on NixOS.
fn install_from_stick(lab: &Lab, user: &User<'_>, settings: &Value) -> Server {
    user.become_ordinary();
    let (mut server, fingerprint) = boot_from_stick(lab, user, settings);
    assert_eq!(ready_nodes(&user.follow_guide(&[fingerprint], settings)), ["home-cp1"]);
    wait_for_boot_from_disk(&mut server);
    assert!(user.run("nix8s ssh home-cp1 -- bootctl status").contains("Product: systemd-boot"));
    // This file exists only with cgroup v2, and the slice only if the kubelet lets systemd manage its groups.
    user.run("nix8s ssh home-cp1 -- test -e /sys/fs/cgroup/kubepods.slice/cgroup.controllers");
    server
}

#[test]
#[ignore = "takes minutes: make test-machine"]
fn an_empty_server_becomes_a_ready_node_with_kubeadm() {
    let Some(lab) = Lab::with_server_or_skip(FIRST).filter(|lab| lab.provide_program_or_skip("helm")) else {
        return;
    };
    install_from_stick(&lab, &User::new(&lab), &choose_kubeadm());
}

#[test]
#[ignore = "takes minutes: make test-machine"]
fn an_empty_server_becomes_a_ready_node_with_k3s_and_survives_a_broken_system() {
    let Some(lab) = Lab::with_server_or_skip(NEXT) else { return };
    let user = User::new(&lab);
    let mut server = install_from_stick(&lab, &user, &choose_k3s());

    // k3s would only slow the emulator down.
    user.run("nix8s ssh home-cp1 -- 'rm /var/lib/nix8s/k3s.yaml; systemctl stop k3s; k3s-killall.sh > /dev/null 2>&1'");
    boot_a_broken_system_once(&user, &mut server);
}

#[test]
#[ignore = "takes minutes: make test-machine"]
fn a_server_with_debian_and_a_bios_is_installed_by_kexec_and_survives_a_broken_system() {
    let Some(lab) = Lab::with_server_or_skip(NEXT) else { return };
    let user = User::new(&lab);
    let mut server = lab.start_server(Firmware::Bios, LiveSystem::Debian, 1);
    let key = server.wait_for_line(" has the host key ");
    let fingerprint = key.split(' ').nth(1).unwrap();
    user.wait_until(&format!("ssh-keyscan -t ed25519 {ADDRESS}"));
    user.run(&format!(
        "nix8s init {ADDRESS} --accept-host-key {fingerprint} --disk {ADDRESS}={}",
        Server::DISK
    ));
    user.adapt_project(&choose_k3s());
    user.run(&format!(
        "echo 'provisioning: {{ nixos-anywhere: {{ kexec: {} }} }}' >> nix8s.yaml",
        server.kexec_archive().display()
    ));

    user.run("nix8s secrets generate && nix8s apply --phase provisioning");
    assert!(server.wait_for_line("installer has the host key ").contains(fingerprint));
    wait_for_boot_from_disk(&mut server);
    boot_a_broken_system_once(&user, &mut server);
}
