//! Runs programs on this computer: each in its own process group, which is killed when the program ends.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use nix8s_core::tool::Command;
use nix8s_core::tool::FILES;
use nix8s_core::tool::Host;
use nix8s_core::tool::Output;
use nix8s_core::tool::PROGRAMS;
use nix8s_core::tool::SHORT_TIMEOUT;
use nix8s_core::tool::script::is_user_command;
use nix8s_core::tool::ssh::wrapper;
use tokio::io::AsyncBufReadExt;
use tokio::io::AsyncRead;
use tokio::io::AsyncReadExt;
use tokio::io::BufReader;
use tokio::process::Child;
use tokio::process::ChildStdin;

use super::group::GRACE;
use super::group::Group;
use super::group::StopMethod;
use super::input::Input;
use super::input::InputPipe;
use super::leftover::ProcessRecord;
use super::private;
use super::private::PrivateDir;
use super::trace::TracedProgram;
use crate::port::Exec;
use crate::port::ExecError;
use crate::port::Store;
use crate::state::layout;

/// How many bytes are kept from the end of any program's stderr, and of the stdout of a user's program.
pub(super) const TAIL_MAX: usize = 64 * 1024;

/// How long output is still read after a program has ended: processes that keep its pipes open have left its process
/// group.
const PIPE_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs programs on this computer.
pub struct Processes {
    directory: PathBuf,
    record: Option<Arc<dyn Store>>,
}

impl Processes {
    /// Runs programs in this directory.
    pub fn in_directory(directory: PathBuf) -> Self {
        Self { directory, record: None }
    }

    /// The working directory of the programs.
    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Runs programs in this directory, and records users' programs and other long-running programs in a state directory while
    /// they run.
    pub fn with_process_records(directory: PathBuf, store: Arc<dyn Store>) -> Self {
        Self { directory, record: Some(store) }
    }
}

/// Runs a command that is never asked to stop.
pub(super) async fn run_to_completion(exec: &impl Exec, command: &Command) -> Result<Output, ExecError> {
    let never = Box::pin(std::future::pending());
    let ended = exec.run_until(command, never).await;
    ended.expect("only a stop leaves no answer, and none is asked for")
}

#[async_trait]
impl Exec for Processes {
    async fn run(&self, command: &Command) -> Result<Output, ExecError> {
        run_to_completion(self, command).await
    }

    async fn run_until(
        &self,
        command: &Command,
        stop: BoxFuture<'_, ()>,
    ) -> Option<Result<Output, ExecError>> {
        let input = match &command.stdin {
            Some(text) => Input::Whole(text.expose().as_bytes()),
            None => Input::None,
        };
        Some(self.run_with_input(command, input, stop).await?.map(|ended| ended.output))
    }
}

/// How a program ended.
pub(super) struct FinishedProcess {
    /// The program's output.
    pub(super) output: Output,
    /// Whether the program has read none of its input.
    pub(super) has_read_nothing: bool,
}

/// Receives each line of a program's standard error at once, and says whether the line belongs in the program's output.
type LineFilter<'a> = &'a (dyn Fn(&str) -> bool + Sync);

impl Processes {
    /// Runs a command that reports its progress on standard error.
    pub(super) async fn run_filtering_stderr(
        &self,
        command: &Command,
        filter: LineFilter<'_>,
    ) -> Result<Output, ExecError> {
        let ended =
            self.run_with_input_and_filter(command, Input::None, Some(filter), std::future::pending()).await;
        ended.expect("only a stop leaves no answer, and none is asked for").map(|ended| ended.output)
    }

    /// Runs a command on this computer with this stdin, even if the command names a machine.
    pub(super) async fn run_with_input(
        &self,
        command: &Command,
        input: Input<'_>,
        stop: impl Future<Output = ()> + Unpin + Send,
    ) -> Option<Result<FinishedProcess, ExecError>> {
        self.run_with_input_and_filter(command, input, None, stop).await
    }

