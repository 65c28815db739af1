//! A fire drill: loses machines in a copy of a world, reports the damage, and carries out the commands that bring the cluster back.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::state::event::What;
use nix8s_core::state::observed::CopyState;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_engine::converge::PATIENCE;
use nix8s_engine::converge::PreApproved;
use nix8s_engine::converge::Settings;
use nix8s_engine::converge::converge;
use nix8s_engine::ending::Ending;
use nix8s_engine::procedure;
use nix8s_engine::procedure::Request;
use nix8s_engine::procedure::Restart;
use nix8s_engine::progress::Observer;
use nix8s_engine::state::marker;
use nix8s_engine::state::memory::Memory;
use nix8s_engine::stop::Stop;

use crate::Options;
use crate::Simulation;
use crate::alter;
use crate::fault::Level;
use crate::make;
use crate::world::SECOND;
use crate::world::World;
use crate::world::node::NODE_GRACE_PERIOD;

/// A disaster, and the data with which the user can recover from it.
pub struct Disaster {
    /// The world before the disaster.
    pub world: World,
    /// The history before the disaster.
    pub store: Memory,
    /// The machines that are destroyed, with their disks.
    pub lost: BTreeSet<MachineName>,
    /// The name of the newest backup that survives.
    pub backup: Option<String>,
}

/// The result of a drill.
#[derive(Debug)]
pub struct Drill {
    /// The number of etcd members with a vote.
    pub voters: usize,
    /// How many of these members work after the disaster.
    pub surviving_voters: usize,
    /// Whether the API still answers at its endpoint.
    pub api_survives: bool,
    /// What the user does, in order.
    pub tasks: Vec<Task>,
    /// The simulated seconds that the commands have taken.
    pub took_s: i64,
    /// Why the cluster has not come back; `None` if every machine is as configured again.
    pub failure: Option<String>,
}

/// One task of the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Task {
    /// Puts a new machine in the place of a lost machine, and runs `nix8s node replace`.
    Replace(MachineName),
    /// Runs `nix8s recover` without these control planes.
    Recover(BTreeSet<MachineName>),
    /// Runs `nix8s apply`, which installs the new machines but cannot finish without the cluster's data.
    Install,
    /// Runs `nix8s restore` with this backup.
    Restore(String),
    /// Runs `nix8s apply`, with this `--max-affected` if the policy's limit is too low.
    Apply(Option<u32>),
}

/// The replicated volumes whose up-to-date copies are all on the lost machines, according to an observation.
pub fn find_lost_volumes(
    machines: &BTreeMap<MachineName, ObservedMachine>,
    lost: &BTreeSet<MachineName>,
) -> BTreeSet<String> {
    let survives = |(node, state): (&String, &CopyState)| {
        *state == CopyState::UpToDate && lost.iter().all(|name| name.as_str() != node)
    };
    let on_lost =
        lost.iter().filter_map(|name| machines.get(name)?.probe.as_ref()).flat_map(|probe| &probe.volumes);
    on_lost.filter(|volume| !volume.others.iter().any(survives)).map(|volume| volume.name.clone()).collect()
}

