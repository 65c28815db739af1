//! Reports why machines wait, according to their row of the decision table.

use std::collections::BTreeMap;

use jiff::SignedDuration;

use super::failure;
use super::machines::Machines;
use super::situation::Situation;
use super::situation::find_misplaced_data_disk;
use super::situation::find_missing_release;
use super::situation::find_other_member;
use super::situation::is_foreign;
use super::situation::is_installed;
use super::situation::may_hide_unrecorded_data;
use super::situation::required_erase_scope;
use super::view::MachineView;
use crate::model::EraseScope;
use crate::model::Provisioner;
use crate::model::hardware::Disk;
use crate::planner::plan::Reason;
use crate::planner::plan::Replacement;
use crate::planner::plan::Sign;
use crate::planner::plan::Silence;
use crate::state::effect::EffectKind;
use crate::state::history::Failures;
use crate::state::observed::Known;
use crate::state::observed::Os;
use crate::state::observed::SshReachability;
use crate::state::roster::Standing;

/// Returns why a machine waits, or `None` if its row of the decision table is not a waiting row.
pub fn find_wait_reason(view: &MachineView<'_>, cx: &Machines<'_>) -> Option<Reason> {
    let name = view.name.clone();
    match view.situation {
        Situation::Skip => Some(Reason::IsSkipped { name }),
        Situation::Paused => Some(Reason::IsPaused { name }),
        Situation::Away => Some(Reason::WasRemoved { name }),
        Situation::WrongKey => explain_host_key(view),
        Situation::Silent | Situation::NotThereYet if view.standing == Standing::LeftBehind => {
            Some(Reason::WasLeftBehind { name })
        }
        Situation::Silent => Some(explain_silence(view, cx)),
        // The failed step already reports that the machine is not created. A wait for the machine would never end.
        Situation::NotThereYet if is_given_up(view, cx) => None,
        Situation::NotThereYet => Some(explain_missing_machine(view)),
        Situation::NeedsErase => Some(explain_needed_erasure(view, cx)),
        Situation::WrongSystem => Some(explain_wrong_system(view)),
        Situation::Unmanaged => Some(explain_unmanaged_machine(view, cx)),
        Situation::Unknown if view.has_datastore() == Known::Unknown => {
            Some(Reason::MayHideData { name, os: view.describe_os() })
        }
        Situation::Unknown if is_not_started(cx) => Some(Reason::ClusterIsNotStarted { name }),
        Situation::Unknown => Some(Reason::MembershipIsUnknown { name }),
        Situation::Leave
        | Situation::Provision(_)
        | Situation::Adopt
        | Situation::LeaveToErase
        | Situation::Orphan
        | Situation::Join
        | Situation::Emptied
        | Situation::WithoutData
        | Situation::NotReady
        | Situation::Update
        | Situation::Same => None,
    }
}

fn explain_host_key(view: &MachineView<'_>) -> Option<Reason> {
    let name = view.name.clone();
    match view.reach {
        SshReachability::WrongKey { fingerprint } => {
            Some(Reason::HostKeyChanged { name, fingerprint: fingerprint.clone() })
        }
        SshReachability::UnknownKey { fingerprint } => {
            Some(Reason::HostKeyUnknown { name, fingerprint: fingerprint.clone() })
        }
        SshReachability::Unknown
        | SshReachability::Refused
        | SshReachability::Locked
        | SshReachability::TimedOut
        | SshReachability::Denied { .. }
        | SshReachability::Answered => None,
    }
}

/// The ssh error and a hint for the user, if a machine refuses the login.
pub fn find_login_error(view: &MachineView<'_>) -> Option<(String, String)> {
    let SshReachability::Denied { message, sudo } = view.reach else { return None };
    Some((message.clone(), crate::tool::ssh::choose_denied_hint(message, *sudo).to_owned()))
}

