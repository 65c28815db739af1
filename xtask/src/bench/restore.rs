//! Compares `nix8s restore` with the same steps by hand, on one real k3s cluster in the lab.

use super::Report;
use super::scratch::Scratch;
use super::scratch::cargo;
use super::table::Figure;

/// The promised limit for the time of a restore, relative to the steps by hand.
const RATIO_MAX: f64 = 1.2;

/// Runs the test that times both restores. The test uses the debug build, which only makes nix8s slower.
pub fn compare_restores(_scratch: &Scratch, report: &mut Report) {
    const WHAT: &str = "restore of 10000 objects, relative to the steps by hand";
    let output = cargo(&[
        "test",
        "--workspace",
        "--test",
        "clusters",
        "--",
        "--ignored",
        "--nocapture",
        "speed::a_restore",
    ]);
    let text =
        output.map(|output| String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned());
    if let Some(reason) =
        text.as_ref().ok().and_then(|text| text.lines().find(|line| line.contains("SKIPPED")))
    {
        return println!("{reason} ({WHAT})");
    }
    let read_ratio = |line: &str| line.strip_suffix(" times as long")?.rsplit(' ').next()?.parse().ok();
    let ratio = text.and_then(|text| text.lines().find_map(read_ratio).ok_or(text));
    report.row(WHAT, ratio.map(Figure::Ratio), Some(Figure::Ratio(RATIO_MAX)));
}
