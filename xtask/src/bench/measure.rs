//! Runs a program and measures wall time and peak memory.

use std::io;
use std::path::Path;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;
use std::time::Instant;

use nix::sys::resource::UsageWho;
use nix::sys::resource::getrusage;
use serde_json::Value;
use serde_json::json;

/// The cost of a run.
#[derive(Debug, Clone, Copy)]
pub struct Cost {
    /// The wall time from the start of the program to its end.
    pub time: Duration,
    /// The processor time, which is close to the wall time on an idle computer.
    pub processor: Duration,
    /// The peak memory, in bytes.
    pub memory: u64,
}

/// Why a measurement has no result.
pub type Failure = String;

/// Runs a command several times, and returns the median of each cost.
///
/// Each run is measured in a separate process (`cargo xtask measure`), because the peak memory of children is
/// the maximum over all children that a process ever had.
pub fn measure_median<S: AsRef<str>>(times: usize, command: &[S], accepted: &[i32]) -> Result<Cost, Failure> {
    compute_median((0..times).map(|_| measure_once(command, accepted)).collect())
}

/// The median of each cost, or the first failure.
pub fn compute_median(costs: Vec<Result<Cost, Failure>>) -> Result<Cost, Failure> {
    let costs = costs.into_iter().collect::<Result<Vec<Cost>, Failure>>()?;
    let mut times: Vec<Duration> = costs.iter().map(|cost| cost.time).collect();
    let mut processors: Vec<Duration> = costs.iter().map(|cost| cost.processor).collect();
    let mut memories: Vec<u64> = costs.iter().map(|cost| cost.memory).collect();
    times.sort_unstable();
    processors.sort_unstable();
    memories.sort_unstable();
    let middle = costs.len() / 2;
    Ok(Cost { time: times[middle], processor: processors[middle], memory: memories[middle] })
}

/// Runs a command once.
pub fn measure_once<S: AsRef<str>>(command: &[S], accepted: &[i32]) -> Result<Cost, Failure> {
    let command: Vec<&str> = command.iter().map(AsRef::as_ref).collect();
    let me = std::env::current_exe().map_err(|e| format!("where is this program? {e}"))?;
    let output = Command::new(me)
        .arg("measure")
        .args(&command)
        .stdin(Stdio::null())
        .output()
        .map_err(|e| format!("could not start a measure: {e}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    let answer: Value = serde_json::from_slice(&output.stdout)
        .map_err(|e| format!("{}: no measure came back: {e}\n{stderr}", command.join(" ")))?;
    let status = answer["status"].as_i64().unwrap_or(-1);
    if !accepted.iter().any(|a| i64::from(*a) == status) {
        let last: Vec<&str> = stderr.lines().rev().take(5).collect();
        let last: Vec<&str> = last.into_iter().rev().collect();
        return Err(format!("{}: exit status {status}: {}", format_command(&command), last.join(" | ")));
    }
    Ok(Cost {
        time: Duration::from_nanos(answer["nanos"].as_u64().unwrap_or_default()),
        processor: Duration::from_micros(answer["processor"].as_u64().unwrap_or_default()),
        memory: answer["memory"].as_u64().unwrap_or_default(),
    })
}

/// A command in short form: the program without its directory.
fn format_command(command: &[&str]) -> String {
    let mut words = command.to_vec();
    if let Some(program) = words.first_mut() {
        *program = Path::new(*program).file_name().and_then(|name| name.to_str()).unwrap_or(program);
    }
    words.join(" ")
}

/// Runs the command and prints its cost as JSON. Discards the command's standard output, and passes its standard error through.
pub fn run_and_print_cost(command: &[&str]) -> io::Result<()> {
    let (program, arguments) = command.split_first().ok_or_else(|| io::Error::other("nothing to measure"))?;
    let start = Instant::now();
    let status = Command::new(program).args(arguments).stdout(Stdio::null()).status()?;
    let nanos = u64::try_from(start.elapsed().as_nanos()).expect("a run takes less than five centuries");
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN).map_err(io::Error::from)?;
    // Linux counts in KiB, macOS in bytes.
    let unit = if cfg!(target_os = "macos") { 1 } else { 1024 };
    let memory = u64::try_from(usage.max_rss()).unwrap_or_default() * unit;
    let micros = |time: nix::sys::time::TimeVal| time.tv_sec() * 1_000_000 + time.tv_usec();
    let processor = micros(usage.user_time()) + micros(usage.system_time());
    let status = status.code().unwrap_or(-1);
    println!("{}", json!({ "status": status, "nanos": nanos, "processor": processor, "memory": memory }));
    Ok(())
}
