//! Delivers tokens of k3s: changes the server token in k3s's datastore, and restarts k3s on one machine after the
//! other, so that it reads the new ones.
//!
//! The order is that of `follow`. A server whose file still has the previous server token works, but could not restart
//! once the datastore has the new one. So nothing starts unless every control plane is healthy, and the files are
//! written immediately.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::observed::Probe;
use nix8s_core::observed::is_needed;
use nix8s_core::observed::votes;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Secret;
use nix8s_core::secret::Value;
use nix8s_core::secret::delivery;
use nix8s_core::secret::is_key;
use nix8s_core::tool::k3s;
use nix8s_core::tool::on_node;
use nix8s_engine::real::Machines;

use crate::context::access::run_for_output;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Output;

/// How often a machine is checked after its k3s was restarted, and the pause in between: five minutes in total, as for
/// a restart that repairs a machine.
const LOOKS: u32 = 100;
const PAUSE: Duration = Duration::from_secs(3);

/// The tokens with a new value, which some machines may not have yet.
pub fn changed(kept: &ClusterSecrets) -> BTreeMap<Secret, Value> {
    let is_changed = |secret: &Secret, value: &Value| !is_key(secret) && value.before.is_some();
    let all = kept.values.iter().filter(|(secret, value)| is_changed(secret, value));
    all.map(|(secret, value)| (secret.clone(), value.clone())).collect()
}

/// Checks that control planes can be restarted one after the other, and changes the server token in the datastore, if
/// that token has a new value. Returns whether the datastore has a new one.
pub async fn begin(
    cluster: &Cluster,
    machines: &Machines,
    changed: &BTreeMap<Secret, Value>,
) -> Result<bool, CliError> {
    let refused = |text: String| {
        CliError::new(ErrorKind::MachineFailed, text).hint(
            "Nothing was changed. Tokens can only be delivered while every control plane is healthy: \
                   see `nix8s doctor`.",
        )
    };
    let mut holder = None;
    for machine in cluster.managed_control_planes() {
        let probe = probe(machines, machine).await;
        let probe = probe.map_err(|why| refused(format!("could not check {}: {why}", machine.name)))?;
        if !probe.datastore {
            continue;
        }
        let well =
            probe.sqlite || probe.etcd.as_ref().is_some_and(|members| members.iter().all(|m| m.healthy));
        if !well {
            return Err(refused(format!("{} reports an unhealthy member of etcd", machine.name)));
        }
        holder.get_or_insert(machine);
    }
    // Without a datastore there is no cluster yet: its machines get the new values when they are installed.
    let (Some(holder), Some(token)) = (holder, changed.get(&Secret::Token)) else { return Ok(false) };
    let Some(before) = &token.before else { return Ok(false) };
    let failed = |why: String| {
        let text = format!("could not change the server token on {}: {why}", holder.name);
        CliError::new(ErrorKind::MachineFailed, text)
            .hint("The previous token stays valid; run `nix8s secrets deliver` again to continue.")
    };
    let asked = run_for_output(machines, &k3s::rotate_token(holder, before, &token.text)).await;
    match asked.map_err(failed)? {
        (code, _) if code == "200" => Ok(true),
        (code, _) if k3s::is_accepted(&code) == Some(false) => {
            let asked = run_for_output(machines, &k3s::accepts_token(holder, &token.text)).await;
            let (code, reported) = asked.map_err(failed)?;
            match k3s::is_accepted(&code) {
                // An earlier run was interrupted after it had changed the token.
                Some(true) => Ok(true),
                Some(false) => {
                    Err(failed("k3s accepts neither the new token nor the previous one".to_owned()))
                }
                None => Err(failed(answered(&code, &reported))),
            }
        }
        (code, _) if code == "404" => Err(failed("this needs k3s 1.28 or newer".to_owned())),
        (code, reported) => Err(failed(answered(&code, &reported))),
    }
}

fn answered(code: &str, reported: &str) -> String {
    format!("k3s answered {code}: {}", reported.trim())
}

/// Restarts each k3s that started before the new tokens were written: control planes first, one after the other, and
/// stops after one that does not recover. Prints the start of each restart, because it takes a while.
pub async fn restart(
    cluster: &Cluster,
    machines: &Machines,
    changed: &BTreeMap<Secret, Value>,
    reached: &BTreeSet<MachineName>,
    out: &Output,
) -> BTreeMap<MachineName, String> {
    let has = |machine: &Machine| changed.keys().any(|secret| delivery::has(cluster, machine, secret));
    let all = cluster.machines.values().filter(|machine| reached.contains(&machine.name) && has(machine));
    let mut all: Vec<&Machine> = all.map(AsRef::as_ref).collect();
    all.sort_by_key(|machine| machine.role != Role::ControlPlane);
    for machine in all {
        if let Err(why) = restarted(machines, machine, out).await {
            return BTreeMap::from([(machine.name.clone(), why)]);
        }
    }
    BTreeMap::new()
}

async fn restarted(machines: &Machines, machine: &Machine, out: &Output) -> Result<(), String> {
    let older = run_for_output(machines, &k3s::reads_older_tokens(machine)).await?.0;
    if older.trim() != "yes" {
        return Ok(());
    }
    let before = probe(machines, machine).await?;
    let may_be_needed = match &before.etcd {
        Some(members) => is_needed(members, &machine.name),
        None => before.kubelet && before.datastore && !before.sqlite,
    };
    if may_be_needed {
        return Err("it has the new token but was not restarted, because etcd may need its vote".to_owned());
    }
    out.say(&format!("restarting k3s on {}", machine.name));
    run_for_output(machines, &k3s::restart(machine)).await?;
    let mut last = String::new();
    for _ in 0..LOOKS {
        tokio::time::sleep(PAUSE).await;
        match probe(machines, machine).await {
            Ok(probe) if is_back(&probe, &machine.name) => return Ok(()),
            Ok(_) => "k3s is not ready yet".clone_into(&mut last),
            Err(why) => last = why,
        }
    }
    Err(format!("k3s did not recover after a restart: {last}"))
}

fn is_back(probe: &Probe, name: &MachineName) -> bool {
    let votes = || probe.etcd.as_ref().is_some_and(|members| votes(members, name));
    probe.kubelet && (!probe.datastore || probe.sqlite || votes())
}

async fn probe(machines: &Machines, machine: &Machine) -> Result<Probe, String> {
    let (stdout, _) = run_for_output(machines, &on_node::probe(machine)).await?;
    on_node::probed(&stdout).map_err(|error| error.to_string())
}
