//! Makes a discovered machine a member of a cluster, for `nix8s node approve` and the web page: writes a configuration
//! file for it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use nix8s_boot::reports::AcceptedReport;
use nix8s_core::config::discovery::Proposal;
use nix8s_core::config::export::member::MemberFile;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load_written_document;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::DhcpMode;
use nix8s_core::model::Fleet;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::model::MemberName;
use nix8s_core::model::Role;
use nix8s_core::secret::known_hosts::add_installer_key;
use nix8s_core::tool::on_node::discover::Discovered;
use nix8s_core::tool::on_node::discover::Disk;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::file;
use nix8s_engine::state::layout;

use crate::computer::user_file;
use crate::context::Cx;
use crate::context::known_hosts;
use crate::context::member_file::RenderedFile;
use crate::context::member_file::load_new_member;
use crate::context::member_file::render_member_file;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::netboot::reports;
use crate::netboot::server;
use crate::report::words;

/// The smallest disk that is selected for the system by default. Smaller disks in servers have other purposes.
const SYSTEM_DISK_MIN_BYTES: u64 = 30_000_000_000;

/// The requested settings for a new machine. Missing ones are derived from the configuration and the machine.
#[derive(Debug, Clone)]
pub struct MemberRequest {
    /// The MAC address of the machine's network card.
    pub mac: MacAddr,
    /// The machine's member name.
    pub name: Option<MemberName>,
    /// The cluster that the machine joins.
    pub cluster: Option<String>,
    /// The template.
    pub template: Option<String>,
    /// The machine's IP address.
    pub ip: Option<IpAddr>,
}

/// A configuration file for a new machine, not written yet.
pub struct Draft {
    /// The path of the file, which does not exist yet.
    pub path: PathBuf,
    /// The content of the file. The whole configuration is valid with this content.
    pub text: String,
    /// What the user has to do after the file is written, before `apply` can install the machine.
    pub next: Vec<String>,
    /// The new machine.
    pub machine: Arc<Machine>,
    cluster: ClusterName,
    found: AcceptedReport,
}

/// Drafts the configuration file that makes a discovered machine a member.
pub fn draft_member(cx: &Cx<'_>, wish: &MemberRequest) -> Result<Draft, CliError> {
    let MemberRequest { mac, name, cluster, template, ip } = wish;
    let sources = sources::read_sources(cx)?;
    let fleet = project::load_fleet(cx)?;
    refuse_configured(&fleet, *mac)?;
    let mut found = reports::list_discovered(cx, &fleet)?;
    let Some(at) = found.iter().position(|it| it.mac == *mac) else {
        let known = found.iter().map(|it| it.mac.to_string()).collect();
        return Err(suggest::explain_unknown_name("discovered machine", &mac.to_string(), known));
    };
    let found = found.swap_remove(at);
    let cluster = project::select_cluster(&fleet, cluster.as_deref())?;
    let template = match template {
        Some(template) => template.clone(),
        None => reports::match_template(&fleet, &found)?.ok_or_else(|| {
            let there = words::format_sentence_list(&list_templates(&sources));
            CliError::new(ErrorKind::Usage, format!("no rule assigns a template to {mac}"))
                .hint(format!("Choose a template with --template: {there}."))
                .hint("`provisioning.pxe.discovery.rules` assigns templates by hardware.")
        })?,
    };
    let name = name.clone().unwrap_or_else(|| derive_member_name(*mac));
    if cluster.machines.values().any(|machine| machine.member == name) {
        let message = format!("{} already has a member {name}: choose another name", cluster.name);
        return Err(CliError::new(ErrorKind::Exists, message));
    }
    ip.map_or(Ok(()), |ip| refuse_reserved_address(&fleet, ip))?;
    let wanted = MemberSettings {
        cluster: &cluster,
        name: &name,
        template: &template,
        ip: ip.unwrap_or(found.ip),
        found: &found,
        role: choose_role(&fleet),
    };
    let (file, machine) = find_valid_fragment(cx, &wanted, &sources)?;
    let RenderedFile { path, text, advice } = render_member_file(cx, &file)?;
    let mut next = Vec::from_iter(advice);
    if wanted.ip != found.ip && !found.report.is_installed {
        let first = if fleet.pxe.dhcp.mode == DhcpMode::Full {
            ""
        } else {
            "reserve the new address in your DHCP server and "
        };
        next.push(format!(
            "The machine's current address is {}: {first}reboot the machine so that it gets {}.",
            found.ip, wanted.ip
        ));
    }
    if found.report.is_installed {
        next.push(format!(
            "The machine's disk already has a nix8s installation. To erase the disk, reboot the machine \
             while `nix8s apply --serve --erase {}` runs.",
            machine.name
        ));
    }
    Ok(Draft { path, text, next, cluster: cluster.name.clone(), machine, found })
}

