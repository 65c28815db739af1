//! Compares what a command has done and claimed with what the user has asked for. The simulation itself watches the writes, the
//! quorum, the data disks and the drains; this file knows the commands, which the simulation does not see.

use std::collections::BTreeSet;

use nix8s_core::model::MachineName;
use nix8s_core::state::observed::Cordon;
use nix8s_sim::alter::OTHER_CLUSTER;
use nix8s_sim::world::Ms;
use nix8s_sim::world::SECOND;
use nix8s_sim::world::World;
use nix8s_sim::world::host::Host;
use nix8s_sim::world::host::Running;
use nix8s_sim::world::host::SwitchState;
use serde_json::Value;

use crate::account::Account;
use crate::action::APPLY;
use crate::config::Config;
use crate::play::Problem;
use crate::play::name_machine;
use crate::site::Answer;
use crate::site::Site;

/// One command, with the world before and after it.
pub struct Change<'c> {
    pub line: &'c str,
    pub config: &'c Config,
    /// When the command began. `before` is later if the command was suspended.
    pub began: Ms,
    pub site: &'c Site,
    pub answer: &'c Answer,
    pub before: &'c World,
    pub after: &'c World,
}

/// What the user has asked for so far, as the user remembers it.
#[derive(Default)]
pub struct Intent {
    account: Account,
    /// The machines that `node delete` has named.
    deleted: BTreeSet<MachineName>,
    /// The deleted machines that a successful `apply` has removed since.
    removed: BTreeSet<MachineName>,
    /// The machines that `--lost` has named.
    pub lost: BTreeSet<MachineName>,
    /// The configuration, as long as no other one was approved.
    deployed: Option<Config>,
    /// Whether the user has rolled `deployed` back.
    is_held: bool,
    /// Whether the second computer has run a command. After `reset`, the first computer knows no more than a second one.
    has_two_computers: bool,
}

pub fn require(holds: bool, problem: &str) -> Result<(), Problem> {
    if holds { Ok(()) } else { Err(problem.to_owned()) }
}

pub fn has_switched(before: &Host, after: &Host) -> bool {
    after.switch.as_ref().is_some_and(|new| before.switch.as_ref().is_none_or(|old| old.nonce != new.nonce))
}

/// Whether a machine has changed in a way that time alone cannot explain.
pub fn is_changed(before: &Host, after: &Host) -> bool {
    let may_roll_back = before.switch.as_ref().is_some_and(|switch| switch.state == SwitchState::Unconfirmed);
    let [old, new] =
        [before, after].map(|host| host.installed.as_ref().map(|it| (&it.secrets, &it.procedure)));
    has_switched(before, after)
        || old != new
        || before.disks != after.disks
        || (before.kube.state.is_some() && after.kube.state.is_none())
        || (before.boots != after.boots && before.power && after.power && !may_roll_back)
}

pub fn is_of_other_cluster(host: &Host) -> bool {
    host.installed.iter().flat_map(|installed| &installed.mark).any(|mark| mark.cluster == OTHER_CLUSTER)
}

fn has_shared_record(host: &Host) -> bool {
    host.installed.as_ref().is_some_and(|installed| installed.shared_record.is_some())
}

impl Intent {
    pub fn new(config: &Config) -> Self {
        Self { deployed: Some(config.clone()), ..Self::default() }
    }

    pub fn judge(&mut self, change: &Change<'_>) -> Result<(), Problem> {
        change.after.common.violation.clone().map_or(Ok(()), Err)?;
        require(!change.answer.has_crashed, "nix8s has crashed")?;
        require(!change.answer.stderr.contains("bug in nix8s"), "the planner and its check disagree")?;
        self.account.judge(change)?;
        self.note_request(change);
        self.judge_machines(change)?;
        judge_cluster(change)?;
        if change.answer.code == Some(0) { judge_success(change) } else { Ok(()) }
    }

