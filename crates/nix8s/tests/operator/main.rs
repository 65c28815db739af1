//! The operator at a real API server (development/lab.md), with the rights that its manifests give it. Machines are simulated, or hosts of
//! the lab. As root on Linux; otherwise SKIPPED.

#![expect(clippy::unwrap_used, reason = "a test says by a panic that it failed")]

mod clusters;
mod configuration;
mod faults;
mod git;
mod many;
mod older;
mod own_flake;
mod pod;
mod procedures;
mod push;
mod resources;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;

use nix8s_lab::ApiServer;
use nix8s_lab::Host;
use nix8s_lab::Lab;

/// A cluster in which the operator is installed.
pub struct Management<'lab> {
    lab: &'lab Lab,
    server: ApiServer<'lab>,
}

/// Runs kubectl of the same release as the API server.
const KUBECTL: &str = r#"for folder in /opt/kubernetes/*; do PATH=$folder:$PATH; done; exec kubectl "$@""#;

/// The beginning of a script that uses it.
const KUBECTL_IS_FOUND: &str = "for folder in /opt/kubernetes/*; do PATH=$folder:$PATH; done";

/// Waits for the operator's kinds. `kubectl wait` fails for a definition without a status, and ends before discovery lists its kind.
const KINDS_ARE_SERVED: &str = "timeout 180 sh -c 'until kubectl get machines,nixosconfigurations,kubernetesclusters >&2; do sleep 0.1; done'";

impl<'lab> Management<'lab> {
    /// Applies the manifests as a new user would. `None`: there can be no API server here.
    fn install(lab: &'lab Lab) -> Option<Self> {
        let management = Self { lab, server: lab.api_server_or_skip()? };
        let manifests =
            Command::new(env!("CARGO_BIN_EXE_nix8s")).args(["operator", "manifests"]).output().unwrap();
        management.apply(&String::from_utf8(manifests.stdout).unwrap()).unwrap();
        management.script(KINDS_ARE_SERVED);
        Some(management)
    }

