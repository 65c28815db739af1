//! Finds the wanted systems of a cluster. A system is evaluated only if neither the cache nor its machine has a record of it.

mod evaluators;
mod flake;
mod records;

use std::collections::BTreeMap;
use std::path::Path;
use std::pin::pin;
use std::sync::Mutex;
use std::sync::PoisonError;

use futures_util::future::maybe_done;
use futures_util::future::select;
use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::model::evaluation::origin::CurrentInputs;
use nix8s_core::state::observed::System;
use nix8s_core::tool::Command;
use nix8s_core::tool::Output;
use nix8s_core::tool::nix::SystemEvaluation;
use serde::Deserialize;
use serde_json::Value;

use super::process::Processes;
use crate::port::Exec;
use crate::port::ExecError;
use crate::port::systems::MachineState;
use crate::port::systems::SystemsRequest;
use crate::state::evaluations::Evaluation;
use crate::state::evaluations::Index;
use crate::state::evaluations::IndexEntry;
use crate::state::evaluations::add_evaluation;
use crate::state::evaluations::read_evaluations;
use evaluators::Evaluated;
use flake::LockedFlake;

/// Why the evaluation returned no systems.
#[derive(Debug)]
enum EvaluationError {
    /// Nix has answered with an error, which the caller explains.
    Refused(Output),
    /// Nix has not answered.
    Unanswered(ExecError),
}

impl From<ExecError> for EvaluationError {
    fn from(error: ExecError) -> Self {
        Self::Unanswered(error)
    }
}

/// Answers a request as `nix eval` would. `exec` reaches the machines, and `state` is the directory with the cache.
pub async fn answer_request(
    exec: &impl Exec,
    here: &Processes,
    state: &Path,
    request: &SystemsRequest<'_>,
) -> Result<Output, ExecError> {
    match find_systems(exec, here, state, request).await {
        Ok(systems) => {
            let stdout = serde_json::to_string(&systems).expect("the systems were JSON");
            Ok(Output { status: 0, stdout, stderr: String::new() })
        }
        Err(EvaluationError::Refused(output)) => Ok(output),
        Err(EvaluationError::Unanswered(error)) => Err(error),
    }
}

async fn find_systems(
    exec: &impl Exec,
    here: &Processes,
    state: &Path,
    request: &SystemsRequest<'_>,
) -> Result<BTreeMap<MachineName, Value>, EvaluationError> {
    let what = request.what;
    let Some(flake) = LockedFlake::identify(here, state, &what.flake).await? else {
        let states = request.wait_for_machines().await;
        let search = Search { here, state, request, states: &states, found: Mutex::default() };
        search.evaluate(&search.list_needed_machines(), None).await?;
        return Ok(search.into_found().into_iter().map(|(name, (system, _))| (name, system)).collect());
    };

    let digest = format!("{} {}", flake.digest, what.format_output());
    let before = Index::read(state);
    let mut index = before.clone();
    let known = index.select_state(&digest);
    let mut inputs = pin!(maybe_done(flake.find_inputs(here, what)));
    if known.is_empty() {
        // A changed flake is resolved while the machines are probed. Both futures can be polled again later.
        select(inputs.as_mut(), pin!(request.wait_for_machines())).await;
    }
    let states = request.wait_for_machines().await;
    let search = Search { here, state, request, states: &states, found: Mutex::default() };
    known.retain(|name, entry| search.is_usable(name, &entry.system, entry.is_from_machine));
    let mut missing = search.list_needed_machines();
    missing.retain(|name| !known.contains_key(name));
    let mut outcome = Ok(());
    if !missing.is_empty() {
        inputs.as_mut().await;
        let mut inputs = inputs.take_output().expect("the future has just finished");
        missing.retain(|name| !search.reuse_cached(name, &mut inputs));
        for (name, evaluation) in records::fetch_records(exec, request, &states, &missing).await {
            search.import_record(&name, evaluation, &mut inputs);
        }
        missing.retain(|name| !search.lock_found().contains_key(name));
        outcome = search.evaluate(&missing, Some((&flake, Mutex::new(inputs)))).await;
    }
    let mut systems = BTreeMap::new();
    for (name, (system, entry)) in search.into_found() {
        known.extend(entry.map(|entry| (name.clone(), entry)));
        systems.insert(name, system);
    }
    systems.extend(
        what.machines.iter().filter_map(|name| Some((name.clone(), known.get(name)?.system.clone()))),
    );
    if request.may_write_records {
        records::publish_records(exec, request, &states, (state, &digest), &mut index).await;
    }
    if index != before {
        index.write(state);
    }
    outcome.map(|()| systems)
}

/// The systems that were found, each with its entry for the index if the system may be cached.
type FoundSystems = BTreeMap<MachineName, (Value, Option<IndexEntry>)>;

/// The search for the systems that the index does not have.
struct Search<'a> {
    here: &'a Processes,
    state: &'a Path,
    request: &'a SystemsRequest<'a>,
    states: &'a BTreeMap<MachineName, MachineState>,
    found: Mutex<FoundSystems>,
}

