//! Finds the files of a configuration. An unreadable file is an error, because the machines that it configures would otherwise
//! count as removed.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::io::Read;
use std::path::Path;
use std::path::PathBuf;

use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::manifest;
use nix8s_core::value::syntax::parse::SOURCE_MAX;
use nix8s_core::value::syntax::text;

use super::DOCUMENT_NAMES;
use super::FLAKE;
use super::FRAGMENTS;
use super::Flake;
use super::FoundConfiguration;
use super::HIVE;
use super::Search;
use super::SourceError;
use super::TOP_LEVEL_KEYS;
use super::read_limited;

/// The limit for the total size of a directory's files. 100,000 machines take about 30 MiB.
const TOTAL_BYTES_MAX: usize = 256 << 20;
/// File name extensions of the parts of a configuration.
const EXTENSIONS: [&str; 3] = ["yaml", "yml", "json"];

/// The location of a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigLocation {
    /// The project directory, against which relative paths in the configuration are resolved.
    pub dir: PathBuf,
    /// The project directory, as the user would name it.
    shown: PathBuf,
    /// The form of the configuration.
    pub form: Form,
}

/// The form of a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Form {
    /// A directory with its main document and all other parts. The name selects the document if there are several.
    Directory(Option<&'static str>),
    /// The flake, with the fragments next to it.
    Flake,
    /// A document that the user named, and that no command would find by itself. There may be several in a directory.
    Named(PathBuf),
}

impl ConfigLocation {
    /// The file that the user named, unless a search in its directory would find exactly that configuration. If there is such a
    /// file, the directory may contain other projects too.
    pub fn own_file(&self) -> Option<&Path> {
        match &self.form {
            Form::Named(name) => Some(name),
            Form::Directory(Some(name)) if list_documents(&self.dir).len() > 1 => Some(Path::new(name)),
            Form::Directory(_) => None,
            Form::Flake => {
                let is_found = find_nearest(&self.dir).is_ok_and(|found| found.form == Form::Flake);
                (!is_found).then_some(Path::new(FLAKE))
            }
        }
    }
}

/// Finds the configuration and reads its files, without evaluating anything.
///
/// # Errors
/// When there is no configuration, there are several, or a file cannot be read.
pub fn find_configuration(
    search: &Search<'_>,
    stdin: &mut dyn Read,
) -> Result<FoundConfiguration, SourceError> {
    let found = match locate_configuration(search)? {
        None => {
            let bytes = read_limited(stdin, "<stdin>")?;
            if is_blank(&bytes) {
                return Err(SourceError::NoInput);
            }
            let source = Source { name: "<stdin>".to_owned(), at: DocumentPart::Document, bytes };
            FoundConfiguration { texts: vec![source], ..FoundConfiguration::default() }
        }
        Some(ConfigLocation { dir, shown, form }) => match form {
            Form::Directory(wanted) => read_directory(&dir, &shown, wanted)?,
            Form::Flake => read_flake(&dir, &shown)?,
            Form::Named(name) => read_named_document(&dir, &shown, &name)?,
        },
    };
    match found.texts.first() {
        Some(first)
            if found.flake.is_none()
                && found.hive.is_none()
                && found.texts.iter().all(|text| has_only_comments(&text.bytes)) =>
        {
            Err(SourceError::Blank { name: first.name.clone() })
        }
        _ => Ok(found),
    }
}

/// The location of the configuration, even if it cannot be read; `None` for standard input.
///
/// # Errors
/// When there is no configuration, or the user named only a part of one.
pub fn locate_configuration(search: &Search<'_>) -> Result<Option<ConfigLocation>, SourceError> {
    match search.config {
        Some(path) if path == Path::new("-") => Ok(None),
        Some(path) => locate_named(&search.from.join(path), path).map(Some),
        None => find_nearest(search.from).map(Some),
    }
}

/// Resolves the location that `--config` names. Naming a standard document has the same result as running the command in the
/// document's directory.
fn locate_named(full: &Path, path: &Path) -> Result<ConfigLocation, SourceError> {
    let is_directory = full.is_dir();
    let whole = || {
        let is_flake = list_documents(full).is_empty() && !has_parts(full) && entry_exists(&full.join(FLAKE));
        let form = if is_flake { Form::Flake } else { Form::Directory(None) };
        ConfigLocation { dir: full.to_owned(), shown: path.to_owned(), form }
    };
    let (Some(dir), Some(file)) = (full.parent(), full.file_name()) else { return Ok(whole()) };
    let shown = path.parent().unwrap_or(path);
    let is_fragment = |path: &Path| path.file_name().is_some_and(|name| name == FRAGMENTS);
    if is_fragment(dir) || is_directory && is_fragment(full) {
        let whole = if is_directory { shown } else { shown.parent().unwrap_or(Path::new("..")) };
        let whole = if whole == Path::new("") { Path::new(".") } else { whole };
        let (name, dir) = (path.display().to_string(), whole.display().to_string());
        return Err(SourceError::Part { name, dir });
    }
    if is_directory {
        return Ok(whole());
    }
    let document = DOCUMENT_NAMES.iter().copied().find(|name| file == *name);
    let form = match document {
        _ if !entry_exists(full) => Form::Named(file.into()),
        Some(name) => Form::Directory(Some(name)),
        None if file == FLAKE => Form::Flake,
        None => Form::Named(file.into()),
    };
    Ok(ConfigLocation { dir: dir.to_owned(), shown: shown.to_owned(), form })
}

