//! Runs several Nix evaluators at once, because one evaluator uses only one processor.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::thread::available_parallelism;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::model::MachineName;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::SystemEvaluation;
use nix8s_core::tool::nix::Trace;
use serde_json::Value;

use super::EvaluationError;
use super::run_nix;
use crate::port::ExecError;
use crate::real::process::Processes;

/// The number of machines that justifies another evaluator. Each further machine takes one or two seconds, and starting an
/// evaluator takes two or three.
const MACHINES_MIN: usize = 4;

/// The most machines for an evaluator of a user's flake, where each system stays in memory with a fifth of a gigabyte.
const UNTRACKED_MACHINES_MAX: usize = 6;

/// The most machines for an evaluator that frees each system. Its heap still grows, and collecting garbage gets slower.
const TRACKED_MACHINES_MAX: usize = 14;

/// The memory that an evaluator may need, in bytes.
const EVALUATOR_MEMORY_BYTES: u64 = 3 << 29;

/// Ensures that clusters are evaluated one after the other, each with all available memory.
static EVALUATION_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// The result for one machine.
pub struct Evaluated {
    /// The machine.
    pub machine: MachineName,
    /// The system as Nix has described it.
    pub system: Value,
    /// The settings that the evaluation has read.
    pub reads: BTreeSet<String>,
}

/// Evaluates machines of a generated flake with this digest, and passes on each result as soon as it arrives.
pub async fn evaluate_tracked(
    here: &Processes,
    what: &SystemEvaluation,
    digest: &str,
    machines: &[MachineName],
    accept: &(dyn Fn(Evaluated) + Sync),
) -> Result<(), EvaluationError> {
    run_evaluators(machines, TRACKED_MACHINES_MAX, |group| async move {
        let reports = Mutex::new(Reports::default());
        let read_line = |line: &str| {
            let evaluated = reports.lock().unwrap_or_else(PoisonError::into_inner).read_line(line, digest);
            evaluated.into_iter().for_each(accept);
            !nix::is_trace(line)
        };
        let command = size_heap(what.track(group));
        let running = tokio::time::timeout(command.timeout, here.run_filtering_stderr(&command, &read_line));
        let output = running.await.map_err(|_| ExecError::TimedOut)??;
        let finished = reports.lock().unwrap_or_else(PoisonError::into_inner).finished;
        match output.status {
            0 if finished == group.len() => Ok(()),
            0 => {
                let stderr = "error: the configuration was changed during the evaluation, or another program wrote into the output of Nix".to_owned();
                Err(EvaluationError::Refused(Output { status: 1, stdout: String::new(), stderr }))
            }
            _ => Err(EvaluationError::Refused(output)),
        }
    })
    .await
}

/// The reports of one evaluator.
#[derive(Default)]
struct Reports {
    /// Whether the evaluator has read the expected flake, and all of its reports were understood.
    is_trusted: bool,
    reads: BTreeMap<MachineName, BTreeSet<String>>,
    finished: usize,
}

impl Reports {
    fn read_line(&mut self, line: &str, digest: &str) -> Option<Evaluated> {
        match nix::parse_trace(line) {
            Some(Trace::State(state)) => self.is_trusted = state == digest,
            Some(Trace::Read(machine, read)) => drop(self.reads.entry(machine).or_default().insert(read)),
            Some(Trace::System(machine, system)) if self.is_trusted => {
                self.finished += 1;
                return Some(Evaluated {
                    reads: self.reads.remove(&machine).unwrap_or_default(),
                    machine,
                    system,
                });
            }
            Some(Trace::System(..)) => {}
            None => self.is_trusted &= !nix::is_trace(line),
        }
        None
    }
}

/// Evaluates machines of any flake, and passes on the results of each evaluator when the evaluator ends.
pub async fn evaluate_untracked<F: Future<Output = ()>>(
    here: &Processes,
    what: &SystemEvaluation,
    machines: &[MachineName],
    accept: &(impl Fn(Vec<Evaluated>) -> F + Sync),
) -> Result<(), EvaluationError> {
    run_evaluators(machines, UNTRACKED_MACHINES_MAX, |group| async move {
        let stdout = run_nix(here, &size_heap(what.evaluate_machines(group))).await?;
        let Ok(systems) = serde_json::from_str::<BTreeMap<MachineName, Value>>(&stdout) else {
            // The caller parses the output again, and reports the error.
            return Err(EvaluationError::Refused(Output { status: 0, stdout, stderr: String::new() }));
        };
        let evaluated = systems.into_iter().map(|(machine, system)| Evaluated {
            machine,
            system,
            reads: BTreeSet::new(),
        });
        accept(evaluated.collect()).await;
        Ok(())
    })
    .await
}

