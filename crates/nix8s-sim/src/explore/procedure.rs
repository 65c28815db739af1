//! The procedures in a life. The simulated user starts them under faults, kills nix8s, changes computers, and makes requests that
//! nix8s has to refuse.

use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Distribution;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::procedure::find_unfinished;
use nix8s_engine::ending::Ending;
use nix8s_engine::procedure::ProcedureError;
use nix8s_engine::procedure::Request;
use nix8s_engine::procedure::Restart;
use nix8s_engine::procedure::carry_out_procedure;
use nix8s_engine::procedure::prepare_procedure;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::stop::Stop;

use super::Problem;
use super::life::Life;
use super::life::Run;
use crate::check::converged::find_false_waits;
use crate::fault::HORIZON;
use crate::fault::Level;
use crate::fleet;
use crate::fleet::Shape;
use crate::random::Random;
use crate::shared::Death;
use crate::world::Ms;
use crate::world::SECOND;
use crate::world::World;

/// The number of attempts that suffer faults and kills. The remaining attempts have to finish the procedure.
const ATTEMPTS_WITH_FAULTS: u32 = 4;
const ATTEMPTS_MAX: u32 = 7;

/// A pause that is longer than any fault of the world lasts.
const FAULT_COOLDOWN: Ms = 700 * SECOND;

pub(super) fn generate_small_fleet(random: &mut Random) -> Cluster {
    fleet::build_cluster(&Shape {
        control_planes: *random.pick(&[1, 1, 2, 3, 3, 3, 3, 5]).expect("not empty"),
        workers: random.between(0, 2) as u32,
        others: 0,
        distribution: *random
            .pick(&[
                Distribution::K3s,
                Distribution::K3s,
                Distribution::Kubeadm,
                Distribution::Kubeadm,
                Distribution::K0s,
            ])
            .expect("not empty"),
        minor: 34,
    })
}

/// Takes a healthy cluster through one or two procedures.
pub(super) async fn live_through_procedures(life: &mut Life) -> Result<(), Problem> {
    let is_complete = life.away.is_empty() && life.fleet.machines.values().all(|machine| !machine.skip);
    if !is_complete || !life.sim.with_world(|world| is_healthy(world)) {
        return Ok(());
    }
    life.approval.nodes = None;
    let first = life.fleet.ha.first_server.clone();
    let backup = life.sim.with_world(|world| world.make_backup(&first).map(|backup| backup.name.clone()));
    life.begin_part(|| "procedures".to_owned());
    for number in 0..life.random.between(1, 2) {
        life.begin_part(|| format!("procedure {number}"));
        if !life.happens(|| format!("procedure {number}")) {
            continue;
        }
        // A second procedure is more often a restore, whose backup then has former CAs or tokens.
        match life.random.between(0, 3 + number) {
            0 => rotate_authorities(life).await?,
            1 => deliver_secrets(life).await?,
            2 if life.fleet.control_planes().count() > 1 => recover_quorum(life).await?,
            _ => restore_cluster(life, backup.as_deref()).await?,
        }
        converge_again(life).await?;
    }
    Ok(())
}

fn is_healthy(world: &World) -> bool {
    let is_well = |name| {
        world
            .hosts
            .get(name)
            .is_some_and(|host| host.key_known && host.is_reachable(world.now) && host.failed.is_empty())
    };
    world.common.poison.is_empty()
        && world.fleet.machines.keys().all(is_well)
        && find_false_waits(world, &[], &BTreeSet::new()).is_empty()
}

async fn converge_again(life: &mut Life) -> Result<(), Problem> {
    life.end_faults();
    life.sim.shared().sleep_ms(FAULT_COOLDOWN).await;
    if !matches!(life.run_apply(Death::Never).await?, Run::Ended(Ending::Converged)) {
        life.run_until_converged(0).await?;
    }
    let wrong = life.sim.with_world(|world| {
        [find_false_waits(world, &[], &BTreeSet::new()), world.list_stale_credentials()].concat()
    });
    if wrong.is_empty() { Ok(()) } else { Err(Problem::NotConverged(wrong)) }
}

