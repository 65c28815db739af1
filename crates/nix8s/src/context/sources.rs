//! The files of the configuration: where they are, and how they are read.

pub mod derived;

use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::OnceLock;

use nix8s_core::config::input;
use nix8s_core::config::input::Loaded;
use nix8s_core::config::input::Source;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::Refusal;
use nix8s_engine::port::ExecError;
use nix8s_engine::redaction::register_secrets;
use nix8s_engine::source;
use nix8s_engine::source::ConfigLocation;
use nix8s_engine::source::FoundConfiguration;
use nix8s_engine::source::Search;
use nix8s_engine::source::SourceError;
use nix8s_engine::source::evaluate::EvaluateError;

use crate::computer::nix_failure;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::simulated_members::add_simulated_members;
use crate::context::suggest;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::output::Detail;

/// The sources of the configuration.
pub fn read_sources(cx: &Cx<'_>) -> Result<Vec<Source>, CliError> {
    cx.project
        .sources
        .get_or_read(|| add_simulated_members(cx, read_found_sources(find_sources(cx)?.clone())?))
        .cloned()
}

/// The configuration with its problems. From now on, its credentials are redacted in all output.
pub fn load_configuration<'c>(cx: &'c Cx<'_>) -> Result<&'c Loaded, CliError> {
    cx.project.loaded.get_or_read(|| {
        let loaded = input::load(&read_sources(cx)?);
        hide_credentials(&loaded);
        Ok(loaded)
    })
}

/// Redacts the credentials of a configuration in all later output.
pub fn hide_credentials(loaded: &Loaded) {
    let clusters = loaded.fleet.iter().flat_map(|fleet| fleet.clusters.values());
    register_secrets(&Vec::from_iter(clusters.map(AsRef::as_ref)), &loaded.credentials);
}

/// Finds and reads the sources of the configuration, and prints which files are ignored.
pub fn read_and_report(cx: &Cx<'_>) -> Result<Vec<Source>, CliError> {
    let found = find_sources(cx)?;
    if let (Some(flake), Detail::Verbose) = (&found.passed_over, cx.out.detail) {
        let flake = flake.display();
        cx.out.print_message(&format!(
            "{flake} is ignored: the YAML file in the same directory has priority. To use the flake, pass \
             `--config {flake}`."
        ));
    }
    if !found.manifests.is_empty() && cx.out.detail != Detail::Quiet {
        let manifests = suggest::abbreviate_names(found.manifests.iter().cloned());
        cx.out.print_message(&match found.manifests.len() {
            1 => format!("{manifests} is ignored: it is a Kubernetes manifest."),
            _ => format!("{manifests} are ignored: they are Kubernetes manifests."),
        });
    }
    read_sources(cx)
}

fn read_found_sources(mut found: FoundConfiguration) -> Result<Vec<Source>, CliError> {
    found.texts.extend(found.hive.as_deref().map(derived::read_hive).transpose()?);
    let beside = found.flake.clone().map(|flake| (flake, found.texts.clone()));
    let read = real_time::block_on(source::read_sources(found, &real_time::open_local_exec()))?;
    if let Err(SourceError::Flake { source: EvaluateError::Refused { why: Refusal::NoOutput, .. }, .. }) =
        &read
        && let Some((flake, fragments)) = beside
        && let Some(derived) = derived::read_flake(&flake)?
    {
        return Ok([derived].into_iter().chain(fragments).collect());
    }
    read.map_err(explain_source_error)
}

/// The files of the configuration, including a `flake.nix`; nothing is evaluated.
pub fn list_files(cx: &Cx<'_>) -> Result<Vec<PathBuf>, CliError> {
    let found = find_sources(cx)?.clone();
    let texts = found.texts.into_iter().map(|text| text.name);
    Ok(found
        .flake
        .map(|flake| flake.name)
        .into_iter()
        .chain(texts)
        .map(PathBuf::from)
        .chain(found.hive)
        .collect())
}

