//! Projects with the structure of the earlier tools' examples, read by the real binary and a real Nix.

mod apps;
mod project;

use project::Project;

use crate::ROOT;

#[test]
fn a_flake_of_cozystack_bootstrap_deploys_its_own_systems() {
    let Some(project) = Project::with_inputs("bootstrap") else { return };
    project.expect("nix8s validate --full", &["passed   prod-cluster: system cp1", "0 failed"]);
    let facts = r#"all: with all.cp1.config; [ fileSystems."/data".fsType networking.defaultGateway.interface nix8s.system.foundation
        nix8s.kubeadm.files all.worker1.config.systemd.network.networks."40-nix8s".routes ]"#;
    project.expect(
        &format!("nix eval --json .#nixosConfigurations --apply '{facts}'"),
        &[
            r#"["xfs","vlan200""#,
            r#"["pki","secrets.encryptionAtRest"]"#,
            "encryption-provider-config",
            r#""Gateway":"192.168.1.1""#,
        ],
    );
    project.expect(
        "nix eval .#packages.x86_64-linux --apply builtins.attrNames",
        &["deploy-cp1", "dry-run", "rebuild-worker1", "reset", "status"],
    );
    project.expect("nix8s config show", &["daemon: true", "interval: 30s"]);
    let check = "test: builtins.seq test.drvPath test.nodes.cp.nix8s.kubeadm.documents.ClusterConfiguration";
    project.expect(
        &format!("nix eval --json .#checks.x86_64-linux.vm-cluster --apply '{check}'"),
        &[r#""podSubnet":"10.244.0.0/16""#, r#""proxy":{"disabled":true}"#],
    );
}

#[test]
fn a_hook_that_is_a_package_is_planned_and_paths_stay_in_the_project() {
    let Some(project) = Project::copy("bootstrap") else { return };
    let flake = r#"{ outputs = _: { clusterConfig = {
      name = "dev"; kubernetes.version = "1.34";
      nodeConfigurations.base.modules = [ ./stand-in.nix ];
      provisioners.manual.nodes.cp = { configuration = "base"; role = "control-plane"; ip = "10.1.0.11"; ssh.keyFile = ./keys/deploy; modules = [ ./nodes/network.nix ]; };
      reconciler.hooks = { preJoin = [ ]; postJoin = [ (derivation { name = "notify"; system = "x86_64-linux"; builder = "/bin/sh"; }) ]; };
    }; }; }"#;
    project.run(&format!("echo '{flake}' >flake.nix; git add --all"));
    project.expect("nix8s config show", &["./keys/deploy", "-notify.drv"]);
    project.expect(
        "nix8s config import --from cluster-config . --write nix8s.yaml; nix8s validate; nix8s config show",
        &["the package notify", "./stand-in.nix", "./nodes/network.nix"],
    );
}

#[test]
fn a_flake_of_nix8s_0_6_has_extension_modules() {
    let Some(project) = Project::with_inputs("flake-parts") else { return };
    project.expect("nix8s validate --full", &["clusters.dev.ingress", "2 checks passed"]);
    project.expect(
        "nix eval .#nixosConfigurations.dev-server.config.environment.etc.ingress.text",
        &["dev.example.com /dev/vda --disable=traefik"],
    );
    project.expect(
        "sed -i s/ingress.host/ingress.name/ flake.nix; ! nix8s validate",
        &["ingress.host is required"],
    );
}

#[test]
fn a_flake_that_runs_k3s_is_a_configuration() {
    let Some(project) = Project::with_inputs("nico") else { return };
    project.run("touch join-token machine-ssh-private-key; git add --all");
    project.expect(
        "nix8s validate --full; nix8s apply --simulate --yes",
        &["2 checks passed", "prod is as configured"],
    );
    project.run("git mv cluster.nix hosts.nix; sed -i s/cluster.nix/hosts.nix/ flake.nix; mkdir nix8s.d");
    project.expect("nix8s config show", &["default:", "ip: 10.80.0.12", "role: worker"]);
    for (fragment, message) in [
        (
            "members: { w1: { disko: { devices: { disk: { main: { device: /dev/sdb } } } } } }",
            r#"disks is "/dev/sdb" in the configuration, but "/dev/sda""#,
        ),
        (
            "members: { w2: { role: worker, ip: 10.80.0.13, provisioner: manual } }",
            "w2: the flake has no such system",
        ),
        ("k3s: { disable: [traefik] }", "cannot take effect"),
    ] {
        project.expect(
            &format!(
                "echo 'clusters: {{ default: {{ {fragment} }} }}' >nix8s.d/own.yaml; ! nix8s validate --full"
            ),
            &[message],
        );
    }
}

