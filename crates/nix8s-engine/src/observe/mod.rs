//! Observes everything once: every machine, the API server, systems, secrets, and what changed since the last time.

pub(crate) mod build_platforms;
mod changes;
pub(crate) mod machine;
mod objects;
pub(crate) mod platform;
mod requests;
pub mod survey;
pub mod system_changes;
mod systems;
#[cfg(test)]
mod tests;
pub(crate) mod workloads;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::future::join3;
use futures_util::stream;
use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_core::model::Version;
use nix8s_core::model::approval::Task;
use nix8s_core::model::created::Created;
use nix8s_core::model::created::VmState;
use nix8s_core::model::evaluation::warnings::group_warnings;
use nix8s_core::secret::Secret;
use nix8s_core::secret::backup::BackupTimes;
use nix8s_core::secret::backup::LastBackup;
use nix8s_core::state::event::What;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::Known;
use nix8s_core::state::observed::KubeconfigSeen;
use nix8s_core::state::observed::Observed;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::lima;
use nix8s_core::tool::secrets;
use tokio::sync::watch;

use crate::port::KubeError;
use crate::progress::Activity;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::sharing::Sharing;
use crate::state::created;
use crate::state::journal::Journal;
use crate::state::last_observation::LastObservation;
use crate::state::layout;
use crate::user_secrets;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;
pub use machine::inspect_machine;
use systems::EvaluationFailure;
use systems::ObserveOptions;
use systems::Systems;
use systems::classify_machines;
use systems::find_wanted_systems;
use systems::warn_about_other_release;

/// How long machines may be silent before nix8s reports them: first those that were silent before or are not installed, and then all.
/// A healthy control plane needs three seconds if another etcd member is restarting, and a busy machine needs longer.
const SILENCE_REPORT_DELAYS: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(7)];

/// Observes everything, imports the decisions of other computers, and records what changed. Returns the facts with the
/// updated history.
///
/// # Errors
/// When the changes could not be recorded. A fact that could not be determined is not an error: it is unknown.
pub async fn observe(
    world: &mut World,
    journal: &mut Journal,
    sharing: &mut Sharing,
    hear: &mut dyn Observer,
) -> io::Result<Observed> {
    let (direction, cluster, shared) =
        (sharing.direction(), world.cluster.name.clone(), Mutex::new(&mut *hear));
    let report = |activity| {
        let progress = Progress::Observing { cluster: cluster.clone(), activity };
        shared.lock().unwrap_or_else(PoisonError::into_inner).on_progress(&progress);
    };
    let watching = ObserveOptions { direction, report: &report };
    let (mut seen, mut warnings) = inspect_and_report(world, journal.history(), watching).await;
    if sharing.exchange_after_probes(world, journal, &seen.machines).await? {
        // The history decides which machines and objects are observed.
        (seen, warnings) = inspect_and_report(world, journal.history(), watching).await;
    }
    world.update_membership(seen.api.as_option());
    for text in warnings {
        hear.on_progress(&Progress::Warning { text });
    }
    let changes: Vec<What> = changes::detect_changes(world, &seen);

    if !changes.is_empty() {
        journal.record(changes)?;
        seen.history = journal.history().clone();
    }
    requests::report_void_requests(world, journal, &mut seen, hear)?;
    seen.apply_hold();
    workloads::add_workloads(world, &mut seen).await;
    if let Some(hold) = journal.history().hold.as_ref().filter(|_| seen.history.hold.is_none())
        && let Some(wanted) = seen.wanted.as_option()
        && hold
            .machines
            .iter()
            .any(|(name, held)| wanted.get(name).is_some_and(|it| it.path != held.system.path))
    {
        let text = format!(
            "the configuration has changed, so this plan ends the hold at run {}: all machines get the configured systems, including \
             the changes that were rolled back",
            hold.run
        );
        hear.on_progress(&Progress::Warning { text });
    }
    Ok(seen)
}

/// Observes everything and records nothing, for commands that only read; also returns warnings for the user.
pub async fn inspect_cluster(world: &World, history: &History) -> (Observed, Vec<String>) {
    let (mut seen, warnings) = inspect_and_report(world, history, ObserveOptions::QUIETLY).await;
    seen.apply_hold();
    (seen, warnings)
}

