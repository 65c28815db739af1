//! Logging in to a machine: a real SSH server on loopback, with its own keys.

use std::io::BufRead;
use std::io::BufReader;
use std::path::Path;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;

use crate::project::Project;
use crate::project::Ran;

const SSHD: &str = "/usr/sbin/sshd";

/// An SSH server that accepts one user's key.
struct Server {
    sshd: Child,
    port: u16,
    host_key: String,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.sshd.kill();
        let _ = self.sshd.wait();
    }
}

fn key(path: &Path) -> String {
    let made = Command::new("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-N", "", "-C", "", "-f"])
        .arg(path)
        .status()
        .unwrap();
    assert!(made.success());
    std::fs::read_to_string(path.with_extension("pub")).unwrap().trim().to_owned()
}

impl Server {
    /// `None`, with a message, if there is no SSH server on this computer, or it may not be started.
    fn start(project: &Project) -> Option<Self> {
        if !Path::new(SSHD).exists() || !rustix::process::getuid().is_root() {
            nix8s_lab::report_skipped(&format!("{SSHD} as root is needed (Debian: openssh-server)"));
            return None;
        }
        let at = |name: &str| project.path().join(name);
        let (user_key, host_key) = (key(&at("id")), key(&at("host")));
        project.write("authorized", user_key.as_bytes());
        std::fs::create_dir_all("/run/sshd").unwrap();
        // The kernel chooses a free port; it stays free until the server takes it a moment later.
        let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let settings = format!(
            "ListenAddress 127.0.0.1\nPort {port}\nHostKey {}\nAuthorizedKeysFile {}\nStrictModes no\nUsePAM no\n\
             PidFile none\nPermitRootLogin prohibit-password\nSetEnv PATH={}:/usr/bin:/bin:/usr/sbin:/sbin\n",
            at("host").display(),
            at("authorized").display(),
            at("bin").display(),
        );
        project.write("sshd_config", settings.as_bytes());
        let mut sshd = Command::new(SSHD)
            .args(["-D", "-e", "-f"])
            .arg(at("sshd_config"))
            .stdin(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stderr = BufReader::new(sshd.stderr.take().unwrap()).lines();
        let listens = stderr.by_ref().map_while(Result::ok).any(|line| line.contains("Server listening"));
        assert!(listens, "the SSH server does not start");
        // The rest of its output is not needed, but must be read.
        std::thread::spawn(move || stderr.for_each(drop));
        Some(Self { sshd, port, host_key })
    }

    /// Writes a configuration with this server as `w1`.
    fn configure(&self, project: &Project, more: &str) {
        let yaml = format!(
            "nodes:\n  metal: {{ install: {{ disk: /dev/sda }} }}\nclusters:\n  prod:\n    version: '1.34'\n    \
             provisioner: nixos-anywhere\n    members:\n      cp1: {{ node: metal, role: control-plane, ip: 10.0.0.11 }}\n      \
             w1:\n        node: metal\n        role: worker\n        ip: 10.0.0.21\n        ssh: {{ host: 127.0.0.1, port: {}, \
             keyFile: id{more} }}\nprovisioning:\n  nixos-anywhere: {{}}\n",
            self.port
        );
        project.write("nix8s.yaml", yaml.as_bytes());
    }
}

fn run(project: &Project, args: &[&str]) -> Ran {
    let mut command = project.command(args);
    command.env("PATH", "/usr/bin:/bin").env("XDG_RUNTIME_DIR", project.path());
    Ran::from(command.output().unwrap())
}

#[test]
fn a_machine_is_logged_in_to_only_if_its_host_key_is_known() {
    let project = Project::new("");
    let Some(server) = Server::start(&project) else { return };

    // Its host key is unknown, and there is no user to ask.
    server.configure(&project, "");
    let ran = run(&project, &["ssh", "w1", "--", "echo", "in"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (255, ""));
    assert!(ran.stderr.contains("Host key verification failed"), "{}", ran.stderr);

    // The user names the host key: only that one is accepted, and only if the machine shows it.
    let accept = |key: &str| run(&project, &["apply", "--accept-host-key", &format!("w1={key}")]);
    let ran = accept("SHA256:anothers");
    assert_eq!(ran.code, 4, "{}", ran.stderr);
    let shows = ran.stderr.split_whitespace().find(|word| word.starts_with("SHA256:")).unwrap().to_owned();
    assert!(accept(&shows).stderr.contains("host key SHA256:"));
    let ran = run(&project, &["ssh", "w1", "--", "echo", "in"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (0, "in\n"), "{}", ran.stderr);

    // The host key is in the configuration. Arguments are passed on unchanged.
    server.configure(&project, &format!(", hostKey: '{}'", server.host_key));
    let ran = run(&project, &["ssh", "w1", "--", "printf", "<%s>", "it's $HOME; \"x\"", "a\nb", ""]);
    assert_eq!(ran.stderr, "");
    assert_eq!((ran.code, ran.stdout.as_str()), (0, "<it's $HOME; \"x\"><a\nb><>"));

    // The exit code is that of the command.
    assert_eq!(run(&project, &["ssh", "prod-w1", "--", "sh", "-c", "exit 7"]).code, 7);
    // A single argument is a line for a shell.
    let ran = run(&project, &["ssh", "w1", "--", "echo one; echo two | tr o O"]);
    assert_eq!((ran.stdout.as_str(), ran.code), ("one\ntwO\n", 0), "{}", ran.stderr);
    let ran = run(&project, &["exec", "prod", "--role", "worker", "--", "echo one | tr o O; exit 3"]);
    assert!(ran.stdout.contains("One") && ran.code == 1, "{}", ran.stderr);

    // The command runs on all machines with a role.
    let ran = run(
        &project,
        &["exec", "--role", "worker", "-o", "json", "--", "sh", "-c", "echo out; echo err >&2; exit 3"],
    );
    assert_eq!(ran.code, 1, "{}", ran.stderr);
    let machines = &ran.json()["machines"];
    assert_eq!(machines.as_array().unwrap().len(), 1);
    assert_eq!(
        (&machines[0]["machine"], &machines[0]["status"], &machines[0]["stdout"], &machines[0]["stderr"]),
        (&"prod-w1".into(), &3.into(), &"out\n".into(), &"err\n".into())
    );
    let ran = run(&project, &["exec", "prod", "--role", "worker", "--", "echo", "$HOME"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (0, "prod-w1\n  $HOME\n"));

    // The configuration has another host key, so another machine is answering. The shared connection has ended by then.
    let other = key(&project.path().join("other"));
    server.configure(&project, &format!(", hostKey: '{other}'"));
    let sockets = project.path().join("nix8s");
    for socket in std::fs::read_dir(sockets).unwrap() {
        std::fs::remove_file(socket.unwrap().path()).unwrap();
    }
    let ran = run(&project, &["ssh", "w1", "--", "echo", "in"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (4, ""));
    assert!(ran.stderr.contains("the SSH host key of prod-w1 has changed"), "{}", ran.stderr);
    assert!(ran.stderr.contains("nix8s apply --accept-host-key prod-w1=SHA256:"), "{}", ran.stderr);
}

/// A machine has another address, and still the host key that it was given.
#[test]
fn a_machine_is_known_under_its_new_address() {
    let project = Project::new("");
    let Some(server) = Server::start(&project) else { return };
    server.configure(&project, "");
    // The entry that an installation writes.
    let known = format!("prod-w1,[127.0.0.1]:{} {} nix8s:prod-w1\n", server.port, server.host_key);
    project.write("state/prod/known_hosts", known.as_bytes());
    let yaml = std::fs::read_to_string(project.path().join("nix8s.yaml")).unwrap();
    project.write("nix8s.yaml", yaml.replace("host: 127.0.0.1", "host: localhost").as_bytes());
    let ran = run(&project, &["ssh", "w1", "--", "echo", "in"]);
    assert_eq!((ran.code, ran.stdout.as_str()), (0, "in\n"), "{}", ran.stderr);
}

/// Machines that run NixOS have `nixos-generate-config`.
#[test]
fn what_a_machine_is_made_of_becomes_a_file_of_the_project() {
    let project = Project::new("");
    let Some(server) = Server::start(&project) else { return };
    server.configure(&project, &format!(", hostKey: '{}'", server.host_key));
    let hardware = || run(&project, &["node", "hardware", "w1"]);
    let ran = hardware();
    assert_eq!(ran.code, 1, "{}", ran.stderr);
    assert!(ran.stderr.contains("must run NixOS"), "{}", ran.stderr);

    project.programs(&[("nixos-generate-config", "echo '# no words'; echo \"{ said = \\\"$*\\\"; }\"")]);
    let ran = hardware();
    assert_eq!((ran.code, ran.stdout.as_str()), (0, ""), "{}", ran.stderr);
    assert!(ran.stderr.starts_with("Wrote hardware/prod-w1.nix."), "{}", ran.stderr);
    let written = || std::fs::read_to_string(project.path().join("hardware/prod-w1.nix")).unwrap();
    insta::assert_snapshot!(written());

    // Disks that were partitioned without nix8s. A file that nix8s has written is replaced.
    project.disk();
    let yaml = std::fs::read_to_string(project.path().join("nix8s.yaml")).unwrap();
    project.write("nix8s.yaml", yaml.replace("disk: /dev/sda", "enable: false").as_bytes());
    let ran = hardware();
    assert_eq!(ran.code, 0, "{}", ran.stderr);
    assert!(
        ran.stderr.contains("prod-w1 does not report its boot loader: set boot.loader"),
        "{}",
        ran.stderr
    );
    let decrypted = "boot.initrd.luks.devices.\"crypted\".device = \"/dev/disk/by-uuid/c0ffee\";";
    assert!(written().contains(decrypted), "{}", written());

    // A file that a user has written is kept.
    project.write("hardware/prod-w1.nix", b"{ }\n");
    let ran = hardware();
    assert_eq!((ran.code, written().as_str()), (4, "{ }\n"), "{}", ran.stderr);
}

#[test]
fn flags_that_ssh_logs_and_exec_cannot_honour_are_refused() {
    let project = Project::new(crate::project::SMALL);
    for (args, why) in [
        (&["ssh", "w1", "--simulate"][..], "only with real machines"),
        (&["ssh", "w1", "-o", "json"], "not JSON"),
        (&["logs", "w1", "-o", "json"], "not JSON"),
        (&["exec", "--simulate", "--", "id"], "only with real machines"),
        (&["exec", "--role", "none", "--", "id"], "no such machines"),
        (&["exec"], "required"),
        (&["node", "hardware", "w1", "--simulate"], "only with real machines"),
        (&["ssh", "wq"], "there is no machine \"wq\""),
    ] {
        let ran = project.run(args);
        assert_eq!(ran.code, 64, "{args:?}");
        assert!(ran.stderr.contains(why), "{}", ran.stderr);
    }
}
