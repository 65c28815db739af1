//! The real binary, killed repeatedly with SIGKILL in the middle of `apply`, and started again until the cluster has
//! converged: nothing is lost, initialised twice or erased twice.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Command;
use std::process::Stdio;
use std::sync::Arc;

use nix8s_core::config::input;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use nix8s_engine::port::StoreLocation;
use nix8s_engine::state::log;
use nix8s_sim::journal::Journal;
use tempfile::TempDir;

/// The total number of kills, unless `$NIX8S_KILLS` is set, as `make test-rest` does.
const KILLS: u32 = 200;

/// The number of kills of one cluster before it may converge undisturbed.
const KILLS_EACH: u32 = 40;

/// The number of runs of one cluster: if it has not ended by then, it does not converge.
const RUNS_MAX: u32 = 200;

/// The longest life of one run, in moments: enough for the longest step.
const MOMENTS_MAX: u64 = 240;

/// A seeded random number generator (SplitMix64) that chooses the moment of each kill.
struct Numbers(u64);

impl Numbers {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

/// A small cluster; the seed selects its distribution and its number of machines.
fn document(seed: u64, version: &str, workers: u64) -> String {
    let distribution = if seed.is_multiple_of(2) { "k3s" } else { "kubeadm" };
    let control_planes = [1, 3, 1, 2][seed as usize % 4];
    let mut text = format!(
        "nodes:\n  metal: {{ install: {{ disk: /dev/sda }} }}\nprovisioning: {{ nixos-anywhere: {{}} }}\n\
         policy: {{ interrupt: true, remove: true, maxAffected: 100 }}\n\
         clusters:\n  c:\n    distribution: {distribution}\n    version: '{version}'\n\
         \x20   manifests: {{ resources: {{ a: {{ wait: true, content: [{}, {}] }} }} }}\n    members:\n",
        "{ apiVersion: v1, kind: ConfigMap, metadata: { name: a } }",
        "{ apiVersion: apps/v1, kind: Deployment, metadata: { name: b }, spec: { replicas: 2 } }",
    );
    let member = |kind: &str, role: &str, n: u64, ip: u64| {
        format!("      {kind}{n}: {{ node: metal, role: {role}, ip: 10.0.0.{} }}\n", ip + n)
    };
    for n in 1..=control_planes {
        text.push_str(&member("cp", "control-plane", n, 10));
    }
    for n in 1..=workers {
        text.push_str(&member("w", "worker", n, 100));
    }
    text
}

fn cluster(text: &str) -> Arc<Cluster> {
    let source =
        input::Source { name: "nix8s.yaml".into(), at: input::DocumentPart::Document, bytes: text.into() };
    let loaded = input::load(&[source]);
    let fleet = loaded.fleet.unwrap_or_else(|| panic!("{:#?}", loaded.diagnostics));
    fleet.clusters.into_values().next().unwrap()
}

/// Applies once, with approval to erase some machines. `kill_at` is the moment at which the process kills itself.
fn apply(
    dir: &Path,
    seed: u64,
    kill_at: Option<u64>,
    erase: &[String],
) -> (Option<i32>, Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_nix8s"));
    command.args(["apply", "--simulate", "--yes", "-q", "--faults", "some", "--seed", &seed.to_string()]);
    command.args(erase.iter().flat_map(|name| ["--erase", name]));
    command.current_dir(dir).env_clear().env("NIX8S_STATE_DIR", dir.join("state")).stdin(Stdio::null());
    command.envs(kill_at.map(|at| ("NIX8S_SIM_KILL_AT", at.to_string())));
    let output = command.output().unwrap();
    let transcript =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    (output.status.code(), output.status.signal(), transcript)
}

/// Retries the failed steps on a machine.
fn retry(dir: &Path, machine: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_nix8s"));
    command.args(["node", "retry", machine, "--simulate"]);
    command.current_dir(dir).env_clear().env("NIX8S_STATE_DIR", dir.join("state")).stdin(Stdio::null());
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// How often erasing each machine was approved.
type Approvals = BTreeMap<String, u32>;

/// Applies until the cluster has converged, killing some of the runs; returns the number of kills.
fn converge(dir: &Path, seed: u64, numbers: &mut Numbers, approvals: &mut Approvals) -> u32 {
    let (mut killed, mut erase, mut last) = (0, Vec::new(), String::new());
    for _ in 0..RUNS_MAX {
        let kill_at = (killed < KILLS_EACH).then(|| 1 + numbers.next() % MOMENTS_MAX);
        match apply(dir, seed, kill_at, &std::mem::take(&mut erase)) {
            (_, Some(9), _) => killed += 1,
            (Some(0), None, _) => return killed,
            // A run fails if a simulated disk is full, or if a machine is gone for a long time.
            (Some(1), None, output) => {
                // A machine that was gone for longer than the window of its switch rolls back, and the user confirms
                // that the system was not the cause.
                if let Some(machine) =
                    output.split("node retry ").nth(1).and_then(|rest| rest.split('`').next())
                {
                    retry(dir, machine);
                }
                last = output;
            }
            // If nix8s is killed between the last write to a disk and the restart, the machine is still in its
            // installer, and it is unknown whether it has ever run, so nix8s asks. Here it has not, and the answer is
            // yes.
            (Some(4), None, output) if output.contains("needs-erase") => {
                let words = output.split('`').filter_map(|word| word.strip_prefix("--erase "));
                erase = words.map(str::to_owned).collect();
                erase.iter().for_each(|name: &String| *approvals.entry(name.clone()).or_default() += 1);
                assert!(!erase.is_empty(), "seed {seed}: {output}");
            }
            (code, signal, output) => panic!("seed {seed}: exit {code:?}, signal {signal:?}: {output}"),
        }
    }
    panic!("seed {seed} does not converge in {RUNS_MAX} runs: {last}");
}

/// Reads the log after each of its bytes, as a run would find it after a kill at that point: complete events, and at
/// most one incomplete line.
fn readable_at_every_byte(bytes: &[u8]) -> Vec<Event> {
    let (mut place, mut events) = (StoreLocation::default(), Vec::new());
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        for length in 0..line.len() {
            let decoded = log::decode(&line[..length], place).unwrap();
            assert!(decoded.events.is_empty(), "half a line is no event");
            assert_eq!(decoded.torn, length as u64);
        }
        let decoded = log::decode(line, place).unwrap();
        assert_eq!(decoded.events.len(), 1);
        events.extend(decoded.events);
        place = decoded.end;
    }
    events
}

/// Everything that may happen only once in the life of a machine or a cluster has happened only once.
fn nothing_twice(seed: u64, events: &[Event], mut approvals: Approvals) {
    let mut lives: BTreeSet<&MachineName> = BTreeSet::new();
    let (mut first_server, mut exists) = (None, false);
    for event in events {
        match &event.what {
            What::Started { effect: Effect::Install { machine, .. } } => {
                let lived = lives.remove(machine);
                if lived {
                    // An approval is valid for one installation, which ends here.
                    let times = approvals.entry(machine.to_string()).or_default();
                    assert!(
                        *times > 0,
                        "seed {seed}: {machine} is erased though it lived, event {}",
                        event.seq
                    );
                    *times -= 1;
                }
            }
            What::Done { effect: Effect::Install { machine, .. }, .. } | What::Recognised { machine, .. } => {
                lives.insert(machine);
            }
            What::Started { effect: Effect::Init { machine } } => {
                assert!(!exists, "seed {seed}: the cluster is initialised twice, event {}", event.seq);
                assert_eq!(machine, *first_server.get_or_insert(machine), "seed {seed}: by two machines");
            }
            // If a kill directly after its start left no result, the first node shows that the cluster was initialised.
            What::Done { effect: Effect::Init { .. }, .. } | What::ClusterFound | What::Joined { .. } => {
                exists = true;
            }
            _ => {}
        }
    }
    assert!(exists && first_server.is_some(), "seed {seed}: it was never initialised");
}

/// The final state of the simulation: every machine runs, and all data belongs to one cluster.
fn the_world_is_whole(seed: u64, dir: &Path, cluster: &Arc<Cluster>) {
    let world = Journal::read(&dir.join("state/c.sim"), cluster).unwrap().unwrap();
    let mut datastores: BTreeMap<u64, Vec<&MachineName>> = BTreeMap::new();
    for name in cluster.machines.keys() {
        let host = &world.hosts[name];
        assert!(host.lived && host.installed.is_some(), "seed {seed}: {name} has no system");
        assert!(world.nodes.contains_key(name), "seed {seed}: {name} is no node");
        if let Some(of) = host.kube.datastore {
            datastores.entry(of).or_default().push(name);
        }
    }
    assert_eq!(datastores.len(), 1, "seed {seed}: data of several clusters: {datastores:?}");
    let with_data: Vec<_> = datastores.into_values().flatten().collect();
    assert_eq!(with_data, cluster.control_planes().map(|m| &m.name).collect::<Vec<_>>(), "seed {seed}");
}

/// The life of one cluster: installed from nothing, then upgraded with one worker less, with kills in both phases.
fn life(seed: u64) -> u32 {
    let dir = TempDir::new().unwrap();
    let mut numbers = Numbers(seed);
    let write = |text: &str| std::fs::write(dir.path().join("nix8s.yaml"), text).unwrap();
    write(&document(seed, "1.34", 2));
    let mut approvals = Approvals::new();
    let mut killed = converge(dir.path(), seed, &mut numbers, &mut approvals);
    let changed = document(seed, "1.35", 1);
    write(&changed);
    killed += converge(dir.path(), seed, &mut numbers, &mut approvals);
    let events = readable_at_every_byte(&std::fs::read(dir.path().join("state/c.sim/events.jsonl")).unwrap());
    nothing_twice(seed, &events, approvals);
    the_world_is_whole(seed, dir.path(), &cluster(&changed));
    killed
}

#[test]
fn an_apply_that_is_killed_anywhere_resumes() {
    let wanted = std::env::var("NIX8S_KILLS").map_or(KILLS, |value| value.parse().unwrap());
    let (mut killed, mut seed) = (0, 0);
    while killed < wanted {
        killed += life(seed);
        seed += 1;
        assert!(
            seed < u64::from(wanted / 5).max(5),
            "only {killed} kills in {seed} lives: runs end before they are killed"
        );
    }
    println!("{killed} kills in {seed} lives");
}
