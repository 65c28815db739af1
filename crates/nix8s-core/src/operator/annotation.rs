//! Approvals by annotation. Each word of the annotation names an action and a machine: `nix8s.io/approve: remove/w3`.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use super::KubernetesCluster;
use super::machine::MachineStatus;
use crate::model::Cluster;
use crate::model::EraseScope;
use crate::model::MachineName;
use crate::model::Transition;
use crate::model::approval::Approval;
use crate::model::approval::Risk;
use crate::model::hardware::DiskContent;
use crate::planner::plan::Reason;
use crate::planner::plan::Wait;
use crate::state::history::History;
use crate::state::observed::Probe;

/// The annotation with the approvals, which are words separated by spaces or commas.
pub const APPROVE_ANNOTATION: &str = "nix8s.io/approve";

/// The prefix of the word that approves destroying a cluster.
const DESTROY_PREFIX: &str = "destroy/";

/// For each approval word, how often the approved action had happened when the word was added. An approval is valid once: it is
/// used up when the action happens again.
pub type ApprovalBaselines = BTreeMap<String, u32>;

/// Returns the annotation without the approvals that are used up. `before` is stored with the cluster's state, and is updated to
/// match the annotation.
pub fn remove_used_words(
    annotations: &BTreeMap<String, String>,
    before: &mut ApprovalBaselines,
    history: &History,
) -> BTreeMap<String, String> {
    let all: BTreeSet<&str> = list_approval_words(annotations).collect();
    before.retain(|word, _| all.contains(word.as_str()));
    for word in &all {
        before.entry((*word).to_owned()).or_insert_with(|| count_occurrences(word, history));
    }
    let open: Vec<&str> =
        all.into_iter().filter(|word| !is_approval_used(word, before[*word], history)).collect();
    BTreeMap::from([(APPROVE_ANNOTATION.to_owned(), open.join(","))])
}

/// Whether an approval is used up: the approved action has happened since the word was added.
pub fn is_approval_used(word: &str, before: u32, history: &History) -> bool {
    count_occurrences(word, history) > before
}

/// Counts how often the action that a word approves has happened.
fn count_occurrences(word: &str, history: &History) -> u32 {
    let Some((what, name)) = word.split_once('/') else { return 0 };
    let transitions: &[Transition] = match what {
        "remove" | "lost" => &[Transition::Delete],
        "lose-volumes" => &[Transition::Delete, Transition::Provision],
        // Interruptions recur, so their approval is never used up.
        "interrupt" => return 0,
        _ => &[Transition::Provision],
    };
    let machine = name.parse::<MachineName>().ok().and_then(|name| history.machines.get(&name));
    machine.map_or(0, |machine| transitions.iter().map(|it| machine.count_transitions(*it)).sum())
}

/// Adds the approvals in the annotation to `approval`, and returns the words that are not valid approvals.
pub fn grant_approvals(approval: &mut Approval, annotations: &BTreeMap<String, String>) -> Vec<String> {
    let mut unknown = Vec::new();
    for word in list_approval_words(annotations)
        .filter(|word| parse_lost_machine(word).is_none() && !word.starts_with(DESTROY_PREFIX))
    {
        if let Some(machine) = word.strip_prefix("lose-volumes/").and_then(|name| name.parse().ok()) {
            approval.lose_volumes.insert(machine);
            continue;
        }
        let Some((risk, machine, scope)) = parse_approval(word) else {
            unknown.push(word.to_owned());
            continue;
        };
        if let Some(scope) = scope {
            let all = approval.erase.entry(machine.clone()).or_insert(scope);
            *all = (*all).max(scope);
        }
        let approved = approval.approved.entry(machine).or_insert(risk);
        *approved = (*approved).max(risk);
    }
    unknown
}

