//! The simulation of a project's cluster, for changes by an administrator.

use std::sync::Arc;

use nix8s_core::config::input;
use nix8s_core::model::Cluster;
use nix8s_sim::Options;
use nix8s_sim::fault::Level;
use nix8s_sim::world::World;

use crate::project::Project;

/// Changes the simulation of a cluster, and saves it.
pub fn world<T>(project: &Project, cluster: &str, f: impl FnOnce(&mut World) -> T) -> T {
    let bytes = std::fs::read(project.path().join("nix8s.yaml")).unwrap();
    let sources = [input::Source { name: "x".to_owned(), at: input::DocumentPart::Document, bytes }];
    let fleet = input::load(&sources).fleet.unwrap();
    let cluster: Arc<Cluster> = Arc::clone(&fleet.clusters[&cluster.parse().unwrap()]);
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let options = Options { seed: 1, faults: Level::None, pace: None, not_before: None };
        let dir = project.path().join(format!("state/{}.sim", cluster.name));
        let simulation = nix8s_sim::open_simulation(&dir, &cluster, options).unwrap();
        let result = simulation.with_world(f);
        simulation.close().unwrap();
        result
    })
}