fn explain_silence(view: &MachineView<'_>, cx: &Machines<'_>) -> Reason {
    let (name, cluster) = (view.name.clone(), cx.cluster.name.to_string());
    if let Some((message, advice)) = find_login_error(view) {
        return Reason::IsDenied { name, reported: message, advice };
    }
    match view.history.power_attempt {
        _ if *view.reach == SshReachability::Locked => return Reason::IsLocked { name },
        Some(EffectKind::PowerCycle) => return Reason::WasPowerCycled { name },
        Some(_) => return Reason::WasPoweredOn { name },
        None if view.history.is_powered_off => return Reason::IsPoweredOff { name },
        None => {}
    }
    if let Some((at, wanted)) = view.find_address_change() {
        // For a control plane, the message explains how it can be moved.
        return match view.is_control_plane_node() {
            true => Reason::ControlPlaneWorksElsewhere { name, at, wanted, cluster },
            false => Reason::WorkerWorksElsewhere { name, at, wanted },
        };
    }
    if is_in_first_boot(view, cx) {
        return Reason::FirstStart { name };
    }
    if is_last_copy(view, cx) {
        return Reason::HoldsOnlyCopy { name, cluster };
    }
    match find_lost_quorum(view, cx) {
        Some((0, _)) => return Reason::NoControlPlaneAnswers { name, cluster },
        Some((left, all)) => return Reason::HoldsMajority { name, left, all, cluster },
        None => {}
    }
    let seconds = view.history.silent_since.map(|since| cx.now.duration_since(since));
    let seconds = seconds.filter(|silence| *silence >= REPORTED_SILENCE_MIN).map(|silence| silence.as_secs());
    // Perhaps only its address in the configuration was changed.
    let at = view.machine.and_then(|machine| machine.ssh.host.clone());
    Reason::IsSilent { name, silence: Silence { at, seconds } }
}

/// Whether nix8s has given up the step that creates the machine.
fn is_given_up(view: &MachineView<'_>, cx: &Machines<'_>) -> bool {
    let is_it = |failures: &BTreeMap<EffectKind, Failures>, kind| {
        failures.get(&kind).is_some_and(failure::is_given_up)
    };
    match view.machine.map(|machine| machine.provisioner) {
        Some(Provisioner::Lima) => is_it(&view.history.failures, EffectKind::StartMachine),
        Some(Provisioner::Terraform) => {
            let creating = [EffectKind::PlanMachines, EffectKind::ApplyMachines];
            creating.into_iter().any(|kind| is_it(&cx.seen.history.failures, kind))
        }
        _ => false,
    }
}

fn explain_missing_machine(view: &MachineView<'_>) -> Reason {
    let name = view.name.clone();
    if let Some((message, advice)) = find_login_error(view) {
        return Reason::NewIsDenied { name, reported: message, advice };
    }
    if view.history.power_attempt.is_some() {
        return Reason::WasPoweredOn { name };
    }
    if view.machine.is_some_and(|machine| machine.by_hand.may_be_silent) {
        return Reason::NeedNotAnswer { name };
    }
    let expects = view.machine.map_or("", |m| m.provisioner.row().expects);
    Reason::IsNotThereYet { name, expects }
}

fn explain_wrong_system(view: &MachineView<'_>) -> Reason {
    let (name, os) = (view.name.clone(), view.describe_os());
    match find_missing_release(view) {
        Some(wanted) => Reason::OtherRelease { name, os, wanted: wanted.to_owned() },
        None if view.machine.is_some_and(|m| m.by_hand.may_be_foreign) => Reason::MayBeForeign { name, os },
        None => {
            let by = view.machine.map_or("", |m| m.provisioner.as_str());
            Reason::CannotBeTakenOver { name, os, by }
        }
    }
}

/// Whether no machine has ever joined, and none that answers has data of the cluster.
fn is_not_started(cx: &Machines<'_>) -> bool {
    let has_begun = |view: &MachineView<'_>| {
        view.history.joined.is_some() || view.probe.is_some_and(|probe| probe.datastore || probe.kubelet)
    };
    cx.api.is_none() && !cx.views.values().any(has_begun)
}

