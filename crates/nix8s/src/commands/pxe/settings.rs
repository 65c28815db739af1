//! `nix8s pxe settings`: prints settings for another DHCP server.

use std::path::PathBuf;

use clap::ValueEnum;
use nix8s_boot::dhcp::advice;
use nix8s_boot::dhcp::advice::OtherDhcpServer;

use crate::context::Cx;
use crate::context::project;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::netboot::server;

const EXAMPLES: &str = "\
Examples:
  nix8s pxe settings dnsmasq
  nix8s pxe settings kea";

/// Print settings for another DHCP server, so that machines boot from nix8s
///
/// Use these settings if the firmware accepts only one DHCP server, or with `provisioning.pxe.dhcp.mode: off`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SettingsArgs {
    /// The DHCP server
    #[arg(value_enum)]
    server: DhcpServer,
    /// The directory with the boot loaders in its subdirectory `ipxe` [default: boot.d in the state directory]
    #[arg(long, value_name = "DIR")]
    files: Option<PathBuf>,
}

/// A DHCP server.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum DhcpServer {
    /// dnsmasq, which many routers run
    Dnsmasq,
    /// Kea, the successor of ISC dhcpd
    Kea,
    /// ISC dhcpd
    Isc,
    /// Windows Server, as commands for PowerShell
    Windows,
}

/// Prints the settings.
pub fn run(cx: &Cx<'_>, args: &SettingsArgs) -> Result<Exit, CliError> {
    let SettingsArgs { server, files } = args;
    let fleet = project::load_fleet(cx)?;
    let files = files.clone().map_or_else(|| server::locate_boot_directory(cx), Ok)?;
    let loaders = server::read_loaders(&files)?;
    if loaders.list_supported_firmware().is_empty() {
        return Err(CliError::new(
            ErrorKind::File,
            format!("there are no boot loaders in {}", files.display()),
        )
        .hint("Install the `ipxe` package on this computer, or run `nix8s pxe images`."));
    }
    let interface = server::choose_interface(&fleet.pxe)?;
    let other = match server {
        DhcpServer::Dnsmasq => OtherDhcpServer::Dnsmasq,
        DhcpServer::Kea => OtherDhcpServer::Kea,
        DhcpServer::Isc => OtherDhcpServer::Isc,
        DhcpServer::Windows => OtherDhcpServer::Windows,
    };
    cx.out.print_data(&advice::render_server_settings(other, interface.ip(), fleet.pxe.http_port, &loaders));
    Ok(Exit::Done)
}
