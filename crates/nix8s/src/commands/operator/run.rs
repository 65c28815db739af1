//! `nix8s operator run`: manages the clusters of some namespaces until it is stopped.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::select_all;
use nix8s_core::operator::Kind;
use nix8s_core::operator::manifests::NAME;
use nix8s_core::value::size::parse_duration;
use nix8s_engine::operator::lease::Election;
use nix8s_engine::operator::lease::Leadership;
use nix8s_engine::operator::resources::Change;
use nix8s_engine::operator::resources::Resources;
use nix8s_engine::operator::resources::Written;
use nix8s_engine::stop::Level;
use nix8s_engine::stop::Stop;
use tokio::sync::mpsc;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::garbage::Schedule;
use super::http;
use super::http::Health;
use super::manifests::name;
use super::measure;
use super::reconcile::Operator;
use crate::commands::Cx;
use crate::commands::environment;
use crate::commands::memory;
use crate::commands::signal;
use crate::commands::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::global::Global;

const EXAMPLES: &str = "\
Examples:
  nix8s operator run --watch default               with $KUBECONFIG, or in a pod
  nix8s operator run --simulate --watch default    machines are simulated

Of several instances, one is active and the others are on standby. Its state is in Secrets next to the resources. Ctrl-C or SIGTERM stops it after the running steps.";

/// Manage the clusters in these namespaces until stopped, within policy
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct RunArgs {
    /// A namespace whose resources it manages; may be repeated
    #[arg(long, value_name = "NAMESPACE", default_value = "default", value_parser = name)]
    watch: Vec<String>,
    /// The namespace of the lease for leader election
    #[arg(long, value_name = "NAME", env = "POD_NAMESPACE", default_value = "nix8s-system", value_parser = name, hide_env_values = true)]
    namespace: String,
    /// The name of this instance [default: a random one]
    #[arg(long, value_name = "NAME", env = "POD_NAME", hide_env_values = true)]
    instance: Option<String>,
    /// Serve /healthz and /readyz on ADDRESS:PORT
    #[arg(long, value_name = "ADDR")]
    health: Option<SocketAddr>,
    /// Serve /metrics on ADDRESS:PORT
    #[arg(long, value_name = "ADDR")]
    metrics: Option<SocketAddr>,
    /// The Git repository for clusters without one
    #[arg(long, value_name = "URL")]
    default_git_repo: Option<String>,
    /// Collect garbage in this computer's Nix store this often, when no cluster has work [default: never]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    collect_garbage: Option<Duration>,
}

/// How long changes are collected before something is done: they often come together.
const TOGETHER: Duration = Duration::from_millis(200);

/// How often the loop comes round when nothing happens.
const BEAT: Duration = Duration::from_secs(15);

/// Minutes of simulated time in each second, if the user does not say.
const PACE: f64 = 10.0;

/// Runs the operator until it is asked to stop.
pub fn run(cx: &Cx<'_>, args: &RunArgs) -> Result<Exit, CliError> {
    let global = Global { pace: cx.global.pace.or(cx.global.simulate.then_some(PACE)), ..cx.global.clone() };
    memory::use_small_pages();
    let stop = signal::stop(|text| eprintln!("{text}"))?;
    environment::runtime(&Global { simulate: false, ..global.clone() })?
        .block_on(serve(cx, args, global, stop))
}

async fn serve(cx: &Cx<'_>, args: &RunArgs, global: Global, mut stop: Stop) -> Result<Exit, CliError> {
    let RunArgs { watch, namespace, instance, health: at, metrics, default_git_repo, collect_garbage } = args;
    let random = getrandom::u64().map_err(|error| {
        CliError::new(ErrorKind::Computer, "the system gives no random numbers").because(error)
    })?;
    let instance = format!("{}_{random:016x}", instance.as_deref().unwrap_or(NAME));
    let unreached = |error| {
        CliError::new(ErrorKind::ProgramFailed, "could not reach the API server of the operator's cluster")
            .because(error)
            .hint(
                "It uses $KUBECONFIG, or the cluster it runs in. `nix8s operator manifests` prints what it \
                   needs there.",
            )
    };
    let resources = Resources::connect(&instance).await.map_err(unreached)?;
    let health = Health::default();
    health.beat(Some("waiting to become the leader"), None);
    let places: Vec<SocketAddr> = at.iter().chain(metrics).copied().collect();
    for place in http::serve(&health, &places)? {
        cx.out.say(&format!("Listening on http://{place}."));
    }
    let election = Election::new(&resources, namespace, NAME, &instance);
    let Some(mut held) = lead(cx, &election, &health, &mut stop).await else { return Ok(Exit::Done) };
    cx.out.say(&format!("{instance} is the leader and manages {}.", watch.join(", ")));
    let (give_back, back) = oneshot::channel::<()>();
    let lease = tokio::spawn(async move {
        tokio::select! {
            why = election.hold(&mut held) => {
                // At once: another instance begins, and what runs here would do the same a second time.
                eprintln!("This instance is no longer the leader and stops: {why}.");
                std::process::exit(1);
            }
            _ = back => election.release(held).await,
        }
    });
    let (tell, announced) = mpsc::unbounded_channel();
    let base = state_dir::state_base(&Global { simulate: false, ..global.clone() })?.join("operator.d");
    let mut operator = Operator::new(resources, global, base, instance, tell);
    operator.git_repo = default_git_repo.clone();
    operator.known = watch.iter().map(|namespace| (namespace.clone(), Default::default())).collect();
    supervise(cx, &mut operator, announced, collect_garbage.map(Schedule::every), &health, &mut stop).await;
    end(&operator, &health, &stop).await;
    if give_back.send(()).is_ok() {
        let _ = lease.await;
    }
    Ok(Exit::Done)
}