    fn note_request(&mut self, change: &Change<'_>) {
        let (words, has_succeeded) = (Vec::from_iter(change.line.split(' ')), change.answer.code == Some(0));
        self.lost.extend(change.list_values("--lost").map(name_machine));
        self.deployed.take_if(|deployed| change.is_approved_apply() && deployed != change.config);
        self.has_two_computers |= change.site.elsewhere || (words[0] == "reset" && has_succeeded);
        // With the last copy of the shared record, each computer loses the decisions of the other.
        if self.has_two_computers && !change.before.hosts.values().any(has_shared_record) {
            (self.deleted, self.removed, self.is_held) = Default::default();
        }
        match words[..] {
            ["node", "delete" | "replace", member, "--cancel"] if has_succeeded => {
                self.deleted.remove(&name_machine(member));
                self.removed.remove(&name_machine(member));
            }
            ["node", "delete", .., member] if has_succeeded => _ = self.deleted.insert(name_machine(member)),
            ["node", "undelete" | "replace", _] | ["reset", ..] => {
                (self.deleted, self.removed) = Default::default();
            }
            ["destroy", ..] => (self.deleted, self.removed, self.deployed) = Default::default(),
            ["rollback", "--yes"] => self.is_held |= has_succeeded,
            ["rollback", .., "--release" | "--cancel"] => self.is_held = false,
            ["apply", "--yes"] | ["apply", "--yes", "--remove", _] if has_succeeded => {
                let is_removed = |name: &&MachineName| {
                    change.config.members.contains(&name.as_str()[2..]) && !change.after.is_member(name)
                };
                self.removed = self.deleted.iter().filter(is_removed).cloned().collect();
            }
            _ => {}
        }
    }

    fn judge_machines(&self, change: &Change<'_>) -> Result<(), Problem> {
        for (name, before) in &change.before.hosts {
            let Some(after) = change.after.hosts.get(name) else { continue };
            let is_named = change
                .list_values("--erase")
                .any(|value| value.split(':').next().map(name_machine).as_ref() == Some(name));
            let has_faults = change.after.common.faults_until > change.began;
            require(
                !is_of_other_cluster(before)
                    || is_named
                    || !is_changed(
                        before,
                        &Host { boots: if has_faults { before.boots } else { after.boots }, ..after.clone() },
                    ),
                "a machine of another cluster was changed",
            )?;
            require(
                before.disks == after.disks || change.is_approved_apply(),
                "a machine was installed without an approved apply",
            )?;
            if has_switched(before, after) {
                let read_version =
                    |world: &World, host: &Host| world.systems.get(host.running()?)?.system.version.clone();
                let target = after
                    .switch
                    .as_ref()
                    .and_then(|switch| change.after.systems[&switch.to].system.version.clone());
                let is_way_back =
                    change.line.starts_with("restore") && target <= read_version(change.before, before);
                require(
                    change.is_approved_apply() || change.line.starts_with("rollback") || is_way_back,
                    "a system was deployed without approval",
                )?;
            }
            // A computer that cannot read the shared record does not know the hold, and may install a blank machine.
            let is_readable =
                |host: &Host| host.power && host.os == Running::NixOs && has_shared_record(host);
            let may_be_unknown = self.has_two_computers
                && before.installed.is_none()
                && !change.before.hosts.values().any(is_readable);
            if self.is_held
                && !may_be_unknown
                && self.deployed.is_some()
                && change.is_approved_apply()
                && change.config.members.contains(&name.as_str()[2..])
                && change.before.is_member(name)
            {
                let read_default =
                    |host: &Host| host.installed.as_ref().map(|installed| installed.default.clone());
                require(
                    read_default(before) == read_default(after),
                    "a system that was rolled back was deployed again",
                )?;
            }
            let is_back =
                self.removed.contains(name) && before.kube.state.is_none() && after.kube.state.is_some();
            require(!is_back || change.is_approved_apply(), "a removed machine takes part again")?;
        }
        Ok(())
    }
}

