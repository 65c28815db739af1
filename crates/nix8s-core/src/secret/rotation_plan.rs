//! The consequences of delivering new secrets: which machines get them, in which order, and what is
//! interrupted.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;

use super::delivery::has_secret;
use super::is_key;
use crate::model::Cluster;
use crate::model::List;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::secret::Secret;

/// One consequence of new secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Follow {
    /// The machines; one after another if something is interrupted.
    pub machines: Vec<MachineName>,
    /// What happens to them: it completes "… on these".
    pub does: String,
}

/// Lists, in order, the consequences of giving these secrets new values. Skipped machines receive nothing.
pub fn list_consequences(cluster: &Cluster, changed: &BTreeSet<Secret>) -> Vec<Follow> {
    let those = |is_one: &dyn Fn(&Machine) -> bool| -> Vec<MachineName> {
        let all = cluster.machines.values().filter(|machine| !machine.skip && is_one(machine));
        all.map(|machine| machine.name.clone()).collect()
    };
    let gets = |machine: &Machine| -> Vec<&Secret> {
        changed.iter().filter(|secret| has_secret(cluster, machine, secret)).collect()
    };
    let tokens: BTreeSet<&Secret> = changed.iter().filter(|secret| !is_key(secret)).collect();
    let restarts = |role: Role| {
        those(&|machine| {
            machine.role == role && tokens.iter().any(|secret| has_secret(cluster, machine, secret))
        })
    };
    let mut all = Vec::new();
    let mut follow = |machines: Vec<MachineName>, does: String| {
        if !machines.is_empty() {
            all.push(Follow { machines, does });
        }
    };

    let servers = those(&|machine| machine.role == Role::ControlPlane);
    if !tokens.is_empty() {
        follow(
            servers.clone(),
            "check that each control plane reports every etcd member as healthy; otherwise nothing is changed".to_owned(),
        );
    }
    if changed.contains(&Secret::Token) {
        follow(
            servers,
            "on the first control plane with the datastore, change the token that encrypts the bootstrap data"
                .to_owned(),
        );
    }
    // Machines with the same consequences are listed together.
    let mut seen_actions = BTreeSet::new();
    for machine in cluster.machines.values().filter(|machine| !machine.skip) {
        let what = gets(machine);
        if seen_actions.insert(what.clone()) {
            follow(those(&|other| gets(other) == what), describe_writes(&what));
        }
    }
    follow(
        restarts(Role::ControlPlane),
        "restart k3s on one machine at a time, and only while etcd keeps its quorum".to_owned(),
    );
    follow(restarts(Role::Worker), "restart k3s on one machine at a time; pods keep running".to_owned());
    if changed.contains(&Secret::DeployKey) {
        follow(
            those(&|_| true),
            "once all machines accept the new deploy key, remove the previous key from the authorized keys"
                .to_owned(),
        );
    }
    all
}

fn describe_writes(what: &[&Secret]) -> String {
    let name = |secret: &&Secret| match secret {
        Secret::DeployKey => format!("the public key of {secret}"),
        _ => secret.to_string(),
    };
    if what.is_empty() {
        return "write the unchanged keys".to_owned();
    }
    let list = List::new(what.iter().map(name));
    match what.iter().any(|secret| matches!(secret, Secret::HostKey(_))) {
        true => format!("write {list}, reload sshd and check that sshd presents the new host key"),
        false => format!("write {list}"),
    }
}
