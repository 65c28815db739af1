//! The flake that is generated for a YAML project, with a nix that records its arguments.

use serde_json::Value;

use crate::project::Project;
use crate::project::Ran;
use crate::project::SMALL;

/// Records its arguments, creates a lock file with the version in a file, and evaluates to one system for all machines.
const NIX: &str = r#"here=${0%/*}
echo "$*" >> "$here/asked"
for last; do :; done
system='{"path":"/nix/store/a","version":null,"parts":{"kernel":"","initrd":"","kubernetes":"","disks":"","network":"","rest":""}}'
case "$*" in
  *"flake metadata"*) read -r sum rest <<END
$(/usr/bin/cksum "${last#path:}/document.json")
END
    echo "{\"locked\":{\"narHash\":\"$sum\"},\"locks\":{\"nodes\":{}}}" ;;
  *"flake lock"*|*"flake update"*) /bin/cp "$here/lock" "${last#path:}/flake.lock" ;;
  *"inherit (all)"*) echo "{\"prod-cp1\":$system,\"prod-w1\":$system,\"prod-w2\":$system}" ;;
  *) echo '{}' ;;
esac"#;

fn lock(revision: &str, day: u32) -> String {
    let at = day * 86400;
    format!(
        r#"{{"nodes":{{"nixpkgs":{{"locked":{{"rev":"{revision}","lastModified":{at}}}}}}},"version":7}}"#
    )
}

fn project(yaml: &str) -> Project {
    let project = Project::new(yaml);
    project.programs(&[("nix", NIX)]);
    project.write("bin/lock", lock("aaaa", 1).as_bytes());
    project
}

fn run(project: &Project, args: &[&str]) -> Ran {
    let mut command = project.command(args);
    Ran::from(command.env("PATH", project.path().join("bin")).output().unwrap())
}

/// The arguments of nix since the last call.
fn asked(project: &Project) -> Vec<String> {
    let path = project.path().join("bin/asked");
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    project.write("bin/asked", b"");
    let here = project.path().canonicalize().unwrap();
    let plain =
        text.replace(here.to_str().unwrap(), "HERE").replace(project.path().to_str().unwrap(), "HERE");
    // The settings are read at the same time as the rest, so their position varies.
    let lines = plain.lines().filter(|line| !line.starts_with("config show") && *line != "--version");
    lines.map(|line| line.replace("--extra-experimental-features nix-command flakes ", "")).collect()
}

fn document(project: &Project) -> Value {
    let text = std::fs::read(project.find_flake().join("document.json")).unwrap();
    serde_json::from_slice(&text).unwrap()
}

#[test]
fn a_project_in_yaml_gets_a_flake_and_a_lock_and_is_evaluated_when_it_changes() {
    let yaml =
        SMALL.replace("version: '1.34'", "version: 1.30\n    secrets: { token: hunter2hunter2hunter2 }");
    let yaml = yaml.replace("interface: eth0 }", "interface: eth0 }\n    nixosModules: [./modules/rack.nix]");
    let project = project(&yaml);
    project.write("modules/rack.nix", b"{ imports = [ ./shelf.nix ]; }");
    project.write("modules/shelf.nix", b"{ }");
    project.write("flake.nix", b"{ outputs = { self }: { devShells = { }; }; }");
    let first = run(&project, &["plan", "prod"]);
    assert_eq!(first.code, 0, "{}", first.all());
    assert!(first.stderr.contains("Wrote nix8s.lock: nixpkgs aaaa of 1970-01-02"), "{}", first.all());
    let flake =
        format!("path:HERE/state/prod/flakes/{}", project.find_flake().file_name().unwrap().display());
    let metadata = format!("flake metadata --json --no-write-lock-file {flake}");
    let eval = format!(
        "eval --json {flake}#nix8sSystems.prod.\"1.30\" --option eval-cache false --apply all: {{ inherit (all) \"prod-cp1\" \"prod-w1\" \"prod-w2\" ; }}"
    );
    assert_eq!(asked(&project)[1..], [metadata.clone(), eval, metadata.clone()]);

    let files = project.state("prod");
    let has = |name: &str| files.keys().any(|path| path.ends_with(name));
    for name in ["flake.nix", "nix/lib/default.nix", "project/modules/shelf.nix", "flake.lock"] {
        assert!(has(name), "{name}: {:?}", files.keys());
    }
    assert!(!has("nix/tests/default.nix"));
    let secret = b"hunter2hunter2hunter2";
    let leaky: Vec<_> =
        files.iter().filter(|(_, bytes)| bytes.windows(secret.len()).any(|part| part == secret)).collect();
    assert!(leaky.is_empty(), "{leaky:?}");
    let document_before = document(&project);
    assert_eq!(document_before["clusters"]["prod"]["version"], "1.30", "and not 1.3");
    assert_eq!(document_before["clusters"]["prod"]["members"]["w1"]["network"]["interface"], "eth0");

    // Nothing has changed, so nothing is evaluated.
    assert_eq!(run(&project, &["plan", "prod"]).code, 0);
    assert_eq!(asked(&project), std::slice::from_ref(&metadata));
    // A setting that does not concern systems does not change them.
    project.write("nix8s.yaml", format!("{yaml}policy: {{ maxAffected: 3 }}\n").as_bytes());
    assert_eq!(run(&project, &["plan", "prod"]).code, 0);
    assert_eq!(asked(&project), [metadata]);
    project.write("nix8s.yaml", yaml.replace("eth0", "eno1").as_bytes());
    assert_eq!(run(&project, &["plan", "prod"]).code, 0);
    assert_eq!(asked(&project).len(), 3);
    assert_eq!(document(&project)["clusters"]["prod"]["members"]["w1"]["network"]["interface"], "eno1");
}

