//! Measures what the project promises, from outside, with the published binary, and prints each figure next to
//! its limit.

mod again;
mod boot;
mod events;
mod fleet;
mod hosts;
mod lab;
mod machine;
pub mod measure;
mod scratch;
mod table;

use std::process::ExitCode;
use std::time::Duration;

use fleet::Fleet;
use measure::Cost;
use measure::Failure;
use scratch::Scratch;
use table::Figure;
use table::Row;

/// The fleet that most promises are about.
const MANY: Fleet = Fleet { clusters: 100, machines_per_cluster: 100, extra: 0 };

/// A fleet ten times as large, to see how the cost grows.
const TEN_TIMES: Fleet = Fleet { clusters: 1000, machines_per_cluster: 100, extra: 0 };

/// The factor by which the cost may grow for ten times as many machines: linear growth, plus a fifth because caches work less
/// well.
const GROWTH_MAX: f64 = 12.0;

/// The exit statuses of a successful plan, without and with changes.
const PLAN_EXIT_CODES: &[i32] = &[0, 2];

/// The timeout of `apply`, in simulated time, which costs nothing. With five installations at once, a thousand machines take half
/// a day.
const APPLY_TIMEOUT: &str = "1000h";

/// The time limit for planning again in a new process, which has to read everything again, as the first plan does.
const REPLAN_COLD: Duration = Duration::from_secs(1);

/// A group of measurements.
struct Group {
    name: &'static str,
    run: fn(&Scratch, &mut Report),
}

/// All groups, in the order in which they run.
const GROUPS: &[Group] = &[
    Group { name: "small", run: measure_size_and_startup },
    Group { name: "cold", run: measure_cold_plan },
    Group { name: "replan", run: measure_replan },
    Group { name: "converged", run: measure_converged_fleet },
    Group { name: "converging", run: measure_convergence },
    Group { name: "events", run: events::compare_log_lengths },
    Group { name: "hosts", run: hosts::measure_hosts },
    Group { name: "status", run: lab::measure_status },
    Group { name: "again", run: again::measure_second_apply },
    Group { name: "evaluation", run: lab::measure_evaluation },
    Group { name: "restore", run: lab::compare_restores },
    Group { name: "charts", run: lab::measure_charts },
    Group { name: "peers", run: lab::count_sent_bytes },
    Group { name: "boot", run: boot::measure_network_boot },
];

/// Runs these groups of measurements, or all, with the binary that `make bench` created.
pub fn run(only: &[&str]) -> ExitCode {
    if let Some(unknown) = only.iter().find(|name| GROUPS.iter().all(|group| group.name != **name)) {
        let names: Vec<&str> = GROUPS.iter().map(|group| group.name).collect();
        eprintln!("error: there is no group {unknown:?} of measures: there are {}", names.join(", "));
        return ExitCode::from(64);
    }
    let scratch = match Scratch::new() {
        Ok(scratch) => scratch,
        Err(why) => {
            eprintln!("error: {why}");
            return ExitCode::from(1);
        }
    };
    println!("{}\n", machine::describe());
    let mut report = Report::default();
    for group in GROUPS.iter().filter(|group| only.is_empty() || only.contains(&group.name)) {
        (group.run)(&scratch, &mut report);
    }
    if report.over == 0 {
        println!("\nevery figure keeps its limit.");
        ExitCode::SUCCESS
    } else {
        println!("\n{} of {} figures do not keep their limit.", report.over, report.rows);
        ExitCode::from(1)
    }
}

/// Prints rows immediately, and counts failures.
#[derive(Default)]
struct Report {
    rows: usize,
    over: usize,
}

impl Report {
    fn add_row(&mut self, what: &str, figure: Result<Figure, Failure>, limit: Option<Figure>) {
        let row = Row { what: what.to_owned(), figure, limit };
        println!("{row}");
        self.rows += 1;
        self.over += usize::from(!row.is_ok());
    }

    /// Reports each line that has a description, a unit, a value and a limit, separated by tabs. The limit may be empty.
    fn add_printed_rows(&mut self, text: &str) {
        for line in text.lines() {
            if let [what, unit, value, limit] = line.split('\t').collect::<Vec<_>>()[..] {
                self.add_row(
                    what,
                    Figure::parse(unit, value).ok_or_else(|| "no result".to_owned()),
                    Figure::parse(unit, limit),
                );
            }
        }
    }

    /// Reports a time and a memory size.
    fn add_cost(&mut self, what: &str, cost: &Result<Cost, Failure>, time: Duration, memory: Option<u64>) {
        let figure = cost.clone().map(|cost| Figure::Time(cost.time));
        self.add_row(what, figure, Some(Figure::Time(time)));
        if let Ok(cost) = cost {
            self.add_row(&format!("{what}, processor time"), Ok(Figure::Time(cost.processor)), None);
            self.add_row(
                &format!("{what}, peak memory"),
                Ok(Figure::Bytes(cost.memory)),
                memory.map(Figure::Bytes),
            );
        }
    }
}

/// A mebibyte.
const MIB: u64 = 1024 * 1024;