/// Divides the machines into groups of at most `most`, and evaluates them. The first failure ends the other evaluators.
async fn run_evaluators<'m, F: Future<Output = Result<(), EvaluationError>>>(
    machines: &'m [MachineName],
    most: usize,
    evaluate: impl Fn(&'m [MachineName]) -> F,
) -> Result<(), EvaluationError> {
    let _turn = EVALUATION_LOCK.lock().await;
    let at_once = count_evaluators();
    let runs: Vec<F> = divide_machines(machines, at_once, most).into_iter().map(evaluate).collect();
    let mut results = stream::iter(runs).buffer_unordered(at_once);
    while let Some(result) = results.next().await {
        result?;
    }
    Ok(())
}

/// Lets an evaluator use most of its share of the memory before it collects garbage. Nix starts with at most 384 MiB, and then
/// spends much of its time collecting.
fn size_heap(mut command: Command) -> Command {
    const VARIABLE: &str = "GC_INITIAL_HEAP_SIZE";
    if std::env::var_os(VARIABLE).is_none()
        && read_available_memory().is_some_and(|bytes| bytes >= EVALUATOR_MEMORY_BYTES)
    {
        command.environment.insert(VARIABLE.to_owned(), (EVALUATOR_MEMORY_BYTES / 6 * 5).to_string());
    }
    command
}

/// Divides machines evenly. There are more groups than evaluators if a group would have more than `most` machines.
fn divide_machines(machines: &[MachineName], evaluators: usize, most: usize) -> Vec<&[MachineName]> {
    let rounds = machines.len().div_ceil(evaluators * most).max(1);
    let number = machines.len().div_ceil(MACHINES_MIN).min(evaluators * rounds).max(1);
    machines.chunks(machines.len().div_ceil(number).max(1)).collect()
}

/// One evaluator for each processor, as far as the memory suffices.
fn count_evaluators() -> usize {
    let processors = available_parallelism().map_or(1, usize::from);
    let fit = read_available_memory().and_then(|bytes| usize::try_from(bytes / EVALUATOR_MEMORY_BYTES).ok());
    processors.min(fit.unwrap_or(processors)).max(1)
}

/// The free memory on Linux, within the limit of a container.
fn read_available_memory() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let kib = text.lines().find_map(|line| line.strip_prefix("MemAvailable:")?.split_whitespace().next())?;
    let read_limit = |file| std::fs::read_to_string(file).ok()?.trim().parse::<u64>().ok();
    let limits = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"]
        .into_iter()
        .filter_map(read_limit);
    // A quarter of the limit stays for nix8s itself.
    limits.map(|limit| limit / 4 * 3).chain([kib.parse::<u64>().ok()? << 10]).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list_group_sizes(machines: usize, evaluators: usize) -> Vec<usize> {
        let names: Vec<MachineName> =
            (0..machines).map(|number| format!("m{number}").parse().unwrap()).collect();
        divide_machines(&names, evaluators, UNTRACKED_MACHINES_MAX)
            .into_iter()
            .map(<[MachineName]>::len)
            .collect()
    }

    #[test]
    fn machines_are_divided_evenly_where_that_is_worth_it() {
        assert_eq!(list_group_sizes(12, 2), [6, 6]);
        assert_eq!(list_group_sizes(20, 2), [5, 5, 5, 5]);
        assert_eq!(list_group_sizes(20, 1), [5, 5, 5, 5]);
        assert_eq!(list_group_sizes(100, 2).len(), 17);
        assert_eq!(list_group_sizes(20, 8), [4, 4, 4, 4, 4]);
        assert_eq!(list_group_sizes(5, 8), [3, 2]);
        assert_eq!(list_group_sizes(3, 8), [3]);
        assert!(list_group_sizes(0, 4).is_empty());
    }

    #[test]
    fn a_system_is_dropped_if_the_flake_was_replaced_or_a_report_was_damaged() {
        let read_reads = |lines: &[&str]| {
            let mut reports = Reports::default();
            let lines = lines.iter().chain(&["trace: nix8s-system w1 {}"]);
            lines
                .filter_map(|line| reports.read_line(line, "expected"))
                .last()
                .map(|it| Vec::from_iter(it.reads))
        };
        let (state, read) = ("trace: nix8s-state expected", r#"trace: nix8s-read w1 "keys/node""#);
        let other = r#"trace: nix8s-read w2 "keys/fleet""#;
        assert_eq!(read_reads(&[state, "warning: x", read, other]).unwrap(), ["keys/node"]);
        assert_eq!(read_reads(&["trace: nix8s-state other", read]), None);
        assert_eq!(read_reads(&[state, &format!("a program's output {read}")]), None);
        assert_eq!(read_reads(&[]), None);
    }
}