/// Returns the number of answering control planes and their total, if this control plane is silent and the others have no quorum.
pub fn find_lost_quorum(view: &MachineView<'_>, cx: &Machines<'_>) -> Option<(usize, usize)> {
    let servers = cx.views.values().filter(|view| view.joined_as_control_plane());
    let (silent, others): (Vec<&MachineView<'_>>, Vec<&MachineView<'_>>) =
        servers.partition(|view| view.probe.is_none());
    let is_lost = cx.api.is_none() && view.joined_as_control_plane() && silent.len() >= others.len();
    is_lost.then_some((others.len(), silent.len() + others.len()))
}

/// Whether the machine is the only control plane that has joined the cluster, and the API server does not answer.
fn is_last_copy(view: &MachineView<'_>, cx: &Machines<'_>) -> bool {
    let mut others = cx.views.values().filter(|other| other.name != view.name);
    cx.api.is_none() && view.joined_as_control_plane() && !others.any(|other| other.joined_as_control_plane())
}

/// A silence shorter than this is reported without its length: "for 0s" would say nothing.
const REPORTED_SILENCE_MIN: SignedDuration = SignedDuration::from_mins(1);

/// How long a machine may take from the end of its installation to its first answer before that is reported.
const FIRST_BOOT_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// Whether the machine is probably still booting for the first time after its installation.
pub fn is_in_first_boot(view: &MachineView<'_>, cx: &Machines<'_>) -> bool {
    let installed = view.history.provisioned.as_ref().map(|p| p.at);
    view.history.joined.is_none() && installed.is_some_and(|at| cx.now < at + FIRST_BOOT_TIMEOUT)
}

fn explain_needed_erasure(view: &MachineView<'_>, cx: &Machines<'_>) -> Reason {
    let (name, os) = (view.name.clone(), view.describe_os());
    let mark = view.probe.and_then(|p| p.mark.as_ref());
    // This comes before any advice about disks, which only matters once the user has decided against keeping the cluster.
    if view.holds_kubernetes()
        && mark.is_none()
        && !view.was_provisioned()
        && cx.approved_erase_scope(view.name).is_none()
    {
        return match view.probe.and_then(|probe| probe.os.nixos_release()) {
            Some(_) => Reason::RunsKubernetes { name },
            None => Reason::RunsKubernetesWithoutNixos { name, os },
        };
    }
    // A machine that still has its system should rather be booted from its disk.
    let is_to_be_erased = mark.is_none() || cx.approved_erase_scope(view.name).is_some();
    if let Some(reason) = super::disk::find_doubtful_disk(cx, view).filter(|_| is_to_be_erased) {
        return reason;
    }
    if let Some((path, disk)) = find_misplaced_data_disk(view) {
        return Reason::SystemDiskIsDataDisk { name, path: path.to_owned(), disk: disk.to_string() };
    }
    let is_named = cx.approved_erase_scope(view.name).is_some();
    if may_hide_unrecorded_data(view, cx) {
        return Reason::MayHideUnrecordedData { name };
    }
    // `--erase` would be refused next.
    let is_hidden = view.joined_as_control_plane() && view.has_datastore() == Known::Unknown;
    if is_hidden && cx.api.is_none() && !is_named {
        return Reason::MayHideData { name, os };
    }
    let is_new = mark.is_none() && !view.was_provisioned();
    if required_erase_scope(view, cx) == EraseScope::All
        && (is_named || is_new)
        && let (Some(machine), Some(probe)) = (view.machine, view.probe)
        && let Some(path) = machine.disks.data.iter().find(|path| is_foreign(probe, path))
    {
        return Reason::DataDiskIsUsed { name, path: path.clone() };
    }
    if view.has_our_mark(cx.cluster) && !is_named {
        return Reason::WasInstalled { name, os };
    }
    if let Some(mark) = mark.filter(|_| !is_named) {
        return Reason::IsInstalledAs { name, os, whose: format!("{}/{}", mark.cluster, mark.machine) };
    }
    if view.was_provisioned() && !is_named {
        return Reason::WasInstalled { name, os };
    }
    if is_installed(view) && !is_named {
        return Reason::HasOurLayout { name };
    }
    match is_named || matches!(view.probe.map(|p| &p.os), Some(Os::Installer)) {
        true => Reason::DisksAreUsed { name, content: describe_used_disk(view) },
        false => Reason::RunsSomethingElse { name, os },
    }
}

