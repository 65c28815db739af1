//! Creates the root file system that all hosts are based on: once, with debootstrap, and then cached.

use std::fs;
use std::fs::File;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;
use std::process::Stdio;

use sha2::Digest;
use sha2::Sha256;

use crate::error::LabError;
use crate::error::with_io_context;
use crate::missing;

/// The script that creates the base root file system.
const SCRIPT: &str = include_str!("script/base.sh");

/// The script that derives other root file systems from the base.
const EXTEND: &str = include_str!("script/extend.sh");

/// The Debian mirror, unless `$NIX8S_LAB_MIRROR` is set.
const MIRROR: &str = "http://deb.debian.org/debian";

/// The cache for everything that takes long to build: `$NIX8S_LAB_CACHE`, or a directory below
/// `$XDG_CACHE_HOME`.
pub fn cache_directory() -> PathBuf {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let home = || set("HOME").unwrap_or_else(|| "/root".into()).join(".cache");
    set("NIX8S_LAB_CACHE").unwrap_or_else(|| set("XDG_CACHE_HOME").unwrap_or_else(home).join("nix8s-lab"))
}

/// Returns the base root file system, and creates it if it is not cached. Other processes that need it wait meanwhile.
pub fn build_root() -> Result<PathBuf, LabError> {
    build_cached("base", &[SCRIPT], |target| {
        if !missing::is_on_path("debootstrap") {
            return Err(LabError::Missing("there is no debootstrap (Debian: debootstrap)".to_owned()));
        }
        eprintln!("Making the root of the lab's hosts in {}: a minute or two, once.", target.display());
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", SCRIPT, "base"]).arg(target);
        run_build_command("make a Debian root with debootstrap", command)
    })
}

/// Returns a copy of the base root file system that has additional packages and is modified by a script.
pub fn build_extended_root(name: &str, packages: &str, script: &str) -> Result<PathBuf, LabError> {
    let base = build_root()?;
    build_cached(name, &[SCRIPT, EXTEND, packages, script], |target| {
        eprintln!("Making a root with more programs in {}: a minute or two, once.", target.display());
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", EXTEND, "extend"])
            .args([target, &base])
            .args([packages, script]);
        run_build_command("install packages of Debian", command)
    })
}

/// Returns a cache entry, and builds it if it is missing. The entry is identified by its name and a digest of its inputs.
pub fn build_cached(
    name: &str,
    made_of: &[&str],
    make: impl FnOnce(&Path) -> Result<(), LabError>,
) -> Result<PathBuf, LabError> {
    let mut digest = Sha256::new();
    for text in made_of {
        digest.update(text);
    }
    let digest: String = digest.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect();
    let cache = cache_directory();
    let target = cache.join(format!("{name}-{digest}"));
    if target.exists() {
        return Ok(target);
    }
    with_io_context(|| format!("make the directory {}", cache.display()), fs::create_dir_all(&cache))?;
    let lock = cache.join(format!("{name}.lock"));
    let held = with_io_context(|| format!("open {}", lock.display()), File::create(&lock))?;
    with_io_context(|| format!("wait for {}", lock.display()), held.lock())?;
    if !target.exists() {
        make(&target)?;
    }
    Ok(target)
}

/// The exit status with which a script reports a problem of its environment, such as a missing network. The last line of the
/// output has the reason.
const EXIT_UNAVAILABLE: i32 = 75;

/// Runs a command that creates a cache entry; its output is shown only if it fails.
pub fn run_build_command(what: &str, mut command: Command) -> Result<(), LabError> {
    let program = command.get_program().to_string_lossy().into_owned();
    let mirror = std::env::var("NIX8S_LAB_MIRROR").unwrap_or_else(|_| MIRROR.to_owned());
    let output = command
        .env("NIX8S_LAB_MIRROR", mirror)
        .stdin(Stdio::null())
        .output()
        .map_err(|cause| LabError::Program { program, cause })?;
    if output.status.success() {
        return Ok(());
    }
    let mut program_output = String::from_utf8_lossy(&output.stdout).into_owned();
    program_output.push_str(&String::from_utf8_lossy(&output.stderr));
    let lines: Vec<&str> = program_output.lines().collect();
    if output.status.code() == Some(EXIT_UNAVAILABLE) {
        return Err(LabError::Missing(format!("could not {what}: {}", lines.last().unwrap_or(&""))));
    }
    let output = lines[lines.len().saturating_sub(20)..].join("\n");
    Err(LabError::Failed { what: what.to_owned(), output })
}
