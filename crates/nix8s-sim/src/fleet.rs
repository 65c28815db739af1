//! Generates clusters of every size and kind from a seed, in the form of a resolved configuration.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use nix8s_core::model::BUILT_IN_PHASES;
use nix8s_core::model::Backup;
use nix8s_core::model::Cluster;
use nix8s_core::model::Concurrency;
use nix8s_core::model::Disks;
use nix8s_core::model::Distribution;
use nix8s_core::model::Gates;
use nix8s_core::model::Ha;
use nix8s_core::model::HaMode;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::NodeMeta;
use nix8s_core::model::OnFailure;
use nix8s_core::model::Parts;
use nix8s_core::model::Platform;
use nix8s_core::model::Policy;
use nix8s_core::model::Provisioner;
use nix8s_core::model::Reboot;
use nix8s_core::model::ReconcilerSettings;
use nix8s_core::model::Repeat;
use nix8s_core::model::Role;
use nix8s_core::model::RunsOn;
use nix8s_core::model::Scope;
use nix8s_core::model::Script;
use nix8s_core::model::ScriptBody;
use nix8s_core::model::ScriptTrigger;
use nix8s_core::model::Ssh;
use nix8s_core::model::Strategy;
use nix8s_core::model::Transition;
use nix8s_core::model::Version;
use nix8s_core::objects::platform;

use crate::random::Random;
use crate::random::hash_text;

/// The shape of a cluster.
#[derive(Debug, Clone)]
pub struct Shape {
    /// The number of control planes.
    pub control_planes: u32,
    /// The number of workers.
    pub workers: u32,
    /// The number of machines outside Kubernetes.
    pub others: u32,
    /// The Kubernetes distribution.
    pub distribution: Distribution,
    /// The minor release of Kubernetes.
    pub minor: u32,
}

/// Parses a name that this file generated.
fn parse_name(text: &str) -> MachineName {
    text.parse().expect("made of letters, digits and dashes")
}

/// A machine of a cluster; its address is derived from `at`.
pub fn build_machine(role: Role, at: u32) -> Machine {
    let kind = match role {
        Role::ControlPlane => "cp",
        Role::Worker => "w",
        Role::None => "x",
    };
    let member = format!("{kind}{at}");
    let own = at + 10_000 * role as u32;
    let ip = IpAddr::V4(Ipv4Addr::from(0x0a00_0000 + 256 + own));
    let part = |what: &str| format!("{:016x}", hash_text(&format!("{what} {kind}")));
    let full = parse_name(&format!("sim-{member}"));
    Machine {
        ip: Some(ip),
        ssh: Ssh::for_root(Some(ip.to_string())),
        disks: Arc::new(Disks { main: Some("/dev/sda".to_owned()), ..Disks::default() }),
        parts: Arc::new(Parts::from_fn(part)),
        ..Machine::with_defaults(full, member.parse().expect("made of letters and digits"), role)
    }
}

/// A cluster with this shape, and defaults for everything else.
pub fn build_cluster(shape: &Shape) -> Cluster {
    let roles = [
        (Role::ControlPlane, shape.control_planes),
        (Role::Worker, shape.workers),
        (Role::None, shape.others),
    ];
    let all = roles.into_iter().flat_map(|(role, count)| (1..=count).map(move |at| build_machine(role, at)));
    let machines: BTreeMap<MachineName, Arc<Machine>> = all.map(|m| (m.name.clone(), Arc::new(m))).collect();
    // kubeadm always gets a virtual IP: without it, a kubeadm cluster can never lose its first control plane.
    let is_kubeadm = shape.distribution == Distribution::Kubeadm;
    let vip = (shape.control_planes > 1 || is_kubeadm).then_some(IpAddr::V4(Ipv4Addr::new(10, 255, 0, 1)));
    let usual = Cluster::with_defaults("sim", machines);
    Cluster {
        // Clusters with several control planes are backed up before an upgrade.
        backup: Backup { is_on: shape.control_planes > 1, ..Backup::default() },
        distribution: shape.distribution,
        version: minor_version(shape.minor),
        ha: Ha {
            mode: if vip.is_some() { HaMode::Keepalived } else { HaMode::None },
            vip,
            ..usual.ha.clone()
        },
        gates: Gates { units: vec!["sshd.service".to_owned()], ..Gates::default() },
        reconciler: ReconcilerSettings {
            timeout: Duration::from_secs(24 * 3600),
            concurrency: Concurrency { install: 32, ..usual.reconciler.concurrency },
            ..usual.reconciler
        },
        policy: Policy { remove: true, ..Policy::default() },
        ..usual
    }
}

/// A version that matches any patch of a minor release.
pub fn minor_version(minor: u32) -> Version {
    Version { major: 1, minor, patch: None, build: None }
}

