//! The PID, mount and network namespaces of a lab, which end with the lab.

use std::io::BufRead;
use std::io::BufReader;
use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Child;
use std::process::Command;
use std::process::Output;
use std::process::Stdio;
use std::sync::mpsc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use rustix::process::Pid;
use rustix::process::Signal;
use rustix::process::kill_process;

use crate::error::LabError;

/// How often a running command is sent SIGCONT, in case it was stopped.
const RESUME_INTERVAL: Duration = Duration::from_millis(200);

/// Namespaces, and the process outside that cleans up after them.
///
/// A lab leaves nothing in the computer's own namespaces, except a directory and a control group while it
/// runs. The first process of the namespaces reads from a pipe: it ends when this program does, for any
/// reason.
#[derive(Debug)]
pub struct Namespaces {
    guard: Child,
    /// The process id of the lab's init process, as seen from outside the namespaces.
    init: u32,
}

impl Namespaces {
    /// Creates the namespaces. The base root file system is never written to.
    pub fn new(directory: &Path, base: &Path) -> Result<Self, LabError> {
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "sh", "-c", include_str!("script/guard.sh"), "guard"])
            .arg(directory)
            .arg(base);
        command.env("INIT", include_str!("script/init.sh"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // A signal to this program's process group must not end the process that cleans up.
        command.process_group(0);
        let mut guard =
            command.spawn().map_err(|cause| LabError::Program { program: "unshare".to_owned(), cause })?;
        let mut line = String::new();
        let read = BufReader::new(guard.stdout.take().expect("it is piped")).read_line(&mut line);
        if let (Ok(_), Ok(init)) = (read, line.trim().parse()) {
            return Ok(Self { guard, init });
        }
        drop(guard.stdin.take());
        let mut output = String::new();
        let _ = guard.stderr.take().expect("it is piped").read_to_string(&mut output);
        let _ = guard.wait();
        Err(LabError::Failed { what: "make the lab's namespaces".to_owned(), output })
    }

    /// The process id of the lab's init process, as seen from outside the namespaces.
    pub fn init_pid(&self) -> u32 {
        self.init
    }

    /// Returns a command that runs inside the namespaces. The processes that it starts end with the lab.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.init.to_string(), "--mount", "--net", "--pid", "--ipc", "--uts"]);
        command.args(["--", program]).stdin(Stdio::null());
        command
    }

    /// Runs a shell script inside the namespaces, and returns its output.
    pub fn run_script(&self, what: &str, script: &str, arguments: &[&str]) -> Result<String, LabError> {
        let output = self.run_to_completion(self.command("sh").args(["-c", script, "sh"]).args(arguments))?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(LabError::Failed { what: what.to_owned(), output: stderr })
    }

    /// Runs a command until it ends.
    pub fn run_to_completion(&self, command: &mut Command) -> Result<Output, LabError> {
        let failed = |cause| LabError::Program { program: "nsenter".to_owned(), cause };
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(failed)?;
        // A host that shuts down suspends its processes before it kills them, and nsenter is suspended with its child. Until
        // nsenter resumes, it holds the host's mounts, so the host cannot start again.
        let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
        let (over, is_over) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while is_over.recv_timeout(RESUME_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let _ = pid.map(|pid| kill_process(pid, Signal::CONT));
                }
            });
            let output = child.wait_with_output();
            drop(over);
            output.map_err(failed)
        })
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        // The first process notices the end of its input, and the guard then removes the rest.
        drop(self.guard.stdin.take());
        let _ = self.guard.wait();
    }
}
