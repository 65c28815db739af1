//! Reads a flake that has no output `nix8s`.

use std::fmt::Write;
use std::time::Duration;

use serde_json::Value;

use super::ENABLE_FLAKES;
use super::quote_string;
use crate::tool::Command;

/// A copy of a flake in the Nix store, including its uncommitted changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PinnedFlake {
    /// The store path of the whole repository.
    pub source: String,
    /// The directory with `flake.nix` in that copy.
    pub directory: String,
    /// A locked reference, which `builtins.getFlake` accepts in a pure evaluation.
    pub reference: String,
}

/// Copies a flake's source to the store, and prints its path and hash. `metadata` is from [`super::print_flake_metadata`].
pub fn prefetch_flake(flake: &str, metadata: &str) -> Command {
    // This command does not read flake.nix, so it ignores `inputs.self.submodules` and `inputs.self.lfs`.
    let metadata: Value = serde_json::from_str(metadata).unwrap_or_default();
    let needs_more = ["submodules", "lfs"].iter().any(|key| metadata["locked"][key] == true);
    let flake = metadata["url"].as_str().filter(|_| needs_more).unwrap_or(flake);
    Command::local(
        ["nix", "flake", "prefetch"].into_iter().chain(ENABLE_FLAKES).chain([
            "--option",
            "flake-registry",
            "",
            "--json",
            flake,
        ]),
        Duration::from_secs(600),
    )
}

/// Reads the locked reference of a remote flake, and its revision or hash, from its metadata. `None` for a directory that is not a commit.
pub fn parse_locked_reference(metadata: &str) -> Option<(String, String)> {
    let metadata: Value = serde_json::from_str(metadata).ok()?;
    let locked = &metadata["locked"];
    let revision =
        locked["rev"].as_str().or(locked["narHash"].as_str().filter(|_| locked["type"] == "tarball"))?;
    Some((metadata["url"].as_str()?.to_owned(), revision.to_owned()))
}

/// Whether [`super::print_flake_metadata`] had to lock inputs that the flake's lock file lacks.
pub fn has_incomplete_lock(metadata: &crate::tool::Output) -> bool {
    metadata.stderr.contains("not writing modified lock file")
}

/// Combines the output of [`prefetch_flake`] and [`super::print_flake_metadata`].
pub fn parse_pinned_flake(prefetched: &str, metadata: &str) -> Option<PinnedFlake> {
    let [prefetched, metadata] =
        [prefetched, metadata].map(|text| serde_json::from_str::<Value>(text).unwrap_or_default());
    let (source, locked) = (prefetched["storePath"].as_str()?, &metadata["locked"]);
    let below = locked["dir"].as_str().or(metadata["resolved"]["dir"].as_str());
    let revision =
        locked["rev"].as_str().or(locked["dirtyRev"].as_str().map(|it| it.trim_end_matches("-dirty")));
    let escape = |value: &str| super::format_directory_url(value).replacen("path:", "", 1);
    let mut reference = format!("path:{source}?narHash={}", escape(prefetched["hash"].as_str()?));
    let modified = revision.and(locked["lastModified"].as_u64()).map(|time| time.to_string());
    let count = locked["revCount"].as_u64().map(|count| count.to_string());
    for (key, value) in [
        ("dir", below),
        ("rev", revision),
        ("lastModified", modified.as_deref()),
        ("revCount", count.as_deref()),
    ] {
        let _ = value.map(|value| write!(reference, "&{key}={}", escape(value)));
    }
    let directory = below.map_or(source.to_owned(), |below| format!("{source}/{below}"));
    Some(PinnedFlake { source: source.to_owned(), directory, reference })
}

/// Protects a flake's source from the garbage collector for as long as the link exists.
pub fn keep_source(flake: &PinnedFlake, link: &str) -> Command {
    Command::local(
        ["nix", "build"].into_iter().chain(ENABLE_FLAKES).chain(["--out-link", link, &flake.source]),
        Duration::from_secs(60),
    )
}

/// Prints the flake's `clusterConfig`, or else a configuration for its `nixosConfigurations`, or else `null`.
pub fn describe_flake(flake: &PinnedFlake) -> Command {
    let expression = format!(
        "let flake = builtins.getFlake {}; in if flake ? clusterConfig then ({}) flake.clusterConfig \
         else if flake ? nixosConfigurations then ({}) ({}) flake else null",
        quote_string(&flake.reference),
        include_str!("cluster-config.nix"),
        include_str!("members.nix"),
        include_str!("../../../../../nix/own/find-kubernetes.nix"),
    );
    // A flake without a lock file needs an impure evaluation, because reading writes no lock file.
    let options = ["eval", "--json", "--impure", "--expr", &expression];
    Command::local(["nix"].into_iter().chain(ENABLE_FLAKES).chain(options), Duration::from_secs(1800))
}

/// Prints the virtual address in the text of a `cluster.nix`. The text cannot read any file.
pub fn read_vip(text: &str) -> Command {
    let expression = format!("({text}\n).vip or \"\"");
    Command::local(
        ["nix"].into_iter().chain(ENABLE_FLAKES).chain(["eval", "--raw", "--expr", &expression]),
        Duration::from_secs(60),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_flake_in_a_subdirectory_is_pinned() {
        let prefetched = r#"{"hash":"sha256-a+b=","storePath":"/nix/store/x-source"}"#;
        let pinned =
            parse_pinned_flake(prefetched, r#"{"locked":{"dir":"my nix","dirtyRev":"12-dirty"}}"#).unwrap();
        assert_eq!(pinned.reference, "path:/nix/store/x-source?narHash=sha256-a%2Bb%3D&dir=my%20nix&rev=12");
        assert_eq!(pinned.directory, "/nix/store/x-source/my nix");
    }
}
