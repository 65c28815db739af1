//! Compares the cost of the web page, `events --last` and `report` for one month and for ten years of events.

use std::fs;
use std::io;
use std::io::BufWriter;
use std::io::Read;
use std::io::Write;
use std::net::TcpListener;
use std::net::TcpStream;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;
use std::time::Instant;

use serde_json::Value;
use serde_json::json;

use super::Report;
use super::fleet::Fleet;
use super::measure;
use super::measure::Cost;
use super::measure::Failure;
use super::scratch::Scratch;
use super::table::Figure;

const FLEET: Fleet = Fleet { clusters: 1, machines_per_cluster: 20, extra: 0 };

/// A month has one update of all machines, and a backup every hour.
const BACKUPS_PER_MONTH: usize = 30 * 24;

/// The promised limit for ten years, relative to one month.
const RATIO_MAX: f64 = 1.5;

/// How often each cost is measured; the median counts.
const TIMES: usize = 21;

/// Measures the three readers of the event log.
pub fn compare_log_lengths(scratch: &Scratch, report: &mut Report) {
    let [month, decade] = match measure_readers(scratch) {
        Ok(costs) => costs,
        Err(why) => return report.add_row("writing and reading ten years of events", Err(why), None),
    };
    for (what, (month, decade)) in
        ["web page", "events --last 20", "report"].iter().zip(month.iter().zip(decade))
    {
        for (length, cost) in [("one month", month), ("ten years", &decade)] {
            report.add_row(&format!("{what}, {length} of events"), Ok(Figure::Time(cost.time)), None);
            report.add_row(
                &format!("{what}, {length} of events, peak memory"),
                Ok(Figure::Bytes(cost.memory)),
                None,
            );
        }
        #[expect(clippy::cast_precision_loss, reason = "the sizes are far below 2^52")]
        let memory = decade.memory as f64 / month.memory as f64;
        for (kind, ratio) in [("time", decade.time.div_duration_f64(month.time)), ("memory", memory)] {
            let row = format!("{what}: {kind} for ten years, relative to one month");
            report.add_row(&row, Ok(Figure::Ratio(ratio)), Some(Figure::Ratio(RATIO_MAX)));
        }
    }
}

/// The costs of the three readers, for one month and for ten years. The two logs take turns, so that other load affects both alike.
fn measure_readers(scratch: &Scratch) -> Result<[[Cost; 3]; 2], Failure> {
    let mut logs = Vec::new();
    for months in [1, 120] {
        let state = format!("events-{months}");
        logs.push((write_history(scratch, &state, months)?, state));
    }
    let mut costs: [[Vec<Result<Cost, Failure>>; 3]; 2] = Default::default();
    for _ in 0..TIMES {
        for ((config, state), [page, events, report]) in logs.iter().zip(&mut costs) {
            let command = |words: &[&str]| scratch.simulated_command(config, state, words);
            page.push(Ok(measure_page(command(&["run", "--pace", "0.02"]))?));
            events.push(measure::measure_once(&command(&["events", "--last", "20"]), &[0]));
            report.push(measure::measure_once(&command(&["report"]), &[0]));
        }
    }
    let [month, decade] = costs.map(|[page, events, report]| {
        Ok::<_, Failure>([
            measure::compute_median(page)?,
            measure::compute_median(events)?,
            measure::compute_median(report)?,
        ])
    });
    Ok([month?, decade?])
}

/// Installs and updates a simulated cluster, and repeats the events of the update for each month. Returns the configuration.
fn write_history(scratch: &Scratch, state: &str, months: usize) -> Result<String, Failure> {
    let config = scratch.write_config(state, FLEET);
    let apply = || {
        measure::measure_once(
            &scratch.simulated_command(&config, state, &["apply", "--yes", "--quiet"]),
            &[0],
        )
    };
    let path = scratch.state_directory(state).join(format!("{}.sim/events.jsonl", FLEET.last_cluster()));
    let explain = |error: io::Error| format!("{}: {error}", path.display());
    apply()?;
    let installation = fs::read_to_string(&path).map_err(explain)?.lines().count();
    let updated =
        FLEET.to_yaml().replace("\"1.34\"", "\"1.35\"") + "policy: { interrupt: true, maxAffected: 20 }\n";
    fs::write(&config, updated).map_err(explain)?;
    apply()?;
    let text = fs::read_to_string(&path).map_err(explain)?;
    let update: Vec<Value> = text.lines().skip(installation).flat_map(serde_json::from_str).collect();
    let at = &update.last().ok_or("the update has left no events")?["at"];
    let effect = json!({ "back-up": { "via": format!("{}-cp0", FLEET.last_cluster()) } });
    let backup = [
        json!({ "run-started": { "command": "run" } }),
        json!({ "started": { "effect": effect } }),
        json!({ "done": { "effect": effect, "took_ms": 4000, "note": null } }),
        json!({ "run-ended": { "outcome": "converged" } }),
    ];
    let mut log = BufWriter::new(fs::File::options().append(true).open(&path).map_err(explain)?);
    let mut seq = installation + update.len();
    let mut append = |run: usize, what: &Value| {
        seq += 1;
        writeln!(log, r#"{{"v":1,"seq":{seq},"at":{at},"run":"{run:016x}","what":{what}}}"#).map_err(explain)
    };
    for run in 1..months * (BACKUPS_PER_MONTH + 1) {
        match run % (BACKUPS_PER_MONTH + 1) {
            0 => update.iter().try_for_each(|event| append(run, &event["what"]))?,
            _ => backup.iter().try_for_each(|what| append(run, what))?,
        }
    }
    log.flush().map_err(explain)?;
    // Every real run leaves an overview and a snapshot for the end of the log.
    apply()?;
    Ok(config)
}

/// The median time of a request for the start page, and the peak memory of the service after all requests.
fn measure_page(mut command: Vec<String>) -> Result<Cost, Failure> {
    let explain = |error: io::Error| format!("requesting the web page: {error}");
    let address = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).map_err(explain)?;
    command.extend(["--listen".to_owned(), address.to_string()]);
    let mut service = Command::new(&command[0])
        .args(&command[1..])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .map_err(explain)?;
    let request_page = || {
        let (begun, mut page) = (Instant::now(), String::new());
        let mut stream = TcpStream::connect(address)?;
        stream.write_all(format!("GET / HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes())?;
        stream.read_to_string(&mut page)?;
        page.contains("What happened")
            .then(|| begun.elapsed())
            .ok_or_else(|| io::Error::other("it shows no runs"))
    };
    let measure = || {
        let deadline = Instant::now() + Duration::from_secs(30);
        while request_page().is_err() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(100));
        }
        let mut times = (0..TIMES).map(|_| request_page()).collect::<io::Result<Vec<_>>>()?;
        times.sort_unstable();
        let status = fs::read_to_string(format!("/proc/{}/status", service.id()))?;
        let peak = status
            .lines()
            .find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse::<u64>().ok());
        let memory = 1024 * peak.ok_or_else(|| io::Error::other("the kernel reports no peak memory"))?;
        Ok(Cost { time: times[TIMES / 2], processor: Duration::ZERO, memory })
    };
    let cost = measure();
    service.kill().and_then(|()| service.wait()).map_err(explain)?;
    cost.map_err(explain)
}
