//! Events between two runs: the configuration changes, users do things, machines fail.

use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Parts;
use nix8s_core::model::Role;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::event::What;

use super::life::Life;
use crate::alter;
use crate::fleet;
use crate::make;
use crate::random::Random;
use crate::world::World;
use crate::world::equipment::Quirk;
use crate::world::host::Running;
use crate::world::pod::Workload;

/// Damages some machines before the first run, so that not every machine is blank and reachable.
pub(super) fn inject_initial_damage(life: &mut Life) {
    let fleet = Arc::clone(&life.fleet);
    for machine in fleet.machines.values() {
        life.begin_part(|| format!("begins {}", machine.name));
        let draw = life.random.between(0, 99);
        if draw <= 10 && !life.happens(|| format!("begins {}", machine.name)) {
            continue;
        }
        life.sim.with_world(|w| match draw {
            0..=3 => alter::install_foreign_os(w, &machine.name, "Debian GNU/Linux 13"),
            4..=7 => alter::interrupt_installation(w, &machine.name),
            8 => alter::power_off(w, &machine.name),
            9 | 10 => {
                let quirk =
                    Random::new(w.seed, &format!("quirk {}", machine.name)).pick(&Quirk::ALL).copied();
                alter::set_quirks(w, &machine.name, quirk);
                if draw == 10 && machine.provisioner.uses_nixos_anywhere() {
                    alter::install_foreign_os(w, &machine.name, "Debian GNU/Linux 13");
                }
            }
            _ => {}
        });
    }
    life.begin_part(|| "beginning".to_owned());
    if life.random.chance(100) && life.happens(|| "erase all new".to_owned()) {
        life.approval.erase_all_new = true;
    }
    if life.random.chance(100) && life.happens(|| "bare pod".to_owned()) {
        let bare = Workload { name: "lonely".to_owned(), ..Workload::default() };
        life.sim.with_world(|w| w.common_mut().workloads.push(bare));
    }
    if life.random.chance(300) && life.happens(|| "database".to_owned()) {
        life.sim.with_world(|w| w.common_mut().workloads.push(Workload::slow_database()));
    }
}

/// Accepts the outage of a workload that a wait names, if one of its pods has no node to run on. Returns whether there was one.
pub(super) fn accept_hopeless_outages(life: &mut Life, wait: &Wait) -> bool {
    let Some(Remedy::AcceptOutage { workload }) = wait.remedies.first() else { return false };
    let seen = life.sim.with_world(|w| w.describe_workloads());
    if !seen.by_name.get(workload).is_some_and(|it| it.is_unschedulable) {
        return false;
    }
    Arc::make_mut(&mut life.fleet).gates.workloads.accept_outage.push(workload.clone());
    life.sim.with_world(|w| w.fleet = Arc::clone(&life.fleet));
    true
}

/// Changes the configuration in one or two ways.
pub(super) fn change_configuration(life: &mut Life, phase: u32) {
    life.begin_part(|| format!("change {phase}"));
    let permille = *life.random.pick(&[0, 0, 0, 30, 200]).expect("not empty");
    let permille = if life.happens(|| format!("bad systems {phase}")) { permille } else { 0 };
    life.sim.with_world(|w| w.common_mut().poison_permille = permille);
    let mut fleet = (*life.fleet).clone();
    for at in 0..life.random.between(1, 2) {
        life.begin_part(|| format!("change {phase}.{at}"));
        if !life.happens(|| format!("change {phase}.{at}")) {
            continue;
        }
        apply_random_change(life, &mut fleet, &format!("{phase}.{at}"));
    }
    fix_first_server(&mut fleet);
    life.known.extend(fleet.machines.iter().map(|(n, m)| (n.clone(), Arc::clone(m))));
    life.away.retain(|name| fleet.machines.contains_key(name));
    if let Some(nodes) = &mut life.approval.nodes {
        nodes.extend(fleet.machines.keys().cloned());
    }
    life.fleet = Arc::new(fleet);
    let fleet = Arc::clone(&life.fleet);
    life.sim.with_world(|w| {
        w.set_fleet(fleet);
        make::add_missing_hosts(w);
    });
}

