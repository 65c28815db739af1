//! Creates the boot server from `provisioning.pxe`, or reports why that is not possible.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::path::Path;
use std::path::PathBuf;

use ipnet::IpNet;
use ipnet::Ipv4Net;
use jiff::Timestamp;
use nix8s_boot::dhcp;
use nix8s_boot::dhcp::lease::Leases;
use nix8s_boot::image::ANY;
use nix8s_boot::interface;
use nix8s_boot::interface::Interface;
use nix8s_boot::interface::NoInterface;
use nix8s_boot::known;
use nix8s_boot::known::Boots;
use nix8s_boot::lease_file::LeaseFile;
use nix8s_boot::loader::Loaders;
use nix8s_boot::serve::http_at;
use nix8s_boot::state::Settings;
use nix8s_boot::state::State;
use nix8s_core::model::DhcpMode;
use nix8s_core::model::Fleet;
use nix8s_core::model::MachineName;
use nix8s_core::model::Pxe;
use nix8s_core::secret::Secret;
use nix8s_core::tool::on_node::report::PublicKey;

use crate::commands::Cx;
use crate::commands::owner;
use crate::commands::state_dir;
use crate::commands::vault;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The boot server's directory, next to the clusters' state directories. No cluster can have this name.
const DIRECTORY: &str = "boot.d";
/// The file with leases in it.
const LEASES: &str = "leases.jsonl";
/// The directory with loaders, next to the images or in the general one.
const LOADERS: &str = "ipxe";
/// Where Debian's package `ipxe` installs them.
const PACKAGED: &str = "/usr/lib/ipxe";

/// The default location of loaders and images.
pub fn directory(cx: &Cx<'_>) -> Result<PathBuf, CliError> {
    Ok(state_dir::state_base(cx.global)?.join(DIRECTORY))
}

/// The files that are served to machines.
pub struct Files<'a> {
    /// Images, and loaders in `ipxe`.
    pub directory: &'a Path,
}

impl Files<'_> {
    /// The loaders: the user's own, or those of the system.
    pub fn loaders(&self) -> Result<Loaders, CliError> {
        let read = |directory: &Path| {
            Loaders::read(directory).map_err(|error| {
                let message = format!("could not read the boot loaders in {}", directory.display());
                CliError::new(ErrorKind::File, message).because(error)
            })
        };
        let image = self.directory.join(ANY).join(LOADERS);
        for directory in [self.directory.join(LOADERS), image] {
            let found = read(&directory)?;
            if !found.served().is_empty() {
                return Ok(found);
            }
        }
        read(Path::new(PACKAGED))
    }
}

/// The interface that machines are reached through.
pub fn interface(pxe: &Pxe) -> Result<Interface, CliError> {
    let ip = pxe.ip.map(|ip| v4("server.ip", ip)).transpose()?;
    interface::find(pxe.interface.as_deref(), ip).map_err(|error| {
        let kind = if matches!(error, NoInterface::List(_)) {
            ErrorKind::Computer
        } else {
            ErrorKind::Configuration
        };
        CliError::new(kind, "could not choose an address to listen on")
            .because(error)
            .hint("Set provisioning.pxe.server.interface or ip to one that this computer has.")
    })
}

fn refused(key: &str, why: &str) -> CliError {
    CliError::new(ErrorKind::Configuration, format!("provisioning.pxe.{key}: {why}"))
}

fn v4(key: &str, ip: IpAddr) -> Result<Ipv4Addr, CliError> {
    match ip {
        IpAddr::V4(ip) => Ok(ip),
        IpAddr::V6(ip) => Err(refused(key, &format!("{ip} is IPv6, and network boot needs IPv4"))),
    }
}

