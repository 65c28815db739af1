//! nix: evaluates, builds and copies systems. Its commands are `nix eval`, `nix build`, `nix copy` and `nix
//! flake update --flake`, with the options of Nix 2.19 and newer.

mod archive;
mod build;
mod download;
mod needs;
mod own_flake;
mod platforms;
mod refusal;
mod refused_package;
mod tracked;
mod transfer;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use super::Command;
use super::UnexpectedOutput;
use super::error_message::ErrorMessage;
use super::error_message::permanent;
use super::error_message::transient;
use super::parse_json;
use crate::model::Cluster;
use crate::model::ClusterName;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;
use crate::model::Version;
use crate::state::observed::System;
use crate::value::syntax::json::is_control;
pub use archive::*;
pub use build::*;
pub use download::*;
pub use needs::*;
pub use own_flake::*;
pub use platforms::*;
pub use refusal::*;
pub use tracked::*;
pub use transfer::*;

/// The Nix function that turns any value into JSON: paths become strings and are not copied to the store, and
/// values that JSON cannot express are marked.
pub const TO_JSON_FUNCTION: &str = include_str!("nix/plain.nix");

/// The Nix function that reads a directory with one file or subdirectory for each machine.
pub const READ_MACHINES_FUNCTION: &str = include_str!("nix/machines.nix");

/// The oldest Nix that has all commands and options that nix8s uses.
pub const OLDEST_SUPPORTED: &[u32] = &[2, 19];

/// How to get a Nix that is new enough.
pub const INSTALL_ADVICE: &str = "Install Nix 2.19 or newer from https://nixos.org/download. The packages of Debian 12 and Ubuntu 24.04 are too old.";

/// An evaluation of systems.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemEvaluation {
    /// The flake to evaluate.
    pub flake: String,
    /// The cluster.
    pub cluster: ClusterName,
    /// The Kubernetes version to evaluate with, which may be an intermediate version during an upgrade.
    pub version: Version,
    /// The machines.
    pub machines: Vec<MachineName>,
}

impl SystemEvaluation {
    /// All systems of a cluster.
    pub fn for_cluster(flake: &str, cluster: &Cluster, version: &Version) -> Self {
        let machines = cluster.machines.keys().cloned().collect();
        Self { flake: flake.to_owned(), cluster: cluster.name.clone(), version: version.clone(), machines }
    }

    /// An evaluation of one member's system, which shows whether this version can be evaluated at all. `None` if no machine runs
    /// Kubernetes.
    pub fn for_one_member(flake: &str, cluster: &Cluster, version: &Version) -> Option<Self> {
        let runs_kubernetes = |machine: &&Arc<Machine>| machine.role != Role::None && !machine.skip;
        let machines = vec![cluster.machines.values().find(runs_kubernetes)?.name.clone()];
        Some(Self { machines, ..Self::for_cluster(flake, cluster, version) })
    }

    /// The flake's attribute with the systems, which is a map by machine.
    pub fn format_output(&self) -> String {
        format!("nix8sSystems.{}.\"{}\"", self.cluster, self.version)
    }

    /// The command that evaluates the whole attribute, and prints it as JSON.
    pub fn evaluate_all(&self) -> Command {
        self.build_eval_command(&[])
    }

    /// The command that evaluates only these machines, in a separate evaluator.
    pub fn evaluate_machines(&self, machines: &[MachineName]) -> Command {
        let names =
            machines.iter().map(|name| format!("{} ", quote_string(name.as_str()))).collect::<String>();
        self.build_eval_command(&[
            "--option",
            "eval-cache",
            "false",
            "--apply",
            &format!("all: {{ inherit (all) {names}; }}"),
        ])
    }

    /// Like [`Self::evaluate_machines`], but leaves the flake's lock file unchanged.
    pub fn evaluate_without_locking(&self, machines: &[MachineName]) -> Command {
        let mut command = self.evaluate_machines(machines);
        command.argv.push("--no-write-lock-file".to_owned());
        command
    }

    fn build_eval_command(&self, more: &[&str]) -> Command {
        let attribute = format!("{}#{}", self.flake, self.format_output());
        let argv = ["nix", "eval"]
            .into_iter()
            .chain(ENABLE_FLAKES)
            .chain(["--json", &attribute])
            .chain(more.iter().copied());
        Command::local(argv, Duration::from_secs(1800))
    }
}