/// Whether `--unattended` may erase a machine: it has no Kubernetes data, and no installation of nix8s except a released installation.
pub fn is_machine_unused(probe: &Probe, status: &MachineStatus) -> bool {
    let released = status.released_installation.as_ref();
    // An installer cannot read the mark on every disk.
    let is_released = probe.mark.as_ref().map_or_else(
        // A member that NICO installed has no mark, and shows no Kubernetes data while it runs a rescue system.
        || {
            status.applied_configuration.is_none()
                && probe.hardware.disks.iter().all(|disk| disk.content != DiskContent::Managed)
        },
        |mark| Some(&mark.installation) == released,
    );
    is_released && !probe.kubelet && !probe.datastore && !probe.distribution_state
}

/// Approves the actions that the NICO and NIO operators took without asking: updates, removals, and the first installation of an
/// unused machine.
pub fn grant_unattended(
    approval: &mut Approval,
    cluster: &Cluster,
    history: &History,
    unused: &BTreeSet<MachineName>,
) {
    // Naming each machine instead would lift `policy.maxAffected`.
    approval.denied.retain(|risk| *risk == Risk::Erases);
    for name in unused {
        let is_new =
            history.machines.get(name).is_none_or(|it| it.provisioned.is_none() && it.joined.is_none());
        if is_new && cluster.machines.get(name).is_some_and(|it| it.provisioner.uses_nixos_anywhere()) {
            if !approval.erase.contains_key(name) {
                approval.erase.insert(name.clone(), EraseScope::Foreign);
                approval.erase_if_unused.insert(name.clone());
            }
            approval.approved.insert(name.clone(), Risk::Erases);
        }
    }
}

/// Returns the approval word that is still missing before a deleted cluster with machines is destroyed. Deletion alone is not
/// enough, because objects are also deleted with their namespace or CRD, and by tools that prune.
pub fn find_missing_destroy_approval(cluster: &KubernetesCluster) -> Option<String> {
    let (status, word) = (&cluster.status, format!("{DESTROY_PREFIX}{}", cluster.metadata.name));
    let has_machines = !(status.selected_control_plane_machines.is_empty()
        && status.selected_data_plane_machines.is_empty());
    let is_approved = list_approval_words(&cluster.metadata.annotations).any(|given| given == word);
    (cluster.is_being_deleted() && has_machines && !is_approved).then_some(word)
}

/// Lists the machines that the annotation declares permanently lost (`lost/w3`). nix8s changes nothing on these machines.
pub fn list_lost_machines(annotations: &BTreeMap<String, String>) -> Vec<MachineName> {
    list_approval_words(annotations).filter_map(parse_lost_machine).collect()
}

fn parse_lost_machine(word: &str) -> Option<MachineName> {
    word.strip_prefix("lost/")?.parse().ok()
}

/// The words of the annotation.
pub fn list_approval_words(annotations: &BTreeMap<String, String>) -> impl Iterator<Item = &str> {
    let text = annotations.get(APPROVE_ANNOTATION).map(String::as_str).unwrap_or_default();
    text.split([',', ' ', '\n', '\t']).filter(|word| !word.is_empty())
}

fn parse_approval(word: &str) -> Option<(Risk, MachineName, Option<EraseScope>)> {
    let (what, name) = word.split_once('/')?;
    let (risk, scope) = match what {
        "interrupt" => (Risk::Interrupts, None),
        "remove" => (Risk::Removes, None),
        "erase" => (Risk::Erases, Some(EraseScope::System)),
        "erase-foreign" => (Risk::Erases, Some(EraseScope::Foreign)),
        "erase-all" => (Risk::Erases, Some(EraseScope::All)),
        _ => return None,
    };
    Some((risk, name.parse().ok()?, scope))
}

