//! Where output goes: data to stdout, everything else to stderr, with colour if the user wants it.

pub mod stream;
pub mod wrap;

use std::borrow::Cow;
use std::cell::Cell;
use std::fmt::Display;
use std::io;
use std::io::IsTerminal;
use std::os::fd::AsFd;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;

use clap::ValueEnum;
use clap::builder::styling::AnsiColor;
use clap::builder::styling::Style;
use indicatif::ProgressBar;
use indicatif::WeakProgressBar;
use nix8s_core::value::redacted::Redacted;
use nix8s_core::value::syntax::json::escape_control_characters;
use nix8s_core::value::syntax::json::is_control;
use nix8s_engine::redaction::redact;
use serde::Serialize;
use serde_json::Value;

/// `-o`: the form of what is printed on stdout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text.
    Text,
    /// One versioned JSON document, or JSON lines for long-running commands.
    Json,
}

/// `--color`: when colour is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Colour {
    /// On a terminal, unless NO_COLOR is set.
    Auto,
    /// Always, even in files and pipes.
    Always,
    /// Never.
    Never,
}

/// `-q` and `-v`: how much is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// Results and problems only.
    Quiet,
    /// What a user normally wants to read.
    Normal,
    /// Everything, without summarising.
    Verbose,
}

/// Styles text for a terminal, or leaves it plain if colour is off.
#[derive(Debug, Clone, Copy)]
pub struct Paint {
    colour: Colour,
}

impl Paint {
    /// No colour.
    pub const PLAIN: Self = Self { colour: Colour::Never };

    fn resolve(colour: Colour, stream: &impl IsTerminal) -> Self {
        let refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let wanted = match colour {
            Colour::Always => true,
            Colour::Never => false,
            Colour::Auto => !refused && stream.is_terminal(),
        };
        Self { colour: if wanted { Colour::Always } else { Colour::Never } }
    }

    fn apply_style(self, style: Style, text: impl Display) -> String {
        match self.colour {
            Colour::Always => format!("{style}{text}{style:#}"),
            Colour::Auto | Colour::Never => text.to_string(),
        }
    }

    /// Makes text bold, for headings and names.
    pub fn bold(self, text: impl Display) -> String {
        self.apply_style(Style::new().bold(), text)
    }

    /// Dims less important text.
    pub fn dim(self, text: impl Display) -> String {
        self.apply_style(Style::new().dimmed(), text)
    }

    /// Colours text red, for errors and for steps that erase data.
    pub fn red(self, text: impl Display) -> String {
        self.apply_style(AnsiColor::Red.on_default().bold(), text)
    }

    /// Colours text yellow, for warnings and for steps that interrupt a service.
    pub fn yellow(self, text: impl Display) -> String {
        self.apply_style(AnsiColor::Yellow.on_default(), text)
    }

    /// Colours text green, for good results.
    pub fn green(self, text: impl Display) -> String {
        self.apply_style(AnsiColor::Green.on_default(), text)
    }

    /// Colours text cyan, for paths and ids.
    pub fn cyan(self, text: impl Display) -> String {
        self.apply_style(AnsiColor::Cyan.on_default(), text)
    }
}

/// A type that `-o json` prints. Only the list in `json/mod.rs` implements this trait, and the published schema is
/// generated from the same list.
pub trait Document: Serialize {
    /// Whether keys are printed in alphabetical order, instead of the order of the type's fields.
    const HAS_SORTED_KEYS: bool;

    /// The commands that print this document.
    const COMMANDS: &'static [&'static str];

    /// Converts the document to a tree, whose keys are sorted.
    fn to_value(&self) -> Value {
        serde_json::to_value(self).expect("documents have text keys and cannot fail to serialise")
    }
}