/// Carries out a drill in memory, without faults.
pub fn run_drill(disaster: Disaster, observer: &mut dyn Observer) -> Drill {
    let Disaster { mut world, store, lost, backup } = disaster;
    make::add_missing_hosts(&mut world);
    // A real backup is not opened. A backup of the simulated world is made instead, and gets the real backup's name.
    let member = world.common.etcd.as_ref().and_then(|etcd| etcd.voters().next().cloned());
    if let (Some(name), Some(member)) =
        (backup.as_ref().filter(|name| world.find_backup(name).is_none()), member)
        && let Some(substitute) = world.make_backup(&member)
    {
        substitute.name.clone_from(name);
    }
    lost.iter().for_each(|name| alter::power_off(&mut world, name));
    world.check.lost.extend(lost.iter().cloned());
    world.advance(world.now + 2 * NODE_GRACE_PERIOD);

    let (cluster, (voters, working)) = (Arc::clone(&world.fleet), world.voters());
    let has_endpoint =
        cluster.ha.vip.is_some() || cluster.ha.endpoint.is_some() || !lost.contains(&cluster.ha.first_server);
    let api_survives = world.is_api_up() && has_endpoint;
    let mut drill = Drill {
        voters,
        surviving_voters: working.len(),
        api_survives,
        tasks: Vec::new(),
        took_s: 0,
        failure: None,
    };
    let Some(tasks) = choose_tasks(&world, &lost, backup) else {
        return Drill {
            failure: Some("no control plane and no known backup has the cluster's data".to_owned()),
            ..drill
        };
    };
    crate::explore::build_paused_runtime().block_on(async {
        let (began, options) =
            (world.now, Options { seed: world.seed, faults: Level::None, pace: None, not_before: None });
        let mut user =
            User { sim: Simulation::new(world, options), cluster, store: Arc::new(store), observer };
        for task in tasks {
            let failure = user.carry_out_task(&task).await.err();
            drill.failure = user
                .sim
                .violations()
                .first()
                .map(|broken| format!("rule {} was broken: {}", broken.rule, broken.text))
                .or(failure);
            drill.tasks.push(task);
            if drill.failure.is_some() {
                break;
            }
        }
        drill.took_s = (user.sim.with_world(|world| world.now) - began) / SECOND;
    });
    drill
}

/// Chooses the tasks as docs/guides/restore.md tells users to; `None` if the data is gone.
fn choose_tasks(world: &World, lost: &BTreeSet<MachineName>, backup: Option<String>) -> Option<Vec<Task>> {
    let cluster = &world.fleet;
    let mut tasks: Vec<Task> = lost.iter().cloned().map(Task::Replace).collect();
    if world.hosts.values().all(|host| host.kube.datastore.is_none() || lost.contains(&host.name)) {
        tasks.extend([Task::Install, Task::Restore(backup?)]);
    } else if !world.has_quorum() {
        let control_planes = lost.iter().filter(|name| cluster.machines[*name].role == Role::ControlPlane);
        tasks.insert(0, Task::Recover(control_planes.cloned().collect()));
    }
    let affected =
        u32::try_from(lost.len()).ok().filter(|count| *count > Approval::default().affected_max(cluster));
    tasks.push(Task::Apply(affected));
    Some(tasks)
}

/// The user of a drill, who answers every question with yes.
struct User<'u> {
    sim: Simulation,
    cluster: Arc<Cluster>,
    store: Arc<Memory>,
    observer: &'u mut dyn Observer,
}

