//! Asks the machines and the API server for their vital signs, and records the resulting health.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::future::maybe_done;
use futures_util::future::select;
use futures_util::stream::FuturesUnordered;
use jiff::SignedDuration;
use nix8s_core::health::Answer;
use nix8s_core::health::ApiFailure;
use nix8s_core::health::Checkup;
use nix8s_core::health::Health;
use nix8s_core::health::assess_health;
use nix8s_core::health::list_members;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::state::vitals::ApiVitals;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::on_node::vitals;
use nix8s_core::tool::ssh::CONNECTIONS_AT_ONCE;
use serde::de::DeserializeOwned;

use crate::kubeconfig;
use crate::observe::machine::classify_connection_error;
use crate::observe::read_last_backup;
use crate::port::ExecError;
use crate::port::KubeError;
use crate::redaction::redact_json;
use crate::redaction::scrub;
use crate::state::layout;
use crate::state::snapshot;
use crate::world::World;

/// How long a check waits for silent machines, except in `status`. This is longer than ssh needs to give up.
pub const THOROUGH_PATIENCE: Duration = Duration::from_secs(15);

/// How long the server in the kubeconfig may take before the other API servers are asked too.
const HEAD_START: Duration = Duration::from_millis(500);

/// The additional time for the list of Nodes, for each machine.
const TIME_PER_NODE: Duration = Duration::from_millis(5);

/// Checks the health of a cluster. Silent machines are given up when no machine has answered for `patience`, so that neither a dead
/// machine delays the result for longer, nor a busy computer makes machines look dead. With `only`, the other workers are left out.
pub async fn check_health(
    world: &World,
    history: &History,
    patience: Duration,
    only: Option<&MachineName>,
) -> Health {
    world.ports.exec.prepare_logins().await;
    let (at, cluster) = (world.ports.clock.now(), &*world.cluster);
    let has_role = |name: &MachineName, role| world.machine(name).is_some_and(|machine| machine.role == role);
    let is_wanted =
        |name: &&MachineName| only.is_none_or(|only| only == *name || has_role(name, Role::ControlPlane));
    let known = list_members(cluster, history, None).into_iter().filter(is_wanted);
    let (mut machines, (api, silent_server)) =
        join(ask_machines(world, known, patience), ask_api(world, patience)).await;
    let members = list_members(cluster, history, api.as_ref().ok());
    let new: Vec<_> =
        members.into_iter().filter(|name| is_wanted(name) && !machines.contains_key(*name)).collect();
    machines.extend(ask_machines(world, new.into_iter(), patience).await);
    let newest_backup = read_last_backup(world).and_then(|last| last.complete_at());
    let backup_attempt = read_record(world, layout::BACKUP_ATTEMPT);
    let health = assess_health(
        cluster,
        history,
        &Checkup { at, machines, api, silent_server, newest_backup, backup_attempt },
    );
    // The record quotes machines, and reaches a page without a login and the receivers of webhooks.
    let text = redact_json(serde_json::to_string(&health).expect("plain data"));
    serde_json::from_str(&text).unwrap_or(health)
}

/// Checks the health of a cluster, and stores the record for `status --offline`, the web page and the metrics.
///
/// # Errors
/// When the state directory cannot be read or written.
pub async fn record_health(world: &World, patience: Duration) -> io::Result<Health> {
    let history = snapshot::read_history(&*world.ports.store)?.history;
    let health = check_health(&world.with_created_addresses()?, &history, patience, None).await;
    // A check that began later may have ended first. A record that is far ahead comes from a wrong clock.
    let lead = read_record::<Health>(world, layout::HEALTH).map(|stored| stored.at.duration_since(health.at));
    if !lead.is_some_and(|lead| lead.is_positive() && lead < SignedDuration::from_mins(2)) {
        world.ports.store.write(layout::HEALTH, &serde_json::to_vec(&health)?)?;
    }
    Ok(health)
}

/// Reads a file that is only for reports. A damaged file counts as missing, because it is written again.
pub(crate) fn read_record<T: DeserializeOwned>(world: &World, path: &str) -> Option<T> {
    serde_json::from_slice(&world.ports.store.read(path).ok()??).ok()
}

