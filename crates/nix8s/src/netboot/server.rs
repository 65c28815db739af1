//! Creates the boot server from `provisioning.pxe`, or reports why that is not possible.

use std::collections::BTreeSet;
use std::fs::File;
use std::fs::TryLockError;
use std::io;
use std::net::IpAddr;
use std::net::Ipv4Addr;
use std::net::SocketAddrV4;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;

use ipnet::IpNet;
use ipnet::Ipv4Net;
use nix8s_boot::dhcp;
use nix8s_boot::image::GENERIC_IMAGE;
use nix8s_boot::interface;
use nix8s_boot::interface::Interface;
use nix8s_boot::interface::NoInterface;
use nix8s_boot::known;
use nix8s_boot::known::Boots;
use nix8s_boot::loader::Loaders;
use nix8s_boot::state::Settings;
use nix8s_boot::tls::Identity;
use nix8s_core::model::Cluster;
use nix8s_core::model::DhcpMode;
use nix8s_core::model::Fleet;
use nix8s_core::model::MachineName;
use nix8s_core::model::Pxe;
use nix8s_core::secret::Secret;
use nix8s_core::tool::on_node::report::PublicKey;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::syntax::text;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use nix8s_engine::state::file::LockedFile;
use nix8s_node::certificate;

use crate::context::Cx;
use crate::context::owner;
use crate::context::state_dir;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The boot server's directory, next to the clusters' state directories. No cluster can have this name.
const DIRECTORY: &str = "boot.d";
/// The certificate and the key of the HTTPS server.
const IDENTITY: &str = "tls.pem";
/// The name of the subdirectory with boot loaders, both in the image directory and in its subdirectory [`GENERIC_IMAGE`].
const LOADERS: &str = "ipxe";
/// Where Debian's package `ipxe` installs the boot loaders.
const PACKAGED_LOADERS: &str = "/usr/lib/ipxe";

/// Returns the boot server's directory, which is the default location of boot loaders and images.
pub fn locate_boot_directory(cx: &Cx<'_>) -> Result<PathBuf, CliError> {
    Ok(state_dir::find_state_base(cx.global)?.join(DIRECTORY))
}

/// Reads the boot loaders for an image directory. For each architecture, the user's own loaders take precedence, and the system's
/// package comes last.
pub fn read_loaders(images: &Path) -> Result<Loaders, CliError> {
    let mut loaders = Loaders::default();
    for directory in [images.join(LOADERS), images.join(GENERIC_IMAGE).join(LOADERS), PACKAGED_LOADERS.into()]
    {
        loaders.add_directory(&directory).map_err(|error| {
            CliError::new(
                ErrorKind::File,
                format!("could not read the boot loaders in {}", directory.display()),
            )
            .because(error)
        })?;
    }
    Ok(loaders)
}

/// Locks the server's directory until the file is dropped: two servers would overwrite each other's leases.
pub fn lock_directory(directory: &Path) -> Result<LockedFile, CliError> {
    let failed = |error| explain_write_error(directory, error);
    let held = file::make_directory(directory).and_then(|()| File::open(directory)).map_err(failed)?;
    match held.try_lock() {
        Ok(()) => Ok(LockedFile(held)),
        Err(TryLockError::Error(error)) => Err(failed(error)),
        Err(TryLockError::WouldBlock) => Err(CliError::new(
            ErrorKind::Computer,
            format!("another boot server uses {}", directory.display()),
        )
        .hint(
            "While that boot server runs, use `nix8s apply` without --serve. To erase a nix8s \
             installation, stop that boot server first.",
        )),
    }
}

/// Reads the server's TLS certificate and key, or creates them. They are reused, because machines that are booting trust no other
/// certificate.
pub fn ensure_tls_identity(cx: &Cx<'_>, directory: &Path) -> Result<Identity, CliError> {
    let path = directory.join(IDENTITY);
    match std::fs::read(&path)
        .and_then(|pem| Identity::from_pem(&Redacted::new(text::decode_lossy(&pem).into_owned())))
    {
        Ok(kept) => return Ok(kept),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(_) => cx.out.print_message(&format!(
            "{} is damaged and will be replaced. Reboot any machine that is booting now.",
            path.display()
        )),
    }
    let made = || {
        let (certificate, key) =
            certificate::create_unrelated_authority("nix8s boot server").map_err(io::Error::other)?;
        let pem = Redacted::new(certificate + key.expose());
        file::replace_private_files(&[(path.clone(), pem.expose().as_bytes())], Durability::Fsync)?;
        Identity::from_pem(&pem)
    };
    made().map_err(|error| explain_write_error(&path, error))
}

/// Builds the error for a boot server file that cannot be written.
pub fn explain_write_error(path: &Path, error: io::Error) -> CliError {
    let hint = state_dir::suggest_storage_fix(&error);
    let wrong = CliError::new(ErrorKind::File, format!("could not write {}", path.display())).because(error);
    hint.into_iter().fold(wrong, CliError::hint)
}

