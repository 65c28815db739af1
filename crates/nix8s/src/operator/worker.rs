//! A keeper's thread, which runs the loop of `nix8s run` for one cluster and saves the state in the API server.

mod own_flake;
mod poll;
mod procedure;

use std::collections::BTreeMap;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use std::time::Instant;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::operator::Kind;
use nix8s_core::operator::Metadata;
use nix8s_core::operator::advice;
use nix8s_core::operator::annotation;
use nix8s_core::secret::Secret;
use nix8s_core::state::event::What;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::converge;
use nix8s_engine::converge::LoopEnd;
use nix8s_engine::converge::PreApproved;
use nix8s_engine::converge::Settings;
use nix8s_engine::ending::Ending;
use nix8s_engine::operator::mirrored::MirroredStore;
use nix8s_engine::operator::resources::Resources;
use nix8s_engine::operator::state;
use nix8s_engine::operator::state::StateOptions;
use nix8s_engine::port::Store as _;
use nix8s_engine::progress::Progress;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::layout;
use nix8s_engine::state::marker;
use nix8s_engine::state::overview;
use nix8s_engine::stop::Level;
use nix8s_engine::stop::Stop;
use nix8s_engine::wake::Wake;
use nix8s_engine::wake::WakeSender;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedSender;

use super::order::Wanted;
use crate::cluster::OpenCluster;
use crate::computer::identity;
use crate::context::Cx;
use crate::context::confirmation::Approver;
use crate::context::environment;
use crate::context::project;
use crate::context::state_dir;
use crate::context::systems;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::git::Repository;
use crate::global::Global;
use crate::operations::apply::choose_exit_code;
use crate::operator::approvals;
use crate::operator::counts::Counts;
use crate::operator::document;
use crate::operator::document::WrittenConfig;
use crate::operator::order::Order;
use crate::operator::order::Report;
use crate::operator::workspace::Workspace;
use crate::output::Colour;
use crate::output::Detail;
use crate::output::Output;
use crate::output::Paint;
use crate::output::log_line;
use crate::report::lines::Lines;
use crate::report::lines::Starts;
use crate::serve::board::SharedBoard;

/// The settings and handles with which a keeper starts.
pub struct KeeperSetup {
    pub global: Global,
    pub workspace: Workspace,
    pub resources: Resources,
    /// The main thread's runtime, on which the API requests for the state run.
    pub runtime: Handle,
    pub owner: (Kind, Metadata),
    /// The name of this instance of the operator.
    pub instance: String,
    /// Receives the namespace whenever the keeper's report changes.
    pub tell: UnboundedSender<String>,
    pub counts: Counts,
}

/// Locks data that the thread shares with its keeper, even if the mutex is poisoned.
pub fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Formats an error, with its program output and its hints, as one line for a status.
fn format_in_one_line(error: &CliError) -> String {
    let lines = [&[error.to_string()], &error.output[..], &error.hints[..]].concat();
    advice::render_refusal(&lines.join("; "), &error.remedies)
}

/// The state of a keeper's thread, including the data that it shares with the `Keeper` handle.
pub struct Worker {
    pub beginning: KeeperSetup,
    pub order: Arc<Mutex<Order>>,
    pub report: Arc<Mutex<Report>>,
    pub caller: WakeSender,
    pub board: SharedBoard,
    /// Whether the webhook was notified of a rollout that has not finished yet.
    pub is_rolling: AtomicBool,
}

/// The first delay after a failure. The delay doubles with each further failure, up to the maximum below.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(2);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(300);

