//! Asks about the choices that the hardware leaves open. Each question also has a flag.

use nix8s_core::model::DiskRule;
use nix8s_core::model::hardware::Disk;

use super::inspect::InspectedMachine;
use super::inspect::explain_unfit;
use crate::context::Cx;
use crate::context::confirmation::Approver;
use crate::context::confirmation::prompt_for_answer;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::escape_controls;

/// Chooses the system disk of a machine: the disk that the user has named, the only suitable disk, or the user's choice.
pub fn choose_disk<'m>(
    cx: &Cx<'_>,
    machine: &'m InspectedMachine,
    rule: &DiskRule,
    named: Option<&str>,
    asked: Approver,
) -> Result<&'m Disk, CliError> {
    let ip = machine.ip();
    if let Some(named) = named {
        return machine.candidate.find_disk(named).map_err(|unfit| explain_unfit(ip, &unfit));
    }
    let disks = machine.candidate.list_suitable_disks(rule).map_err(|unfit| explain_unfit(ip, &unfit))?;
    let describe = |disk: &&Disk| {
        escape_controls(&format!(
            "{}  {disk}, which contains {}",
            disk.paths.first().map_or("", String::as_str),
            disk.describe_content()
        ))
    };
    match asked {
        _ if disks.len() == 1 => Ok(disks[0]),
        Approver::Policy => Ok(disks[0]),
        Approver::NoTerminal => {
            let error = CliError::new(
                ErrorKind::NotApproved,
                format!("{ip} has several disks, and there is no terminal to ask for the system disk"),
            );
            let hint = format!(
                "Choose a disk with `--disk {ip}=PATH`. `--yes` chooses the first disk of this list."
            );
            Err(error.with_output(disks.iter().map(describe).collect()).hint(hint))
        }
        Approver::Person => {
            cx.out.print_message(&format!("\n{ip} has several disks:"));
            (1..)
                .zip(&disks)
                .for_each(|(number, disk)| cx.out.print_message(&format!("  {number}) {}", describe(disk))));
            let numbers: Vec<usize> = (1..=disks.len()).collect();
            Ok(disks[ask_for_number(cx, "Which disk should be the system disk?", &numbers, 1)? - 1])
        }
    }
}

/// Chooses how many machines become control planes. An even number would tolerate no more failures than one machine less.
pub fn choose_control_planes(
    cx: &Cx<'_>,
    machines: usize,
    given: Option<usize>,
    asked: Approver,
) -> Result<usize, CliError> {
    let allowed: Vec<usize> = (1..=machines.min(7)).step_by(2).collect();
    let proposed = if machines >= 3 { 3 } else { 1 };
    match (given, asked) {
        (Some(given), _) if allowed.contains(&given) => Ok(given),
        (Some(given), _) => {
            let message = format!("--control-planes {given} is not possible with these machines");
            Err(CliError::new(ErrorKind::Usage, message)
                .hint(format!("etcd needs an odd number of members. Choose {}.", format_choices(&allowed))))
        }
        (None, Approver::Person) if machines > 3 => {
            cx.out.print_message("\nThree control planes survive the loss of one machine, and five survive the loss of two. The other machines become workers.");
            ask_for_number(cx, "How many control planes?", &allowed, proposed)
        }
        (None, _) => Ok(proposed),
    }
}

fn ask_for_number(
    cx: &Cx<'_>,
    question: &str,
    allowed: &[usize],
    proposed: usize,
) -> Result<usize, CliError> {
    loop {
        let answer = prompt_for_answer(cx.out, &format!("{} [{proposed}] ", cx.out.paint_err.bold(question)));
        let answer = answer.ok_or_else(|| {
            CliError::new(ErrorKind::NotApproved, "you did not answer, so nothing was written")
        })?;
        match answer.parse() {
            _ if answer.is_empty() => return Ok(proposed),
            Ok(number) if allowed.contains(&number) => return Ok(number),
            _ => cx.out.print_message(&format!("Type {}.", format_choices(allowed))),
        }
    }
}

fn format_choices(numbers: &[usize]) -> String {
    numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ")
}
