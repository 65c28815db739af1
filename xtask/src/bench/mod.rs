//! Measures the binary that users install, from outside, and prints each figure next to its aim.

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

/// The groups that docs/reference/performance.md and development/benchmarks.md report, in the order in which they run.
const REPORTED: &[Group] = &[
    Group { name: "small", run: measure_size_and_startup },
    Group { name: "cold", run: measure_cold_plan },
    Group { name: "converging", run: measure_convergence },
    Group { name: "status", run: lab::measure_status },
    Group { name: "peers", run: lab::count_sent_bytes },
    Group { name: "change", run: lab::measure_small_change },
];

/// The groups that run only if they are named. Together they take about an hour.
const OTHERS: &[Group] = &[
    Group { name: "converged", run: measure_converged_fleet },
    Group { name: "events", run: events::compare_log_lengths },
    Group { name: "hosts", run: hosts::measure_hosts },
    Group { name: "again", run: again::measure_second_apply },
    Group { name: "evaluation", run: lab::measure_evaluation },
    Group { name: "restore", run: lab::compare_restores },
    Group { name: "charts", run: lab::measure_charts },
    Group { name: "boot", run: boot::measure_network_boot },
];

/// Runs these groups of measurements, or the reported groups, with the binary that `make bench` has installed.
pub fn run(only: &[&str]) -> ExitCode {
    let all = || REPORTED.iter().chain(OTHERS);
    if let Some(unknown) = only.iter().find(|name| all().all(|group| group.name != **name)) {
        let names: Vec<&str> = all().map(|group| group.name).collect();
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
    let named = all().filter(|group| only.contains(&group.name));
    for group in REPORTED.iter().filter(|_| only.is_empty()).chain(named) {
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

/// The cost of a command, and its cost with the binary of an earlier release, if there is such a binary.
struct Costs {
    own: Result<Cost, Failure>,
    released: Option<Result<Cost, Failure>>,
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

    /// Reports a cost, and its ratio to the cost with the earlier release.
    fn add_comparison(&mut self, what: &str, costs: &Costs) {
        self.add_cost(what, &costs.own, None, None);
        if let Some(released) = &costs.released {
            self.add_row(
                "  processor time, relative to $NIX8S_RELEASED",
                divide_costs(&costs.own, released),
                Some(Figure::Ratio(1.0)),
            );
        }
    }

    /// Reports a time and a memory size.
    fn add_cost(
        &mut self,
        what: &str,
        cost: &Result<Cost, Failure>,
        time: Option<Duration>,
        memory: Option<u64>,
    ) {
        let figure = cost.clone().map(|cost| Figure::Time(cost.time));
        self.add_row(what, figure, time.map(Figure::Time));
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
    report.add_row("size of the binary", scratch.binary_size().map(Figure::Bytes), None);
    let version = measure::measure_median(21, &[scratch.binary(), "--version"], &[0]);
    report.add_row(
        "nix8s --version",
        version.map(|cost| Figure::Time(cost.time)),
        Some(Figure::Time(Duration::from_millis(10))),
    );
}

/// Measures reading and planning without state or cache.
fn measure_cold_plan(scratch: &Scratch, report: &mut Report) {
    let config = scratch.write_config("cold", MANY);
    let costs =
        compare_with_release(scratch, 7, "cold", &scratch.simulated_command(&config, "cold", &["plan"]));
    report.add_comparison("plan 10000 blank machines in 100 clusters", &costs);
}

/// The median cost of a command that begins without state, and the same for the binary in `$NIX8S_RELEASED`. The two take turns.
fn compare_with_release(scratch: &Scratch, times: usize, state: &str, command: &[String]) -> Costs {
    let released = std::env::var("NIX8S_RELEASED").ok().map(|binary| [&[binary], &command[1..]].concat());
    let measure = |command: &[String]| {
        scratch.delete_state(state);
        measure::measure_once(command, &[0])
    };
    // The state of this binary's last run stays.
    let (old, own): (Vec<_>, Vec<_>) =
        (0..times).map(|_| (released.as_deref().map(measure), measure(command))).unzip();
    Costs {
        own: measure::compute_median(own),
        released: old.into_iter().collect::<Option<_>>().map(measure::compute_median),
    }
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
    report.add_cost("status of 10000 machines", &status, Some(Duration::from_millis(150)), None);
    let plan = measure::measure_median(
        11,
        &scratch.simulated_command(&config, "many", &["plan", "--detailed-exitcode"]),
        &[0],
    );
    report.add_cost(
        "plan again in a new process, 10000 machines without change",
        &plan,
        Some(REPLAN_COLD),
        None,
    );
    let more = scratch.write_config("many-and-one", Fleet { extra: 1, ..MANY });
    let touched = scratch.count_machines_with_steps(&more, "many");
    report.add_row(
        "machines with steps after adding one machine to 10000",
        touched.map(Figure::Count),
        Some(Figure::Count(1)),
    );
}

/// Measures creating a cluster from blank machines, and a request for all its machines.
fn measure_convergence(scratch: &Scratch, report: &mut Report) {
    let build_command = |machines: usize, words: &[&str]| {
        let state = format!("converge-{machines}");
        let config =
            scratch.write_config(&state, Fleet { clusters: 1, machines_per_cluster: machines, extra: 0 });
        scratch.simulated_command(&config, &state, words)
    };
    let apply = ["apply", "--yes", "--quiet", "--timeout", APPLY_TIMEOUT];
    let few = compare_with_release(scratch, 5, "converge-100", &build_command(100, &apply));
    let many = compare_with_release(scratch, 3, "converge-1000", &build_command(1000, &apply));
    report.add_comparison("install 1000 machines", &many);
    report.add_row(
        "  processor time, relative to 100 machines",
        divide_costs(&many.own, &few.own),
        Some(Figure::Ratio(15.0)),
    );

    let plan = measure::measure_median(3, &build_command(1000, &["plan"]), &[0]);
    let reboot = measure::measure_once(&build_command(1000, &["reboot", "--all", "--later"]), &[0]);
    report.add_cost("plan for those machines", &plan, None, None);
    report.add_cost("reboot --all --later", &reboot, None, None);
    report.add_row(
        "  processor time, relative to the plan",
        divide_costs(&reboot, &plan),
        Some(Figure::Ratio(1.0)),
    );

    let largest = measure::measure_once(&build_command(5000, &apply), &[0]);
    report.add_cost("install 5000 machines", &largest, None, Some(1024 * MIB));
}

/// The ratio of two processor times.
fn divide_costs(cost: &Result<Cost, Failure>, other: &Result<Cost, Failure>) -> Result<Figure, Failure> {
    Ok(Figure::Ratio(cost.clone()?.processor.div_duration_f64(other.clone()?.processor)))
}
