//! `nix8s node approve`: adds a discovered machine to the configuration.

use std::path::Path;

use nix8s_core::model::MacAddr;
use nix8s_core::model::MemberName;

use crate::context::Cx;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::netboot::new_member;
use crate::netboot::new_member::Wish;

const EXAMPLES: &str = "\
Examples:
  nix8s node approve 52:54:00:12:34:56 --name w7
  nix8s node approve 52:54:00:12:34:56 --template storage --yes
  nix8s node approve 52:54:00:12:34:56 --print      changes nothing";

/// Add a discovered machine to the configuration, in a file of nix8s.d; `nix8s apply` installs it
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ApproveArgs {
    /// Its network card (MAC address), as in `nix8s discover`
    #[arg(value_name = "CARD")]
    mac: MacAddr,
    /// Its name in the cluster [default: n- and the end of the MAC address]
    #[arg(long, value_name = "NAME")]
    name: Option<MemberName>,
    /// The cluster; may be left out when there is only one
    #[arg(long, value_name = "CLUSTER")]
    cluster: Option<String>,
    /// The template [default: from the first matching rule]
    #[arg(long, value_name = "NAME")]
    template: Option<String>,
    /// Its address [default: the one it reported from]
    #[arg(long, value_name = "IP")]
    ip: Option<std::net::IpAddr>,
    /// Write the file without asking
    #[arg(short, long)]
    yes: bool,
    /// Print the part of the configuration and write nothing
    #[arg(long, conflicts_with = "yes")]
    print: bool,
}

/// Shows the new configuration file, asks, and writes it.
pub fn run(cx: &Cx<'_>, args: &ApproveArgs) -> Result<Exit, CliError> {
    let ApproveArgs { mac, name, cluster, template, ip, yes, print } = args;
    let wish =
        Wish { mac: *mac, name: name.clone(), cluster: cluster.clone(), template: template.clone(), ip: *ip };
    let draft = new_member::draft_member(cx, &wish)?;
    cx.out.data(&draft.text);
    if *print {
        return Ok(Exit::Done);
    }
    agreed(cx, *yes, &draft.path)?;
    draft.write(cx)?;
    let next: String = draft.next.iter().map(|next| format!("{next} ")).collect();
    cx.out.say(&format!("Wrote {}. {next}`nix8s apply` installs the machine.", draft.path.display()));
    Ok(Exit::Done)
}

fn agreed(cx: &Cx<'_>, yes: bool, path: &Path) -> Result<(), CliError> {
    let is_agreed = match confirmation::choose_approver(yes) {
        Approver::Policy => true,
        Approver::Person => matches!(
            confirmation::prompt_for_line(cx.out, &format!("Write this to {}? [y/N] ", path.display()))
                .as_str(),
            "y" | "yes"
        ),
        Approver::NoTerminal => false,
    };
    if is_agreed {
        return Ok(());
    }
    Err(CliError::new(ErrorKind::NotApproved, "nothing was written")
        .hint("`--yes` writes it without asking."))
}