fn apply_random_change(life: &mut Life, fleet: &mut Cluster, tag: &str) {
    let draw = life.random.between(0, 19);
    life.print_trace(|| format!("change {draw}"));
    match draw {
        0..=2 => {
            let minor = fleet.version.minor + life.random.between(1, 2) as u32;
            fleet.version = fleet::minor_version(minor.min(38));
        }
        3 => change_all_systems(fleet, |p| p.kernel = format!("kernel {tag}")),
        4 => change_all_systems(fleet, |p| p.rest = format!("rest {tag}")),
        5 => {
            change_all_systems(fleet, |p| p.kubernetes = format!("kubernetes {tag}"));
            fleet.secrets.encryption_at_rest |= fleet.distribution != Distribution::K0s;
        }
        6 => change_one_system(life, fleet, tag),
        7 => add_machines(life, fleet, Role::Worker),
        8 => add_machines(life, fleet, Role::ControlPlane),
        9 => remove_machine(life, fleet, Role::Worker),
        10 => remove_machine(life, fleet, Role::ControlPlane),
        11 => change_node_metadata(life, fleet),
        12 => mark_delete(life),
        13 => lose_machine(life, fleet),
        14 => undelete(life),
        15 => toggle_skip(life, fleet),
        16 | 17 => fleet.bootstrap.scripts = fleet::generate_scripts(&mut life.random, tag),
        _ => {
            if let Some(name) = pick_machine(life, fleet, Role::Worker) {
                let machine = Arc::make_mut(fleet.machines.get_mut(&name).expect("just picked"));
                machine.role = Role::None;
            }
        }
    }
}

fn change_all_systems(fleet: &mut Cluster, change: impl Fn(&mut Parts)) {
    for machine in fleet.machines.values_mut() {
        change(Arc::make_mut(&mut Arc::make_mut(machine).parts));
    }
}

fn change_one_system(life: &mut Life, fleet: &mut Cluster, tag: &str) {
    let names: Vec<MachineName> = fleet.machines.keys().cloned().collect();
    let Some(name) = life.random.pick(&names).cloned() else { return };
    let machine = Arc::make_mut(fleet.machines.get_mut(&name).expect("just picked"));
    Arc::make_mut(&mut machine.parts).network = format!("network {tag}");
}

fn add_machines(life: &mut Life, fleet: &mut Cluster, role: Role) {
    for _ in 0..life.random.between(1, 3) {
        let at = 1
            + (1..).find(|at| !life.known.contains_key(&fleet::build_machine(role, *at).name)).unwrap_or(999);
        let mut new = fleet::build_machine(role, at);
        // The new machine gets the system that machines with the same role have by now.
        if let Some(fellow) = fleet.machines.values().find(|m| m.role == role) {
            new.parts = Arc::clone(&fellow.parts);
        }
        life.known.insert(new.name.clone(), Arc::new(new.clone()));
        fleet.machines.insert(new.name.clone(), Arc::new(new));
        if role == Role::ControlPlane {
            break;
        }
    }
}

fn pick_machine(life: &mut Life, fleet: &Cluster, role: Role) -> Option<MachineName> {
    let names: Vec<MachineName> = fleet
        .machines
        .values()
        .filter(|m| m.role == role && !m.skip)
        .map(|m: &Arc<Machine>| m.name.clone())
        .collect();
    life.random.pick(&names).cloned()
}

fn remove_machine(life: &mut Life, fleet: &mut Cluster, role: Role) {
    let left = fleet.machines.values().filter(|m| m.role == role).count();
    if role == Role::ControlPlane && left < 2 {
        return;
    }
    if let Some(name) = pick_machine(life, fleet, role) {
        fleet.machines.remove(&name);
    }
}

fn change_node_metadata(life: &mut Life, fleet: &mut Cluster) {
    let names: Vec<MachineName> = fleet.machines.keys().cloned().collect();
    for name in names {
        if life.random.chance(500) {
            let node = fleet::generate_metadata(&mut life.random);
            Arc::make_mut(fleet.machines.get_mut(&name).expect("just listed")).node = Arc::new(node);
        }
    }
}

fn mark_delete(life: &mut Life) {
    let fleet = Arc::clone(&life.fleet);
    let Some(name) = pick_machine(life, &fleet, Role::Worker) else { return };
    if life.away.insert(name.clone()) {
        // An event log that cannot be read is noticed in the next run.
        let _ = life.record_events(vec![What::MarkedDelete {
            machine: name.clone(),
            lost: false,
            replace: false,
        }]);
        life.sim.with_world(|w| w.check.leaving.insert(name));
    }
}

/// Powers a machine off and declares it lost. Half of the time, the machine is also removed from the configuration.
fn lose_machine(life: &mut Life, fleet: &mut Cluster) {
    let control_planes = fleet.machines.values().filter(|m| m.role == Role::ControlPlane).count();
    let role = if control_planes >= 3 && life.random.chance(300) { Role::ControlPlane } else { Role::Worker };
    let Some(name) = pick_machine(life, fleet, role) else { return };
    if !life.away.insert(name.clone()) {
        return;
    }
    life.sim.with_world(|w| {
        alter::power_off(w, &name);
        w.check.leaving.insert(name.clone());
        w.check.lost.insert(name.clone());
    });
    let _ =
        life.record_events(vec![What::MarkedDelete { machine: name.clone(), lost: true, replace: false }]);
    if life.random.chance(500) {
        fleet.machines.remove(&name);
    }
}

