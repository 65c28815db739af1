//! A network for one test, in namespaces, for real DHCP and TFTP clients and firmware in QEMU.

use std::fs;
use std::path::Path;
use std::path::PathBuf;
use std::process::Command;

use nix8s_lab::Lab;
use tempfile::TempDir;

/// The DHCP settings of a server that is the only one on its network.
pub const FULL: &str = "{ range: 10.77.0.100-10.77.0.120, gateway: 10.77.0.1, dns: 10.77.0.1 }";

/// A project, with the files that a test creates.
pub struct Place {
    dir: TempDir,
    /// Has the programs, unless they are this computer's.
    lab: Option<Lab>,
}

/// The configuration: one machine that boots over the network, and one that the user installs.
const CONFIGURATION: &str = r#"
nodes:
  any: { role: control-plane, install: { disk: /dev/vda } }
provisioning:
  pxe:
    server: { interface: lan }
    dhcp: DHCP
clusters:
  lab:
    version: "1.34"
    members:
      one: { node: any, provisioner: pxe, ip: 10.77.0.11, network: { mac: "52:54:00:00:00:01" } }
      two: { node: any, role: worker, provisioner: manual, ip: 10.77.0.12, network: { mac: "52:54:00:00:00:02" } }
"#;

impl Place {
    /// A project with these DHCP settings.
    pub fn new(dhcp: &str) -> Self {
        Self::of(tempfile::tempdir().unwrap(), None, dhcp)
    }

    /// A project in a lab, which has virtual machines and more programs. `files` has an installer for them.
    pub fn in_lab(dhcp: &str) -> Option<Self> {
        let lab = Lab::with_bare_machines_or_skip()?;
        let dir = tempfile::tempdir_in(lab.home()).unwrap();
        let copied =
            lab.operator(Command::new("cp").args(["-r", "/srv"]).arg(dir.path().join("files"))).status();
        assert!(copied.unwrap().success());
        Some(Self::of(dir, Some(lab), dhcp))
    }

    fn of(dir: TempDir, lab: Option<Lab>, dhcp: &str) -> Self {
        fs::write(dir.path().join("nix8s.yaml"), CONFIGURATION.replace("DHCP", dhcp)).unwrap();
        Self { dir, lab }
    }

    /// Writes what the server and `report` need: an image that no machine could boot, and the root of its installer.
    pub fn with_installer(self) -> Self {
        for part in ["kernel", "initrd"] {
            self.put(&format!("files/installer/{part}"), "x");
        }
        self.put("root/etc/ssh/ssh_host_ed25519_key.pub", "ssh-ed25519 AAAAhost root@installer\n");
        self.put("root/proc/cpuinfo", "processor : 0\nvendor_id : GenuineIntel\n");
        self.put("root/proc/meminfo", "MemTotal: 32000000 kB\n");
        self
    }

    /// A path in the project.
    pub fn at(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    /// Writes a file.
    pub fn put(&self, path: &str, bytes: impl AsRef<[u8]>) {
        let path = self.at(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }

    /// Runs a script in its own network, and returns its output. If a program is missing, prints that and returns
    /// `None`.
    pub fn run(&self, needs: &[&str], script: &str) -> Option<String> {
        let missing = |program: &&&str| !is_there(program);
        if let Some(program) = ["unshare", "ip", "curl"].iter().chain(needs).find(missing) {
            nix8s_lab::report_skipped(&format!("{program} is not installed"));
            return None;
        }
        let whole = format!("{}\n{script}", include_str!("network.sh"));
        let mut command = Command::new("unshare");
        command
            .args((!is_root()).then_some("--map-root-user"))
            .args(["--net", "--mount", "--pid", "--mount-proc", "--fork", "--kill-child"])
            .args(["timeout", "600", "sh", "-c", &whole])
            .current_dir(self.dir.path())
            .env("NIX8S", env!("CARGO_BIN_EXE_nix8s"))
            .env("HOME", self.dir.path())
            .env("XDG_CONFIG_HOME", self.at(".config"))
            .env("NIX8S_STATE_DIR", self.at("state"))
            .env("PATH", format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap()));
        if let Some(lab) = &self.lab {
            let built = Path::new(env!("CARGO_BIN_EXE_nix8s")).parent().unwrap();
            command = lab.operator(
                command.env("PATH", format!("/usr/local/bin:/usr/sbin:/usr/bin:{}", built.display())),
            );
        }
        let output = command.output().unwrap();
        let [stdout, stderr] =
            [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        if stderr.contains("Operation not permitted") && !self.at("served").exists() {
            nix8s_lab::report_skipped(&format!("networks cannot be made here: {}", stderr.trim()));
            return None;
        }
        let served = fs::read_to_string(self.at("served")).unwrap_or_default();
        assert!(output.status.success(), "{stdout}\n{stderr}\nserved:\n{served}");
        Some(stdout)
    }

    /// What the server printed.
    pub fn served(&self) -> String {
        fs::read_to_string(self.at("served")).unwrap()
    }
}

fn is_root() -> bool {
    rustix::process::getuid().is_root()
}

/// Whether a program, or a file with this absolute path, exists.
pub fn is_there(name: &str) -> bool {
    let path = std::env::var("PATH").unwrap_or_default() + ":/usr/sbin:/sbin";
    name.starts_with('/') && Path::new(name).exists()
        || path.split(':').any(|dir| Path::new(dir).join(name).is_file())
}
