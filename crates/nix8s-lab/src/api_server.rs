//! Runs an API server without nodes: with etcd, controllers and scheduler, in a network of their own.

use std::fs;
use std::io::BufRead;
use std::io::BufReader;
use std::io::Read;
use std::path::PathBuf;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;

use crate::base;
use crate::error::LabError;
use crate::lab::Lab;
use crate::lab::WITHOUT_NODES;
use crate::operator;
use crate::programs;

/// An API server in a lab, for tests that need no nodes.
#[derive(Debug)]
pub struct ApiServer<'lab> {
    lab: &'lab Lab,
    /// The server's process, which stops with the lab at the latest.
    running: Child,
    address: String,
}

impl Lab {
    /// Starts an API server and waits until it answers.
    ///
    /// # Errors
    /// [`LabError::Missing`] if the API server is not built yet and cannot be built.
    pub fn start_api_server(&self) -> Result<ApiServer<'_>, LabError> {
        let programs = programs::build_api_server()?;
        let address = self.add_network_namespace("without-nodes", WITHOUT_NODES)?;
        let home = self.home().to_string_lossy().into_owned();
        for (_, directory) in &programs.directories {
            let script = "mkdir -p \"/run/lab/operator/root/opt/kubernetes/$2\"
                mount --bind \"$1\" \"/run/lab/operator/root/opt/kubernetes/$2\"";
            let name = directory.file_name().unwrap_or_default();
            let arguments = [directory.to_string_lossy(), name.to_string_lossy()];
            self.space().run_script(
                "show the API server's programs",
                script,
                &[&arguments[0], &arguments[1]],
            )?;
        }
        let mut prepare = Command::new("sh");
        prepare.args(["-c", include_str!("script/api.sh"), "api", &home, &address]);
        base::run_build_command("make the API server's certificates", self.operator(&prepare))?;

        let mut command = Command::new("bash");
        command.args(["-c", include_str!("script/api-server.sh"), "api-server", &home, &address]);
        let mut command = operator::wrap_command(self.space(), "without-nodes", self.home(), &command);
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let started = command.spawn();
        let mut running =
            started.map_err(|cause| LabError::Program { program: "nsenter".to_owned(), cause })?;
        let mut line = String::new();
        let read = BufReader::new(running.stdout.take().expect("it is piped")).read_line(&mut line);
        if read.is_ok() && line == "ready\n" {
            return Ok(ApiServer { lab: self, running, address });
        }
        let mut output = String::new();
        let _ = running.stderr.take().expect("it is piped").read_to_string(&mut output);
        let _ = running.wait();
        Err(LabError::Failed { what: "start the API server".to_owned(), output })
    }

    /// Like [`Lab::start_api_server`], but reports the test as skipped if this computer cannot run an API server.
    ///
    /// # Panics
    /// If the API server fails to start for any other reason.
    pub fn api_server_or_skip(&self) -> Option<ApiServer<'_>> {
        Self::or_skip(self.start_api_server())
    }
}

impl ApiServer<'_> {
    /// The server's address. The port is 6443.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// An administrator's kubeconfig, in the operator's home directory.
    pub fn kubeconfig(&self) -> PathBuf {
        self.lab.home().join("kubeconfig")
    }

    /// Sends a request with administrator rights, and returns the answer or the error.
    ///
    /// # Errors
    /// curl's error message, followed by the response body.
    pub fn send_request(&self, method: &str, path: &str, body: &str) -> Result<String, String> {
        const CURL: &str = r#"cd /var/lib/kubernetes; exec curl --silent --show-error --fail-with-body --max-time 20 \
            --cacert ca.crt --cert admin.crt --key admin.key --header "Content-Type: $4" \
            --request "$1" --data-binary "$3" "https://$5:6443$2""#;
        let kind =
            if method == "PATCH" { "application/strategic-merge-patch+json" } else { "application/json" };
        let mut command = Command::new("sh");
        command.args(["-c", CURL, "curl", method, path, body, kind, &self.address]);
        let output = self.lab.operator(&command).output().map_err(|why| why.to_string())?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(text(&output.stderr) + &text(&output.stdout))
        }
    }

    /// Waits until the answer to a request matches a jq filter.
    ///
    /// # Panics
    /// If the answer does not match within three minutes.
    #[track_caller]
    pub fn wait_until(&self, path: &str, filter: &str) {
        self.wait_within("180", path, filter);
    }

    /// Waits like [`ApiServer::wait_until`], for this many seconds at most.
    ///
    /// # Panics
    /// If the answer does not match in time.
    #[track_caller]
    pub fn wait_within(&self, seconds: &str, path: &str, filter: &str) {
        const WAIT: &str = r#"cd /var/lib/kubernetes
            until answer=$(curl --silent --show-error --max-time 5 --cacert ca.crt --cert admin.crt --key admin.key \
                "https://$3:6443$1" 2>&1) && printf "%s\n" "$answer" | jq --exit-status "$2" > /dev/null 2>&1; do
              echo "$answer" > "$4"
              sleep 0.1
            done"#;
        let last = self.lab.home().join("answer");
        let mut command = Command::new("timeout");
        command.args([seconds, "sh", "-c", WAIT, "wait", path, filter, &self.address]).arg(&last);
        let ended = self.lab.operator(&command).status();
        if !ended.is_ok_and(|status| status.success()) {
            let last = fs::read_to_string(&last).unwrap_or_default();
            panic!("{path} is not {filter}: {last}\n{}", self.logs());
        }
    }

    /// The last lines of each component's log.
    fn logs(&self) -> String {
        let mut command = Command::new("sh");
        command.args(["-c", "tail --lines=8 /var/lib/kubernetes/*.log"]);
        let output = self.lab.operator(&command).output();
        output
            .map_or_else(|why| why.to_string(), |output| String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Disconnects the API server from the network.
    ///
    /// # Panics
    /// If that fails.
    pub fn disconnect(&self) {
        let script = "ip link set \"$1\" down";
        let link = format!("host{WITHOUT_NODES}");
        if let Err(why) = self.lab.space().run_script("change the API server's network", script, &[&link]) {
            panic!("{}", why.format_chain());
        }
    }
}

impl Drop for ApiServer<'_> {
    fn drop(&mut self) {
        let _ = self.running.kill();
        let _ = self.running.wait();
    }
}
