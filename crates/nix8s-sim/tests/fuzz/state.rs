//! State files: a damaged snapshot, overview, marker or export never stops a run, and the simulation's
//! journal opens or is refused.

use std::collections::BTreeMap;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::state::event::Event;
use nix8s_core::state::history::History;
use nix8s_engine::converge::PATIENCE;
use nix8s_engine::converge::PreApproved;
use nix8s_engine::converge::Settings;
use nix8s_engine::converge::converge;
use nix8s_engine::ending::Ending;
use nix8s_engine::progress::SilentObserver;
use nix8s_engine::state::export;
use nix8s_engine::state::layout;
use nix8s_engine::state::log;
use nix8s_engine::state::marker;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::state::overview;
use nix8s_engine::state::snapshot;
use nix8s_engine::stop::Stop;
use nix8s_engine::world::World;
use nix8s_sim::BEGINNING;
use nix8s_sim::Options;
use nix8s_sim::Simulation;
use nix8s_sim::fault::Level;
use nix8s_sim::fleet;
use nix8s_sim::make;
use nix8s_sim::random::Random;

use crate::driver;
use crate::driver::Target;
use crate::log::events;
use crate::mutate;

#[derive(Debug, Clone)]
struct Damaged {
    events: Vec<Event>,
    files: BTreeMap<String, Vec<u8>>,
}

struct State {
    cluster: Arc<Cluster>,
    /// The files that a run leaves.
    good: Vec<(String, Vec<u8>)>,
}

impl Target for State {
    type Input = Damaged;

    fn make(&self, random: &mut Random) -> Damaged {
        let mut files = BTreeMap::new();
        for (path, bytes) in &self.good {
            let (_, other) = random.pick(&self.good).unwrap();
            let bytes = match random.between(0, 3) {
                0 => continue,
                1 => bytes.clone(),
                _ => mutate::bytes(random, bytes, other),
            };
            files.insert(path.clone(), bytes);
        }
        Damaged { events: events(random), files }
    }

    fn check(&self, input: &Damaged) {
        let store = Memory::from_log_and_files(log::encode(&input.events), input.files.clone()).unwrap();
        // The snapshot is a cache: whatever it contains, the history can be read.
        let history: History = snapshot::read_history(&store).unwrap().history;
        drop(overview::read(&store));
        drop(marker::add_pending_requests(&store, &self.cluster, &history));
        // An unreadable export is ignored.
        drop(export::read_former_machines(&store, &self.cluster).unwrap());
    }

    fn smaller(&self, input: &Damaged) -> Vec<Damaged> {
        let mut all = Vec::new();
        for (path, bytes) in &input.files {
            let mut without = input.clone();
            without.files.remove(path);
            all.push(without);
            for smaller in driver::smaller_bytes(bytes) {
                let mut changed = input.clone();
                changed.files.insert(path.clone(), smaller);
                all.push(changed);
            }
        }
        all
    }
}

/// The files that a run of a small cluster leaves, with markers that users create.
fn left_behind() -> (Arc<Cluster>, Vec<(String, Vec<u8>)>) {
    let shape =
        fleet::Shape { control_planes: 1, workers: 2, others: 0, distribution: Distribution::K3s, minor: 34 };
    let all = fleet::build_cluster(&shape);
    let store = converged(&Arc::new(all.clone()));
    // One machine was removed from the configuration since: its files are read as well.
    let mut cluster = all;
    let gone = cluster.machines.keys().next_back().unwrap().clone();
    cluster.machines.remove(&gone);
    let name = cluster.machines.keys().next().unwrap().clone();
    let mut good: Vec<(String, Vec<u8>)> = store.files().into_iter().collect();
    good.retain(|(path, _)| !path.starts_with("runs/"));
    good.push((layout::delete_marker_path(&name), br#"{"lost":true}"#.to_vec()));
    good.push((layout::undelete_marker_path(&gone), b"{}".to_vec()));
    (Arc::new(cluster), good)
}

/// The state of a cluster that was brought up from blank machines.
fn converged(cluster: &Arc<Cluster>) -> Arc<Memory> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.unwrap().block_on(async {
        let options = Options { seed: 1, faults: Level::None, pace: None, not_before: None };
        let sim = Simulation::new(make::create_world(cluster, 1, BEGINNING), options);
        let store = Arc::new(Memory::new());
        let ports = sim.ports(Arc::clone(&store) as _);
        let world = World::new(Arc::clone(cluster), ports, ".".to_owned(), Approval::default()).unwrap();
        let settings =
            Settings { command: "apply".to_owned(), covered: Some(Risk::Erases), patience: PATIENCE };
        let (mut approver, mut stop) = (PreApproved(Risk::Erases), Stop::never());
        let report =
            converge(&world, &settings, &mut approver, &mut stop, &mut SilentObserver).await.unwrap();
        assert_eq!(report.ending, Ending::Converged);
        store
    })
}

#[test]
fn a_damaged_state_file_never_stops_a_run() {
    let (cluster, good) = left_behind();
    assert!(good.iter().any(|(path, _)| path == layout::OVERVIEW), "{:?}", good.iter().map(|(p, _)| p));
    driver::run("state", &State { cluster, good });
}
