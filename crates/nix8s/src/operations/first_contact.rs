//! Prepares an `apply` at a terminal for machines that were never installed. The user confirms all new host keys at once, and the
//! plan may then offer to erase their disks.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Approval;
use nix8s_core::planner::erasure::may_offer_erasure;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::Probe;
use nix8s_core::tool::on_node;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use nix8s_engine::real::Machines;
use tokio::net::TcpStream;

use crate::computer::askpass;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::environment;
use crate::context::host_key::ask_about_host_keys;
use crate::error::CliError;
use crate::error::ErrorKind;

/// How many machines are probed at once.
const PARALLEL_PROBES_MAX: usize = 64;

/// The TCP connect timeout. It is short because the plan reports unreachable machines anyway.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks about the unknown host keys of new machines. Returns the new machines that the plan may offer to erase.
pub fn meet_new_machines(
    cx: &Cx<'_>,
    cluster: &Cluster,
    history: &History,
    approval: &Approval,
) -> Result<BTreeSet<MachineName>, CliError> {
    let is_new = |machine: &&Arc<Machine>| {
        let is_known = history
            .machines
            .get(&machine.name)
            .is_some_and(|known| known.provisioned.is_some() || known.joined.is_some());
        let is_named = approval.nodes.as_ref().is_none_or(|nodes| nodes.contains(&machine.name));
        is_named && !is_known && !machine.skip && machine.vm.is_none()
    };
    let new: Vec<&Machine> = cluster.machines.values().filter(is_new).map(Arc::as_ref).collect();
    if new.is_empty() {
        return Ok(BTreeSet::new());
    }
    askpass::ask_sudo_password(cx.global)?;
    let exec = environment::connect_machines(cx, cluster)?;
    real_time::block_on(async {
        let mut answers = probe_machines(&exec, &new).await;
        let unknown = new.iter().zip(&answers).filter_map(|(machine, answer)| match answer {
            Some(Err(ExecError::UnknownKey { fingerprint })) if fingerprint.starts_with("SHA256:") => {
                Some((*machine, fingerprint.clone()))
            }
            _ => None,
        });
        let unknown: Vec<(&Machine, String)> = unknown.collect();
        let describe = |(machine, fingerprint): &(&Machine, String)| {
            (
                format!("{} at {}", machine.name, machine.ssh.host.as_deref().unwrap_or_default()),
                fingerprint.clone(),
            )
        };
        if !unknown.is_empty()
            && ask_about_host_keys(cx.out, &unknown.iter().map(describe).collect::<Vec<_>>())
        {
            for (Machine { name, ssh, .. }, fingerprint) in unknown {
                let accepted = exec.accept_host_key(name, ssh, &fingerprint).await;
                accepted.map_err(|why| {
                    CliError::new(
                        ErrorKind::HostKey,
                        format!("the host key of {name} was not accepted: {why}"),
                    )
                })?;
            }
            answers = probe_machines(&exec, &new).await;
        }
        let probes = new.iter().zip(answers).filter_map(|(machine, answer)| Some((machine, answer?.ok()?)));
        let offered = probes.filter(|(machine, probe)| {
            !approval.erase.contains_key(&machine.name) && may_offer_erasure(cluster, machine, probe)
        });
        Ok(offered.map(|(machine, _)| machine.name.clone()).collect())
    })?
}

/// Probes each machine. A result is `None` if the machine does not accept a connection, or if its output cannot be parsed.
async fn probe_machines(exec: &Machines, machines: &[&Machine]) -> Vec<Option<Result<Probe, ExecError>>> {
    let probe_machine = async |machine: &&Machine| {
        let direct = machine
            .ssh
            .host
            .as_deref()
            .filter(|_| machine.ssh.jump.is_none())
            .and_then(|host| host.parse::<IpAddr>().ok());
        if let Some(ip) = direct {
            tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect((ip, machine.ssh.port)))
                .await
                .ok()?
                .ok()?;
        }
        let output = match exec.run(&on_node::probe(machine)).await {
            Ok(output) => output,
            Err(error) => return Some(Err(error)),
        };
        let mut probe = on_node::parse_probe(&output.stdout).ok().filter(|_| output.status == 0)?;
        machine.disks.rule.iter().for_each(|rule| rule.mark_selected_disk(&mut probe.hardware.disks));
        Some(Ok(probe))
    };
    stream::iter(machines).map(probe_machine).buffered(PARALLEL_PROBES_MAX).collect().await
}