#[test]
fn only_update_changes_the_lock() {
    let project = project(SMALL);
    assert_eq!(run(&project, &["plan"]).code, 0);
    project.write("bin/lock", lock("bbbb", 2).as_bytes());
    assert_eq!(run(&project, &["plan"]).code, 0);
    let kept = || std::fs::read_to_string(project.path().join("nix8s.lock")).unwrap();
    assert_eq!(kept(), lock("aaaa", 1));
    let moved = run(&project, &["update"]);
    assert_eq!(
        moved.all(),
        "exit 0\n--- stderr\nnix8s.lock had nixpkgs aaaa of 1970-01-02.\nThe file now has nixpkgs bbbb of 1970-01-03. Run `nix8s plan` to see the resulting changes.\n"
    );
    assert_eq!(kept(), lock("bbbb", 2));
    let again = run(&project, &["update"]);
    assert!(again.stderr.contains("is up to date"), "{}", again.all());
    // A copy of the project in another place gives the same systems.
    std::fs::remove_dir_all(project.path().join("state")).unwrap();
    asked(&project);
    assert_eq!(run(&project, &["plan"]).code, 0);
    assert!(!asked(&project).iter().any(|words| words.contains("flake lock")));
    let used = std::fs::read_to_string(project.find_flake().join("flake.lock")).unwrap();
    assert_eq!(used, lock("bbbb", 2));
}

