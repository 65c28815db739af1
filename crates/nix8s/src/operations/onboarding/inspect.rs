//! Connects to machines that are not configured yet: confirms their host keys, and reads their hardware.

use std::collections::BTreeSet;
use std::net::IpAddr;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::config::onboarding::Candidate;
use nix8s_core::config::onboarding::UnsuitableMachine;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Ssh;
use nix8s_core::secret::known_hosts::add_installer_key;
use nix8s_core::state::observed::Os;
use nix8s_core::tool::Command;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::neighbours;
use nix8s_core::tool::on_node;
use nix8s_core::tool::on_node::report::PublicKey;
use nix8s_core::tool::ssh::known_hosts;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::Machines;
use nix8s_engine::state::dir::StateKind;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::confirmation::Approver;
use crate::context::confirmation::detect_terminal_approver;
use crate::context::host_key::ask_about_host_keys;
use crate::context::known_hosts::edit_known_hosts;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::escape_controls;

/// How many machines are contacted at once.
const PARALLEL_CONNECTIONS_MAX: usize = 16;

/// Where the addresses come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The user named the addresses, so a problem with any address is an error.
    Named,
    /// Installers announced the addresses on the network. Announcements may be outdated or forged.
    Announced,
}

/// An SSH server.
struct Server {
    ip: IpAddr,
    key: PublicKey,
    fingerprint: String,
}

/// A machine whose host key the user has confirmed, with its hardware.
pub struct InspectedMachine {
    server: Server,
    pub candidate: Candidate,
}

/// Parses an address on the command line. `root@ADDRESS` is accepted, because users know that form from ssh.
pub fn parse_address(text: &str) -> Result<IpAddr, String> {
    let address = text.strip_prefix("root@").unwrap_or(text).parse();
    address.map_err(|_| format!("{text:?} is not an IP address. nix8s logs in as root on port 22; configure other machines by hand"))
}

/// Parses a fingerprint on the command line.
pub fn parse_fingerprint(text: &str) -> Result<String, String> {
    match text.parse::<ssh_key::Fingerprint>() {
        Ok(fingerprint) => Ok(fingerprint.to_string()),
        Err(_) => {
            Err("expected a fingerprint such as SHA256:..., as shown on the machine's screen".to_owned())
        }
    }
}

/// Inspects the machines at these addresses. nix8s logs in only after the user has confirmed the host keys, at the terminal or by their
/// fingerprints in `accepted`.
pub fn inspect_machines(
    cx: &Cx<'_>,
    addresses: &[IpAddr],
    origin: Origin,
    accepted: &[String],
) -> Result<Vec<InspectedMachine>, CliError> {
    let mut servers = scan_servers(cx, addresses, origin)?;
    if let Some(unseen) =
        accepted.iter().find(|fingerprint| servers.iter().all(|server| server.fingerprint != **fingerprint))
    {
        let shown =
            servers.iter().map(|server| format!("{} shows {}", server.ip, server.fingerprint)).collect();
        let error = CliError::new(ErrorKind::HostKey, format!("no machine shows the host key {unseen}"));
        return Err(error.with_output(shown).hint(
            "The installer generates a new host key at each boot. Compare the key with the machine's screen again.",
        ));
    }
    if origin == Origin::Announced && !accepted.is_empty() {
        servers.retain(|server| accepted.contains(&server.fingerprint));
    }
    confirm_host_keys(cx, servers.iter().filter(|server| !accepted.contains(&server.fingerprint)))?;
    let commands: Vec<Command> = servers
        .iter()
        .map(|server| on_node::probe_new_machine(&derive_temporary_name(server), &build_ssh_settings(server)))
        .collect();
    let mut machines: Vec<InspectedMachine> = Vec::new();
    for (server, output) in servers.into_iter().zip(run_on_servers(&commands)?) {
        let ip = server.ip;
        let candidate = match check_candidate(ip, output, origin) {
            Ok(candidate) => candidate,
            Err(error) if origin == Origin::Announced => {
                cx.out.print_message(&escape_controls(&format!(
                    "Ignoring a machine: {error}. {}",
                    error.hints.join(" ")
                )));
                continue;
            }
            Err(error) => return Err(error),
        };
        let Some(twin) = machines.iter().find(|other| other.candidate.is_same_machine(&candidate)) else {
            machines.push(InspectedMachine { server, candidate });
            continue;
        };
        let message = format!("{} and {ip} are the same machine", twin.server.ip);
        if origin == Origin::Named {
            return Err(CliError::new(ErrorKind::Usage, message)
                .hint("Specify only the address that the machine will keep."));
        }
        cx.out.print_message(&format!("{message}, so {ip} is ignored."));
    }
    Ok(machines)
}

