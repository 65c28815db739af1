//! How long plans for 100 machines wait for Nix. `make bench` reads the figures that the test prints.

use std::fs;
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::time::Instant;

use nix8s_lab::report_skipped;
use serde_json::Value;
use serde_json::json;

use crate::project::YamlProject;
use crate::project::configure_cluster;
use crate::project::describe_worker;

/// colmena evaluates this many machines at once on a computer with 6 GiB of free memory. Larger groups are no faster.
const COLMENA_GROUP: usize = 10;

fn measure_seconds(work: impl FnOnce()) -> f64 {
    let began = Instant::now();
    work();
    began.elapsed().as_secs_f64()
}

/// The resident memory of all processes below a process, in KiB.
fn sum_memory_below(process: &str) -> u64 {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let children: String =
        threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()).collect();
    let read_memory = |child: &str| {
        let status = fs::read_to_string(format!("/proc/{child}/status")).ok()?;
        status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse::<u64>().ok())
    };
    children.split_whitespace().map(|child| read_memory(child).unwrap_or(0) + sum_memory_below(child)).sum()
}

/// Plans, and returns the seconds and the most memory that nix8s and its evaluators have used together, in MiB.
fn measure_first_plan(project: &YamlProject, document: &Value) -> (f64, u64) {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let plan = scope.spawn(|| {
            let seconds = measure_seconds(|| assert_eq!(project.plan(document), 100));
            is_done.store(true, Ordering::Relaxed);
            seconds
        });
        let mut peak = 0;
        while !is_done.load(Ordering::Relaxed) && !plan.is_finished() {
            peak = peak.max(sum_memory_below("self"));
            std::thread::sleep(Duration::from_millis(200));
        }
        (plan.join().expect("the plan has succeeded"), peak >> 10)
    })
}

/// Lets colmena evaluate the same systems, and returns the seconds. `None` if colmena is not installed.
fn measure_colmena(project: &YamlProject) -> Option<f64> {
    let Ok(version) = Command::new("colmena").arg("--version").output() else {
        report_skipped("colmena is not on the PATH");
        return None;
    };
    let planned = Vec::from_iter(project.read_planned_systems());
    let nix = std::env::var("NIX8S_NIX").unwrap_or_default();
    let path = format!(
        "{}:{}",
        nix.rsplit_once('/').unwrap_or_default().0,
        std::env::var("PATH").unwrap_or_default()
    );
    Some(measure_seconds(|| {
        for group in planned.chunks(COLMENA_GROUP) {
            let names: String = group.iter().map(|(name, _)| format!("\"{name}\" ")).collect();
            let select = format!(
                "{{ nodes, ... }}: map (name: nodes.${{name}}.config.system.build.toplevel.outPath) [ {names}]"
            );
            let flake = project.find_flake().display().to_string();
            let mut argv = nix8s_core::tool::colmena::run_on_hive(
                &String::from_utf8_lossy(&version.stdout),
                &flake,
                "eval",
                &[],
                &[],
            )
            .argv;
            argv.truncate(argv.iter().position(|word| word == "--on").expect("the command selects machines"));
            let output =
                Command::new("colmena").args(&argv[1..]).args(["-E", &select]).env("PATH", &path).output();
            let output = output.expect("colmena has run before");
            let paths: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            let expected: Value = group.iter().map(|(_, system)| system["path"].clone()).collect();
            assert_eq!(paths, expected, "{}", String::from_utf8_lossy(&output.stderr));
        }
    }))
}

#[test]
#[ignore = "evaluates 250 systems, and needs both processors: make bench"]
fn a_plan_for_a_hundred_machines_waits_only_for_the_changed_systems() {
    let Some(project) = YamlProject::create() else { return };
    let mut document = configure_cluster(99);
    let (first, memory) = measure_first_plan(&project, &document);
    println!("first evaluation of 100 machines\tseconds\t{first}\t");
    println!("  memory of all evaluators\tbytes\t{}\t{}", memory << 20, 4_u64 << 30);
    if let Some(colmena) = measure_colmena(&project) {
        println!("  of the time of colmena\tratio\t{}\t0.5", first / colmena);
    }

    document["clusters"]["prod"]["members"]["w100"] = describe_worker(100);
    println!("systems evaluated for a new machine\tcount\t{}\t1", project.plan(&document));
    document["nodes"]["large"]["boot"] = json!({ "kernelParams": ["quiet"] });
    println!("systems evaluated for a template of 50 machines\tcount\t{}\t50", project.plan(&document));
}
