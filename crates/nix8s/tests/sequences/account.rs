//! The user's own account of requests and approvals, made from command lines and answers only. Each erasure and each removal needs
//! an entry, and each entry ends as done, cancelled or reported.

use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_sim::world::World;
use nix8s_sim::world::host::Content;
use nix8s_sim::world::host::Host;
use serde_json::Value;

use crate::action::APPLY;
use crate::judge::Change;
use crate::judge::has_switched;
use crate::judge::require;
use crate::play::Problem;
use crate::play::name_machine;

#[derive(Default)]
pub struct Account {
    entries: Vec<Entry>,
    /// The machines that the user has ever declared lost or replaced.
    given_up: BTreeSet<MachineName>,
    /// The machines whose requested removal has happened. A restore may bring their Nodes back.
    removed: BTreeSet<MachineName>,
}

struct Entry {
    machine: MachineName,
    wish: Wish,
    /// Whether the data disks may be erased.
    erases_data: bool,
    /// Whether the command ran on the second computer.
    elsewhere: bool,
    /// Whether nix8s owes the work. A killed command may have recorded its request or not, so the entry only permits the work.
    is_promised: bool,
    /// Whether the other computer can know the request.
    is_shared: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wish {
    Removal,
    Reinstallation,
    Rebuild,
    Renewal,
    Reboot,
}

impl Account {
    pub fn judge(&mut self, change: &Change<'_>) -> Result<(), Problem> {
        self.note_command(change)?;
        for (name, before) in &change.before.hosts {
            let Some(after) = change.after.hosts.get(name) else { continue };
            self.judge_erasure(change, before, after)?;
            self.judge_removal(change, before, after)?;
            // The simulation has this from nix8s's history, and would excuse lost writes with it.
            require(
                !after.kube.is_given_up || self.given_up.contains(name),
                "a machine counts as lost without a request",
            )?;
        }
        self.close_entries(change);
        self.judge_promises(change)
    }

    fn note_command(&mut self, change: &Change<'_>) -> Result<(), Problem> {
        let words = Vec::from_iter(change.line.split(' '));
        let (elsewhere, is_accepted) = (change.site.elsewhere, change.answer.code == Some(0));
        self.given_up.extend(change.list_values("--lost").map(name_machine));
        let (wish, rest) = match &words[..] {
            ["node", "delete" | "replace" | "undelete", rest @ ..] => (Wish::Removal, rest),
            ["node", "reinstall", rest @ ..] => (Wish::Reinstallation, rest),
            ["node", "rebuild", rest @ ..] => (Wish::Rebuild, rest),
            ["certs", "renew", ..] => (Wish::Renewal, &[][..]),
            ["reboot", rest @ ..] if !rest.contains(&"--yes") => (Wish::Reboot, rest),
            // These commands announce that they discard the state of this computer.
            ["reset" | "destroy", ..] => {
                self.entries.iter_mut().for_each(|entry| entry.is_promised &= entry.elsewhere != elsewhere);
                return Ok(());
            }
            _ => return Ok(()),
        };
        let machines = match rest.iter().find(|word| !word.starts_with("--")) {
            Some(member) => vec![name_machine(member)],
            None if is_accepted => list_answered_machines(change),
            None => change.before.hosts.keys().cloned().collect(),
        };
        let is_meant = |entry: &Entry| entry.wish == wish && machines.contains(&entry.machine);
        let cancels = words.iter().any(|word| ["--cancel", "--undo", "undelete"].contains(word));
        if change.answer.code == Some(USAGE_ERROR) {
            return Ok(());
        }
        if cancels && is_accepted && wish == Wish::Reinstallation {
            require(self.entries.iter().any(is_meant), "false success: nothing was cancelled")?;
        }
        // A new request takes the place of the old request, as far as both computers can know that.
        let is_shared = change.has_shared_decision();
        self.entries.retain(|entry| {
            !(is_meant(entry) && is_shared && (entry.is_shared || entry.elsewhere == elsewhere))
        });
        self.entries.iter_mut().for_each(|entry| entry.is_promised &= !is_meant(entry));
        if words[1] == "replace" {
            self.given_up.extend(machines.clone());
        }
        for machine in machines {
            if !cancels {
                let erases_data = change.list_values("--erase").any(|scope| scope == "all");
                self.entries.push(Entry {
                    machine,
                    wish,
                    erases_data,
                    elsewhere,
                    is_promised: is_accepted,
                    is_shared,
                });
            } else if wish == Wish::Removal && is_shared {
                self.removed.remove(&machine);
            }
        }
        Ok(())
    }

    /// Whether the machine may be erased, and if so, whether that includes its data disks.
    fn find_erase_approval(&self, change: &Change<'_>, name: &MachineName) -> Option<bool> {
        let flags = change.list_values("--erase").map(|value| value.split_once(':').unwrap_or((value, "")));
        let flags =
            flags.filter(|(member, _)| name_machine(member) == *name).map(|(_, scope)| scope == "all");
        let entries = self
            .list_entries(name, Wish::Reinstallation)
            .filter(|entry| entry.elsewhere == change.site.elsewhere);
        flags.chain(entries.map(|entry| entry.erases_data)).max()
    }

