//! `nix8s simulate new-machine`: an unknown machine boots over the network and reports, as it would to `nix8s pxe serve`.

use std::collections::BTreeSet;

use crate::context::Cx;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::machines::NewMachineOutput;
use crate::netboot::new_member;
use crate::netboot::reports;
use crate::netboot::simulated::invent_machine;
use crate::output::Format;
use crate::report::json::VERSION;

/// Switches on a new machine.
pub fn run(cx: &Cx<'_>) -> Result<Exit, CliError> {
    let fleet = project::load_fleet(cx)?;
    let before = reports::read_reports(cx)?;
    let accepted = invent_machine(&fleet, &before).ok_or_else(|| {
        CliError::new(ErrorKind::Usage, "there is no address left for another simulated machine")
    })?;
    reports::write_simulated_report(cx, &accepted)?;
    match cx.out.format {
        Format::Json => {
            cx.out.print_json(&NewMachineOutput { version: VERSION, mac: accepted.mac, ip: accepted.ip });
        }
        Format::Text => {
            cx.out.print_data(&format!(
                "{} has booted over the network: {}.\n",
                accepted.mac, accepted.report.hardware
            ));
            if !fleet.pxe.discovery.auto_approve {
                let template = match reports::match_template(&fleet, &accepted)? {
                    Some(_) => "",
                    None => " --template NAME",
                };
                let mac = accepted.mac;
                cx.out.print_message(&format!(
                    "`nix8s node approve {mac}{template} --simulate` adds the machine to the \
                                     cluster."
                ));
            }
        }
    }
    // On a real network, the boot server does this.
    if fleet.pxe.discovery.auto_approve {
        new_member::approve_automatically(cx, &fleet, &mut BTreeSet::new())
            .iter()
            .for_each(|message| cx.out.print_message(message));
    }
    Ok(Exit::Done)
}
