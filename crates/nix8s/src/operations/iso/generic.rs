//! Builds the installer image that needs no configuration. It contains only the user's public SSH keys.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use nix8s_core::config::project_flake;
use nix8s_core::config::project_flake::LOCK_FILE;
use nix8s_core::model::setting::form;
use nix8s_core::tool::Command;
use nix8s_core::tool::iso;
use nix8s_engine::port::Exec;

use super::run_build;
use crate::computer::nix_failure;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::file_tree::Entry;
use crate::context::systems;
use crate::context::systems::explain_file_error;
use crate::context::systems::find_lock_file;
use crate::context::systems::generated;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::operations::init::read_template_value;
use crate::output::escape_controls;

/// Builds the generic image, and returns its path. In a project, the image has the project's revision of nixpkgs.
pub fn build_generic_image(
    cx: &Cx<'_>,
    key_files: &[PathBuf],
    system: Option<&str>,
) -> Result<PathBuf, CliError> {
    let keys = if key_files.is_empty() { find_user_keys()? } else { read_key_files(key_files)? };
    nix_failure::ensure_nix_can_evaluate()?;
    let lock = find_lock_file(cx).map(std::fs::read_to_string).transpose();
    let lock = lock.map_err(|error| explain_file_error(format!("could not read {LOCK_FILE}"), error))?;
    let branch = lock.as_deref().and_then(project_flake::read_locked_branch);
    let system = system.unwrap_or("x86_64-linux");
    let flake =
        iso::render_generic_flake(branch.as_deref().unwrap_or(read_template_value("nixpkgs")), system, &keys);

    let mut files = generated::list_own_files();
    files.insert("flake.nix".into(), Entry::Plain(flake.into()));
    files.extend(lock.map(|lock| ("flake.lock".into(), Entry::Plain(lock.into()))));
    let flake = generated::store_flake(&files, systems::Purpose::Check)?;

    cx.out.print_message(&format!(
        "Building the installer for {system}. This takes several minutes. These SSH keys can log in as root:"
    ));
    keys.iter().for_each(|key| cx.out.print_message(&format!("  {}", escape_controls(&describe_key(key)))));
    run_build(&flake.reference, iso::GENERIC, iso::GENERIC)
}

fn describe_key(key: &str) -> String {
    let mut words = key.splitn(3, ' ');
    let (kind, data) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    format!(
        "{kind} ...{} {}",
        data.get(data.len().saturating_sub(12)..).unwrap_or_default(),
        words.next().unwrap_or_default()
    )
}

/// Whether a line is a whole public key. A truncated key would give an image that accepts no login.
fn is_public_key(line: &str) -> bool {
    let data = line.split(' ').nth(1).and_then(|data| BASE64_STANDARD.decode(data).ok()).unwrap_or_default();
    // Every type of key is a sequence of fields, each with its length in front (RFC 4251).
    let (mut rest, mut fields) = (data.as_slice(), 0);
    while let Some((length, tail)) = rest.split_first_chunk() {
        let Some(next) = tail.get(u32::from_be_bytes(*length) as usize..) else { return false };
        (rest, fields) = (next, fields + 1);
    }
    rest.is_empty() && fields >= 2 && (form::PUBLIC_KEY.check)(line).is_ok()
}

fn read_key_files(paths: &[PathBuf]) -> Result<Vec<String>, CliError> {
    let mut keys = Vec::new();
    for path in paths {
        let bytes = std::fs::read(path)
            .map_err(|error| explain_file_error(format!("could not read {}", path.display()), error))?;
        let text = nix8s_core::value::syntax::text::decode_lossy(&bytes);
        let lines = (1..)
            .zip(text.lines().map(str::trim))
            .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let (found, invalid): (Vec<_>, Vec<_>) = lines.partition(|(_, line)| is_public_key(line));
        if found.is_empty() {
            let error =
                CliError::new(ErrorKind::Usage, format!("{} contains no public SSH key", path.display()));
            return Err(
                error.hint("Specify a file with a complete key on one line, such as ~/.ssh/id_ed25519.pub.")
            );
        }
        if let Some((number, _)) = invalid.first() {
            let error = CliError::new(
                ErrorKind::Usage,
                format!("line {number} of {} is not a complete public SSH key", path.display()),
            );
            return Err(
                error.hint("Write each key on one line, without options, in the format of `ssh-add -L`.")
            );
        }
        keys.extend(found.into_iter().map(|(_, key)| key.to_owned()));
    }
    Ok(keys)
}

/// The public keys that OpenSSH tries by default: those of the agent, and those of its default identity files.
fn find_user_keys() -> Result<Vec<String>, CliError> {
    let directory = std::env::home_dir().unwrap_or_default().join(".ssh");
    let files = ["ed25519", "ed25519_sk", "ecdsa", "ecdsa_sk", "rsa"]
        .map(|kind| std::fs::read_to_string(directory.join(format!("id_{kind}.pub"))));
    let agent = real_time::block_on(
        real_time::open_local_exec().run(&Command::local(["ssh-add", "-L"], Duration::from_secs(10))),
    )?;
    let text =
        files.into_iter().flatten().chain(agent.map(|output| output.stdout)).collect::<Vec<_>>().join("\n");
    let unique: BTreeMap<String, String> = text
        .lines()
        .map(str::trim)
        .filter(|line| is_public_key(line))
        .map(|key| (key.split(' ').take(2).collect(), key.to_owned()))
        .collect();
    if unique.is_empty() {
        let error = CliError::new(ErrorKind::File, "found no public SSH key in ~/.ssh or in your SSH agent");
        return Err(
            error.hint("Create a key with `ssh-keygen -t ed25519`, or pass a public key with `--key FILE`.")
        );
    }
    Ok(unique.into_values().collect())
}