fn check_candidate(
    ip: IpAddr,
    output: Result<String, CliError>,
    origin: Origin,
) -> Result<Candidate, CliError> {
    let fail = |message: String| CliError::new(ErrorKind::MachineFailed, message);
    let probe = output.and_then(|text| on_node::parse_probe(&text).map_err(|error| fail(error.to_string())));
    let probe = probe.map_err(|error| CliError {
        message: format!("could not inspect {ip}: {}", error.message),
        ..error
    })?;
    // A forged announcement may point to a server that is in use.
    if origin == Origin::Announced && probe.os != Os::Installer {
        return Err(fail(format!("{ip} was announced as an installer, but runs another system")));
    }
    Candidate::new(ip, probe).map_err(|unfit| explain_unfit(ip, &unfit))
}

fn scan_servers(cx: &Cx<'_>, addresses: &[IpAddr], origin: Origin) -> Result<Vec<Server>, CliError> {
    let exec = real_time::open_local_exec();
    let scan = async |ip: &IpAddr| {
        let command = known_hosts::scan_key(&Ssh::for_root(Some(ip.to_string())))
            .expect("the address needs no jump host");
        (*ip, exec.run(&command).await)
    };
    let mut servers = Vec::new();
    for (ip, output) in real_time::block_on(
        stream::iter(addresses).map(scan).buffered(PARALLEL_CONNECTIONS_MAX).collect::<Vec<_>>(),
    )? {
        if let Err(error @ ExecError::Missing { .. }) = output {
            return Err(CliError::new(ErrorKind::NoProgram, "could not read the host keys")
                .because(error)
                .hint("Install OpenSSH."));
        }
        let key = output.ok().and_then(|output| known_hosts::parse_scanned_key(&output.stdout));
        let parsed = key.as_ref().and_then(|key| ssh_key::PublicKey::from_openssh(key.as_str()).ok());
        match key.zip(parsed) {
            Some((key, parsed)) => servers.push(Server {
                ip,
                key,
                fingerprint: parsed.fingerprint(ssh_key::HashAlg::Sha256).to_string(),
            }),
            None if origin == Origin::Announced => cx.out.print_message(&format!(
                "{ip} announces an installer, but has no SSH server, so the address is ignored."
            )),
            None => {
                let message = format!("{ip} does not answer on the SSH port 22 with an Ed25519 host key");
                return Err(CliError::new(ErrorKind::MachineFailed, message)
                    .hint("Check that the machine has booted, and compare the address with its screen."));
            }
        }
    }
    Ok(servers)
}

fn confirm_host_keys<'a>(cx: &Cx<'_>, servers: impl Iterator<Item = &'a Server>) -> Result<(), CliError> {
    let keys: Vec<(String, String)> =
        servers.map(|server| (server.ip.to_string(), server.fingerprint.clone())).collect();
    if keys.is_empty() {
        return Ok(());
    }
    if detect_terminal_approver() != Approver::Person {
        let shown = keys.iter().map(|(ip, fingerprint)| format!("{ip} shows {fingerprint}")).collect();
        let error = CliError::new(ErrorKind::NotApproved, "there is no terminal to confirm the host keys")
            .with_output(shown);
        return Err(error.hint(
            "Compare each key with the machine's screen, and pass it with `--accept-host-key SHA256:...`.",
        ));
    }
    if ask_about_host_keys(cx.out, &keys) {
        return Ok(());
    }
    let error =
        CliError::new(ErrorKind::NotApproved, "you did not confirm the host keys, so nothing was written");
    Err(error.hint(
        "To exclude a machine that is not yours, list the addresses of your machines on the command line.",
    ))
}

