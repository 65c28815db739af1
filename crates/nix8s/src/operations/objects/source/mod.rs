//! The sources of objects: files, directories, URLs, kustomizations, the configuration itself.

mod chart;
mod chart_download;
mod cipher_text;
mod kustomization;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::io::Read;
use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;

use nix8s_core::model::Chart;
use nix8s_core::model::Cluster;
use nix8s_core::model::ObjectSet;
use nix8s_core::model::ObjectSource;
use nix8s_core::objects::read;
use nix8s_core::tool::Command;
use nix8s_core::tool::kustomize;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::objects::ChartInput;
use nix8s_core::tool::objects::KnownCharts;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::redacted::reference;
use nix8s_core::value::syntax::parse::kubernetes::ParseError;
use nix8s_core::value::syntax::parse::manifest_limits;
use nix8s_core::value::syntax::text::decode;
use nix8s_core::value::syntax::text::is_blank;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use serde_json::Value;

use crate::computer::real_time;
use crate::context::object_files::list_manifests;
use crate::context::snapshot::ObjectFiles;
use crate::context::vault;
use crate::context::vault::references::Resolver;
use crate::error::CliError;
use crate::error::ErrorKind;

/// How long downloading a file may take.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// The directories and secrets that objects are made from.
pub struct RenderContext {
    /// The project's files.
    pub project: ObjectFiles,
    /// The directory for downloaded charts.
    pub charts: PathBuf,
    /// The user's secrets.
    pub secrets: Resolver,
}

/// A Kubernetes object that was read or rendered from its source.
#[derive(Debug)]
pub struct RenderedObject {
    /// The object.
    pub object: Value,
    /// The paths of the values that change each time the object is rendered.
    pub generated: Vec<String>,
    /// Whether the object was made from an encrypted file or from a secret.
    pub was_encrypted: bool,
}

impl From<Value> for RenderedObject {
    fn from(object: Value) -> Self {
        Self { object, generated: Vec::new(), was_encrypted: false }
    }
}

/// Why an object set could not be rendered.
#[derive(Debug)]
pub struct SetError {
    /// The kind of failure.
    pub cause: SetErrorCause,
    /// A sentence with the source that could not be read, and the reason.
    pub message: String,
}

/// The kind of failure that prevents an object set from being rendered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetErrorCause {
    /// The configuration, or a file that it names, is invalid.
    Invalid,
    /// A chart or a manifest could not be downloaded.
    Download,
    /// Helm or another program is not installed.
    NoProgram,
    /// A file is encrypted, and could not be decrypted here.
    Encrypted,
}

impl From<String> for SetError {
    fn from(message: String) -> Self {
        Self { cause: SetErrorCause::Invalid, message }
    }
}

impl From<CliError> for SetError {
    fn from(error: CliError) -> Self {
        let cause = if matches!(error.kind, ErrorKind::Secrets) {
            SetErrorCause::Encrypted
        } else {
            SetErrorCause::Invalid
        };
        Self { cause, message: error.message }
    }
}

/// Renders the objects of a set from its source.
pub fn render_set(
    set: &ObjectSet,
    cluster: &Cluster,
    places: &RenderContext,
) -> Result<Vec<RenderedObject>, SetError> {
    render_with_input(set, cluster, places, &KnownCharts::new(), &mut None)
}

