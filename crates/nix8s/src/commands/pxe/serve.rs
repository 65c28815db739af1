//! `nix8s pxe serve`: answers machines that boot over the network.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;

use nix8s_boot::known::Discovers;
use nix8s_core::model::DhcpMode;
use nix8s_core::model::Fleet;
use nix8s_engine::state::file;
use nix8s_engine::stop::Level;

use crate::computer::memory;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::access;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::netboot::messages::format_timed_line;
use crate::netboot::server;
use crate::output::Format;
use crate::report::json::Message;
use crate::report::json::VERSION;
use crate::report::table;
use crate::report::table::Cell;
use crate::serve::boot_server::Audience;
use crate::serve::boot_server::BootServer;
use crate::serve::boot_server::Offer;
use crate::serve::systemd;
use crate::serve::unit;

const EXAMPLES: &str = "\
Examples:
  nix8s pxe serve              run while `nix8s apply` installs the machines
  nix8s pxe serve -o json      log each request and response as JSON

The server needs the UDP ports 67, 69 and 4011, and the TCP ports 8080 and 8443. See docs/guides/network-boot.md#ports-and-rights.";

/// Run the PXE boot server until Ctrl-C
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ServeArgs {
    /// The directory with the installer images, and with the boot loaders in its subdirectory `ipxe` [default: boot.d in the state directory]
    #[arg(long, value_name = "DIR")]
    files: Option<PathBuf>,
    /// Give installers only to the configured machines of this cluster [default: all clusters]
    #[arg(long, value_name = "CLUSTER")]
    cluster: Option<String>,
    /// Serve the web page on ADDRESS:PORT [default: 127.0.0.1:8090]
    #[arg(long, value_name = "ADDR")]
    listen: Option<SocketAddr>,
    /// Print a sandboxed systemd unit for this command line, directory and user, and exit
    #[arg(long)]
    unit: bool,
}

/// Serves until it is stopped, and prints each request, its answer and the reason.
pub fn run(cx: &Cx<'_>, args: &ServeArgs) -> Result<Exit, CliError> {
    let ServeArgs { files, cluster, listen, unit } = args;
    access::refuse_simulated(cx, "pxe serve")?;
    memory::use_small_pages();
    let fleet = project::load_fleet(cx)?;
    let cluster = cluster.as_deref().map(|name| project::select_cluster(&fleet, Some(name))).transpose()?;
    if *unit {
        let project = sources::find_project_directory(cx)?;
        let state = state_dir::find_state_base(cx.global)?;
        // systemd does not start a unit if a directory that it may write to does not exist.
        file::make_directory(&state).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not create {}", state.display())).because(error)
        })?;
        cx.out.print_data(&unit::render_unit("", vec![state, project], systemd::render_boot_unit)?);
        return Ok(Exit::Done);
    }
    let files = files.clone().map_or_else(|| server::locate_boot_directory(cx), Ok)?;
    let offer = Offer {
        files,
        audience: Audience::PxeMachines,
        approved: BTreeSet::new(),
        cluster: cluster.map(|it| it.name.clone()),
    };
    let mut keeper = BootServer::start(cx, &fleet, offer)?;
    print_startup_summary(cx, &fleet, &keeper);
    keeper.serve_page(cx, *listen)?;
    let stop = signal::stop_on_signal(|_| {})?;
    systemd::notify_ready();
    keeper.run_until(
        cx,
        || stop.level() != Level::Go,
        |news| match cx.out.format {
            Format::Text => cx.out.print_data(&format!("{}\n", format_timed_line(news))),
            Format::Json => cx.out.print_json_line(&Message::Boot { version: VERSION, boot: news }),
        },
    )?;
    Ok(Exit::Done)
}

/// Prints where the server listens, and what each machine would boot.
fn print_startup_summary(cx: &Cx<'_>, fleet: &Fleet, keeper: &BootServer) {
    let (interface, pxe) = (&keeper.interface, &fleet.pxe);
    let does = match pxe.dhcp.mode {
        DhcpMode::Full => "assigns addresses",
        DhcpMode::Proxy => "adds boot options to another DHCP server",
        DhcpMode::Off => "leaves DHCP to another server, configured with `nix8s pxe settings`",
    };
    cx.out.print_message(&format!(
        "Listening on {} ({}): the boot server {does}. Press Ctrl-C to stop.",
        interface.name,
        interface.ip()
    ));
    keeper.list_missing_files().iter().for_each(|missing| cx.out.print_message(missing));
    keeper.server().with_state(|state| {
        let served = state.loaders.list_supported_firmware();
        let loaders: Vec<String> = served.iter().map(|(kind, file)| format!("{kind} ({file})")).collect();
        if !loaders.is_empty() {
            cx.out.print_message(&format!("Boot loaders: {}.", loaders.join(", ")));
        }
        let rows: Vec<Vec<Cell>> = state
            .fleet
            .machines
            .iter()
            .map(|(mac, known)| {
                let (boots, why) = state.fleet.choose_boot_target(*mac, Discovers::Yes);
                vec![
                    Cell::new(known.name.as_str()),
                    Cell::new(mac.to_string()),
                    Cell::new(server::describe_boot_target(boots)),
                    Cell::new(why),
                ]
            })
            .collect();
        if !rows.is_empty() {
            let lines = table::render(&["MACHINE", "MAC", "BOOTS", "BECAUSE"], &rows, "", cx.out.paint_err);
            cx.out.print_message(&lines.join("\n"));
        }
    });
}
