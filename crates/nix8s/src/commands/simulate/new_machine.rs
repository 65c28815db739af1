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
    let reported = invent_machine(&fleet, &before).ok_or_else(|| {
        CliError::new(ErrorKind::Usage, "there is no address left for another simulated machine")
    })?;
    reports::write_simulated_report(cx, &reported)?;
    match cx.out.format {
        Format::Json => {
            cx.out.json(&NewMachineOutput { version: VERSION, mac: reported.mac, ip: reported.ip });
        }
        Format::Text => {
            cx.out.data(&format!(
                "{} has booted over the network: {}.\n",
                reported.mac, reported.report.hardware
            ));
            if !fleet.pxe.discovery.auto_approve {
                let template = match reports::match_template(&fleet, &reported)? {
                    Some(_) => "",
                    None => " --template NAME",
                };
                let mac = reported.mac;
                cx.out.say(&format!(
                    "`nix8s node approve {mac}{template} --simulate` adds it to the \
                                     cluster."
                ));
            }
        }
    }
    // On a real network, the boot server does this.
    if fleet.pxe.discovery.auto_approve {
        new_member::approve_automatically(cx, &fleet, &mut BTreeSet::new())
            .iter()
            .for_each(|printed| cx.out.say(printed));
    }
    Ok(Exit::Done)
}
