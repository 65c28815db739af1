//! `nix8s init`: creates a project.

use std::net::IpAddr;
use std::path::Path;
use std::path::PathBuf;

use clap::ValueEnum;
use nix8s_core::model::ClusterName;

use crate::computer::identity::Identity;
use crate::computer::mdns;
use crate::context::Cx;
use crate::context::confirmation::Approver;
use crate::context::confirmation::detect_terminal_approver;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::project::AgeIdentity;
use crate::json::project::InitOutput;
use crate::operations::init::FLAKE_TEMPLATES;
use crate::operations::init::NewProject;
use crate::operations::init::YAML_TEMPLATES;
use crate::operations::init::create_project;
use crate::operations::init::refuse_another_configuration;
use crate::operations::onboarding::cluster::ClusterChoices;
use crate::operations::onboarding::cluster::draft_cluster;
use crate::operations::onboarding::cluster::refuse_used_name;
use crate::operations::onboarding::inspect;
use crate::operations::onboarding::inspect::InspectedMachine;
use crate::operations::onboarding::inspect::Origin;
use crate::output::Detail;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s init                            find the machines that run the installer
  nix8s init 192.168.1.11 192.168.1.12  use the machines at these addresses
  nix8s init clusters/home              create the project in another directory
  nix8s init --example                  create an example project
  nix8s init --format flake             create the example with flake-parts

On a terminal, `init` searches the local network for machines that run the installer from `nix8s iso build`. If no machine is found, it writes \
the example. `init` only reads the hardware of the machines; `nix8s apply` then installs them.

Existing files are not overwritten. Secrets are encrypted with your age key. `init` creates the key in $XDG_CONFIG_HOME/nix8s/age/keys.txt \
if the key does not exist yet. The project contains only the public key.";

/// Create a project with a configuration for your machines, or an example project
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct InitArgs {
    /// The project directory [default: .], and the IP addresses of the machines. The first machines become the control planes
    #[arg(value_name = "DIR|ADDRESS")]
    places: Vec<PathBuf>,
    /// Format of the configuration
    #[arg(long, value_name = "FORM", value_enum, default_value = "yaml")]
    format: ProjectFormat,
    /// Write the example, and do not search for machines
    #[arg(long, conflicts_with = "MachineArgs")]
    example: bool,
    #[command(flatten)]
    machines: MachineArgs,
}

/// The answers to the questions about machines.
#[derive(Debug, Default, PartialEq, clap::Args)]
#[command(next_help_heading = "Machines")]
struct MachineArgs {
    /// Search for machines even without a terminal, and fail if no machine is found
    #[arg(long)]
    discover: bool,
    /// The name of the cluster [default: home]
    #[arg(long)]
    name: Option<ClusterName>,
    /// The number of control planes [default: 3, or 1 with fewer than three machines]
    #[arg(long, value_name = "N")]
    control_planes: Option<usize>,
    /// The virtual IP address of the Kubernetes API [default: a free address]
    #[arg(long, value_name = "ADDRESS")]
    vip: Option<IpAddr>,
    /// The system disk of a machine, by its path or its serial number; may be repeated
    #[arg(long, value_name = "ADDRESS=PATH", value_parser = parse_disk)]
    disk: Vec<(IpAddr, String)>,
    /// Accept the SSH host key with this fingerprint; may be repeated. The search then ignores machines with other keys
    #[arg(long, value_name = "FINGERPRINT", value_parser = inspect::parse_fingerprint)]
    accept_host_key: Vec<String>,
    /// Accept the proposed disks and roles without asking. The host keys must still be confirmed
    #[arg(short, long)]
    yes: bool,
}

fn parse_disk(text: &str) -> Result<(IpAddr, String), String> {
    let (address, path) =
        text.split_once('=').ok_or("expected ADDRESS=PATH, such as 192.168.1.11=/dev/sda")?;
    Ok((inspect::parse_address(address)?, path.to_owned()))
}

