//! Drafts the configuration of a new cluster from its machines.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::config::onboarding::NewCluster;
use nix8s_core::config::onboarding::NewMember;
use nix8s_core::config::onboarding::list_vip_candidates;
use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::DiskRule;
use nix8s_core::model::Role;

use super::inspect::InspectedMachine;
use super::questions::choose_control_planes;
use super::questions::choose_disk;
use crate::context::Cx;
use crate::context::confirmation;
use crate::context::project;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::init::read_template_value;
use crate::output::escape_controls;
use crate::report::table;
use crate::report::table::Cell;

/// The user's choices for a new cluster.
#[derive(Debug)]
pub struct ClusterChoices<'a> {
    pub name: ClusterName,
    pub control_planes: Option<usize>,
    pub vip: Option<IpAddr>,
    /// The system disks that the user has named.
    pub disks: &'a [(IpAddr, String)],
    /// Whether to take every proposal without asking.
    pub yes: bool,
}

/// The valid configuration of a new cluster, which is not written yet.
pub struct ClusterDraft {
    /// The content of `nix8s.yaml`.
    pub text: String,
    /// The machines and the API endpoint, for the user.
    pub summary: String,
    cluster: Arc<Cluster>,
}

/// Refuses the name of a cluster that this computer manages already, because both clusters would share one state directory.
pub fn refuse_used_name(cx: &Cx<'_>, name: &ClusterName) -> Result<(), CliError> {
    if state_dir::read_history(&*state_dir::open_to_read(cx, name)?)?.machines.is_empty() {
        return Ok(());
    }
    let error = CliError::new(
        ErrorKind::Exists,
        format!("this computer already manages a cluster with the name {name}"),
    );
    Err(error.hint("Choose another name with `--name`. To extend that cluster instead, run `nix8s node add ADDRESS` in its project."))
}

/// Makes the remaining choices, and renders the configuration. The first machines become the control planes.
pub fn draft_cluster(
    cx: &Cx<'_>,
    machines: &[InspectedMachine],
    choices: &ClusterChoices<'_>,
) -> Result<ClusterDraft, CliError> {
    let asked = confirmation::choose_approver(choices.yes);
    if let Some((ip, _)) =
        choices.disks.iter().find(|(ip, _)| machines.iter().all(|machine| machine.ip() != *ip))
    {
        return Err(CliError::new(
            ErrorKind::Usage,
            format!("--disk refers to {ip}, which is not one of the machines"),
        ));
    }
    let control_planes = choose_control_planes(cx, machines.len(), choices.control_planes, asked)?;
    let mut members = Vec::new();
    for (index, machine) in machines.iter().enumerate() {
        let named = choices.disks.iter().rfind(|(ip, _)| *ip == machine.ip()).map(|(_, path)| path.as_str());
        let disk = choose_disk(cx, machine, &DiskRule::default(), named, asked)?;
        let (name, role) = match index.checked_sub(control_planes) {
            None => (format!("cp{}", index + 1), Role::ControlPlane),
            Some(worker) => (format!("w{}", worker + 1), Role::Worker),
        };
        members.push(NewMember {
            name: name.parse().expect("letters and digits"),
            role,
            candidate: &machine.candidate,
            disk,
        });
    }
    let vip = choose_vip(machines, control_planes, choices.vip)?;
    let (nixpkgs, version) = (read_template_value("nixpkgs"), read_template_value("version"));
    let new = NewCluster { name: choices.name.clone(), nixpkgs, version, vip, members };
    let text = new.render_yaml();
    let sources = [Source {
        name: "nix8s.yaml".to_owned(),
        at: DocumentPart::Document,
        bytes: text.clone().into_bytes(),
    }];
    let loaded = load(&sources);
    let fleet = project::ensure_valid(cx, loaded.fleet, loaded.diagnostics, &sources)?;
    Ok(ClusterDraft {
        text,
        summary: summarise_cluster(cx, &new),
        cluster: project::select_cluster(&fleet, None)?,
    })
}

impl ClusterDraft {
    /// Records the confirmed host keys in the cluster's state.
    pub fn record_host_keys(&self, cx: &Cx<'_>, machines: &[InspectedMachine]) -> Result<(), CliError> {
        for configured in self.cluster.machines.values() {
            let found = machines.iter().find(|machine| configured.ssh.host == Some(machine.ip().to_string()));
            found.map_or(Ok(()), |machine| machine.record_host_key(cx, &self.cluster.name, configured))?;
        }
        Ok(())
    }
}

/// Checks the user's virtual IP address, or proposes a free address if there are several control planes.
fn choose_vip(
    machines: &[InspectedMachine],
    control_planes: usize,
    given: Option<IpAddr>,
) -> Result<Option<IpAddr>, CliError> {
    if given.is_none() && control_planes == 1 {
        return Ok(None);
    }
    let (first, network) = (&machines[0], machines[0].candidate.address);
    let mut holders = machines[..control_planes].iter().map(InspectedMachine::ip).chain(given);
    if let Some(outside) = holders.find(|ip| !network.contains(ip)) {
        let message =
            format!("{outside} is not in the network {} of the first control plane", network.trunc());
        let hint = "All control planes and their virtual IP address must be in the same network. List the control planes \
            first, or use `--control-planes 1`.";
        return Err(CliError::new(ErrorKind::Usage, message).hint(hint));
    }
    let candidates = given.map_or_else(|| list_vip_candidates(network), |vip| vec![vip]);
    let mut used: BTreeSet<IpAddr> = match first.list_used_addresses(&candidates) {
        Ok(used) => used,
        // A machine without ping cannot check the address, so the user's choice is trusted.
        Err(_) if given.is_some() => BTreeSet::new(),
        Err(error) => {
            let message = format!("{} could not search for a free address: {}", first.ip(), error.message);
            return Err(CliError { message, ..error }
                .hint("Specify a free address for the Kubernetes API with `--vip`."));
        }
    };
    used.extend(machines.iter().flat_map(|machine| machine.candidate.list_known_addresses()));
    let free = candidates.into_iter().find(|ip| !used.contains(ip)).ok_or_else(|| {
        let message = given.map_or_else(
            || format!("found no free address in {}", network.trunc()),
            |vip| format!("the address {vip} is in use"),
        );
        CliError::new(ErrorKind::Usage, message)
            .hint("Specify a free address for the Kubernetes API with `--vip`.")
    })?;
    Ok(Some(free))
}

fn summarise_cluster(cx: &Cx<'_>, cluster: &NewCluster<'_>) -> String {
    let describe = |member: &NewMember<'_>| {
        let disk =
            escape_controls(&format!("{}, which contains {}", member.disk, member.disk.describe_content()));
        [member.name.to_string(), member.candidate.address.addr().to_string(), member.role.to_string(), disk]
            .map(Cell::new)
            .into()
    };
    let rows: Vec<Vec<Cell>> = cluster.members.iter().map(describe).collect();
    let lines = table::render(&["NAME", "ADDRESS", "ROLE", "SYSTEM DISK"], &rows, "  ", cx.out.paint_err);
    let endpoint = cluster.vip.map(|vip| {
        format!(
            "\n\nThe Kubernetes API will use the address {vip}, which is currently \
        free. Exclude that address from your DHCP pool."
        )
    });
    format!(
        "\nThe cluster {} will run k3s {} on these machines:\n{}{}",
        cluster.name,
        cluster.version,
        lines.join("\n"),
        endpoint.unwrap_or_default()
    )
}
