//! `nix8s run`: keeps a cluster as configured, applies changes, reports its state, and ends when asked.

use std::io::BufRead;
use std::io::BufReader;
use std::io::Read;
use std::io::Write;
use std::net::TcpStream;
use std::process::Child;
use std::process::ChildStderr;
use std::process::ChildStdout;
use std::process::Stdio;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;

use rustix::process::Pid;
use rustix::process::Signal;
use serde_json::Value;

use crate::project::Project;
use crate::project::SMALL;

pub struct Loop {
    child: Child,
    stdout: BufReader<ChildStdout>,
    stderr: BufReader<ChildStderr>,
    at: String,
}

impl Loop {
    fn begin(project: &Project) -> Self {
        Self::begin_with(project, &[])
    }

    pub fn begin_with(project: &Project, more: &[&str]) -> Self {
        Self::begin_in(project, more, &[])
    }

    pub fn begin_in(project: &Project, more: &[&str], environment: &[(&str, &str)]) -> Self {
        // Simulated time and its timeouts continue while this computer is busy with other work: a minute in a tenth of
        // a second leaves enough reserve.
        let args = ["run", "--simulate", "--pace", "10", "-o", "json", "--listen", "127.0.0.1:0"];
        let mut child = project
            .command(&args)
            .args(more)
            .envs(environment.iter().copied())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let mut stderr = BufReader::new(child.stderr.take().unwrap());
        let error_output = read_until(&mut stderr, "Listening");
        let at =
            error_output.split("http://").nth(1).and_then(|rest| rest.split(": ").next()).unwrap().to_owned();
        Self { child, stdout, stderr, at }
    }

    /// Reads messages until the loop pauses with this ending.
    pub fn rests(&mut self, how: &str) {
        let is_it = |line: &Value| {
            line["type"] == "rested" && (line["ending"] == how || line["ending"][how].is_object())
        };
        while !is_it(&self.line()) {}
    }

    /// Reads standard error until a line has these words. The loop must not block on its standard output meanwhile.
    pub fn wait_for_message(&mut self, words: &str) -> String {
        let Self { stdout, stderr, .. } = self;
        let is_found = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| stdout.lines().find(|_| is_found.load(Ordering::Relaxed)));
            let line = read_until(stderr, words);
            is_found.store(true, Ordering::Relaxed);
            line
        })
    }

    pub fn line(&mut self) -> Value {
        let mut line = String::new();
        assert_ne!(self.stdout.read_line(&mut line).unwrap(), 0, "it ended: {:?}", self.child.wait());
        serde_json::from_str(&line).unwrap()
    }

    pub fn get(&self, path: &str) -> (u16, String) {
        self.send_request(&format!("GET {path} HTTP/1.1\r\nHost: {}\r\n\r\n", self.at))
    }

    fn send_request(&self, request: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.at).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let status = answer.split(' ').nth(1).unwrap().parse().unwrap();
        (status, answer.split_once("\r\n\r\n").unwrap().1.to_owned())
    }

    pub fn end(mut self) -> (Option<i32>, String) {
        rustix::process::kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        self.stdout.read_to_string(&mut String::new()).unwrap();
        let mut stderr = String::new();
        self.stderr.read_to_string(&mut stderr).unwrap();
        (self.child.wait().unwrap().code(), stderr)
    }
}