/// Brings back a member that was removed by a command. A lost member gets new, blank hardware.
fn undelete(life: &mut Life) {
    let away: Vec<MachineName> = life.away.iter().cloned().collect();
    let Some(name) = life.random.pick(&away).cloned() else { return };
    let Some(machine) = life.fleet.machines.get(&name).cloned() else { return };
    life.away.remove(&name);
    let _ = life.record_events(vec![What::Undeleted { machine: name.clone() }]);
    life.sim.with_world(|w| {
        w.check.leaving.remove(&name);
        if w.check.lost.remove(&name) {
            alter::replace_with_blank_machine(w, &machine);
        }
    });
}

/// Starts or stops skipping a machine.
fn toggle_skip(life: &mut Life, fleet: &mut Cluster) {
    let names: Vec<MachineName> = fleet.machines.keys().cloned().collect();
    let Some(name) = life.random.pick(&names) else { return };
    let machine = Arc::make_mut(fleet.machines.get_mut(name).expect("just picked"));
    machine.skip = !machine.skip;
}

/// Chooses another first server if the configured first server is no longer a control plane.
pub(super) fn fix_first_server(fleet: &mut Cluster) {
    let is_control_plane = |fleet: &Cluster| {
        fleet.machines.get(&fleet.ha.first_server).is_some_and(|m| m.role == Role::ControlPlane)
    };
    if !is_control_plane(fleet) {
        let first = fleet.control_planes().next().map(|m| m.name.clone());
        fleet.ha.first_server = first.expect("changes keep a control plane");
    }
}

/// Injects a random machine failure or user interference.
pub(super) fn inject_damage(life: &mut Life, phase: u32) {
    life.sim.with_world(heal_some);
    life.begin_part(|| format!("damage {phase}"));
    if life.random.chance(400) {
        return;
    }
    if !life.happens(|| format!("damage {phase}")) {
        return;
    }
    let names: Vec<MachineName> =
        life.sim.with_world(|w| w.hosts.keys().filter(|n| !w.check.lost.contains(*n)).cloned().collect());
    let Some(name) = life.random.pick(&names).cloned() else { return };
    let control_plane = life.fleet.machines.get(&name).is_none_or(|m| m.role == Role::ControlPlane);
    // A user only boots a member from an installer in lives that run with a disabled rule.
    let draw = life.random.between(0, if cfg!(feature = "mutation") { 9 } else { 8 });
    life.print_trace(|| format!("damage {draw} to {name}"));
    life.sim.with_world(|w| match draw {
        0 => alter::power_off(w, &name),
        1 => alter::cordon_node(w, &name),
        2 if !control_plane => alter::delete_node(w, &name),
        3 if !control_plane => alter::install_foreign_os(w, &name, "Debian GNU/Linux 13"),
        4 if !control_plane => alter::replace_machine(w, &name),
        5 => alter::add_foreign_node(w, &"stranger".parse().expect("a label"), &name),
        6 => w.reboot(&name),
        7 => w.disconnect(&name, 0, 120_000),
        8 if control_plane && has_spare_vote(w) => alter::lose_etcd_data(w, &name),
        9 if !control_plane => alter::boot_installer(w, &name),
        _ => {}
    });
}

/// Whether every etcd member works, and there are enough members for one of them to lose its data.
fn has_spare_vote(world: &World) -> bool {
    let (all, working) = world.voters();
    all >= 3 && working.len() == all
}

/// Repairs some of the damage at random: powers machines on, and uncordons nodes that the user had cordoned.
fn heal_some(world: &mut World) {
    let off: Vec<MachineName> = world
        .hosts
        .values()
        .filter(|m| !m.power && m.os != Running::Nothing && !world.check.lost.contains(&m.name))
        .map(|m| m.name.clone())
        .collect();
    for name in off {
        if world.random("heal").chance(700) {
            world.reboot(&name);
        }
    }
    for name in world.nodes.keys().cloned().collect::<Vec<_>>() {
        let foreign = world.nodes[&name].cordon() == nix8s_core::state::observed::Cordon::Foreign;
        if foreign && world.random("heal").chance(500) {
            alter::uncordon_node(world, &name);
        }
    }
}
