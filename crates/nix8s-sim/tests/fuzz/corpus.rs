//! Configurations: every valid one can be planned, whatever is observed, and the plan passes its own check.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering;

use jiff::Timestamp;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::StorePath;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::hardware::Disk;
use nix8s_core::model::hardware::DiskContent;
use nix8s_core::model::hardware::Hardware;
use nix8s_core::planner::plan::list_violations;
use nix8s_core::planner::reconcile;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::*;
use nix8s_sim::random::Random;
use serde_json::Value;

use crate::driver;
use crate::driver::Target;
use crate::mutate;
use crate::seeds;

struct Corpus {
    cases: Vec<Value>,
    planned: AtomicU64,
}

impl Target for Corpus {
    /// A document, and the seed of the observation.
    type Input = (Value, u64);

    fn make(&self, random: &mut Random) -> (Value, u64) {
        let case = random.pick(&self.cases).unwrap();
        let other = random.pick(&self.cases).unwrap();
        (mutate::tree(random, case, other), random.next_bits())
    }

    fn check(&self, (document, seed): &(Value, u64)) {
        let bytes = serde_json::to_vec(document).unwrap();
        let source = Source { name: "case.json".to_owned(), at: DocumentPart::Document, bytes };
        let Some(fleet) = load(&[source]).fleet else { return };
        for cluster in fleet.clusters.values() {
            let mut random = Random::new(*seed, cluster.name.as_str());
            let seen = observed(&mut random, cluster);
            let approval = Approval { erase_all_new: random.chance(500), ..Approval::default() };
            let plan = reconcile::plan(cluster, &seen, seen.at, &approval);
            assert_eq!(list_violations(cluster, &seen, &plan, &approval), []);
            drop(reconcile::forecast_steps(cluster, seen, &plan, &approval));
            self.planned.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn smaller(&self, (document, seed): &(Value, u64)) -> Vec<(Value, u64)> {
        mutate::smaller_trees(document).into_iter().map(|smaller| (smaller, *seed)).collect()
    }
}

/// A possible observation of a cluster's machines.
fn observed(random: &mut Random, cluster: &Cluster) -> Observed {
    let systems: BTreeMap<_, _> =
        cluster.machines.values().map(|machine| (machine.name.clone(), system(cluster, machine))).collect();
    let machines = cluster.machines.values().map(|m| (m.name.clone(), seen(random, m, &systems[&m.name])));
    let machines: BTreeMap<_, _> = machines.collect();
    let nodes =
        cluster.machines.values().filter(|_| random.chance(500)).map(|m| (m.name.clone(), node(cluster, m)));
    let nodes: BTreeMap<_, _> = nodes.collect();
    let api = ObservedApi { nodes, ..ObservedApi::default() };
    let known = |random: &mut Random| random.chance(700);
    Observed {
        at: Timestamp::from_second(1_767_600_000).unwrap(),
        machines,
        api: if known(random) { Known::Known(api) } else { Known::Unknown },
        wanted: if known(random) { Known::Known(systems) } else { Known::Unknown },
        wanted_version: cluster.version.clone(),
        no_systems: None,
        secret_files: BTreeMap::new(),
        build_platforms: Known::Unknown,
        secrets: if known(random) { Known::Known(BTreeSet::new()) } else { Known::Unknown },
        kubeconfig: if known(random) { Known::Known(KubeconfigSeen::Stale) } else { Known::Unknown },
        created: Default::default(),
        backup: nix8s_core::secret::backup::BackupTimes::default(),
        history: History::default(),
    }
}

fn system(cluster: &Cluster, machine: &Machine) -> System {
    let path = format!("/nix/store/{}-nixos-system-{}", "a".repeat(32), machine.name);
    System {
        path: StorePath::new(&path),
        parts: machine.parts.clone(),
        version: Some(cluster.version.clone()),
        foundation: None,
        layout: None,
        needs: None,
        warnings: Vec::new(),
    }
}

fn seen(random: &mut Random, machine: &Machine, system: &System) -> ObservedMachine {
    let reach = match random.between(0, 6) {
        0 => SshReachability::Unknown,
        1 => SshReachability::Refused,
        2 => SshReachability::TimedOut,
        3 => SshReachability::WrongKey { fingerprint: "SHA256:x".to_owned() },
        _ => SshReachability::Answered,
    };
    let probe = (reach == SshReachability::Answered).then(|| probe(random, machine, system));
    ObservedMachine { reach, probe }
}

fn probe(random: &mut Random, machine: &Machine, system: &System) -> Probe {
    let os = match random.between(0, 3) {
        0 => Os::Foreign("Debian GNU/Linux 13".to_owned()),
        1 => Os::Installer,
        _ => Os::NixOs { release: "26.05".to_owned() },
    };
    let is_nixos = matches!(os, Os::NixOs { .. });
    let path = machine.disks.main.clone().unwrap_or_else(|| "/dev/sda".to_owned());
    let content = if random.chance(500) { DiskContent::Empty } else { DiskContent::Foreign };
    let disk = Disk {
        paths: vec![path],
        serial: "S1".to_owned(),
        size: 1 << 40,
        content,
        details: Default::default(),
    };
    Probe {
        fence: Default::default(),
        secret_files: None,
        stale_units: Vec::new(),
        os,
        hardware: Hardware { uuid: "u".to_owned(), macs: Vec::new(), disks: vec![disk] },
        equipment: None,
        is_etcd_leader: false,
        mark: None,
        running: (is_nixos && random.chance(500)).then(|| system.clone()),
        copied: BTreeSet::new(),
        boots: None,
        disk_tokens: Default::default(),
        boot_id: None,
        generation: None,
        needs_reboot: random.chance(100),
        pending: random.chance(100),
        unconfirmed: random.chance(100),
        unmounted: Vec::new(),
        etcd_address: None,
        secrets_key: random.chance(100).then(Default::default),
        kubelet: random.chance(300),
        datastore: random.chance(300),
        sqlite: random.chance(100),
        serves_api: false,
        data_lost: random.chance(100),
        distribution_state: random.chance(300),
        procedure: None,
        shared_record: None,
        membership: None,
        role: None,
        components: None,
        certificates_end: None,
        kubelet_end: None,
        authority_end: None,
        trusts_former_authority: false,
        etcd: None,
        etcd_data: None,
        etcd_id: Some("ff".to_owned()),
        etcd_version: None,
        volumes: volumes(random),
        clock: None,
        space: Vec::new(),
    }
}

fn volumes(random: &mut Random) -> Vec<Volume> {
    let state =
        *random.pick(&[CopyState::Missing, CopyState::Syncing, CopyState::UpToDate]).expect("not empty");
    let others = if random.chance(500) { BTreeMap::new() } else { [("sim-w1".to_owned(), state)].into() };
    if random.chance(200) { vec![Volume { name: "pvc-1".to_owned(), others }] } else { Vec::new() }
}

fn node(cluster: &Cluster, machine: &Machine) -> ObservedNode {
    ObservedNode {
        uid: format!("uid-{}", machine.name),
        ready: true,
        ip: None,
        lacks_network: false,
        cordon: Cordon::None,
        version: cluster.version.clone(),
        control_plane: false,
        labels: BTreeMap::new(),
        annotations: BTreeMap::new(),
        taints: BTreeSet::new(),
    }
}

#[test]
fn every_valid_configuration_gets_a_plan_that_passes_its_check() {
    let target = Corpus { cases: seeds::cases(), planned: AtomicU64::new(0) };
    driver::run("corpus", &target);
    let planned = target.planned.into_inner();
    println!("corpus: {planned} plans were made");
    assert!(planned > 0, "nothing that was made up could be planned: the target proves nothing");
}
