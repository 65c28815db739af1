//! The operator's main loop: leader election, watches, and reconciliation of the namespaces that have changed.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::select_all;
use nix8s_core::operator::Kind;
use nix8s_core::operator::manifests::OPERATOR_NAME;
use nix8s_engine::operator::lease::Election;
use nix8s_engine::operator::lease::Leadership;
use nix8s_engine::operator::resources::Change;
use nix8s_engine::operator::resources::Resources;
use nix8s_engine::operator::resources::WrittenObjects;
use nix8s_engine::stop::Level;
use nix8s_engine::stop::Stop;
use tokio::sync::mpsc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::computer::memory;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::environment;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::global::Global;
use crate::operator::garbage::Schedule;
use crate::operator::http;
use crate::operator::http::Health;
use crate::operator::keeper::Keeper;
use crate::operator::measure;
use crate::operator::reconcile::Operator;
use crate::output::stream::write_stderr;

/// How long the loop collects changes before it reconciles, because changes often come in bursts.
const DEBOUNCE_DELAY: Duration = Duration::from_millis(200);

/// How often the loop runs and records a heartbeat when nothing changes.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

/// The default pace of a simulation, in simulated minutes per second.
const PACE: f64 = 10.0;

/// The settings of one instance of the operator.
pub struct Settings {
    /// The namespaces whose resources the operator manages.
    pub watch: Vec<String>,
    /// The namespace of the lease for leader election.
    pub namespace: String,
    /// The prefix of the instance's name.
    pub instance: Option<String>,
    /// The address for /healthz and /readyz.
    pub health: Option<SocketAddr>,
    /// The address for /metrics.
    pub metrics: Option<SocketAddr>,
    /// The Git repository for clusters that name none.
    pub default_git_repo: Option<String>,
    pub unattended: bool,
    /// The interval of garbage collection in the Nix store.
    pub collect_garbage: Option<Duration>,
}

/// Runs the operator until a signal stops it.
pub fn run_operator(cx: &Cx<'_>, settings: &Settings) -> Result<Exit, CliError> {
    let global = Global { pace: cx.global.pace.or(cx.global.simulate.then_some(PACE)), ..cx.global.clone() };
    memory::use_small_pages();
    let stop = signal::stop_on_signal(|text| write_stderr(&format!("{text}\n")))?;
    environment::build_runtime(&Global { simulate: false, ..global.clone() })?
        .block_on(lead_and_supervise(cx, settings, global, stop))
}

async fn lead_and_supervise(
    cx: &Cx<'_>,
    settings: &Settings,
    global: Global,
    mut stop: Stop,
) -> Result<Exit, CliError> {
    let Settings {
        watch,
        namespace,
        instance,
        health: at,
        metrics,
        default_git_repo,
        unattended,
        collect_garbage,
    } = settings;
    let random = getrandom::u64().map_err(|error| {
        CliError::new(ErrorKind::Computer, "could not generate random numbers").because(error)
    })?;
    let instance = format!("{}_{random:016x}", instance.as_deref().unwrap_or(OPERATOR_NAME));
    let unreached = |error| {
        CliError::new(ErrorKind::ProgramFailed, "could not reach the API server of the operator's cluster")
            .because(error)
            .hint(
                "The operator uses $KUBECONFIG or its in-cluster credentials. `nix8s operator manifests` prints the \
                 objects that the operator needs.",
            )
    };
    let resources = Resources::connect(&instance).await.map_err(unreached)?;
    let health = Health::default();
    health.record_heartbeat(Some("waiting to become the leader"), None);
    let places: Vec<SocketAddr> = at.iter().chain(metrics).copied().collect();
    for place in http::serve_health(&health, &places)? {
        cx.out.print_message(&format!("Listening on http://{place}."));
    }
    let election = Election::new(&resources, namespace, OPERATOR_NAME, &instance);
    let Some(mut held) = wait_for_leadership(cx, &election, &health, &mut stop).await else {
        return Ok(Exit::Done);
    };
    cx.out.print_message(&format!("{instance} is the leader and manages {}.", watch.join(", ")));
    let (give_back, back) = oneshot::channel::<()>();
    let lease = tokio::spawn(async move {
        tokio::select! {
            why = election.renew_until_lost(&mut held) => {
                // Exit immediately: another instance takes over, and the work that is running here would be done twice.
                write_stderr(&format!("This instance is no longer the leader and is stopping: {why}.\n"));
                std::process::exit(1);
            }
            _ = back => election.release(held).await,
        }
    });
    let (tell, changed) = mpsc::unbounded_channel();
    let base = state_dir::find_state_base(&Global { simulate: false, ..global.clone() })?.join("operator.d");
    let mut operator = Operator::new(resources, global, base, instance, tell);
    (operator.git_repo, operator.is_unattended) = (default_git_repo.clone(), *unattended);
    operator.known = watch.iter().map(|namespace| (namespace.clone(), Default::default())).collect();
    supervise_namespaces(
        cx,
        &mut operator,
        changed,
        collect_garbage.map(Schedule::from_interval),
        &health,
        &mut stop,
    )
    .await;
    stop_keepers(&operator, &health, &stop).await;
    if give_back.send(()).is_ok() {
        let _ = lease.await;
    }
    Ok(Exit::Done)
}

