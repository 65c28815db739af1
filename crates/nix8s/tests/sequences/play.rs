//! Plays one sequence, and has every command judged.

use nix8s_core::model::MachineName;
use nix8s_sim::alter;
use nix8s_sim::world::FOR_EVER;
use nix8s_sim::world::Ms;
use nix8s_sim::world::World;

use crate::config::Config;
use crate::judge::Change;
use crate::judge::Intent;
use crate::sequence::Fault;
use crate::sequence::Move;
use crate::sequence::Sequence;
use crate::site::Answer;
use crate::site::Process;
use crate::site::Site;

/// What has gone wrong. Sequences with the same text show the same bug.
pub type Problem = String;

pub struct Play<'s> {
    pub site: &'s mut Site,
    pub config: Config,
    /// The configuration before the latest edit.
    previous: Config,
    pub world: World,
    pub intent: Intent,
    /// The commands so far, with their answers.
    pub log: Vec<String>,
    /// The number of steps of the latest command.
    pub steps: u64,
}

/// A command that has begun.
pub struct Job {
    pub line: String,
    config: Config,
    elsewhere: bool,
    began: Ms,
    process: Process,
}

pub fn name_machine(member: &str) -> MachineName {
    format!("c-{}", member.trim_start_matches("c-")).parse().unwrap()
}

impl<'s> Play<'s> {
    pub fn new(site: &'s mut Site, Sequence(shape, _): &Sequence) -> Self {
        let config = site.install(*shape);
        Self {
            world: site.read_world(),
            site,
            intent: Intent::new(&config),
            previous: config.clone(),
            config,
            log: Vec::new(),
            steps: 0,
        }
    }

    pub fn make_moves(&mut self, Sequence(_, moves): &Sequence) -> Result<(), Problem> {
        moves.iter().try_for_each(|next| self.make_move(next))
    }

    fn make_move(&mut self, Move { action, elsewhere, outdated, fault }: &Move) -> Result<(), Problem> {
        self.site.move_to(*elsewhere);
        let mut parts = action.split("; ").peekable();
        while let Some(part) = parts.next() {
            match Vec::from_iter(part.split(' '))[..] {
                ["edit", "undo"] => self.config = self.previous.clone(),
                ["edit", ref words @ ..] => {
                    self.previous = self.config.clone();
                    self.config.edit(words);
                }
                ["accident", "swap-disks", member] => {
                    self.alter_world(alter::swap_disk_names, &name_machine(member));
                }
                ["accident", "rescue", member] => {
                    self.alter_world(alter::boot_rescue_system, &name_machine(member));
                }
                ["accident", "crash-etcd", member] => {
                    self.alter_world(alter::crash_etcd, &name_machine(member));
                }
                ["accident", "other-cluster", member] => {
                    self.alter_world(alter::toggle_other_cluster, &name_machine(member));
                }
                ["accident", state @ ("offline" | "online")] => {
                    let until = if state == "offline" { FOR_EVER } else { 0 };
                    self.world.hosts.values_mut().for_each(|host| host.operator_cut = until);
                    self.site.write_world(&self.world);
                }
                ["simulate", ..] => drop(self.run(part)?),
                _ => {
                    let config = if *outdated { self.previous.clone() } else { self.config.clone() };
                    self.run_with(part, &config, fault.as_ref().filter(|_| parts.peek().is_none()))?;
                }
            }
        }
        Ok(())
    }

    pub fn alter_world(&mut self, change: fn(&mut World, &MachineName), name: &MachineName) {
        change(&mut self.world, name);
        self.site.write_world(&self.world);
    }

    pub fn run(&mut self, line: &str) -> Result<Answer, Problem> {
        self.run_with(line, &self.config.clone(), None)
    }

    fn run_with(&mut self, line: &str, config: &Config, fault: Option<&Fault>) -> Result<Answer, Problem> {
        let mut job = self.start_job(line, config, fault);
        match self.take_turn(&mut job)? {
            Some(answer) => Ok(answer),
            None => self.add_rival(job, fault.unwrap()),
        }
    }

    pub fn start_job(&self, line: &str, config: &Config, fault: Option<&Fault>) -> Job {
        Job {
            line: line.to_owned(),
            config: config.clone(),
            elsewhere: self.site.elsewhere,
            began: self.world.now,
            process: self.site.start(line, config, fault),
        }
    }

    /// Lets a command work until it ends or suspends itself, and judges what it has done meanwhile.
    pub fn take_turn(&mut self, job: &mut Job) -> Result<Option<Answer>, Problem> {
        let Job { line, config, elsewhere, began, process } = job;
        if self.site.elsewhere != *elsewhere {
            self.site.move_to(*elsewhere);
        }
        let answer = process.take_turn();
        let before = std::mem::replace(&mut self.world, self.site.read_world());
        answer.iter().for_each(|answer| self.log_answer(line, answer));
        if line.starts_with("simulate") {
            return Ok(answer);
        }
        let unfinished = Answer::default();
        let change = Change {
            line,
            config,
            began: *began,
            site: self.site,
            answer: answer.as_ref().unwrap_or(&unfinished),
            before: &before,
            after: &self.world,
        };
        self.intent.judge(&change)?;
        if let Some(member) = line.strip_prefix("node accept ").filter(|_| change.has_shared_decision()) {
            self.world
                .common
                .accepted_mainboards
                .insert(self.world.hosts[&name_machine(member)].uuid.clone());
            self.site.write_world(&self.world);
        }
        Ok(answer)
    }

    fn log_answer(&mut self, line: &str, answer: &Answer) {
        self.steps = answer.stdout.matches(r#""type":"step-started""#).count() as u64;
        self.log.push(format!(
            "$ nix8s {line}: {}",
            answer.code.map_or("killed".to_owned(), |code| code.to_string())
        ));
        self.log.extend(answer.waits.iter().map(|wait| format!("    {}", wait.text)));
        let errors = answer
            .stderr
            .lines()
            .filter(|text| answer.has_crashed || (answer.waits.is_empty() && text.starts_with("error")));
        self.log.extend(errors.map(|text| format!("    {text}")));
        if std::env::var_os("NIX8S_SEQUENCE").is_some() {
            println!("$ nix8s {line}\n{}{}", answer.stdout, answer.stderr);
        }
    }
}