impl User<'_> {
    async fn carry_out_task(&mut self, task: &Task) -> Result<(), String> {
        match task {
            Task::Replace(name) => {
                let machine = &self.cluster.machines[name];
                self.sim.with_world(|world| {
                    alter::replace_with_blank_machine(world, machine);
                    if machine.provisioner.adopts_machines() {
                        alter::install_by_hand(world, name);
                    }
                });
                let replace = What::MarkedDelete { machine: name.clone(), lost: true, replace: true };
                marker::record_request(&*self.store, name.as_str(), "the drill", &[replace])
                    .map_err(|error| error.to_string())
            }
            Task::Recover(lost) => {
                self.run_procedure(&Request::Recover(Restart { lost: lost.clone(), on: None }), None).await
            }
            Task::Restore(backup) => {
                self.run_procedure(
                    &Request::Restore { restart: Restart::default(), other_cluster: false, renumber: false },
                    Some(backup),
                )
                .await
            }
            Task::Install => self.run_apply(&BTreeSet::new(), Approval::default()).await.map(drop),
            Task::Apply(max_affected) => match self
                .run_apply(&BTreeSet::new(), Approval { max_affected: *max_affected, ..Approval::default() })
                .await?
            {
                Ending::Converged => Ok(()),
                Ending::NeedsApproval { waits }
                | Ending::WaitsOutside { waits }
                | Ending::TimedOut { waits } => {
                    let needs_user = waits.iter().find(|wait| {
                        matches!(wait.cause.resolved_by(), ResolvedBy::Outside | ResolvedBy::Approval)
                    });
                    Err(needs_user
                        .or(waits.first())
                        .map_or("apply has timed out", |wait| &wait.text)
                        .to_owned())
                }
                other => Err(format!("apply has ended as {}", other.as_str())),
            },
        }
    }

    fn open_world(
        &self,
        cluster: Arc<Cluster>,
        approval: Approval,
    ) -> Result<nix8s_engine::world::World, String> {
        self.sim.start_run(&approval);
        let ports = self.sim.ports(Arc::clone(&self.store) as _);
        nix8s_engine::world::World::new(cluster, ports, "simulated".to_owned(), approval)
            .map_err(|error| error.to_string())
    }

    async fn run_apply(
        &mut self,
        skipped: &BTreeSet<MachineName>,
        approval: Approval,
    ) -> Result<Ending, String> {
        let world = self.open_world(procedure::skip_lost_machines(&self.cluster, skipped), approval)?;
        let settings =
            Settings { command: "apply".to_owned(), covered: Some(Risk::Erases), patience: PATIENCE };
        let report =
            converge(&world, &settings, &mut PreApproved(Risk::Erases), &mut Stop::never(), self.observer)
                .await;
        report.map(|report| report.ending).map_err(|error| error.to_string())
    }

    async fn run_procedure(&mut self, request: &Request, backup: Option<&str>) -> Result<(), String> {
        let mut world = self.open_world(Arc::clone(&self.cluster), Approval::default())?;
        world.supplies = self.sim.open_supplies(backup);
        let approved =
            procedure::prepare_procedure(&world, request).await.map_err(|error| error.to_string())?;
        let done =
            procedure::carry_out_procedure(&world, request, &approved, &mut Stop::never(), self.observer)
                .await;
        done.map_err(|error| error.to_string())?;
        // This run may end blocked by lost workers, which the last task replaces.
        self.run_apply(&approved.survey.lost, procedure::approve_rejoining()).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use nix8s_core::model::Distribution;
    use nix8s_core::state::observed::SshReachability;
    use nix8s_core::state::observed::Volume;
    use nix8s_core::tool::on_node;

    use super::*;
    use crate::fleet;
    use crate::fleet::Shape;

    #[tokio::test(start_paused = true)]
    async fn a_volume_is_lost_unless_a_survivor_has_an_up_to_date_copy() {
        let shape =
            Shape { control_planes: 1, workers: 3, others: 0, distribution: Distribution::K3s, minor: 34 };
        let cluster = Arc::new(fleet::build_cluster(&shape));
        let options = Options { seed: 1, faults: Level::None, pace: None, not_before: None };
        let ports = Simulation::new(make::create_world(&cluster, 1, crate::BEGINNING), options)
            .ports(Arc::new(Memory::new()));
        let lost: [MachineName; 2] = ["sim-w1", "sim-w2"].map(|name| name.parse().unwrap());
        let answer = ports.exec.run(&on_node::probe(&cluster.machines[&lost[0]])).await.unwrap();
        let mut probe = on_node::parse_probe(&answer.stdout).unwrap();
        probe.volumes = [
            ("both-lost", "sim-w2", CopyState::UpToDate),
            ("safe", "sim-w3", CopyState::UpToDate),
            ("syncing", "sim-w3", CopyState::Syncing),
        ]
        .map(|(name, other, state)| Volume {
            name: name.to_owned(),
            others: [(other.to_owned(), state)].into(),
        })
        .into();
        let seen =
            [(lost[0].clone(), ObservedMachine { reach: SshReachability::Answered, probe: Some(probe) })]
                .into();
        assert_eq!(Vec::from_iter(find_lost_volumes(&seen, &lost.into())), ["both-lost", "syncing"]);
    }
}