/// Finds the approval word that would resolve this wait, if an annotation can resolve it.
pub fn find_approval_word(wait: &Wait) -> Option<String> {
    let word = match wait.reason.as_ref()? {
        Reason::InterruptionNeedsApproval { name }
        | Reason::WorkNeedsApproval { name }
        | Reason::OutageOfMembers { name, .. }
        | Reason::OutageOfOnlyCopy { name }
        | Reason::TooManyAreCleaned { name, .. } => format!("interrupt/{name}"),
        Reason::TooManyAreAffected { .. } => format!("interrupt/{}", wait.machine.as_ref()?),
        Reason::RemovalNeedsApproval { name } | Reason::GetsAnotherRole { name, .. } => {
            format!("remove/{name}")
        }
        Reason::ErasingNeedsApproval { name }
        | Reason::IsInstalledAs { name, .. }
        | Reason::WasInstalled { name, .. }
        | Reason::HasOurLayout { name }
        | Reason::RunsSomethingElse { name, .. } => format!("erase/{name}"),
        Reason::DisksAreUsed { name, .. } | Reason::MayHideUnrecordedData { name } => {
            format!("erase-foreign/{name}")
        }
        Reason::HasLocalVolumes { name, .. }
        | Reason::UnmountsVolumes { name, .. }
        | Reason::VolumesAreUnknown { name } => {
            format!("lose-volumes/{name}")
        }
        Reason::DataDiskIsUsed { name, .. } => format!("erase-all/{name}"),
        _ => return None,
    };
    Some(word)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::history::Occurrences;

    fn granted(text: &str) -> (Approval, Vec<String>) {
        let mut approval =
            Approval { denied: [Risk::Interrupts, Risk::Removes].into(), ..Approval::default() };
        let unknown =
            grant_approvals(&mut approval, &[(APPROVE_ANNOTATION.to_owned(), text.to_owned())].into());
        (approval, unknown)
    }

    #[test]
    fn an_approval_is_for_one_machine_and_no_more_than_it_names() {
        let (approval, unknown) = granted("remove/w3, erase-foreign/w4");
        assert_eq!(unknown, Vec::<String>::new());
        let [w3, w4, w5] = ["w3", "w4", "w5"].map(|name| name.parse::<MachineName>().unwrap());
        assert!(approval.allows_on(&w3, Risk::Removes) && approval.allows_on(&w3, Risk::Interrupts));
        assert!(!approval.erase.contains_key(&w3));
        assert_eq!(approval.erase.get(&w4), Some(&EraseScope::Foreign));
        assert!(!approval.allows_on(&w5, Risk::Interrupts));
    }

    #[test]
    fn an_approval_to_erase_is_for_one_installation() {
        let annotations = [(APPROVE_ANNOTATION.to_owned(), "erase/w3, interrupt/w3".to_owned())].into();
        let (mut before, mut history) = (ApprovalBaselines::new(), History::default());
        let open = |before: &mut ApprovalBaselines, history: &History| {
            remove_used_words(&annotations, before, history)[APPROVE_ANNOTATION].clone()
        };
        assert_eq!(open(&mut before, &history), "erase/w3,interrupt/w3");
        let machine = history.machines.entry("w3".parse().unwrap()).or_default();
        let happened = Occurrences { count: 1, last: jiff::Timestamp::UNIX_EPOCH };
        machine.transitions.insert(Transition::Provision, happened);
        assert_eq!(open(&mut before, &history), "interrupt/w3", "it was installed since");
        // Taken away and set again, it is another approval.
        remove_used_words(&BTreeMap::new(), &mut before, &history);
        assert_eq!(open(&mut before, &history), "erase/w3,interrupt/w3");
    }

    #[test]
    fn words_that_approve_nothing_are_returned() {
        for word in ["w3", "remove/", "delete/w3", "remove/w3;reboot", "remove/W3"] {
            let (approval, unknown) = granted(word);
            assert_eq!((unknown, approval.approved.len()), (vec![word.to_owned()], 0));
        }
    }

    #[test]
    fn a_machine_that_is_gone_is_named_too() {
        let annotations = [(APPROVE_ANNOTATION.to_owned(), "lost/w3,remove/w4".to_owned())].into();
        assert_eq!(list_lost_machines(&annotations), ["w3".parse().unwrap()]);
        assert_eq!(granted("lost/w3").1, Vec::<String>::new());
    }

    #[test]
    fn the_approval_that_a_blocked_step_asks_for_unblocks_it() {
        let name: MachineName = "w3".parse().unwrap();
        let wait = Wait::new(Some(name.clone()), Reason::RemovalNeedsApproval { name: name.clone() }, None);
        let (approval, _) = granted(&find_approval_word(&wait).unwrap());
        assert!(approval.allows_on(&name, Risk::Removes));
    }
}
