//! Who confirms a plan: the user at the terminal, policy, or nothing.

use std::io::BufRead;
use std::io::IsTerminal;

use async_trait::async_trait;
use nix8s_core::approval::Risk;
use nix8s_core::evaluation::difference::SystemChange;
use nix8s_core::model::Cluster;
use nix8s_core::plan::Plan;
use nix8s_core::plan::Step;
use nix8s_engine::converge::Answer;
use nix8s_engine::converge::Approves;
use rustix::event::PollFd;
use rustix::event::PollFlags;
use rustix::event::Timespec;
use rustix::event::poll;
use rustix::io::Errno;

use crate::computer::signal;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Detail;
use crate::output::Format;
use crate::output::Output;
use crate::report::json as document;
use crate::report::json::Message;
use crate::report::json::VERSION;
use crate::report::plans;
use crate::report::screen::Screen;
use crate::report::view::View;

/// Who confirms a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Approver {
    /// The user at the terminal.
    Person,
    /// Policy: steps that policy and the flags do not allow are not planned in the first place.
    Policy,
    /// Nothing: there is no terminal.
    NoTerminal,
}

/// Shows plans and asks for confirmation.
pub struct Asker<'a> {
    /// The screen for the plans.
    pub screen: &'a Screen<'a>,
    /// The settings for showing them.
    pub out: &'a Output,
    pub cluster: &'a Cluster,
    /// The changes in the configuration.
    pub changed: &'a [String],
    /// Who confirms.
    pub asked: Approver,
}

/// Who confirms, depending on `--yes`.
pub fn choose_approver(yes: bool) -> Approver {
    if yes { Approver::Policy } else { detect_terminal_approver() }
}

fn detect_terminal_approver() -> Approver {
    match std::io::stdin().is_terminal() && std::io::stderr().is_terminal() {
        true => Approver::Person,
        false => Approver::NoTerminal,
    }
}

#[async_trait]
impl Approves for Asker<'_> {
    async fn ask(&mut self, plan: &Plan, forecast: &[Step], systems: &[SystemChange], risk: Risk) -> Answer {
        self.show(plan, forecast, systems);
        match self.asked {
            Approver::NoTerminal => Answer::No,
            Approver::Policy => Answer::UpTo(Risk::Erases),
            Approver::Person => self.screen.aside(|| ask_about_risk(self.out, risk)),
        }
    }
}

impl Asker<'_> {
    /// Prints a plan and the steps that are expected to follow.
    pub fn show(&self, plan: &Plan, forecast: &[Step], systems: &[SystemChange]) {
        let view = View { cluster: self.cluster, changed: self.changed, plan, forecast, systems };
        match self.out.format {
            Format::Text => {
                let plan = plans::render(&[view], self.out.detail, self.out.paint);
                // A single headline needs no empty line after it.
                let gap = if self.out.detail == Detail::Quiet { "" } else { "\n" };
                self.screen.data(&format!("{plan}{gap}"));
            }
            Format::Json => {
                self.screen
                    .json(&Message::Plan { version: VERSION, plan: Box::new(document::convert_plan(view)) });
            }
        }
    }
}

fn ask_about_risk(out: &Output, risk: Risk) -> Answer {
    let paint = out.paint_err;
    let what = match risk {
        Risk::None => paint.bold("Carry this out?"),
        Risk::Interrupts => paint.yellow("Carry this out? It interrupts running workloads."),
        Risk::Removes => paint.yellow("Carry this out? It removes machines or workloads from the cluster."),
        Risk::Erases => paint.red("Carry this out? It erases disks that contain data."),
    };
    let answer = prompt_for_line(out, &format!("{what} [y/N] ")).to_ascii_lowercase();
    match answer.as_str() {
        _ if signal::is_stop_requested() => Answer::Interrupted,
        "y" | "yes" => Answer::UpTo(risk),
        _ => Answer::No,
    }
}

/// How often it is checked whether Ctrl-C was pressed instead of an answer.
const CHECK: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

/// A line that the user types at the terminal; empty after Ctrl-C.
pub fn prompt_for_line(out: &Output, question: &str) -> String {
    out.ask(question);
    let mut answer = String::new();
    let stdin = std::io::stdin();
    // Lines of a pipe may have been read ahead, and nothing more would arrive.
    while stdin.is_terminal()
        && matches!(poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&CHECK)), Ok(0) | Err(Errno::INTR))
    {
        if signal::is_stop_requested() {
            return answer;
        }
    }
    // Unreadable input counts as an empty answer.
    let _ = std::io::stdin().lock().read_line(&mut answer);
    answer.trim().to_owned()
}

/// What `--yes` does where policy decides.
pub const BY_POLICY: &str = "`--yes` carries out what `policy` in the configuration allows.";

/// Asks for approval of a plan as a whole. `hint` says how to approve it if there is no user to ask.
pub fn confirm_plan(out: &Output, asked: Approver, risk: Risk, hint: &str) -> Result<(), CliError> {
    match asked {
        Approver::Policy => Ok(()),
        Approver::Person if matches!(ask_about_risk(out, risk), Answer::UpTo(_)) => Ok(()),
        Approver::Person => Err(explain_refusal(asked, "")),
        Approver::NoTerminal => Err(explain_refusal(asked, hint)),
    }
}

/// The error for a plan that was not confirmed, with the flag that allows it if there is no user to ask.
pub fn explain_refusal(asked: Approver, hint: &str) -> CliError {
    match asked {
        Approver::Person => {
            CliError::new(ErrorKind::NotApproved, "you did not approve the plan: nothing was done")
        }
        Approver::Policy | Approver::NoTerminal => {
            CliError::new(ErrorKind::NotApproved, "there is no terminal to ask for approval").hint(hint)
        }
    }
}

/// Checks that the user confirms with the cluster's name: with `--confirm`, or at the terminal after reading the plan.
/// `done` describes what happens to the cluster: `taken down`.
pub fn confirm_by_name(
    out: &Output,
    name: &str,
    confirm: Option<&str>,
    reported: Vec<String>,
    done: &str,
) -> Result<(), CliError> {
    let why = match (confirm, detect_terminal_approver()) {
        (Some(given), _) if given == name => {
            reported.iter().for_each(|line| out.say(line));
            return Ok(());
        }
        (Some(given), _) => format!("{name} was not {done}: --confirm has {given:?} instead of its name"),
        (None, Approver::Person) => {
            reported.iter().for_each(|line| out.say(line));
            if prompt_for_line(out, &format!("{name} will be {done}. Type its name to confirm: ")) == name {
                return Ok(());
            }
            return Err(CliError::new(
                ErrorKind::NotApproved,
                format!("{name} was not {done}: you did not confirm"),
            ));
        }
        (None, Approver::Policy | Approver::NoTerminal) => {
            format!("{name} can only be {done} with --confirm {name}")
        }
    };
    Err(CliError::new(ErrorKind::NotApproved, why).with_output(reported))
}
