//! Measures outages of the API for its users.

use std::fs;
use std::path::PathBuf;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;

use nix8s_lab::Lab;

/// Asks the API five times a second whether it is ready, etcd included, with the kubeconfig that nix8s wrote, and records
/// the answers.
const ASK: &str = r#"
for part in certificate key; do
  (umask 077; sed -n "s/.*client-$part-data: //p" ~/.local/state/nix8s/prod/k8s/kubeconfig | base64 --decode > "$1.$part")
done
while :; do
  code=$(curl --silent --insecure --cert "$1.certificate" --key "$1.key" --max-time 2 --output /dev/null \
    --write-out '%{http_code}' https://10.80.0.5:6443/readyz)
  [ "$code" = 200 ] && answer=yes || answer=no
  echo "$(date +%s%3N) $answer" >> "$1"
  sleep 0.2
done"#;

/// A client that sends requests to the API until this is dropped.
pub struct Watch {
    running: Child,
    log: PathBuf,
}

/// The longest outage that users may notice while one of three control planes is changed: failed requests go to another
/// one, which the load balancer selects within seconds.
const BLINK: Duration = Duration::from_secs(10);

impl Watch {
    pub fn begin(lab: &Lab) -> Self {
        let log = lab.home().join("api.log");
        let _ = fs::remove_file(&log);
        let mut ask = Command::new("sh");
        ask.args(["-c", ASK, "ask"]).arg(&log);
        let running = lab.operator(&ask).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        Self { running, log }
    }

    /// Checks that users have hardly noticed anything.
    #[track_caller]
    pub fn was_answered(&self) {
        let away = self.longest_outage();
        println!("the API was away for {} ms at most", away.as_millis());
        assert!(away < BLINK, "{away:?}");
    }

    /// The longest time without an answer.
    pub fn longest_outage(&self) -> Duration {
        let log = fs::read_to_string(&self.log).unwrap();
        let lines: Vec<(&str, &str)> = log.lines().filter_map(|line| line.split_once(' ')).collect();
        // An outage may last from the first request, or until the last.
        let counts = |at: usize| lines[at].1 == "yes" || at == 0 || at + 1 == lines.len();
        let answers: Vec<u64> =
            (0..lines.len()).filter(|at| counts(*at)).map(|at| lines[at].0.parse().unwrap()).collect();
        assert!(answers.len() > 10, "the API was asked: {log}");
        let longest = answers.windows(2).map(|pair| pair[1] - pair[0]).max();
        Duration::from_millis(longest.unwrap_or_default())
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.running.kill();
        let _ = self.running.wait();
    }
}
