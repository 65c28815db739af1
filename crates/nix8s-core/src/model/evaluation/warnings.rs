//! The warnings of NixOS, each once for all machines that share it.

use std::collections::BTreeMap;

use crate::model::Cluster;
use crate::model::List;
use crate::model::MachineName;

/// How many machines a warning names before it counts the others.
const NAMES_MAX: usize = 5;

/// A warning from the evaluation of systems.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemWarning {
    /// The machines whose systems have the warning.
    pub machines: Vec<MachineName>,
    /// The text, on one line.
    pub text: String,
}

/// Groups the warnings of machines that the user has not acknowledged. Warnings that differ only in the machine's name or in its key in the configuration are the same.
pub fn group_warnings<'w>(
    cluster: &Cluster,
    all: impl IntoIterator<Item = (&'w MachineName, &'w Vec<String>)>,
) -> Vec<SystemWarning> {
    let mut groups: BTreeMap<String, SystemWarning> = BTreeMap::new();
    let acknowledged = cluster.acknowledged_warnings.iter().filter_map(|entry| entry.strip_prefix("nixos:"));
    for (name, warnings) in all {
        let Some(machine) = cluster.machines.get(name).filter(|machine| !machine.skip) else { continue };
        for text in warnings {
            let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
            if acknowledged.clone().any(|part| text.contains(part.trim())) {
                continue;
            }
            let shared = text
                .replace(&format!(".members.{}.", machine.member), ".members.*.")
                .replace(&format!(".members.{}:", machine.member), ".members.*:");
            let shared = shared
                .split(' ')
                .map(|word| if word == name.as_str() { "each machine" } else { word })
                .collect::<Vec<_>>()
                .join(" ");
            let group = groups.entry(shared.clone()).or_insert(SystemWarning { machines: Vec::new(), text });
            if group.machines.last().is_some_and(|last| last != name) {
                group.text = shared;
            }
            group.machines.push(name.clone());
            group.machines.dedup();
        }
    }
    groups.into_values().collect()
}

impl std::fmt::Display for SystemWarning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let more = self.machines.len().saturating_sub(NAMES_MAX);
        let names = self.machines.iter().take(NAMES_MAX).map(ToString::to_string);
        write!(
            f,
            "NixOS warns about {}: {}",
            List::new(names.chain((more > 0).then(|| format!("{more} more")))),
            self.text
        )
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::model::Machine;
    use crate::model::Role;

    #[test]
    fn a_warning_that_names_each_machine_is_shown_once() {
        let machines = ["w1", "w2"]
            .map(|name| Machine::with_defaults(name.parse().unwrap(), name.parse().unwrap(), Role::Worker));
        let mut cluster = Cluster::with_defaults(
            "prod",
            machines.iter().map(|it| (it.name.clone(), Arc::new(it.clone()))).collect(),
        );
        let texts = [
            vec!["clusters.prod.members.w1.ip: odd\n  value".to_owned(), "rare".to_owned()],
            vec!["clusters.prod.members.w2.ip: odd value".to_owned()],
        ];
        let grouped = group_warnings(&cluster, cluster.machines.keys().zip(&texts));
        let shown: Vec<_> = grouped.iter().map(|it| (it.machines.len(), it.text.as_str())).collect();
        assert_eq!(shown, [(2, "clusters.prod.members.*.ip: odd value"), (1, "rare")]);
        cluster.acknowledged_warnings.push("nixos:odd value".to_owned());
        assert_eq!(group_warnings(&cluster, cluster.machines.keys().zip(&texts)), grouped[1..]);
    }
}