fn refuse_configured(fleet: &Fleet, mac: MacAddr) -> Result<(), CliError> {
    let mut machines = fleet.clusters.values().flat_map(|cluster| cluster.machines.values());
    let Some(there) = machines.find(|machine| machine.mac == Some(mac)) else { return Ok(()) };
    Err(CliError::new(ErrorKind::Exists, format!("{mac} is already {} in the configuration", there.name)))
}

/// Refuses an address that has another purpose in the boot server's network.
fn refuse_reserved_address(fleet: &Fleet, ip: IpAddr) -> Result<(), CliError> {
    let net = server::choose_interface(&fleet.pxe).ok().map(|interface| interface.net);
    let special = [
        (net.map(|net| net.addr().into()), "the boot server"),
        (net.map(|net| net.network().into()), "the network"),
        (net.map(|net| net.broadcast().into()), "the network's broadcasts"),
        (fleet.pxe.dhcp.gateway, "the gateway"),
    ];
    let Some((_, whose)) = special.iter().find(|(address, _)| *address == Some(ip)) else { return Ok(()) };
    Err(CliError::new(ErrorKind::Usage, format!("{ip} is the address of {whose}: choose another address")))
}

impl Draft {
    /// Writes the file. The machine may still run the installer that reported it, so the host key of that installer is
    /// accepted from now on.
    pub fn write(&self, cx: &Cx<'_>) -> Result<(), CliError> {
        if let Some(directory) = self.path.parent() {
            std::fs::create_dir_all(directory).map_err(|error| {
                CliError::new(ErrorKind::File, format!("could not create {}", directory.display()))
                    .because(error)
            })?;
        }
        // Two people may approve the same machine at once.
        let held = self.path.parent().map(file::lock_directory).transpose();
        let _held = held.map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not write {}", self.path.display())).because(error)
        })?;
        refuse_configured(&project::load_fleet(&cx.reload())?, self.found.mac)?;
        user_file::create_file(&self.path, self.text.as_bytes())?;
        if cx.global.simulate {
            // A running service watches the project and this file, but not the directory with the simulated members.
            let state = state_dir::open_to_read(cx, &self.cluster)?;
            return state
                .write(layout::WAKE_FOR_REQUEST, b"")
                .map_err(|error| state_dir::explain_io_error(&state, error));
        }
        let state =
            state_dir::find_state_base(cx.global)?.join(StateKind::Real.directory_name(&self.cluster));
        let key = self.found.report.host_key.as_str();
        known_hosts::edit_known_hosts(&state, |existing| add_installer_key(existing, &self.machine, key))
    }
}