    async fn run_with_input_and_filter(
        &self,
        command: &Command,
        input: Input<'_>,
        filter: Option<LineFilter<'_>>,
        stop: impl Future<Output = ()> + Unpin + Send,
    ) -> Option<Result<FinishedProcess, ExecError>> {
        let failed = |stderr: String| {
            let output = Output { status: 126, stdout: String::new(), stderr };
            Some(Ok(FinishedProcess { output, has_read_nothing: true }))
        };
        let log = match self.create_log(command) {
            Ok(log) => log,
            Err(error) => return failed(format!("could not create the command's log: {error}")),
        };
        let saved = match command.saves.as_ref().map(create_output_file).transpose() {
            Ok(saved) => saved,
            Err(error) => return failed(format!("could not save the command's output: {error}")),
        };
        match RunningProcess::start(command, input, &self.directory, self.record.as_ref()) {
            Ok(running) => {
                let taken = OutputSinks { log: log.as_ref(), saved: saved.as_ref(), filter };
                let ended = running.wait_for_exit(command, input, taken, stop).await?;
                ended.map_or_else(
                    |error| failed(format!("could not wait for {}: {error}", program_name(command))),
                    |ended| Some(Ok(ended)),
                )
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Some(Err(ExecError::Missing { program: program_name(command).to_owned() }))
            }
            Err(error) => failed(format!("could not start {}: {error}", program_name(command))),
        }
    }
}

impl Processes {
    /// Creates the log of a command, if it has one, readable only by the user.
    fn create_log(&self, command: &Command) -> io::Result<Option<File>> {
        let root = self.record.as_ref().and_then(|store| store.root());
        let (Some(root), Some(machine)) = (root, &command.log) else { return Ok(None) };
        let path = root.join(layout::install_log_path(machine));
        if let Some(directory) = path.parent() {
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        }
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(0o600).open(path).map(Some)
    }
}

/// Creates the file for a program's output.
fn create_output_file(path: impl AsRef<Path>) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// The files for the output of a program that does not write to pipes.
const STDOUT: &str = "stdout";
const STDERR: &str = "stderr";

/// The last bytes of a file; none if it cannot be read.
fn read_file_tail(path: &Path, max: usize) -> String {
    let bytes = std::fs::read(path).unwrap_or_default();
    String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(max)..]).into_owned()
}

/// Files that receive a program's output.
struct OutputSinks<'a> {
    /// Receives all output.
    log: Option<&'a File>,
    /// Receives standard output.
    saved: Option<&'a File>,
    /// Receives standard error.
    filter: Option<LineFilter<'a>>,
}

fn program_name(command: &Command) -> &str {
    command.argv.first().map(String::as_str).unwrap_or_default()
}

/// Expands `~/` in an argument of nixos-anywhere, which copies the files that it is given. ssh expands such paths itself.
fn expand_home(command: &Command, word: String, home: &str) -> String {
    let copies = command.argv.first().is_some_and(|program| program == "nixos-anywhere");
    match word.strip_prefix("~/") {
        Some(rest) if copies => format!("{home}/{rest}"),
        _ => word,
    }
}

/// A running program. Dropping it kills its process group and removes its files.
struct RunningProcess {
    child: Child,
    group: Group,
    pipe: Option<(ChildStdin, InputPipe)>,
    _record: Option<ProcessRecord>,
    files: Option<PrivateDir>,
    traced: TracedProgram,
}