impl Change<'_> {
    /// The values of a flag on the command line.
    pub fn list_values(&self, flag: &str) -> impl Iterator<Item = &str> {
        self.line
            .split(' ')
            .zip(self.line.split(' ').skip(1))
            .filter(move |(word, _)| *word == flag)
            .map(|(_, value)| value)
    }

    /// Whether the command has succeeded while all copies of the shared record were within reach.
    pub fn has_shared_decision(&self) -> bool {
        let is_readable = |host: &Host| {
            host.os == Running::NixOs
                && host.is_reachable(self.before.now)
                && !is_of_other_cluster(host)
                && !self.is_skipped(&host.name)
        };
        let mut holders = self.before.hosts.values().filter(|host| has_shared_record(host)).peekable();
        self.answer.code == Some(0)
            && !self.answer.stderr.contains("only on this computer")
            && holders.peek().is_some()
            && holders.all(is_readable)
    }

    pub fn is_approved_apply(&self) -> bool {
        self.line.starts_with(APPLY) || self.line == "run"
    }

    pub fn is_skipped(&self, name: &MachineName) -> bool {
        self.config.skipped.contains(&name.as_str()[2..])
    }
}

fn judge_cluster(change: &Change<'_>) -> Result<(), Problem> {
    let Change { line, config, before, after, .. } = change;
    if let Some((old, new)) =
        before.common.etcd.as_ref().zip(after.common.etcd.as_ref()).filter(|(old, new)| old.id == new.id)
    {
        let has_removed = old.voters().any(|name| new.members.get(name) != old.members.get(name));
        let has_backup = after
            .common
            .backups
            .last()
            .is_some_and(|backup| backup.manifest.at.as_millisecond() >= change.began);
        require(
            !has_removed || has_backup || !change.is_approved_apply(),
            "an etcd member was removed without a backup",
        )?;
    }
    let is_cordoned =
        |world: &World, name| world.nodes.get(name).is_some_and(|node| node.cordon() != Cordon::None);
    let has_cordoned = after.nodes.keys().any(|name| is_cordoned(after, name) && !is_cordoned(before, name));
    require(
        !(*line == "run" && config.window && has_cordoned),
        "a node was drained outside the maintenance window",
    )
}

fn judge_success(change: &Change<'_>) -> Result<(), Problem> {
    let Change { line, after, .. } = change;
    // A fault may begin after the last observation, or too recently for Kubernetes to notice.
    let is_down = |name: &MachineName| {
        after
            .hosts
            .get(name)
            .is_some_and(|host| !host.health.well && host.health.since < after.now - 120 * SECOND)
    };
    if [APPLY, "start"].contains(line) {
        let is_managed = |name: &MachineName| {
            change.config.members.contains(&name.as_str()[2..]) && !change.is_skipped(name)
        };
        let mut nodes =
            after.nodes.iter().filter(|(name, node)| is_managed(name) && !node.to_node_seen().is_paused());
        require(nodes.all(|(name, _)| !is_down(name)), "false success: a node is down")?;
        let mut voters = after.common.etcd.iter().flat_map(|etcd| etcd.voters());
        require(
            voters.all(|name| !is_down(name) && !after.hosts[name].kube.has_etcd_crashed),
            "false success: an etcd member is down",
        )?;
    }
    if *line == "shutdown --yes" {
        let mut running =
            after.hosts.values().filter(|host| host.kube.active && host.is_reachable(after.now));
        require(running.next().is_none(), "false success: a member is still running")?;
    }
    if line.starts_with("destroy") {
        require(!after.has_quorum(), "false success: etcd still has a quorum")?;
    }
    if *line == "rollback --yes" {
        let list: Value =
            serde_json::from_str(&change.site.run("rollback --list", change.config).stdout).unwrap();
        let held = list["runs"].as_array().unwrap().iter().find(|run| run["held"] == true);
        for name in after
            .nodes
            .keys()
            .filter(|name| change.config.members.contains(&name.as_str()[2..]) && !change.is_skipped(name))
        {
            let (wanted, runs) =
                (held.and_then(|run| run["systems"][name.as_str()].as_str()), after.hosts[name].running());
            require(
                wanted.is_none() || wanted == runs.map(|path| path.as_str()),
                "false success: a node runs another system",
            )?;
            let boots = after.hosts[name].installed.as_ref().map(|installed| installed.default.as_str());
            require(wanted.is_none() || wanted == boots, "false success: a node would boot another system")?;
        }
    }
    Ok(())
}