/// A cluster from a seed: 1 to 30 machines, 1 to 5 control planes, any distribution.
pub fn generate_cluster(random: &mut Random) -> Cluster {
    let control_planes = *random.pick(&[1, 1, 1, 2, 3, 3, 3, 3, 4, 5]).expect("not empty") as u32;
    let size = random.between(0, 9);
    let workers = match size {
        0 => 0,
        1..=7 => random.between(1, 6) as u32,
        _ => random.between(7, 25) as u32,
    };
    let shape = Shape {
        control_planes,
        workers,
        others: u32::from(random.chance(150)),
        distribution: match random.between(0, 9) {
            0..=3 => Distribution::K3s,
            4..=5 => Distribution::K0s,
            _ => Distribution::Kubeadm,
        },
        minor: random.between(31, 34) as u32,
    };
    let mut cluster = build_cluster(&shape);
    let upgrade = &mut cluster.upgrade;
    upgrade.max_unavailable = *random.pick(&[1, 1, 1, 2, 3]).expect("not empty");
    upgrade.control_planes_first = random.chance(100);
    upgrade.failure_budget = *random.pick(&[0, 0, 0, 1]).expect("not empty");
    upgrade.reboot =
        *random.pick(&[Reboot::Auto, Reboot::Auto, Reboot::Never, Reboot::Always]).expect("not empty");
    if random.chance(50) {
        upgrade.strategy = Strategy::Parallel;
    }
    if random.chance(300) {
        // The clusters begin with old releases, so that they can be upgraded several times.
        cluster.platform =
            Some(Platform { kubernetes: 0, ..platform::build_installer(&platform::RELEASES[0], None) });
    }
    let names: Vec<MachineName> = cluster.machines.keys().cloned().collect();
    for name in names {
        let machine = Arc::make_mut(cluster.machines.get_mut(&name).expect("just listed"));
        randomise_machine(machine, random);
    }
    if random.chance(350) {
        cluster.bootstrap.scripts = generate_scripts(random, "1");
    }
    cluster
}

/// Generates random scripts, in the order of a resolved configuration: the scripts of phases are sorted by the order of their
/// phase.
pub fn generate_scripts(random: &mut Random, content: &str) -> Vec<Script> {
    let phases = BUILT_IN_PHASES
        .iter()
        .map(|(name, order)| ScriptTrigger::Phase { name: (*name).to_owned(), order: *order });
    let hooks = HOOKS.iter().cloned();
    let mut scripts = Vec::new();
    for (at, when) in hooks.chain(phases).enumerate() {
        for scope in [Scope::Cluster, Scope::Node] {
            if random.chance(200) {
                scripts.push(generate_script(
                    random,
                    format!("s{at}-{scope:?}"),
                    when.clone(),
                    scope,
                    content,
                ));
            }
        }
    }
    scripts
}

/// The moments at which generated hooks run.
const HOOKS: &[ScriptTrigger] = &[
    ScriptTrigger::Before(Transition::Provision),
    ScriptTrigger::After(Transition::Provision),
    ScriptTrigger::Before(Transition::Join),
    ScriptTrigger::After(Transition::Join),
    ScriptTrigger::Before(Transition::Drain),
    ScriptTrigger::After(Transition::Drain),
    ScriptTrigger::Before(Transition::Update),
    ScriptTrigger::After(Transition::Update),
    ScriptTrigger::After(Transition::Delete),
    ScriptTrigger::OnError,
];

fn generate_script(
    random: &mut Random,
    name: String,
    when: ScriptTrigger,
    scope: Scope,
    content: &str,
) -> Script {
    let early = matches!(when, ScriptTrigger::Before(Transition::Provision) | ScriptTrigger::OnError);
    let place =
        if scope == Scope::Node && !early && random.chance(300) { RunsOn::Node } else { RunsOn::Local };
    Script {
        settings: None,
        digest: format!("{name}-{content}"),
        name,
        when,
        scope,
        nodes: None,
        on: None,
        place,
        body: ScriptBody::Text("true".to_owned()),
        deps: BTreeSet::new(),
        condition: None,
        timeout: Duration::from_secs(300),
        on_failure: if random.chance(300) { OnFailure::Continue } else { OnFailure::Stop },
        repeat: if random.chance(100) { Repeat::EachApply } else { Repeat::Never },
    }
}

fn randomise_machine(machine: &mut Machine, random: &mut Random) {
    if random.chance(200) {
        let disks = Arc::make_mut(&mut machine.disks);
        disks.data = vec!["/dev/sdb".to_owned(), "/dev/sdc".to_owned()];
        if machine.role == Role::ControlPlane {
            disks.etcd = Some("/dev/nvme0n1".to_owned());
        }
    }
    if random.chance(40) {
        machine.provisioner = Provisioner::Manual;
    }
    if random.chance(20) && machine.role == Role::Worker {
        machine.skip = true;
    }
    if random.chance(300) {
        machine.node = Arc::new(generate_metadata(random));
    }
}

/// Generates random labels, taints and annotations.
pub fn generate_metadata(random: &mut Random) -> NodeMeta {
    let value = format!("v{}", random.between(1, 3));
    NodeMeta {
        labels: BTreeMap::from([("example.com/rack".to_owned(), value.clone())]),
        annotations: BTreeMap::from([("example.com/owner".to_owned(), value)]),
        taints: if random.chance(300) {
            BTreeSet::from(["example.com/special=yes:PreferNoSchedule".to_owned()])
        } else {
            BTreeSet::new()
        },
    }
}
