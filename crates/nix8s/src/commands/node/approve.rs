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
use crate::json::machines::NodeApproveOutput;
use crate::netboot::new_member;
use crate::netboot::new_member::MemberRequest;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s node approve 52:54:00:12:34:56 --name w7
  nix8s node approve 52:54:00:12:34:56 --template storage --yes
  nix8s node approve 52:54:00:12:34:56 --print      changes nothing";

/// Add a discovered machine to the configuration as a file in nix8s.d, for `nix8s apply` to install
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ApproveArgs {
    /// The machine's MAC address, as `nix8s discover` shows it
    #[arg(value_name = "MAC")]
    mac: MacAddr,
    /// The machine's name in the cluster [default: n- followed by the end of the MAC address]
    #[arg(long, value_name = "NAME")]
    name: Option<MemberName>,
    /// The cluster; optional if there is only one cluster
    #[arg(long, value_name = "CLUSTER")]
    cluster: Option<String>,
    /// The template [default: from the first matching discovery rule]
    #[arg(long, value_name = "NAME")]
    template: Option<String>,
    /// The machine's IP address [default: the address that the machine reported from]
    #[arg(long, value_name = "IP")]
    ip: Option<std::net::IpAddr>,
    /// Write the file without asking
    #[arg(short, long)]
    yes: bool,
    /// Print the new configuration instead of writing the file
    #[arg(long, conflicts_with = "yes")]
    print: bool,
}

/// Shows the new configuration file, asks, and writes it.
pub fn run(cx: &Cx<'_>, args: &ApproveArgs) -> Result<Exit, CliError> {
    let ApproveArgs { mac, name, cluster, template, ip, yes, print } = args;
    let wish = MemberRequest {
        mac: *mac,
        name: name.clone(),
        cluster: cluster.clone(),
        template: template.clone(),
        ip: *ip,
    };
    let draft = new_member::draft_member(cx, &wish)?;
    cx.out.print_data(&draft.text);
    if !print {
        confirm_writing(cx, *yes, &draft.path)?;
        draft.write(cx)?;
    }
    if cx.out.format == Format::Json {
        cx.out.print_json(&NodeApproveOutput {
            version: VERSION,
            path: &draft.path,
            text: &draft.text,
            is_written: !print,
        });
    }
    if *print {
        return Ok(Exit::Done);
    }
    let next: String = draft.next.iter().map(|next| format!("{next} ")).collect();
    cx.out
        .print_message(&format!("Wrote {}. {next}`nix8s apply` installs the machine.", draft.path.display()));
    Ok(Exit::Done)
}

fn confirm_writing(cx: &Cx<'_>, yes: bool, path: &Path) -> Result<(), CliError> {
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
        .hint("`--yes` writes the file without asking."))
}
