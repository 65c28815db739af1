//! The machine that this program runs on: its files and programs.

use std::fs;
use std::io;
use std::io::Write;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;
use std::process::Stdio;

use crate::file;
use nix8s_core::model::StorePath;
use nix8s_core::model::switch;
use nix8s_core::model::switch::BootFiles;
use nix8s_core::model::switch::Inhibitors;
use nix8s_core::state::observed::Probe;
use nix8s_core::tool::last_lines;
use nix8s_core::tool::on_node;

use super::failed;
use crate::error::NodeError;

/// The link to the system that boots by default.
pub const PROFILE: &str = "/nix/var/nix/profiles/system";

/// The link to the running system.
const RUNNING: &str = "/run/current-system";

/// The link to the system that was booted.
const BOOTED: &str = "/run/booted-system";

/// The directories of NixOS's programs. They are missing from the PATH of processes that systemd starts, because systemd's PATH is
/// fixed at compile time.
const PROGRAMS: &str = "/run/current-system/sw/bin:/nix/var/nix/profiles/system/sw/bin";

pub struct Machine {
    root: PathBuf,
}

impl Machine {
    /// Creates a machine whose files are below `root`. Only tests use a root other than `/`.
    pub fn new(root: PathBuf) -> Self {
        Self { root }
    }

    /// Resolves an absolute path on the machine against the root directory.
    pub fn resolve_path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// The facts that the machine reports about itself.
    pub fn probe(&self) -> Result<Probe, NodeError> {
        let root = if self.root == Path::new("/") { "" } else { self.root.to_str().unwrap_or_default() };
        let output =
            Command::new("sh").args(["-c", on_node::PROBE, "probe", root]).stdin(Stdio::null()).output();
        let output = output.map_err(|error| failed("could not run sh").because(error))?;
        on_node::parse_probe(&String::from_utf8_lossy(&output.stdout))
            .map_err(|error| failed(error.to_string()))
    }

    /// The system that runs.
    pub fn running_system(&self) -> Result<StorePath, NodeError> {
        self.resolve_system_link(RUNNING)
            .ok_or_else(|| failed(format!("{RUNNING} is not a link to a system: this is not NixOS")))
    }

    /// The system that boots by default, if the profile has one.
    pub fn default_system(&self) -> Option<StorePath> {
        self.resolve_system_link(PROFILE)
    }

    /// Resolves a symlink to the store path of a system. The store is below the same root directory.
    fn resolve_system_link(&self, link: &str) -> Option<StorePath> {
        let found = fs::canonicalize(self.resolve_path(link)).ok()?;
        let root = fs::canonicalize(&self.root).ok()?;
        let path = Path::new("/").join(found.strip_prefix(root).ok()?);
        path.starts_with("/nix/store").then(|| StorePath::new(&path.display().to_string()))
    }

    /// The id of the current boot.
    pub fn boot_id(&self) -> Result<String, NodeError> {
        const PATH: &str = "/proc/sys/kernel/random/boot_id";
        let id = fs::read_to_string(PATH)
            .map_err(|error| failed(format!("could not read {PATH}")).because(error))?;
        Ok(id.trim().to_owned())
    }

    /// The kernel and initrd that were booted.
    pub fn read_booted_kernel(&self) -> BootFiles {
        self.read_boot_links(&self.resolve_path(BOOTED))
    }

    /// The kernel and initrd that a system would boot.
    pub fn read_system_kernel(&self, system: &StorePath) -> BootFiles {
        self.read_boot_links(&self.resolve_path(system.as_str()))
    }

    /// Whether NixOS would refuse to switch from the running system to `wanted` without a reboot. As in NixOS, an unreadable
    /// `switch-inhibitors` file does not prevent the switch.
    pub fn is_switch_inhibited(&self, wanted: &StorePath) -> bool {
        let of = |system: &str| -> Inhibitors {
            let text =
                fs::read_to_string(self.resolve_path(system).join("switch-inhibitors")).unwrap_or_default();
            serde_json::from_str(&text).unwrap_or_default()
        };
        switch::is_inhibited(&of(RUNNING), &of(wanted.as_str()))
    }

    fn read_boot_links(&self, system: &Path) -> BootFiles {
        let link = |name: &str| {
            let at = system.join(name);
            match fs::read_link(&at) {
                Ok(target) => Some(target.display().to_string()),
                Err(_) => fs::read_to_string(&at).ok(),
            }
        };
        BootFiles { links: ["kernel", "initrd", "kernel-modules", "kernel-params"].map(link).to_vec() }
    }

    /// Writes a file atomically, with mode 0600. The file is durable when this returns.
    pub fn write(&self, path: &str, bytes: &[u8]) -> io::Result<()> {
        self.write_with_mode(path, file::PRIVATE, bytes)
    }

    /// Writes a file atomically. The file has this mode from the moment that it appears.
    pub fn write_with_mode(&self, path: &str, mode: u32, bytes: &[u8]) -> io::Result<()> {
        file::replace(&self.resolve_path(path), mode, bytes)
    }

