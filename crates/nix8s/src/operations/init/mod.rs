//! Writes the files of a new project.

mod source;

use std::path::Path;

use crate::computer::identity;
use crate::computer::identity::Identity;
use crate::computer::user_file;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The placeholder for the age recipient in templates. Lines with the placeholder are commented out, because `nix flake init`
/// writes the same templates and cannot fill in a recipient.
const RECIPIENT: &str = "RECIPIENT";

/// A file of a project: its name, and its template.
pub type Template<'a> = (&'a str, &'a str);

/// The files of a new project, starting with the configuration.
pub const YAML_TEMPLATES: &[Template<'_>] = &[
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

/// The files of a new flake project.
pub const FLAKE_TEMPLATES: &[Template<'_>] = &[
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
const SOPS: Template<'_> = (".sops.yaml", include_str!("../../../../../templates/sops.yaml"));

/// The names of configuration files.
const CONFIGURATIONS: &[&str] = &["nix8s.yaml", "nix8s.yml", "nix8s.json", "flake.nix"];

/// The result of [`create_project`].
pub struct NewProject {
    /// The new files, starting with the configuration.
    pub written: Vec<String>,
    /// The files that existed already.
    pub left: Vec<String>,
    /// The user's age identity.
    pub identity: Identity,
    /// The URL of the nix8s flake; `None` if the source of this binary no longer exists.
    pub flake_url: Option<String>,
}

/// Creates a project from templates. Files that already exist are left unchanged.
pub fn create_project(dir: &Path, files: &[Template<'_>]) -> Result<NewProject, CliError> {
    refuse_another_configuration(dir)?;
    let identity = identity::ensure_identity()?;
    let flake_url = source::find_flake_url();
    let (there, new): (Vec<_>, Vec<_>) =
        files.iter().copied().partition(|(name, _)| dir.join(name).symlink_metadata().is_ok());
    // The configuration is written last, because `init` can only be run again while the configuration is missing.
    for (name, text) in new.iter().skip(1).chain(new.first()) {
        let path = dir.join(name);
        let directory = path.parent().unwrap_or(dir);
        std::fs::create_dir_all(directory).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not create the directory {}", directory.display()))
                .because(error)
        })?;
        let text = text.replace(source::PLACEHOLDER, flake_url.as_deref().unwrap_or(source::PLACEHOLDER));
        user_file::create_file(&path, insert_recipient(&text, &identity.recipient).as_bytes())?;
    }
    let written: Vec<String> = new.iter().map(|(name, _)| format_path(dir, name)).collect();
    let left: Vec<String> = there.iter().map(|(name, _)| format_path(dir, name)).collect();
    Ok(NewProject { written, left, identity, flake_url })
}

/// Returns the value of a key in the YAML template, which defines the default releases for new projects.
pub fn read_template_value(key: &str) -> &'static str {
    let value =
        YAML_TEMPLATES[0].1.lines().find_map(|line| line.trim_start().strip_prefix(key)?.strip_prefix(": "));
    value.expect("the example has this key").trim_matches('"')
}

/// Inserts the recipient into a template, and uncomments those lines.
fn insert_recipient(text: &str, recipient: &str) -> String {
    let line = |line: &str| {
        let is_meant = line.contains(RECIPIENT);
        if is_meant { line.replacen("# ", "", 1).replace(RECIPIENT, recipient) } else { line.to_owned() }
    };
    text.split_inclusive('\n').map(line).collect()
}

fn format_path(dir: &Path, name: &str) -> String {
    if dir == Path::new(".") { name.to_owned() } else { dir.join(name).display().to_string() }
}

/// Refuses a directory that already contains a configuration, because two configurations would contradict each other.
pub fn refuse_another_configuration(dir: &Path) -> Result<(), CliError> {
    let there = CONFIGURATIONS.iter().filter(|name| dir.join(name).symlink_metadata().is_ok());
    let there: Vec<String> = there.map(|name| format_path(dir, name)).collect();
    if there.is_empty() {
        return Ok(());
    }
    let are = if there.len() == 1 { "is" } else { "are" };
    let names = crate::report::words::format_sentence_list(&there);
    let message = format!("{names} {are} already there and will not be overwritten");
    Err(CliError::new(ErrorKind::Exists, message).hint("Specify another directory: `nix8s init DIR`."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_recipient_replaces_its_placeholders_and_nothing_else() {
        let text = insert_recipient(
            "a: 1 # RECIPES\n  # secrets: { recipients: [RECIPIENT] }\n- RECIPIENT\n",
            "age1x",
        );
        assert_eq!(text, "a: 1 # RECIPES\n  secrets: { recipients: [age1x] }\n- age1x\n");
    }

    #[test]
    fn the_example_has_the_releases_for_new_projects() {
        assert!(read_template_value("nixpkgs").starts_with("nixos-"));
        read_template_value("version").parse::<nix8s_core::model::Version>().unwrap();
    }

    #[test]
    fn both_project_templates_ignore_the_same_files() {
        let of = |files: &[Template<'static>], name: &str| {
            files.iter().find(|(other, _)| *other == name).map(|(_, text)| *text)
        };
        for name in [".gitignore", "secrets/.gitignore"] {
            assert_eq!(of(YAML_TEMPLATES, name), of(FLAKE_TEMPLATES, name));
        }
    }
}