impl RunningProcess {
    fn start(
        command: &Command,
        input: Input<'_>,
        directory: &Path,
        record: Option<&Arc<dyn Store>>,
    ) -> io::Result<Self> {
        // If nix8s is killed, a program's next write to a pipe kills the program. So a program that has to finish its work writes
        // to files.
        let writes = command.finishes_in.is_some();
        let needs_files = writes || !command.files.is_empty();
        let files = needs_files.then(|| PrivateDir::with_files(&command.files)).transpose()?;
        let output = |name: &str| match &files {
            Some(files) if writes => create_output_file(files.path().join(name)).map(Stdio::from),
            _ => Ok(Stdio::piped()),
        };
        let put = |word: &String| match &files {
            Some(files) => word.replace(FILES, &files.root().display().to_string()),
            None => word.clone(),
        };
        let environment = command
            .environment
            .iter()
            .map(|(name, value)| (name, if value.starts_with(FILES) { put(value) } else { value.clone() }));
        let home = std::env::var("HOME").unwrap_or_default();
        let argv: Vec<String> =
            command.argv.iter().map(put).map(|word| expand_home(command, word, &home)).collect();
        let (program, arguments) = argv.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let (stdin, pipe) = match input {
            Input::None => (Stdio::null(), None),
            Input::Whole(_) | Input::Open(_) | Input::AndFile(..) | Input::AndBytes(..) => {
                let (theirs, managed, left) = InputPipe::create()?;
                (theirs, Some((managed, left)))
            }
        };
        let mut child = tokio::process::Command::new(program);
        if let Some(files) = files.as_ref().filter(|files| files.root().join(PROGRAMS).is_dir()) {
            // The search in the PATH would silently skip the wrapper that makes ssh verify host keys.
            if !private::is_executable(&files.root().join(wrapper::format_wrapper_path())) {
                let directory = files.path().display();
                return Err(io::Error::other(format!(
                    "programs may not run in {directory}: set XDG_RUNTIME_DIR to a directory without noexec"
                )));
            }
            child.env("PATH", prepend_to_path(&files.root().join(PROGRAMS)));
        }
        child
            .args(arguments)
            .envs(environment)
            .current_dir(directory)
            .stdin(stdin)
            .stdout(output(STDOUT)?)
            .stderr(output(STDERR)?);
        let ending =
            if command.finishes_in.is_some() { StopMethod::InterruptLeader } else { StopMethod::Terminate };
        let traced = TracedProgram::begin(child.as_std());
        let (child, group) =
            Group::spawn(&mut child, ending).inspect_err(|error| traced.record_end(Err(error)))?;
        let record = match (group.leader(), record) {
            (Some(id), Some(store)) if may_outlive_nix8s(command) => {
                Some(ProcessRecord::new(store, id, command.finishes_in)?)
            }
            _ => None,
        };
        Ok(Self { child, group, pipe, _record: record, files, traced })
    }

    /// Waits until the program exits; `None` if the program was stopped.
    async fn wait_for_exit(
        mut self,
        command: &Command,
        input: Input<'_>,
        OutputSinks { log, saved, filter }: OutputSinks<'_>,
        stop: impl Future<Output = ()> + Unpin + Send,
    ) -> Option<io::Result<FinishedProcess>> {
        let answer = if saved.is_some() { 0 } else { choose_stdout_limit(command) };
        let stdout_tail = Tail {
            must_be_complete: saved.is_none() && !is_user_command(command),
            ..Tail::new(answer, saved.or(log))
        };
        let complained = Tail::new(TAIL_MAX, log);
        let (stdout, stderr) = (self.child.stdout.take(), self.child.stderr.take());
        let mut read = std::pin::pin!(async {
            tokio::join!(stdout_tail.read(stdout), complained.read_lines(stderr, filter))
        });
        let (stdin, left) = self.pipe.take().unzip();
        let mut write = std::pin::pin!(async {
            if let (Some(stdin), Some(left)) = (stdin, &left) {
                left.feed(stdin, input).await;
            }
        });
        let (mut is_read, mut is_written) = (false, false);
        let mut stop = stop;
        let status = loop {
            tokio::select! {
                biased;
                // Each of these futures can be dropped and created again: the child keeps its status, and the tails
                // keep what they have read.
                status = self.child.wait() => break status,
                _ = &mut read, if !is_read => is_read = true,
                () = &mut write, if !is_written => is_written = true,
                () = &mut stop => {
                    self.group.ask_to_end();
                    let patience = command.finishes_in.unwrap_or(GRACE);
                    let _ = tokio::time::timeout(patience, self.child.wait()).await;
                    return None;
                }
            }
        };
        self.traced.record_end(status.as_ref().copied());
        // Processes that the program left running are killed too.
        self.group.kill();
        if !is_read {
            let _ = tokio::time::timeout(PIPE_DRAIN_TIMEOUT, read).await;
        }
        let has_read_nothing = left.as_ref().is_none_or(InputPipe::is_unread);
        let written = |name: &str, max: usize| {
            let files = self.files.as_ref().filter(|_| command.finishes_in.is_some())?;
            Some(read_file_tail(&files.path().join(name), max))
        };
        Some(status.map(|status| {
            if stdout_tail.has_overflowed() {
                let stderr = format!("its output exceeds the limit of {} MiB", answer >> 20);
                return FinishedProcess {
                    output: Output { status: 1, stdout: String::new(), stderr },
                    has_read_nothing,
                };
            }
            let stdout = written(STDOUT, answer).unwrap_or_else(|| stdout_tail.text());
            let stderr = written(STDERR, TAIL_MAX).unwrap_or_else(|| complained.text());
            let output = Output { status: to_exit_code(status), stdout, stderr };
            FinishedProcess { output, has_read_nothing }
        }))
    }
}

