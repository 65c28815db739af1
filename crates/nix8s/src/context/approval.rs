//! The user's approval, from flags and policy.

use std::collections::BTreeSet;
use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::model::Cluster;
use nix8s_core::model::EraseScope;
use nix8s_core::model::Fleet;
use nix8s_core::model::MachineName;
use nix8s_core::model::Policy;
use nix8s_core::model::approval::Approval;
use nix8s_core::model::approval::Risk;
use nix8s_core::model::selector::is_selector;
use nix8s_core::state::history::History;

use crate::context::complete;
use crate::context::project;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Flags that approve changes.
#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = "Approval")]
pub struct ApprovalArgs {
    /// Change only this machine, or the machines that a selector such as label:zone=a matches; may be repeated. This also approves a
    /// change of their role
    #[arg(long = "node", value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines))]
    nodes: Vec<String>,
    /// Approve erasing disks: NODE (system and etcd disks), NODE:foreign (even if they hold another system's data),
    /// NODE:all (data disks too), or all-new (every machine that was never installed, and has no Kubernetes); may be repeated
    #[arg(long, value_name = "WHAT", add = ArgValueCandidates::new(complete::list_erase_values))]
    erase: Vec<String>,
    /// Approve the pending removal of this machine, even if `policy.remove` is off; may be repeated
    #[arg(long, value_name = "NODE", add = ArgValueCandidates::new(complete::list_machines))]
    remove: Vec<String>,
    /// Approve losing volumes: NODE (those on a machine that is removed, is erased or unmounts a data disk), or NAMESPACE/CLAIM (a claim
    /// that a change to a chart or manifest deletes); may be repeated
    #[arg(long, value_name = "WHAT", add = ArgValueCandidates::new(complete::list_machines))]
    lose_volumes: Vec<String>,
    /// How many machines may be interrupted or removed [default: policy.maxAffected]
    #[arg(long, value_name = "N")]
    max_affected: Option<u32>,
}

impl ApprovalArgs {
    /// The flags that allow changes to all of these machines, and to no other machine.
    pub fn limit_to(nodes: Vec<String>) -> Self {
        Self { max_affected: u32::try_from(nodes.len()).ok(), nodes, ..Self::default() }
    }
    /// Whether these flags allow erasing a machine.
    fn allows_erasing(&self) -> bool {
        !self.erase.is_empty()
    }

    /// The machines that these flags allow to erase.
    pub fn list_machines_to_erase(&self, fleet: &Fleet) -> BTreeSet<MachineName> {
        let names = self.erase.iter().map(|what| what.split(':').next().unwrap_or_default());
        let of = |name| {
            fleet
                .clusters
                .values()
                .find_map(|cluster| resolve_machine_name(cluster, &BTreeSet::new(), name).ok())
        };
        names.filter_map(of).collect()
    }

    /// Whether these flags name machines or claims, which all belong to one cluster.
    pub fn names_machines(&self) -> bool {
        !self.nodes.is_empty()
            || !self.remove.is_empty()
            || !self.lose_volumes.is_empty()
            || self.erase.iter().any(|what| what != "all-new")
    }

    /// Each `--node`, `--erase` and `--lose-volumes` with its value. These flags decide which steps are planned.
    pub fn list_machine_flags(&self) -> BTreeSet<String> {
        let nodes = self.nodes.iter().map(|node| format!("--node {node}"));
        let volumes = self.lose_volumes.iter().map(|node| format!("--lose-volumes {node}"));
        nodes.chain(self.erase.iter().map(|what| format!("--erase {what}"))).chain(volumes).collect()
    }

    /// These flags as they are typed, each with a space before it.
    pub fn format_flags(&self) -> String {
        let Self { nodes, erase, remove, lose_volumes, max_affected } = self;
        let nodes = nodes.iter().map(|node| format!(" --node {node}"));
        let erase = erase.iter().map(|what| format!(" --erase {what}"));
        let volumes = lose_volumes.iter().map(|node| format!(" --lose-volumes {node}"));
        nodes
            .chain(erase)
            .chain(remove.iter().map(|node| format!(" --remove {node}")))
            .chain(volumes)
            .chain(max_affected.map(|n| format!(" --max-affected {n}")))
            .collect()
    }