impl Drop for Loop {
    fn drop(&mut self) {
        // This ends the loop after a failed test; after a successful one it has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn read_until(stderr: &mut BufReader<ChildStderr>, what: &str) -> String {
    let mut error_output = String::new();
    while !error_output.contains(what) {
        error_output.clear();
        assert_ne!(stderr.read_line(&mut error_output).unwrap(), 0, "it never printed {what:?}");
    }
    error_output
}

#[test]
fn a_loop_keeps_a_cluster_as_configured_and_applies_changes() {
    let project = Project::new(SMALL);
    let mut kept = Loop::begin(&project);
    kept.rests("converged");
    assert_eq!(kept.get("/healthz"), (200, "ok\n".to_owned()));
    assert_eq!(kept.get("/readyz"), (200, "ok\n".to_owned()));
    let (_, metrics) = kept.get("/metrics");
    assert!(metrics.contains("nix8s_converged{cluster=\"prod\"} 1"), "{metrics}");
    assert!(metrics.contains("role=\"worker\",stage=\"ready\"} 2"), "{metrics}");
    let (status, page) = kept.get("/");
    assert!(status == 200 && page.contains("prod-w1"), "{page}");
    // A second service is refused, and so is a command that the service would undo.
    assert_eq!(project.run(&["run", "--simulate", "--pace", "1"]).code, 4);
    assert_eq!(project.run(&["destroy", "prod", "--simulate", "--confirm", "prod"]).code, 4);

    // A configuration with errors is reported, and the previous one is kept.
    project.write("nix8s.yaml", SMALL.replace("'1.34'", "'one'").as_bytes());
    read_until(&mut kept.stderr, "stays in use until this is fixed");
    let (status, why) = kept.get("/readyz");
    assert!(status == 503 && why.contains("configuration"), "{why}");

    // So is a configuration that names a missing file.
    let manifest = "'1.34'\n    manifests: { resources: { web: { file: gone.yaml } } }";
    project.write("nix8s.yaml", SMALL.replace("'1.34'", manifest).as_bytes());
    read_until(&mut kept.stderr, "gone.yaml");
    read_until(&mut kept.stderr, "stays in use until this is fixed");

    // Where there is no other cluster, none is listed.
    project.write("nix8s.yaml", b"clusters: {}\n");
    read_until(&mut kept.stderr, "`nix8s destroy prod");
    let mut next = String::new();
    kept.stderr.read_line(&mut next).unwrap();
    assert!(next.contains("stays in use until this is fixed"), "{next}");

    project.write("nix8s.yaml", SMALL.replace("'1.34'", "'1.35'").as_bytes());
    read_until(&mut kept.stderr, "now in use");
    // The loop has paused many times by now; only the messages after this point count.
    for _ in 0..3 {
        let is_switch = |line: &Value| line["type"] == "step-done" && line["kind"] == "switch";
        while !is_switch(&kept.line()) {}
    }
    kept.rests("converged");
    let (_, metrics) = kept.get("/metrics");
    assert!(metrics.contains("nix8s_configuration_valid{cluster=\"prod\"} 1"), "{metrics}");
    assert!(metrics.contains("kind=\"switch\",result=\"done\"} 3"), "{metrics}");

    // A request while the loop holds the lock is carried out.
    let asked = project.run(&["node", "rebuild", "w1", "--simulate"]);
    assert_eq!(asked.code, 0, "{}", asked.stderr);
    let is_rebuilt = |line: &Value| {
        line["type"] == "step-done" && line["kind"] == "switch" && line["machine"] == "prod-w1"
    };
    while !is_rebuilt(&kept.line()) {}
    kept.rests("converged");

    // A marker is noticed immediately, and steps that policy forbids wait.
    assert_eq!(project.run(&["node", "delete", "w2", "--simulate"]).code, 0);
    while kept.line()["ending"]["needs-permit"]["waits"][0]["machine"] != "prod-w2" {}
    let (code, stderr) = kept.end();
    assert_eq!(code, Some(0), "{stderr}");
    assert!(project.state("prod.sim").keys().any(|path| path.ends_with("heartbeat.json")));
}

#[test]
fn a_loop_that_could_not_work_is_refused_before_it_begins() {
    let project = Project::new(SMALL);
    let ran = project.run(&["run", "--simulate"]);
    assert_eq!(ran.code, 64, "{}", ran.all());
    assert!(ran.stderr.contains("--pace 1"), "{}", ran.all());
    let ran = project.run_reading(&["run", "--simulate", "--pace", "1", "--config", "-"], SMALL.as_bytes());
    assert_eq!(ran.code, 64, "{}", ran.all());
    assert!(ran.stderr.contains("configuration from stdin"), "{}", ran.all());
    let ran = project.run(&["run", "--simulate", "--pace", "1", "--listen", "192.0.2.1:1"]);
    assert_eq!(ran.code, 1, "{}", ran.all());
    assert!(ran.stderr.contains("could not listen on 192.0.2.1:1"), "{}", ran.all());
}

#[test]
fn a_unit_names_the_link_by_which_nix8s_was_started() {
    let project = Project::new(SMALL);
    let link = project.path().canonicalize().unwrap().join("nix8s");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_nix8s"), &link).unwrap();
    for invoked in [link.as_os_str(), "nix8s".as_ref()] {
        let mut command = std::process::Command::new(invoked);
        command.args(["run", "--unit"]).current_dir(project.path());
        command.env_clear().env("PATH", link.parent().unwrap()).env("NIX8S_STATE_DIR", "state");
        let unit = String::from_utf8(command.output().unwrap().stdout).unwrap();
        assert!(unit.contains(&format!(r#"ExecStart="{}" "run""#, link.display())), "{unit}");
    }
}

#[test]
fn idle_connections_foreign_host_names_and_wrong_passwords_do_not_get_far() {
    let project = Project::new(SMALL);
    let service = Loop::begin(&project);
    let idle: Vec<TcpStream> = (0..300).map(|_| TcpStream::connect(&service.at).unwrap()).collect();
    assert_eq!(service.get("/healthz").0, 200);
    let descriptors = std::fs::read_dir(format!("/proc/{}/fd", service.child.id())).unwrap().count();
    assert!(descriptors < 200, "{descriptors} descriptors for {} clients", idle.len());

    assert_eq!(service.send_request("GET / HTTP/1.1\r\nHost: evil.example\r\n\r\n").0, 403);
    assert_eq!(service.send_request("GET /metrics HTTP/1.1\r\nHost: nix8s.example\r\n\r\n").0, 200);
    let login = "POST /login HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 10\r\n\r\npassword=x";
    assert_eq!(service.send_request(login).0, 403);
    assert!(service.end().1.contains("failed login to the web page from 127.0.0.1"));
}

#[test]
fn the_service_steps_aside_for_other_commands_and_continues() {
    let project = Project::new(SMALL);
    let mut service = Loop::begin(&project);
    service.rests("converged");
    for command in [&["apply", "--yes"][..], &["node", "drain", "w2"]] {
        let Loop { stdout, stderr, .. } = &mut service;
        let mut child = project.command(&[command, &["--simulate", "--quiet"]].concat()).spawn().unwrap();
        // The service must not block on a full pipe before it has stepped aside.
        while child.try_wait().unwrap().is_none() {
            stdout.read_line(&mut String::new()).unwrap();
        }
        assert!(child.wait().unwrap().success(), "{command:?}");
        read_until(stderr, "The other command has finished");
    }
    assert!(project.run(&["status", "--simulate"]).stdout.contains("ready, cordoned"));
    assert_eq!(service.end().0, Some(0));
}