/// Measures the size of the binary and its startup.
fn measure_size_and_startup(scratch: &Scratch, report: &mut Report) {
    report.add_row(
        "size of the stripped binary",
        scratch.binary_size().map(Figure::Bytes),
        Some(Figure::Bytes(25 * MIB)),
    );
    let version = measure::measure_median(21, &[scratch.binary(), "--version"], &[0]);
    report.add_row(
        "nix8s --version",
        version.map(|cost| Figure::Time(cost.time)),
        Some(Figure::Time(Duration::from_millis(10))),
    );
}

/// Measures reading and planning without state or cache.
fn measure_cold_plan(scratch: &Scratch, report: &mut Report) {
    let mut times = Vec::new();
    for (fleet, times_run, limit, memory) in [
        (MANY, 5, Duration::from_millis(300), Some(300 * MIB)),
        (TEN_TIMES, 3, Duration::from_secs(3), Some(350 * MIB)),
    ] {
        let config = scratch.write_config("cold", fleet);
        let what = format!("validate {} machines in {} clusters", fleet.machine_count(), fleet.clusters);
        let validate = measure::measure_median(times_run, &scratch.command(&config, &["validate"]), &[0]);
        report.add_cost(&what, &validate, limit, memory);
        let what = format!("plan {} blank machines in {} clusters", fleet.machine_count(), fleet.clusters);
        let mut plans = Vec::new();
        for _ in 0..times_run {
            scratch.delete_state("cold");
            plans.push(measure::measure_once(
                &scratch.simulated_command(&config, "cold", &["plan"]),
                PLAN_EXIT_CODES,
            ));
        }
        let plan = measure::compute_median(plans);
        report.add_cost(&what, &plan, limit, memory);
        times.push([validate, plan]);
    }
    for (which, name) in ["validate", "plan"].iter().enumerate() {
        let ratio = times[0][which].clone().and_then(|few| {
            times[1][which]
                .clone()
                .map(|many| Figure::Ratio(many.time.as_secs_f64() / few.time.as_secs_f64()))
        });
        report.add_row(
            &format!("{name}: ten times the machines cost"),
            ratio,
            Some(Figure::Ratio(GROWTH_MAX)),
        );
    }
}

/// Measures one pass of the reconciliation loop over ten thousand unchanged machines, within one process.
fn measure_replan(_scratch: &Scratch, report: &mut Report) {
    let took = scratch::run_example("replan");
    let figure = |name: &str| {
        let nanos = took.clone().map(|document| document[name].as_u64().unwrap_or(u64::MAX));
        nanos.map(|nanos| Figure::Time(Duration::from_nanos(nanos)))
    };
    let what = "plan and check again, 10000 machines without change, in the same process";
    report.add_row(what, figure("planNanos"), Some(Figure::Time(Duration::from_millis(200))));
    report.add_row(
        "the same, including reading the event log and probing simulated machines",
        figure("runNanos"),
        None,
    );
}

/// Measures ten thousand converged machines: probing them, planning again, and adding a machine.
fn measure_converged_fleet(scratch: &Scratch, report: &mut Report) {
    let config = scratch.write_config("many", MANY);
    for cluster in 0..MANY.clusters {
        let cluster = fleet::cluster_name(cluster);
        let apply = scratch.simulated_command(
            &config,
            "many",
            &["apply", &cluster, "--yes", "--quiet", "--timeout", APPLY_TIMEOUT],
        );
        if let Err(why) = measure::measure_once(&apply, &[0]) {
            report.add_row("converging 100 clusters, to measure on", Err(why), None);
            return;
        }
    }
    let status = measure::measure_median(11, &scratch.simulated_command(&config, "many", &["status"]), &[0]);
    report.add_cost("status of 10000 machines", &status, Duration::from_millis(150), None);
    let plan = measure::measure_median(
        11,
        &scratch.simulated_command(&config, "many", &["plan", "--detailed-exitcode"]),
        &[0],
    );
    // This opens a hundred simulated worlds, which the loop never does: the promise is about planning, see
    // `replan`.
    report.add_cost("plan again in a new process, 10000 machines without change", &plan, REPLAN_COLD, None);
    let more = scratch.write_config("many-and-one", Fleet { extra: 1, ..MANY });
    let touched = scratch.count_machines_with_steps(&more, "many");
    report.add_row(
        "machines with steps after adding one machine to 10000",
        touched.map(Figure::Count),
        Some(Figure::Count(1)),
    );
}

/// Measures creating a cluster from blank machines.
fn measure_convergence(scratch: &Scratch, report: &mut Report) {
    let mut times = Vec::new();
    for (machines, times_run) in [(1000, 3), (4500, 1)] {
        let fleet = Fleet { clusters: 1, machines_per_cluster: machines, extra: 0 };
        let state = format!("converge-{machines}");
        let config = scratch.write_config(&state, fleet);
        let mut costs = Vec::new();
        for _ in 0..times_run {
            scratch.delete_state(&state);
            let apply = ["apply", &fleet.last_cluster(), "--yes", "--quiet", "--timeout", APPLY_TIMEOUT];
            costs.push(measure::measure_once(&scratch.simulated_command(&config, &state, &apply), &[0]));
        }
        times.push(measure::compute_median(costs));
    }
    let limit = Duration::from_secs(10);
    report.add_cost("converging 1000 machines from blank", &times[0], limit, None);
    let five_times = times[0].as_ref().map_or(limit, |cost| cost.time) * 5;
    report.add_cost("converging 4500 machines from blank", &times[1], five_times, None);
}
