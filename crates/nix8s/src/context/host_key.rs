//! The user confirms the SSH host keys of machines, with `--accept-host-key` or at the terminal.

use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::Fleet;
use nix8s_core::model::Machine;
use nix8s_engine::real::Machines;
use nix8s_engine::real::Processes;
use nix8s_engine::state::dir::StateKind;

use crate::computer::real_time;
use crate::context::Cx;
use crate::context::confirmation::prompt_for_line;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Output;
use crate::output::escape_controls;
use crate::report::table;
use crate::report::table::Cell;

/// A host key that the user accepts.
#[derive(Debug, Clone)]
pub struct AcceptedHostKey {
    node: String,
    fingerprint: String,
}

impl AcceptedHostKey {
    /// The cluster of the key's machine.
    pub fn find_cluster(&self, fleet: &Fleet) -> Result<Arc<Cluster>, CliError> {
        project::find_machine(fleet, &self.node).map(|found| found.cluster)
    }
}

/// Parses the value of `--accept-host-key`.
pub fn parse_accepted_key(text: &str) -> Result<AcceptedHostKey, String> {
    match text.split_once('=') {
        Some((node, fingerprint)) if fingerprint.starts_with("SHA256:") => {
            Ok(AcceptedHostKey { node: node.to_owned(), fingerprint: fingerprint.to_owned() })
        }
        Some(_) | None => {
            Err("expected NODE=SHA256:..., as shown in the plan or by ssh-keygen -l".to_owned())
        }
    }
}

/// Records accepted host keys before any question is asked.
pub fn accept_host_keys(
    cx: &Cx<'_>,
    fleet: &Fleet,
    cluster: &Cluster,
    accepted: &[AcceptedHostKey],
) -> Result<(), CliError> {
    if accepted.is_empty() {
        return Ok(());
    }
    if cx.global.simulate {
        let message = "--accept-host-key works only with real machines: simulated machines have no host keys";
        return Err(CliError::new(ErrorKind::Usage, message));
    }
    let state = state_dir::find_state_base(cx.global)?.join(StateKind::Real.directory_name(&cluster.name));
    let directory = sources::find_project_directory(cx)?;
    let machines = Machines::new(Processes::in_directory(directory), state);
    for AcceptedHostKey { node, fingerprint } in accepted {
        let found = project::find_machine(fleet, node)?;
        if found.cluster.name != cluster.name {
            let message = format!("{node} is a machine of {}, not of {}", found.cluster.name, cluster.name);
            return Err(CliError::new(ErrorKind::Usage, message));
        }
        let Machine { name, ssh, .. } = &*found.machine;
        real_time::block_on(machines.accept_host_key(name, ssh, fingerprint))?.map_err(|why| {
            let message = format!("the host key of {name} was not accepted: {why}");
            CliError::new(ErrorKind::HostKey, message).hint("Nothing was done.")
        })?;
        cx.out.print_message(&format!("{name}: host key {fingerprint} accepted"));
    }
    Ok(())
}

/// Asks one question about all new host keys. Each entry has a machine and its fingerprint.
pub fn ask_about_host_keys(out: &Output, keys: &[(String, String)]) -> bool {
    let rows: Vec<Vec<Cell>> = keys
        .iter()
        .map(|(machine, fingerprint)| vec![Cell::new(machine), Cell::new(escape_controls(fingerprint))])
        .collect();
    out.print_message(&format!(
        "\n{}\n",
        table::render(&["MACHINE", "HOST KEY"], &rows, "  ", out.paint_err).join("\n")
    ));
    let question = out.paint_err.bold("Does each host key match the key on the machine's screen?");
    matches!(prompt_for_line(out, &format!("{question} [y/N] ")).to_ascii_lowercase().as_str(), "y" | "yes")
}
