//! The reasons for a failure of Nix that are not in the configuration: an old Nix, or a download that fails.

use nix8s_core::tool::nix;
use nix8s_core::tool::version;
use nix8s_core::tool::version::ProgramVersion;
use nix8s_engine::port::Exec;

use crate::computer::real_time;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The oldest Nix version that current nixpkgs accepts (see its `lib/minver.nix`). Only `nix8s update` needs the next version of
/// Nix, so the other commands accept this version.
const OLDEST_FOR_NIXPKGS: &[u32] = &[2, 18];

/// Refuses a Nix that cannot evaluate systems. A Nix that is missing is reported by the command that needs it.
pub fn ensure_nix_can_evaluate() -> Result<(), CliError> {
    ensure_version(OLDEST_FOR_NIXPKGS)
}

/// Explains why Nix failed with this output, if a download or the version of Nix is the cause.
pub fn diagnose_failure(stderr: &str) -> Option<CliError> {
    ensure_nix_can_evaluate().err().or_else(|| {
        let failure = nix::explain_download_failure(stderr)?;
        let kind = if failure.is_misconfigured { ErrorKind::Configuration } else { ErrorKind::ProgramFailed };
        Some(CliError::new(kind, failure.text).hint(failure.advice))
    })
}

/// Refuses a Nix that is older than `oldest`.
pub fn ensure_version(oldest: &[u32]) -> Result<(), CliError> {
    let output = real_time::block_on(
        real_time::open_local_exec().run(&version::print_version(&["nix", "--version"])),
    )?;
    let installed =
        output.ok().filter(|output| output.status == 0).and_then(|output| version::parse_version(&output));
    match installed {
        Some(installed) if installed < ProgramVersion(oldest.to_vec()) => {
            let message = format!("Nix {installed} is too old for nix8s");
            Err(CliError::new(ErrorKind::NoProgram, message).hint(nix::INSTALL_ADVICE))
        }
        Some(_) | None => Ok(()),
    }
}