/// Waits until this instance leads; `None` if it is asked to stop before.
async fn lead(cx: &Cx<'_>, election: &Election, health: &Health, stop: &mut Stop) -> Option<Leadership> {
    let mut win = Box::pin(election.win(|text| cx.out.say(text)));
    loop {
        tokio::select! {
            () = stop.reaches(Level::AfterRunning) => return None,
            held = &mut win => return Some(held),
            // An instance that waits is well: Kubernetes may count on it.
            () = beat(health) => {}
        }
    }
}

/// Follows the resources, and reconciles each namespace in which something changed, until it is asked to stop.
async fn supervise(
    cx: &Cx<'_>,
    operator: &mut Operator,
    mut announced: UnboundedReceiver<String>,
    mut garbage: Option<Schedule>,
    health: &Health,
    stop: &mut Stop,
) {
    let watches = operator.known.keys().flat_map(|namespace| Kind::ALL.map(|kind| (namespace.clone(), kind)));
    let mut changes = select_all(watches.map(|(namespace, kind)| {
        let stream = operator.resources.watch(kind, &namespace);
        Box::pin(stream.map(move |change| (namespace.clone(), kind, change)))
    }));
    let (mut due, mut open) = (Instant::now() + BEAT, BTreeSet::<String>::new());
    loop {
        tokio::select! {
            biased;
            () = stop.reaches(Level::AfterRunning) => return,
            () = tokio::time::sleep_until(due) => {
                for namespace in std::mem::take(&mut open) {
                    let written = operator.resources.written.clone();
                    let is_open = tokio::select! {
                        is_open = operator.reconcile(&namespace) => is_open,
                        never = while_writing(&written, health) => match never {},
                    };
                    if is_open {
                        open.insert(namespace);
                    }
                }
                let is_complete = operator.known.values().all(|known| known.is_complete());
                let unready = (!is_complete).then_some("the resources have not been read yet");
                health.beat(unready, Some(measure::render(&operator.known, &operator.counts)));
                garbage.iter_mut().for_each(|garbage| garbage.check(operator.keepers.values()));
                due = Instant::now() + BEAT;
            }
            Some((namespace, kind, change)) = changes.next() => {
                if let Some(wrong) = hear(operator, &namespace, kind, change) {
                    cx.out.say(&format!("{namespace}: {}: {wrong}", kind.row().plural));
                }
                open.insert(namespace);
                due = due.min(Instant::now() + TOGETHER);
            }
            Some(namespace) = announced.recv() => {
                open.insert(namespace);
                due = due.min(Instant::now() + TOGETHER);
            }
        }
    }
}

/// Ends after the steps that run, or at once if it is asked again.
async fn end(operator: &Operator, health: &Health, stop: &Stop) {
    health.beat(Some("it is stopping"), None);
    operator.keepers.values().for_each(super::keeper::Keeper::stop);
    while operator.keepers.values().any(|keeper| !keeper.is_over()) && stop.level() != Level::Now {
        health.beat(Some("it is stopping"), None);
        tokio::time::sleep(TOGETHER).await;
    }
}

/// Keeps the operator alive for Kubernetes while it writes: the first comparison of thousands of objects takes minutes.
async fn while_writing(written: &Written, health: &Health) -> Infallible {
    loop {
        let before = written.count();
        tokio::time::sleep(BEAT).await;
        if written.count() != before {
            health.beat(Some("it is bringing many objects up to date"), None);
        }
    }
}

async fn beat(health: &Health) {
    tokio::time::sleep(BEAT).await;
    health.beat(None, None);
}

fn hear(operator: &mut Operator, namespace: &str, kind: Kind, change: Change) -> Option<String> {
    let known = operator.known.get_mut(namespace)?;
    match kind {
        Kind::Machine => known.machines.hear(change),
        Kind::NixosConfiguration => known.configurations.hear(change),
        Kind::KubernetesCluster => known.clusters.hear(change),
    }
}
