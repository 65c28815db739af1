//! Copies store paths into a directory and back, for computers that reach no binary cache.

use std::time::Duration;

use serde::Deserialize;

use super::ENABLE_FLAKES;
use crate::model::ClusterName;
use crate::model::MachineName;
use crate::model::StorePath;
use crate::model::Version;
use crate::tool::Command;
use crate::tool::UnexpectedOutput;
use crate::tool::parse_json;

const COPY_TIMEOUT: Duration = Duration::from_secs(4 * 3600);

/// The URL of a directory as a binary cache. zstd compresses many times faster than Nix's default.
fn to_cache_url(directory: &str) -> String {
    format!("{}?compression=zstd", super::format_directory_url(directory).replacen("path:", "file://", 1))
}

/// Downloads the inputs of a flake, and prints their store paths as JSON.
pub fn fetch_inputs(flake: &str) -> Command {
    Command::local(
        ["nix", "flake", "archive"].into_iter().chain(ENABLE_FLAKES).chain([
            "--json",
            "--no-write-lock-file",
            flake,
        ]),
        COPY_TIMEOUT,
    )
}

/// Reads the store paths of the inputs, at any depth, from the output of [`fetch_inputs`].
pub fn list_input_paths(flake: &serde_json::Value) -> Vec<StorePath> {
    let inputs = flake["inputs"].as_object().into_iter().flat_map(serde_json::Map::values);
    inputs
        .flat_map(|input| {
            input["path"].as_str().map(StorePath::new).into_iter().chain(list_input_paths(input))
        })
        .collect()
}

/// Builds parts of a machine's configuration (`config.system.build.PART`) in one evaluation, and prints their derivations.
pub fn build_parts<'p>(
    flake: &str,
    cluster: &ClusterName,
    machine: &MachineName,
    version: &Version,
    parts: impl Iterator<Item = &'p str>,
) -> Command {
    let mut command = Command::local(
        ["nix", "build"].into_iter().chain(ENABLE_FLAKES).chain(["--no-link", "--json"]),
        COPY_TIMEOUT,
    );
    command.argv.extend(parts.map(|part| {
        format!("{flake}#nix8sConfigurations.{cluster}.\"{version}\".{machine}.config.system.build.{part}")
    }));
    command
}

/// Reads the derivations that [`build_parts`] printed.
///
/// # Errors
/// If the output has another format.
pub fn parse_built_derivations(stdout: &str) -> Result<Vec<StorePath>, UnexpectedOutput> {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Built {
        drv_path: StorePath,
    }
    Ok(parse_json::<Vec<Built>>("nix build", stdout)?.into_iter().map(|built| built.drv_path).collect())
}

/// Prints the results of derivations, and the paths in the store that are needed to build the derivations.
pub fn list_build_inputs(derivations: &[StorePath]) -> Command {
    let query = ["nix-store", "--query", "--requisites", "--include-outputs"];
    Command::local(query.into_iter().chain(derivations.iter().map(StorePath::as_str)), COPY_TIMEOUT)
}

/// Copies store paths, with everything that they refer to, into a directory.
pub fn export_paths(paths: &[StorePath], directory: &str) -> Command {
    copy_paths(paths, &["--to", &to_cache_url(directory)])
}

/// Copies store paths from the directory of [`export_paths`] into the store. Paths that the user has built are not signed.
pub fn import_paths(paths: &[StorePath], directory: &str) -> Command {
    copy_paths(paths, &["--no-check-sigs", "--from", &to_cache_url(directory)])
}

fn copy_paths(paths: &[StorePath], options: &[&str]) -> Command {
    let lines: String = paths.iter().flat_map(|path| [path.as_str(), "\n"]).collect();
    Command::local(
        ["nix", "copy"].into_iter().chain(ENABLE_FLAKES).chain(["--stdin"]).chain(options.iter().copied()),
        COPY_TIMEOUT,
    )
    .with_stdin(lines)
}

/// Protects store paths from the garbage collector, with links whose names begin with `link`.
pub fn add_roots(paths: &[StorePath], link: &str) -> Command {
    let lines: String = paths.iter().flat_map(|path| [path.as_str(), "\n"]).collect();
    Command::local(
        ["nix", "build"].into_iter().chain(ENABLE_FLAKES).chain(["--offline", "--stdin", "--out-link", link]),
        COPY_TIMEOUT,
    )
    .with_stdin(lines)
}
