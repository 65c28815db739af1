//! Generates SSH keys in advance.

use std::fs;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;

use crate::base::run_build_command;
use crate::error::LabError;
use crate::error::with_io_context;

/// Generates a key pair and returns the public key, without a comment.
pub fn generate_key_pair(path: &Path) -> Result<String, LabError> {
    let mut command = Command::new("ssh-keygen");
    command.args(["-q", "-t", "ed25519", "-N", "", "-C", "", "-f"]).arg(path);
    run_build_command("make an SSH key", command)?;
    let public = PathBuf::from(format!("{}.pub", path.display()));
    let text = with_io_context(|| format!("read {}", public.display()), fs::read_to_string(&public))?;
    Ok(text.trim().to_owned())
}
