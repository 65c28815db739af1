//! A page of the guide as a script: its files are written, its changes are made, and its commands are run.
//!
//! The whole page is the snapshot (development/decisions.md).
//!
//! - A `yaml` block whose first line is `# NAME`, or a `json` block under `// NAME`, is written to that file.
//! - A `diff` block whose first line is `# NAME` changes that file: the text that it removes or keeps must occur once.
//! - A `console` block is run, line by line, by a shell. If the page shows any output, all of it is compared; a line
//!   with `...` matches any lines. A command that fails is followed by `[exit code N]`.
//! - The directory of the page is `~`, and real durations are shown as 30 ms.
//! - A block below `<!-- not run: WHY -->` is ignored.
//! - `<!-- run: LINE -->` runs a line that the reader does not see, and `<!-- run: install the example cluster -->` installs
//!   cluster.yaml, whose path is in `$EXAMPLE`.
//! - Commands get simulated machines, and answers to their questions (reader.rs).

use std::collections::BTreeSet;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;
use std::process::Stdio;

use snapbox::Assert;
use snapbox::Data;
use snapbox::assert::DEFAULT_ACTION_ENV;
use snapbox::data::DataFormat;
use tempfile::TempDir;

use crate::reader;

/// The root of the repository.
pub fn root() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// A page, and the directory in which its commands run.
pub struct Page {
    path: PathBuf,
    text: String,
    home: TempDir,
}

impl Page {
    /// Reads a page of the repository.
    pub fn read(path: &str) -> Self {
        let path = root().join(path);
        let text =
            std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        Self { path, text, home: TempDir::new().unwrap() }
    }

    /// A page with this text.
    pub fn new(path: &str, text: &str) -> Self {
        Self { path: PathBuf::from(path), text: text.to_owned(), home: TempDir::new().unwrap() }
    }

    /// Runs the page and compares the result with it, or writes it.
    pub fn hold(&self) {
        let done = self.done();
        // snapbox knows `...` only at the start of a line, and the blocks in numbered steps are indented.
        let pattern = self.text.replace("\n   ...\n", "\n...\n");
        if Assert::new().try_eq(None, Data::text(&done), Data::text(pattern)).is_ok() {
            return;
        }
        let there = Data::read_from(&self.path, Some(DataFormat::Text));
        Assert::new().action_env(DEFAULT_ACTION_ENV).eq(done.as_str(), there);
        // While snapbox overwrites the page, a line with `...` can swallow the text after its block.
        if remove_output(&std::fs::read_to_string(&self.path).unwrap()) != remove_output(&done) {
            std::fs::write(&self.path, done).unwrap();
        }
    }

    /// The page with the current output of its commands.
    pub fn done(&self) -> String {
        std::fs::create_dir_all(self.directory()).unwrap();
        let mut out = String::new();
        let mut lines = self.text.lines();
        let mut left_alone = false;
        while let Some(line) = lines.next() {
            out.push_str(line);
            out.push('\n');
            let bare = line.trim_start();
            if let Some(hidden) = bare.strip_prefix("<!-- run: ").and_then(|rest| rest.strip_suffix(" -->")) {
                self.run_hidden(hidden);
            }
            let Some(language) = bare.strip_prefix("```") else {
                left_alone = bare.starts_with("<!-- not run: ") || (left_alone && bare.is_empty());
                continue;
            };
            let indent = &line[..line.len() - bare.len()];
            let block: Vec<&str> = lines.by_ref().take_while(|line| line.trim_start() != "```").collect();
            let block: Vec<&str> =
                block.iter().map(|line| line.strip_prefix(indent).unwrap_or(line)).collect();
            let done = if std::mem::take(&mut left_alone) {
                block_as_it_is(&block)
            } else {
                self.block(language, &block)
            };
            for line in done {
                out.push_str(format!("{indent}{line}").trim_end());
                out.push('\n');
            }
            out.push_str(&format!("{indent}```\n"));
        }
        out
    }

    fn run_hidden(&self, mut line: &str) {
        if line == "install the example cluster" {
            self.write("nix8s.yaml", include_str!("cluster.yaml"));
            line = "nix8s apply";
        }
        self.console(&[&format!("$ {line}")]);
    }