    /// The approval from these flags, and from earlier requests: `node reinstall` names a machine that may be erased.
    /// `history` also contains machines that have left the configuration.
    pub fn build_approval(
        &self,
        cluster: &Cluster,
        history: &History,
        denied: BTreeSet<Risk>,
    ) -> Result<Approval, CliError> {
        let Self { nodes, erase, remove, lose_volumes, max_affected } = self;
        let known = &history.machines.keys().cloned().collect();
        let mut approval = Approval { max_affected: *max_affected, denied, ..Approval::default() };
        for node in nodes {
            approval.nodes.get_or_insert_default().extend(resolve_machine_names(cluster, known, node)?);
        }
        for node in remove {
            approval.remove.insert(resolve_machine_name(cluster, known, node)?);
        }
        for what in lose_volumes {
            match what.contains('/') {
                true => approval.lose_claims.insert(what.clone()),
                false => approval.lose_volumes.insert(resolve_machine_name(cluster, known, what)?),
            };
        }
        for what in erase {
            if what == "all-new" {
                approval.erase_all_new = true;
                continue;
            }
            let (node, scope) = match what.split_once(':') {
                None => (what.as_str(), EraseScope::System),
                Some((node, "foreign")) => (node, EraseScope::Foreign),
                Some((node, "all")) => (node, EraseScope::All),
                Some((node, other)) => {
                    let message = format!("--erase {what}: {other:?} is neither `foreign` nor `all`");
                    let error = CliError::new(ErrorKind::Usage, message);
                    let known = ["foreign".to_owned(), "all".to_owned()];
                    return Err(match suggest::find_nearest_name(other, &known) {
                        Some(near) => error.hint(format!("Did you mean {node}:{near}?")),
                        None => error,
                    });
                }
            };
            approval.erase.insert(resolve_machine_name(cluster, known, node)?, scope);
        }
        for (name, scope) in
            list_reinstall_requests(history).filter(|(name, _)| cluster.machines.contains_key(*name))
        {
            if !approval.erase.contains_key(name) {
                approval.erase.insert(name.clone(), scope);
                approval.erase_by_request.insert(name.clone());
            }
        }
        Ok(approval)
    }
}

/// The machines that `node reinstall` named, with the disks that may be erased.
pub fn list_reinstall_requests(history: &History) -> impl Iterator<Item = (&MachineName, EraseScope)> {
    history.machines.iter().filter_map(|(name, history)| Some((name, history.find_requested_erasure()?)))
}

/// The risks that policy forbids without a user to ask. Erasing a machine is approved by naming it, with `--erase` or
/// `node reinstall`.
pub fn list_denied_risks(policy: Policy, flags: &ApprovalArgs, history: &History) -> BTreeSet<Risk> {
    let named = flags.allows_erasing() || list_reinstall_requests(history).next().is_some();
    let allowed =
        [(Risk::Interrupts, policy.interrupt), (Risk::Removes, policy.remove), (Risk::Erases, named)];
    allowed.into_iter().filter(|(_, allowed)| !allowed).map(|(risk, _)| risk).collect()
}

/// The machine with this name, or the machines that this selector matches.
pub fn resolve_machine_names(
    cluster: &Cluster,
    known: &BTreeSet<MachineName>,
    argument: &str,
) -> Result<Vec<MachineName>, CliError> {
    if !is_selector(argument) {
        return Ok(vec![resolve_machine_name(cluster, known, argument)?]);
    }
    let found = project::match_selector([&Arc::new(cluster.clone())].into_iter(), argument)?;
    Ok(found.iter().map(|found| found.machine.name.clone()).collect())
}

/// The machine with this name or this member name.
fn resolve_machine_name(
    cluster: &Cluster,
    known: &BTreeSet<MachineName>,
    name: &str,
) -> Result<MachineName, CliError> {
    let by_name = cluster.machines.keys().chain(known).find(|machine| machine.as_str() == name);
    let by_member =
        || cluster.machines.values().find(|machine| machine.member.as_str() == name).map(|m| &m.name);
    // A machine that is no longer configured has no member name, but its name is CLUSTER-MEMBER.
    let by_former_member = || {
        known
            .iter()
            .find(|machine| machine.as_str().strip_prefix(cluster.name.as_str()) == Some(&format!("-{name}")))
    };
    by_name.or_else(by_member).or_else(by_former_member).cloned().ok_or_else(|| {
        let names = cluster.machines.keys().chain(known).map(ToString::to_string);
        let members = cluster.machines.values().map(|machine| machine.member.to_string());
        suggest::explain_unknown_name(
            "machine",
            name,
            names.chain(members).collect::<BTreeSet<_>>().into_iter().collect(),
        )
    })
}