#[test]
fn a_project_keeps_its_releases_until_it_names_others() {
    let yaml = SMALL.replace("    version: '1.34'\n", "");
    let project = project(&yaml);
    let read = |name: &str| std::fs::read_to_string(project.path().join(name)).unwrap();
    let lock_of = |branch: &str| format!(r#"{{"nodes":{{"nixpkgs":{{"original":{{"ref":"{branch}"}}}}}}}}"#);
    project.write("bin/lock", lock_of("nixos-26.05").as_bytes());
    // The project has neither a lock nor state that could say which releases its machines run.
    assert_eq!(run(&project, &["plan"]).code, 0);
    assert!(read(project.find_flake().join("flake.nix").to_str().unwrap()).contains("nixpkgs/nixos-26.05"));
    assert!(asked(&project).iter().any(|words| words.contains("nix8sSystems.prod.\"1.34\"")));

    project.write("bin/lock", lock_of("nixos-26.11").as_bytes());
    assert_eq!(run(&project, &["plan"]).code, 0);
    assert_eq!(read("nix8s.lock"), lock_of("nixos-26.05"));

    project.write("nix8s.yaml", format!("nixpkgs: nixos-26.11\n{yaml}").as_bytes());
    assert_eq!(run(&project, &["plan"]).code, 0);
    assert_eq!(read(project.find_flake().join("flake.lock").to_str().unwrap()), lock_of("nixos-26.11"));
    assert_eq!(read("nix8s.lock"), lock_of("nixos-26.05"), "the plan may be of a draft");
    assert_eq!(run(&project, &["update"]).code, 0);
    assert_eq!(read("nix8s.lock"), lock_of("nixos-26.11"), "the new branch is pinned, too");
}

#[test]
fn a_key_next_to_a_module_stays_out_of_the_nix_store() {
    let yaml = SMALL.replace(
        "interface: eth0 }",
        "interface: eth0 }\n    nixosModules: [./rack/disks.nix]\n    ssh: { keyFile: ./rack/login }",
    );
    let project = project(&yaml);
    for (name, text) in [("disks.nix", "{ }"), ("login", "anything"), ("other", "AGE-SECRET-KEY-1QQQ\n")] {
        project.write(&format!("rack/{name}"), text.as_bytes());
    }
    let ran = run(&project, &["plan"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let copied = std::fs::read_dir(project.find_flake().join("project/rack")).unwrap();
    let copied: Vec<_> = copied.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(copied, ["disks.nix"]);

    // The same if the systems are in the user's flake, which Nix copies as a whole.
    project.write("flake.nix", b"{ outputs = { self, nix8s }: nix8s.lib.fromDocument { } { }; }");
    let ran = run(&project, &["plan"]);
    assert_eq!(ran.code, 3, "{}", ran.all());
    assert!(ran.stderr.contains("rack/login") && ran.stderr.contains("rack/other"), "{}", ran.all());
}

#[test]
fn systems_come_from_the_users_flake_if_it_has_them() {
    let project = project(SMALL);
    project.write("flake.nix", b"{ outputs = { self, nix8s }: nix8s.lib.fromDocument { } { }; }");
    assert_eq!(run(&project, &["plan"]).code, 0);
    assert!(!project.path().join("nix8s.lock").exists());
    assert!(asked(&project).iter().all(|words| words.contains(" HERE") && !words.contains("path:")));
    let ran = run(&project, &["update"]);
    assert_eq!(ran.code, 64, "{}", ran.all());
    assert!(ran.stderr.contains("`nix flake update`"), "{}", ran.all());
}

#[test]
fn a_package_that_nixpkgs_refuses_blocks_the_plan_with_advice() {
    let project = project(SMALL);
    let refusal = "error:\n … while evaluating the attribute 'drvPath'\n\n error: Refusing to evaluate package \
        'k3s-1.34.9+k3s1' in /a.nix:4 because it is marked as insecure\n\n export NIXPKGS_ALLOW_INSECURE=1";
    project.write("bin/refusal", refusal.as_bytes());
    project.programs(&[(
        "nix",
        &NIX.replace(
            r#"echo "{\"prod-cp1\":$system,\"prod-w1\":$system,\"prod-w2\":$system}""#,
            r#"/bin/cat "$here/refusal" >&2; exit 1"#,
        ),
    )]);
    let output = run(&project, &["plan"]).all().split_whitespace().collect::<Vec<_>>().join(" ");
    for part in [
        "no-system",
        "nixpkgs refuses k3s-1.34.9+k3s1 as insecure",
        "permittedInsecurePackages` of the machines",
    ] {
        assert!(output.contains(part), "{output}");
    }
    assert!(!output.contains("NIXPKGS_ALLOW_INSECURE"), "{output}");
}

#[test]
fn a_module_outside_of_the_project_is_refused() {
    let yaml = SMALL.replace("interface: eth0 }", "interface: eth0 }\n    nixosModules: [../rack.nix]");
    let ran = run(&project(&yaml), &["plan"]);
    assert_eq!(ran.code, 3, "{}", ran.all());
    assert!(ran.stderr.contains("../rack.nix is not in the project directory"), "{}", ran.all());
}

#[test]
fn no_read_only_or_simulated_command_changes_the_input_of_a_run() {
    let yaml = SMALL.replace("interface: eth0 }", "interface: eth0 }\n    nixosModules: [./base.nix]");
    let project = project(&yaml);
    project.write("base.nix", b"{ }");
    assert_eq!(run(&project, &["plan"]).code, 0);
    project.write("state/prod/known_hosts", b"prod-w1,10.0.0.21 ssh-ed25519 AAAA nix8s:prod-w1\n");
    project.write("state/prod/releases.json", br#"{"prod-w1":"25.11"}"#);
    project.write("bin/lock", lock("bbbb", 2).as_bytes());
    // A run holds these locks.
    let run_lock = std::fs::File::create(project.path().join("state/prod/lock")).unwrap();
    run_lock.lock().unwrap();
    let flake = project.find_flake();
    let in_use = std::fs::File::open(&flake).unwrap();
    in_use.lock_shared().unwrap();
    let read_input = || {
        let mut files = project.state("prod");
        let has =
            |path: &std::path::Path, part: &str| path.iter().any(|it| it.to_string_lossy().starts_with(part));
        files.retain(|path, _| {
            !has(path, "evaluat")
                && (!has(path, "flakes") || has(path, flake.file_name().unwrap().to_str().unwrap()))
        });
        (
            files,
            std::fs::read(project.path().join("nix8s.lock")).unwrap(),
            project.path().join("secrets").exists(),
        )
    };
    let before = read_input();
    project.write("base.nix", b"{ draft = true; }");
    project.write("nix8s.yaml", yaml.replace("10.0.0.21", "10.0.0.31").as_bytes());
    for line in include_str!("read-only.txt").lines().chain(["state clean"]) {
        let ran = run(&project, &Vec::from_iter(line.split(' ')));
        assert!(!ran.stderr.contains("Usage:") && ran.code != 101, "{line}: {}", ran.all());
        assert!(read_input() == before, "`nix8s {line}` has changed the input");
    }
    assert_eq!(project.find_flake(), flake);
}
