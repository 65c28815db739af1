//! The hardware of an only server changes, and the server keeps its data. It has 2 GB of memory, and the defaults of a new project.

use nix8s_lab::FIRST;
use nix8s_lab::Lab;
use nix8s_lab::Server;
use serde_json::json;

use crate::server::boot_from_stick;
use crate::user::User;
use crate::user::choose_k3s;

const SSH: &str = "nix8s ssh home-cp1 --";
const KUBECTL: &str = "kubectl --kubeconfig ~/.local/state/nix8s/home/k8s/kubeconfig";
const DATA: &str = "/var/lib/nix8s-data";

#[test]
#[ignore = "takes more than an hour: make test-machine"]
fn a_server_keeps_its_data_through_five_changes_of_its_hardware() {
    let Some(lab) = Lab::with_server_or_skip(FIRST) else { return };
    let user = User::new(&lab);
    let mut server = install(&lab, &user);

    // A boot takes minutes, so the disks change their order, the card moves, and a blank disk is connected at once.
    restart_with(&user, &mut server, "index=2 disks='data system added'");
    assert_waits(&user, "disk-has-other-name");
    // A user who only follows the note has no trouble with names afterwards. This user keeps them for the last change.
    user.run("sed -i 's#/dev/vda#/dev/vdx#; s#/dev/vdb#/dev/vda#; s#/dev/vdx#/dev/vdb#' nix8s.yaml");
    assert_is_settled(&user);

    user.run("sed -i 's#/dev/vda]#/dev/vda, /dev/disk/by-id/virtio-added]#' nix8s.yaml && nix8s apply --yes");
    user.run(&format!("{SSH} 'touch {DATA}/1/kept && umount {DATA}/1 && ! mkdir {DATA}/1/volume'"));
    assert_waits(&user, "data-disk-is-not-mounted");
    user.run(&format!("{SSH} systemctl start {DATA}/1"));
    assert_is_settled(&user);

    restart_with(&user, &mut server, "index=3 board=57");
    assert_waits(&user, "has-other-mainboard");
    user.run("nix8s node accept home-cp1");
    assert_is_settled(&user);

    replace_system_disk(&user, &mut server);
    assert_is_settled(&user);
    user.run(&format!("{SSH} test -e {DATA}/1/kept"));
}

fn install(lab: &Lab, user: &User<'_>) -> Server {
    let (address, mut settings) = (Server::ADDRESS, choose_k3s());
    settings["version"] = json!(FIRST.rsplit_once('.').unwrap().0);
    settings["gates"] = json!({ "soak": "1s", "timeout": "20m" });
    user.run("echo \"memory=2048 disks='system data'\" > ~/server/hardware");
    let (mut server, key) = boot_from_stick(lab, user, &settings);
    user.run(&format!("nix8s init {address} --accept-host-key {key} --disk {address}=/dev/vda"));
    user.adapt_project(&settings);
    user.run(r#"sed -i -E 's#disk: "?/dev/disk/by-id/virtio-system"?#disks: { main: /dev/vda, data: [/dev/vdb] }#' nix8s.yaml && grep vdb nix8s.yaml"#);
    user.run("nix8s secrets generate && nix8s apply");
    server.wait_for_line("nix8s-root has the drivers ");
    user.run(&format!("{SSH} 'echo precious > {DATA}/0/file' && {KUBECTL} create secret generic kept"));
    user.wait_until(&format!(
        "{KUBECTL} --namespace=kube-system rollout status deployment/coredns --timeout=20s"
    ));
    user.run(&format!(
        "{KUBECTL} wait node/home-cp1 --for=condition=MemoryPressure=False && {SSH} free --mebi"
    ));
    server
}

fn replace_system_disk(user: &User<'_>, server: &mut Server) {
    user.run("nix8s backup now && touch ~/server/insert-stick");
    reboot_with(user, "disks='new data added'");
    let key = server.wait_for_line("Host key:  ");
    user.wait_until(&format!("ssh-keyscan -t ed25519 {}", Server::ADDRESS));
    assert_ne!(
        user.try_run(&format!("nix8s apply --yes --accept-host-key home-cp1={key} --erase home-cp1")).1,
        0
    );
    assert_waits(user, "disk-name-is-unreliable");
    user.run(
        "sed -i 's#/dev/vdb#/dev/disk/by-id/virtio-new#; s#/dev/vda#/dev/disk/by-id/virtio-data#' nix8s.yaml",
    );
    // The record of the card's name was on the dead disk.
    user.run("nix8s plan --erase home-cp1 | grep eno3 && sed -i s/eno1/eno3/ nix8s.yaml");
    assert_ne!(user.try_run("nix8s apply --yes --erase home-cp1").1, 0);
    user.wait_until(&format!("{SSH} test -e {DATA}/0/file"));
    user.run("nix8s restore home --from newest --confirm home");
}

fn reboot_with(user: &User<'_>, hardware: &str) {
    user.run(&format!("echo \"{hardware}\" >> ~/server/hardware; {SSH} 'sync; systemd-run --on-active=1 systemctl reboot --force'"));
}

fn restart_with(user: &User<'_>, server: &mut Server, hardware: &str) {
    reboot_with(user, hardware);
    server.wait_for_line("nix8s-root has the drivers ");
    user.wait_until(&format!("sleep 4; {KUBECTL} --request-timeout=10s get --raw /readyz"));
}

fn assert_waits(user: &User<'_>, kind: &str) {
    // While Kubernetes starts, the emulated server may answer too late.
    user.wait_until(&format!(
        r#"nix8s plan -o json | jq --exit-status '.plans[0].waits[] | select(.reason.kind == "{kind}")'"#
    ));
}

fn assert_is_settled(user: &User<'_>) {
    user.run(
        "nix8s apply --yes && nix8s plan -o json | jq --exit-status '.plans[0] | .steps + .waits == []'",
    );
    user.run(&format!("{SSH} grep precious {DATA}/0/file && {KUBECTL} get secret kept"));
}