impl Search<'_> {
    fn lock_found(&self) -> std::sync::MutexGuard<'_, FoundSystems> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn into_found(self) -> FoundSystems {
        self.found.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    fn list_needed_machines(&self) -> Vec<MachineName> {
        let is_needed = |name: &&MachineName| {
            !matches!(self.states.get(*name), Some(MachineState::NotInstalledAndSilent))
        };
        self.request.what.machines.iter().filter(is_needed).cloned().collect()
    }

    fn find_running_path(&self, name: &MachineName) -> Option<&StorePath> {
        Some(&self.states.get(name)?.running()?.path)
    }

    /// Whether a cached system is undamaged and trustworthy. A machine could report anything, so its record is trusted only for
    /// the system that it already runs, which does not have to be built.
    fn is_usable(&self, name: &MachineName, system: &Value, is_from_machine: bool) -> bool {
        System::deserialize(system)
            .is_ok_and(|system| !is_from_machine || self.find_running_path(name) == Some(&system.path))
    }

    fn accept(&self, name: &MachineName, evaluation: &Evaluation) {
        self.lock_found()
            .insert(name.clone(), (evaluation.system.clone(), Some(IndexEntry::from_evaluation(evaluation))));
    }

    /// Looks for an earlier evaluation with the same inputs, and returns whether there is one.
    fn reuse_cached(&self, name: &MachineName, inputs: &mut CurrentInputs) -> bool {
        let earlier = read_evaluations(self.state, name);
        let mut usable = earlier.iter().filter(|it| self.is_usable(name, &it.system, it.is_from_machine));
        usable.find(|it| inputs.would_reproduce(name, &it.origin)).map(|it| self.accept(name, it)).is_some()
    }

    /// Keeps a machine's record even if it is outdated, because the plan says which inputs have changed since.
    fn import_record(&self, name: &MachineName, evaluation: Evaluation, inputs: &mut CurrentInputs) {
        let is_current = inputs.would_reproduce(name, &evaluation.origin);
        if is_current {
            self.accept(name, &evaluation);
        }
        if is_current
            || !read_evaluations(self.state, name)
                .iter()
                .any(|it| it.system["path"] == evaluation.system["path"])
        {
            add_evaluation(self.state, name, evaluation, self.find_running_path(name));
        }
    }

    /// Evaluates machines. Each result is saved at once, so an interrupted evaluation continues where it stopped.
    async fn evaluate(
        &self,
        machines: &[MachineName],
        cache: Option<(&LockedFlake, Mutex<CurrentInputs>)>,
    ) -> Result<(), EvaluationError> {
        if machines.is_empty() {
            return Ok(());
        }
        let (what, reused): (&SystemEvaluation, _) = (self.request.what, self.lock_found().len());
        (self.request.report)(0, machines.len());
        let save = |evaluated: Evaluated, inputs: Option<&Mutex<CurrentInputs>>| {
            let Evaluated { machine, system, reads } = evaluated;
            let inputs = inputs.map(|inputs| inputs.lock().unwrap_or_else(PoisonError::into_inner));
            if let Some(origin) = inputs.and_then(|mut inputs| inputs.find_origin(&machine, &reads)) {
                let evaluation = Evaluation::new(origin, system);
                self.accept(&machine, &evaluation);
                add_evaluation(self.state, &machine, evaluation, self.find_running_path(&machine));
            } else {
                self.lock_found().insert(machine, (system, None));
            }
            let done = self.lock_found().len() - reused;
            (self.request.report)(done, machines.len());
        };
        if let Some((flake, inputs)) = &cache
            && inputs.lock().unwrap_or_else(PoisonError::into_inner).is_tracked()
        {
            let accept = |evaluated| save(evaluated, Some(inputs));
            return evaluators::evaluate_tracked(self.here, what, &flake.digest, machines, &accept).await;
        }
        let (cache, save) = (&cache, &save);
        let accept = |group: Vec<Evaluated>| async move {
            let mut inputs = None;
            if let Some((flake, current)) = cache {
                // The user may have edited the flake since it was identified.
                let now = LockedFlake::identify(self.here, self.state, &what.flake).await;
                inputs = now.is_ok_and(|now| now.as_ref() == Some(*flake)).then_some(current);
            }
            group.into_iter().for_each(|evaluated| save(evaluated, inputs));
        };
        evaluators::evaluate_untracked(self.here, what, machines, &accept).await
    }
}

/// Runs Nix within its time limit, and returns its output.
async fn run_nix(here: &Processes, command: &Command) -> Result<String, EvaluationError> {
    let output =
        tokio::time::timeout(command.timeout, here.run(command)).await.map_err(|_| ExecError::TimedOut)??;
    if output.status == 0 { Ok(output.stdout) } else { Err(EvaluationError::Refused(output)) }
}