/// A document that is used without the directory's other files.
fn read_named_document(dir: &Path, shown: &Path, name: &Path) -> Result<FoundConfiguration, SourceError> {
    let text = read_file(&dir.join(name), &shown.join(name), DocumentPart::Document)?;
    let mut found = FoundConfiguration { texts: vec![text], ..FoundConfiguration::default() };
    // Fragments belong to the directory's own document. Only if there is none, they belong to the named document.
    if list_documents(dir).is_empty() && !has_clusters_and_nodes(dir) && !entry_exists(&dir.join(FLAKE)) {
        found.read_parts(list_fragments(dir, shown)?)?;
    }
    Ok(found)
}

/// The nearest configuration, in this directory or its parents.
fn find_nearest(from: &Path) -> Result<ConfigLocation, SourceError> {
    for dir in from.ancestors() {
        let form = if !list_documents(dir).is_empty() || has_config_directories(dir) && has_parts(dir) {
            Form::Directory(None)
        } else if entry_exists(&dir.join(FLAKE)) {
            Form::Flake
        } else if dir.join(HIVE).is_dir()
            || list_fragments(dir, dir).map_or(true, |fragments| !fragments.is_empty())
        {
            Form::Directory(None)
        } else {
            continue;
        };
        let shown = if dir == from { PathBuf::new() } else { dir.to_owned() };
        return Ok(ConfigLocation { dir: dir.to_owned(), shown, form });
    }
    Err(SourceError::NotFound { from: from.to_owned() })
}

/// Whether a file of this name exists. A broken link and an inaccessible file count: reading them reports the error.
fn entry_exists(path: &Path) -> bool {
    let missing =
        |error: &io::Error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory);
    fs::symlink_metadata(path).map_or_else(|error| !missing(&error), |_| true)
}

/// The names of documents in a directory. A directory with such a name does not count.
fn list_documents(dir: &Path) -> Vec<&'static str> {
    let is_document = |name: &&str| entry_exists(&dir.join(name)) && !dir.join(name).is_dir();
    DOCUMENT_NAMES.iter().copied().filter(is_document).collect()
}

fn has_clusters_and_nodes(dir: &Path) -> bool {
    entry_exists(&dir.join("clusters")) && entry_exists(&dir.join("nodes"))
}

fn has_config_directories(dir: &Path) -> bool {
    entry_exists(&dir.join(FRAGMENTS)) || has_clusters_and_nodes(dir)
}

/// A flake, and the fragments next to it.
fn read_flake(dir: &Path, shown: &Path) -> Result<FoundConfiguration, SourceError> {
    let name = shown.join(FLAKE).display().to_string();
    let fail = |source| SourceError::Read { name: name.clone(), source };
    let flake = Flake { dir: dir.canonicalize().map_err(fail)?, name: name.clone() };
    let mut found = FoundConfiguration { flake: Some(flake), ..FoundConfiguration::default() };
    found.read_parts(list_fragments(dir, shown)?)?;
    Ok(found)
}

/// Reads a directory: its document (`wanted` if there are several), a file for each template, cluster and top-level key, and
/// fragments.
fn read_directory(dir: &Path, shown: &Path, wanted: Option<&str>) -> Result<FoundConfiguration, SourceError> {
    let here = list_documents(dir);
    if wanted.is_none() && here.len() > 1 {
        let names = here.into_iter().map(ToOwned::to_owned).collect();
        return Err(SourceError::Several { dir: dir.to_owned(), names });
    }
    let mut found = FoundConfiguration::default();
    if let Some(name) = wanted.or(here.first().copied()) {
        found.texts.push(read_file(&dir.join(name), &shown.join(name), DocumentPart::Document)?);
    }
    found.read_parts(list_parts(dir, shown)?)?;
    found.hive = dir
        .canonicalize()
        .ok()
        .map(|dir| dir.join(HIVE))
        .filter(|hive| found.texts.is_empty() && hive.is_dir());
    found.read_parts(list_fragments(dir, shown)?)?;
    if found.texts.is_empty() && found.hive.is_none() {
        return Err(SourceError::EmptyDirectory { dir: dir.to_owned() });
    }
    found.passed_over = entry_exists(&dir.join(FLAKE)).then(|| shown.join(FLAKE));
    Ok(found)
}

/// A file with a part of the configuration.
struct Part {
    path: PathBuf,
    shown: PathBuf,
    at: DocumentPart,
}

