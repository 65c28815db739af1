//! Runs a command on several machines in parallel.

use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::Machines;
use nix8s_engine::stop::Level;
use nix8s_engine::stop::Stop;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::computer::real_time;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::environment;
use crate::error::CliError;

/// The result on one machine.
pub enum Outcome {
    Ran(Output),
    /// The command did not run, or its result is unknown.
    NotReached(String),
    /// The user interrupted the command on the machine.
    Stopped,
}

/// Runs the commands in parallel until Ctrl-C. `show` gets each result as it arrives.
pub fn run_on_machines(
    cx: &Cx<'_>,
    cluster: &Cluster,
    commands: Vec<(MachineName, Command)>,
    show: impl FnMut(&MachineName, &Outcome),
) -> Result<Vec<(MachineName, Outcome)>, CliError> {
    let stop = signal::stop_on_signal(|_| {})?;
    let machines = environment::connect_machines(cx, cluster)?;
    real_time::block_on(run_in_parallel(
        machines,
        commands,
        cluster.reconciler.concurrency.observe,
        stop,
        show,
    ))
}

/// Passes each outcome to `show` as it arrives, and returns all outcomes in the order of the commands.
async fn run_in_parallel(
    machines: Machines,
    commands: Vec<(MachineName, Command)>,
    at_once: usize,
    stop: Stop,
    mut show: impl FnMut(&MachineName, &Outcome),
) -> Vec<(MachineName, Outcome)> {
    let (machines, turns) = (Arc::new(machines), Arc::new(Semaphore::new(at_once.max(1))));
    let mut running = JoinSet::new();
    for (at, (name, command)) in commands.into_iter().enumerate() {
        let (machines, turns, mut stop) = (Arc::clone(&machines), Arc::clone(&turns), stop.clone());
        running.spawn(async move {
            let _turn = turns.acquire().await;
            let stopped = Box::pin(async move { stop.wait_for_level(Level::AfterRunning).await });
            let outcome =
                match tokio::time::timeout(command.timeout, machines.run_until(&command, stopped)).await {
                    Ok(None) => Outcome::Stopped,
                    Ok(Some(Ok(output))) => Outcome::Ran(output),
                    Ok(Some(Err(error))) => Outcome::NotReached(error.describe_with_advice()),
                    Err(_) => Outcome::NotReached(format!(
                        "{} after {} s",
                        ExecError::TimedOut,
                        command.timeout.as_secs()
                    )),
                };
            (at, name, outcome)
        });
    }
    let mut all = Vec::new();
    while let Some(ended) = running.join_next().await {
        let (at, name, outcome) = ended.expect("it neither panics nor is cancelled");
        show(&name, &outcome);
        all.push((at, name, outcome));
    }
    all.sort_by_key(|(at, ..)| *at);
    all.into_iter().map(|(_, name, outcome)| (name, outcome)).collect()
}