/// The PATH with a directory in front.
fn prepend_to_path(directory: &Path) -> OsString {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut all = directory.as_os_str().to_owned();
    all.push(":");
    all.push(path);
    all
}

/// Whether a program would keep running for long if nix8s were killed. A command on a machine ends with its connection, whose
/// other end this process holds.
fn may_outlive_nix8s(command: &Command) -> bool {
    is_user_command(command) || (command.on == Host::Here && command.timeout > SHORT_TIMEOUT)
}

fn choose_stdout_limit(command: &Command) -> usize {
    if is_user_command(command) { TAIL_MAX } else { command.stdout_max }
}

/// The exit status as shells report it: 128 plus the signal that killed it.
fn to_exit_code(status: ExitStatus) -> i32 {
    status.code().or_else(|| status.signal().map(|signal| 128 + signal)).unwrap_or(1)
}

/// The last bytes of what a program writes.
struct Tail<'a> {
    max: usize,
    /// Whether the output is parsed, so that its end alone would be misread.
    must_be_complete: bool,
    bytes: Mutex<Vec<u8>>,
    /// The file that receives the complete output.
    log: Option<&'a File>,
}

impl<'a> Tail<'a> {
    fn new(max: usize, log: Option<&'a File>) -> Self {
        Self { max, must_be_complete: false, bytes: Mutex::new(Vec::new()), log }
    }

    fn has_overflowed(&self) -> bool {
        self.must_be_complete && self.bytes.lock().unwrap_or_else(PoisonError::into_inner).len() > self.max
    }

    async fn read_lines(&self, from: Option<impl AsyncRead + Unpin>, filter: Option<LineFilter<'_>>) {
        let Some(filter) = filter else { return self.read(from).await };
        let Some(from) = from else { return };
        let (mut from, mut line) = (BufReader::new(from), Vec::new());
        while let Ok(1..) = from.read_until(b'\n', &mut line).await {
            if filter(String::from_utf8_lossy(&line).trim_end()) {
                self.read(Some(line.as_slice())).await;
            }
            line.clear();
        }
    }

    async fn read(&self, from: Option<impl AsyncRead + Unpin>) {
        let Some(mut from) = from else { return };
        let mut buffer = vec![0; 16 * 1024];
        while let Ok(read @ 1..) = from.read(&mut buffer).await {
            if let Some(mut log) = self.log {
                // An error of the log must not interrupt the program.
                let _ = log.write_all(&buffer[..read]);
            }
            let mut bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
            bytes.extend_from_slice(&buffer[..read]);
            if self.must_be_complete && bytes.len() > self.max {
                // Closing the pipe ends the program.
                return;
            }
            // Up to twice the limit is kept, so that the buffer is not moved for each chunk.
            if bytes.len() > self.max.saturating_mul(2) {
                let skip = bytes.len() - self.max;
                bytes.drain(..skip);
            }
        }
    }

    fn text(&self) -> String {
        let bytes = self.bytes.lock().unwrap_or_else(PoisonError::into_inner);
        let skip = bytes.len().saturating_sub(self.max);
        String::from_utf8_lossy(&bytes[skip..]).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_in_the_users_home_are_expanded_for_nixos_anywhere() {
        let of = |program: &str, word: &str| {
            let command = Command::local([program], Duration::from_secs(1));
            expand_home(&command, word.to_owned(), "/root")
        };
        assert_eq!(of("nixos-anywhere", "~/.ssh/deploy"), "/root/.ssh/deploy");
        assert_eq!(of("nixos-anywhere", "/keys/~/deploy"), "/keys/~/deploy");
        assert_eq!(of("./announce.sh", "~/x"), "~/x");
    }
}
