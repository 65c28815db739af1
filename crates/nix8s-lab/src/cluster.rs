//! The Kubernetes cluster that the hosts of a lab form, as its API servers report it.

use std::time::Duration;
use std::time::Instant;

use crate::host::Host;
use crate::lab::Lab;

/// How long a change in a cluster may take. Hosts share few processors.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(300);

/// The exit status of curl if a server returns an error.
const CURL_HTTP_ERROR: i32 = 22;

/// Sends a request to this host's API server with administrator rights: METHOD PATH BODY TYPE
const CURL: &str = r#"
    k3s=/var/lib/rancher/k3s/server/tls kubeadm=/etc/kubernetes k0s=/var/lib/k0s/pki
    if [ -e "$k3s/client-admin.key" ]; then
      ca=$k3s/server-ca.crt certificate=$k3s/client-admin.crt key=$k3s/client-admin.key
    elif [ -e "$k0s/admin.key" ]; then
      ca=$k0s/ca.crt certificate=$k0s/admin.crt key=$k0s/admin.key
    elif [ -e "$kubeadm/admin.conf" ]; then
      ca=$kubeadm/pki/ca.crt certificate=/run/admin.certificate key=/run/admin.key
      for part in certificate key; do
        (umask 077; sed -n "s/.*client-$part-data: //p" "$kubeadm/admin.conf" | base64 --decode > "/run/admin.$part")
      done
    fi
    [ -z "$ca" ] || exec curl --silent --show-error --fail-with-body --max-time 20 --cacert "$ca" \
      --cert "$certificate" --key "$key" --header "Content-Type: $4" \
      --request "$1" --data-binary "$3" "https://127.0.0.1:6443$2"
    echo "there is no cluster here" >&2
    exit 7"#;

/// The API of a cluster whose control planes are hosts of a lab.
#[derive(Debug, Clone, Copy)]
pub struct Cluster<'lab> {
    lab: &'lab Lab,
}

impl Lab {
    /// The API of the cluster that the hosts form, or will form.
    pub fn kubernetes(&self) -> Cluster<'_> {
        Cluster { lab: self }
    }
}

impl Cluster<'_> {
    /// Sends a request with administrator rights to the first control plane that answers, and returns the
    /// answer or the error.
    ///
    /// # Errors
    /// curl's error message, followed by the response body.
    pub fn send_request(&self, method: &str, path: &str, body: &str) -> Result<String, String> {
        let kind = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
        let mut last = "no host is a control plane".to_owned();
        for host in self.control_planes() {
            let ran = host.try_run(&["sh", "-c", CURL, "curl", method, path, body, kind]);
            match ran {
                Ok(ran) if ran.code == 0 => return Ok(ran.stdout),
                Ok(ran) if ran.code == CURL_HTTP_ERROR => return Err(ran.stderr + &ran.stdout),
                Ok(ran) => last = ran.stderr,
                Err(why) => last = why.format_chain(),
            }
        }
        Err(last)
    }

    /// Waits until the answer to a request matches a jq filter.
    ///
    /// # Panics
    /// If the answer does not match within five minutes.
    #[track_caller]
    pub fn wait_until(&self, path: &str, filter: &str) {
        let begun = Instant::now();
        let mut last = String::new();
        while begun.elapsed() < CHANGE_TIMEOUT {
            match self.send_request("GET", path, "") {
                Ok(answer) if self.matches_filter(&answer, filter) => return,
                Ok(answer) | Err(answer) => last = answer,
            }
            std::thread::sleep(Duration::from_millis(300));
        }
        panic!("{path} is not {filter}: {last}\n{}", self.logs());
    }

    /// Whether a string matches a jq filter.
    fn matches_filter(&self, text: &str, filter: &str) -> bool {
        let mut jq = std::process::Command::new("jq");
        let mut jq = self.lab.operator(jq.args(["--exit-status", filter]));
        let running = jq
            .stdin(std::process::Stdio::piped())
            .stdout(std::process::Stdio::null())
            .stderr(std::process::Stdio::null())
            .spawn();
        running.is_ok_and(|mut running| {
            let mut input = running.stdin.take().expect("it is piped");
            // jq may stop reading as soon as it knows the result.
            let _ = std::io::Write::write_all(&mut input, text.as_bytes());
            drop(input);
            running.wait().is_ok_and(|status| status.success())
        })
    }

    fn control_planes(&self) -> impl Iterator<Item = Host<'_>> {
        self.lab.hosts().filter(|host| host.name().contains("cp"))
    }

    /// The last log lines of each host's Kubernetes units.
    fn logs(&self) -> String {
        let mut logs = String::new();
        for host in self.lab.hosts() {
            let script = "journalctl --no-pager --lines=15 --output=cat --unit=k0s --unit=k3s --unit=kubelet --unit=containerd | cut -c 1-300";
            if let Ok(ran) = host.try_run(&["sh", "-c", script]) {
                logs.push_str(&format!("== {}\n{}", host.name(), ran.stdout));
            }
        }
        logs
    }
}