impl Worker {
    /// Manages the cluster, and retries after failures, until the machines are released or the keeper is stopped.
    pub fn run_until_stopped(self, mut stop: Stop) {
        let mut pause = RETRY_DELAY_MIN;
        while stop.level() == Level::Go && !lock(&self.report).is_released {
            let (mut wake, began) = (self.caller.subscribe(), Instant::now());
            let Err(error) = self.run_with_saved_state(&mut stop) else { continue };
            if began.elapsed() > RETRY_DELAY_MAX {
                pause = RETRY_DELAY_MIN;
            }
            let mut trouble = format_in_one_line(&error);
            if error.kind == ErrorKind::State {
                trouble.push_str(
                    "; the state files are only copies: change the Secrets of type nix8s.io/state instead",
                );
            }
            self.log_message(&trouble);
            self.update_report(|report| report.trouble = Some(trouble));
            if self.wait_for_change(&mut wake, &mut stop, Some(pause)).is_err() {
                break;
            }
            pause = (pause * 2).min(RETRY_DELAY_MAX);
        }
        self.update_report(|report| report.has_ended = true);
    }

    /// Takes over the saved state, and processes orders until an error occurs or the keeper is stopped.
    fn run_with_saved_state(&self, stop: &mut Stop) -> Result<(), CliError> {
        let place = self.beginning.workspace.locate_config(lock(&self.order).subdir())?;
        let kept = self.open_saved_state(&place)?;
        let ended = self.process_orders(&place, &kept, stop);
        let is_released = lock(&self.report).is_released;
        if !is_released && self.beginning.workspace.save_overview(&self.state_name()) {
            // A failure is harmless, because everything that a step depends on was saved earlier.
            let _ = kept.save();
        }
        ended
    }

    /// Carries out the current order, and starts over whenever the order changes.
    fn process_orders(
        &self,
        place: &Path,
        kept: &Arc<state::SavedState>,
        stop: &mut Stop,
    ) -> Result<(), CliError> {
        let KeeperSetup { global, workspace, .. } = &self.beginning;
        let out = Output::new(global.output, Detail::Quiet, Colour::Never);
        loop {
            // Created before the order is read: a change in between causes another round.
            let mut wake = self.caller.subscribe();
            let order = lock(&self.order).clone();
            if self.beginning.workspace.locate_config(order.subdir())? != place {
                // The project directory has changed, and with it the path of `nix8s.lock`, so the state must be opened again.
                return Ok(());
            }
            if matches!(order.wanted, Wanted::Cluster(..)) && order.repository.is_some() {
                own_flake::ensure_join_token(&self.beginning)?;
            }
            let Some((project, commit)) = self.write_config(&order)? else {
                if order.is_leaving() && !workspace.state.join(self.state_name()).join(layout::LOG).exists() {
                    // There is no event log, so the machines were never changed and need no cleanup.
                    self.update_report(|report| report.is_released = true);
                    return Ok(());
                }
                self.wait_for_change(&mut wake, stop, None)?;
                if stop.level() == Level::Go { continue } else { return Ok(()) }
            };
            let flags = workspace.build_flags(global, &project);
            let cx = Cx::new(&flags, &out);
            let fleet = project::load_fleet(&cx)?;
            let cluster = project::select_cluster(&fleet, Some(&order.metadata().name))?;
            let state = state_dir::open_locked(&cx, &cluster.name, "operator")?;
            let history = state_dir::read_history(&state)?;
            let annotations =
                approvals::list_unused_approvals(&state, &history, &order.metadata().annotations)?;
            for name in annotation::list_lost_machines(&annotations) {
                if history
                    .machines
                    .get(&name)
                    .is_some_and(|history| !history.is_declared_lost() && !history.removed)
                {
                    let lost = What::MarkedDelete { machine: name.clone(), lost: true, replace: false };
                    marker::record_request(&*state, &format!("lost-{name}"), "an annotation", &[lost])
                        .map_err(|error| state_dir::explain_io_error(&state, error))?;
                }
            }
            approvals::request_retry(&state, &cluster, &history, &order.metadata().annotations)?;
            let (approval, unknown_approvals) =
                approvals::build_approval(&order, &cluster, &history, &annotations)?;
            self.update_report(|report| {
                (report.unknown_approvals, report.trouble, report.refusals) =
                    (unknown_approvals, None, Vec::new());
            });
            if !order.is_leaving() || cluster.systems_from.is_none() {
                systems::prepare_systems(&cx, &cluster, &state)?;
            }
            kept.save().map_err(|error| state_dir::explain_io_error(&state, error))?;
            let follows = order.repository.as_ref().zip(commit.as_deref());
            let work = Work {
                cx: &cx,
                cluster: &cluster,
                state: &state,
                kept,
                wake: &wake,
                approvals: &annotations,
                order: &order,
                follows,
            };
            let is_over = match order.is_leaving() {
                true => self.release_machines(&work, &order, approval, stop)?,
                false => {
                    procedure::serve_request(self, &work, stop)?;
                    stop.level() != Level::Go || self.keep_converged(&work, approval, stop)?
                }
            };
            if is_over {
                return Ok(());
            }
        }
    }

