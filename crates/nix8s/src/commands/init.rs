//! `nix8s init`: creates a project.

use std::path::Path;
use std::path::PathBuf;

use clap::ValueEnum;

use crate::computer::identity::Identity;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::Exit;
use crate::json::project::AgeIdentity;
use crate::json::project::InitOutput;
use crate::operations::init::FLAKE;
use crate::operations::init::NewProject;
use crate::operations::init::YAML;
use crate::operations::init::create_project;
use crate::output::Detail;
use crate::output::Format;
use crate::report::json::VERSION;

const EXAMPLES: &str = "\
Examples:
  nix8s init                  a commented project in this directory, in YAML
  nix8s init clusters/home
  nix8s init --format flake   the same in Nix, with flake-parts

Existing files are not overwritten. Your age identity, to which secrets are encrypted, is created once, in \
$XDG_CONFIG_HOME/nix8s/age/keys.txt, and reused; the project contains only its public key.";

/// Create a commented project: configuration, secrets directory, CI workflow
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct InitArgs {
    /// The directory, which is created if it does not exist
    #[arg(default_value = ".")]
    dir: PathBuf,
    /// Format of the configuration
    #[arg(long, value_name = "FORM", value_enum, default_value = "yaml")]
    format: Form,
}

/// The formats of a new project, for `--format`.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Form {
    /// One YAML file
    Yaml,
    /// A flake, which takes the Nix side of nix8s as an input
    Flake,
}

/// Creates the project.
pub fn run(cx: &Cx<'_>, args: &InitArgs) -> Result<Exit, CliError> {
    let InitArgs { dir, format } = args;
    let files = match format {
        Form::Yaml => YAML,
        Form::Flake => FLAKE,
    };
    let NewProject { written, left, identity, flake_url } = create_project(dir, files)?;
    if matches!(format, Form::Flake) && flake_url.is_none() {
        cx.out.say("The source that this nix8s was built from is gone. In flake.nix, set nix8s.url to your clone of nix8s.");
    }
    match cx.out.format {
        Format::Json => cx.out.json(&InitOutput {
            version: VERSION,
            written: &written,
            left: &left,
            identity: AgeIdentity {
                path: &identity.path,
                recipient: &identity.recipient,
                is_new: identity.is_new,
            },
        }),
        Format::Text => cx.out.data(&format!("{}\n", written.join("\n"))),
    }
    if !left.is_empty() && cx.out.format == Format::Text {
        let are = if left.len() == 1 {
            "already exists and was not changed"
        } else {
            "already exist and were not changed"
        };
        cx.out.say(&format!("{} {are}.", crate::report::words::sentence_list(&left)));
    }
    if cx.out.format == Format::Text && cx.out.detail != Detail::Quiet {
        cx.out.say(&describe_next_steps(dir, *format, &written[0], &identity));
    }
    Ok(Exit::Done)
}

/// The message after creating a project, with the next steps.
fn describe_next_steps(dir: &Path, format: Form, configuration: &str, identity: &Identity) -> String {
    let path = identity.path.display();
    let keys = if identity.is_new {
        format!("Your new age identity is in {path}: keep a copy of it somewhere safe.")
    } else {
        format!("Secrets are encrypted for your age identity in {path}.")
    };
    let here = dir == Path::new(".");
    let go = if here { String::new() } else { format!("\n  cd {}", dir.display()) };
    let seen = match format {
        Form::Yaml => "",
        Form::Flake => "\n  git init && git add -A         in a Git repository, Nix only sees tracked files",
    };
    format!(
        "{keys}\n\nNext: read {configuration}, which has comments, and try it.{go}{seen}\n  nix8s validate                 shows errors\n  nix8s apply --simulate         carries it out on simulated machines"
    )
}
