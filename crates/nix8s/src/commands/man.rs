//! `nix8s man`: prints or writes the man pages.

use std::io;
use std::path::Path;
use std::path::PathBuf;

use clap_mangen::Man;

use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

const EXAMPLES: &str = "\
Examples:
  nix8s man | man -l -                 read the man page
  nix8s man ~/.local/share/man/man1    install the man pages of all commands";

/// Print the man page, or write the man pages of all commands into a directory
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct ManArgs {
    /// The directory, which is created if it does not exist
    #[arg(value_name = "DIR")]
    dir: Option<PathBuf>,
}

/// Prints or writes the man pages of `command`.
pub fn run(cx: &Cx<'_>, args: &ManArgs, mut command: clap::Command) -> Result<Exit, CliError> {
    let ManArgs { dir } = args;
    command.build();
    match dir {
        None => {
            let mut page = Vec::new();
            let failed =
                |error| CliError::new(ErrorKind::File, "could not write the man page").because(error);
            Man::new(command).render(&mut page).map_err(failed)?;
            cx.out.print_data(&String::from_utf8_lossy(&page));
        }
        Some(dir) => write_pages(command, dir).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not write man pages into {}", dir.display()))
                .because(error)
        })?,
    }
    Ok(Exit::Done)
}

fn write_pages(command: clap::Command, dir: &Path) -> io::Result<()> {
    std::fs::create_dir_all(dir)?;
    clap_mangen::generate_to(command, dir)
}
