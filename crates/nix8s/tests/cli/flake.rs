//! Configurations in Nix: the output `nix8s` of a flake, with a recorded nix, and with a real one if there is one.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use crate::project::Project;
use crate::project::Ran;

/// The document of `FLAKE`, as Nix 2.26 prints it.
pub const DOCUMENT: &str = r#"{"clusters":{"prod":{"members":{"cp1":{"ip":"10.0.0.11","node":"metal","role":"control-plane"},"w1":{"ip":"10.0.0.21","node":"metal","role":"worker"}},"provisioner":"nixos-anywhere","version":"1.34"}},"nodes":{"metal":{"install":{"disk":"/dev/sda"},"network":{"interface":"eth0"}}},"provisioning":{"nixos-anywhere":{}}}"#;

pub const FLAKE: &str = r#"{
  outputs = { self }: {
    nix8s = {
      nodes.metal = { install.disk = "/dev/sda"; network.interface = "eth0"; };
      clusters.prod = {
        version = "1.34";
        provisioner = "nixos-anywhere";
        members.cp1 = { node = "metal"; role = "control-plane"; ip = "10.0.0.11"; };
        members.w1 = { node = "metal"; role = "worker"; ip = "10.0.0.21"; };
      };
      provisioning.nixos-anywhere = { };
    };
  };
}
"#;

/// A directory with a flake and without YAML.
fn flake() -> Project {
    let project = Project::new("");
    std::fs::remove_file(project.path().join("nix8s.yaml")).unwrap();
    project.write("flake.nix", FLAKE.as_bytes());
    project
}

/// Creates a program called nix that records its arguments and returns a recorded answer.
fn record(project: &Project, status: i32, stdout: &str, stderr: &str) {
    project.write("bin/stdout", stdout.as_bytes());
    project.write("bin/stderr", stderr.as_bytes());
    let script = format!(
        "#!/bin/sh\nfor argument; do echo \"$argument\"; done > {0}/arguments\n/bin/cat {0}/stderr >&2\n/bin/cat {0}/stdout\nexit {status}\n",
        project.path().join("bin").display()
    );
    project.write("bin/nix", script.as_bytes());
    let nix = project.path().join("bin/nix");
    std::fs::set_permissions(nix, std::fs::Permissions::from_mode(0o755)).unwrap();
}

fn run(project: &Project, args: &[&str]) -> Ran {
    let mut command = project.command(args);
    Ran::from(command.env("PATH", project.path().join("bin")).output().unwrap())
}

/// The messages, without the path of the test's directory.
fn messages(project: &Project, ran: &Ran) -> String {
    let here = project.path().canonicalize().unwrap();
    ran.all().replace(here.to_str().unwrap(), "[here]").replace(project.path().to_str().unwrap(), "[here]")
}