    /// Runs a program that must succeed.
    pub fn run(&self, argv: &[&str]) -> Result<(), NodeError> {
        match self.run_for_status(argv)? {
            0 => Ok(()),
            status => Err(failed(format!("{} exited with status {status}", argv[0]))),
        }
    }

    /// Runs a program, and returns its exit status. Its output goes to stderr, because stdout is reserved for the response to
    /// nix8s.
    pub fn run_for_status(&self, argv: &[&str]) -> Result<i32, NodeError> {
        self.run_redirected(argv, io::stderr().into())
    }

    /// Runs a program whose stdout is the response to nix8s, and returns its exit status.
    pub fn run_with_stdout(&self, argv: &[&str]) -> Result<i32, NodeError> {
        self.run_redirected(argv, Stdio::inherit())
    }

    fn run_redirected(&self, argv: &[&str], stdout: Stdio) -> Result<i32, NodeError> {
        let cannot = |error| failed(format!("could not run {}", argv[0])).because(error);
        let mut command = Command::new(argv[0]);
        command.args(&argv[1..]).env("PATH", build_search_path(std::env::var("PATH").ok().as_deref()));
        let ended = command.stdin(Stdio::null()).stdout(stdout).status();
        Ok(ended.map_err(cannot)?.code().unwrap_or(137))
    }

    /// The output of a program; `None` if it fails.
    pub fn capture_stdout(&self, argv: &[&str]) -> Option<String> {
        let mut command = Command::new(argv[0]);
        command.args(&argv[1..]).env("PATH", build_search_path(std::env::var("PATH").ok().as_deref()));
        let output = command.stdin(Stdio::null()).output().ok().filter(|output| output.status.success())?;
        String::from_utf8(output.stdout).ok()
    }

    /// Runs a program as a systemd service with these properties (options of systemd-run), so that it survives this process and
    /// the ssh connection. Returns the exit status and the last lines of output. The output goes to the journal, and is printed
    /// from there. `--pipe` of systemd-run is not used: the pipe breaks with the connection, and programs die when they cannot
    /// write to it.
    pub fn run_as_service(
        &self,
        unit: &str,
        properties: &[&str],
        argv: &[&str],
    ) -> Result<(i32, String), NodeError> {
        // A unique syslog identifier selects this run's lines: the unit's journal also has the lines of earlier runs.
        let name = format!("{unit}-{}", std::process::id());
        let identifier = format!("--property=SyslogIdentifier={name}");
        let how = [
            "systemd-run",
            "--quiet",
            "--collect",
            "--wait",
            "--service-type=exec",
            "--unit",
            unit,
            &identifier,
        ];
        let status = self.run_for_status(&[&how[..], properties, argv].concat())?;
        // Nothing depends on the result, and a rollback must not wait for a journal that hangs.
        let _ = self.run_for_status(&["timeout", "10", "journalctl", "--sync"]);
        let identifier = format!("--identifier={name}");
        let show = [
            "timeout",
            "10",
            "journalctl",
            "--quiet",
            "--no-pager",
            "--boot",
            "--output=cat",
            LINES,
            &identifier,
        ];
        let log = self.capture_stdout(&show).unwrap_or_default();
        // The ssh connection may be gone.
        let _ = io::stderr().write_all(log.as_bytes());
        Ok((status, last_lines(&log)))
    }

    /// The last lines that a unit has logged since the machine booted.
    pub fn read_log_tail(&self, unit: &str) -> String {
        let show = [
            "timeout",
            "10",
            "journalctl",
            "--quiet",
            "--no-pager",
            "--boot",
            "--output=cat",
            LINES,
            "--unit",
            unit,
        ];
        last_lines(&self.capture_stdout(&show).unwrap_or_default())
    }
}

/// How many lines of a service's output are printed.
const LINES: &str = "--lines=50";

/// The PATH for programs; NixOS's own directories are last.
pub fn build_search_path(of_this_process: Option<&str>) -> String {
    match of_this_process {
        None | Some("") => PROGRAMS.to_owned(),
        Some(path) => format!("{path}:{PROGRAMS}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_directories_of_kubeadm_do_not_count_as_state() {
        let directory = tempfile::tempdir().unwrap();
        let pki = directory.path().join("etc/kubernetes/pki");
        fs::create_dir_all(&pki).unwrap();
        let machine = Machine::new(directory.path().to_owned());
        assert!(!machine.probe().unwrap().distribution_state);
        fs::write(pki.join("ca.crt"), "").unwrap();
        assert!(machine.probe().unwrap().distribution_state);
    }

    #[test]
    fn the_directories_of_nixos_are_added_to_the_path_of_systemd() {
        let programs = "/run/current-system/sw/bin:/nix/var/nix/profiles/system/sw/bin";
        assert_eq!(build_search_path(None), programs);
        assert_eq!(
            build_search_path(Some("/nix/store/x-systemd/bin")),
            format!("/nix/store/x-systemd/bin:{programs}")
        );
    }
}
