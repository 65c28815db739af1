//! The requests that nix8s sends to `nix8s-node`. Core builds them, and both the node program and the simulation parse them.
//!
//! The units and timers of installed systems contain the words of `resume`, `activated`, `roll-back`, `discover` and
//! `kubeadm-authorities`, and call the newest program with them, so these words must not change.

use std::net::IpAddr;
use std::net::Ipv4Addr;

use clap::Subcommand;
use clap::ValueEnum;

use crate::model::Distribution;
use crate::model::MacAddr;
use crate::model::Reboot;
use crate::model::StorePath;
use crate::model::switch;

/// What nix8s asks of a machine. The doc comments are the help of `nix8s on-node`.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum NodeRequest {
    /// Prints the state of this machine
    Probe,
    /// Prints the hardware of this machine
    Discover,
    /// Writes a file below /var/lib/nix8s atomically, from stdin
    Write {
        /// The file
        path: String,
    },
    /// Prints a file that nix8s may read
    Read {
        /// The file
        path: String,
    },
    /// Checks that this is the expected installation, and that no newer run has taken over
    Admit {
        /// The expectation, as JSON
        admission: String,
    },
    /// Writes the identity mark, from stdin
    Adopt,
    /// Writes the files that hold this machine's secrets, from stdin
    Deliver,
    /// Replaces the user's secret files, from stdin
    SecretFiles,
    /// Restarts the units whose secret files have changed
    StaleUnits {
        /// Check that the units are active and clear the list, instead of restarting them
        #[arg(long)]
        forget: bool,
    },
    /// Checks that this machine has the hardware that stdin describes
    Confirm,
    /// Reads store paths from stdin, and prints the paths that this machine lacks
    MissingPaths,
    /// Prints the free bytes in the file system of the Nix store
    FreeSpace,
    /// Sends store paths to another machine; reads the request from stdin
    SendPaths,
    /// Receives store paths from another machine, and checks them against the hashes on stdin
    ReceivePaths,
    /// Activates a system, with automatic rollback
    Switch(SwitchArgs),
    /// Confirms a switch
    ConfirmSwitch {
        /// The nonce of the switch
        nonce: String,
    },
    /// Confirms a switch that an earlier nix8s run started
    ConfirmBoot {
        /// The system
        #[arg(value_parser = parse_system)]
        system: StorePath,
    },
    /// Records the result of an activation; systemd runs this command
    Activated {
        /// The nonce of the switch
        nonce: String,
    },
    /// Rolls back an unconfirmed switch; a systemd timer runs this command
    RollBack {
        /// The nonce of the switch
        nonce: String,
    },
    /// Resumes an unconfirmed switch early in the boot
    Resume,
    /// Reboots this machine if its current boot ID matches
    Reboot {
        /// The boot ID
        boot: String,
    },
    /// Shuts this machine down
    PowerOff,
    /// Lets another control plane take the virtual IP, if this machine has the address
    ReleaseAddress {
        /// The virtual IP
        address: IpAddr,
    },
    /// Sends a Wake-on-LAN packet from this computer
    Wake {
        /// The MAC address of the machine to wake
        mac: MacAddr,
        /// The broadcast address
        broadcast: Ipv4Addr,
    },
    /// Runs the health checks that stdin describes
    Gates,
    /// Prevents k3s from rejoining after its etcd member is removed
    StayOut,
    /// Stops every program that uses the etcd data
    Stop {
        /// The distribution that runs on this machine
        #[arg(value_parser = parse_distribution)]
        distribution: Distribution,
    },
    /// Stops a Kubernetes distribution and removes its state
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
    BackUp,
    /// Restores the uploaded backup into a directory, and counts its keys
    CheckBackup,
    /// Restores the cluster from the uploaded backup
    Restore(RecoveryArgs),
    /// Writes missing key files for encryption at rest, from stdin
    EncryptionKeys {
        /// Only check that existing files have these keys
        #[arg(long)]
        check: bool,
    },
    /// Prints the position at which this machine's etcd log ends
    EtcdEnd,
    /// Restarts etcd with this machine as its only member
    GoOnAlone(RecoveryArgs),
    /// Runs kubeadm to completion, even if the connection breaks
    Kubeadm {
        /// Use kubeadm from this system instead of the running system
        #[arg(long, value_name = "SYSTEM", value_parser = parse_system)]
        of: Option<StorePath>,
        /// The arguments for kubeadm
        #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
        arguments: Vec<String>,
    },
    /// Renews the certificates of a kubeadm control plane, and restarts its components
    KubeadmRenew,
    /// Creates the key that encrypts Secrets
    KubeadmEncryptionKey,
    /// Switches the encryption of Secrets on, in stages
    SecretsKey {
        /// What to do with the key
        action: KeyAction,
        /// The distribution that runs on this machine
        #[arg(value_parser = parse_distribution)]
        distribution: Distribution,
    },
    /// Writes the CA certificate and key for `kubeadm init`, from stdin
    KubeadmOwnAuthority,
    /// Changes the certificate authorities of a kubeadm cluster
    KubeadmAuthorities {
        /// The stage of the rotation
        #[command(subcommand)]
        verb: KubeadmAuthorities,
    },
    /// Renews the k3s certificates and restarts k3s
    K3sRenew,
    /// Makes k0s create a cluster, join with the token on stdin, or stay in its cluster
    K0s {
        /// The action for k0s
        turn: K0sTurn,
    },
    /// Prints new certificate authorities for k0s
    K0sAuthorities {
        /// Stop k0s and install the uploaded CAs instead
        #[arg(long)]
        take: bool,
    },
    /// Replaces the certificate authorities of a k3s cluster; servers load them at their next start
    K3sAuthorities {
        /// Drop the old CAs instead of creating new CAs
        #[arg(long)]
        alone: bool,
    },
    /// Runs `kubeadm join` with the arguments on stdin, one on each line
    KubeadmJoin,
    /// Runs etcdctl with this machine's etcd client certificate
    Etcdctl {
        /// The arguments for etcdctl
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
}

