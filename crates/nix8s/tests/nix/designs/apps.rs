//! The apps of the earlier tools, started with `nix run` in the order of their documents.

use super::project::Project;

#[test]
fn the_apps_of_cozystack_bootstrap_install_and_remove_a_simulated_cluster() {
    let Some(project) = Project::in_lab("bootstrap", &[]) else { return };
    project.run("nix run .#validate; nix run .#dry-run -- --simulate");
    project.run("nix run .#deploy-cp1 -- --simulate --yes");
    for phase in ["provision", "kubernetes", "cozystack"] {
        project.run(&format!("nix run .#bootstrap -- --simulate --yes --phase {phase}"));
    }
    project.run("nix run .#bootstrap -- --simulate --yes; nix run .#status -- --simulate");
    project.expect("nix run .#rebuild-worker1 -- --simulate", &["worker1: switch"]);
    project.run("nix run .#reset -- --simulate --confirm prod-cluster");
}

#[test]
fn the_lima_apps_of_nix8s_0_6_start_and_stop_simulated_machines() {
    let Some(project) = Project::in_lab("flake-parts", &[]) else { return };
    project.run("nix run .#lima-up-dev -- --simulate --yes; nix run .#lima-status-dev -- --simulate");
    project.expect("nix run .#rebuild-dev-all -- --simulate", &["dev-agent: switch", "dev-server: switch"]);
    project.run("nix run .#lima-down-dev -- --simulate");
}

#[test]
fn the_apps_of_nix8s_0_6_install_a_real_cluster() {
    let Some(project) = Project::in_lab("flake-parts-minimal", &["cp1", "w1"]) else { return };
    project.run("cp ~/project/host.nix .; git add --all");
    project.expect("! nix run .#gen-secrets -- dev", &["secrets.file"]);
    project.run(r#"sed -i 's|secrets = import.*|secrets.file = "secrets/dev.yaml";|' flake.nix"#);
    project.run("nix run .#gen-secrets -- dev; git add --force secrets/dev.yaml");
    let list_ready_nodes = || project.run("kubectl wait --for=condition=Ready nodes --all --output=name");

    project.run("nix run .#nixos-anywhere-dev-server -- --yes");
    project.run("mkdir -p ~/.kube; nix run .#kubeconfig-dev >~/.kube/config");
    assert_eq!(list_ready_nodes(), "node/dev-server\n");
    assert_eq!(project.run("stat --format=%a ~/.kube/config"), "600\n");
    project.run(
        "nix run .#kubeconfig-dev | grep KUBECONFIG=; nix run .#kubeconfig-dev >~/log 2>&1; ! grep key-data ~/log",
    );

    project.run("nix run .#nixos-anywhere-dev-all -- --yes; nix run .#rebuild-dev-agent");
    assert_eq!(list_ready_nodes(), "node/dev-agent\nnode/dev-server\n");
    assert_eq!(
        project.run("echo cat /etc/hostname | nix run .#ssh-dev-server 2>/dev/null | tail -1"),
        "dev-server\n"
    );
}
