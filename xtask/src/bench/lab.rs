//! The figures that tests measure with real programs, mostly in the lab.

use super::Report;
use super::measure::Failure;
use super::scratch::Scratch;
use super::scratch::run_cargo;
use super::table::Figure;

/// The promised limit for the time of a restore, relative to the steps by hand.
const RESTORE_RATIO_MAX: f64 = 1.2;

/// Runs an ignored test of one test file, and returns its output; `None` if this computer cannot run the test.
fn run_lab_test(scratch: &Scratch, file: &str, name: &str) -> Option<Result<String, Failure>> {
    let binary = format!("--config=env.NIX8S_BINARY={:?}", scratch.binary());
    let output =
        run_cargo(&["test", &binary, "--workspace", "--test", file, "--", "--ignored", "--nocapture", name]);
    let text =
        output.map(|output| String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned());
    let skipped = text.as_ref().ok().and_then(|text| text.lines().find(|line| line.contains("SKIPPED")));
    if let Some(reason) = skipped {
        println!("{reason} ({name})");
        // A test that only lacks its peer still has figures of its own.
        return text.ok().filter(|text| text.contains('\t')).map(Ok);
    }
    Some(text)
}

/// Compares `nix8s restore` with the same steps by hand.
pub fn compare_restores(scratch: &Scratch, report: &mut Report) {
    const WHAT: &str = "restore of 10000 objects, relative to the steps by hand";
    let Some(text) = run_lab_test(scratch, "clusters", "speed::a_restore") else { return };
    report.add_row(WHAT, read_ratio(text, " times as long"), Some(Figure::Ratio(RESTORE_RATIO_MAX)));
}

/// Counts the bytes that this computer sends when 20 hosts get a system that is in no binary cache.
pub fn count_sent_bytes(scratch: &Scratch, report: &mut Report) {
    const WHAT: &str = "bytes sent to update 20 machines, relative to the shared files";
    let Some(text) = run_lab_test(scratch, "hosts", "peers::twenty_machines") else { return };
    report.add_row(WHAT, read_ratio(text, " times as many"), Some(Figure::Ratio(2.0)));
}

/// Parses the ratio from the first line that ends with a number and this suffix.
fn read_ratio(text: Result<String, Failure>, suffix: &str) -> Result<Figure, Failure> {
    let read = |line: &str| line.strip_suffix(suffix)?.rsplit(' ').next()?.parse().ok();
    text.and_then(|text| text.lines().find_map(read).map(Figure::Ratio).ok_or(text))
}

/// Measures the overhead of 20 unchanged charts.
pub fn measure_charts(scratch: &Scratch, report: &mut Report) {
    let Some(text) = run_lab_test(scratch, "clusters", "chart_speed::") else { return };
    let read = |label: &str| {
        let text = text.clone()?;
        text.lines().find_map(|line| line.strip_prefix(label)?.parse().ok()).ok_or(text)
    };
    report.add_row(
        "plan with 20 unchanged charts, relative to no charts",
        read("plan with charts: ").map(Figure::Ratio),
        Some(Figure::Ratio(2.0)),
    );
    report.add_row("idle run without charts", read("idle without charts: ").map(Figure::PercentOfCore), None);
    report.add_row(
        "idle run with 20 charts",
        read("idle with charts: ").map(Figure::PercentOfCore),
        Some(Figure::PercentOfCore(1.0)),
    );
}

/// Measures how long plans wait for Nix.
pub fn measure_evaluation(scratch: &Scratch, report: &mut Report) {
    report_printed_rows(scratch, report, "nix", "speed::");
    report_printed_rows(scratch, report, "clusters", "plan_speed::a_plan");
}

/// Compares one small change on five machines with colmena.
pub fn measure_small_change(scratch: &Scratch, report: &mut Report) {
    report_printed_rows(scratch, report, "clusters", "plan_speed::a_small_change");
}

/// Compares `nix8s status` for 50 hosts with parallel-ssh, and measures the delay by a dead host.
pub fn measure_status(scratch: &Scratch, report: &mut Report) {
    report_printed_rows(scratch, report, "hosts", "health::status_of_fifty");
}

fn report_printed_rows(scratch: &Scratch, report: &mut Report, file: &str, name: &str) {
    match run_lab_test(scratch, file, name) {
        Some(Ok(text)) if text.contains("test result: ok") => report.add_printed_rows(&text),
        Some(Ok(why) | Err(why)) => report.add_row(name, Err(why), None),
        None => {}
    }
}
