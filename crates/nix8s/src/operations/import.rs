//! Reads another tool's configuration for import: JSON directly, and Nix through `nix eval`.

use std::io::Read;
use std::path::Path;

use nix8s_core::config::import::SourceFormat;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::ImportSource;
use nix8s_core::tool::nix::Refusal;
use nix8s_engine::source;
use nix8s_engine::source::evaluate;
use nix8s_engine::source::evaluate::EvaluateError;

use crate::computer::real_time;
use crate::context::sources;
use crate::error::CliError;
use crate::error::ErrorKind;

/// Reads the configuration from a file, a directory or stdin, and returns it as JSON.
pub fn read_document(design: SourceFormat, path: &Path) -> Result<Source, CliError> {
    let name = path.display().to_string();
    let source = |bytes| Source { name: name.clone(), at: DocumentPart::Document, bytes };
    if path == Path::new("-") {
        return Ok(Source {
            name: "<stdin>".to_owned(),
            ..source(read_nonempty(&mut std::io::stdin().lock(), "stdin")?)
        });
    }
    let fail = |error: std::io::Error| {
        CliError::new(ErrorKind::Configuration, format!("could not read {name}")).because(error)
    };
    let full = path.canonicalize().map_err(fail)?;
    if full.is_dir() {
        return evaluate_directory(design, &full).map(source);
    }
    if full.extension().is_some_and(|end| end == "nix") {
        return evaluate_with_nix(ImportSource::File(&full.display().to_string())).map(source);
    }
    let mut file = std::fs::File::open(&full).map_err(fail)?;
    read_nonempty(&mut file, &name).map(source)
}

/// Reads the document in a directory. The name of its file depends on the tool.
fn evaluate_directory(design: SourceFormat, dir: &Path) -> Result<Vec<u8>, CliError> {
    let file = |name: &str| dir.join(name).display().to_string();
    match design {
        SourceFormat::ClusterConfig => {
            // Nix evaluates a copy of the flake, so paths point into the Nix store and must be mapped back.
            let json = evaluate_with_nix(ImportSource::Flake(&format!("{}#clusterConfig", dir.display())))?;
            let json = String::from_utf8_lossy(&json);
            if !json.contains("-source/") {
                return Ok(json.as_bytes().to_vec());
            }
            let original = serde_json::Value::from(dir.display().to_string()).to_string();
            let (copy, original) = (sources::derived::pin_flake(dir)?.directory, original.trim_matches('"'));
            // With a chroot store, Nix puts the store's root before these paths.
            let restore = |text: &str| match text.split_once(&copy) {
                Some((root, rest)) if root.starts_with('/') && !root.contains(' ') => {
                    format!("{original}{rest}")
                }
                _ => text.replace(&copy, original),
            };
            Ok(shorten_paths(json.split_inclusive('"').map(restore).collect()))
        }
        SourceFormat::ClusterNix => evaluate_with_nix(ImportSource::File(&file("cluster.nix"))),
        SourceFormat::Hive if dir.join("hive.nix").is_file() => {
            evaluate_with_nix(ImportSource::File(&file("hive.nix")))
        }
        SourceFormat::Hive if dir.join("nixConfigs").is_dir() => {
            evaluate_with_nix(ImportSource::Directory(&file("nixConfigs")))
        }
        SourceFormat::Hive => evaluate_with_nix(ImportSource::Directory(&dir.display().to_string())),
    }
}

/// Evaluates a document with Nix. Paths below the current directory become relative, as users would write them.
fn evaluate_with_nix(what: ImportSource<'_>) -> Result<Vec<u8>, CliError> {
    let command = nix::evaluate_import_source(what);
    let evaluated = real_time::block_on(evaluate::run_evaluation(&command, &real_time::open_local_exec()))?;
    let text = evaluated.map_err(|error| {
        let hints = match &error {
            // The advice for these errors is about nix8s's own documents.
            EvaluateError::Refused { why: Refusal::NoOutput | Refusal::Function, .. } => Vec::new(),
            error => sources::suggest_evaluation_fixes(error),
        };
        let (kind, output) =
            (sources::classify_evaluation_error(&error), sources::extract_nix_message(&error));
        let failed =
            CliError::new(kind, "could not evaluate the configuration").because(error).with_output(output);
        let failed = hints.into_iter().fold(failed, CliError::hint);
        if kind == ErrorKind::NoProgram {
            failed.hint("Or evaluate the configuration on a computer with Nix, and import the JSON file.")
        } else {
            failed
        }
    })?;
    Ok(shorten_paths(text))
}

fn shorten_paths(json: String) -> Vec<u8> {
    let here = std::env::current_dir().and_then(|here| here.canonicalize());
    here.map(|here| nix::make_paths_relative(&json, &here.display().to_string())).unwrap_or(json).into_bytes()
}

/// Reads the whole input, within the size limit for configuration sources. Empty input is an error.
fn read_nonempty(from: &mut dyn Read, name: &str) -> Result<Vec<u8>, CliError> {
    let bytes = source::read_limited(from, name).map_err(|error| {
        CliError::new(ErrorKind::Configuration, "could not read the configuration to import").because(error)
    })?;
    if bytes.trim_ascii().is_empty() {
        let hint = "Did the program that wrote the configuration fail?";
        return Err(CliError::new(ErrorKind::Configuration, format!("could not import {name}: it is empty"))
            .hint(hint));
    }
    Ok(bytes)
}