    /// What kubectl printed, or its complaint.
    fn kubectl(&self, arguments: &[&str]) -> Result<String, String> {
        let mut command = Command::new("sh");
        command.args(["-c", KUBECTL, "kubectl"]).args(arguments).env("KUBECONFIG", self.server.kubeconfig());
        let output = self.lab.operator(&command).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    /// What a script printed that uses kubectl.
    fn script(&self, text: &str) -> String {
        let mut command = Command::new("sh");
        command.args(["-euc", &format!("{KUBECTL_IS_FOUND}\n{text}")]);
        command.env("KUBECONFIG", self.server.kubeconfig());
        let output = self.lab.operator(&command).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Adds the Secret with the key that hosts accept.
    fn add_keys(&self) {
        let key = format!("--from-file=ssh-privatekey={}", self.lab.home().join(".ssh/id_ed25519").display());
        self.kubectl(&["create", "secret", "generic", "keys", &key]).unwrap();
    }

    /// The Machine of a host.
    fn machine(&self, name: &str, host: &Host<'_>) -> String {
        format!(
            "{{ apiVersion: nio.homystack.com/v1alpha1, kind: Machine, metadata: {{ name: {name} }}, \
             spec: {{ ipAddress: {}, hostKey: {}, sshKeySecretRef: {{ name: keys }} }} }}",
            host.address(),
            host.public_key()
        )
    }

    fn apply(&self, text: &str) -> Result<String, String> {
        let file = self.lab.home().join("apply.yaml");
        fs::write(&file, text).unwrap();
        self.kubectl(&["apply", "--filename", &file.display().to_string()])
    }

    /// Creates many objects, with one request for each.
    fn create(&self, text: &str) {
        let file = self.lab.home().join("create.yaml");
        fs::write(&file, text).unwrap();
        self.kubectl(&["create", "--filename", &file.display().to_string()]).unwrap();
    }

    /// The versions of all objects that the operator may write, except the lease.
    fn versions(&self) -> String {
        let kinds = "machines,nixosconfigurations,kubernetesclusters,secrets";
        self.kubectl(&["get", kinds, "--output=jsonpath={.items[*].metadata.resourceVersion}"]).unwrap()
    }

    /// How many requests the operator has sent, by method.
    fn requests(&self) -> BTreeMap<String, u64> {
        let text = self.script(
            "curl --silent --fail $(sed --quiet 's/^Listening on \\(.*\\)[.]$/\\1/p' $HOME/one.log)/metrics",
        );
        let counts =
            text.lines().filter_map(|line| line.strip_prefix("rest_client_requests_total")?.split_once(' '));
        counts.map(|(method, count)| (method.to_owned(), count.parse().unwrap())).collect()
    }

    /// A field of an object.
    fn field(&self, object: &str, path: &str) -> String {
        self.kubectl(&["get", object, &format!("--output=jsonpath={{{path}}}")]).unwrap()
    }

    /// Starts an instance of the operator for simulated machines.
    fn operator(&self, name: &str) -> Operator {
        self.operator_with(name, &["--simulate", "--pace", "30"])
    }

    /// Starts an instance of the operator with the account of its manifests, and a directory of its own.
    fn operator_with(&self, name: &str, flags: &[&str]) -> Operator {
        self.operator_at(&format!("https://{}:6443", self.server.address()), name, flags)
    }

    /// Starts an instance that reaches the API server at this address.
    fn operator_at(&self, server: &str, name: &str, flags: &[&str]) -> Operator {
        let token = self.kubectl(&["create", "token", "nix8s-operator", "--namespace=nix8s-system"]).unwrap();
        let admin = fs::read_to_string(self.server.kubeconfig()).unwrap();
        let user = admin.lines().find(|line| line.contains("client-certificate-data")).unwrap();
        let own = admin.replace(user, &format!("  user: {{ token: {} }}", token.trim()));
        let file = self.lab.home().join(format!("{name}.kubeconfig"));
        fs::write(&file, own.replace(&format!("https://{}:6443", self.server.address()), server)).unwrap();
        let log = fs::File::create(self.lab.home().join(format!("{name}.log"))).unwrap();
        let mut command = Command::new(self.program());
        command.args(["operator", "run", "--health", "127.0.0.1:0", "--instance", name]).args(flags);
        command.env("KUBECONFIG", file).env("NIX8S_STATE_DIR", self.lab.home().join(name));
        let mut command = self.lab.operator(&command);
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        Operator { process: command.spawn().unwrap() }
    }

    /// The program of the tests, or for measurements the one that `NIX8S_PROGRAM` names.
    fn program(&self) -> PathBuf {
        let Some(other) = std::env::var_os("NIX8S_PROGRAM") else {
            return env!("CARGO_BIN_EXE_nix8s").into();
        };
        let copy = self.lab.home().join("nix8s");
        if !copy.exists() {
            fs::copy(other, &copy).unwrap();
        }
        copy
    }

    fn wait_until(&self, object: &str, filter: &str) {
        self.wait_within("400", object, filter);
    }

    fn wait_within(&self, seconds: &str, object: &str, filter: &str) {
        let (plural, name) = object.split_once('/').unwrap();
        let group = if plural == "kubernetesclusters" { "nico" } else { "nio" };
        let path = format!("/apis/{group}.homystack.com/v1alpha1/namespaces/default/{plural}/{name}");
        let waited = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            self.server.wait_within(seconds, &path, filter);
        }));
        if let Err(panic) = waited {
            for entry in fs::read_dir(self.lab.home()).unwrap().flatten() {
                if entry.path().extension().is_some_and(|end| end == "log") {
                    println!("{}:\n{}", entry.path().display(), fs::read_to_string(entry.path()).unwrap());
                }
            }
            std::panic::resume_unwind(panic);
        }
    }
}

/// A running instance. It is killed when this is dropped.
struct Operator {
    process: Child,
}

impl Operator {
    fn find_process_id(&self) -> u32 {
        let id = self.process.id();
        // The process that is known here may only have entered the lab.
        let child = fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap();
        child.split_whitespace().next().map_or(id, |child| child.parse().unwrap())
    }

    /// The most memory that it has had, in MiB.
    fn peak_memory(&self) -> u64 {
        let program = self.find_process_id();
        let status = fs::read_to_string(format!("/proc/{program}/status")).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        peak.trim().trim_end_matches(" kB").parse::<u64>().unwrap() / 1024
    }

    /// Kills it, as when its node dies.
    fn kill(mut self) {
        // If the wrapper were killed instead, the operator could still hold its lock when this function returns.
        let kill = format!("kill -KILL {}", self.find_process_id());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
        self.process.wait().unwrap();
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
