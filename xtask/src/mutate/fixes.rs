//! Takes earlier fixes out of the binary, one at a time, and shows that random sequences of commands find each bug again.
//!
//! All mutations go into one copy of the sources, which is compiled once. `NIX8S_MUTANT` chooses among them when the binary runs.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::process::ExitCode;
use std::process::Stdio;

use super::prepare_cargo;
use crate::repository::Repository;

const TABLE: &str = include_str!("fixes.txt");

/// The search for a bug ends at its first finding, or after this many sequences.
const SEQUENCES_MAX: &str = "10000";

/// The sequence that once erased a whole cluster.
const MISSED_OBSERVATION: &str = r#"[{"kubeadm":false,"control_planes":3},[{"action":"node reinstall cp1; node reinstall cp2; node reinstall cp3; apply --yes","fault":{"AtStep":["miss-api",0]}}]]"#;

/// Tries the mutants with these names, or all mutants.
pub fn remove_each_fix(names: &[&str]) -> ExitCode {
    match try_mutants(names) {
        Ok(true) => return ExitCode::SUCCESS,
        Ok(false) => eprintln!(
            "mutate-fixes: a bug was not found, or a machine did not refuse its erasure; see above."
        ),
        Err(why) => eprintln!("error: could not try the mutants: {why}"),
    }
    ExitCode::FAILURE
}

fn try_mutants(names: &[&str]) -> io::Result<bool> {
    let all: Vec<&str> =
        TABLE.lines().filter_map(|line| line.strip_prefix("== ")?.split(' ').next()).collect();
    if let Some(name) = names.iter().find(|name| !all.contains(name)) {
        return Err(io::Error::other(format!("{name} is not one of {}", all.join(", "))));
    }
    let binary = build_mutants()?;
    let replay =
        |mutant, sequence: &str| search(&binary, mutant, "earlier_findings", ("NIX8S_SEQUENCE", sequence));
    let mut is_good = replay("wrong-planner", MISSED_OBSERVATION)?.is_none()
        && replay("erased-member", MISSED_OBSERVATION)?.is_some();
    println!(
        "With a wrong planner, the guard on the machines {} the cluster.",
        if is_good { "saves" } else { "DOES NOT SAVE" }
    );
    for name in
        all.iter().filter(|name| **name != "wrong-planner" && (names.is_empty() || names.contains(name)))
    {
        let finding = search(&binary, name, "random_sequences", ("NIX8S_SEQUENCES", SEQUENCES_MAX))?;
        println!("{name}: {}", finding.as_deref().unwrap_or("NOT FOUND"));
        let sequence =
            finding.as_deref().and_then(|line| line.split_once("SEQUENCE='")?.1.strip_suffix('\''));
        let is_other_bug = sequence.map_or(Ok(None), |sequence| replay("none", sequence))?.is_some();
        if is_other_bug {
            println!("{name}: that sequence FAILS WITH THE FIX TOO");
        }
        is_good &= sequence.is_some() && !is_other_bug;
    }
    Ok(is_good)
}

/// Runs one test of the explorer, and returns its first finding.
fn search(binary: &Path, mutant: &str, test: &str, setting: (&str, &str)) -> io::Result<Option<String>> {
    let mut cargo = prepare_cargo();
    cargo.args([
        "test",
        "--quiet",
        "--locked",
        "--workspace",
        "--test",
        "sequences",
        "--",
        "--nocapture",
        test,
    ]);
    let output = cargo
        .env("NIX8S_BINARY", binary)
        .envs([("NIX8S_MUTANT", mutant), setting])
        .stdin(Stdio::null())
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let played = text.lines().find(|line| line.ends_with("were played."));
    let played = played.ok_or_else(|| io::Error::other(String::from_utf8_lossy(&output.stderr)))?;
    Ok(text.lines().find(|line| line.starts_with("FOUND ")).map(|found| format!("{played} {found}")))
}

fn build_mutants() -> io::Result<PathBuf> {
    let repository = Repository::read();
    let target = std::path::absolute(
        std::env::var_os("CARGO_TARGET_DIR").map_or(repository.root.join("target"), PathBuf::from),
    )?;
    let (copy, mutated) = (target.join("mutants"), mutate_sources(&repository).map_err(io::Error::other)?);
    for file in &repository.files {
        let (path, text) = (copy.join(&file.path), mutated.get(&file.path).unwrap_or(&file.text));
        // Cargo compiles again whatever has a new modification time.
        if fs::read_to_string(&path).ok().as_ref() != Some(text) {
            fs::create_dir_all(path.parent().expect("it is in the copy"))?;
            fs::write(path, text)?;
        }
    }
    // Settings of their own keep the mutated crates apart from those of a release, with which they share the dependencies.
    let settings = super::OPTIMISED.iter().flat_map(|package| {
        ["opt-level=1", "codegen-units=255", "incremental=true"]
            .map(|setting| format!("--config=profile.release.package.{package}.{setting}"))
    });
    let mut cargo = prepare_cargo();
    cargo.args(settings).args([
        "build",
        "--quiet",
        "--release",
        "--locked",
        "--package",
        "nix8s",
        "--bin",
        "nix8s",
    ]);
    if !cargo.current_dir(&copy).env("CARGO_TARGET_DIR", &target).status()?.success() {
        return Err(io::Error::other("the mutated sources do not compile"));
    }
    let binary = copy.join("nix8s");
    fs::copy(target.join("release/nix8s"), &binary)?;
    fs::remove_file(target.join("release/nix8s"))?;
    Ok(binary)
}

/// Returns the files that the table changes, with their new texts.
fn mutate_sources(repository: &Repository) -> Result<BTreeMap<String, String>, String> {
    let (mut files, mut is_off) = (BTreeMap::new(), String::new());
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(names) = line.strip_prefix("== ") {
            let names = Vec::from_iter(names.split(' '));
            is_off = format!(
                "std::env::var(\"NIX8S_MUTANT\").is_ok_and(|name| {names:?}.contains(&name.as_str()))"
            );
            continue;
        }
        let parts = line.split_once(": ").and_then(|(path, change)| {
            Some((repository.file(&format!("crates/{path}"))?, change.split_once(" --> ")?))
        });
        let (file, (old, new)) =
            parts.ok_or_else(|| format!("there is no such file, or no change: {line}"))?;
        let text: &mut String = files.entry(file.path.clone()).or_insert_with(|| file.text.clone());
        let at = text
            .find(old)
            .filter(|_| text.matches(old).count() == 1)
            .ok_or_else(|| format!("this must match once: {line}"))?;
        match text[at..].find("{\n").filter(|_| old.starts_with("fn ")) {
            Some(body) => text.insert_str(at + body + 1, &format!("if {is_off} {{ return {new}; }}")),
            None => {
                text.replace_range(
                    at..at + old.len(),
                    &format!("std::convert::identity(if {is_off} {{ {new} }} else {{ {old} }})"),
                );
            }
        }
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mutation_still_finds_its_place() {
        assert_eq!(mutate_sources(&Repository::read()).err(), None);
    }
}
