//! The loop of `nix8s run`: keeps a cluster as configured, and reloads the configuration when it changes.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use std::time::Instant;

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::model::MachineName;
use nix8s_core::model::Policy;
use nix8s_core::model::approval::Approval;
use nix8s_engine::converge::LoopEnd;
use nix8s_engine::converge::keep_converged;
use nix8s_engine::port::Store as _;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::layout;
use nix8s_engine::state::marker;
use nix8s_engine::stop::Level;
use nix8s_engine::stop::Stop;
use nix8s_engine::wake::Wake;
use nix8s_engine::wake::WakeSender;
use nix8s_engine::world::World;
use notify::RecommendedWatcher;
use serde_json::json;

use super::follower::Follower;
use super::follower::reload_project;
use crate::catch_up;
use crate::cluster::OpenCluster;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::approval;
use crate::context::approval::ApprovalArgs;
use crate::context::changed;
use crate::context::environment;
use crate::context::handover;
use crate::context::project;
use crate::context::snapshot;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::suggest;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::git::UserClone;
use crate::netboot::reports::SharedFleet;
use crate::report::failure;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;
use crate::report::summary;
use crate::serve::board::Board;
use crate::serve::board::BoardObserver;
use crate::serve::board::SharedBoard;
use crate::serve::http;
use crate::serve::site;
use crate::serve::systemd;
use crate::serve::watcher;

/// How long a loop may send no event before it counts as dead, in addition to `reconciler.timeout`.
const LIVENESS_MARGIN: Duration = Duration::from_secs(600);

/// A running loop.
struct Keeper<'a> {
    /// The context with the project that is in use.
    cx: Cx<'a>,
    /// The state directory, without its lock.
    state: Arc<StateDir>,
    board: SharedBoard,
    caller: WakeSender,
    /// All configured clusters, for the page.
    fleet: SharedFleet,
    /// How often the configuration had been reloaded when the cluster last converged.
    settled: Mutex<Option<u64>>,

    missing: Mutex<Missing>,
    /// The Git branch that the project follows.
    follower: Option<Follower>,
    /// Whether the webhook has been notified of a rollout that has not finished.
    is_rolling: AtomicBool,
}

/// Machines that are missing from the new configuration, and since when.
type Missing = Option<(BTreeSet<MachineName>, Instant)>;

/// How long machines must be missing from the configuration before they count as removed: a program may still be writing the
/// configuration files.
const REMOVAL_DELAY: Duration = Duration::from_secs(10);

/// Keeps a cluster as configured until a signal stops the loop, and serves HTTP if `listen` is set.
pub fn keep_cluster(
    cx: &Cx<'_>,
    fleet: &Fleet,
    wanted: Arc<Cluster>,
    listen: Option<SocketAddr>,
    clone: Option<UserClone>,
) -> Result<Exit, CliError> {
    let mut state = state_dir::open_locked(cx, &wanted.name, state_dir::SERVICE_COMMAND)?;
    handover::offer_handover(&state).map_err(|error| state_dir::explain_io_error(&state, error))?;
    catch_up::prepare_run(cx, &wanted, &state)?;
    systems::list_unusable_files(cx)?;
    systems::prepare_systems(cx, &wanted, &state)?;
    let patience = wanted.reconciler.timeout + LIVENESS_MARGIN;
    let board = SharedBoard::new(Board::new(wanted.name.as_str(), Timestamp::now(), patience));
    let caller = WakeSender::new();
    let first_wake = caller.subscribe();
    // An earlier service may have followed a branch.
    let _ = state.remove(layout::GIT);
    let mut keeper = Keeper {
        cx: Cx { project: Arc::clone(&cx.project), ..cx.reload() },
        state: state_dir::open_to_read(cx, &wanted.name)?,
        board,
        follower: clone.map(|clone| Follower::start(cx, clone, &wanted, caller.clone())),
        caller,
        fleet: site::share_fleet(fleet),
        settled: Mutex::default(),

        missing: Mutex::default(),
        is_rolling: AtomicBool::default(),
    };
    if let Some(at) = listen {
        let served = http::MonitoringState { board: keeper.board.clone(), state: Arc::clone(&keeper.state) };
        let (board, more) = (Some(keeper.board.clone()), http::build_router(served));
        let site = site::serve_site(cx, site::bind_address(at)?, &keeper.fleet, board, more)?;
        cx.out.print_message(&format!("Listening on http://{}: /metrics, /healthz, /readyz.", site.at));
        cx.out.print_message(&site.describe_access());
    }
    // The watch starts before the configuration is read again, so that no change is missed.
    let mut _watcher = keeper.watch_config_files()?;
    let screen = Screen::new(cx.out, environment::choose_time_mode(cx.global));
    let mut stop = signal::stop_on_signal(screen.build_message_printer())?;
    systemd::notify_ready_and_start_watchdog(&keeper.board);
    let runtime = environment::build_runtime(cx.global)?;
    let (mut cluster, mut policy, mut wake, mut digest) = (wanted, fleet.policy, first_wake, Arc::default());
    loop {
        // The receiver is created before the configuration is read: a change in between causes another read.
        let kept = if handover::is_handover_requested(&state) {
            drop(state);
            let Some(locked) = keeper.wait_for_other_command(&cluster, &stop)? else { return Ok(Exit::Done) };
            state = locked;
            LoopEnd::Reconfigured
        } else {
            let run =
                || runtime.block_on(keeper.run_loop(&state, (&cluster, policy), &wake, &screen, &mut stop));
            watcher::poll_project(&keeper.cx, (&cluster, &keeper.caller), &digest, run)?
        };
        wake = keeper.caller.subscribe();
        match kept {
            LoopEnd::Stopped => {
                summary::describe_cordons(&state).iter().for_each(|line| cx.out.print_message(line));
                return Ok(Exit::Done);
            }
            LoopEnd::Reconfigured if handover::is_handover_requested(&state) => {}
            LoopEnd::Reconfigured
                if keeper.follower.as_ref().is_some_and(|it| !it.update_working_tree(cx)) => {}
            // Configuration files may have been added in new directories.
            LoopEnd::Reconfigured => {
                match keeper
                    .watch_config_files()
                    .map(|now| _watcher = now)
                    .and_then(|()| keeper.reload_config(&cluster, &state))
                {
                    Ok(None) => keeper.schedule_reload(REMOVAL_DELAY),
                    Ok(Some(taken)) => {
                        ((cluster, policy), digest) = (taken, Arc::default());
                        keeper.board.change(|board| (board.reloads, board.wrong) = (board.reloads + 1, None));
                        cx.out.print_message("The new configuration is now in use.");
                    }
                    Err(error) => keeper.report_failed_reload(&cluster, &error),
                }
            }
        }
    }
}