/// Chooses the network interface on which the boot server listens.
pub fn choose_interface(pxe: &Pxe) -> Result<Interface, CliError> {
    let ip = pxe.ip.map(|ip| require_ipv4("server.ip", ip)).transpose()?;
    interface::find_interface(pxe.interface.as_deref(), ip).map_err(|error| {
        let kind = if matches!(error, NoInterface::List(_)) {
            ErrorKind::Computer
        } else {
            ErrorKind::Configuration
        };
        CliError::new(kind, "could not choose an address to listen on")
            .because(error)
            .hint("Set provisioning.pxe.server.interface or ip to an interface or address of this computer.")
    })
}

fn explain_invalid_setting(key: &str, why: &str) -> CliError {
    CliError::new(ErrorKind::Configuration, format!("provisioning.pxe.{key}: {why}"))
}

fn require_ipv4(key: &str, ip: IpAddr) -> Result<Ipv4Addr, CliError> {
    match ip {
        IpAddr::V4(ip) => Ok(ip),
        IpAddr::V6(ip) => {
            Err(explain_invalid_setting(key, &format!("{ip} is IPv6, and network boot needs IPv4")))
        }
    }
}

/// Builds the server's settings, and returns them with the range of addresses that DHCP may assign.
pub fn build_settings(
    pxe: &Pxe,
    interface: &Interface,
    identity: &Identity,
) -> Result<(Settings, Option<(Ipv4Addr, Ipv4Addr)>), CliError> {
    let subnet: Ipv4Net = match pxe.dhcp.subnet {
        Some(IpNet::V4(net)) => net.trunc(),
        Some(IpNet::V6(net)) => {
            return Err(explain_invalid_setting(
                "dhcp.subnet",
                &format!("{net} is IPv6, and network boot needs IPv4"),
            ));
        }
        None => interface.net.trunc(),
    };
    let range = pxe.dhcp.range.map(|(first, last)| {
        Ok::<_, CliError>((require_ipv4("dhcp.range", first)?, require_ipv4("dhcp.range", last)?))
    });
    let range = range.transpose()?;
    if pxe.dhcp.mode == DhcpMode::Full {
        if !subnet.contains(&interface.ip()) && pxe.dhcp.gateway.is_none() {
            let why = format!(
                "{} of {} is not in {subnet}: correct it, or set dhcp.gateway if the machines are behind a relay",
                interface.ip(),
                interface.name
            );
            return Err(explain_invalid_setting("dhcp.subnet", &why));
        }
        if let Some((first, last)) =
            range.filter(|(first, last)| !subnet.contains(first) || !subnet.contains(last))
        {
            return Err(explain_invalid_setting(
                "dhcp.range",
                &format!("{first}-{last} is not in the network {subnet}"),
            ));
        }
    }
    let dns = pxe.dhcp.dns.iter().map(|ip| require_ipv4("dhcp.dns", *ip)).collect::<Result<_, _>>()?;
    let dhcp = dhcp::Settings {
        mode: pxe.dhcp.mode,
        server: interface.ip(),
        subnet,
        gateway: pxe.dhcp.gateway.map(|ip| require_ipv4("dhcp.gateway", ip)).transpose()?,
        dns,
        lease: pxe.dhcp.lease,
    };
    if pxe.http_port == pxe.tls_port {
        return Err(explain_invalid_setting(
            "http.tlsPort",
            &format!("{} is also http.port: choose another port", pxe.tls_port),
        ));
    }
    let settings = Settings {
        dhcp,
        http: SocketAddrV4::new(interface.ip(), pxe.http_port),
        https: SocketAddrV4::new(interface.ip(), pxe.tls_port),
        pin: identity.pin.clone(),
        tftp: pxe.tftp,
        discovers: pxe.discovery.enable,
        boot_timeout: pxe.boot_timeout,
    };
    Ok((settings, range))
}

/// A short name for what a machine boots.
pub fn describe_boot_target(boots: Boots) -> &'static str {
    match boots {
        Boots::Installer => "installer",
        Boots::Disk => "its disk",
        Boots::Discovery | Boots::Nothing => "nothing",
    }
}

/// Reads the recorded state of all configured machines.
pub fn read_known_machines(
    cx: &Cx<'_>,
    fleet: &Fleet,
    approved: &BTreeSet<MachineName>,
) -> Result<known::Fleet, CliError> {
    let mut all = known::Fleet::default();
    for cluster in fleet.clusters.values() {
        let state = state_dir::open_to_read(cx, &cluster.name)?;
        owner::check_ownership(cx, cluster, &state)?;
        all.add_cluster(cluster, &state_dir::read_history(&state)?, approved);
    }
    Ok(all)
}

/// Reads the public deploy key, with which nix8s logs in; `None` if the key has not been generated yet.
pub fn read_deploy_key(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Option<PublicKey>, CliError> {
    let vault = vault::open_vault(cx, cluster)?;
    let publics = vault.derive_public_keys(&vault.read()?.merge_secrets())?;
    Ok(publics.get(&Secret::DeployKey).and_then(|key| PublicKey::try_from(key.now.to_string()).ok()))
}