    /// Writes the configuration, and returns its directory and its Git commit; `None` if the resources have values that cannot be
    /// used.
    fn write_config(&self, order: &Order) -> Result<Option<(PathBuf, Option<String>)>, CliError> {
        let KeeperSetup { workspace, global, counts, .. } = &self.beginning;
        match document::write_config(workspace, global, order, counts)? {
            Ok(WrittenConfig { place, commit, outage }) => {
                self.report_outage(outage.as_ref());
                Ok(Some((place, commit)))
            }
            Err(refusals) => {
                refusals.iter().for_each(|refusal| self.log_message(&refusal.to_string()));
                self.update_report(|report| report.refusals = refusals);
                Ok(None)
            }
        }
    }

    /// Logs and reports it when the Git repository becomes unavailable or available again.
    fn report_outage(&self, outage: Option<&CliError>) {
        let outage =
            outage.map(|error| format!("The last commit stays in use: {}", format_in_one_line(error)));
        if lock(&self.report).outage != outage {
            self.log_message(outage.as_deref().unwrap_or("The repository is reachable again."));
            self.update_report(|report| report.outage = outage);
        }
    }

    /// Waits until the order changes, the keeper is stopped, or the pause has passed.
    fn wait_for_change(
        &self,
        wake: &mut Wake,
        stop: &mut Stop,
        pause: Option<Duration>,
    ) -> Result<(), CliError> {
        environment::build_runtime(&Global { simulate: false, ..self.beginning.global.clone() })?.block_on(
            async {
                tokio::select! {
                    () = stop.wait_for_level(Level::AfterRunning) => {}
                    () = wake.wait_for_request() => {}
                    () = tokio::time::sleep(pause.unwrap_or(RETRY_DELAY_MAX)) => {}
                }
            },
        );
        Ok(())
    }

    fn open_saved_state(&self, place: &Path) -> Result<Arc<state::SavedState>, CliError> {
        let KeeperSetup { workspace, resources, runtime, owner, instance, .. } = &self.beginning;
        let opening = StateOptions {
            resources: resources.clone(),
            runtime: runtime.clone(),
            owner: owner.clone(),
            writer: instance.clone(),
            roots: workspace.list_saved_roots(&self.state_name(), place),
        };
        let (tell, receiver) = std::sync::mpsc::sync_channel(1);
        runtime.spawn(async move { drop(tell.send(state::SavedState::open(opening).await)) });
        let opened = receiver.recv().map_err(std::io::Error::other).flatten();
        let kept = opened.map(Arc::new).map_err(|error| {
            CliError::new(ErrorKind::State, "could not read the state of the cluster").because(error)
        })?;
        if !self.beginning.global.simulate {
            // A new cluster has no saved age identity yet. The new identity is saved before it is used.
            identity::ensure_identity_at(workspace.identity.clone())?;
        }
        Ok(kept)
    }

    /// The name of the state directory.
    fn state_name(&self) -> String {
        let KeeperSetup { owner, global, .. } = &self.beginning;
        format!("{}{}", owner.1.name, if global.simulate { ".sim" } else { "" })
    }