async fn inspect_and_report(
    world: &World,
    history: &History,
    watching: ObserveOptions<'_>,
) -> (Observed, Vec<String>) {
    let at = world.ports.clock.now();
    let cluster = &world.cluster;
    if are_all_machines_skipped(cluster, history) {
        return (build_empty_observation(world, history, at), Vec::new());
    }
    if world.approval.destroy {
        // The cluster is being taken down, so neither systems nor secrets are needed.
        let (machines, api) = join(inspect_machines(world, history), inspect_api(world)).await;
        return (Observed { machines, api, ..build_empty_observation(world, history, at) }, Vec::new());
    }
    if world.approval.task.is_some() || world.skips_systems {
        return (inspect_without_systems(world, history, watching).await, Vec::new());
    }
    let (announce, states) = watch::channel(None);
    let probes = async {
        let machines = probe_machines(world, history, watching).await;
        announce.send_replace(Some(classify_machines(world, history, &machines)));
        machines
    };
    let ((machines, (mut api, systems, objects)), (secrets, kubeconfig), build_platforms) = join3(
        join(probes, async {
            let api = inspect_api(world).await;
            let systems = find_wanted_systems(world, &api, states, watching);
            let (systems, objects) = join(systems, objects::inspect_object_sets(world, history, &api)).await;
            (api, systems, objects)
        }),
        join(
            run_and_parse(world, secrets::list_secrets(&cluster.name), secrets::parse_existing_secrets),
            run_and_parse(world, secrets::check_kubeconfig(&cluster.name), secrets::parse_kubeconfig_check),
        ),
        build_platforms::inspect_build_platforms(world),
    )
    .await;
    let mut warnings = Vec::new();
    let created = Created { lima: list_lima_vms(world, &mut warnings).await, ..read_created(world) };
    let kubeconfig = match api {
        Known::Known(_) => warn_if_unknown(kubeconfig, &mut warnings),
        // Without an API server, a kubeconfig cannot be checked.
        Known::Unknown => kubeconfig.map_or(Known::Unknown, Known::Known),
    };
    if let (Known::Known(api), Known::Known(objects)) = (&mut api, warn_if_unknown(objects, &mut warnings)) {
        api.objects = objects;
    }
    let outside = RemoteFacts { at, machines, api, kubeconfig };
    let seen = combine_observations(outside, systems, secrets, history, &mut warnings);
    warnings.extend(list_system_warnings(&world.cluster, &seen));
    let secret_files = user_secrets::digest_files(world).await;
    (
        Observed {
            backup: BackupTimes::from_record(read_last_backup(world).as_ref(), at),
            created,
            secret_files,
            build_platforms,
            ..seen
        },
        warnings,
    )
}

/// Observes without Nix and Helm, so that a task also works without the internet, and with a configuration that does not evaluate.
async fn inspect_without_systems(world: &World, history: &History, watching: ObserveOptions<'_>) -> Observed {
    let at = world.ports.clock.now();
    let kubeconfig =
        run_and_parse(world, secrets::check_kubeconfig(&world.cluster.name), secrets::parse_kubeconfig_check);
    let (machines, mut api, kubeconfig) =
        join3(probe_machines(world, history, watching), inspect_api(world), kubeconfig).await;
    if let Known::Known(api) = &mut api {
        mark_control_planes(api, &machines);
    }
    let (kubeconfig, backup) = (
        kubeconfig.map_or(Known::Unknown, Known::Known),
        BackupTimes::from_record(read_last_backup(world).as_ref(), at),
    );
    // A machine does not join without its secret files.
    let secret_files = match world.approval.task == Some(Task::Rejoin) {
        true => user_secrets::digest_files(world).await,
        false => Default::default(),
    };
    Observed {
        machines,
        api,
        kubeconfig,
        backup,
        secret_files,
        created: read_created(world),
        ..build_empty_observation(world, history, at)
    }
}

/// Lists the states of Lima's VMs, if the cluster has Lima machines.
async fn list_lima_vms(world: &World, warnings: &mut Vec<String>) -> Option<BTreeMap<MachineName, VmState>> {
    if !world.cluster.machines.values().any(|machine| machine.provisioner == Provisioner::Lima) {
        return None;
    }
    let listed = run_and_parse(world, lima::list_vms(), lima::parse_vms).await;
    listed.map_err(|error| warnings.push(error)).ok()
}

/// Reads the record of created machines. Without the record, Terraform and Lima are queried again.
fn read_created(world: &World) -> Created {
    created::read(&*world.ports.store).unwrap_or_default()
}