/// The server's settings, and the range of addresses that it may assign.
pub fn settings(
    pxe: &Pxe,
    interface: &Interface,
) -> Result<(Settings, Option<(Ipv4Addr, Ipv4Addr)>), CliError> {
    let subnet: Ipv4Net = match pxe.dhcp.subnet {
        Some(IpNet::V4(net)) => net.trunc(),
        Some(IpNet::V6(net)) => {
            return Err(refused("dhcp.subnet", &format!("{net} is IPv6, and network boot needs IPv4")));
        }
        None => interface.net.trunc(),
    };
    let range = pxe
        .dhcp
        .range
        .map(|(first, last)| Ok::<_, CliError>((v4("dhcp.range", first)?, v4("dhcp.range", last)?)));
    let range = range.transpose()?;
    if pxe.dhcp.mode == DhcpMode::Full {
        if !subnet.contains(&interface.ip()) {
            let why = format!(
                "{} of {} is not in {subnet}, so no machine there would get an address",
                interface.ip(),
                interface.name
            );
            return Err(refused("dhcp.subnet", &why));
        }
        if let Some((first, last)) =
            range.filter(|(first, last)| !subnet.contains(first) || !subnet.contains(last))
        {
            return Err(refused("dhcp.range", &format!("{first}-{last} is not in the network {subnet}")));
        }
    }
    let dns = pxe.dhcp.dns.iter().map(|ip| v4("dhcp.dns", *ip)).collect::<Result<_, _>>()?;
    let dhcp = dhcp::Settings {
        mode: pxe.dhcp.mode,
        server: interface.ip(),
        subnet,
        gateway: pxe.dhcp.gateway.map(|ip| v4("dhcp.gateway", ip)).transpose()?,
        dns,
        lease: pxe.dhcp.lease,
    };
    let http = http_at(interface, pxe.http_port);
    let settings = Settings {
        dhcp,
        http,
        tftp: pxe.tftp,
        discovers: pxe.discovery.enable,
        boot_timeout: pxe.boot_timeout,
    };
    Ok((settings, range))
}

/// The initial state of the server, and the file with its leases if it assigns addresses.
pub fn state(
    cx: &Cx<'_>,
    pxe: &Pxe,
    interface: &Interface,
    files: &Files<'_>,
) -> Result<(State, Option<LeaseFile>), CliError> {
    let (settings, range) = settings(pxe, interface)?;
    let loaders = files.loaders()?;
    let (file, before) = match settings.dhcp.mode {
        DhcpMode::Full => {
            let path = directory(cx)?.join(LEASES);
            let opened = LeaseFile::open(&path, Timestamp::now()).map_err(|error| {
                let hint = state_dir::no_room(&error);
                let wrong = CliError::new(ErrorKind::File, format!("could not open {}", path.display()))
                    .because(error);
                hint.into_iter().fold(wrong, CliError::hint)
            })?;
            (Some(opened.0), opened.1)
        }
        DhcpMode::Proxy | DhcpMode::Off => (None, Vec::new()),
    };
    Ok((State::new(settings, loaders, Leases::new(range, before)), file))
}

/// A short name for what a machine boots.
pub fn called(boots: Boots) -> &'static str {
    match boots {
        Boots::Installer => "installer",
        Boots::Disk => "its disk",
        Boots::Discovery | Boots::Nothing => "nothing",
    }
}

/// The configured machines, with their recorded states.
pub fn known(cx: &Cx<'_>, fleet: &Fleet, approved: &BTreeSet<MachineName>) -> Result<known::Fleet, CliError> {
    let mut all = known::Fleet::default();
    for cluster in fleet.clusters.values() {
        let state = state_dir::open_to_read(cx, &cluster.name)?;
        owner::check(cx, cluster, &state)?;
        all.add(cluster, &state_dir::history(&state)?, approved);
    }
    Ok(all)
}

/// The public keys that nix8s logs in with, which installers accept. A cluster without one gets it from its first
/// `apply`.
pub fn logins(cx: &Cx<'_>, fleet: &Fleet) -> Result<Vec<PublicKey>, CliError> {
    let mut all = Vec::new();
    for cluster in fleet.clusters.values() {
        let vault = vault::open(cx, cluster)?;
        let publics = vault.publics(&vault.read()?.all())?;
        let key = publics.get(&Secret::DeployKey).map(|key| PublicKey::try_from(key.now.to_string()));
        all.extend(key.and_then(Result::ok));
    }
    Ok(all)
}
