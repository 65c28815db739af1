//! The conformance tests of Kubernetes, on a cluster with the production defaults and NixOS's firewall (development/lab.md).

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::path::Path;

use nix8s_lab::CONFORMANCE;
use nix8s_lab::Distribution;
use nix8s_lab::Lab;
use serde_json::Value;

use crate::availability::install_new_project;
use crate::real::sh;

/// How many tests run between two updates of the record.
const BATCH: usize = 50;

/// These tests look for the variable `data-1` in the output of `sh -c env`. Debian's busybox drops such a name, although the container has it.
const FAIL_IN_THE_LAB: [&str; 2] =
    ["should be consumable via the environment", "variable names with various prefixes"];

#[test]
#[ignore = "takes hours: make conformance"]
fn k3s() {
    run_conformance_tests(Distribution::K3s);
}

#[test]
#[ignore = "takes hours: make conformance"]
fn kubeadm() {
    run_conformance_tests(Distribution::Kubeadm);
}

/// Runs the tests whose names contain `$FOCUS`, except those that the record has as passed.
fn run_conformance_tests(distribution: Distribution) {
    let Some(lab) = Lab::for_conformance_or_skip(distribution, &["cp1", "w1", "w2"]) else { return };
    if !install_new_project(&lab, distribution) {
        return;
    }

    let record =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("conformance-{distribution:?}").to_lowercase());
    fs::create_dir_all(&record).unwrap();
    let mut passed: BTreeSet<String> = fs::read_to_string(record.join("passed.txt"))
        .unwrap_or_default()
        .lines()
        .map(str::to_owned)
        .collect();
    let all = run_ginkgo(&lab, "--dry-run --label-filter=Conformance");
    let focus = std::env::var("FOCUS").unwrap_or_default();
    let mut open: Vec<&String> =
        all.iter().filter(|name| name.contains(&focus) && !passed.contains(*name)).collect();
    assert!(all.iter().any(|name| name.contains(&focus)), "no test matches FOCUS");
    // These tests cross the firewall, so they are the most likely to find a fault of nix8s.
    open.sort_by_key(|name| !name.contains("[sig-network]"));
    for batch in open.chunks(BATCH) {
        let mut arguments = "--procs=8".to_owned();
        for name in batch {
            // The names are regular expressions here, and words of the shell.
            let pattern = name.replace(|c: char| !c.is_ascii_alphanumeric(), ".");
            write!(arguments, " --focus={pattern}$").unwrap();
        }
        passed.extend(run_ginkgo(&lab, &arguments));
        fs::write(record.join("passed.txt"), Vec::from_iter(passed.iter().map(String::as_str)).join("\n"))
            .unwrap();
        fs::copy(lab.home().join("ginkgo.log"), record.join("ginkgo.log")).unwrap();
        println!("{} of {} conformance tests have passed", all.intersection(&passed).count(), all.len());
    }
    open.retain(|name| !passed.contains(*name) && !FAIL_IN_THE_LAB.iter().any(|part| name.contains(part)));
    assert!(open.is_empty(), "{open:#?}\n{} has the output", record.join("ginkgo.log").display());
}

/// Returns the names of the tests that have passed.
fn run_ginkgo(lab: &Lab, arguments: &str) -> BTreeSet<String> {
    let options = "--no-color --silence-skips --timeout=3h --output-dir=$HOME --json-report=report.json";
    let tests = format!("{CONFORMANCE}/e2e.test -- --kubeconfig=$KUBECONFIG --disable-log-dump");
    // The report says which of them have failed.
    sh(
        lab,
        &format!(
            "rm -f ~/report.json; {CONFORMANCE}/ginkgo {options} {arguments} {tests} >>~/ginkgo.log 2>&1 || true"
        ),
    );
    let report = fs::read(lab.home().join("report.json"));
    let report: Value =
        serde_json::from_slice(&report.unwrap_or_else(|_| panic!("{}", sh(lab, "tail ~/ginkgo.log"))))
            .unwrap();
    let specs = report[0]["SpecReports"].as_array().unwrap();
    let name = |spec: &Value| {
        let words =
            spec["ContainerHierarchyTexts"].as_array().into_iter().flatten().chain([&spec["LeafNodeText"]]);
        Vec::from_iter(words.filter_map(Value::as_str)).join(" ")
    };
    specs.iter().filter(|spec| spec["LeafNodeType"] == "It" && spec["State"] == "passed").map(name).collect()
}
