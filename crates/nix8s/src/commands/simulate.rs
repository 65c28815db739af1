//! `nix8s simulate`: causes incidents on simulated machines, such as an administrator's action or an accident.

mod new_machine;

use clap_complete::engine::ArgValueCandidates;
use nix8s_sim::world::equipment::Quirk;

use crate::context::Cx;
use crate::context::complete;
use crate::error::CliError;
use crate::error::Exit;
use crate::global::Global;
use crate::json::machines::SimulateOutput;
use crate::operations::simulate::Incident;
use crate::operations::simulate::simulate_incident;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s simulate power-off server2    switch off a control plane
  nix8s plan --simulate               show how nix8s would react
  nix8s simulate power-on server2     switch the control plane on again
  nix8s simulate new-machine          boot an unconfigured machine

Changes to simulated machines persist until you undo them.";

/// Change simulated machines for practice: switch off, disconnect, replace or add them
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct SimulateArgs {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    #[command(flatten)]
    Happens(IncidentCommand),
    /// Boot an unconfigured machine over the network, so that `nix8s discover` lists it
    #[command(after_help = "Example:\n  nix8s simulate new-machine")]
    NewMachine,
}

#[derive(Debug, clap::Subcommand)]
enum IncidentCommand {
    /// Cut a machine's power
    #[command(after_help = "Example:\n  nix8s simulate power-off server2")]
    PowerOff(MachineArgument),
    /// Switch a machine on, or restart it
    #[command(after_help = "Example:\n  nix8s simulate power-on server2")]
    PowerOn(MachineArgument),
    /// Disconnect a machine from the network; it keeps running
    #[command(after_help = "Example:\n  nix8s simulate cut w1")]
    Cut(MachineArgument),
    /// Connect a machine to the network again
    #[command(after_help = "Example:\n  nix8s simulate reconnect w1")]
    Reconnect(MachineArgument),
    /// Replace a machine with a new machine that has blank disks and runs an installer
    #[command(after_help = "Example:\n  nix8s simulate replace w1")]
    Replace(MachineArgument),
    /// Replace the system disk of a machine with a blank disk, and boot an installer
    #[command(after_help = "Example:\n  nix8s simulate new-disk w1")]
    NewDisk(MachineArgument),
    /// Let the first two disks of a machine come up under each other's names
    #[command(after_help = "Example:\n  nix8s simulate swap-disks w1")]
    SwapDisks(MachineArgument),
    /// Connect the blank data disk that you have added to `install.disks.data`
    #[command(after_help = "Example:\n  nix8s simulate add-disk w1")]
    AddDisk(MachineArgument),
    /// Replace the mainboard of a machine, which changes its UUID and its MAC address
    #[command(after_help = "Example:\n  nix8s simulate new-mainboard w1")]
    NewMainboard(MachineArgument),
    /// Simulate unexpected hardware on a machine, before or after its installation
    #[command(
        after_help = "Examples:\n  nix8s simulate hardware w1 bios secure-boot\n  nix8s simulate hardware w1     return to the default hardware"
    )]
    Hardware {
        #[command(flatten)]
        on: MachineArgument,
        /// The differences from the default hardware; they replace any earlier differences
        #[arg(value_enum)]
        differences: Vec<Difference>,
    },
    /// Install and boot another Linux distribution on a machine, before or after nix8s installs the machine
    #[command(after_help = "Example:\n  nix8s simulate other-linux w1")]
    OtherLinux(MachineArgument),
    /// Boot a machine from an installer, as from a USB stick; the disks are not changed
    #[command(after_help = "Example:\n  nix8s simulate boot-installer w1")]
    BootInstaller(MachineArgument),
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Difference {
    /// An ARM processor
    Aarch64,
    /// Legacy BIOS firmware without UEFI
    Bios,
    /// Firmware that enforces Secure Boot
    SecureBoot,
    /// Only 700 MiB of memory
    LittleMemory,
    /// Network interfaces named enp9s0, enp9s1 and so on
    OtherInterface,
    /// Disks that need a driver that is not in the default initrd
    RareController,
    /// Network cards that need an out-of-tree driver
    VendorDriver,
    /// A running system that is reached over a tagged VLAN
    Vlan,
}

impl Difference {
    fn quirk(self) -> Quirk {
        match self {
            Self::Aarch64 => Quirk::Aarch64,
            Self::Bios => Quirk::Bios,
            Self::SecureBoot => Quirk::SecureBoot,
            Self::LittleMemory => Quirk::LittleMemory,
            Self::OtherInterface => Quirk::OtherInterface,
            Self::RareController => Quirk::RareController,
            Self::VendorDriver => Quirk::VendorDriver,
            Self::Vlan => Quirk::Vlan,
        }
    }
}

#[derive(Debug, clap::Args)]
struct MachineArgument {
    /// The machine's name (prod-w1), or its member name (w1) if that name is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
}

/// Applies an incident to a simulated machine.
pub fn run(cx: &Cx<'_>, args: &SimulateArgs) -> Result<Exit, CliError> {
    let SimulateArgs { verb } = args;
    // The command implies `--simulate`.
    let global = Global { simulate: true, ..cx.global.clone() };
    let cx = &Cx::new(&global, cx.out);
    let happens = match verb {
        Verb::Happens(happens) => happens,
        Verb::NewMachine => return new_machine::run(cx),
    };
    let (MachineArgument { node }, incident) = match happens {
        IncidentCommand::PowerOff(on) => (on, Incident::PowerOff),
        IncidentCommand::PowerOn(on) => (on, Incident::PowerOn),
        IncidentCommand::Cut(on) => (on, Incident::Cut),
        IncidentCommand::Reconnect(on) => (on, Incident::Reconnect),
        IncidentCommand::Replace(on) => (on, Incident::Replace),
        IncidentCommand::NewDisk(on) => (on, Incident::NewDisk),
        IncidentCommand::SwapDisks(on) => (on, Incident::SwapDisks),
        IncidentCommand::AddDisk(on) => (on, Incident::AddDisk),
        IncidentCommand::NewMainboard(on) => (on, Incident::NewMainboard),
        IncidentCommand::OtherLinux(on) => (on, Incident::OtherLinux),
        IncidentCommand::BootInstaller(on) => (on, Incident::BootInstaller),
        IncidentCommand::Hardware { on, differences } => {
            (on, Incident::Hardware(differences.iter().map(|difference| difference.quirk()).collect()))
        }
    };
    let (cluster, name, text) = simulate_incident(cx, node, &incident)?;
    match cx.out.format {
        Format::Json => {
            cx.out.print_json(&SimulateOutput {
                version: VERSION,
                cluster: &cluster.name,
                machine: &name,
                description: text,
            });
        }
        Format::Text => {
            cx.out.print_data(&format!("{name} {text}.\n"));
            cx.out.print_message(&format!(
                "`nix8s plan {} --simulate` shows what nix8s would do.",
                cluster.name
            ));
        }
    }
    Ok(Exit::Done)
}
