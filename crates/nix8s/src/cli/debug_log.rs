//! The file of `--debug-log`, with a line for the start and the end of each program and each API request.

use std::fs::File;
use std::io;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Mutex;

use nix8s_engine::redaction;
use tracing::Level;
use tracing::Metadata;
use tracing_subscriber::Layer;
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::fmt;
use tracing_subscriber::fmt::format::FmtSpan;
use tracing_subscriber::layer::SubscriberExt;

use crate::error::CliError;
use crate::error::ErrorKind;

/// The modules whose spans are logged. Other libraries may log headers and bodies, which are secret.
const TARGETS: [&str; 2] = ["nix8s_engine::real::trace", "kube_client::client::builder"];

/// Appends to the file from now on. Subprocesses of nix8s append to the same file. An empty path switches the log off.
pub fn start_logging(path: &Path) -> Result<(), CliError> {
    if path.as_os_str().is_empty() {
        return Ok(());
    }
    let file = File::options().append(true).create(true).mode(0o600).open(path).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not open the debug log {}", path.display()))
            .because(error)
            .hint("Name a file in a directory that you can write to.")
    })?;
    let lines = fmt::layer()
        .with_writer(Mutex::new(ScrubbedFile(file)))
        .with_span_events(FmtSpan::NEW | FmtSpan::CLOSE)
        .with_target(false)
        .with_level(false)
        .log_internal_errors(false);
    let subscriber = tracing_subscriber::registry().with(lines.with_filter(filter_fn(is_logged)));
    tracing::subscriber::set_global_default(subscriber).expect("only the entry point starts the log");
    Ok(())
}

fn is_logged(entry: &Metadata<'_>) -> bool {
    TARGETS.contains(&entry.target()) && (entry.is_span() || *entry.level() == Level::ERROR)
}

/// Writes each line without its secrets, and with the id of this process. The subscriber passes on whole lines.
struct ScrubbedFile(File);

impl Write for ScrubbedFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = redaction::scrub(String::from_utf8_lossy(line).trim_end());
        self.0.write_all(format!("[{}] {text}\n", std::process::id()).as_bytes()).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