/// Evaluates only the names of a flake's clusters. That downloads nixpkgs if it is not in the store, and writes no lock file.
pub fn list_clusters(flake: &str) -> Command {
    let attribute = format!("{flake}#nix8sSystems");
    let options = ["--json", "--no-write-lock-file", "--apply", "builtins.attrNames", &attribute];
    // By default, Nix waits for a silent server five times for five minutes.
    let patience =
        ["--connect-timeout", "15", "--stalled-download-timeout", "20", "--download-attempts", "2"];
    let argv = ["nix", "eval"].into_iter().chain(ENABLE_FLAKES).chain(patience).chain(options);
    Command::local(argv, Duration::from_secs(600))
}

/// Prints the source of a flake and its locked inputs.
pub fn print_flake_metadata(flake: &str) -> Command {
    let words = ["--json", "--no-write-lock-file", flake];
    Command::local(
        ["nix", "flake", "metadata"].into_iter().chain(ENABLE_FLAKES).chain(words),
        Duration::from_secs(600),
    )
}

/// Reads what [`SystemEvaluation::evaluate_all`] printed.
///
/// # Errors
/// If the output is not a map from machine to system.
pub fn parse_systems(stdout: &str) -> Result<BTreeMap<MachineName, System>, UnexpectedOutput> {
    parse_json("nix eval", stdout)
}

/// Deletes unreferenced paths from the store, and prints how much space was freed.
pub fn collect_garbage() -> Command {
    Command::local(["nix-store", "--gc"], Duration::from_secs(3600))
}

/// Options for a Nix in which flakes are not enabled.
pub(super) const ENABLE_FLAKES: [&str; 2] = ["--extra-experimental-features", "nix-command flakes"];

/// Prints the configuration in a flake, as JSON. `dir` is absolute. Inputs that are not locked yet are
/// resolved without writing the lock file: reading changes nothing.
pub fn evaluate_document(dir: &str) -> Command {
    // Without the dot, Nix would prefer a package of that name.
    let attribute = format!("{dir}#.nix8s");
    let options = ["eval", "--json", "--no-write-lock-file", &attribute];
    Command::local(["nix"].into_iter().chain(ENABLE_FLAKES).chain(options), Duration::from_secs(1800))
}

/// Prints the inputs of a flake as JSON, from the text of its `flake.nix`. An input that is only an argument of `outputs` is
/// looked up by its name, as Nix does. The expression cannot read any file.
pub fn evaluate_inputs(text: &str) -> Command {
    let expression = format!(
        "let flake = ({text}\n); in builtins.mapAttrs (name: _: {{ url = name; }}) \
         (removeAttrs (builtins.functionArgs flake.outputs) [ \"self\" ]) // (flake.inputs or {{ }})"
    );
    let options = ["eval", "--json", "--expr", &expression];
    Command::local(["nix"].into_iter().chain(ENABLE_FLAKES).chain(options), Duration::from_secs(60))
}

/// Locks the inputs of a flake that are not locked yet, and writes its `flake.lock`.
pub fn lock_inputs(flake: &str) -> Command {
    Command::local(
        ["nix", "flake", "lock"].into_iter().chain(ENABLE_FLAKES).chain([flake]),
        Duration::from_secs(600),
    )
}

/// Updates all inputs of a flake in its `flake.lock`.
pub fn update_inputs(flake: &str) -> Command {
    let words = ["--flake", flake];
    Command::local(
        ["nix", "flake", "update"].into_iter().chain(ENABLE_FLAKES).chain(words),
        Duration::from_secs(600),
    )
}

/// The URL of a directory for Nix, which then reads all of it, whether or not Git tracks it. Special
/// characters are escaped (RFC 3986).
pub fn format_directory_url(path: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte);
    let escaped = path
        .bytes()
        .map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") });
    format!("path:{}", escaped.collect::<String>())
}

/// The locked revision of an input and the day of its last change (`flake.lock`, version 7).
pub fn find_locked_revision(lock: &str, input: &str) -> Option<(String, jiff::Timestamp)> {
    let all: serde_json::Value = serde_json::from_str(lock).ok()?;
    let locked = &all["nodes"][input]["locked"];
    let revision = locked["rev"].as_str().or_else(|| locked["narHash"].as_str())?.to_owned();
    Some((revision, jiff::Timestamp::from_second(locked["lastModified"].as_i64()?).ok()?))
}

