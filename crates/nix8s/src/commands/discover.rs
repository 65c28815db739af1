//! `nix8s discover`: lists machines that booted over the network and are not configured.

use nix8s_boot::reports::AcceptedReport;

use crate::context::Cx;
use crate::context::project;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::machines::DiscoverOutput;
use crate::json::machines::DiscoveredMachine;
use crate::netboot::reports::list_discovered;
use crate::netboot::reports::match_template;
use crate::output::Format;
use crate::report::json::VERSION;
use crate::report::table;
use crate::report::table::Cell;

const EXAMPLES: &str = "\
Examples:
  nix8s discover                 machines that booted and are not configured
  nix8s discover -o json         with all hardware details";

/// List machines that booted over the network and are not configured
///
/// `nix8s pxe serve` boots these machines, which then report their hardware. `nix8s node approve` adds a machine to a cluster.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct DiscoverArgs {}

/// Lists the discovered machines.
pub fn run(cx: &Cx<'_>, args: &DiscoverArgs) -> Result<Exit, CliError> {
    let DiscoverArgs {} = args;
    let fleet = project::load_fleet(cx)?;
    let found = list_discovered(cx, &fleet)?;
    let templates = found.iter().map(|it| match_template(&fleet, it)).collect::<Result<Vec<_>, _>>()?;
    if cx.out.format == Format::Json {
        let machines = found.iter().zip(&templates).map(|(it, template)| DiscoveredMachine {
            mac: it.mac,
            ip: it.ip,
            at: it.at,
            template: template.as_deref(),
            hardware: &it.report.hardware,
            installed: it.report.is_installed,
        });
        cx.out.print_json(&DiscoverOutput { version: VERSION, machines: machines.collect() });
        return Ok(Exit::Done);
    }
    if found.is_empty() {
        cx.out.print_message(if cx.global.simulate {
            "No new machine has been discovered. `nix8s simulate new-machine` boots a simulated machine."
        } else {
            "No new machine has been discovered. Run `nix8s pxe serve`, and boot the machine over the \
             network."
        });
        return Ok(Exit::Done);
    }
    let row = |(it, template): (&AcceptedReport, &Option<String>)| {
        vec![
            Cell::new(it.mac.to_string()),
            Cell::new(it.ip.to_string()),
            Cell::new(it.at.strftime("%Y-%m-%d %H:%M UTC").to_string()),
            Cell::new(template.as_deref().unwrap_or("-")),
            Cell::new(format!(
                "{}{}",
                it.report.hardware,
                if it.report.is_installed { ", already installed by nix8s" } else { "" }
            )),
        ]
    };
    let rows: Vec<_> = found.iter().zip(&templates).map(row).collect();
    let lines = table::render(&["MAC", "ADDRESS", "SEEN", "TEMPLATE", "HARDWARE"], &rows, "", cx.out.paint);
    cx.out.print_data(&format!("{}\n", lines.join("\n")));
    cx.out.print_message("`nix8s node approve MAC` adds a machine to the cluster.");
    Ok(Exit::Done)
}