/// Standard output and standard error, with the user's settings for them.
pub struct Output {
    /// The format of the data on stdout.
    pub format: Format,
    /// How much is printed.
    pub detail: Detail,
    /// Colour on stdout.
    pub paint: Paint,
    /// Colour on stderr.
    pub paint_err: Paint,
    /// Whether machines are simulated: suggested commands then include `--simulate`.
    pub simulate: bool,
    failed: Mutex<Option<io::Error>>,
    /// Whether data is printed without redaction.
    reveals: AtomicBool,
    /// The messages so far, if they are collected instead of printed.
    collected: Option<Mutex<Vec<String>>>,
    /// With `-o json`, the text that is kept for the command's only document. `None` once the command has printed a document.
    kept_text: Mutex<Option<String>>,
    /// The progress bar that draws the live lines.
    bar: Mutex<WeakProgressBar>,
}

impl Output {
    /// Creates the output for this process's stdout and stderr.
    pub fn new(format: Format, detail: Detail, colour: Colour) -> Self {
        let paint = match format {
            Format::Text => Paint::resolve(colour, &io::stdout()),
            Format::Json => Paint::PLAIN,
        };
        let paint_err = Paint::resolve(colour, &io::stderr());
        Self {
            format,
            detail,
            paint,
            paint_err,
            simulate: false,
            failed: Mutex::new(None),
            reveals: AtomicBool::new(false),
            collected: None,
            kept_text: Mutex::default(),
            bar: Mutex::default(),
        }
    }

    /// Sets whether machines are simulated, in which case suggested commands include `--simulate`.
    pub fn with_simulate(self, simulate: bool) -> Self {
        Self { simulate, ..self }
    }

    /// Stops redacting data, for a command whose purpose is to print secrets. Messages are still redacted.
    pub fn reveal_secrets(&self) {
        self.reveals.store(true, Ordering::Relaxed);
    }

    /// Writes data to stdout. The first write error is kept for later and stops all further output: a reader that has closed the
    /// pipe (`| head`) must not stop a run that changes machines.
    pub fn print_data(&self, text: &str) {
        self.write_text(&if self.reveals.load(Ordering::Relaxed) { text.into() } else { redact(text) });
    }

    /// Writes data that is meant for people, such as a plan. On a terminal, long lines are wrapped.
    pub fn print_report(&self, text: &str) {
        // `--simulate` is added to suggested commands before the text is wrapped, because the flag makes lines longer.
        let text = redact(text);
        self.write_text(&fit_terminal(&self.adapt_commands(&text), io::stdout()));
    }

