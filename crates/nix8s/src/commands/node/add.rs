//! `nix8s node add`: inspects a machine, and adds it to the configuration.

use std::net::IpAddr;

use clap::ValueEnum;
use nix8s_core::model::MemberName;
use nix8s_core::model::Role;

use crate::computer::user_file;
use crate::context::Cx;
use crate::context::access;
use crate::context::project;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::machines::NodeAddOutput;
use crate::operations::onboarding::inspect;
use crate::operations::onboarding::inspect::Origin;
use crate::operations::onboarding::member;
use crate::operations::onboarding::member::MemberChoices;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s node add 192.168.1.14
  nix8s node add 192.168.1.15 --role control-plane --name cp4
  nix8s node add 192.168.1.16 --disk /dev/sdb --accept-host-key SHA256:...

The machine must accept your SSH key for root, as the installer from `nix8s iso build` does. This command only reads the machine's \
hardware; `nix8s apply` then installs the machine.";

/// Inspect a machine, and add it to the configuration as a file in nix8s.d
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct AddArgs {
    /// The machine's IP address, which stays the same after the installation
    #[arg(value_parser = inspect::parse_address)]
    address: IpAddr,
    /// The machine's name in the cluster [default: the first free name, such as w3]
    #[arg(long)]
    name: Option<MemberName>,
    /// The machine's role
    #[arg(long, value_enum, default_value = "worker")]
    role: NewRole,
    /// The cluster; optional if there is only one cluster
    #[arg(long)]
    cluster: Option<String>,
    /// The template [default: the template that most machines with this role use]
    #[arg(long, value_name = "NAME")]
    template: Option<String>,
    /// The system disk, by its path or its serial number
    #[arg(long, value_name = "PATH")]
    disk: Option<String>,
    /// Accept the SSH host key with this fingerprint
    #[arg(long, value_name = "FINGERPRINT", value_parser = inspect::parse_fingerprint)]
    accept_host_key: Option<String>,
    /// Accept the proposed disk without asking. The host key must still be confirmed
    #[arg(short, long)]
    yes: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum NewRole {
    Worker,
    ControlPlane,
}

/// Writes the file of a new member.
pub fn run(cx: &Cx<'_>, args: &AddArgs) -> Result<Exit, CliError> {
    let AddArgs { address, name, role, cluster, template, disk, accept_host_key, yes } = args;
    access::refuse_simulated(cx, "node add")?;
    let fleet = project::load_fleet(cx)?;
    let cluster = project::select_cluster(&fleet, cluster.as_deref())?;
    member::refuse_configured_address(&fleet, *address)?;
    let role = match role {
        NewRole::Worker => Role::Worker,
        NewRole::ControlPlane => Role::ControlPlane,
    };
    let name = member::choose_member_name(&cluster, role, name.as_ref())?;
    // The form of `init --disk` is accepted too.
    let disk = disk.as_deref().map(|disk| disk.strip_prefix(&format!("{address}=")).unwrap_or(disk));
    let choices = MemberChoices { name, role, template: template.as_deref(), disk, yes: *yes };
    let machines = inspect::inspect_machines(cx, &[*address], Origin::Named, accept_host_key.as_slice())?;
    let machine = machines
        .first()
        .ok_or_else(|| CliError::new(ErrorKind::MachineFailed, format!("{address} does not answer")))?;
    let (file, configured) = member::draft_member_file(cx, &fleet, &cluster, machine, &choices)?;

    let created = file.path.parent().map_or(Ok(()), std::fs::create_dir_all);
    created.map_err(|error| {
        systems::explain_file_error(format!("could not write {}", file.path.display()), error)
    })?;
    user_file::create_file(&file.path, file.text.as_bytes())?;
    machine.record_host_key(cx, &cluster.name, &configured)?;
    match cx.out.format {
        Format::Json => cx.out.print_json(&NodeAddOutput {
            version: VERSION,
            machine: &configured.name,
            path: &file.path,
            text: &file.text,
        }),
        Format::Text => cx.out.print_data(&file.text),
    }
    cx.out.print_message(&format!("Wrote {}.", file.path.display()));
    file.advice
        .into_iter()
        .chain(inspect::describe_leases(&machines))
        .for_each(|advice| cx.out.print_message(&advice));
    cx.out.print_message(&format!(
        "Next, run `nix8s apply` to install {}. nix8s asks before it erases the disk.",
        configured.name
    ));
    Ok(Exit::Done)
}
