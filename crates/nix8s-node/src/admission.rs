//! Refuses a command that is meant for another machine, or comes from a run that a newer run has overtaken.

use std::fs;
use std::fs::File;
use std::os::unix::fs::OpenOptionsExt;

use nix8s_core::state::observed::IdentityMark;
use nix8s_core::tool::nixos_anywhere::IDENTITY_FILE;
use nix8s_core::tool::on_node::admission::Admission;
use nix8s_core::tool::on_node::admission::FENCE_FILE;
use nix8s_core::tool::on_node::admission::Fence;
use rustix::fs::FlockOperation;

use crate::error::ErrorKind;
use crate::error::NodeError;
use crate::machine::Machine;

/// Admits the next command, and remembers its run. A full or read-only disk must not prevent its own repair, so a fence that cannot be
/// locked or stored is no error.
pub fn admit_command(machine: &Machine, admission: &str) -> Result<(), NodeError> {
    let admission: Admission = serde_json::from_str(admission).map_err(|error| {
        NodeError::new(ErrorKind::Usage, "the argument is not an admission").because(error)
    })?;
    let mark = read_mark(machine)?;
    let _lock = lock_fence(machine);
    let stored =
        fs::read_to_string(machine.resolve_path(FENCE_FILE)).ok().and_then(|text| Fence::parse(&text));
    if let Some(rejection) = admission.find_rejection(mark.as_ref(), stored.as_ref()) {
        println!("{}", rejection.render());
        return Err(NodeError::new(ErrorKind::Refused, rejection.to_string()));
    }
    if let Some(fence) = admission.find_new_fence(stored.as_ref()) {
        let _ = machine.write(FENCE_FILE, &serde_json::to_vec(fence).expect("plain data"));
    }
    Ok(())
}

/// Reads the mark of the running system. Only the slower probe finds the copy on the EFI system partition.
fn read_mark(machine: &Machine) -> Result<Option<IdentityMark>, NodeError> {
    if let Ok(text) = fs::read(machine.resolve_path(IDENTITY_FILE)) {
        return Ok(serde_json::from_slice(&text).ok());
    }
    let probe = machine.probe()?;
    Ok(probe.mark.filter(|_| probe.os.nixos_release().is_some()))
}

fn lock_fence(machine: &Machine) -> Option<File> {
    let path = machine.resolve_path("/run/nix8s-fence.lock");
    let lock = File::options().append(true).create(true).mode(crate::file::PRIVATE).open(path).ok()?;
    rustix::fs::flock(&lock, FlockOperation::LockExclusive).ok().map(|()| lock)
}
