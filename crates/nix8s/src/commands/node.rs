//! `nix8s node`: shows, adds, pauses, removes, replaces or reinstalls machines.

mod accept;
mod add;
mod again;
mod approve;
mod change;
mod hardware;
mod out_of_service;
mod pause;
mod show;

use clap_complete::engine::ArgValueCandidates;
use nix8s_engine::state::overview::MachineOverview;

use crate::catch_up;
use crate::context::Cx;
use crate::context::complete;
use crate::context::known_clusters;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::machines::ListedMachine;
use crate::json::machines::NodeListOutput;
use crate::operations::health::HealthArgs;
use crate::operations::health::HealthAsker;
use crate::operations::health::print_not_asked;
use crate::output::Format;
use crate::report::health::build_status_cell;
use crate::report::health::find_machine_health;
use crate::report::json::VERSION;
use crate::report::names::compare_naturally;
use crate::report::status;
use crate::report::table;
use crate::report::table::Cell;

const EXAMPLES: &str = "\
Examples:
  nix8s node list
  nix8s node add 192.168.1.14
  nix8s node delete w3
  nix8s node reinstall w3";

/// Show, add, pause, remove, replace or reinstall machines
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct NodeArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    List(ListArgs),
    Show(show::ShowArgs),
    Add(add::AddArgs),
    Approve(approve::ApproveArgs),
    Delete(change::DeleteArgs),
    Undelete(change::UndeleteArgs),
    Drain(pause::DrainArgs),
    Undrain(pause::UndrainArgs),
    Accept(accept::AcceptArgs),
    OutOfService(out_of_service::OutOfServiceArgs),
    Replace(change::ReplaceArgs),
    Rebuild(again::RebuildArgs),
    Reinstall(again::ReinstallArgs),
    Retry(again::RetryArgs),
    Hardware(hardware::HardwareArgs),
}

const LIST_EXAMPLES: &str = "\
Examples:
  nix8s node list --simulate
  nix8s node list prod --simulate -o json";

/// List all machines, including removed machines
#[derive(Debug, clap::Args)]
#[command(after_help = LIST_EXAMPLES)]
struct ListArgs {
    /// Only this cluster
    #[arg(add = ArgValueCandidates::new(complete::list_recorded_clusters))]
    cluster: Option<String>,
    #[command(flatten)]
    health: HealthArgs,
}

/// Runs a subcommand of `nix8s node`.
pub fn run(cx: &Cx<'_>, args: &NodeArgs) -> Result<Exit, CliError> {
    let NodeArgs { verb } = args;
    match verb {
        Verb::List(args) => list_machines(cx, args),
        Verb::Show(args) => show::run(cx, args),
        Verb::Add(args) => add::run(cx, args),
        Verb::Approve(args) => approve::run(cx, args),
        Verb::Delete(args) => change::delete(cx, args),
        Verb::Undelete(args) => change::undelete(cx, args),
        Verb::Drain(args) => pause::drain(cx, args),
        Verb::Undrain(args) => pause::undrain(cx, args),
        Verb::Accept(args) => accept::run(cx, args),
        Verb::OutOfService(args) => out_of_service::run(cx, args),
        Verb::Replace(args) => change::replace(cx, args),
        Verb::Rebuild(args) => again::rebuild(cx, args),
        Verb::Reinstall(args) => again::reinstall(cx, args),
        Verb::Retry(args) => again::retry(cx, args),
        Verb::Hardware(args) => hardware::run(cx, args),
    }
}

fn list_machines(cx: &Cx<'_>, args: &ListArgs) -> Result<Exit, CliError> {
    let ListArgs { cluster, health } = args;
    if !health.offline {
        catch_up::ensure_state_exists(cx, cluster.as_deref())?;
    }
    let mut overviews = known_clusters::read_overviews(cx, cluster.as_deref())?;
    print_not_asked(cx, &HealthAsker::new(cx, *health).update_overviews(&mut overviews, None));
    if cx.out.format == Format::Json {
        let machines: Vec<_> = overviews
            .iter()
            .flat_map(|overview| {
                overview.machines.iter().map(move |(name, machine)| (overview, name, machine))
            })
            .map(|(overview, name, machine)| {
                let MachineOverview {
                    role,
                    joined_as,
                    leaves,
                    stage,
                    since,
                    version,
                    system,
                    boots,
                    generation,
                    needs_reboot,
                    certificates_end,
                    etcd_data,
                    wanted,
                    errors,
                    held,
                    cordoned,
                    address: _,
                    changes: _,
                } = machine;
                ListedMachine {
                    cluster: &overview.cluster,
                    machine: name,
                    health: find_machine_health(overview, name),
                    role,
                    joined_as,
                    leaves,
                    stage,
                    since,
                    version,
                    system,
                    boots,
                    generation,
                    needs_reboot,
                    certificates_end,
                    etcd_data,
                    wanted,
                    errors,
                    held,
                    cordoned,
                }
            })
            .collect();
        cx.out.print_json(&NodeListOutput { version: VERSION, machines });
        return Ok(Exit::Done);
    }
    if overviews.is_empty() {
        known_clusters::print_no_state(cx);
        return Ok(Exit::Done);
    }
    let mut rows = Vec::new();
    for overview in &overviews {
        let mut machines: Vec<_> = overview.machines.iter().collect();
        machines.sort_by(|(a, _), (b, _)| compare_naturally(a.as_str(), b.as_str()));
        rows.extend(machines.into_iter().map(|(name, machine)| {
            vec![
                Cell::new(name.as_str()),
                Cell::new(overview.cluster.as_str()),
                Cell::new(match machine.role {
                    Some(role) => {
                        let before = machine.joined_as.map(|is| format!("{is} -> ")).unwrap_or_default();
                        format!("{before}{role}{}", status::format_removal_suffix(machine))
                    }
                    None => "leaves".to_owned(),
                }),
                build_status_cell(find_machine_health(overview, name)),
                Cell::new(machine.version.as_ref().map(ToString::to_string).unwrap_or_default()),
                status::build_stage_cell(overview, name),
            ]
        }));
    }
    let lines =
        table::render(&["MACHINE", "CLUSTER", "ROLE", "STATUS", "VERSION", "STAGE"], &rows, "", cx.out.paint);
    cx.out.print_data(&format!("{}\n", lines.join("\n")));
    Ok(Exit::Done)
}
