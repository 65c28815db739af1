//! The binary that runs on machines. nix8s copies `nix8s-node` to each machine and calls it over SSH; users do not run it. Its
//! command line has the same subcommands as `nix8s on-node`.
//!
//! Each subcommand is a small task on the machine itself, as root: writing files atomically, checking that this is the planned
//! machine, or switching systems with automatic rollback. `nix8s-core` makes the decisions, and this crate carries them out.

mod activation;
mod address;
mod admission;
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
mod secrets_key;
mod switch;
pub mod tls;
mod transfer;
mod turn;

use std::io::Read;
use std::path::PathBuf;

use machine::Machine;
use nix8s_core::model::hardware::RULE_DISK;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::procedure::RECORD_FILE;
use nix8s_core::state::observed::Cleanup;
use nix8s_core::state::observed::IdentityMark;
use nix8s_core::tool::on_node::ExpectedMachine;
use nix8s_core::tool::on_node::request::K0sTurn;
use nix8s_core::tool::on_node::request::KubeadmAuthorities;
use nix8s_core::tool::on_node::request::NodeRequest as Request;
use nix8s_core::tool::on_node::request::RecoveryArgs;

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
    request: Request,
}

/// Runs a subcommand.
///
/// # Errors
/// If the machine refuses the subcommand, or the subcommand fails.
pub fn run(args: &OnNodeArgs) -> Result<(), NodeError> {
    let machine = Machine::new(args.root.clone());
    let subject = find_lock_name(&args.request);
    let _turn = subject.map(|subject| turn::wait_for_turn(&machine, subject)).transpose()?;
    match &args.request {
        verb if starts_kubernetes(verb) && own_kubernetes::is_installed(&machine) => {
            own_kubernetes::admit_machine(&machine)
        }
        Request::Probe => {
            let probe = serde_json::to_string(&machine.probe()?).expect("plain data");
            println!("{probe}");
            Ok(())
        }
        Request::Discover => discover::discover_hardware(&machine),
        Request::Write { path } if path == RECORD_FILE => {
            restore::write_procedure_record(&machine, &read_stdin()?)
        }
        Request::Write { path } => files::write_managed_file(&machine, path, read_stdin()?.as_bytes()),
        Request::Read { path } => files::print_file(&machine, path),
        Request::Admit { admission } => admission::admit_command(&machine, admission),
        Request::Adopt => {
            files::write_identity_mark(&machine, &parse_stdin::<IdentityMark>("an identity mark")?)
        }
        Request::Deliver => files::write_secrets(&machine, &read_stdin()?.into()),
        Request::SecretFiles => secret_files::write_parcel(&machine, &parse_stdin("a list of files")?),
        Request::StaleUnits { forget } => secret_files::settle_units(&machine, *forget),
        Request::Confirm => confirm_identity(&machine),
        Request::MissingPaths => {
            transfer::print_missing_paths(&machine, &parse_stdin::<Vec<_>>("a list of paths")?)
        }
        Request::FreeSpace => transfer::print_free_space(&machine),
        Request::SendPaths => transfer::send_paths(parse_stdin("a transfer request")?),
        Request::ReceivePaths => transfer::receive_paths(&machine, parse_stdin("a transfer request")?),
        Request::Switch(args) => switch::switch_system(&machine, args),
        Request::ConfirmSwitch { nonce } => switch::confirm_switch(&machine, nonce),
        Request::ConfirmBoot { system } => switch::confirm_boot(&machine, system),
        Request::Activated { nonce } => {
            // If a signal ended the process, `EXIT_STATUS` is the signal's name and not a number.
            let status = std::env::var("EXIT_STATUS").ok().and_then(|status| status.parse().ok());
            switch::handle_activation_end(&machine, nonce, status)
        }
        Request::RollBack { nonce } => switch::roll_back(&machine, nonce),
        Request::Resume => switch::resume_after_reboot(&machine),
        Request::Reboot { boot } => power::reboot(&machine, boot),
        Request::PowerOff => power::power_off(&machine),
        Request::ReleaseAddress { address } => address::release_address(&machine, *address),
        Request::Wake { mac, broadcast } => power::send_wake_on_lan(*mac, *broadcast),
        Request::Gates => {
            // The process that confirmed the last switch may have been killed before it cancelled the rollback.
            if let Ok(Some(nonce)) = record::read_finished_nonce(&machine) {
                rollback::cancel_timers(&machine, &nonce);
            }
            kubernetes::print_failed_health_checks(&machine, &parse_stdin("a list of gates")?)
        }
        Request::StayOut => kubernetes::prevent_k3s_restart(&machine),
        Request::Stop { distribution } => restore::stop_control_plane(&machine, *distribution),
        Request::Clean { keep_data: true, distribution, .. } => {
            restore::clean_keeping_data(&machine, *distribution)
        }
        Request::Clean { keep_data: false, distribution, destroy, leftovers } => {
            let cleanup = match (destroy, leftovers) {
                (true, _) => Cleanup::Destruction,
                (false, true) => Cleanup::Leftovers,
                (false, false) => Cleanup::Removal,
            };
            kubernetes::ensure_has_left_etcd(&machine, cleanup)?;
            kubernetes::clean_distribution(&machine, *distribution)?;
            restore::delete_cluster_records(&machine)
        }
        Request::BackUp => backup::back_up(&machine, &parse_stdin("a backup request")?),
        Request::CheckBackup => restore::verify_backup(&machine),
        Request::Restore(RecoveryArgs { distribution, node }) => {
            restore::restore_backup(&machine, *distribution, node)
        }
        Request::EncryptionKeys { check: true } => {
            restore::keys::ensure_keys_match(&machine, &parse_stdin("a map of files")?)
        }
        Request::EncryptionKeys { check: false } => {
            restore::keys::write_missing_files(&machine, &parse_stdin("a map of files")?)
        }
        Request::EtcdEnd => restore::print_etcd_log_end(&machine),
        Request::GoOnAlone(RecoveryArgs { distribution, node }) => {
            restore::continue_as_only_member(&machine, *distribution, node)
        }
        Request::Kubeadm { of, arguments } => kubeadm::run_kubeadm(&machine, of.as_ref(), arguments),
        Request::KubeadmRenew => kubeadm::renew_certificates(&machine),
        Request::KubeadmEncryptionKey => secrets_key::create_for_kubeadm(&machine),
        Request::SecretsKey { action, distribution } => {
            secrets_key::carry_out(&machine, *action, *distribution)
        }
        Request::KubeadmOwnAuthority => {
            kubeadm::keys::install_own_authority(&machine, &parse_stdin("a certificate and a key")?)
        }
        Request::K3sRenew => kubernetes::renew_k3s_certificates(&machine),
        Request::K0s { turn: K0sTurn::Begin } => k0s::start_new_cluster(&machine),
        Request::K0s { turn: K0sTurn::Join } => k0s::join_cluster(&machine, &read_stdin()?.into()),
        Request::K0s { turn: K0sTurn::Stay } => k0s::keep_existing_data(&machine),
        Request::K0s { turn: K0sTurn::LogInAgain } => {
            k0s::renew_kubelet_certificates(&machine, &read_stdin()?.into())
        }
        Request::K0sAuthorities { take: false } => authority::k0s::print_new_authorities(),
        Request::K0sAuthorities { take: true } => authority::k0s::install_authorities(&machine),
        Request::K3sAuthorities { alone } => {
            authority::k3s::replace_authorities(&machine, choose_goal(*alone))
        }
        Request::KubeadmAuthorities { verb } => match verb {
            KubeadmAuthorities::Next { alone } => {
                authority::kubeadm::print_new_authorities(&machine, choose_goal(*alone))
            }
            KubeadmAuthorities::Take => authority::kubeadm::install_authorities(&machine),
            KubeadmAuthorities::Complete => authority::kubeadm::complete_rotation_files(&machine),
        },
        Request::KubeadmJoin => kubeadm::join_cluster(&machine, &read_stdin()?),
        Request::Etcdctl { arguments } => kubernetes::run_etcdctl(&machine, arguments),
    }
}

fn starts_kubernetes(verb: &Request) -> bool {
    matches!(verb, Request::KubeadmJoin | Request::K0s { .. })
        || matches!(verb, Request::Kubeadm { arguments, .. } if arguments.first().is_some_and(|word| word == "init"))
}

/// The name of the lock that a subcommand must hold, if it needs exclusive access to some data.
fn find_lock_name(verb: &Request) -> Option<&'static str> {
    let needs_datastore = matches!(
        verb,
        Request::Stop { .. }
            | Request::Clean { .. }
            | Request::CheckBackup
            | Request::Restore(_)
            | Request::GoOnAlone(_)
    );
    match verb {
        Request::BackUp => Some("backup"),
        Request::ReceivePaths => Some("transfer"),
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