pub(super) fn find_sources<'c>(cx: &'c Cx<'_>) -> Result<&'c FoundConfiguration, CliError> {
    cx.project.found.get_or_read(|| search_for_sources(cx))
}

fn search_for_sources(cx: &Cx<'_>) -> Result<FoundConfiguration, CliError> {
    /// The content of standard input, which can be read only once.
    static STDIN: OnceLock<FoundConfiguration> = OnceLock::new();
    let from = std::env::current_dir().map_err(|error| {
        CliError::new(ErrorKind::File, "could not determine the current directory").because(error)
    })?;
    let config = cx.global.config.as_deref();
    let search = match &cx.project.export {
        None => Search { config, from: &from },
        Some(export) => {
            let file = config.filter(|path| !path.is_dir()).and_then(Path::file_name);
            Search { config: Some(file.map_or(Path::new("."), Path::new)), from: &export.directory }
        }
    };
    let is_stdin = search.config == Some(Path::new("-"));
    if let (true, Some(found)) = (is_stdin, STDIN.get()) {
        return Ok(found.clone());
    }
    let found = source::find_configuration(&search, &mut io::stdin().lock()).map_err(explain_source_error)?;
    Ok(if is_stdin { STDIN.get_or_init(|| found).clone() } else { found })
}

/// The location of the configuration, even if it cannot be read. `None` if there is none, or if it is standard input.
pub fn locate_config(cx: &Cx<'_>) -> io::Result<Option<ConfigLocation>> {
    let locate = || {
        let from = std::env::current_dir()?;
        let search = Search { config: cx.global.config.as_deref(), from: &from };
        Ok(source::locate_configuration(&search).ok().flatten())
    };
    cx.project.location.get_or_read(locate).cloned()
}

/// The error for a configuration that cannot be read.
pub fn explain_source_error(error: SourceError) -> CliError {
    if let SourceError::Flake { source: EvaluateError::Refused { why: Refusal::Other, words }, .. } = &error
        && let Some(cause) = nix_failure::diagnose_failure(&words.join("\n"))
    {
        return cause;
    }
    let (kind, output, hints) = match &error {
        SourceError::NotFound { .. } | SourceError::EmptyDirectory { .. } => {
            let hint = "Create a configuration with `nix8s init`, or pass its path with --config.";
            (ErrorKind::Configuration, Vec::new(), vec![hint.to_owned()])
        }
        SourceError::NoInput => {
            let hint =
                "Did the command that writes the configuration fail? For an empty document, write `{}`.";
            (ErrorKind::Configuration, Vec::new(), vec![hint.to_owned()])
        }
        SourceError::Blank { .. } => {
            let hint = "Was the file emptied by accident? Remove the file if it is not needed. For an empty \
                 document, write `{}`.";
            (ErrorKind::Configuration, Vec::new(), vec![hint.to_owned()])
        }
        SourceError::Part { dir, .. } => {
            let hint = format!("Use the whole directory: `--config {dir}`.");
            (ErrorKind::Configuration, Vec::new(), vec![hint])
        }
        SourceError::Flake { source, .. } => {
            (classify_evaluation_error(source), extract_nix_message(source), suggest_evaluation_fixes(source))
        }
        SourceError::Exposed { .. } => {
            let hints = [
                "Move the keys to another directory. Or use Git, so that Nix sees only tracked files: run `git init`, \
                 then `git add` every file that is not secret. `git rm --cached` untracks a key.",
                "If the keys were already copied into the Nix store, every user of this computer could \
                 read them. `nix-collect-garbage` removes the copies.",
            ];
            (ErrorKind::Configuration, Vec::new(), hints.map(str::to_owned).to_vec())
        }
        SourceError::Several { .. }
        | SourceError::Name { .. }
        | SourceError::TooLarge { .. }
        | SourceError::Read { .. } => (ErrorKind::Configuration, Vec::new(), Vec::new()),
    };
    let wrong = CliError::new(kind, "could not read the configuration").because(error).with_output(output);
    hints.into_iter().fold(wrong, CliError::hint)
}

