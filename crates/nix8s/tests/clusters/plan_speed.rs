//! How long a plan takes for machines that answer, with NixOS's modules.

use std::time::Instant;

use nix8s_lab::Lab;

/// `make bench` reads the figures that this test prints.
#[test]
#[ignore = "compares durations, and needs both processors: make bench"]
fn a_plan_after_a_new_label_takes_little_longer_than_an_unchanged_plan() {
    let names: Vec<String> = (1..24).map(|number| format!("w{number}")).chain(["cp1".to_owned()]).collect();
    let Some(lab) = Lab::with_nixos_or_skip(&Vec::from_iter(names.iter().map(String::as_str))) else {
        return;
    };
    let file = lab.home().join("project/nix8s.yaml");
    let text = std::fs::read_to_string(&file).unwrap();
    let measure_plan = |label: u8| {
        std::fs::write(&file, text.replace("labels: { ", &format!("labels: {{ rack: r{label}, "))).unwrap();
        let began = Instant::now();
        let ran = crate::place::nix8s(&lab, &["--config", "project/nix8s.yaml", "plan"]);
        assert!(ran.code == 0 && ran.stdout.contains("install"), "{ran:?}");
        (began.elapsed().as_secs_f64(), ran.stderr.contains("evaluating"))
    };
    assert!(measure_plan(0).1);
    let measure_median = |labels: [u8; 5]| {
        let mut plans = labels.map(measure_plan);
        assert!(plans.iter().all(|(_, has_evaluated)| !has_evaluated));
        plans.sort_by(|a, b| a.0.total_cmp(&b.0));
        plans[2].0
    };
    let (unchanged, labelled) = (measure_median([0; 5]), measure_median([1, 2, 3, 4, 5]));
    println!("unchanged plan for 24 lab machines\tseconds\t{unchanged}\t");
    println!("  after a new label\tratio\t{}\t2", labelled / unchanged);
}