/// Approves every new machine to which a rule assigns a template, for `discovery.autoApprove`. Returns a message for
/// each. Machines in `tried` are skipped; new ones are added to it.
pub fn approve_automatically(cx: &Cx<'_>, fleet: &Fleet, tried: &mut BTreeSet<MacAddr>) -> Vec<String> {
    let mut messages = Vec::new();
    for found in reports::list_discovered(cx, fleet).unwrap_or_default() {
        let mac = found.mac;
        // A machine that already has a nix8s installation belongs to another project.
        let is_wanted =
            !found.report.is_installed && matches!(reports::match_template(fleet, &found), Ok(Some(_)));
        if !is_wanted || !tried.insert(mac) {
            continue;
        }
        let wish = MemberRequest { mac, name: None, cluster: None, template: None, ip: None };
        let written = draft_member(&cx.reload(), &wish).and_then(|draft| draft.write(cx).map(|()| draft));
        messages.push(match written {
            Ok(Draft { machine, next, .. }) => {
                [vec![format!("{mac} is approved as {}: discovery.autoApprove is set.", machine.name)], next]
                    .concat()
                    .join(" ")
            }
            Err(error) => format!("{mac} needs approval despite discovery.autoApprove: {error}"),
        });
    }
    messages
}

fn choose_role(fleet: &Fleet) -> Role {
    fleet.pxe.discovery.role.unwrap_or(Role::Worker)
}

/// The templates of a configuration.
pub fn list_templates(sources: &[Source]) -> Vec<String> {
    let written = load_written_document(sources).0;
    let nodes = written.as_ref().and_then(|written| written.document["nodes"].as_object());
    nodes.map(|nodes| nodes.keys().cloned().collect()).unwrap_or_default()
}

/// The default name of a new machine. It contains the end of the MAC address, which makes it unique in practice.
pub fn derive_member_name(mac: MacAddr) -> MemberName {
    let [_, _, _, a, b, c] = mac.bytes();
    format!("n-{a:02x}{b:02x}{c:02x}").parse().expect("letters, digits and a dash")
}

/// The complete settings for a new machine.
struct MemberSettings<'a> {
    cluster: &'a Arc<Cluster>,
    name: &'a MemberName,
    template: &'a str,
    ip: IpAddr,
    found: &'a AcceptedReport,
    role: Role,
}

/// The shortest file with which the configuration is valid and names an existing disk of the machine. It contains a
/// role and a disk only if the template does not set them.
fn find_valid_fragment<'a>(
    cx: &Cx<'_>,
    wanted: &MemberSettings<'a>,
    sources: &[Source],
) -> Result<(MemberFile<'a>, Arc<Machine>), CliError> {
    let hardware = &wanted.found.report.hardware;
    // udev's names may have characters that the configuration does not allow.
    let is_allowed = |path: &&String| (nix8s_core::model::setting::form::DEVICE.check)(path).is_ok();
    let disk = choose_system_disk(hardware)
        .map(|disk| disk.by_id.iter().find(is_allowed).unwrap_or(&disk.device).as_str());
    let role = wanted.role;
    let mut last = None;
    for (role, disk) in [(None, None), (None, disk), (Some(role), None), (Some(role), disk)] {
        let proposal = Proposal {
            cluster: &wanted.cluster.name,
            member: wanted.name,
            template: wanted.template,
            ip: wanted.ip,
            mac: wanted.found.mac,
            hardware,
            role,
            disk,
        };
        let file = proposal.to_file();
        match load_new_member(sources, &file) {
            Ok(machine) if disk.is_some() || has_disk(hardware, &machine) => return Ok((file, machine)),
            Ok(_) => {}
            Err(invalid) => last = Some(invalid),
        }
    }
    Err(last
        .expect("a file with a disk of the machine is accepted, or the configuration is wrong")
        .report(cx))
}

/// Whether the machine has reported the disk that it is to be installed on.
fn has_disk(hardware: &Discovered, machine: &Machine) -> bool {
    let is_it = |disk: &Disk, name: &String| disk.device == *name || disk.by_id.contains(name);
    let has = |name| hardware.disks.iter().any(|disk| is_it(disk, name));
    hardware.disks.is_empty() || machine.disks.rule.is_some() || machine.disks.main.as_ref().is_none_or(has)
}

/// The smallest disk with room for a system, or the largest one.
fn choose_system_disk(hardware: &Discovered) -> Option<&Disk> {
    // Disks are sorted by size.
    hardware.disks.iter().find(|disk| disk.size >= SYSTEM_DISK_MIN_BYTES).or(hardware.disks.last())
}