/// Combines the saved observation of the machines and the API server with fresh facts from this computer. Nothing else is
/// contacted, and nothing is recorded.
pub async fn recall_last_observation(
    world: &World,
    history: &History,
    observation: LastObservation,
) -> (Observed, Vec<String>) {
    let LastObservation { at, mut machines, api, kubeconfig, .. } = observation;
    if are_all_machines_skipped(&world.cluster, history) {
        return (build_empty_observation(world, history, at), Vec::new());
    }
    let known = list_observed_machines(&world.cluster, history);
    machines.retain(|name, _| known.contains(name));
    let secrets =
        run_and_parse(world, secrets::list_secrets(&world.cluster.name), secrets::parse_existing_secrets);
    // No machine is contacted, so no machine is asked for the record of its evaluation.
    let mut states = classify_machines(world, history, &machines);
    Arc::make_mut(&mut states).retain(|_, state| state.running().is_none());
    let systems = find_wanted_systems(world, &api, watch::channel(Some(states)).1, ObserveOptions::QUIETLY);
    let (systems, secrets, build_platforms) =
        join3(systems, secrets, build_platforms::inspect_build_platforms(world)).await;
    let mut warnings = Vec::new();
    let outside = RemoteFacts { at, machines, api, kubeconfig };
    let seen = combine_observations(outside, systems, secrets, history, &mut warnings);
    warnings.extend(list_system_warnings(&world.cluster, &seen));
    let secret_files = user_secrets::digest_files(world).await;
    let backup = BackupTimes::from_record(read_last_backup(world).as_ref(), world.ports.clock.now());
    let mut seen = Observed { backup, created: read_created(world), secret_files, build_platforms, ..seen };

    seen.apply_hold();
    (seen, warnings)
}

/// The record of the newest backup. An unreadable record counts as no backup: making another one does no harm.
pub fn read_last_backup(world: &World) -> Option<LastBackup> {
    serde_json::from_slice(&world.ports.store.read(layout::BACKUP).ok()??).ok()
}

/// Facts from outside this computer.
struct RemoteFacts {
    at: Timestamp,
    machines: BTreeMap<MachineName, ObservedMachine>,
    api: Known<ObservedApi>,
    kubeconfig: Known<KubeconfigSeen>,
}

fn combine_observations(
    outside: RemoteFacts,
    (wanted_version, wanted): (Version, Result<Systems, EvaluationFailure>),
    secrets: Result<BTreeSet<Secret>, String>,
    history: &History,
    warnings: &mut Vec<String>,
) -> Observed {
    let RemoteFacts { at, machines, mut api, kubeconfig } = outside;
    if let Known::Known(api) = &mut api {
        mark_control_planes(api, &machines);
    }
    let (wanted, no_systems) = match wanted {
        Err(EvaluationFailure { error, lasts: true }) => (Known::Unknown, Some(error)),
        wanted => (warn_if_unknown(wanted.map_err(|why| why.to_string()), warnings), None),
    };
    warnings
        .extend(wanted.as_option().and_then(|systems| warn_about_other_release(&wanted_version, systems)));
    let secrets = warn_if_unknown(secrets, warnings);
    let history = history.clone();
    let (backup, created) = (BackupTimes::default(), Created::default());
    Observed {
        at,
        machines,
        api,
        wanted,
        wanted_version,
        no_systems,
        secret_files: BTreeMap::new(),
        build_platforms: Known::Unknown,
        secrets,
        kubeconfig,
        created,
        backup,
        history,
    }
}

fn list_system_warnings(cluster: &Cluster, seen: &Observed) -> Vec<String> {
    let systems = seen.wanted.as_option().into_iter().flatten();
    group_warnings(cluster, systems.map(|(name, system)| (name, &system.warnings)))
        .iter()
        .map(ToString::to_string)
        .collect()
}

/// Marks the Nodes of machines with a datastore as control planes. A kubelet registers its Node some seconds before k3s or kubeadm
/// adds the control-plane label.
fn mark_control_planes(api: &mut ObservedApi, machines: &BTreeMap<MachineName, ObservedMachine>) {
    for (name, node) in &mut api.nodes {
        let probe = machines.get(name).and_then(|machine| machine.probe.as_ref());
        node.control_plane |= probe.is_some_and(|probe| probe.datastore);
    }
}

fn are_all_machines_skipped(cluster: &Cluster, history: &History) -> bool {
    !cluster.machines.is_empty() && list_observed_machines(cluster, history).is_empty()
}

/// Builds an observation in which everything is unknown, as for a cluster whose machines are all skipped.
fn build_empty_observation(world: &World, history: &History, at: Timestamp) -> Observed {
    Observed {
        at,
        machines: BTreeMap::new(),
        api: Known::Unknown,
        wanted: Known::Unknown,
        wanted_version: world.cluster.version.clone(),
        no_systems: None,
        secret_files: BTreeMap::new(),
        build_platforms: Known::Unknown,
        secrets: Known::Unknown,
        kubeconfig: Known::Unknown,
        created: Created::default(),
        backup: BackupTimes::default(),
        history: history.clone(),
    }
}