    fn block(&self, language: &str, block: &[&str]) -> Vec<String> {
        let named =
            |line: &&str| ["# ", "// "].iter().find_map(|mark| line.strip_prefix(mark)).map(str::to_owned);
        let file = block.first().and_then(named).filter(|name| !name.contains(' '));
        match (language, file.as_deref()) {
            ("yaml", Some(name)) => self.write(name, &format!("{}\n", block.join("\n"))),
            // JSON has no comments.
            ("json", Some(name)) => self.write(name, &format!("{}\n", block[1..].join("\n"))),
            ("diff", Some(name)) => self.change(name, &block[1..]),
            ("console", _) => return self.console(block),
            _ => {}
        }
        block_as_it_is(block)
    }

    fn directory(&self) -> PathBuf {
        self.home.path().join("clusters")
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.directory().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn change(&self, name: &str, lines: &[&str]) {
        let text = std::fs::read_to_string(self.directory().join(name)).unwrap();
        let side = |marks: [char; 2]| -> String {
            let lines = lines.iter().filter_map(|line| line.strip_prefix(marks));
            lines.map(|line| format!("{line}\n")).collect()
        };
        let (before, after) = (side([' ', '-']), side([' ', '+']));
        let times = text.matches(&before).count();
        assert_eq!(
            times,
            1,
            "{}: this is not there once in {name}:\n{before}\nin\n{text}",
            self.path.display()
        );
        self.write(name, &text.replacen(&before, &after, 1));
    }

    fn console(&self, block: &[&str]) -> Vec<String> {
        let is_command = |line: &str| line.starts_with("$ ");
        // The output is shown for all commands of a block or for none.
        let is_shown = block.iter().any(|line| !is_command(line) && !line.is_empty());
        let mut out = Vec::new();
        for line in block.iter().filter(|line| is_command(line)) {
            out.push((*line).to_owned());
            let (output, code) = self.run(&line[2..]);
            if is_shown {
                out.extend(output.lines().map(str::to_owned));
            }
            match code {
                0 => {}
                code if is_shown => out.push(format!("[exit code {code}]")),
                code => panic!("{}: {line}\n{output}\nexit code {code}", self.path.display()),
            }
        }
        out
    }

    /// The output of a command, from both streams as on a terminal, and its exit code.
    fn run(&self, typed: &str) -> (String, i32) {
        if let Some(line) = reader::add_flags(typed) {
            let (output, code) = self.run(&line);
            return (reader::hide_flags(&line, &output), code);
        }
        let binary = Path::new(env!("CARGO_BIN_EXE_nix8s"));
        let own = binary.parent().unwrap().to_owned();
        let path = std::env::var_os("PATH").unwrap_or_default();
        let path = std::env::join_paths([own].into_iter().chain(std::env::split_paths(&path))).unwrap();
        let output = Command::new("bash")
            .args(["-c", &format!("exec 2>&1\n{typed}")])
            .current_dir(self.directory())
            .env_clear()
            .env("PATH", path)
            .env("EXAMPLE", root().join("crates/nix8s/tests/pages/cluster.yaml"))
            .env("HOME", self.home.path())
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let code = output.status.code().unwrap_or_else(|| panic!("ended by a signal: {typed}"));
        let output = String::from_utf8(output.stdout).unwrap();
        // The path of the directory may contain a link, as on macOS.
        let home = self.home.path();
        let homes: BTreeSet<PathBuf> = [home.to_owned(), home.canonicalize().unwrap()].into();
        let output = homes.iter().rev().fold(output, |text, home| text.replace(home.to_str().unwrap(), "~"));
        (output.lines().map(|line| format!("{}\n", steady(line))).collect(), code)
    }
}

/// A line without real durations, which differ between computers.
fn steady(line: &str) -> String {
    match line.rsplit_once(" of simulated time, ") {
        Some((before, took)) if took.ends_with(" of real time.") => {
            format!("{before} of simulated time, 30ms of real time.")
        }
        _ => line.to_owned(),
    }
}

fn block_as_it_is(block: &[&str]) -> Vec<String> {
    block.iter().map(|line| (*line).to_owned()).collect()
}

/// The lines of a page, without the output in its `console` blocks.
fn remove_output(page: &str) -> Vec<&str> {
    let mut is_console = false;
    let is_kept = |line: &&str| {
        let is_fence = line.starts_with("```");
        if is_fence {
            is_console = *line == "```console";
        }
        is_fence || !is_console || line.starts_with("$ ")
    };
    page.lines().map(str::trim).filter(is_kept).collect()
}