    fn list_entries(&self, name: &MachineName, wish: Wish) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.machine == *name && entry.wish == wish)
    }

    fn judge_erasure(&self, change: &Change<'_>, before: &Host, after: &Host) -> Result<(), Problem> {
        let approval = self.find_erase_approval(change, &before.name);
        for disk in
            before.disks.iter().filter(|disk| disk.content != Content::Empty && !after.disks.contains(disk))
        {
            require(!before.lived || approval.is_some(), "a machine was erased without a request")?;
            require(!disk.data || approval == Some(true), "a data disk was erased without a request")?;
        }
        Ok(())
    }

    fn judge_removal(&self, change: &Change<'_>, before: &Host, after: &Host) -> Result<(), Problem> {
        let (name, member) = (&before.name, &before.name.as_str()[2..]);
        let Some(node) = change.before.nodes.get(name) else { return Ok(()) };
        let has_left = change.after.nodes.get(name).is_none_or(|after| after.uid != node.uid)
            || after.kube.state.is_none();
        // A machine that has lost its state or its etcd member leaves only to join again.
        let is_voter = change.before.common.etcd.as_ref().is_some_and(|etcd| etcd.members.contains_key(name));
        let was_whole = before.kube.state.is_some()
            && (!node.control_plane || (is_voter && before.kube.datastore.is_some()));
        let is_whole_cluster =
            ["destroy", "restore", "recover"].iter().any(|command| change.line.starts_with(command))
                || has_new_cluster(change);
        if !has_left || !was_whole || is_whole_cluster || self.find_erase_approval(change, name).is_some() {
            return Ok(());
        }
        let names = |flag| change.list_values(flag).any(|member| name_machine(member) == *name);
        let is_requested = self.list_entries(name, Wish::Removal).next().is_some()
            || self.removed.contains(name)
            || !change.config.members.contains(member)
            || (change.config.is_control_plane(member) != node.control_plane && names("--node"));
        require(is_requested, "a member was removed without a request")?;
        require(
            change.is_approved_apply() && (!change.config.default_policy || names("--remove")),
            "a member was removed without approval",
        )
    }

    fn close_entries(&mut self, change: &Change<'_>) {
        if has_new_cluster(change) {
            return self.entries.clear();
        }
        let Self { entries, removed, .. } = self;
        entries.retain_mut(|Entry { machine, wish, is_promised, .. }| {
            let (Some(before), Some(after)) =
                (change.before.hosts.get(machine), change.after.hosts.get(machine))
            else {
                return true;
            };
            let read_uid = |world: &World| world.nodes.get(machine).map(|node| node.uid.clone());
            let is_done = match wish {
                Wish::Removal => {
                    !change.after.is_member(machine)
                        || read_uid(change.before) != read_uid(change.after)
                        || before.disks != after.disks
                }
                Wish::Reinstallation => {
                    after.lived && (!before.lived || read_installation(before) != read_installation(after))
                }
                Wish::Rebuild => {
                    change.is_approved_apply() && (has_switched(before, after) || after.held.is_some())
                }
                Wish::Renewal => {
                    before.kube.certificates_end != after.kube.certificates_end
                        || before.kube.start != after.kube.start
                }
                Wish::Reboot => before.boots != after.boots,
            };
            let warning = format!("{} of {machine} that", format!("{wish:?}").to_lowercase());
            *is_promised &=
                ![&change.answer.stdout, &change.answer.stderr].iter().any(|text| text.contains(&warning));
            removed.extend((is_done && *wish == Wish::Removal).then(|| machine.clone()));
            !is_done
        });
    }

    fn judge_promises(&self, change: &Change<'_>) -> Result<(), Problem> {
        if change.line != APPLY || change.answer.code != Some(0) {
            return Ok(());
        }
        let notes =
            Vec::from_iter(change.answer.stderr.lines().filter(|line| line.starts_with("Still requested")));
        for Entry { machine, wish, .. } in
            self.entries.iter().filter(|entry| entry.is_promised && entry.elsewhere == change.site.elsewhere)
        {
            let is_paused =
                change.after.nodes.get(machine).is_some_and(|node| node.to_node_seen().is_paused());
            let is_reported = (is_paused || change.is_skipped(machine))
                && notes.iter().any(|note| note.contains(machine.as_str()));
            require(is_reported, &format!("false success: a request was dropped ({wish:?})"))?;
        }
        Ok(())
    }
}

/// The exit code of a command that has refused its request.
const USAGE_ERROR: i32 = 64;

fn read_installation(host: &Host) -> Option<&String> {
    Some(&host.installed.as_ref()?.mark.as_ref()?.installation)
}

fn has_new_cluster(change: &Change<'_>) -> bool {
    let [before, after] =
        [change.before, change.after].map(|world| world.common.etcd.as_ref().map(|etcd| etcd.id));
    after.is_some() && before != after
}

fn list_answered_machines(change: &Change<'_>) -> Vec<MachineName> {
    let answers = serde_json::Deserializer::from_str(&change.answer.stdout).into_iter::<Value>();
    answers.filter_map(|answer| answer.unwrap()["machine"].as_str().map(name_machine)).collect()
}
