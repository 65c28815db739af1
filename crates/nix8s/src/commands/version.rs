//! `nix8s version`: prints the version of nix8s.

use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::project::VersionOutput;
use crate::output::Format;
use crate::report::json::VERSION;

/// Print the version of nix8s, and the commit that it was built from
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  nix8s version -o json")]
pub struct VersionArgs {}

/// Prints the version.
pub fn run(cx: &Cx<'_>, args: &VersionArgs) -> Result<Exit, CliError> {
    let VersionArgs {} = args;
    let (version, build) = (env!("CARGO_PKG_VERSION"), env!("NIX8S_BUILD"));
    match cx.out.format {
        Format::Text => cx.out.print_data(&format!("nix8s {version} ({build})\n")),
        Format::Json => cx.out.print_json(&VersionOutput { version: VERSION, nix8s: version, build }),
    }
    Ok(Exit::Done)
}