#[test]
fn a_flake_is_read_as_k3s_reads_it_and_unsafe_systems_are_refused() {
    let Some(project) = Project::with_inputs("nico") else { return };
    project.run(
        r#"touch join-token machine-ssh-private-key; git mv cluster.nix hosts.nix; sed -i s/cluster.nix/hosts.nix/ flake.nix
        sed -i 's/"w1"/"Worker1"/' hosts.nix; git add --all
        echo '{ lib, config, ... }: { environment.etc."rancher/k3s/config.yaml".text =
          lib.optionalString (config.networking.hostName == "cp1") "node-name: alpha\ndisable-agent: false"; }' >nodes/hardware.nix"#,
    );
    project
        .expect("nix8s config show; nix8s validate --full", &["name: alpha", "worker1:", "2 checks passed"]);

    // An empty `EnvironmentFile` makes systemd forget the earlier files, and a reinstalled server would create a second cluster.
    let unit = format!(
        r#"(import {ROOT}/nix/own {{ flake = builtins.getFlake "git+file://$PWD"; cluster = {{ name = "a"; version = "1.99";
          distribution = "k3s"; systemsFrom = ""; machines.cp1 = {{ member = "cp1"; role = "control-plane"; }}; }}; }})
          .nixosConfigurations.cp1.config.systemd.units."k3s.service".text"#
    );
    let last_file = format!(
        "nix eval --impure --raw --expr \"{}\" | grep EnvironmentFile | tail -1",
        unit.replace('"', "\\\"")
    );
    project.expect(&last_file, &["EnvironmentFile=-/run/nix8s-k3s.env"]);

    let module = r#"{ lib, ... }: { services.k3s.configPath = ./k3s.yaml; fileSystems."/".fsType = lib.mkForce "tmpfs"; }"#;
    project.expect(
        &format!(
            "echo 'data-dir: /data/k3s' >nodes/k3s.yaml; echo '{module}' >nodes/hardware.nix; git add --all; ! nix8s validate --full"
        ),
        &["runs k3s with data-dir", "forgets /var/lib/nix8s"],
    );

    // This is what `(pkgs.formats.yaml { }).generate` returns in nixpkgs 26.11, which the stand-in nixpkgs does not imitate.
    let generated = r#"{ pkgs, ... }: { services.k3s.configPath = pkgs.runCommand "k3s.yaml" { } "" // { value.data-dir = "/data"; }; }"#;
    project.expect(
        &format!("echo '{generated}' >nodes/hardware.nix; ! nix8s validate --full"),
        &["runs k3s with data-dir"],
    );
}

#[test]
fn the_role_of_a_machine_in_a_hive_is_never_guessed() {
    let Some(project) = Project::copy("hive") else { return };
    let file =
        r#"{ lib, ... }: { imports = [ ./configuration.nix ]; services.k3s.enable = lib.mkForce true; }"#;
    project
        .expect(&format!("echo '{file}' >nixConfigs/testvm/default.nix; ! nix8s validate"), &["has no role"]);
    project.expect("! nix8s config import --from hive nixConfigs", &["role is not known"]);
    project.run("mkdir nix8s.d; echo 'clusters: { hive: { members: { testvm: { role: control-plane } } } }' >nix8s.d/role.yaml");
    project.run("nix8s validate");
}

#[test]
fn a_hive_with_the_options_of_staged_hive_is_installed() {
    let Some(project) = Project::copy("staged-hive") else { return };
    project.expect(
        "ssh-keygen -q -t ed25519 -N '' -f ~/key; nix8s config show",
        &[
            "smallvm:",
            "ip: 10.1.0.5",
            "gateway: 10.1.0.1",
            "user: keeper",
            "ssh-ed25519",
            "by-id/system",
            "role: control-plane",
        ],
    );
    project.run("nix8s apply --simulate --yes");
}

#[test]
fn a_new_file_in_a_hive_is_a_new_machine() {
    let Some(project) = Project::copy("hive") else { return };
    project.expect(
        "nix8s config show",
        &["user: admin", "sudo: password", "gateway: 10.1.0.1", "provisioner: iso", "./common.nix"],
    );
    project.expect("nix8s apply --simulate --yes", &["hive is as configured"]);
    project.run("cp -r nixConfigs/testvm nixConfigs/nas; sed -i '/k3s/d; s/testvm/nas/; s/10.1.0.5/10.1.0.6/' nixConfigs/nas/configuration.nix");
    project.expect("nix8s apply --simulate --yes", &["nas: install"]);
}

#[test]
fn a_machine_of_a_hive_evaluates_in_all_three_stages() {
    let Some(project) = Project::with_inputs("hive") else { return };
    let stages = r#"let
      nix8s = builtins.getFlake "path:${builtins.getEnv "HOME"}/nix8s";
      inherit (nix8s.inputs.nixpkgs) lib legacyPackages;
      modules = [ { nix8s.clusters.hive.version = lib.versions.majorMinor legacyPackages.x86_64-linux.k3s.version; } ];
      all = (nix8s.lib.fromDocument (lib.importJSON ./document.json) { root = ./.; inherit modules; }).nixosConfigurations;
      image = all.hive-testvm-iso;
    in map ({ config, ... }: builtins.seq config.system.build.toplevel.drvPath (toString [
      config.systemd.network.networks."40-nix8s".address (config.users.users.admin.openssh.authorizedKeys.keys != [ ]) config.services.k3s.enable
    ])) [ image image._module.args.nix8sTarget all.testvm ]"#;
    project.expect(
        &format!("nix8s config export --to json >document.json; nix eval --impure --json --expr '{stages}'"),
        &[r#"["10.1.0.5/24 1 ","10.1.0.5/24 1 ","10.1.0.5/24 1 1"]"#],
    );
}
