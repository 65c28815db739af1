//! Measures probing many hosts over real SSH, compared with Ansible and parallel-ssh, which do less.

use std::collections::BTreeMap;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;

use super::Report;
use super::measure::Cost;
use super::measure::Failure;
use super::measure::compute_median;
use super::scratch::Scratch;
use super::table::Figure;

/// The script with the measurement, which runs in its own namespaces.
const SCRIPT: &str = include_str!("script/hosts.sh");

/// The number of hosts that the promises are about, and the number of measurements: other programs on the
/// computer distort single figures.
const HOSTS: (usize, usize) = (50, 5);

/// The number of hosts for which the cost is only reported.
const MANY: usize = 200;

/// The limit, as a fraction of the time that Ansible needs to ping the same hosts.
const ANSIBLE_RATIO_MAX: f64 = 1.0 / 3.0;

/// The limit, as a fraction of the time that parallel-ssh needs to run `true`, with new connections.
const PARALLEL_SSH_RATIO_MAX: f64 = 1.0;

/// Programs that the measurement needs, and the Debian packages that contain them.
const PROGRAMS: &[(&str, &str)] = &[
    ("ansible", "ansible-core"),
    ("parallel-ssh", "pssh"),
    ("sshd", "openssh-server"),
    ("ip", "iproute2"),
    ("unshare", "util-linux"),
];

/// The `unshare` options for the script's namespaces. All processes of the script end with the namespaces.
pub const NAMESPACES: [&str; 6] = ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// The cost of each run, by program and by whether connections were open already.
type Costs = BTreeMap<(String, String), Vec<Result<Cost, Failure>>>;

/// Runs the measurements, if this computer has the programs.
pub fn measure_hosts(scratch: &Scratch, report: &mut Report) {
    if !can_run_group("hosts", PROGRAMS) {
        return;
    }
    match run_measurement(scratch, HOSTS.0, HOSTS.1) {
        Ok(costs) => report_comparison(costs, report),
        Err(why) => report.add_row("looking at 50 hosts", Err(why), None),
    }
    let what = format!("look at {MANY} hosts");
    match run_measurement(scratch, MANY, 1) {
        Ok(costs) => {
            for ((_, how), costs) in costs {
                let cost = compute_median(costs);
                report.add_row(
                    &format!("{what}, {how}"),
                    cost.clone().map(|cost| Figure::Time(cost.time)),
                    None,
                );
                let memory = cost.map(|cost| Figure::Bytes(cost.memory));
                report.add_row(&format!("{what}, {how}, peak memory"), memory, None);
            }
        }
        Err(why) => report.add_row(&what, Err(why), None),
    }
}

/// Whether this computer has these programs and can create network namespaces. If not, prints that the group is skipped.
pub fn can_run_group(group: &str, programs: &[(&str, &str)]) -> bool {
    let missing: Vec<&str> =
        programs.iter().filter(|(program, _)| !is_on_path(program)).map(|(_, package)| *package).collect();
    if !missing.is_empty() {
        println!("SKIPPED {group}: it needs Debian's {}", missing.join(", "));
        return false;
    }
    let may = Command::new("unshare").args(NAMESPACES).arg("true").stderr(Stdio::null()).status();
    let may = may.is_ok_and(|status| status.success());
    if !may {
        println!("SKIPPED {group}: only root can make networks");
    }
    may
}

fn report_comparison(costs: Costs, report: &mut Report) {
    let middles: BTreeMap<_, _> =
        costs.into_iter().map(|(key, costs)| (key, compute_median(costs))).collect();
    let of = |what: &str, how: &str| {
        let found = middles.get(&(what.to_owned(), how.to_owned())).cloned();
        found.unwrap_or_else(|| Err(format!("{what} was not tried")))
    };
    for how in ["cold", "warm"] {
        for what in ["nix8s", "ansible", "parallel-ssh"] {
            let time = of(what, how).map(|cost| Figure::Time(cost.time));
            report.add_row(&format!("{what} at 50 hosts, {how}"), time, None);
        }
        let part = |other: &str| {
            let (managed, others) = (of("nix8s", how)?, of(other, how)?);
            Ok(Figure::Ratio(managed.time.as_secs_f64() / others.time.as_secs_f64().max(0.001)))
        };
        report.add_row(
            &format!("of what ansible takes, {how}"),
            part("ansible"),
            Some(Figure::Ratio(ANSIBLE_RATIO_MAX)),
        );
        let limit = (how == "warm").then_some(Figure::Ratio(PARALLEL_SSH_RATIO_MAX));
        report.add_row(&format!("of what parallel-ssh takes, {how}"), part("parallel-ssh"), limit);
    }
}

fn run_measurement(scratch: &Scratch, hosts: usize, times: usize) -> Result<Costs, Failure> {
    let directory = scratch.directory().join(format!("hosts-{hosts}"));
    let me = std::env::current_exe().map_err(|why| format!("where is this program? {why}"))?;
    let output = Command::new("unshare")
        .args(NAMESPACES)
        .args(["bash", "-c", SCRIPT, "hosts"])
        .arg(&directory)
        .args([scratch.binary(), &hosts.to_string(), &times.to_string()])
        .arg(me)
        .stdin(Stdio::null())
        .output()
        .map_err(|why| format!("could not run unshare: {why}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() {
        return Err(stderr.trim().to_owned());
    }
    let mut costs = Costs::new();
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        let mut words = line.splitn(3, ' ');
        let (Some(what), Some(how), Some(cost)) = (words.next(), words.next(), words.next()) else {
            continue;
        };
        costs.entry((what.to_owned(), how.to_owned())).or_default().push(parse_cost(what, cost));
    }
    Ok(costs)
}

/// Parses the output of `cargo xtask measure`.
pub fn parse_cost(what: &str, cost: &str) -> Result<Cost, Failure> {
    let cost: Value = serde_json::from_str(cost).map_err(|why| format!("{what}: {why}: {cost}"))?;
    let of = |name: &str| cost[name].as_u64().unwrap_or_default();
    match cost["status"].as_i64() {
        Some(0 | 2) => Ok(Cost {
            time: Duration::from_nanos(of("nanos")),
            processor: Duration::from_micros(of("processor")),
            memory: of("memory"),
        }),
        status => Err(format!("{what} ended with {status:?}")),
    }
}

fn is_on_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).chain(["/usr/sbin".into()]).any(|directory| directory.join(program).exists())
}