impl FoundConfiguration {
    /// Reads the parts into `texts`. Kubernetes manifests are only listed, because they do not belong to the configuration.
    fn read_parts(&mut self, parts: Vec<Part>) -> Result<(), SourceError> {
        for Part { path, shown, at } in parts {
            let part = read_file(&path, &shown, at)?;
            if manifest::is_kubernetes_manifest(&part) {
                self.manifests.push(part.name);
                continue;
            }
            self.texts.push(part);
            if self.texts.iter().map(|text| text.bytes.len()).sum::<usize>() > TOTAL_BYTES_MAX {
                let name = shown.parent().unwrap_or(&shown).display().to_string();
                return Err(SourceError::TooLarge { name, limit_mib: TOTAL_BYTES_MAX >> 20 });
            }
        }
        Ok(())
    }
}

/// Whether a directory has files for templates, clusters or top-level keys. Unreadable files count.
fn has_parts(dir: &Path) -> bool {
    let is_managed = |part: Part| {
        read_file(&part.path, &part.shown, part.at).map_or(true, |it| !manifest::is_kubernetes_manifest(&it))
    };
    list_parts(dir, dir).map_or(true, |parts| parts.into_iter().any(is_managed))
}

/// The files for templates, clusters and top-level keys.
fn list_parts(dir: &Path, shown: &Path) -> Result<Vec<Part>, SourceError> {
    let mut parts = list_files(&dir.join("nodes"), &shown.join("nodes"), DocumentPart::Node)?;
    parts.extend(list_files(&dir.join("clusters"), &shown.join("clusters"), DocumentPart::Cluster)?);
    for key in TOP_LEVEL_KEYS {
        let names =
            EXTENSIONS.iter().map(|end| format!("{key}.{end}")).filter(|name| entry_exists(&dir.join(name)));
        let part = |name| Part {
            path: dir.join(&name),
            shown: shown.join(&name),
            at: DocumentPart::Key((*key).to_owned()),
        };
        parts.extend(names.map(part));
    }
    Ok(parts)
}

fn list_fragments(dir: &Path, shown: &Path) -> Result<Vec<Part>, SourceError> {
    list_files(&dir.join(FRAGMENTS), &shown.join(FRAGMENTS), |_| DocumentPart::Document)
}

/// Every YAML and JSON file in a directory, sorted by name, except hidden ones.
fn list_files(dir: &Path, shown: &Path, at: fn(String) -> DocumentPart) -> Result<Vec<Part>, SourceError> {
    if !entry_exists(dir) {
        return Ok(Vec::new());
    }
    let fail = |source| explain_read_error(dir, shown, source);
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).map_err(fail)? {
        paths.push(entry.map_err(fail)?.path());
    }
    paths.sort();
    let mut parts = Vec::new();
    for path in paths {
        let is_managed = |end: &str| EXTENSIONS.iter().any(|managed| managed.eq_ignore_ascii_case(end));
        let is_managed = path.extension().and_then(OsStr::to_str).is_some_and(is_managed);
        let hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if !is_managed || hidden {
            continue;
        }
        let stem = path
            .file_stem()
            .and_then(OsStr::to_str)
            .ok_or_else(|| SourceError::Name { path: path.clone() })?;
        let shown = shown.join(path.file_name().unwrap_or_default());
        if fs::metadata(&path).is_ok_and(|is| !is.is_file()) {
            let source = io::Error::new(io::ErrorKind::InvalidInput, "it is not a file");
            return Err(SourceError::Read { name: shown.display().to_string(), source });
        }
        parts.push(Part { at: at(stem.to_owned()), path, shown });
    }
    Ok(parts)
}

fn read_file(path: &Path, shown: &Path, at: DocumentPart) -> Result<Source, SourceError> {
    let name = shown.display().to_string();
    let mut open = fs::File::open(path).map_err(|source| explain_read_error(path, shown, source))?;
    if open.metadata().is_ok_and(|file| file.len() > SOURCE_MAX as u64) {
        return Err(SourceError::TooLarge { name, limit_mib: SOURCE_MAX >> 20 });
    }
    let bytes = read_limited(&mut open, &name)?;
    if is_blank(&bytes) {
        return Err(SourceError::Blank { name });
    }
    Ok(Source { name, at, bytes })
}

/// Whether a file lost its content: a crash leaves zeros in a file that was being written, and a query that finds
/// nothing prints `null`.
fn is_blank(bytes: &[u8]) -> bool {
    let is_space =
        |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, 0 | 0xef | 0xbb | 0xbf | 0xfe | 0xff);
    bytes.iter().all(is_space) || bytes.trim_ascii() == b"null"
}

/// Why a file could not be read; for a link, with its target.
fn explain_read_error(path: &Path, shown: &Path, source: io::Error) -> SourceError {
    let source = match fs::read_link(path) {
        Ok(to) if source.kind() == io::ErrorKind::NotFound => {
            io::Error::new(source.kind(), format!("it is a broken link to {}", to.display()))
        }
        _ => source,
    };
    SourceError::Read { name: shown.display().to_string(), source }
}

/// Whether a string is empty except for comments.
fn has_only_comments(bytes: &[u8]) -> bool {
    text::decode(bytes).is_ok_and(|text| {
        text.split(['\n', '\r'])
            .map(str::trim)
            .all(|line| line.is_empty() || line.starts_with('#') || ["---", "..."].contains(&line))
    })
}
