//! A real SSH server on loopback, with its own keys and its own /var/lib.

use std::io::BufRead;
use std::io::BufReader;
use std::path::Path;
use std::process::Child;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::Mutex;
use std::time::Duration;

use nix8s_core::model::MachineName;
use nix8s_core::model::Ssh;
use nix8s_core::tool::Command;
use nix8s_core::tool::Host;
use tempfile::TempDir;

use super::super::Machines;
use super::super::Processes;

const SSHD: &str = "/usr/sbin/sshd";

/// A program that is killed at the end of the test.
pub(super) struct Running(pub(super) Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// An SSH server that accepts one key.
pub(super) struct Server {
    pub(super) sshd: Running,
    pub(super) directory: TempDir,
    pub(super) port: u16,
    pub(super) log: Arc<Mutex<Vec<String>>>,
}

/// Chosen by the kernel; it stays free until a server takes it a moment later.
pub(super) fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

pub(super) fn key(path: &Path) {
    let _ = std::fs::remove_file(path);
    let mut made = std::process::Command::new("ssh-keygen");
    made.args(["-q", "-t", "ed25519", "-N", "", "-C", "", "-f"]).arg(path);
    assert!(made.status().unwrap().success());
}

impl Server {
    /// `None`, with a message, if there is no SSH server on this computer, or it may not be started.
    pub(super) fn start() -> Option<Self> {
        Self::with("")
    }

    /// Starts a server with more settings (`sshd_config`(5)), if [`Self::start`] could start one.
    pub(super) fn with(settings: &str) -> Option<Self> {
        if !Path::new(SSHD).exists() || !rustix::process::getuid().is_root() {
            nix8s_lab::report_skipped(&format!("{SSHD} as root is needed (Debian: openssh-server)"));
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        for name in ["id", "host"] {
            key(&directory.path().join(name));
        }
        std::fs::create_dir_all("/run/sshd").unwrap();
        let port = free_port();
        std::fs::write(directory.path().join("settings"), settings).unwrap();
        let (sshd, log) = serve(directory.path(), port);
        Some(Self { sshd: Running(sshd), directory, port, log })
    }

    pub(super) fn at(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// Starts the same machine with another host key.
    pub(super) fn lie(&mut self) {
        let _ = self.sshd.0.kill();
        let _ = self.sshd.0.wait();
        key(&self.directory.path().join("host"));
        let (sshd, log) = serve(self.directory.path(), self.port);
        (self.sshd, self.log) = (Running(sshd), log);
    }

    /// How it is reached; `is_known`: whether its host key is in the configuration.
    pub(super) fn ssh(&self, is_known: bool) -> Ssh {
        let host_key = is_known.then(|| std::fs::read_to_string(self.at("host.pub")).unwrap());
        Ssh {
            port: self.port,
            key_file: Some(self.at("id")),
            host_key,
            ..Ssh::for_root(Some("127.0.0.1".to_owned()))
        }
    }

    pub(super) fn machines(&self) -> Machines {
        Machines::new(
            Processes::in_directory(self.directory.path().to_owned()),
            self.directory.path().join("state"),
        )
    }

    pub(super) fn fingerprint(&self) -> String {
        let listed =
            std::process::Command::new("ssh-keygen").args(["-l", "-f", &self.at("host.pub")]).output();
        let listed = String::from_utf8(listed.unwrap().stdout).unwrap();
        listed.split_whitespace().nth(1).unwrap().to_owned()
    }

    pub(super) fn logins(&self) -> usize {
        self.log.lock().unwrap().iter().filter(|line| line.contains("Accepted publickey")).count()
    }
}

/// Its /var/lib is a tmpfs, so that the test writes nothing to the computer that it runs on.
pub(super) fn serve(directory: &Path, port: u16) -> (Child, Arc<Mutex<Vec<String>>>) {
    let at = |name: &str| directory.join(name).display().to_string();
    let settings = format!(
        "ListenAddress 127.0.0.1\nPort {port}\nHostKey {}\nAuthorizedKeysFile {}\nStrictModes no\nUsePAM no\nPidFile none\n\
         SetEnv PATH={}:/usr/sbin:/usr/bin:/sbin:/bin\nInclude {}\n",
        at("host"),
        at("id.pub"),
        at("programs"),
        at("settings")
    );
    std::fs::write(directory.join("sshd_config"), settings).unwrap();
    let own = "mount -t tmpfs none /var/lib && exec \"$@\"";
    let mut sshd = std::process::Command::new("unshare")
        .args(["--mount", "sh", "-c", own, "sh", SSHD, "-D", "-e", "-f", &at("sshd_config")])
        .stdin(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(sshd.stderr.take().unwrap()).lines().map_while(Result::ok);
    let listens = lines.any(|line| line.contains("Server listening"));
    assert!(listens, "the SSH server does not start");
    let log = Arc::new(Mutex::new(Vec::new()));
    let heard = Arc::clone(&log);
    std::thread::spawn(move || lines.for_each(|line| heard.lock().unwrap().push(line)));
    (sshd, log)
}

pub(super) fn name() -> MachineName {
    "w1".parse().unwrap()
}

pub(super) fn on(ssh: &Ssh, argv: &[&str]) -> Command {
    let on = Host::Machine { name: name(), ssh: ssh.clone() };
    Command { on, ..Command::local(argv.iter().copied(), Duration::from_secs(60)) }
}