    /// Adds `--simulate` to the commands that a string suggests, if the machines are simulated.
    pub fn adapt_commands<'t>(&self, text: &'t str) -> Cow<'t, str> {
        if self.simulate { add_simulate_flags(text) } else { text.into() }
    }

    /// Writes data that is not JSON. With `-o json`, such text never reaches stdout.
    fn write_text(&self, text: &str) {
        if self.format == Format::Text {
            return self.write_stdout(&self.adapt_commands(text));
        }
        match &mut *self.lock_kept_text() {
            Some(kept) => kept.push_str(text),
            None if text.trim().is_empty() => {}
            None => self.print_message(text.trim_end()),
        }
    }

    /// With `-o json`, keeps text for [`Self::take_kept_text`] instead of printing it as a message.
    pub fn keep_text(&self) {
        *self.lock_kept_text() = (self.format == Format::Json).then(String::new);
    }

    /// The text since [`Self::keep_text`], unless the command has printed a document.
    pub fn take_kept_text(&self) -> Option<String> {
        self.lock_kept_text().take()
    }

    fn lock_kept_text(&self) -> MutexGuard<'_, Option<String>> {
        self.kept_text.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_stdout(&self, text: &str) {
        if self.has_write_failed() {
            return;
        }
        if let Err(error) = self.hide_live_lines(|| stream::write_stdout(text)) {
            self.lock_write_error().get_or_insert(error);
        }
    }

    fn lock_write_error(&self) -> MutexGuard<'_, Option<io::Error>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes a document on one line, for JSON lines.
    pub fn print_json_line<D: Document>(&self, document: &D) {
        self.write_json(if D::HAS_SORTED_KEYS {
            serde_json::to_string(&document.to_value())
        } else {
            serde_json::to_string(document)
        });
    }

    /// Writes a document for programs, formatted so that people can read it too.
    pub fn print_json<D: Document>(&self, document: &D) {
        self.write_json(if D::HAS_SORTED_KEYS {
            serde_json::to_string_pretty(&document.to_value())
        } else {
            serde_json::to_string_pretty(document)
        });
    }

    /// Writes JSON whose format another project defines, such as Kubernetes objects or a Grafana dashboard.
    pub fn print_external_json(&self, value: &Value) {
        self.write_json(serde_json::to_string_pretty(value));
    }

    /// Writes JSON with the values of secrets, for the nix8s process that has started this one.
    pub fn print_secret_json(&self, json: &Redacted) {
        self.write_stdout(json.expose());
        self.write_stdout("\n");
    }

    fn write_json(&self, text: serde_json::Result<String>) {
        if let Some(kept) = self.take_kept_text().filter(|kept| !kept.is_empty()) {
            self.print_message(kept.trim_end());
        }
        let text = text.expect("documents have text keys and cannot fail to serialise");
        let text = if self.reveals.load(Ordering::Relaxed) {
            text
        } else {
            nix8s_engine::redaction::redact_json(text)
        };
        self.write_stdout(&format!("{}\n", escape_control_characters(&text)));
    }

    /// Prints a message that is not data.
    pub fn print_message(&self, text: &str) {
        let text = self.adapt_commands(text);
        let text = &*redact(&text);
        if let Some(collected) = &self.collected {
            collected.lock().unwrap_or_else(PoisonError::into_inner).push(text.to_owned());
            return;
        }
        // One write, because stderr has no buffer: otherwise piped stdout can appear in the middle of the line.
        let text = format!("{}\n", fit_terminal(text, io::stderr()));
        self.hide_live_lines(|| stream::write_stderr(&text));
    }

    /// Prints a warning, whose text may come from outside.
    pub fn print_warning(&self, text: &str) {
        self.print_message(&format!("{} {}", self.paint_err.yellow("warning:"), escape_controls(text)));
    }

    /// Removes the live lines while a function uses the terminal. Calls may be nested.
    pub fn hide_live_lines<T>(&self, print: impl FnOnce() -> T) -> T {
        thread_local! {
            static IS_HIDING: Cell<bool> = const { Cell::new(false) };
        }
        let bar = self.bar.lock().unwrap_or_else(PoisonError::into_inner).upgrade();
        let Some(bar) = bar.filter(|_| !IS_HIDING.get()) else { return print() };
        IS_HIDING.set(true);
        let result = bar.suspend(print);
        IS_HIDING.set(false);
        result
    }

    /// Sets the progress bar that draws the live lines from now on.
    pub fn set_progress_bar(&self, bar: &ProgressBar) {
        *self.bar.lock().unwrap_or_else(PoisonError::into_inner) = bar.downgrade();
    }

    /// Returns an output with the same settings that collects its messages instead of printing them.
    pub fn fork_collecting(&self) -> Self {
        let Self { format, detail, paint, paint_err, simulate, .. } = *self;
        Self {
            format,
            detail,
            paint,
            paint_err,
            simulate,
            failed: Mutex::default(),
            reveals: AtomicBool::new(false),
            collected: Some(Mutex::default()),
            kept_text: Mutex::default(),
            bar: Mutex::default(),
        }
    }

    /// The collected messages.
    pub fn into_messages(self) -> Vec<String> {
        self.collected
            .map(|collected| collected.into_inner().unwrap_or_else(PoisonError::into_inner))
            .unwrap_or_default()
    }

    /// Prints a question; the answer is typed on the same line.
    pub fn print_prompt(&self, text: &str) {
        let text = fit_terminal(text.trim_end(), io::stderr());
        stream::write_stderr(&format!("{text} "));
    }

    /// Whether a write to stdout has failed, for example because the reader has closed the pipe.
    pub fn has_write_failed(&self) -> bool {
        self.lock_write_error().is_some()
    }

    /// Takes the error of the first failed write to stdout. A closed pipe does not count as an error.
    pub fn take_write_error(&self) -> Option<io::Error> {
        self.lock_write_error().take().filter(|error| error.kind() != io::ErrorKind::BrokenPipe)
    }
}