/// The formats of a new project, for `--format`.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum ProjectFormat {
    /// One YAML file
    Yaml,
    /// A flake that has nix8s as an input
    Flake,
}

/// Creates the project.
pub fn run(cx: &Cx<'_>, args: &InitArgs) -> Result<Exit, CliError> {
    let (dir, addresses) = split_directory_and_addresses(&args.places)?;
    let format = &args.format;
    if cx.global.config.is_some() {
        cx.out.print_message(&format!(
            "`init` ignores --config and $NIX8S_CONFIG, and creates the project in {}.",
            dir.display()
        ));
    }
    refuse_another_configuration(dir)?;
    let name = args.machines.name.clone().unwrap_or_else(|| "home".parse().expect("a valid name"));
    let machines = find_machines(cx, args, &name, &addresses)?;
    let MachineArgs { control_planes, vip, yes, ref disk, .. } = args.machines;
    let choices = ClusterChoices { name, control_planes, vip, disks: disk, yes };
    let draft = (!machines.is_empty()).then(|| draft_cluster(cx, &machines, &choices)).transpose()?;
    let mut files = match format {
        ProjectFormat::Yaml => YAML_TEMPLATES.to_vec(),
        ProjectFormat::Flake => FLAKE_TEMPLATES.to_vec(),
    };
    if let Some(draft) = &draft {
        files[0].1 = &draft.text;
    }
    let NewProject { written, left, identity, flake_url } = create_project(dir, &files)?;
    if let Some(draft) = &draft {
        draft.record_host_keys(cx, &machines)?;
        [draft.summary.clone()]
            .into_iter()
            .chain(inspect::describe_leases(&machines))
            .chain([String::new()])
            .for_each(|text| cx.out.print_message(&text));
    }
    if matches!(format, ProjectFormat::Flake) && flake_url.is_none() {
        cx.out.print_message("The source directory of this nix8s build no longer exists. In flake.nix, set nix8s.url to your clone of nix8s.");
    }
    match cx.out.format {
        Format::Json => cx.out.print_json(&InitOutput {
            version: VERSION,
            written: &written,
            left: &left,
            identity: AgeIdentity {
                path: &identity.path,
                recipient: &identity.recipient,
                is_new: identity.is_new,
            },
        }),
        Format::Text => cx.out.print_data(&format!("{}\n", written.join("\n"))),
    }
    if !left.is_empty() && cx.out.format == Format::Text {
        let are = if left.len() == 1 {
            "already exists and was not changed"
        } else {
            "already exist and were not changed"
        };
        cx.out.print_message(&format!("{} {are}.", crate::report::words::format_sentence_list(&left)));
    }
    if cx.out.format == Format::Text && cx.out.detail != Detail::Quiet {
        cx.out.print_message(&describe_next_steps(dir, *format, &written[0], &identity, draft.is_some()));
    }
    Ok(Exit::Done)
}

/// Separates the directory from the addresses.
fn split_directory_and_addresses(places: &[PathBuf]) -> Result<(&Path, Vec<IpAddr>), CliError> {
    let refuse = |message: String| CliError::new(ErrorKind::Usage, message);
    let (mut directory, mut addresses) = (None, Vec::new());
    for place in places {
        let text = place.to_string_lossy();
        // A mistyped address must not become the name of a directory.
        let is_numeric = text.starts_with(|c: char| c.is_ascii_digit()) && text.matches('.').count() >= 2;
        match inspect::parse_address(&text) {
            Ok(ip) if addresses.contains(&ip) => return Err(refuse(format!("{ip} is listed twice"))),
            Ok(ip) => addresses.push(ip),
            Err(why) if !place.is_dir() && (is_numeric || text.contains('@') && !text.contains('/')) => {
                return Err(refuse(why).hint(format!("For a directory with that name, write ./{text}.")));
            }
            Err(why) if directory.replace(place.as_path()).is_some() => return Err(refuse(why)),
            Err(_) => {}
        }
    }
    Ok((directory.unwrap_or(Path::new(".")), addresses))
}