/// Waits until this instance is the leader; `None` if it is asked to stop first.
async fn wait_for_leadership(
    cx: &Cx<'_>,
    election: &Election,
    health: &Health,
    stop: &mut Stop,
) -> Option<Leadership> {
    let mut win = Box::pin(election.wait_for_leadership(|text| cx.out.print_message(text)));
    loop {
        tokio::select! {
            () = stop.wait_for_level(Level::AfterRunning) => return None,
            held = &mut win => return Some(held),
            // A standby instance reports that it is ready, so that Kubernetes counts it as available.
            () = beat_after_interval(health) => {}
        }
    }
}

/// Watches the resources, and reconciles each namespace in which something changed, until the operator is asked to stop.
async fn supervise_namespaces(
    cx: &Cx<'_>,
    operator: &mut Operator,
    mut changed: UnboundedReceiver<String>,
    mut garbage: Option<Schedule>,
    health: &Health,
    stop: &mut Stop,
) {
    let watches = operator.known.keys().flat_map(|namespace| Kind::ALL.map(|kind| (namespace.clone(), kind)));
    let mut changes = select_all(watches.map(|(namespace, kind)| {
        let stream = operator.resources.watch(kind, &namespace);
        Box::pin(stream.map(move |change| (namespace.clone(), kind, change)))
    }));
    let (mut due, mut open) = (Instant::now() + HEARTBEAT_INTERVAL, BTreeSet::<String>::new());
    loop {
        tokio::select! {
            biased;
            () = stop.wait_for_level(Level::AfterRunning) => return,
            () = tokio::time::sleep_until(due) => {
                for namespace in std::mem::take(&mut open) {
                    let written = operator.resources.written.clone();
                    let is_open = tokio::select! {
                        is_open = operator.reconcile(&namespace) => is_open,
                        never = beat_while_writing(&written, health) => match never {},
                    };
                    if is_open {
                        open.insert(namespace);
                    }
                }
                let is_complete = operator.known.values().all(|known| known.is_complete());
                let unready = (!is_complete).then_some("the resources have not been read yet");
                health.record_heartbeat(unready, Some(measure::render_metrics(&operator.known, &operator.counts)));
                garbage.iter_mut().for_each(|garbage| garbage.collect_if_due(operator.keepers.values()));
                due = Instant::now() + HEARTBEAT_INTERVAL;
            }
            Some((namespace, kind, change)) = changes.next() => {
                if let Some(wrong) = apply_change(operator, &namespace, kind, change) {
                    cx.out.print_message(&format!("{namespace}: {}: {wrong}", kind.names().plural));
                }
                open.insert(namespace);
                due = due.min(Instant::now() + DEBOUNCE_DELAY);
            }
            Some(namespace) = changed.recv() => {
                open.insert(namespace);
                due = due.min(Instant::now() + DEBOUNCE_DELAY);
            }
        }
    }
}

/// Stops all keepers and waits for their running steps. A second signal ends the wait immediately.
async fn stop_keepers(operator: &Operator, health: &Health, stop: &Stop) {
    health.record_heartbeat(Some("the operator is stopping"), None);
    operator.keepers.values().for_each(Keeper::stop);
    while operator.keepers.values().any(|keeper| !keeper.has_finished()) && stop.level() != Level::Now {
        health.record_heartbeat(Some("the operator is stopping"), None);
        tokio::time::sleep(DEBOUNCE_DELAY).await;
    }
}

/// Records heartbeats for the liveness probe while the operator keeps writing objects. The first reconciliation of thousands of
/// objects takes minutes.
async fn beat_while_writing(written: &WrittenObjects, health: &Health) -> Infallible {
    loop {
        let before = written.count();
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        if written.count() != before {
            health.record_heartbeat(Some("the operator is updating many objects"), None);
        }
    }
}

async fn beat_after_interval(health: &Health) {
    tokio::time::sleep(HEARTBEAT_INTERVAL).await;
    health.record_heartbeat(None, None);
}

fn apply_change(operator: &mut Operator, namespace: &str, kind: Kind, change: Change) -> Option<String> {
    let known = operator.known.get_mut(namespace)?;
    match kind {
        Kind::Machine => known.machines.apply_change(change),
        Kind::NixosConfiguration => known.configurations.apply_change(change),
        Kind::KubernetesCluster => known.clusters.apply_change(change),
    }
}
