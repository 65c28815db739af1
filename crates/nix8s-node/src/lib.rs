//! The binary that runs on machines. nix8s copies `nix8s-node` to each machine and calls it over SSH; users do not run it. Its
//! command line has the same subcommands as `nix8s on-node`.
//!
//! Each subcommand is a small task on the machine itself, as root: writing files atomically, checking that this is the planned
//! machine, or switching systems with automatic rollback. `nix8s-core` makes the decisions, and this crate carries them out.

pub mod archive;
mod authority;
mod backup;
pub mod certificate;
mod discover;
pub mod error;
mod file;
mod files;
mod k0s;
mod kubeadm;
mod kubernetes;
mod loader;
mod machine;
mod own_kubernetes;
mod power;
mod record;
mod report;
mod restore;
mod rollback;
mod secret_files;
mod switch;
pub mod tls;
mod transfer;
mod turn;

use std::io::Read;
use std::path::PathBuf;

use clap::Subcommand;
use machine::Machine;
use nix8s_core::authority::Goal;
use nix8s_core::hardware::RULE_DISK;
use nix8s_core::model::Distribution;
use nix8s_core::model::StorePath;
use nix8s_core::observed::Cleanup;
use nix8s_core::observed::IdentityMark;
use nix8s_core::procedure::RECORD_FILE;
use nix8s_core::tool::on_node::ExpectedMachine;

use crate::error::ErrorKind;
use crate::error::NodeError;

const EXAMPLES: &str = "\
Examples:
  nix8s on-node probe       print this machine's state as JSON
  nix8s on-node discover    print its hardware: disks, memory, interfaces, GPUs";