impl Keeper<'_> {
    fn report_failed_reload(&self, cluster: &Cluster, error: &CliError) {
        // Only an edit fixes a mistake in the configuration. Other errors, such as a network failure or a full disk, need a retry.
        if error.kind != ErrorKind::Configuration {
            self.schedule_reload(cluster.reconciler.interval);
        }
        // The board changes first, because a client may send a request as soon as the message is printed.
        let message = error.to_string();
        let before = self.board.change(|board| board.wrong.replace(message.clone()));
        // A changed configuration may have other mistakes with the same summary.
        if error.kind == ErrorKind::Configuration || before != Some(message) {
            failure::print_error(self.cx.out, error);
            self.cx.out.print_message("The previous configuration stays in use until this is fixed.");
        }
    }

    /// Waits until other commands have ended, and takes the lock again. Returns `None` if the service is stopped meanwhile.
    fn wait_for_other_command(
        &self,
        cluster: &Cluster,
        stop: &Stop,
    ) -> Result<Option<Arc<StateDir>>, CliError> {
        self.cx.out.print_message("Paused while another nix8s command works on the cluster.");
        while stop.level() == Level::Go {
            if !handover::is_handover_requested(&self.state)
                && let Some(state) =
                    state_dir::try_open_locked(&self.cx, &cluster.name, state_dir::SERVICE_COMMAND)?
            {
                self.cx.out.print_message("The other command has finished: resuming.");
                return Ok(Some(state));
            }
            // A person may take hours to answer a question, and the watchdog must not end the service for that.
            self.board.change(|board| board.heard = Timestamp::now());
            std::thread::sleep(handover::POLL_INTERVAL);
        }
        Ok(None)
    }

    async fn run_loop(
        &self,
        state: &Arc<StateDir>,
        (cluster, policy): (&Arc<Cluster>, Policy),
        wake: &Wake,
        screen: &Screen<'_>,
        stop: &mut Stop,
    ) -> Result<LoopEnd, CliError> {
        let none = ApprovalArgs::default();
        // A pending request may contain an approval. The request is only recorded with the first observation.
        let history = marker::add_pending_requests(&**state, cluster, &state_dir::read_history(state)?)
            .map_err(|error| state_dir::explain_io_error(state, error))?;
        let approval =
            none.build_approval(cluster, &history, approval::list_denied_risks(policy, &none, &history))?;
        let approval = Approval { is_unattended: true, ..approval };
        let open = OpenCluster::new(&self.cx, cluster, state).with_approval(approval);
        let _watcher = watcher::watch_paths(
            &sources::find_project_directory(&self.cx)?,
            state.root(),
            cluster,
            &self.caller,
        )?;
        let mut probed = |board: &Board| self.write_heartbeat(state, &cluster.name, board);
        let mut shown = ScreenObserver(screen);
        let mut also = systemd::SystemdObserver(&mut shown);
        let mut listener = BoardObserver { board: &self.board, also: &mut also, probed: &mut probed };
        let keep = async |world: &mut World| {
            Ok(keep_converged(world, wake, stop, &mut listener, &self.is_rolling).await)
        };
        open.change_in_runtime(keep).await?.map_err(|error| {
            let fix = state_dir::suggest_storage_fix(&error).unwrap_or("Fix the cause.");
            CliError::new(
                ErrorKind::File,
                format!("could not record the completed steps in {}", self.state.root().display()),
            )
            .because(error)
            .hint(format!("{fix} No further steps were started: run `nix8s run` again to resume."))
        })
    }

    /// Watches the configuration files and the project's lock file.
    fn watch_config_files(&self) -> Result<RecommendedWatcher, CliError> {
        let files: Vec<PathBuf> = sources::list_files(&self.cx.reload())?
            .into_iter()
            .chain(systems::find_lock_file(&self.cx))
            .collect();
        watcher::watch_config(&files, self.state.root(), &self.caller)
    }

    /// Writes a heartbeat file after each observation, for users and for monitoring without HTTP. If the cluster has
    /// converged, this also saves its configuration.
    fn write_heartbeat(&self, state: &StateDir, cluster: &ClusterName, board: &Board) {
        let mut settled = self.settled.lock().unwrap_or_else(PoisonError::into_inner);
        if board.is_converged()
            && settled.replace(board.reloads) != Some(board.reloads)
            && let Ok(configured) = changed::resolve_cluster_config(&self.cx, cluster)
        {
            changed::save_converged_config(&self.cx, &configured, state);
        }
        if let Some((follower, export)) = self.follower.as_ref().zip(self.cx.project.export.as_ref()) {
            follower.write_status(state, export.commit.clone());
        }
        let sign = json!({
            "schema": 1,
            "at": board.probed,
            "pid": std::process::id(),
            "began": board.began,
            "looks": board.observations,
        });
        let bytes = serde_json::to_vec_pretty(&sign).expect("a document has string keys");
        // A failure is ignored: the next observation writes the heartbeat again, and errors are checked where the important files
        // of the state directory are written.
        let _ = state.write(layout::HEARTBEAT, &bytes);
    }

    /// Reads the configuration again later, even if it does not change.
    fn schedule_reload(&self, wait: Duration) {
        let caller = self.caller.clone();
        std::thread::spawn(move || {
            std::thread::sleep(wait);
            caller.request_reload();
        });
    }

    /// Reads the configuration again. Returns `None` if machines have only just disappeared from it, because a file may be half
    /// written.
    fn reload_config(
        &mut self,
        before: &Cluster,
        state: &StateDir,
    ) -> Result<Option<(Arc<Cluster>, Policy)>, CliError> {
        let cx = &reload_project(&self.cx, self.follower.as_ref().map(|follower| &follower.clone))?;
        let fleet = project::load_fleet(cx)?;
        let found = fleet.clusters.values().find(|cluster| cluster.name == before.name);
        let Some(found) = found else {
            let message = format!("{} is no longer in the configuration", before.name);
            let error = CliError::new(ErrorKind::Configuration, message)
                .hint(format!("The cluster keeps running. To remove it: `nix8s destroy {}`.", before.name));
            return Err(suggest::add_known_names(
                error,
                fleet.clusters.keys().map(ToString::to_string).collect(),
            ));
        };
        let missing = before.machines.keys().filter(|name| !found.machines.contains_key(*name)).cloned();
        let mut known = self.missing.lock().unwrap_or_else(PoisonError::into_inner);
        if !are_removed(&mut known, missing.collect(), Instant::now()) {
            return Ok(None);
        }
        // A file that was unusable before must not block all other changes.
        if let Some(problem) =
            systems::list_unusable_files(cx)?.difference(systems::list_unusable_files(&self.cx)?).next()
        {
            return Err(CliError::new(ErrorKind::Configuration, problem)
                .hint("Restore the file, or remove it from the configuration."));
        }
        systems::prepare_systems(cx, found, state)?;
        if let Some(answer) = systems::find_prepared_flake(cx, found).and_then(|flake| flake.failure.clone())
        {
            return Err(systems::explain_nix_failure("could not read the flake with the systems", &answer));
        }
        snapshot::write_snapshot(cx)?;
        self.cx.project = Arc::clone(&cx.project);
        let taken = (Arc::clone(found), fleet.policy);
        *self.fleet.lock().unwrap_or_else(PoisonError::into_inner) = fleet;
        Ok(Some(taken))
    }
}

/// Whether these machines have been missing for long enough to count as removed. `known` holds the machines that were missing
/// before.
fn are_removed(known: &mut Missing, missing: BTreeSet<MachineName>, now: Instant) -> bool {
    if missing.is_empty() {
        *known = None;
        return true;
    }
    match known {
        Some((same, since)) if *same == missing => now.duration_since(*since) >= REMOVAL_DELAY,
        _ => {
            *known = Some((missing, now));
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_is_removed_when_it_has_been_missing_for_a_while() {
        let (begun, mut known) = (Instant::now(), None);
        let mut after = |seconds: u64, names: &[&str]| {
            let missing = names.iter().map(|name| name.parse().unwrap()).collect();
            are_removed(&mut known, missing, begun + Duration::from_secs(seconds))
        };
        assert!(after(0, &[]), "nothing is missing");
        assert!(!after(1, &["w2", "w3"]));
        assert!(!after(9, &["w3"]), "the file is still being written");
        assert!(!after(12, &["w3"]));
        assert!(after(19, &["w3"]));
        assert!(after(20, &[]));
        assert!(!after(40, &["w3"]), "it was there in between");
    }
}