fn list_machines(life: &Life, role: Role) -> Vec<MachineName> {
    life.fleet
        .machines
        .values()
        .filter(|machine| machine.role == role)
        .map(|machine| machine.name.clone())
        .collect()
}

/// Sometimes tries these requests once while a worker is switched off.
async fn try_without_a_worker(life: &mut Life, requests: &[Request]) -> Result<(), Problem> {
    let workers = list_machines(life, Role::Worker);
    let Some(worker) = life.random.pick(&workers).filter(|_| life.random.chance(250)) else { return Ok(()) };
    life.sim.with_world(|world| world.power_off(worker));
    for request in requests {
        attempt_once(life, request, None, Death::Never).await?;
    }
    life.sim.with_world(|world| world.reboot(worker));
    Ok(())
}

async fn rotate_authorities(life: &mut Life) -> Result<(), Problem> {
    let requests = [Goal::New, Goal::NewAlone].map(Request::RotateAuthorities);
    try_without_a_worker(life, &requests).await?;
    for request in &requests[..life.random.between(1, 2) as usize] {
        repeat_until_finished(life, request, None).await?;
    }
    let is_rotated = life
        .sim
        .with_world(|world| world.common.etcd.as_ref().is_some_and(|etcd| !etcd.authority.is_original()));
    if is_rotated {
        Ok(())
    } else {
        Err(Problem::NotConverged(vec!["the cluster has its original CAs".to_owned()]))
    }
}

async fn deliver_secrets(life: &mut Life) -> Result<(), Problem> {
    for secret in nix8s_core::secret::list_wanted(&life.fleet).iter().filter(|_| life.random.chance(600)) {
        life.sim
            .with_world(|world| world.rotate_secret(secret))
            .map_err(|why| Problem::NotConverged(vec![format!("{secret} {why}")]))?;
    }
    try_without_a_worker(life, &[Request::DeliverSecrets]).await?;
    repeat_until_finished(life, &Request::DeliverSecrets, None).await
}

fn switch_off_control_planes(life: &mut Life, count: usize) -> BTreeSet<MachineName> {
    let all = list_machines(life, Role::ControlPlane);
    let lost: BTreeSet<MachineName> =
        all.iter().cycle().skip(life.random.between(0, 4) as usize).take(count).cloned().collect();
    life.sim.with_world(|world| lost.iter().for_each(|name| world.power_off(name)));
    lost
}

async fn recover_quorum(life: &mut Life) -> Result<(), Problem> {
    let lost = switch_off_control_planes(life, life.fleet.control_planes().count().div_ceil(2));
    repeat_until_finished(life, &Request::Recover(Restart { lost: lost.clone(), on: None }), None).await?;
    life.sim.with_world(|world| lost.iter().for_each(|name| world.reboot(name)));
    Ok(())
}

async fn restore_cluster(life: &mut Life, backup: Option<&str>) -> Result<(), Problem> {
    let control_planes = list_machines(life, Role::ControlPlane);
    let request = |lost| Request::Restore {
        restart: Restart { lost, on: None },
        other_cluster: false,
        renumber: false,
    };
    let mut lost = BTreeSet::new();
    match life.random.between(0, 5) {
        0 if control_planes.len() > 1 => {
            // The other control planes work, and only the user's computer cannot reach them.
            life.sim.with_world(|world| {
                control_planes[1..].iter().for_each(|name| world.disconnect(name, FAULT_COOLDOWN, 0));
            });
            attempt_once(life, &request(BTreeSet::new()), backup, Death::Never).await?;
            life.sim.shared().sleep_ms(FAULT_COOLDOWN).await;
        }
        1 => {
            let set_damaged = |world: &mut World, is_damaged| {
                world.common_mut().backups.iter_mut().for_each(|backup| backup.is_damaged = is_damaged);
            };
            life.sim.with_world(|world| set_damaged(world, true));
            attempt_once(life, &request(BTreeSet::new()), backup, Death::Never).await?;
            life.sim.with_world(|world| set_damaged(world, false));
        }
        2 => lost = switch_off_control_planes(life, control_planes.len() / 2),
        3 => {
            life.sim.with_world(|world| control_planes.iter().for_each(|name| world.delete_kubernetes(name)));
        }
        _ => {}
    }
    repeat_until_finished(life, &request(lost.clone()), backup).await?;
    life.sim.with_world(|world| lost.iter().for_each(|name| world.reboot(name)));
    Ok(())
}

