//! `nix8s doctor --knock`: an internal command that resolves host names and probes ports.

use std::io::IsTerminal;
use std::io::Read;

use nix8s_core::tool::reachability::Endpoints;

use crate::computer::reachability::probe_names_and_ports;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

/// Probes the host names and ports that are listed on standard input, and prints the results.
pub fn run(cx: &Cx<'_>) -> Result<Exit, CliError> {
    let mut stdin = std::io::stdin();
    if stdin.is_terminal() {
        return Err(CliError::new(
            ErrorKind::Usage,
            "`doctor --knock` is an internal command that reads stdin",
        ));
    }
    let mut text = String::new();
    let read = stdin.read_to_string(&mut text);
    read.map_err(|error| CliError::new(ErrorKind::File, "could not read stdin").because(error))?;
    let knocks: Endpoints = serde_json::from_str(&text).map_err(|error| {
        CliError::new(ErrorKind::Usage, "stdin is not a list of names and ports").because(error)
    })?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))?;
    let knocked = runtime.block_on(probe_names_and_ports(knocks));
    // Do not wait for a resolver that has no answer yet.
    runtime.shutdown_background();
    cx.out.print_json_line(&knocked);
    Ok(Exit::Done)
}