async fn ask_machines<'n>(
    world: &World,
    mut names: impl Iterator<Item = &'n MachineName>,
    patience: Duration,
) -> BTreeMap<MachineName, Answer> {
    // A request that waits for its turn at a jump host must not be taken for late.
    let has_jump_host = world.cluster.machines.values().any(|machine| machine.ssh.jump.is_some());
    let at_once =
        if has_jump_host { CONNECTIONS_AT_ONCE } else { world.cluster.concurrency().observe.max(1) };
    let (mut answers, mut running, mut asked) = (BTreeMap::new(), FuturesUnordered::new(), BTreeSet::new());
    loop {
        for name in names.by_ref().take(at_once - running.len()) {
            asked.insert(name);
            running.push(async move {
                match world.machine(name).filter(|machine| !machine.skip) {
                    Some(machine) => (name, ask_machine(world, machine, patience).await),
                    None => (name, Answer::NotAsked),
                }
            });
        }
        tokio::select! {
            biased;
            // The set keeps its running requests when this future is dropped.
            next = running.next() => match next {
                Some((name, answer)) => {
                    asked.remove(name);
                    answers.insert(name.clone(), answer);
                }
                None => return answers,
            },
            () = world.sleep(patience) => {
                running.clear();
                answers.extend(std::mem::take(&mut asked).into_iter().map(|name| (name.clone(), Answer::Late(patience))));
            }
        }
    }
}

async fn ask_machine(world: &World, machine: &Machine, patience: Duration) -> Answer {
    let unusable = |why: String| Answer::Failed { reach: SshReachability::Answered, why: Some(scrub(&why)) };
    match world.exec(&vitals::request_vitals(&world.cluster, machine, patience)).await {
        Ok(output) if output.status == 0 => match vitals::parse_vitals(&output.stdout) {
            Ok(vitals) => Answer::Reported(Box::new(vitals)),
            Err(error) => unusable(error.why),
        },
        Ok(output) => {
            unusable(format!("exit code {}: {}", output.status, last_lines(&scrub(&output.stderr))))
        }
        Err(error @ ExecError::Lost) => unusable(error.to_string()),
        Err(error) => {
            let (reach, why) = classify_connection_error(world, machine, error).await;
            Answer::Failed { reach, why: why.as_deref().map(scrub) }
        }
    }
}

/// Returns the answer of any API server, and the server in the kubeconfig if that one has not answered.
async fn ask_api(world: &World, patience: Duration) -> (Result<ApiVitals, ApiFailure>, Option<String>) {
    let stored = world.ports.store.read(layout::KUBECONFIG).ok().flatten();
    let Some(server) =
        stored.and_then(|text| kubeconfig::read_server_url(&String::from_utf8_lossy(&text)).ok())
    else {
        return (Err(ApiFailure::Kubeconfig("it has no usable kubeconfig".to_owned())), None);
    };
    let limit = patience + TIME_PER_NODE * u32::try_from(world.cluster.machines.len()).unwrap_or(u32::MAX);
    let ask =
        async |server: Option<&str>, limit| world.call_api(limit, world.ports.kube.read_vitals(server)).await;
    let mut usual = pin!(maybe_done(async {
        match ask(None, limit).await {
            // The first request has opened the port forwarding.
            Err(_) if world.is_api_forwarded() => ask(None, limit).await,
            answer => answer,
        }
    }));
    select(usual.as_mut(), pin!(world.sleep(HEAD_START))).await;
    let mut others = kubeconfig::list_api_urls(&world.cluster);
    others.retain(|other| *other != server && !matches!(usual.as_mut().output_mut(), Some(Ok(_))));
    let requests: FuturesUnordered<_> =
        others.iter().map(|other| ask(Some(other), limit.saturating_sub(HEAD_START))).collect();
    let mut answers = pin!(requests.filter_map(|answer| std::future::ready(answer.ok())));
    let ((), other) = join(usual.as_mut(), answers.next()).await;
    match (usual.take_output().expect("the future has just finished"), other) {
        (Ok(api), _) => (Ok(api), None),
        (Err(_), Some(api)) => (Ok(api), Some(server)),
        (Err(KubeError::NotAccepted { message } | KubeError::Forbidden { message }), None) => {
            (Err(ApiFailure::Kubeconfig(message)), None)
        }
        (Err(KubeError::NotReached { why }), None) => (Err(ApiFailure::Request(why)), Some(server)),
        (Err(error), None) => (Err(ApiFailure::Request(error.to_string())), Some(server)),
    }
}
