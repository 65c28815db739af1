//! Ends a sequence as a careful user would: repairs the hardware, and follows the remedies until the cluster is healthy.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::planner::plan::ReasonKind;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_sim::alter;
use nix8s_sim::world::host::Running;

use crate::action::APPLY;
use crate::judge::is_of_other_cluster;
use crate::play::Play;
use crate::play::Problem;
use crate::play::name_machine;
use crate::site::Answer;

/// A remedy that is offered a third time, with no new remedy in between, leads in a circle.
const TRIES_MAX: u32 = 2;
const APPLIES_MAX: u32 = 100;
/// Long enough for a machine to roll an unconfirmed switch back, in milliseconds.
const ROLLBACK_TIME: i64 = 1_800_000;

impl Play<'_> {
    pub fn settle(&mut self) -> Result<(), Problem> {
        self.log.push("The hardware is repaired, and the remedies are followed.".to_owned());
        self.repair_hardware()?;
        let mut tries: BTreeMap<String, u32> = BTreeMap::new();
        let mut situations = BTreeSet::new();
        let mut wants_encryption = self.config.encryption;
        for _ in 0..APPLIES_MAX {
            self.await_boots();
            let answer = self.run(APPLY)?;
            // A machine that was skipped for a procedure must catch up afterwards.
            let is_unfinished =
                answer.waits.iter().any(|wait| wait.kind == ReasonKind::ProcedureIsUnfinished);
            if !is_unfinished && !std::mem::take(&mut self.config.skipped).is_empty() {
                continue;
            }
            if answer.code == Some(0) {
                // An encryption that a remedy has postponed must work now.
                if std::mem::take(&mut wants_encryption) && !self.config.encryption {
                    self.config.encryption = true;
                    continue;
                }
                return if self.world.has_quorum() {
                    Ok(())
                } else {
                    Err("false success: there is no cluster".to_owned())
                };
            }
            let open = answer.waits.iter().filter(|wait| wait.cause.resolved_by() != ResolvedBy::Info);
            let kinds: BTreeSet<String> = open.map(|wait| format!("{:?}", wait.kind)).collect();
            // A remedy that came too early deserves another try in a new situation.
            if situations.insert(kinds.clone()) {
                tries.values_mut().for_each(|count| *count = 1);
            }
            // After a rollback or a failed step, `apply` has no wait and asks to be run again.
            let may_repeat = answer.waits.is_empty() && tries.insert(APPLY.to_owned(), 1).is_none();
            if !self.undo_mistakes(&answer) && !self.follow_remedy(APPLY, &answer, &mut tries)? && !may_repeat
            {
                return Err(format!("no remedy leads out of {}", Vec::from_iter(kinds).join(", ")));
            }
        }
        Err("the remedies never end".to_owned())
    }

    fn repair_hardware(&mut self) -> Result<(), Problem> {
        self.config.skipped.clear();
        for (name, host) in self.world.hosts.clone() {
            if is_of_other_cluster(&host) {
                self.alter_world(alter::toggle_other_cluster, &name);
            }
            if host.operator_cut.max(host.peers_cut).max(host.full).max(host.skewed) > self.world.now {
                self.alter_world(alter::repair_machine, &name);
            }
            // The simulation cannot run a former etcd.
            let has_former_etcd = host.kube.datastore.is_some()
                && self.world.common.etcd.as_ref().is_some_and(|etcd| !etcd.members.contains_key(&name));
            if (!host.power || has_former_etcd) && self.intent.lost.contains(&name) {
                if self.config.members.contains(&name.as_str()[2..]) {
                    self.run(&format!("simulate new-disk {name}"))?;
                } else {
                    self.alter_world(alter::power_off, &name);
                }
            } else if !host.power
                || (matches!(host.os, Running::Installer | Running::Foreign(_)) && host.installed.is_some())
            {
                self.alter_world(alter::power_on, &name);
            }
        }
        Ok(())
    }

    /// Simulated time does not pass between commands, but a user would wait for a machine or an API server that is starting.
    fn await_boots(&mut self) {
        if let Some(up_at) = self
            .world
            .hosts
            .values()
            .map(|host| host.up_at)
            .chain([self.world.common.api_failing])
            .filter(|at| (self.world.now..self.world.now + 600_000).contains(at))
            .max()
        {
            self.world.advance(up_at);
            self.site.write_world(&self.world);
        }
    }

    /// Corrects a wrong network card or wrong disk names, once `apply` has had the chance to stumble over them.
    fn undo_mistakes(&mut self, answer: &Answer) -> bool {
        let w1 = name_machine("w1");
        let is_swapped =
            self.world.hosts[&w1].disks.iter().any(|disk| disk.data && disk.paths[0] == "/dev/sda");
        if is_swapped {
            self.alter_world(alter::swap_disk_names, &w1);
        }
        let has_renamed = self.rename_card(answer);
        std::mem::take(&mut self.config.other_card) || is_swapped || has_renamed
    }

    /// Configures the new name of w2's network card, if this answer is the first that asks for it.
    fn rename_card(&mut self, answer: &Answer) -> bool {
        let w2 = Some(name_machine("w2"));
        let must_rename = !self.config.renamed_card
            && answer.waits.iter().any(|wait| {
                matches!(wait.kind, ReasonKind::DoesNotFit | ReasonKind::DoesNotFitAlone)
                    && wait.machine == w2
            });
        self.config.renamed_card |= must_rename;
        must_rename
    }

    /// Follows the remedies of an answer until one of them works. Returns whether anything was left to try.
    fn follow_remedy(
        &mut self,
        line: &str,
        answer: &Answer,
        tries: &mut BTreeMap<String, u32>,
    ) -> Result<bool, Problem> {
        // The data is on a machine that was declared lost by mistake.
        let needs_removed =
            self.world.has_quorum() && answer.waits.iter().any(|wait| wait.kind == ReasonKind::DataIsGone);
        // A paused machine is no problem in itself, but other machines may wait for it.
        let open = answer.waits.iter().filter(|wait| {
            wait.cause.resolved_by() != ResolvedBy::Info
                || wait.kind == ReasonKind::IsPaused
                || (needs_removed && wait.kind == ReasonKind::WasRemoved)
        });
        let remedies = open.flat_map(|wait| &wait.remedies).chain(&answer.remedies);
        let mut commands: Vec<String> =
            remedies.filter_map(|remedy| self.choose_command(line, remedy)).collect();
        commands.sort_by_key(|command| (command.starts_with("destroy"), tries.get(command).copied()));
        let Some(command) = commands.into_iter().find(|command| tries.get(command) < Some(&TRIES_MAX)) else {
            return Ok(false);
        };
        // A remedy that was never tried before may clear the way for the earlier ones.
        if !tries.contains_key(&command) {
            tries.values_mut().for_each(|count| *count = 1);
        }
        *tries.entry(command.clone()).or_default() += 1;
        if let Some(version) = command.strip_prefix("edit version ") {
            self.log.push(command.clone());
            self.config.version = version.to_owned();
            return Ok(true);
        }
        if let Some(member) = command.strip_prefix("edit skip c-") {
            self.log.push(command.clone());
            self.config.edit(&["skip", member]);
            return Ok(true);
        }
        if command == "edit encryption" {
            self.log.push(command);
            self.config.encryption = false;
            return Ok(true);
        }
        if command == "edit members" {
            self.site.copy_approved_members();
            self.config.members.extend(
                self.world
                    .hosts
                    .keys()
                    .map(|name| name.as_str()[2..].to_owned())
                    .filter(|member| member != "w9"),
            );
            return Ok(true);
        }
        let mut answer = self.run(&command)?;
        // A restore asks the user to wait for unconfirmed switches.
        if command.starts_with("restore")
            && answer.code != Some(0)
            && self.world.hosts.values().any(|host| host.switch.is_some())
        {
            self.world.advance(self.world.now + ROLLBACK_TIME);
            self.site.write_world(&self.world);
            answer = self.run(&command)?;
        }
        if answer.code != Some(0) && !self.rename_card(&answer) {
            self.follow_remedy(&command, &answer, tries)?;
        }
        Ok(true)
    }

    /// The command for a remedy that `line` has offered; `None` if the remedy would give up data or a machine that is still there.
    fn choose_command(&self, line: &str, remedy: &Remedy) -> Option<String> {
        let world = &self.world;
        let has_data = world
            .common
            .etcd
            .iter()
            .flat_map(|etcd| etcd.voters())
            .any(|name| world.find_log_end(name).is_some());
        let is_there = |machine: &str| {
            world
                .hosts
                .get(&name_machine(machine))
                .is_some_and(|host| host.power && host.kube.state.is_some())
        };
        let text = remedy.to_string().replace(['`', '\''], "");
        let command = match remedy {
            Remedy::Restore { .. } if has_data => return None,
            Remedy::Destroy { .. }
                if has_data && !self.log.iter().any(|line| line.starts_with("$ nix8s destroy")) =>
            {
                return None;
            }
            Remedy::DeclareLost { machine } | Remedy::Replace { machine } if is_there(machine) => {
                return None;
            }
            Remedy::CancelRequest { .. } if line.starts_with(APPLY) => return None,
            Remedy::Apply
            | Remedy::Adopt
            | Remedy::Renumber { .. }
            | Remedy::StartOn { .. }
            | Remedy::ShutDown { .. }
            | Remedy::EraseAll { .. }
            | Remedy::AllowByPolicy { .. }
            | Remedy::AcceptOutage { .. }
            | Remedy::AllowOutage => return None,
            Remedy::KeepConfigured => return Some("edit members".to_owned()),
            Remedy::Skip { machine } => return Some(format!("edit skip {machine}")),
            Remedy::PostponeEncryption => return Some("edit encryption".to_owned()),
            Remedy::SetVersion { version } => return Some(format!("edit version {version}")),
            Remedy::RestartOn { .. }
            | Remedy::LeaveBehind { .. }
            | Remedy::AcceptOtherCluster
            | Remedy::Cancel => {
                return (!line.contains(&text)).then(|| format!("{line} {text}"));
            }
            Remedy::TakePart { machine } => return Some(line.replace(&format!(" --lost {machine}"), "")),
            _ => match remedy.format_apply_flag() {
                // One run may need several approvals.
                Some(flag)
                    if line.starts_with(APPLY) && !line.contains(&flag) && !line.contains("--erase") =>
                {
                    return Some(format!("{line} {flag}"));
                }
                Some(flag) => return Some(format!("{APPLY} {flag}")),
                None => text.split_once("nix8s ").expect("all other remedies are commands").1,
            },
        };
        Some(match command.split(' ').next() {
            Some("restore" | "recover" | "certs" | "destroy") => format!("{command} --confirm c"),
            Some("secrets" | "reboot") => format!("{command} --yes"),
            _ => command.to_owned(),
        })
    }
}