#[test]
fn a_flake_is_a_configuration_like_others() {
    let project = flake();
    record(&project, 0, DOCUMENT, "warning: creating lock file\n");
    let ran = run(&project, &["validate"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (0, "The configuration is valid: 1 cluster, 2 machines.\n"));
    assert!(!ran.stderr.contains("lock file"), "{}", ran.stderr);
    let ran = run(&project, &["apply", "--simulate", "--yes"]);
    assert!(ran.stdout.contains("prod is as configured"), "{}", ran.all());
    let arguments = std::fs::read_to_string(project.path().join("bin/arguments")).unwrap();
    insta::assert_snapshot!(arguments.replace(project.path().canonicalize().unwrap().to_str().unwrap(), "[here]"), @r"
    --extra-experimental-features
    nix-command flakes
    eval
    --json
    --no-write-lock-file
    [here]#.nix8s
    ");
}

#[test]
fn it_is_found_in_parent_directories_and_can_be_named() {
    let project = flake();
    record(&project, 0, DOCUMENT, "");
    project.write("modules/disks.nix", b"{ }");
    for args in [&["validate", "--config", "."][..], &["validate", "--config", "flake.nix"], &["validate"]] {
        let mut command = project.command(args);
        command.env("PATH", project.path().join("bin"));
        if args.len() == 1 {
            command.current_dir(project.path().join("modules"));
        }
        let ran = Ran::from(command.output().unwrap());
        assert_eq!(ran.code, 0, "{args:?}: {}", ran.all());
    }
}

#[test]
fn problems_in_a_flake_have_the_path_of_the_key_and_no_line() {
    let project = flake();
    record(&project, 0, &DOCUMENT.replace("10.0.0.21", "10.0.0.300").replace("interface", "interfaec"), "");
    let ran = run(&project, &["validate"]);
    insta::assert_snapshot!(ran.all());
    let ran = run(&project, &["validate", "-o", "json"]);
    assert_eq!(ran.json()["problems"][0]["place"], serde_json::Value::Null, "{}", ran.all());
}

#[test]
fn fragments_next_to_a_flake_belong_to_it_and_keep_their_places() {
    let project = flake();
    record(&project, 0, DOCUMENT, "");
    project.write(
        "nix8s.d/found.yaml",
        b"clusters: { prod: { members: { w2: { node: metal, role: worker, ip: 10.0.0.22 } } } }\n",
    );
    assert!(run(&project, &["validate"]).stdout.contains("3 machines"));
    project.write("nix8s.d/found.yaml", b"nodes:\n  metal: {}\n");
    insta::assert_snapshot!(run(&project, &["validate"]).all());
}

#[test]
fn yaml_wins_over_a_flake_next_to_it() {
    let project = flake();
    record(&project, 1, "", "it is not asked");
    project.write("nix8s.yaml", crate::project::SMALL.as_bytes());
    let ran = run(&project, &["validate", "-v"]);
    insta::assert_snapshot!(ran.all(), @r"
    exit 0
    --- stdout
    The configuration is valid: 1 cluster, 3 machines.
    --- stderr
    flake.nix is ignored: the YAML file in the same directory has priority. To use the flake, pass `--config flake.nix`.
    Not checked: NixOS systems, charts and manifests. Run `nix8s validate --full`.
    ");
}

#[test]
fn a_missing_nix_is_reported_with_advice() {
    let project = flake();
    let ran = run(&project, &["plan", "--simulate"]);
    insta::assert_snapshot!(messages(&project, &ran), @r"
    exit 5
    --- stderr
    error[N8S-0204]: could not read the configuration: could not evaluate flake.nix: could not run nix: nix is not installed
    hint: Install Nix 2.19 or newer from https://nixos.org/download. The packages of Debian 12 and Ubuntu 24.04 are too old.
    ");
}

/// Recorded from Nix 2.26.
#[test]
fn errors_of_nix_are_printed_with_their_last_lines_and_advice() {
    let no_output = "error: flake 'path:/srv/x' does not provide attribute 'packages.x86_64-linux.nix8s', \
                     'legacyPackages.x86_64-linux.nix8s' or 'nix8s'\n       Did you mean nix9s?\n";
    let function = "error:\n       … while evaluating attribute 'f'\n         at /nix/store/0a-source/flake.nix:1:81:\n\
                    \n       error: cannot convert a function to JSON\n       at /nix/store/0a-source/flake.nix:1:85:\n";
    let untracked = "error: Path 'flake.nix' in the repository \"/srv/x\" is not tracked by Git.\n\n       \
                     To make it visible to Nix, run:\n\n       git -C \"/srv/x\" add \"flake.nix\"\n";
    let syntax = "error: syntax error, unexpected end of file\n       at /srv/x/flake.nix:3:1:\n";
    let mut all = String::new();
    for stderr in [no_output, function, untracked, syntax] {
        let project = flake();
        record(&project, 1, "", stderr);
        let ran = run(&project, &["validate"]);
        assert_eq!(ran.code, 3, "{}", ran.all());
        all.push_str(&messages(&project, &ran));
    }
    insta::assert_snapshot!(all);
}

/// Without Git, Nix copies the whole directory to its store before it evaluates anything, and every user can read the
/// store.
#[test]
fn private_keys_next_to_a_flake_are_not_copied_to_the_nix_store() {
    let project = flake();
    record(&project, 0, DOCUMENT, "");
    project.write("keys/deploy", b"-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXk\n");
    let ran = run(&project, &["validate"]);
    assert_eq!(ran.code, 3, "{}", ran.all());
    assert!(messages(&project, &ran).contains("could read [here]/keys/deploy:"), "{}", ran.all());
    assert!(!project.path().join("bin/arguments").exists(), "nix was not asked");

    // The key of a disk may have any content; the configuration says that it is a key.
    let disk = r#""install":{"encryption":{"keyFile":"./keys/disk"},"#;
    record(&project, 0, &DOCUMENT.replace(r#""install":{"#, disk), "");
    std::fs::remove_file(project.path().join("keys/deploy")).unwrap();
    project.write("keys/disk", b"anything");
    let ran = run(&project, &["validate"]);
    assert!(ran.code == 3 && ran.stderr.contains("keys/disk:"), "{}", ran.all());
    std::fs::create_dir(project.path().join(".git")).unwrap();
    assert_eq!(run(&project, &["validate"]).code, 0);
}

#[test]
fn private_keys_in_the_flake_of_flake_ref_are_not_copied_either() {
    let project = Project::new(
        "nodes: { metal: {} }
provisioning: { nixos-rebuild: { flakeRef: ./systems } }
clusters: { prod: { members: { cp1: { node: metal, role: control-plane, ip: 127.0.0.11 } } } }
",
    );
    record(&project, 0, "", "");
    project.write("systems/flake.nix", b"{ outputs = _: { }; }");
    project.write("systems/deploy", b"-----BEGIN OPENSSH PRIVATE KEY-----\nb3BlbnNzaC1rZXk\n");
    let ran = run(&project, &["plan"]);
    assert!(ran.code == 3 && ran.stderr.contains("systems/deploy:"), "{}", ran.all());
    let arguments = std::fs::read_to_string(project.path().join("bin/arguments")).unwrap_or_default();
    assert!(!arguments.contains("systems"), "nix was given the flake: {arguments}");
}

#[test]
fn what_is_not_json_is_refused() {
    let project = flake();
    record(&project, 0, "Welcome to nix, the other program.\n", "");
    let ran = run(&project, &["validate"]);
    insta::assert_snapshot!(messages(&project, &ran));
}

/// The real nix: `NIX8S_NIX`, or the one on the PATH.
pub fn real_nix() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let on_path = || std::env::split_paths(&path).map(|dir| dir.join("nix")).find(|nix| nix.is_file());
    std::env::var_os("NIX8S_NIX").map(PathBuf::from).or_else(on_path)
}

#[test]
fn a_real_nix_gives_the_recorded_document() {
    let Some(nix) = real_nix() else {
        nix8s_lab::report_skipped("there is no nix, neither $NIX8S_NIX nor on the PATH");
        return;
    };
    let project = flake();
    std::fs::create_dir_all(project.path().join("bin")).unwrap();
    std::os::unix::fs::symlink(&nix, project.path().join("bin/nix")).unwrap();
    let evaluate = |args: &[&str]| {
        let mut command = project.command(args);
        let path =
            std::env::join_paths([project.path().join("bin"), PathBuf::from("/usr/bin"), "/bin".into()]);
        Ran::from(
            command.env("PATH", path.unwrap()).env("HOME", project.path().join("home")).output().unwrap(),
        )
    };
    let ran = evaluate(&["validate"]);
    assert_eq!((ran.code, ran.stdout.contains("2 machines")), (0, true), "{}", ran.all());
    assert!(!project.path().join("flake.lock").exists(), "reading writes nothing");
    let output = Command::new(&nix)
        .args([
            "--extra-experimental-features",
            "nix-command flakes",
            "eval",
            "--json",
            "--no-write-lock-file",
        ])
        .arg(format!("{}#nix8s", project.path().canonicalize().unwrap().display()))
        .env("HOME", project.path().join("home"))
        .output()
        .unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap().trim(), DOCUMENT);
    for (outputs, code, hint) in [
        ("{ nix9s = { }; }", 3, "The flake needs an output `nix8s`"),
        ("{ nix8s.f = x: x; }", 3, "without functions or modules"),
        ("{ nix8s = throw \"no disk\"; }", 3, "no disk"),
        ("{ nix8s = [ 1 ]; }", 3, "must be a map"),
    ] {
        project.write("flake.nix", format!("{{ outputs = _: {outputs}; }}").as_bytes());
        let ran = evaluate(&["plan", "--simulate"]);
        assert_eq!((ran.code, ran.stderr.contains(hint)), (code, true), "{}", ran.all());
    }
}
