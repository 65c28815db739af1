//! `reset`: nothing is removed by accident, everything can be restored, and no machine is erased because of it.

use std::collections::BTreeMap;
use std::path::Path;
use std::path::PathBuf;

use insta::assert_snapshot;
use nix8s_sim::alter;

use crate::project::Project;
use crate::project::SMALL;
use crate::simulated::world;

fn applied() -> Project {
    let project = Project::new(SMALL);
    let ran = project.run(&["apply", "--simulate", "--yes", "-q"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    project
}

/// The directory that the state was moved to.
fn aside(project: &Project) -> PathBuf {
    let entries = std::fs::read_dir(project.path().join("state")).unwrap();
    let mut found: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    found.retain(|path| path.file_name().unwrap().to_str().unwrap().starts_with("prod.sim.forgotten-"));
    assert_eq!(found.len(), 1, "{found:?}");
    found.remove(0)
}

/// The id of the installation on each machine.
fn installations(project: &Project) -> BTreeMap<String, String> {
    let mark = |m: &nix8s_sim::world::host::Host| {
        m.installed.as_ref()?.mark.as_ref().map(|mark| mark.installation.clone())
    };
    world(project, "prod", |w| {
        w.hosts.iter().map(|(name, m)| (name.to_string(), mark(m).unwrap_or_default())).collect()
    })
}

fn without_time(text: &str, directory: &Path) -> String {
    text.replace(&directory.display().to_string(), "[aside]")
}

#[test]
fn without_its_name_nothing_is_forgotten() {
    let project = applied();
    let before = project.state("prod.sim");
    let refused = project.run(&["reset", "prod", "--simulate"]);
    assert_snapshot!("reset_refused", refused.steady());
    let other = project.run(&["reset", "prod", "--simulate", "--confirm", "pord"]);
    assert_eq!(other.code, 4);
    assert!(other.stderr.contains("must be prod, but is \"pord\""), "{}", other.all());
    assert_eq!(
        project.run(&["reset", "prod", "--confirm", "prod"]).code,
        64,
        "of real machines nothing is remembered"
    );
    assert_eq!(project.run(&["reset", "staging", "--simulate", "--confirm", "staging"]).code, 64);
    assert_eq!(project.state("prod.sim"), before);
}

#[test]
fn a_run_that_holds_the_lock_is_not_disturbed() {
    let project = applied();
    let lock = std::fs::File::open(project.path().join("state/prod.sim/lock")).unwrap();
    rustix::fs::flock(&lock, rustix::fs::FlockOperation::LockExclusive).unwrap();
    let ran = project.run(&["reset", "prod", "--simulate", "--confirm", "prod"]);
    assert_eq!(ran.code, 4, "{}", ran.all());
    assert!(ran.stderr.contains("another nix8s is working on this cluster"), "{}", ran.all());
}

#[test]
fn the_removed_state_can_be_restored() {
    let project = applied();
    let before = project.state("prod.sim");
    let ran = project.run(&["reset", "prod", "--simulate", "--confirm", "prod"]);
    let aside = aside(&project);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert_snapshot!(
        "reset_done",
        without_time(&ran.all(), &aside).replace(&project.path().display().to_string(), "[project]")
    );
    let left: Vec<String> = project
        .state("prod.sim")
        .keys()
        .map(|p| p.file_name().unwrap().to_str().unwrap().to_owned())
        .collect();
    assert_eq!(left, ["kind", "lock", "world.jsonl"]);
    for entry in std::fs::read_dir(&aside).unwrap() {
        let entry = entry.unwrap();
        std::fs::rename(entry.path(), project.path().join("state/prod.sim").join(entry.file_name())).unwrap();
    }
    let mut after = project.state("prod.sim");
    let lock = project.path().join("state/prod.sim/lock");
    after.insert(lock.clone(), before[&lock].clone());
    assert_eq!(after, before);
}

#[test]
fn machines_that_carry_our_mark_are_taken_over_and_not_erased() {
    let project = applied();
    let before = installations(&project);
    assert_eq!(project.run(&["reset", "prod", "--simulate", "--confirm", "prod"]).code, 0);
    let plan = project.run(&["plan", "--simulate"]);
    assert!(!plan.stdout.contains("install"), "{}", plan.all());
    let ran = project.run(&["apply", "--simulate", "--yes"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    assert_eq!(installations(&project), before, "the same installations run");
    let events = project.run(&["events", "--simulate", "-o", "json"]).stdout;
    for effect in ["install", "init", "join", "clean", "drain"] {
        assert!(!events.contains(&format!("\"effect\":{{\"{effect}\":")), "{effect}: {events}");
    }
    assert_eq!(project.run(&["plan", "--simulate", "--detailed-exitcode"]).code, 0);
}

#[test]
fn a_machine_that_shows_its_mark_from_an_installer_is_refused_with_an_explanation() {
    let project = applied();
    assert_eq!(project.run(&["reset", "prod", "--simulate", "--confirm", "prod"]).code, 0);
    world(&project, "prod", |w| alter::boot_installer(w, &"prod-w1".parse().unwrap()));
    let before = installations(&project);
    // It does not count as a new machine either, which `all-new` would allow to erase.
    for flags in [&[][..], &["--erase", "all-new"]] {
        let ran = project.run(&[&["apply", "--simulate", "--yes"], flags].concat());
        assert_eq!(ran.code, 4, "{}", ran.all());
        assert!(ran.stdout.contains("needs-erase  prod-w1"), "{}", ran.all());
        assert_eq!(installations(&project), before);
    }
}

#[test]
fn its_context_in_the_users_kubeconfig_is_removed() {
    let project = applied();
    let home = project.path().join("home");
    let own = home.join(".kube/config");
    let run = |args: &[&str]| {
        let mut command = project.command(args);
        crate::project::Ran::from(command.env("HOME", &home).output().unwrap())
    };
    let kept = std::fs::read_to_string(project.path().join("state/prod.sim/k8s/kubeconfig")).unwrap();
    std::fs::create_dir_all(own.parent().unwrap()).unwrap();
    std::fs::write(&own, &kept).unwrap();
    let refused = run(&["reset", "prod", "--simulate"]);
    assert!(refused.stderr.contains(&format!("its context in {}", own.display())), "{}", refused.all());
    assert_eq!(std::fs::read_to_string(&own).unwrap(), kept);
    let ran = run(&["reset", "prod", "--simulate", "--confirm", "prod", "-o", "json"]);
    assert_eq!(ran.json()["contexts"][0], own.display().to_string());
    assert!(!std::fs::read_to_string(&own).unwrap().contains("prod"));
    let backup = aside(&project).join("users-kubeconfig-0");
    assert_eq!(std::fs::read_to_string(backup).unwrap(), kept);
}

#[test]
fn simulated_machines_are_blank_again_when_they_are_forgotten_too() {
    let project = applied();
    let real = project.run(&["reset", "prod", "--confirm", "prod", "--machines"]);
    assert_eq!(real.code, 64, "{}", real.all());
    let ran = project.run(&["reset", "prod", "--confirm", "prod", "--simulate", "--machines"]);
    assert_eq!(ran.code, 0, "{}", ran.all());
    let plan = project.run(&["plan", "--simulate"]);
    assert!(plan.stdout.contains("installs 3 machines"), "{}", plan.all());
}