/// The number of the latest procedure that any control plane knows, and whether that procedure is unfinished.
fn read_records(world: &World) -> (Option<i64>, bool) {
    let records = || world.hosts.values().filter_map(|host| host.installed.as_ref()?.procedure.as_deref());
    (records().map(|record| record.sequence).max(), find_unfinished(&world.fleet.name, records()).is_some())
}

async fn repeat_until_finished(
    life: &mut Life,
    request: &Request,
    backup: Option<&str>,
) -> Result<(), Problem> {
    let (level, (earlier, _)) = (life.level, life.sim.with_world(|world| read_records(world)));
    life.sim.with_world(|world| world.begin_faults(level, HORIZON));
    for attempt in 1..=ATTEMPTS_MAX {
        if attempt > ATTEMPTS_WITH_FAULTS {
            life.end_faults();
            life.sim.shared().sleep_ms(FAULT_COOLDOWN).await;
        }
        let is_killed = attempt <= ATTEMPTS_WITH_FAULTS && level != Level::None && life.random.chance(600);
        let death = if is_killed {
            Death::Silent(life.random.between(1, 60 * life.fleet.machines.len() as u64))
        } else {
            Death::Never
        };
        let has_succeeded = attempt_once(life, request, backup, death).await?;
        let (latest, is_unfinished) = life.sim.with_world(|world| read_records(world));
        // After a kill during the last step, no command asks the user to restore or recover again.
        if has_succeeded || (request.restart().is_some() && latest > earlier && !is_unfinished) {
            life.report.procedures += 1;
            return Ok(());
        }
        if is_unfinished && life.random.chance(100) {
            life.print_trace(|| "a person: runs apply instead".to_owned());
            life.run_apply(Death::Silent(200)).await?;
        }
        // Scripts that run once would run again without the event log.
        if is_unfinished && life.random.chance(200) && life.fleet.bootstrap.scripts.is_empty() {
            life.print_trace(|| "a person: continues on another computer".to_owned());
            life.store = Arc::new(Memory::new());
        }
        life.sim.shared().sleep_ms(life.random.between(0, 180) as Ms * SECOND).await;
    }
    Err(Problem::NotConverged(vec![format!("{request:?} did not finish in {ATTEMPTS_MAX} attempts")]))
}

/// Runs the command once, and returns whether it has succeeded on every machine.
async fn attempt_once(
    life: &mut Life,
    request: &Request,
    backup: Option<&str>,
    death: Death,
) -> Result<bool, Problem> {
    life.print_trace(|| format!("a person: {request:?}"));
    let (shared, mut observer) = (Arc::clone(life.sim.shared()), life.make_observer());
    shared.revive(death);
    life.sim.start_run(&life.approval);
    let command = async {
        let ports = life.sim.ports(Arc::clone(&life.store) as _);
        let mut world = nix8s_engine::world::World::new(
            Arc::clone(&life.fleet),
            ports,
            "simulated".to_owned(),
            life.approval.clone(),
        )?;
        world.supplies = life.sim.open_supplies(backup);
        let approved = prepare_procedure(&world, request).await?;
        carry_out_procedure(&world, request, &approved, &mut Stop::never(), &mut observer).await
    };
    let result = tokio::select! {
        biased;
        () = shared.wait_for_death() => Err(ProcedureError::Interrupted),
        result = command => result,
    };
    life.report.runs += 1;
    life.report.kills += u32::from(shared.is_dead());
    shared.revive(Death::Never);
    life.print_trace(|| format!("ended: {:?}", result.as_ref().map(|done| &done.postponed)));
    match (life.sim.violations().into_iter().next(), result) {
        (Some(violation), _) => Err(Problem::Rule(violation)),
        (None, Err(bug @ ProcedureError::Bug(_))) => Err(Problem::OwnCheck(bug.to_string())),
        (None, result) => Ok(result.is_ok_and(|done| done.postponed.is_empty())),
    }
}