    /// Keeps the cluster converged. Returns true if the keeper was stopped, and false if the order must be read again.
    fn keep_converged(&self, work: &Work<'_>, approval: Approval, stop: &mut Stop) -> Result<bool, CliError> {
        let approval = Approval { is_unattended: true, ..approval };
        let mut hear = self.build_listener(work);
        let kept = work.open_cluster().with_approval(approval).change(async |world| {
            let kept = tokio::select! {
                kept = converge::keep_converged(world, work.wake, stop, &mut hear, &self.is_rolling) => kept,
                // This future never completes. It ends the loop above by requesting a reload.
                kept = self.poll_repository(work) => kept,
            };
            kept.map_err(|error| state_dir::explain_io_error(work.state, error))
        })?;
        Ok(kept == LoopEnd::Stopped)
    }

    /// Releases the machines of a deleted resource. A machine with `onRemoveFlake` gets that system first. Always returns true,
    /// because no further order is processed.
    fn release_machines(
        &self,
        work: &Work<'_>,
        order: &Order,
        approval: Approval,
        stop: &mut Stop,
    ) -> Result<bool, CliError> {
        if order.has_last_system() && !self.converge_once(work, "apply", approval, Risk::Interrupts, stop)? {
            return Ok(true);
        }
        let approval = Approval { destroy: true, ..Approval::default() };
        let mut is_released = self.converge_once(work, "destroy", approval, Risk::Removes, stop)?;
        if is_released && work.cluster.has_own_kubernetes() {
            // Kubernetes is gone, so a broken `minimal` must not keep the machines from being used again.
            is_released = own_flake::switch_to_minimal(self, work, stop).unwrap_or_else(|error| {
                self.log_message(&format!(
                    "warning: not all machines run the system `minimal`: {}",
                    format_in_one_line(&error)
                ));
                true
            });
        }
        if is_released {
            self.update_report(|report| report.is_released = true);
        }
        Ok(true)
    }

    /// Converges the cluster once. Returns true if it has converged and false if the run was interrupted; any other ending is an
    /// error.
    fn converge_once(
        &self,
        work: &Work<'_>,
        command: &str,
        approval: Approval,
        risk: Risk,
        stop: &mut Stop,
    ) -> Result<bool, CliError> {
        let mut hear = self.build_listener(work);
        let patience = Duration::from_secs(30);
        let settings = Settings { command: command.to_owned(), covered: Some(risk), patience };
        let report = work.open_cluster().with_approval(approval).change(async |world| {
            let mut approver = PreApproved(risk);
            let report = converge::converge(world, &settings, &mut approver, stop, &mut hear).await;
            report.map_err(|error| state_dir::explain_io_error(work.state, error))
        })?;
        let waits = match &report.ending {
            Ending::Converged => return Ok(true),
            Ending::Interrupted => return Ok(false),
            Ending::WaitsOutside { waits }
            | Ending::NeedsApproval { waits }
            | Ending::TimedOut { waits }
            | Ending::InPart { waits } => waits.iter().map(|wait| wait.text.clone()).collect(),
            Ending::Refused { .. } | Ending::Outdated { .. } | Ending::Bug { .. } => {
                return choose_exit_code(&report, Approver::Policy, work.cluster).map(|_| false);
            }
        };
        Err(CliError::new(ErrorKind::NotConverged, "some machines have not been released yet")
            .with_output(waits))
    }