/// Like [`render_set`], but also fills in a chart's `input`, even if the chart can only be rendered against a cluster. A chart in
/// `known` is not rendered, and returns no objects.
pub fn render_with_input(
    set: &ObjectSet,
    cluster: &Cluster,
    places: &RenderContext,
    known: &KnownCharts,
    input: &mut Option<ChartInput>,
) -> Result<Vec<RenderedObject>, SetError> {
    let plain = |objects: Vec<Value>| objects.into_iter().map(RenderedObject::from).collect();
    let mut all: Vec<RenderedObject> = match &set.source {
        ObjectSource::File(path) => read_manifest(&places.project.resolve_path(path)?)?,
        ObjectSource::Directory(path) => read_directory(&places.project.resolve_path(path)?)?,
        ObjectSource::Url { url, sha256 } => {
            let content = run_download(&build_download(
                places.secrets.resolve_with(url, reference::resolve_url)?.expose(),
                &[],
            ))?;
            sha256.iter().try_for_each(|wanted| verify_digest(url, content.as_bytes(), wanted))?;
            plain(parse_text(url, &content)?)
        }
        ObjectSource::Kustomization(path) => {
            let path = places.project.resolve_path(path)?;
            kustomization::refuse_emptied_files(&path)?;
            plain(parse_text(
                "the kustomization",
                &run_for_stdout(&kustomize::build(&path.display().to_string()))?,
            )?)
        }
        ObjectSource::Objects(objects) => {
            let mut all = Vec::new();
            objects.iter().for_each(|object| read::add_objects(object.clone(), &mut all));
            plain(all)
        }
        ObjectSource::Text(content) => plain(parse_text("content", content)?),
        ObjectSource::Chart(chart) => {
            let mut prepared = chart::prepare_input(chart, places)?;
            let objects = match known.contains(&(set.name.clone(), prepared.digest.clone())) {
                true => Ok(Vec::new()),
                false => chart::render_chart(chart, set, cluster, &mut prepared)?,
            };
            *input = Some(prepared);
            objects?
        }
    };
    for made in &mut all {
        match set.source {
            ObjectSource::File(_)
            | ObjectSource::Directory(_)
            | ObjectSource::Objects(_)
            | ObjectSource::Text(_) => made.was_encrypted |= places.resolve_references(&mut made.object)?,
            // The author of a download or of a remote base must not be able to ask for a secret.
            ObjectSource::Kustomization(_)
                if reference::list_strings_to_resolve(&mut made.object)
                    .iter()
                    .any(|text| reference::has_reference(text)) =>
            {
                return Err(
                    "a kustomization cannot refer to a secret: move that object into a `file` or a `dir`"
                        .to_owned()
                        .into(),
                );
            }
            ObjectSource::Kustomization(_) | ObjectSource::Url { .. } | ObjectSource::Chart(_) => {}
        }
    }
    // A chart may render objects only against a cluster, or none with `enabled: false`. Helm installs such a chart anyway.
    if all.is_empty() && set.as_chart().is_none() {
        return Err("it contains no objects".to_owned().into());
    }
    let checked = all.iter().try_for_each(|made| cipher_text::refuse_cipher_text(&made.object));
    // Rendering against a cluster would produce the same cipher text, so the input is cleared and Helm does not get the chart.
    input.take_if(|_| checked.is_err());
    checked?;
    Ok(all)
}

/// Lists the secrets that the configuration, its manifest files and its values files refer to. Unreadable files are skipped,
/// because rendering reports them.
pub fn list_referenced_secrets(cluster: &Cluster, project: &ObjectFiles) -> BTreeSet<String> {
    let locate = |path: &str| project.resolve_path(path).unwrap_or_default();
    let mut names = cluster.secrets.references.clone();
    for set in &cluster.objects {
        let documents = match &set.source {
            ObjectSource::File(path) | ObjectSource::Chart(Chart { values_file: Some(path), .. }) => {
                read_manifest(&locate(path))
            }
            ObjectSource::Directory(path) => read_directory(&locate(path)),
            _ => continue,
        };
        for mut made in documents.unwrap_or_default() {
            for text in reference::list_strings_to_resolve(&mut made.object) {
                names.extend(reference::list_names(text).map(str::to_owned));
            }
        }
    }
    names
}

impl RenderContext {
    /// Resolves the references in a document, and returns whether the document now has a secret.
    fn resolve_references(&self, document: &mut Value) -> Result<bool, SetError> {
        let mut has_secret = false;
        for text in reference::list_strings_to_resolve(document) {
            has_secret |= reference::has_reference(text);
            self.secrets.resolve_with(text, reference::resolve_text)?.expose().clone_into(text);
        }
        Ok(has_secret)
    }
}

fn read_manifest(path: &Path) -> Result<Vec<RenderedObject>, SetError> {
    let (content, was_encrypted) = read_and_decrypt(path)?;
    let objects = read::parse_objects(content.expose())
        .map_err(|why| explain_parse_error(path, &why, was_encrypted))?;
    Ok(objects.into_iter().map(|object| RenderedObject { was_encrypted, ..object.into() }).collect())
}

