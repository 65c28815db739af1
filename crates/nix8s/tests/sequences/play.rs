//! Plays one sequence, and has every command judged.

use nix8s_core::model::MachineName;
use nix8s_sim::alter;
use nix8s_sim::world::World;

use crate::config::Config;
use crate::judge::Change;
use crate::judge::Intent;
use crate::sequence::Fault;
use crate::sequence::Move;
use crate::sequence::Sequence;
use crate::site::Answer;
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
        let answer = self.site.run(line, config, fault);
        let before = std::mem::replace(&mut self.world, self.site.read_world());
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
        if !line.starts_with("simulate") {
            self.intent.judge(&Change {
                line,
                config,
                site: self.site,
                answer: &answer,
                before: &before,
                after: &self.world,
            })?;
        }
        Ok(answer)
    }
}