/// The kind of error for a failed evaluation.
pub fn classify_evaluation_error(error: &EvaluateError) -> ErrorKind {
    match error {
        EvaluateError::Exec(ExecError::Missing { .. }) => ErrorKind::NoProgram,
        EvaluateError::Exec(_) | EvaluateError::TooLong { .. } => ErrorKind::ProgramFailed,
        EvaluateError::Refused { .. }
        | EvaluateError::NotJson(_)
        | EvaluateError::TooLarge
        | EvaluateError::Name => ErrorKind::Configuration,
    }
}

/// The error message of Nix.
pub fn extract_nix_message(error: &EvaluateError) -> Vec<String> {
    match error {
        EvaluateError::Refused { words, .. } => words.clone(),
        EvaluateError::Exec(_)
        | EvaluateError::TooLong { .. }
        | EvaluateError::NotJson(_)
        | EvaluateError::TooLarge
        | EvaluateError::Name => Vec::new(),
    }
}

/// Advice for a failed evaluation.
pub fn suggest_evaluation_fixes(error: &EvaluateError) -> Vec<String> {
    let hint = match error {
        EvaluateError::Exec(ExecError::Missing { .. }) => nix::INSTALL_ADVICE,
        EvaluateError::Refused { why: Refusal::NoOutput, .. } => {
            "The flake needs an output `nix8s` with the configuration, an output `clusterConfig`, or \
             `nixosConfigurations` that run k3s, k0s or kubeadm. `nix8s init --format flake DIR` \
             creates an example."
        }
        EvaluateError::Refused { why: Refusal::NotTracked, .. } => {
            "In a Git repository, Nix sees only tracked files. Run `git add` on the files; a commit is not needed."
        }
        EvaluateError::Refused { why: Refusal::ImportsSecrets, .. } => {
            "If the flake has `secrets = import ./secrets/NAME.nix;`, write `secrets.file = \"secrets/NAME.yaml\";` instead: Nix \
             would copy imported secrets to its world-readable store. `nix8s secrets generate` creates that file, already encrypted. \
             Any other file needs `git add`."
        }
        EvaluateError::Refused { why: Refusal::Function, .. } => {
            "The output must be plain data, as in JSON, without functions or modules."
        }
        EvaluateError::NotJson(_) => "Check that `nix` on your PATH is the Nix package manager.",
        EvaluateError::Exec(_)
        | EvaluateError::TooLong { .. }
        | EvaluateError::Refused { why: Refusal::Other, .. }
        | EvaluateError::TooLarge
        | EvaluateError::Name => return Vec::new(),
    };
    vec![hint.to_owned()]
}

/// Whether there is a configuration, as far as that can be determined without reading it.
pub fn has_config(cx: &Cx<'_>) -> bool {
    cx.global.config.is_some() || locate_config(cx).is_ok_and(|place| place.is_some())
}

/// The absolute directory of the configuration, where users' scripts run, and where keys and secrets are.
pub fn find_project_directory(cx: &Cx<'_>) -> Result<PathBuf, CliError> {
    if let Some((_, index)) = &cx.project.inherited {
        return Ok(index.project.clone());
    }
    let find =
        || locate_config(cx)?.map_or_else(std::env::current_dir, |place| std::path::absolute(place.dir));
    find().map_err(|error| {
        CliError::new(ErrorKind::File, "could not find the project directory").because(error)
    })
}

/// The directory with the modules, manifests and other files that are deployed.
pub fn find_deployed_directory(cx: &Cx<'_>) -> Result<PathBuf, CliError> {
    match (&cx.project.inherited, &cx.project.export) {
        (Some((_, index)), _) => Ok(index.deployed.clone()),
        (None, Some(export)) => Ok(export.directory.clone()),
        (None, None) => find_project_directory(cx),
    }
}