/// The stages of a rotation of kubeadm's CAs.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub enum KubeadmAuthorities {
    /// Prints the new CAs
    Next {
        /// Drop the old CAs instead of creating new CAs
        #[arg(long)]
        alone: bool,
    },
    /// Installs the uploaded CAs
    Take,
    /// Adds certificate chains to the files that kubeadm has written
    Complete,
}

/// What a control plane is to do with its key for Secrets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum KeyAction {
    /// Stage a key, unless the machine has one.
    Stage,
    /// Print the key file, or nothing if there is none.
    Print,
    /// Install the key file on stdin.
    Install,
    /// Fail unless the API server reads with the key.
    Check,
    /// Make the API server write with the key.
    Activate,
    /// Wait until the API server writes with the key.
    Await,
}

/// What a machine's k0s is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum K0sTurn {
    /// Create a new cluster.
    Begin,
    /// Join the cluster with the token on stdin.
    Join,
    /// Stay in the current cluster.
    Stay,
    /// Stay in the current cluster, and renew the kubelet's certificates.
    LogInAgain,
}

/// The distribution and the Node name of a control plane that restarts its cluster.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub struct RecoveryArgs {
    /// The Kubernetes distribution
    #[arg(value_parser = parse_distribution)]
    pub distribution: Distribution,
    /// The name of this machine's Node
    pub node: String,
}

/// How a system is switched to.
#[derive(Debug, Clone, PartialEq, Eq, clap::Args)]
pub struct SwitchArgs {
    /// The store path of the system to activate
    #[arg(value_parser = parse_system)]
    pub system: StorePath,
    /// When to reboot
    #[arg(long, value_parser = parse_reboot, default_value = "never")]
    pub reboot: Reboot,
    /// Refuse the switch if it needs a reboot
    #[arg(long, requires = "nonce")]
    pub refuse_reboot: bool,
    /// The nonce that a client must send to confirm the switch
    #[arg(long, required_unless_present_any = ["without_rollback", "boot_only"])]
    pub nonce: Option<String>,
    /// Activate without automatic rollback, for a manual rollback
    #[arg(long = "unarmed", conflicts_with = "nonce")]
    pub without_rollback: bool,
    /// Make the system the boot default without activating it
    #[arg(long, conflicts_with_all = ["nonce", "without_rollback"])]
    pub boot_only: bool,
    /// Do not change the boot default, even after confirmation
    #[arg(long, requires = "nonce")]
    pub test: bool,
    /// Seconds to wait for confirmation before rolling back
    #[arg(long, default_value_t = switch::BOOT_CONFIRM_TIMEOUT_S)]
    pub window: u64,
}

impl SwitchArgs {
    /// A switch to this system without a reboot, for a caller that sets one of the ways to confirm it.
    pub fn new(system: StorePath) -> Self {
        Self {
            system,
            reboot: Reboot::Never,
            refuse_reboot: false,
            nonce: None,
            without_rollback: false,
            boot_only: false,
            test: false,
            window: switch::BOOT_CONFIRM_TIMEOUT_S,
        }
    }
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

fn parse_reboot(text: &str) -> Result<Reboot, String> {
    match text {
        "auto" => Ok(Reboot::Auto),
        "always" => Ok(Reboot::Always),
        "never" => Ok(Reboot::Never),
        _ => Err("it must be auto, always or never".to_owned()),
    }
}
