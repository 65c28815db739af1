//! `nix8s simulate`: events that happen to simulated machines, as by an administrator or by accident.

mod new_machine;

use std::sync::Arc;

use clap_complete::engine::ArgValueCandidates;
use nix8s_core::approval::Approval;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_sim::alter;
use nix8s_sim::journal;
use nix8s_sim::world::FOR_EVER;
use nix8s_sim::world::SECOND;
use nix8s_sim::world::World;
use nix8s_sim::world::equipment::Quirk;

use crate::context::Cx;
use crate::context::complete;
use crate::context::environment;
use crate::context::project;
use crate::context::project::ConfiguredMachine;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::global::Global;
use crate::json::machines::SimulateOutput;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s simulate power-off server2    a control plane dies
  nix8s plan --simulate               how nix8s would react
  nix8s simulate power-on server2     it comes back
  nix8s simulate new-machine          one that is not configured yet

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
    Happens(Happens),
    /// Switch on a machine that is not configured: it boots over the network and reports, for `nix8s discover`
    #[command(after_help = "Example:\n  nix8s simulate new-machine")]
    NewMachine,
}

#[derive(Debug, clap::Subcommand)]
enum Happens {
    /// Cut a machine's power
    #[command(after_help = "Example:\n  nix8s simulate power-off server2")]
    PowerOff(On),
    /// Switch a machine on, or restart it
    #[command(after_help = "Example:\n  nix8s simulate power-on server2")]
    PowerOn(On),
    /// Disconnect a machine from the network; it keeps running
    #[command(after_help = "Example:\n  nix8s simulate cut w1")]
    Cut(On),
    /// Connect a machine to the network again
    #[command(after_help = "Example:\n  nix8s simulate reconnect w1")]
    Reconnect(On),
    /// Replace a machine with another one, which has blank disks and runs an installer
    #[command(after_help = "Example:\n  nix8s simulate replace w1")]
    Replace(On),
    /// Replace the system disk of a machine with a blank one; the machine runs an installer
    #[command(after_help = "Example:\n  nix8s simulate new-disk w1")]
    NewDisk(On),
    /// Give a machine hardware that its configuration may not expect, also before its installation
    #[command(
        after_help = "Examples:\n  nix8s simulate hardware w1 bios secure-boot\n  nix8s simulate hardware w1     ordinary hardware again"
    )]
    Hardware {
        #[command(flatten)]
        on: On,
        /// How the machine differs; these replace earlier differences
        #[arg(value_enum)]
        differences: Vec<Difference>,
    },
    /// Put another Linux on the system disk of a machine, and boot it; also before the machine's installation
    #[command(after_help = "Example:\n  nix8s simulate other-linux w1")]
    OtherLinux(On),
    /// Boot a machine from an installer, as from a USB stick; its disks stay as they are
    #[command(after_help = "Example:\n  nix8s simulate boot-installer w1")]
    BootInstaller(On),
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Difference {
    /// It has an ARM processor
    Aarch64,
    /// Its firmware has no UEFI
    Bios,
    /// Its firmware enforces Secure Boot
    SecureBoot,
    /// It has 700 MiB of memory
    LittleMemory,
    /// Its network cards are called enp9s0, enp9s1 and so on
    OtherInterface,
    /// Its disks need a driver that is not in the default initrd
    RareController,
    /// Its network cards need a driver that is not part of Linux
    VendorDriver,
    /// Its running system is reached over a tagged VLAN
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
struct On {
    /// The machine's name, or its member's if that is unique
    #[arg(add = ArgValueCandidates::new(complete::list_machines))]
    node: String,
}

/// How much simulated time passes with an event: machines boot, and the API server notices which ones are gone.
const PASSES: i64 = 180 * SECOND;

/// Applies an event to a machine.
pub fn run(cx: &Cx<'_>, args: &SimulateArgs) -> Result<Exit, CliError> {
    let SimulateArgs { verb } = args;
    // The command implies `--simulate`.
    let global = Global { simulate: true, ..cx.global.clone() };
    let cx = &Cx { global: &global, out: cx.out };
    let happens = match verb {
        Verb::Happens(happens) => happens,
        Verb::NewMachine => return new_machine::run(cx),
    };
    let (Happens::PowerOff(On { node })
    | Happens::PowerOn(On { node })
    | Happens::Cut(On { node })
    | Happens::Reconnect(On { node })
    | Happens::Replace(On { node })
    | Happens::NewDisk(On { node })
    | Happens::Hardware { on: On { node }, .. }
    | Happens::OtherLinux(On { node })
    | Happens::BootInstaller(On { node })) = happens;
    let (cluster, name) = meant(cx, node, matches!(happens, Happens::Replace(_) | Happens::NewDisk(_)))?;
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let precedes_installation = matches!(happens, Happens::Hardware { .. } | Happens::OtherLinux(_));
    if !precedes_installation && !state.root().join(journal::FILE).is_file() {
        let message = format!("there are no simulated machines of {} yet", cluster.name);
        return Err(CliError::new(ErrorKind::NotKnownYet, message)
            .hint(format!("`nix8s apply {} --simulate` creates and installs them.", cluster.name)));
    }
    let state = state_dir::open_to_plan(cx, &cluster.name, "simulate")?;
    let text = environment::build_runtime(cx.global)?.block_on(async {
        let environment =
            environment::open_for_changes(cx, &cluster, &Arc::clone(&state), Approval::default())?;
        let text = environment.alter_simulation(|world| happen(world, happens, &name)).unwrap_or_default();
        environment.close().map_err(|error| state_dir::explain_io_error(&state, error))?;
        Ok::<_, CliError>(text)
    })?;
    match cx.out.format {
        Format::Json => {
            cx.out.json(&SimulateOutput {
                version: VERSION,
                cluster: &cluster.name,
                machine: &name,
                description: text,
            });
        }
        Format::Text => {
            cx.out.data(&format!("{name} {text}.\n"));
            cx.out.say(&format!("`nix8s plan {} --simulate` shows what nix8s would do.", cluster.name));
        }
    }
    Ok(Exit::Done)
}

/// A configured machine, or one that has left the configuration and still exists, which cannot be replaced.
fn meant(cx: &Cx<'_>, node: &str, is_replaced: bool) -> Result<(Arc<Cluster>, MachineName), CliError> {
    let fleet = project::load_fleet(cx)?;
    let unknown = match project::find_machine(&fleet, node) {
        Ok(ConfiguredMachine { cluster, machine }) => return Ok((cluster, machine.name.clone())),
        Err(error) => error,
    };
    for cluster in fleet.clusters.values().filter(|_| !is_replaced) {
        let history = state_dir::read_history(&*state_dir::open_to_read(cx, &cluster.name)?)?;
        let is_meant = |name: &&MachineName| {
            name.as_str() == node || *name.as_str() == format!("{}-{node}", cluster.name)
        };
        if let Some(name) = history.machines.keys().find(is_meant) {
            return Ok((Arc::clone(cluster), name.clone()));
        }
    }
    Err(unknown)
}

fn happen(world: &mut World, happens: &Happens, name: &MachineName) -> &'static str {
    let text = match happens {
        Happens::PowerOff(_) => {
            alter::power_off(world, name);
            "has no power"
        }
        Happens::PowerOn(_) => {
            alter::power_on(world, name);
            "was started"
        }
        Happens::Cut(_) => {
            alter::cut(world, name, FOR_EVER, FOR_EVER);
            "is running but cannot be reached"
        }
        Happens::Reconnect(_) => {
            alter::reconnect(world, name);
            "can be reached again"
        }
        Happens::Replace(_) => {
            rebuilt(world, name, alter::replace_blank);
            "was replaced by a machine with blank disks, which runs an installer"
        }
        Happens::NewDisk(_) => {
            rebuilt(world, name, alter::new_system_disk);
            "has a new system disk, and runs an installer"
        }
        Happens::Hardware { differences, .. } => {
            alter::set_quirks(world, name, differences.iter().map(|difference| difference.quirk()));
            if differences.is_empty() { "has ordinary hardware" } else { "has other hardware now" }
        }
        Happens::OtherLinux(_) => {
            alter::foreign_os(world, name, "Debian GNU/Linux 13");
            "runs Debian"
        }
        Happens::BootInstaller(_) => {
            alter::boot_installer(world, name);
            "runs an installer"
        }
    };
    world.advance(world.now + PASSES);
    text
}

/// Switches a machine off for some time, and on with other hardware.
fn rebuilt(world: &mut World, name: &MachineName, change: fn(&mut World, &Machine)) {
    // The API server notices that the machine is gone.
    alter::power_off(world, name);
    world.advance(world.now + PASSES);
    if let Some(machine) = world.fleet.machines.get(name).cloned() {
        change(world, &machine);
    }
}
