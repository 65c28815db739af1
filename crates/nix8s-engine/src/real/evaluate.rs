//! Evaluates the systems of a cluster: not at all if nothing has changed, and otherwise with several evaluators at
//! once, because an evaluator of Nix uses one processor.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread::available_parallelism;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::model::MachineName;
use nix8s_core::tool::Output;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::Evaluates;
use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;

use super::process::Processes;
use crate::port::Exec;
use crate::port::ExecError;
use crate::state::dir::Durability;
use crate::state::file;

use crate::state::layout::EVALUATED;

/// Each further machine takes one or two seconds; starting an evaluator takes two or three.
const WORTH: usize = 4;

/// The most machines for one evaluator: each stays in its memory, with a fifth of a gigabyte.
const MOST: usize = 6;

/// Memory that an evaluator may need, in bytes.
const MEMORY: u64 = 3 << 29;

static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// The last evaluation.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Kept {
    /// The state of the flake.
    flake: String,
    /// The evaluated outputs, each a map by machine.
    outputs: BTreeMap<String, BTreeMap<MachineName, Value>>,
}

/// Evaluates, and keeps the result in the state directory.
pub async fn run(here: &Processes, state: &Path, what: &Evaluates) -> Result<Output, ExecError> {
    let seen = here.run(&nix::metadata(&what.flake)).await?;
    if seen.status != 0 {
        return Ok(seen);
    }
    let flake = nix::fingerprint(&seen.stdout);
    let place = state.join(EVALUATED);
    let mut kept = Kept::default();
    if let Some(flake) = &flake {
        // If the file cannot be read, everything is evaluated again.
        let read = std::fs::read(&place).ok().and_then(|bytes| serde_json::from_slice::<Kept>(&bytes).ok());
        kept = read.filter(|kept| kept.flake == *flake).unwrap_or(Kept { flake: flake.clone(), ..kept });
        if let Some(systems) = kept.outputs.get(&what.output) {
            return Ok(printed(systems));
        }
    }
    // Several clusters may be observed at once: they are evaluated one after the other, each with all available memory.
    let _turn = TURN.lock().await;
    let at_once = evaluators();
    let commands: Vec<_> =
        divided(&what.machines, at_once).into_iter().map(|machines| what.of(machines)).collect();
    let runs: Vec<_> = commands.iter().map(|command| here.run(command)).collect();
    let outputs: Vec<_> = stream::iter(runs).buffered(at_once).collect().await;
    let mut systems = BTreeMap::new();
    for output in outputs {
        let output = output?;
        let part = serde_json::from_str::<BTreeMap<MachineName, Value>>(&output.stdout);
        match part {
            Ok(part) if output.status == 0 => systems.extend(part),
            // The caller reads the output, and reports the error.
            Ok(_) | Err(_) => return Ok(output),
        }
    }
    let outcome = printed(&systems);
    if flake.is_some() {
        kept.outputs.insert(what.output.clone(), systems);
        let bytes = serde_json::to_vec(&kept).expect("maps of strings");
        // Without the file, the next observation only takes longer.
        let _ = file::replace(&[(place, &bytes)], Durability::PageCache);
    }
    Ok(outcome)
}

fn printed(systems: &BTreeMap<MachineName, Value>) -> Output {
    let stdout = serde_json::to_string(systems).expect("maps of strings");
    Output { status: 0, stdout, stderr: String::new() }
}

/// Divides machines evenly between evaluators; there are more groups than evaluators that run at once if a group would
/// need too much memory.
fn divided(machines: &[MachineName], evaluators: usize) -> Vec<&[MachineName]> {
    let rounds = machines.len().div_ceil(evaluators * MOST).max(1);
    let number = machines.len().div_ceil(WORTH).min(evaluators * rounds).max(1);
    machines.chunks(machines.len().div_ceil(number).max(1)).collect()
}

/// One for each processor, as far as the memory suffices.
fn evaluators() -> usize {
    let processors = available_parallelism().map_or(1, usize::from);
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let available =
        text.lines().find_map(|line| line.strip_prefix("MemAvailable:")?.split_whitespace().next());
    let fit = available.and_then(|kib| kib.parse::<u64>().ok()).map(|kib| (kib << 10) / MEMORY);
    processors.min(fit.map_or(processors, |fit| usize::try_from(fit).unwrap_or(usize::MAX))).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(machines: usize, evaluators: usize) -> Vec<usize> {
        let names: Vec<MachineName> =
            (0..machines).map(|number| format!("m{number}").parse().expect("a label")).collect();
        divided(&names, evaluators).into_iter().map(<[MachineName]>::len).collect()
    }

    #[test]
    fn machines_are_divided_evenly_where_that_is_worth_it() {
        assert_eq!(sizes(12, 2), [6, 6]);
        assert_eq!(sizes(20, 2), [5, 5, 5, 5]);
        assert_eq!(sizes(20, 1), [5, 5, 5, 5]);
        assert_eq!(sizes(100, 2).len(), 17);
        assert_eq!(sizes(20, 8), [4, 4, 4, 4, 4]);
        assert_eq!(sizes(5, 8), [3, 2]);
        assert_eq!(sizes(3, 8), [3]);
        assert_eq!(sizes(1, 1), [1]);
        assert!(sizes(0, 4).is_empty());
    }
}
