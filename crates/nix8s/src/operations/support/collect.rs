//! Collects the content of a bundle. A missing part is not an error: a file in the bundle gives the reason.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use nix8s_core::config::export::yaml;
use nix8s_core::config::input;
use nix8s_core::doctor::Facts;
use nix8s_core::doctor::ProgramSeen;
use nix8s_core::model::Cluster;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::tool::journal;
use serde::Serialize;
use serde_json::Value;
use serde_json::json;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::approval::ApprovalArgs;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
use crate::error::CliError;
use crate::operations::doctor;
use crate::operations::plan;
use crate::operations::support::BundleFile;
use crate::report::findings;
use crate::report::json as document;

/// The size limit for one file. A longer file is cut at the front, because its end has the latest events.
const FILE_BYTES_MAX: usize = 4 << 20;

const README: &str = "\
What nix8s knew about a cluster when this was created. `(removed)` replaces secrets and strings that looked like one.

versions.json        nix8s, this computer, programs
configuration.yaml   the configuration with templates and defaults filled in
doctor.json          what `nix8s doctor` found
plan.json            the result of `nix8s plan`, or why it failed
state/               the state directory; events.jsonl is what happened
machines/NAME/       what a machine reported, and the end of its journal
missing.txt          what could not be collected, and why; absent if nothing is missing
";

/// Collects all files of a support bundle. They still contain secrets, which the caller must remove before it shows anything.
pub fn collect_pieces(cx: &Cx<'_>, cluster: &Arc<Cluster>) -> Result<Vec<BundleFile>, CliError> {
    let mut missing = Vec::new();
    let mut pieces = vec![make_piece("README.txt", README)];
    let examined = doctor::examine_cluster(cx, cluster)?;
    pieces.push(make_piece("versions.json", format_json(&collect_versions(&examined.facts))));
    match render_config(cx, cluster) {
        Ok(text) => pieces.push(make_piece("configuration.yaml", text)),
        Err(error) => missing.push(format!("configuration.yaml: {error}")),
    }
    pieces.push(make_piece("doctor.json", format_json(&findings::convert_to_json(&examined))));
    match plan::plan_with_flags(cx, cluster, &ApprovalArgs::default()) {
        Ok(made) => {
            let view = made.view(cluster);
            pieces.push(make_piece("plan.json", format_json(&document::convert_plan(view))));
        }
        Err(error) => missing.push(format!("plan.json: {error}")),
    }
    let state = state_dir::open_to_read(cx, &cluster.name)?;
    let mut files = BTreeMap::new();
    read_files_recursively(state.root(), "state", &mut files, &mut missing);
    pieces.extend(files.into_iter().map(|(path, text)| BundleFile { path, text }));
    pieces.extend(collect_machine_pieces(cx, cluster, &examined.facts, &mut missing)?);
    if !missing.is_empty() {
        pieces.push(make_piece("missing.txt", missing.join("\n") + "\n"));
    }
    Ok(pieces)
}

fn make_piece(path: impl Into<String>, text: impl Into<String>) -> BundleFile {
    BundleFile { path: path.into(), text: text.into() }
}

fn format_json(document: &impl Serialize) -> String {
    let value = serde_json::to_value(document).expect("documents have text keys");
    format!("{value:#}\n")
}

fn collect_versions(facts: &Facts) -> Value {
    let host = rustix::system::uname();
    let describe_program = |seen: &ProgramSeen| match seen {
        ProgramSeen::Missing => "missing".to_owned(),
        ProgramSeen::There(None) => "there".to_owned(),
        ProgramSeen::There(Some(number)) => number.to_string(),
        ProgramSeen::Failed(why) => format!("does not work: {why}"),
    };
    let programs: BTreeMap<&str, String> =
        facts.programs.iter().map(|(program, seen)| (program.name(), describe_program(seen))).collect();
    json!({
        "version": 1,
        "nix8s": env!("CARGO_PKG_VERSION"),
        "build": env!("NIX8S_BUILD"),
        "at": facts.at,
        "system": host.sysname().to_string_lossy(),
        "release": host.release().to_string_lossy(),
        "machine": host.machine().to_string_lossy(),
        "programs": programs,
    })
}

fn render_config(cx: &Cx<'_>, cluster: &Cluster) -> Result<String, CliError> {
    let sources = sources::read_sources(cx)?;
    let (document, problems) = input::load_resolved_document(&sources);
    let mut document = project::ensure_valid(cx, document, problems, &sources)?;
    project::retain_cluster(&mut document, cluster.name.as_str())?;
    Ok(yaml::render(&document))
}

/// Reads the files in a directory recursively. Running processes create and delete files in the state directory, so a file that
/// has disappeared is ignored.
fn read_files_recursively(
    directory: &Path,
    name: &str,
    files: &mut BTreeMap<String, String>,
    missing: &mut Vec<String>,
) {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return,
        Err(error) => return missing.push(format!("{name}: {error}")),
    };
    for entry in entries.flatten() {
        let Ok(file) = entry.file_name().into_string() else { continue };
        let (path, name) = (entry.path(), format!("{name}/{file}"));
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => read_files_recursively(&path, &name, files, missing),
            Ok(kind) if kind.is_file() => match fs::read(&path) {
                Ok(bytes) => drop(files.insert(name, take_tail(&bytes))),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => missing.push(format!("{name}: {error}")),
            },
            // A link may point anywhere, and a socket has no content.
            Ok(_) | Err(_) => missing.push(format!("{name}: it is not a file")),
        }
    }
}

/// Returns the end of a file, within the size limit. The text starts with a whole line, because the scrubber would not recognise a
/// truncated secret.
fn take_tail(bytes: &[u8]) -> String {
    let cut = bytes.len().saturating_sub(FILE_BYTES_MAX);
    let from = if cut == 0 {
        0
    } else {
        bytes[cut..].iter().position(|b| *b == b'\n').map_or(bytes.len(), |at| cut + at + 1)
    };
    String::from_utf8_lossy(&bytes[from..]).into_owned()
}

/// Collects the probe result of every machine, and the journal of each machine that answers.
fn collect_machine_pieces(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    facts: &Facts,
    missing: &mut Vec<String>,
) -> Result<Vec<BundleFile>, CliError> {
    let mut pieces = Vec::new();
    for (name, probed) in &facts.machines {
        let seen = serde_json::to_value(&probed.seen).expect("plain data");
        pieces.push(make_piece(format!("machines/{name}/seen.json"), format_json(&seen)));
    }
    let answered = facts.machines.iter().filter(|(_, probed)| probed.seen.reach == SshReachability::Answered);
    let machines: Vec<_> = answered.filter_map(|(name, _)| cluster.machines.get(name)).collect();
    let journals = OpenCluster::open(cx, cluster)?.read(async |world| {
        let commands = machines.iter().map(|machine| journal::tail(machine)).collect();
        Ok(nix8s_engine::doctor::run_all(world, commands).await)
    })?;
    for (machine, outcome) in machines.iter().zip(journals) {
        let path = format!("machines/{}/journal.txt", machine.name);
        match outcome {
            Ok(text) => pieces.push(make_piece(path, take_tail(text.as_bytes()))),
            Err(why) => missing.push(format!("{path}: {why}")),
        }
    }
    Ok(pieces)
}
