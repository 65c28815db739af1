//! Takes earlier fixes out of the binary, and shows that random sequences of commands find each bug again.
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

/// The search ends after this many sequences.
const SEQUENCES_MAX: u64 = 10_000;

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
    let fails = |mutant: &str, sequence: &str| {
        search(&binary, mutant, "earlier_findings", &[("NIX8S_SEQUENCE", sequence)])
            .map(|(_, found)| !found.is_empty())
    };
    let mut is_good =
        !fails("wrong-planner", MISSED_OBSERVATION)? && fails("erased-member", MISSED_OBSERVATION)?;
    println!(
        "With a wrong planner, the guard on the machines {} the cluster.",
        if is_good { "saves" } else { "DOES NOT SAVE" }
    );
    // One search serves all remaining mutants. A finding counts for each mutant that fails on it alone.
    let mut remaining = Vec::from_iter(
        all.into_iter().filter(|name| *name != "wrong-planner" && (names.is_empty() || names.contains(name))),
    );
    let mut played = 0;
    while !remaining.is_empty() && played < SEQUENCES_MAX {
        let [first, count] = [played, SEQUENCES_MAX - played].map(|number| number.to_string());
        let (more, findings) = search(
            &binary,
            &remaining.join(","),
            "random_sequences",
            &[("NIX8S_FIRST_SEED", &first), ("NIX8S_SEQUENCES", &count)],
        )?;
        played += more;
        for finding in findings {
            let sequence = finding.trim_end_matches('\'').rsplit('\'').next().unwrap_or_default();
            if fails("none", sequence)? {
                println!("WITH ALL FIXES: {finding}");
                is_good = false;
                continue;
            }
            for name in remaining.clone() {
                if fails(name, sequence)? {
                    println!("{name}, after {played} sequences: {finding}");
                    remaining.retain(|other| *other != name);
                }
            }
        }
    }
    remaining.iter().for_each(|name| println!("{name}: NOT FOUND"));
    Ok(is_good && remaining.is_empty())
}

/// Runs one test of the explorer, which stops at a finding. Returns the number of sequences, and the findings.
fn search(
    binary: &Path,
    mutant: &str,
    test: &str,
    settings: &[(&str, &str)],
) -> io::Result<(u64, Vec<String>)> {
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
        .env("NIX8S_MUTANT", mutant)
        .envs(settings.iter().copied())
        .stdin(Stdio::null())
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let played = text.lines().find_map(|line| line.strip_suffix(" sequences were played.")?.parse().ok());
    let played = played.ok_or_else(|| io::Error::other(String::from_utf8_lossy(&output.stderr)))?;
    Ok((played, text.lines().filter(|line| line.starts_with("FOUND ")).map(str::to_owned).collect()))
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
    let settings =
        super::OPTIMISED.iter().chain(&["nix8s", "nix8s-boot", "nix8s-node"]).flat_map(|package| {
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
                "std::env::var(\"NIX8S_MUTANT\").is_ok_and(|all| all.split(',').any(|name| {names:?}.contains(&name)))"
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