    /// Builds the progress callback that updates the log, the report for the status, and the metrics.
    fn build_listener<'a>(&'a self, work: &'a Work<'_>) -> impl FnMut(&Progress) + Send + 'a {
        let mut lines = Lines::new(Paint::PLAIN, work.cx.out.detail, Starts::Long);
        move |progress| {
            self.board.change(|board| board.record_progress(progress, Timestamp::now()));
            self.beginning.counts.count_progress(&self.beginning.owner, progress);
            if let Some(line) = lines.format_line(progress) {
                self.log_message(&line);
            }
            if let Progress::Rested { .. } = progress
                && state_dir::read_history(work.state)
                    .is_ok_and(|history| approvals::has_used_approval(work.state, &history, work.approvals))
            {
                // Reload to drop the used approval, which would otherwise stay valid for ever.
                self.caller.request_reload();
            }
            if let Progress::StepRunning { .. } = progress {
                let health = self.read_report(work.state).health;
                self.update_report(|report| report.health = health);
            }
            if let Progress::CycleBegan { .. } | Progress::Rested { .. } | Progress::Waiting { .. } = progress
            {
                let is_current = *lock(&self.order) == *work.order;
                let is_done = matches!(progress, Progress::Rested { ending: Ending::Converged, .. });
                let commit = work.follows.map(|(_, commit)| commit.to_owned());
                let report = Report { deploy_key: work.read_deploy_key(), ..self.read_report(work.state) };
                self.update_report(|before| {
                    let unknown_approvals = std::mem::take(&mut before.unknown_approvals);
                    let commit = if is_done { commit } else { before.commit.take() };
                    let is_outdated = before.is_outdated && !is_current;
                    let (outage, ticket) = (before.outage.take(), before.ticket.take());
                    *before = Report { unknown_approvals, commit, is_outdated, outage, ticket, ..report };
                });
            }
        }
    }

    fn read_report(&self, state: &StateDir) -> Report {
        let mut overview = overview::read(state).ok().flatten();
        let health = overview.as_mut().and_then(|overview| overview.health.take());
        let machines = overview.into_iter().flat_map(|overview| overview.machines);
        let (mut stages, mut systems) = (BTreeMap::new(), BTreeMap::new());
        for (name, machine) in machines {
            stages.insert(name.to_string(), machine.stage);
            systems.extend(machine.system.map(|system| (name.to_string(), system.short().to_owned())));
        }
        let kubeconfig = state.read(layout::KUBECONFIG).ok().flatten();
        let kubeconfig = kubeconfig.and_then(|bytes| String::from_utf8(bytes).ok()).map(Redacted::from);
        Report { stages, health, systems, kubeconfig, ..Report::default() }
    }

    fn update_report(&self, change: impl FnOnce(&mut Report)) {
        change(&mut lock(&self.report));
        // The receiver is gone when the operator ends.
        let _ = self.beginning.tell.send(self.beginning.owner.1.namespace.clone());
    }

    fn log_message(&self, text: &str) {
        let Metadata { namespace, name, .. } = &self.beginning.owner.1;
        log_line(&format!("{namespace}/{name}: {text}"));
    }
}

/// The data that a worker needs while it carries out one order.
struct Work<'a> {
    cx: &'a Cx<'a>,
    cluster: &'a Arc<Cluster>,
    state: &'a Arc<StateDir>,
    kept: &'a Arc<state::SavedState>,
    wake: &'a Wake,
    /// The annotation with approvals that are not used yet.
    approvals: &'a BTreeMap<String, String>,
    order: &'a Order,
    /// The repository to poll, and the commit that is being deployed.
    follows: Option<(&'a Repository, &'a str)>,
}

impl Work<'_> {
    fn read_deploy_key(&self) -> Option<Redacted> {
        self.order.machines.values().find(|machine| machine.spec.ssh_key_secret_ref.is_none())?;
        let mut all = vault::open_vault(self.cx, self.cluster).ok()?.read().ok()?.merge_secrets();
        all.values.remove(&Secret::DeployKey).map(|key| key.text)
    }

    fn open_cluster(&self) -> OpenCluster<'_> {
        let store = MirroredStore { local: Arc::clone(self.state), kept: Arc::clone(self.kept) };
        OpenCluster::new(self.cx, self.cluster, self.state).with_store(Arc::new(store))
    }
}