/// The content of the first disk that an installation would erase, and that holds data of another system.
fn describe_used_disk(view: &MachineView<'_>) -> String {
    let used = view.machine.zip(view.probe).and_then(|(machine, probe)| {
        let path = machine.disks.list_erased(EraseScope::All).find(|path| is_foreign(probe, path))?;
        probe.hardware.disks.iter().find(|disk| disk.has_path(path))
    });
    let other = if view.has_datastore() == Known::Known(true) {
        "the etcd data of another cluster"
    } else {
        "unknown data"
    };
    used.map_or_else(|| other.to_owned(), Disk::describe_content)
}

fn explain_unmanaged_machine(view: &MachineView<'_>, cx: &Machines<'_>) -> Reason {
    let (name, os) = (view.name.clone(), view.describe_os());
    let mark = view.probe.and_then(|p| p.mark.as_ref());
    if let Some(member) = find_other_member(view, cx) {
        let is_configured =
            |other: &MachineView<'_>| other.name.as_str() == member && other.machine.is_some();
        let at = view.machine.and_then(|machine| machine.ssh.host.clone());
        let at = at.filter(|_| cx.views.values().any(is_configured));
        let member = member.to_owned();
        return match at {
            Some(at) => Reason::AddressOfOther { name, member, at },
            None => Reason::IsOtherMember { name, member },
        };
    }
    if let Some(mark) = mark.filter(|_| !view.was_provisioned() && !view.has_our_mark(cx.cluster)) {
        return Reason::IsOfOtherCluster { name, os, whose: format!("{}/{}", mark.cluster, mark.machine) };
    }
    let uuid = view.probe.map_or("", |p| &p.hardware.uuid);
    let known =
        view.history.provisioned.as_ref().and_then(|p| p.uuid.as_deref()).filter(|known| *known != uuid);
    let macs = view.probe.map(|probe| &probe.hardware.macs);
    let other_card = view.machine.and_then(|machine| machine.mac);
    let other_card = other_card.filter(|mac| macs.is_some_and(|macs| !macs.contains(mac)));
    if view.has_our_mark(cx.cluster) && known.is_none() && other_card.is_none() {
        return explain_needed_erasure(view, cx);
    }
    let installed = view.history.provisioned.as_ref().map(|known| &known.installation);
    if view.is_provisioned(cx.cluster) && mark.map(|mark| &mark.installation) == installed {
        return match other_card {
            Some(mac) => {
                Reason::HasOtherCard { name, mac: mac.to_string(), has: macs.into_iter().flatten().collect() }
            }
            None => Reason::HasOtherMainboard {
                name,
                is: uuid.to_owned(),
                had: known.unwrap_or_default().to_owned(),
            },
        };
    }
    let sign = match (mark, known, other_card) {
        (_, Some(had), _) => Sign::OtherUuid { name: name.clone(), is: uuid.to_owned(), had: had.to_owned() },
        (_, None, Some(mac)) => Sign::OtherNetworkCard { mac },
        (Some(mark), None, None) => Sign::OtherMark { whose: format!("{}/{}", mark.cluster, mark.machine) },
        (None, None, None) => Sign::NoMark { os },
    };
    let remedy = match (view.was_provisioned(), other_card) {
        (true, None) => Replacement::Replace { name: name.clone() },
        (true, Some(_)) => Replacement::ChangeMacAndReplace { name: name.clone() },
        (false, _) => Replacement::ChangeMac,
    };
    Reason::IsAnother { name, sign, remedy }
}