fn derive_temporary_name(server: &Server) -> MachineName {
    let digest = nix8s_core::value::digest::sha256(server.ip.to_string().as_bytes());
    format!("new-{digest:.12}").parse().expect("letters, digits and a dash")
}

fn build_ssh_settings(server: &Server) -> Ssh {
    Ssh { host_key: Some(server.key.as_str().to_owned()), ..Ssh::for_root(Some(server.ip.to_string())) }
}

/// Runs commands on machines with pinned host keys, and returns the output of each command.
fn run_on_servers(commands: &[Command]) -> Result<Vec<Result<String, CliError>>, CliError> {
    let state = tempfile::Builder::new().prefix("nix8s-").tempdir();
    let state = state
        .map_err(|error| systems::explain_file_error("could not create a temporary directory", error))?;
    let machines = Machines::new(real_time::open_local_exec(), state.path().to_owned());
    let run = async |command| {
        match machines.run(command).await {
        Ok(output) if output.status == 0 => Ok(output.stdout),
        Ok(output) => Err(CliError::new(ErrorKind::MachineFailed, format!("exit code {}: {}", output.status, last_lines(&output.stderr)))),
        Err(error @ ExecError::Denied { .. }) => Err(CliError::new(ErrorKind::MachineFailed, error.to_string())
            .hint("root must accept your SSH key; the image from `nix8s iso build` does. If the key has a passphrase, \
                load the key into your agent with `ssh-add`.")),
        Err(error) => Err(CliError::new(ErrorKind::MachineFailed, error.to_string())),
    }
    };
    real_time::block_on(stream::iter(commands).map(run).buffered(PARALLEL_CONNECTIONS_MAX).collect())
}

/// Builds the error for a machine that nix8s cannot write a configuration for.
pub fn explain_unfit(ip: IpAddr, unfit: &UnsuitableMachine) -> CliError {
    CliError::new(ErrorKind::MachineRefused, format!("{ip} {unfit}"))
}

impl InspectedMachine {
    pub fn ip(&self) -> IpAddr {
        self.server.ip
    }

    /// Asks the machine which of these addresses answer in its network.
    pub fn list_used_addresses(&self, addresses: &[IpAddr]) -> Result<BTreeSet<IpAddr>, CliError> {
        let command = neighbours::list_used_addresses(
            &derive_temporary_name(&self.server),
            &build_ssh_settings(&self.server),
            addresses,
        );
        let outputs: Result<String, CliError> = run_on_servers(&[command])?.into_iter().collect();
        outputs.map(|text| neighbours::parse_used_addresses(&text))
    }

    /// Records the confirmed host key, so that `apply` does not ask again.
    pub fn record_host_key(
        &self,
        cx: &Cx<'_>,
        cluster: &ClusterName,
        machine: &Machine,
    ) -> Result<(), CliError> {
        let state = state_dir::find_state_base(cx.global)?.join(StateKind::Real.directory_name(cluster));
        edit_known_hosts(&state, |existing| add_installer_key(existing, machine, self.server.key.as_str()))
    }
}

/// Reminds the user of the addresses that a DHCP server could give to other devices.
pub fn describe_leases(machines: &[InspectedMachine]) -> Option<String> {
    let leased: Vec<String> = machines
        .iter()
        .filter(|machine| machine.candidate.has_leased_address())
        .map(|machine| machine.ip().to_string())
        .collect();
    let list = crate::report::names::format_sentence_list(&leased);
    (!leased.is_empty()).then(|| {
        format!(
            "Reserve {list} in your DHCP server. Each machine keeps its current address after the installation."
        )
    })
}