/// The commands that nix8s runs on machines
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct OnNodeArgs {
    /// Use this directory instead of `/`
    #[arg(long, value_name = "DIR", default_value = "/", global = true, hide = true)]
    root: PathBuf,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Prints the state of this machine
    #[command(after_help = EXAMPLES)]
    Probe,
    /// Prints the hardware of this machine
    #[command(after_help = EXAMPLES)]
    Discover,
    /// Writes a file below /var/lib/nix8s atomically, from stdin
    #[command(after_help = EXAMPLES)]
    Write {
        /// The file
        path: String,
    },
    /// Prints a file that nix8s may read
    #[command(after_help = EXAMPLES)]
    Read {
        /// The file
        path: String,
    },
    /// Writes the identity mark, from stdin
    #[command(after_help = EXAMPLES)]
    Adopt,
    /// Writes the files that hold this machine's secrets, from stdin
    #[command(after_help = EXAMPLES)]
    Deliver,
    /// Replaces the user's secret files, from stdin
    #[command(after_help = EXAMPLES)]
    SecretFiles,
    /// Restarts the units whose secret files have changed
    #[command(after_help = EXAMPLES)]
    StaleUnits {
        /// Check that the units are active and clear the list, instead of restarting them
        #[arg(long)]
        forget: bool,
    },
    /// Checks that this machine has the hardware that stdin describes
    #[command(after_help = EXAMPLES)]
    Confirm,
    /// Reads store paths from stdin, and prints the paths that this machine lacks
    #[command(after_help = EXAMPLES)]
    MissingPaths,
    /// Sends store paths to another machine; reads the request from stdin
    #[command(after_help = EXAMPLES)]
    SendPaths,
    /// Receives store paths from another machine, and checks them against the hashes on stdin
    #[command(after_help = EXAMPLES)]
    ReceivePaths,
    /// Activates a system, with automatic rollback
    #[command(after_help = EXAMPLES)]
    Switch(switch::SwitchArgs),
    /// Confirms a switch
    #[command(after_help = EXAMPLES)]
    ConfirmSwitch {
        /// The nonce of the switch
        nonce: String,
    },
    /// Confirms a switch that an earlier nix8s run started
    #[command(after_help = EXAMPLES)]
    ConfirmBoot {
        /// The system
        #[arg(value_parser = parse_system)]
        system: StorePath,
    },
    /// Records the result of an activation; systemd runs this command
    #[command(after_help = EXAMPLES)]
    Activated {
        /// The nonce of the switch
        nonce: String,
    },
    /// Rolls back an unconfirmed switch; a systemd timer runs this command
    #[command(after_help = EXAMPLES)]
    RollBack {
        /// The nonce of the switch
        nonce: String,
    },
    /// Resumes an unconfirmed switch early in the boot
    #[command(after_help = EXAMPLES)]
    Resume,
    /// Reboots this machine if its current boot ID matches
    #[command(after_help = EXAMPLES)]
    Reboot {
        /// The boot ID
        boot: String,
    },
    /// Shuts this machine down
    #[command(after_help = EXAMPLES)]
    PowerOff,
    /// Sends a Wake-on-LAN packet from this computer
    #[command(after_help = EXAMPLES)]
    Wake {
        /// The MAC address of the machine to wake
        mac: nix8s_core::model::MacAddr,
        /// The broadcast address
        broadcast: std::net::Ipv4Addr,
    },
    /// Runs the health checks that stdin describes
    #[command(after_help = EXAMPLES)]
    Gates,
    /// Prevents k3s from rejoining after its etcd member is removed
    #[command(after_help = EXAMPLES)]
    StayOut,
    /// Stops every program that uses the etcd data
    #[command(after_help = EXAMPLES)]
    Stop {
        /// The distribution that runs on this machine
        #[arg(value_parser = parse_distribution)]
        distribution: Distribution,
    },
    /// Stops a Kubernetes distribution and removes its state
    #[command(after_help = EXAMPLES)]
    Clean {
        /// Move the etcd data aside first
        #[arg(long)]
        keep_data: bool,
        /// Also clean a machine that is still an etcd member
        #[arg(long)]
        destroy: bool,
        /// Also clean a member of a former etcd, unless that etcd has a quorum
        #[arg(long, conflicts_with = "destroy")]
        leftovers: bool,
        /// The distribution that runs on this machine
        #[arg(value_parser = parse_distribution)]
        distribution: Distribution,
    },
    /// Prints an encrypted backup of this control plane; reads the request from stdin
    #[command(after_help = EXAMPLES)]
    BackUp,
    /// Restores the uploaded backup into a directory, and counts its keys
    #[command(after_help = EXAMPLES)]
    CheckBackup,
    /// Restores the cluster from the uploaded backup
    #[command(after_help = EXAMPLES)]
    Restore(RecoveryArgs),
    /// Writes missing key files for encryption at rest, from stdin
    #[command(after_help = EXAMPLES)]
    EncryptionKeys {
        /// Only check that existing files have these keys
        #[arg(long)]
        check: bool,
    },
    /// Prints the position at which this machine's etcd log ends
    #[command(after_help = EXAMPLES)]
    EtcdEnd,
    /// Restarts etcd with this machine as its only member
    #[command(after_help = EXAMPLES)]
    GoOnAlone(RecoveryArgs),
    /// Runs kubeadm to completion, even if the connection breaks
    #[command(after_help = EXAMPLES)]
    Kubeadm {
        /// Use kubeadm from this system instead of the running system
        #[arg(long, value_name = "SYSTEM", value_parser = parse_system)]
        of: Option<StorePath>,
        /// The arguments for kubeadm
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
    /// Renews the certificates of a kubeadm control plane, and restarts its components
    #[command(after_help = EXAMPLES)]
    KubeadmRenew,
    /// Creates the key that encrypts Secrets
    #[command(after_help = EXAMPLES)]
    KubeadmEncryptionKey,
    /// Writes the CA certificate and key for `kubeadm init`, from stdin
    #[command(after_help = EXAMPLES)]
    KubeadmOwnAuthority,
    /// Changes the certificate authorities of a kubeadm cluster
    #[command(after_help = EXAMPLES)]
    KubeadmAuthorities {
        /// The stage of the rotation
        #[command(subcommand)]
        verb: KubeadmAuthorities,
    },
    /// Renews the k3s certificates and restarts k3s
    #[command(after_help = EXAMPLES)]
    K3sRenew,
    /// Makes k0s create a cluster, join with the token on stdin, or stay in its cluster
    #[command(after_help = EXAMPLES)]
    K0s {
        /// The action for k0s
        turn: k0s::Turn,
    },
    /// Prints new certificate authorities for k0s
    #[command(after_help = EXAMPLES)]
    K0sAuthorities {
        /// Stop k0s and install the uploaded CAs instead
        #[arg(long)]
        take: bool,
    },
    /// Replaces the certificate authorities of a k3s cluster; servers load them at their next start
    #[command(after_help = EXAMPLES)]
    K3sAuthorities {
        /// Drop the old CAs instead of creating new CAs
        #[arg(long)]
        alone: bool,
    },
    /// Runs `kubeadm join` with the arguments on stdin, one on each line
    #[command(after_help = EXAMPLES)]
    KubeadmJoin,
    /// Runs etcdctl with this machine's etcd client certificate
    #[command(after_help = EXAMPLES)]
    Etcdctl {
        /// The arguments for etcdctl
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
}

#[derive(Debug, Subcommand)]
enum KubeadmAuthorities {
    /// Prints the new CAs
    #[command(after_help = EXAMPLES)]
    Next {
        /// Drop the old CAs instead of creating new CAs
        #[arg(long)]
        alone: bool,
    },
    /// Installs the uploaded CAs
    #[command(after_help = EXAMPLES)]
    Take,
    /// Adds certificate chains to the files that kubeadm has written
    #[command(after_help = EXAMPLES)]
    Complete,
}

/// The distribution and the Node name of a control plane that restarts its cluster.
#[derive(Debug, clap::Args)]
struct RecoveryArgs {
    /// The Kubernetes distribution
    #[arg(value_parser = parse_distribution)]
    distribution: Distribution,
    /// The name of this machine's Node
    node: String,
}

/// Runs a subcommand.
///
/// # Errors
/// If the machine refuses the subcommand, or the subcommand fails.
pub fn run(args: &OnNodeArgs) -> Result<(), NodeError> {
    let machine = Machine::new(args.root.clone());
    let subject = find_lock_name(&args.verb);
    let _turn = subject.map(|subject| turn::wait_for_turn(&machine, subject)).transpose()?;
    match &args.verb {
        verb if starts_kubernetes(verb) && own_kubernetes::is_installed(&machine) => {
            own_kubernetes::admit_machine(&machine)
        }
        Verb::Probe => {
            let probe = serde_json::to_string(&machine.probe()?).expect("plain data");
            println!("{probe}");
            Ok(())
        }
        Verb::Discover => discover::discover_hardware(&machine),
        Verb::Write { path } if path == RECORD_FILE => {
            restore::write_procedure_record(&machine, &read_stdin()?)
        }
        Verb::Write { path } => files::write_managed_file(&machine, path, read_stdin()?.as_bytes()),
        Verb::Read { path } => files::print_file(&machine, path),
        Verb::Adopt => {
            files::write_identity_mark(&machine, &parse_stdin::<IdentityMark>("an identity mark")?)
        }
        Verb::Deliver => files::write_secrets(&machine, &read_stdin()?.into()),
        Verb::SecretFiles => secret_files::write_parcel(&machine, &parse_stdin("a list of files")?),
        Verb::StaleUnits { forget } => secret_files::settle_units(&machine, *forget),
        Verb::Confirm => confirm_identity(&machine),
        Verb::MissingPaths => {
            transfer::print_missing_paths(&machine, &parse_stdin::<Vec<_>>("a list of paths")?)
        }
        Verb::SendPaths => transfer::send_paths(parse_stdin("a transfer request")?),
        Verb::ReceivePaths => transfer::receive_paths(&machine, parse_stdin("a transfer request")?),
        Verb::Switch(args) => switch::switch_system(&machine, args),
        Verb::ConfirmSwitch { nonce } => switch::confirm_switch(&machine, nonce),
        Verb::ConfirmBoot { system } => switch::confirm_boot(&machine, system),
        Verb::Activated { nonce } => {
            // If a signal ended the process, `EXIT_STATUS` is the signal's name and not a number.
            let status = std::env::var("EXIT_STATUS").ok().and_then(|status| status.parse().ok());
            switch::handle_activation_end(&machine, nonce, status)
        }
        Verb::RollBack { nonce } => switch::roll_back(&machine, nonce),
        Verb::Resume => switch::resume_after_reboot(&machine),
        Verb::Reboot { boot } => power::reboot(&machine, boot),
        Verb::PowerOff => power::power_off(&machine),
        Verb::Wake { mac, broadcast } => power::send_wake_on_lan(*mac, *broadcast),
        Verb::Gates => {
            // The process that confirmed the last switch may have been killed before it cancelled the rollback.
            if let Ok(Some(nonce)) = record::read_finished_nonce(&machine) {
                rollback::cancel_timers(&machine, &nonce);
            }
            kubernetes::print_failed_health_checks(&machine, &parse_stdin("a list of gates")?)
        }
        Verb::StayOut => kubernetes::prevent_k3s_restart(&machine),
        Verb::Stop { distribution } => restore::stop_control_plane(&machine, *distribution),
        Verb::Clean { keep_data: true, distribution, .. } => {
            restore::clean_keeping_data(&machine, *distribution)
        }
        Verb::Clean { keep_data: false, distribution, destroy, leftovers } => {
            let cleanup = match (destroy, leftovers) {
                (true, _) => Cleanup::Destruction,
                (false, true) => Cleanup::Leftovers,
                (false, false) => Cleanup::Removal,
            };
            kubernetes::ensure_has_left_etcd(&machine, cleanup)?;
            kubernetes::clean_distribution(&machine, *distribution)?;
            restore::delete_cluster_records(&machine)
        }
        Verb::BackUp => backup::back_up(&machine, &parse_stdin("a backup request")?),
        Verb::CheckBackup => restore::verify_backup(&machine),
        Verb::Restore(RecoveryArgs { distribution, node }) => {
            restore::restore_backup(&machine, *distribution, node)
        }
        Verb::EncryptionKeys { check: true } => {
            restore::keys::ensure_keys_match(&machine, &parse_stdin("a map of files")?)
        }
        Verb::EncryptionKeys { check: false } => {
            restore::keys::write_missing_files(&machine, &parse_stdin("a map of files")?)
        }
        Verb::EtcdEnd => restore::print_etcd_log_end(&machine),
        Verb::GoOnAlone(RecoveryArgs { distribution, node }) => {
            restore::continue_as_only_member(&machine, *distribution, node)
        }
        Verb::Kubeadm { of, arguments } => kubeadm::run_kubeadm(&machine, of.as_ref(), arguments),
        Verb::KubeadmRenew => kubeadm::renew_certificates(&machine),
        Verb::KubeadmEncryptionKey => kubeadm::keys::create_encryption_key(&machine),
        Verb::KubeadmOwnAuthority => {
            kubeadm::keys::install_own_authority(&machine, &parse_stdin("a certificate and a key")?)
        }
        Verb::K3sRenew => kubernetes::renew_k3s_certificates(&machine),
        Verb::K0s { turn: k0s::Turn::Begin } => k0s::start_new_cluster(&machine),
        Verb::K0s { turn: k0s::Turn::Join } => k0s::join_cluster(&machine, &read_stdin()?.into()),
        Verb::K0s { turn: k0s::Turn::Stay } => k0s::keep_existing_data(&machine),
        Verb::K0s { turn: k0s::Turn::LogInAgain } => {
            k0s::renew_kubelet_certificates(&machine, &read_stdin()?.into())
        }
        Verb::K0sAuthorities { take: false } => authority::k0s::print_new_authorities(),
        Verb::K0sAuthorities { take: true } => authority::k0s::install_authorities(&machine),
        Verb::K3sAuthorities { alone } => authority::k3s::replace_authorities(&machine, choose_goal(*alone)),
        Verb::KubeadmAuthorities { verb } => match verb {
            KubeadmAuthorities::Next { alone } => {
                authority::kubeadm::print_new_authorities(&machine, choose_goal(*alone))
            }
            KubeadmAuthorities::Take => authority::kubeadm::install_authorities(&machine),
            KubeadmAuthorities::Complete => authority::kubeadm::complete_rotation_files(&machine),
        },
        Verb::KubeadmJoin => kubeadm::join_cluster(&machine, &read_stdin()?),
        Verb::Etcdctl { arguments } => kubernetes::run_etcdctl(&machine, arguments),
    }
}

fn starts_kubernetes(verb: &Verb) -> bool {
    matches!(verb, Verb::KubeadmJoin | Verb::K0s { .. })
        || matches!(verb, Verb::Kubeadm { arguments, .. } if arguments.first().is_some_and(|word| word == "init"))
}

/// The name of the lock that a subcommand must hold, if it needs exclusive access to some data.
fn find_lock_name(verb: &Verb) -> Option<&'static str> {
    let needs_datastore = matches!(
        verb,
        Verb::Stop { .. } | Verb::Clean { .. } | Verb::CheckBackup | Verb::Restore(_) | Verb::GoOnAlone(_)
    );
    match verb {
        Verb::BackUp => Some("backup"),
        Verb::ReceivePaths => Some("transfer"),
        _ => needs_datastore.then_some("datastore"),
    }
}

fn choose_goal(alone: bool) -> Goal {
    if alone { Goal::NewAlone } else { Goal::New }
}

fn confirm_identity(machine: &Machine) -> Result<(), NodeError> {
    let expected = parse_stdin::<ExpectedMachine>("a machine")?;
    let mut probe = machine.probe()?;
    if expected.erase.iter().any(|path| path == RULE_DISK) {
        link_rule_disk(machine, expected.find_rule_disk(&probe))?;
        probe = machine.probe()?;
    }
    let differs = expected.list_differences(&probe);
    if differs.is_empty() {
        print!("{}", files::read_host_key(machine).unwrap_or_default());
        return Ok(());
    }
    Err(NodeError::new(ErrorKind::Refused, differs.join("; ")))
}

/// Links the planned disk to the path that the machine's system was evaluated with. A link from an earlier attempt is removed in
/// any case.
fn link_rule_disk(machine: &Machine, device: Option<&str>) -> Result<(), NodeError> {
    let link = machine.resolve_path(RULE_DISK);
    let _ = std::fs::remove_file(&link);
    let Some(device) = device else { return Ok(()) };
    let linked = link
        .parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .and_then(|()| std::os::unix::fs::symlink(device, &link));
    linked.map_err(|error| failed(format!("could not link {RULE_DISK} to {device}")).because(error))
}

fn read_stdin() -> Result<String, NodeError> {
    let mut text = String::new();
    let read = std::io::stdin().lock().read_to_string(&mut text);
    read.map_err(|error| NodeError::new(ErrorKind::File, "could not read stdin").because(error))?;
    Ok(text)
}

fn parse_stdin<T: serde::de::DeserializeOwned>(what: &str) -> Result<T, NodeError> {
    // The error does not contain the input, which may have been meant for another program, and may be secret.
    serde_json::from_str(&read_stdin()?)
        .map_err(|_| NodeError::new(ErrorKind::Usage, format!("stdin is not {what}")))
}

fn failed(message: impl Into<String>) -> NodeError {
    NodeError::new(ErrorKind::Failed, message)
}

fn parse_system(path: &str) -> Result<StorePath, String> {
    let name = path.strip_prefix("/nix/store/").unwrap_or_default();
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"+-._?=".contains(&b);
    let fits = !name.is_empty() && name.bytes().all(plain);
    if fits { Ok(StorePath::new(path)) } else { Err("it is not a path in /nix/store".to_owned()) }
}

fn parse_distribution(text: &str) -> Result<Distribution, String> {
    Distribution::from_name(text).ok_or_else(|| "there is no such distribution".to_owned())
}