/// The columns and the rows of a terminal; `None` for a file or a pipe.
pub fn measure_terminal(stream: impl AsFd) -> Option<(usize, usize)> {
    let size =
        rustix::termios::tcgetwinsize(stream).ok().filter(|size| size.ws_col > 0 && size.ws_row > 0)?;
    Some((size.ws_col.into(), size.ws_row.into()))
}

fn fit_terminal(text: &str, stream: impl AsFd) -> Cow<'_, str> {
    measure_terminal(stream).map_or(text.into(), |(columns, _)| wrap::wrap_lines(text, columns).into())
}

/// Prints a line of the operator's log.
pub fn log_line(text: &str) {
    // A closed log must not end the operator.
    let _ = stream::write_stdout(&format!("{}\n", redact(text)));
}

/// Makes external text safe for a terminal: the text stays on one line, and control characters are shown instead of sent.
pub fn escape_controls(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\t' => out.push_str("    "),
            '\n' => out.push(' '),
            c if is_control(c) => out.extend(c.escape_default()),
            c => out.push(c),
        }
    }
    out
}

/// Commands that work on simulated machines with `--simulate`, and on real ones without.
const SIMULATED_COMMANDS: &[&str] = &[
    "apply",
    "destroy",
    "discover",
    "doctor",
    "events",
    "node",
    "plan",
    "reboot",
    "rehearse",
    "report",
    "reset",
    "rollback",
    "shutdown",
    "start",
    "status",
    "backup",
    "certs",
    "recover",
    "restore",
    "secrets deliver",
    "secrets rotate",
];

/// Whether a command line reaches real machines unless it has `--simulate`.
pub fn takes_simulate(line: &str) -> bool {
    line.strip_prefix("nix8s ")
        .is_some_and(|rest| SIMULATED_COMMANDS.iter().any(|words| rest.starts_with(words)))
}

/// Changes the commands in a string for simulated machines: `nix8s apply` becomes `nix8s apply --simulate`.
fn add_simulate_flags(text: &str) -> Cow<'_, str> {
    if !text.contains("`nix8s ") {
        return text.into();
    }
    let parts: Vec<&str> = text.split('`').collect();
    let mut out = String::with_capacity(text.len() + 32);
    for (at, part) in parts.iter().enumerate() {
        let is_both = at % 2 == 1 && at + 1 < parts.len() && takes_simulate(part);
        let has_flag = part.contains("--simulate")
            || parts.get(at + 1).is_some_and(|next| next.starts_with(" without --simulate"));
        out.push_str(part);
        if is_both && !has_flag {
            out.push_str(" --simulate");
        }
        if at + 1 < parts.len() {
            out.push('`');
        }
    }
    out.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_for_simulated_machines_say_so() {
        let rewrite = |text: &str| add_simulate_flags(text).into_owned();
        assert_eq!(
            rewrite("`nix8s node retry w1`, then `nix8s apply`."),
            "`nix8s node retry w1 --simulate`, then `nix8s apply --simulate`."
        );
        assert_eq!(rewrite("Run `nix8s start prod`."), "Run `nix8s start prod --simulate`.");
        for same in [
            "`nix8s apply --simulate`",
            "`nix8s apply` without --simulate",
            "`nix8s logs w1` or `apply`",
            "an open `nix8s apply",
        ] {
            assert_eq!(rewrite(same), same);
        }
    }

    #[test]
    fn external_text_cannot_control_the_terminal() {
        assert_eq!(escape_controls("a\u{1b}[31mb\u{0}\u{202e}c\td"), "a\\u{1b}[31mb\\u{0}\\u{202e}c    d");
    }

    #[test]
    fn plain_paint_adds_nothing() {
        assert_eq!(Paint::PLAIN.red("x"), "x");
        assert_eq!(Paint { colour: Colour::Always }.bold("x"), "\u{1b}[1mx\u{1b}[0m");
    }
}