/// Inspects the named machines, or the machines that announce themselves. Without machines, the project gets the example.
fn find_machines(
    cx: &Cx<'_>,
    args: &InitArgs,
    name: &ClusterName,
    addresses: &[IpAddr],
) -> Result<Vec<InspectedMachine>, CliError> {
    let needs_machines = !addresses.is_empty() || args.machines != MachineArgs::default();
    let wants_example = args.example || matches!(args.format, ProjectFormat::Flake) || cx.global.simulate;
    if needs_machines && wants_example {
        let (flag, hint) = match args.format {
            ProjectFormat::Flake => ("--format flake", "To use your machines, remove --format flake."),
            ProjectFormat::Yaml if args.example => ("--example", "Remove --example to use your machines."),
            ProjectFormat::Yaml => (
                "--simulate",
                "For a simulation, run `nix8s init --example`. To use your machines, remove --simulate: `init` only reads their hardware.",
            ),
        };
        let message = format!("`init` cannot combine {flag} with addresses or machine flags");
        return Err(CliError::new(ErrorKind::Usage, message).hint(hint));
    }
    if args.machines.discover && !addresses.is_empty() {
        return Err(CliError::new(ErrorKind::Usage, "--discover cannot be combined with addresses"));
    }
    if !needs_machines && (wants_example || detect_terminal_approver() != Approver::Person) {
        return Ok(Vec::new());
    }
    let (addresses, origin) = if addresses.is_empty() {
        cx.out.print_message("Searching the local network for machines that run the nix8s installer.");
        let found = mdns::find_installers().map_err(|error| {
            CliError::new(ErrorKind::Computer, "could not list the network interfaces").because(error)
        })?;
        (found.into_iter().collect(), Origin::Announced)
    } else {
        (addresses.to_vec(), Origin::Named)
    };
    if !addresses.is_empty() {
        refuse_used_name(cx, name)?;
    }
    let machines = inspect::inspect_machines(cx, &addresses, origin, &args.machines.accept_host_key)?;
    if machines.is_empty() && !addresses.is_empty() {
        let error = CliError::new(
            ErrorKind::MachineFailed,
            "none of the discovered machines can be used, so nothing was written",
        );
        return Err(error.hint("`nix8s init --example` writes an example instead."));
    }
    let advice = "A router or a firewall may block mDNS. In that case, run `nix8s init ADDRESS...` with the addresses on the machines' screens";
    match (machines.is_empty(), needs_machines) {
        (true, true) => {
            return Err(CliError::new(
                ErrorKind::MachineFailed,
                "found no machine that runs the nix8s installer",
            )
            .hint(format!("{advice}.")));
        }
        (true, false) => cx.out.print_message(&format!(
            "No machine was found, so `init` writes an example. {advice} (delete nix8s.yaml first).\n"
        )),
        (false, _) => {}
    }
    Ok(machines)
}

/// The message after creating a project, with the next steps.
fn describe_next_steps(
    dir: &Path,
    format: ProjectFormat,
    configuration: &str,
    identity: &Identity,
    has_machines: bool,
) -> String {
    let path = identity.path.display();
    let keys = if identity.is_new {
        format!("Your new age identity is in {path}: keep a copy of it somewhere safe.")
    } else {
        format!("Secrets are encrypted for your age identity in {path}.")
    };
    let here = dir == Path::new(".");
    let go = if here { String::new() } else { format!("\n  cd {}", dir.display()) };
    if has_machines {
        return format!(
            "{keys}\n\nNext: check {configuration}, and install the cluster.{go}\n  nix8s apply    shows the plan, and asks before it erases a disk"
        );
    }
    let seen = match format {
        ProjectFormat::Yaml => "",
        ProjectFormat::Flake => {
            "\n  git init && git add -A         in a Git repository, Nix only sees tracked files"
        }
    };
    format!(
        "{keys}\n\nNext: read the comments in {configuration}, and try the example.{go}{seen}\
         \n  nix8s validate                 checks for errors\n  nix8s apply --simulate         installs the cluster on simulated machines"
    )
}
