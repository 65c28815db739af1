//! `nix8s init`: creates a project.

mod source;

use std::path::Path;
use std::path::PathBuf;

use clap::ValueEnum;

use crate::computer::identity;
use crate::computer::identity::Identity;
use crate::computer::user_file;
use crate::context::Cx;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::json::project::AgeIdentity;
use crate::json::project::InitOutput;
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

/// The placeholder for the recipient in templates. Its lines are commented out, because `nix flake init` writes the
/// same templates and cannot fill it in.
const RECIPIENT: &str = "RECIPIENT";

/// A file of a project: its name, and its template.
type Template = (&'static str, &'static str);

/// The files of a new project, starting with the configuration.
const YAML: &[Template] = &[
    ("nix8s.yaml", include_str!("../../../../../templates/yaml/nix8s.yaml")),
    ("README.md", include_str!("../../../../../templates/yaml/README.md")),
    (
        ".github/workflows/nix8s.yaml",
        include_str!("../../../../../templates/yaml/.github/workflows/nix8s.yaml"),
    ),
    (".gitignore", include_str!("../../../../../templates/yaml/.gitignore")),
    SOPS,
    ("secrets/.gitignore", include_str!("../../../../../templates/yaml/secrets/.gitignore")),
];
const FLAKE: &[Template] = &[
    ("flake.nix", include_str!("../../../../../templates/flake/flake.nix")),
    ("README.md", include_str!("../../../../../templates/flake/README.md")),
    (
        ".github/workflows/nix8s.yaml",
        include_str!("../../../../../templates/flake/.github/workflows/nix8s.yaml"),
    ),
    (".gitignore", include_str!("../../../../../templates/flake/.gitignore")),
    SOPS,
    ("secrets/.gitignore", include_str!("../../../../../templates/flake/secrets/.gitignore")),
];
/// This file is useless without a recipient, so `nix flake init` does not write it.
const SOPS: Template = (".sops.yaml", include_str!("../../../../../templates/sops.yaml"));

/// The names of configuration files.
const CONFIGURATIONS: &[&str] = &["nix8s.yaml", "nix8s.yml", "nix8s.json", "flake.nix"];

/// Creates the project.
pub fn run(cx: &Cx<'_>, args: &InitArgs) -> Result<Exit, CliError> {
    let InitArgs { dir, format } = args;
    let files = match format {
        Form::Yaml => YAML,
        Form::Flake => FLAKE,
    };
    refuse_another_configuration(dir)?;
    let identity = identity::ensure_identity()?;
    let flake_url = source::find_flake_url();
    let (there, new): (Vec<Template>, Vec<Template>) =
        files.iter().partition(|(name, _)| dir.join(name).symlink_metadata().is_ok());
    // The configuration is last: as long as it is missing, `init` can be run again.
    for (name, text) in new.iter().skip(1).chain(new.first()) {
        let path = dir.join(name);
        let directory = path.parent().unwrap_or(dir);
        std::fs::create_dir_all(directory).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not create the directory {}", directory.display()))
                .because(error)
        })?;
        let text = text.replace(source::PLACEHOLDER, flake_url.as_deref().unwrap_or(source::PLACEHOLDER));
        user_file::create_file(&path, with(&text, &identity.recipient).as_bytes())?;
    }
    if matches!(format, Form::Flake) && flake_url.is_none() {
        cx.out.say("The source that this nix8s was built from is gone. In flake.nix, set nix8s.url to your clone of nix8s.");
    }
    let written: Vec<String> = new.iter().map(|(name, _)| shown(dir, name)).collect();
    let left: Vec<String> = there.iter().map(|(name, _)| shown(dir, name)).collect();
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
        cx.out.say(&next(dir, *format, &written[0], &identity));
    }
    Ok(Exit::Done)
}

/// Inserts the recipient into a template, and uncomments those lines.
fn with(text: &str, recipient: &str) -> String {
    let line = |line: &str| {
        let is_meant = line.contains(RECIPIENT);
        if is_meant { line.replacen("# ", "", 1).replace(RECIPIENT, recipient) } else { line.to_owned() }
    };
    text.split_inclusive('\n').map(line).collect()
}

/// The message after creating a project, with the next steps.
fn next(dir: &Path, format: Form, configuration: &str, identity: &Identity) -> String {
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

fn shown(dir: &Path, name: &str) -> String {
    if dir == Path::new(".") { name.to_owned() } else { dir.join(name).display().to_string() }
}

/// Refuses a directory that contains a configuration, because a second one would contradict it.
fn refuse_another_configuration(dir: &Path) -> Result<(), CliError> {
    let there = CONFIGURATIONS.iter().filter(|name| dir.join(name).symlink_metadata().is_ok());
    let there: Vec<String> = there.map(|name| shown(dir, name)).collect();
    if there.is_empty() {
        return Ok(());
    }
    let are = if there.len() == 1 { "is" } else { "are" };
    let names = crate::report::words::sentence_list(&there);
    let message = format!("{names} {are} already there and will not be overwritten");
    Err(CliError::new(ErrorKind::Exists, message).hint("Name another directory: `nix8s init DIR`."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_recipient_replaces_its_placeholders_and_nothing_else() {
        let reported =
            with("a: 1 # RECIPES\n  # secrets: { recipients: [RECIPIENT] }\n- RECIPIENT\n", "age1x");
        assert_eq!(reported, "a: 1 # RECIPES\n  secrets: { recipients: [age1x] }\n- age1x\n");
    }

    #[test]
    fn both_project_templates_ignore_the_same_files() {
        let of = |files: &[Template], name: &str| {
            files.iter().find(|(other, _)| *other == name).map(|(_, text)| *text)
        };
        for name in [".gitignore", "secrets/.gitignore"] {
            assert_eq!(of(YAML, name), of(FLAKE, name));
        }
    }
}