/// Checks that the output of an evaluation is JSON, whatever it contains.
///
/// # Errors
/// If the output is not JSON.
pub fn ensure_json(stdout: &str) -> Result<(), UnexpectedOutput> {
    parse_json::<serde::de::IgnoredAny>("nix eval", stdout).map(|_| ())
}

/// The source of a document to import.
#[derive(Debug, Clone, Copy)]
pub enum ImportSource<'a> {
    /// A file with an expression.
    File(&'a str),
    /// An output of a flake, for example `.#clusterConfig`.
    Flake(&'a str),
    /// A directory with one file or subdirectory for each machine.
    Directory(&'a str),
}

/// Evaluates a document of another tool to JSON, without copying any path to the store.
pub fn evaluate_import_source(what: ImportSource<'_>) -> Command {
    let mut argv = vec!["nix", ENABLE_FLAKES[0], ENABLE_FLAKES[1], "eval", "--json"];
    let directory;
    match what {
        ImportSource::File(file) => argv.extend(["--file", file]),
        ImportSource::Flake(reference) => argv.push(reference),
        ImportSource::Directory(path) => {
            directory = format!("({}) {}", READ_MACHINES_FUNCTION, quote_string(path));
            argv.extend(["--impure", "--expr", &directory]);
        }
    }
    argv.extend(["--apply", TO_JSON_FUNCTION]);
    Command::local(argv, Duration::from_secs(600))
}

/// Rewrites the paths below a directory in the JSON output of Nix, as a user would write them.
pub fn make_paths_relative(json: &str, directory: &str) -> String {
    let prefix = serde_json::Value::from(format!("{directory}/")).to_string();
    json.replace(prefix.trim_end_matches('"'), "\"./")
}

/// Quotes a string for Nix.
pub fn quote_string(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for (at, c) in text.char_indices() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            // `${` starts an interpolation in a string.
            '$' if text[at + 1..].starts_with('{') => out.push_str("\\$"),
            // Nix has no escapes for these characters, but can parse JSON, which has.
            c if is_control(c) => {
                let _ = write!(out, "${{builtins.fromJSON \"\\\"\\\\u{:04x}\\\"\"}}", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

/// Known error messages of nix.
pub const MESSAGES: &[ErrorMessage] = &[
    transient("No space left on device", "free some space: nix-collect-garbage -d"),
    transient(
        "Could not resolve host",
        "check that this computer can resolve names and reach the binary caches",
    ),
    permanent(
        "hash mismatch in fixed-output derivation",
        "fix the hash in the configuration, then `nix8s node retry`",
    ),
    permanent(
        "lacks a signature by a trusted key",
        "add `ssh.user` to the machine's nix.settings.trusted-users, then `nix8s node retry`",
    ),
    permanent("error: syntax error", "fix the configuration, then `nix8s node retry`"),
    permanent("is required to build", NO_BUILDER),
    // The wording of newer versions of Nix.
    permanent("Required system: ", NO_BUILDER),
];

const NO_BUILDER: &str = "set `build: remote` in the cluster, or configure a remote Nix builder for that architecture, then `nix8s node retry`";

/// Known error messages of a build on a machine.
pub const MESSAGES_ON_MACHINE: &[ErrorMessage] = &[
    transient("No space left on device", "free some space on the machine: nix-collect-garbage -d"),
    transient(
        "unable to download",
        "check that the machine can reach the binary caches, or set `build: local`",
    ),
    permanent("is required to build", OTHER_ARCHITECTURE),
    permanent("Required system: ", OTHER_ARCHITECTURE),
];

const OTHER_ARCHITECTURE: &str = "set `system` to the architecture of the machine, then `nix8s node retry`";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tool::Output;

    #[test]
    fn only_the_error_of_a_trace_is_shown() {
        let stderr = "warning: x\nerror:\n       … while evaluating 'a'\n\n       error:\n       Failed assertions:\n       - no root\n";
        assert_eq!(extract_error(stderr), "Failed assertions: - no root");
        assert_eq!(extract_error("cannot run\n"), "cannot run");
    }

    #[test]
    fn evaluation_errors_are_shown_with_their_position() {
        let stderr = "error:\n       … while evaluating the option `x':\n\n       error: attribute 'disk' missing\n       \
                    at /nix/store/0a-source/lib/a.nix:14:12:\n           13|   }:\n           14|   pkgs.disk {\n";
        assert_eq!(
            find_evaluation_error(stderr).as_deref(),
            Some("attribute 'disk' missing (/nix/store/0a-source/lib/a.nix:14:12)")
        );
        assert_eq!(
            find_evaluation_error("error: builder for '/nix/store/a.drv' failed with exit code 1"),
            None
        );
        let mounted = "error:\n … while evaluating x\n error: nothing is mounted at /boot here";
        assert_eq!(find_evaluation_error(mounted).as_deref(), Some("nothing is mounted at /boot here"));
    }

    #[test]
    fn transient_errors_are_no_refusal() {
        let of = |error: &str| {
            is_permanent_evaluation_error(&format!(
                "error:\n … while evaluating the option `x':\n error: {error}"
            ))
        };
        assert!(of("attribute 'disk' missing"));
        assert!(!of("unable to download 'https://x': Could not resolve host: x"));
        // A warning that did not stop Nix is not a refusal.
        assert!(is_permanent_evaluation_error(
            "warning: unable to download 'https://x'; retrying in 300 ms\nerror: syntax error, unexpected '}'"
        ));
        assert!(!is_permanent_evaluation_error(
            "error: builder for '/nix/store/a.drv' failed with exit code 1"
        ));
    }

    #[test]
    fn directories_are_urls() {
        assert_eq!(format_directory_url("/a b/#c"), "path:/a%20b/%23c");
    }

    #[test]
    fn the_locked_revision_is_read() {
        let lock = r#"{"nodes":{"nixpkgs":{"locked":{"rev":"abc","lastModified":86400}}},"root":"root","version":7}"#;
        assert_eq!(find_locked_revision(lock, "nixpkgs").unwrap().1.to_string(), "1970-01-02T00:00:00Z");
        assert_eq!(find_locked_revision(lock, "disko"), None);
        assert_eq!(find_locked_revision("{}", "disko"), None);
    }

    #[test]
    fn strings_cannot_escape_their_quotes_in_nix() {
        assert_eq!(quote_string("a\"; b"), r#""a\"; b""#);
        assert_eq!(quote_string(r"a\"), r#""a\\""#);
        assert_eq!(quote_string("${builtins.abort x} $$ $"), r#""\${builtins.abort x} $$ $""#);
        assert_eq!(quote_string("$${x}"), r#""$\${x}""#);
    }

    #[test]
    fn a_flakes_document_is_read_and_nothing_is_written() {
        let command = evaluate_document("/srv/my clusters");
        let expected = [
            "nix",
            "--extra-experimental-features",
            "nix-command flakes",
            "eval",
            "--json",
            "--no-write-lock-file",
            "/srv/my clusters#.nix8s",
        ];
        assert_eq!(command.argv, expected);
    }

    /// The messages of Nix 2.26, and for files outside Git those of older versions.
    #[test]
    fn errors_of_nix_explain_why_there_is_no_document() {
        let cases = [
            (
                "error: flake 'path:/srv/x' does not provide attribute 'packages.x86_64-linux.nix8s', \
                 'legacyPackages.x86_64-linux.nix8s' or 'nix8s'",
                Refusal::NoOutput,
            ),
            (
                "error: Path 'flake.nix' in the repository \"/srv/x\" is not tracked by Git.",
                Refusal::NotTracked,
            ),
            (
                "error: getting status of '/nix/store/0a-source/flake.nix': No such file or directory",
                Refusal::NotTracked,
            ),
            ("error: cannot convert a function to JSON", Refusal::Function),
            ("error: attribute 'disk' missing", Refusal::Other),
        ];
        for (stderr, expected) in cases {
            let output = Output { status: 1, stdout: String::new(), stderr: stderr.to_owned() };
            assert_eq!(classify_failure(&output), expected, "{stderr}");
        }
        assert!(ensure_json("{}").is_ok() && ensure_json("<html>").is_err());
    }

    #[test]
    fn documents_of_other_tools_are_read_without_copying_paths() {
        let command = evaluate_import_source(ImportSource::File("/x/cluster.nix"));
        assert_eq!(
            command.argv[..7].join(" "),
            "nix --extra-experimental-features nix-command flakes eval --json --file /x/cluster.nix"
        );
        assert_eq!(command.argv.last().map(String::as_str), Some(TO_JSON_FUNCTION));
        let directory = evaluate_import_source(ImportSource::Directory("/x/${y}"));
        assert!(
            directory.argv.iter().any(|argument| argument.ends_with(r#" "/x/\${y}""#)),
            "{:?}",
            directory.argv
        );
    }
}