/// Every machine that is observed: configured and not `skip`ped, or once provisioned or joined and not forgotten.
pub fn list_observed_machines<'a>(cluster: &'a Cluster, history: &'a History) -> BTreeSet<&'a MachineName> {
    let machines = &cluster.machines;
    let known = history.machines.iter().filter(|(name, history)| {
        !machines.contains_key(*name)
            && (history.provisioned.is_some() || history.joined.is_some() || history.is_leaving())
    });
    let leaves = |name| history.machines.get(name).is_some_and(|history| history.is_leaving());
    let configured = machines.values().filter(|m| !m.skip || leaves(&m.name)).map(|m| &m.name);
    configured.chain(known.map(|(name, _)| name)).collect()
}

/// Probes only the machines, without reporting progress.
pub async fn inspect_machines(world: &World, history: &History) -> BTreeMap<MachineName, ObservedMachine> {
    probe_machines(world, history, ObserveOptions::QUIETLY).await
}

/// Probes all machines. A machine that is switched off takes ten seconds to time out, so silent machines are reported early.
async fn probe_machines(
    world: &World,
    history: &History,
    watching: ObserveOptions<'_>,
) -> BTreeMap<MachineName, ObservedMachine> {
    let names = list_observed_machines(&world.cluster, history);
    let at_once = world.cluster.concurrency().observe.max(1);
    let mut probes = stream::iter(names.iter().copied())
        .map(|name| async move { (name.clone(), machine::inspect_machine(world, name).await) })
        .buffer_unordered(at_once);
    let (mut seen, mut patience, mut reports) =
        (BTreeMap::new(), pin!(world.sleep(SILENCE_REPORT_DELAYS[0])), 0);
    let was_answering = |name: &MachineName| {
        history.machines.get(name).is_some_and(|it| it.provisioned.is_some() && it.silent_since.is_none())
    };
    loop {
        tokio::select! {
            biased;
            // The stream keeps its running probes when this future is dropped.
            next = probes.next() => match next {
                Some((name, machine)) => drop(seen.insert(name, machine)),
                None => return seen,
            },
            () = &mut patience, if reports < SILENCE_REPORT_DELAYS.len() => {
                reports += 1;
                patience.set(world.sleep(SILENCE_REPORT_DELAYS[1]));
                let is_due = |name: &MachineName| !seen.contains_key(name) && (reports > 1 || !was_answering(name));
                // Only the first batch is reported: the probes of later machines have only just started.
                let silent: Vec<_> = names.iter().take(at_once).filter(|name| is_due(name)).map(|name| (*name).clone()).collect();
                if !silent.is_empty() {
                    (watching.report)(Activity::Probing { silent });
                }
            }
        }
    }
}

async fn inspect_api(world: &World) -> Known<ObservedApi> {
    let observation = async {
        let mut probed = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.inspect()).await;
        if probed.is_err() && world.is_api_forwarded() {
            // The first request has opened the port forwarding.
            probed = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.inspect()).await;
        }
        let mut api = probed?;
        platform::inspect_platform(world, &mut api).await?;
        api.bundled = crate::objects::bundled::inspect_deployments(world).await?;
        Ok::<_, KubeError>(api)
    };
    observation.await.map_or(Known::Unknown, Known::Known)
}

/// Runs a command and parses its answer; the error is a warning for the user.
async fn run_and_parse<T, E: std::fmt::Display>(
    world: &World,
    command: nix8s_core::tool::Command,
    read: fn(&str) -> Result<T, E>,
) -> Result<T, String> {
    // Warnings name the command without its options, for example without those of `nix8s -o json secrets`.
    let words =
        command.argv.iter().map(String::as_str).filter(|word| !word.starts_with('-') && *word != "json");
    let name = words.take(2).collect::<Vec<_>>().join(" ");
    match world.exec(&command).await {
        Ok(output) if output.status == 0 => read(&output.stdout).map_err(|e| e.to_string()),
        Ok(output) => {
            // nix8s repeats its warnings about the configuration before its error.
            let error =
                output.stderr.find("error[").map_or(output.stderr.as_str(), |at| &output.stderr[at..]);
            Err(format!("{name} failed with exit code {}: {}", output.status, last_lines(error)))
        }
        Err(error) => Err(format!("{name}: {error}")),
    }
}

fn warn_if_unknown<T>(result: Result<T, String>, warnings: &mut Vec<String>) -> Known<T> {
    match result {
        Ok(fact) => Known::Known(fact),
        Err(text) => {
            warnings.push(text);
            Known::Unknown
        }
    }
}