/// Reads a file that is within the size limit. The file may be a device that never ends.
fn read_bounded(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    fs::File::open(path)
        .and_then(|file| file.take(manifest_limits::BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|why| explain_read_error(path, &why))?;
    if bytes.len() > manifest_limits::BYTES_MAX {
        return Err(format!("{} {}", path.display(), manifest_limits::Exceeded::Bytes));
    }
    Ok(bytes)
}

/// Returns the error message for an empty file. A failed export or a crash can leave such a file, and applying it would delete
/// objects or reset a chart to its defaults.
fn explain_emptied_file(path: &Path) -> String {
    format!(
        "{} is empty: restore the file, or add a comment if the file is intentionally empty",
        path.display()
    )
}

/// Reads a file and decrypts it if necessary. Also returns whether the file was encrypted with age or sops.
pub fn read_and_decrypt(path: &Path) -> Result<(Redacted, bool), SetError> {
    let bytes = read_bounded(path)?;
    if bytes.starts_with(b"age-encryption.org/") {
        return Err(format!(
            "{} is encrypted in age's binary format: encrypt the file with `age --armor`",
            path.display()
        )
        .into());
    }
    let stored = decode(&bytes)
        .map_err(|why| format!("{} is not valid {} on line {}", path.display(), why.encoding, why.line))?;
    match vault::decrypt_if_encrypted(path, &stored) {
        Some(Ok(plain)) => match unwrap_sops_data(plain) {
            // sops turns an empty file into an empty map.
            plain if is_blank(plain.expose().trim_start_matches("{}")) => {
                Err(explain_emptied_file(path).into())
            }
            plain => Ok((plain, true)),
        },
        // jq and yq print `null` for a missing key.
        None if is_blank(&stored) || ["null", "---"].contains(&stored.trim()) => {
            Err(explain_emptied_file(path).into())
        }
        Some(Err(why)) => {
            let message =
                format!("{} could not be decrypted: {why}. {}", path.display(), why.hints.join(" "));
            Err(SetError { cause: SetErrorCause::Encrypted, message: message.trim_end().to_owned() })
        }
        None => Ok((Redacted::new(stored.into_owned()), false)),
    }
}

/// sops encrypts a file whose extension it does not know as one string, under the key `data`.
fn unwrap_sops_data(plain: Redacted) -> Redacted {
    let documents = read::parse_objects(plain.expose()).unwrap_or_default();
    match documents.as_slice() {
        [Value::Object(only)] if only.len() == 1 => {
            only.get("data").and_then(Value::as_str).map_or(plain, |text| Redacted::new(text.to_owned()))
        }
        _ => plain,
    }
}

/// Returns the error message for a file that cannot be parsed. A syntax error may quote the content, so its details are left out
/// for an encrypted file.
pub fn explain_parse_error(path: &Path, why: &ParseError, was_encrypted: bool) -> String {
    match was_encrypted && matches!(why, ParseError::Syntax(_)) {
        true => format!("{} is not valid YAML after decryption", path.display()),
        false => format!("{} {why}", path.display()),
    }
}

/// Checks that the content has the SHA-256 digest that the configuration pins.
pub fn verify_digest(name: &str, content: &[u8], wanted: &str) -> Result<(), String> {
    let is = digest::sha256(content);
    if is == wanted {
        return Ok(());
    }
    Err(format!(
        "{name} has the SHA-256 {is}, but `sha256` is {wanted}: update `sha256` only if you trust the new \
         content"
    ))
}

fn read_directory(path: &Path) -> Result<Vec<RenderedObject>, SetError> {
    let files = list_manifests(path).map_err(|why| why.to_string())?;
    if files.iter().any(|file| file.file_stem().is_some_and(|name| name == "kustomization")) {
        return Err(format!("{} has a kustomization: use the key `kustomize` for it", path.display()).into());
    }
    let mut all = Vec::new();
    for path in files {
        all.extend(read_manifest(&path)?);
    }
    Ok(all)
}

/// The error message for a file that could not be read.
pub fn explain_read_error(path: &Path, why: &io::Error) -> String {
    format!("{} could not be read: {why}", path.display())
}

/// Parses the objects in a string.
fn parse_text(name: &str, content: &str) -> Result<Vec<Value>, String> {
    read::parse_objects(content).map_err(|why| format!("{name} {why}"))
}

fn build_download(url: &str, options: &[&str]) -> Command {
    // The URL may contain a password, so it is passed on stdin instead of as an argument.
    let settings = format!(
        "url = {}\nfail\nsilent\nshow-error\nlocation\nproto = \"=http,https\"\nmax-time = {}\n",
        nix8s_core::tool::curl::quote_value(url),
        DOWNLOAD_TIMEOUT.as_secs()
    );
    Command::local([&["curl", "--config", "-"], options].concat(), DOWNLOAD_TIMEOUT).with_stdin(settings)
}

/// Runs a program that downloads something, and returns its output.
pub fn run_download(command: &Command) -> Result<String, SetError> {
    run_for_stdout(command).map_err(|error| match error.cause {
        SetErrorCause::Invalid => SetError { cause: SetErrorCause::Download, ..error },
        SetErrorCause::Download | SetErrorCause::NoProgram | SetErrorCause::Encrypted => error,
    })
}

/// Runs a program that must succeed, and returns its output.
pub fn run_for_stdout(command: &Command) -> Result<String, SetError> {
    let command = &Command { stdout_max: manifest_limits::BYTES_MAX, ..command.clone() };
    let program = &command.argv[0];
    let ran =
        real_time::block_on(real_time::open_local_exec().run(command)).map_err(|error| error.to_string())?;
    match ran {
        Ok(output) if output.status == 0 => Ok(output.stdout),
        // `helm repo update` prints the server's answer on stdout.
        Ok(output) if command.argv.get(1).is_some_and(|verb| verb == "repo") => {
            Err(format!("{program}: {}", last_lines(&(output.stdout + &output.stderr))).into())
        }
        Ok(output) => Err(format!("{program}: {}", last_lines(&output.stderr)).into()),
        Err(ExecError::Missing { .. }) => Err(SetError {
            cause: SetErrorCause::NoProgram,
            message: format!(
                "{program} is required for these objects but is not installed: run `nix --extra-experimental-features \
                 'nix-command flakes' profile install nixpkgs#{}`",
                find_package_name(program)
            ),
        }),
        Err(error) => Err(format!("{program}: {error}").into()),
    }
}

fn find_package_name(program: &str) -> &str {
    if program == "helm" { "kubernetes-helm" } else { program }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_read_by_name_without_subdirectories() {
        let place = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(place.path().join(name), text).unwrap();
        write("b.yml", "kind: B");
        write("a.json", r#"{ "kind": "A" }"#);
        write("README.md", "no object");
        fs::create_dir(place.path().join("c.yaml")).unwrap();
        let kinds: Vec<Value> = read_directory(place.path())
            .unwrap()
            .into_iter()
            .map(|made| made.object["kind"].clone())
            .collect();
        assert_eq!(kinds, ["A", "B"]);
        write("d.YAML", "kind: D");
        assert_eq!(read_directory(place.path()).unwrap().len(), 3);
        write("e.yaml", "# nothing yet\n");
        assert_eq!(read_directory(place.path()).unwrap().len(), 3);
        for empty in ["", "\0\0\0", "\u{feff}", "\u{feff}\r\n"] {
            write("e.yaml", empty);
            assert!(read_directory(place.path()).unwrap_err().message.contains("e.yaml"), "{empty:?}");
        }
        fs::remove_file(place.path().join("e.yaml")).unwrap();
        std::os::unix::fs::symlink("nowhere", place.path().join("f.yaml")).unwrap();
        assert!(read_directory(place.path()).unwrap_err().message.contains("f.yaml could not be read"));
        fs::remove_file(place.path().join("f.yaml")).unwrap();
        write("g.yaml.age", "-----BEGIN AGE ENCRYPTED FILE-----");
        assert!(
            read_directory(place.path()).unwrap_err().message.contains("g.yaml.age could not be decrypted")
        );
        write("kustomization.yaml", "resources: []");
        assert!(
            read_directory(place.path()).unwrap_err().message.ends_with("use the key `kustomize` for it")
        );
        assert!(
            read_manifest(&place.path().join("none.yaml"))
                .unwrap_err()
                .message
                .contains("none.yaml could not be read")
        );
    }

    #[test]
    fn endless_files_and_downloads_are_refused_at_the_limit() {
        let download = run_download(&Command::local(["yes"], DOWNLOAD_TIMEOUT)).unwrap_err();
        let file = read_manifest(Path::new("/dev/zero")).unwrap_err();
        assert!([download, file].iter().all(|error| error.message.ends_with("exceeds the limit of 32 MiB")));
    }
}
