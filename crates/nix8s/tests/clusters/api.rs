//! Measures outages of the API for its users.

use std::io::BufRead;
use std::io::BufReader;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;
use std::thread::JoinHandle;
use std::time::Duration;
use std::time::Instant;

use nix8s_lab::Lab;

/// Asks the API five times a second whether it is ready, etcd included, with the kubeconfig that nix8s wrote and over a
/// new connection each time. Prints the status of each answer.
const ASK: &str = r#"
for part in certificate key; do
  (umask 077; sed -n "s/.*client-$part-data: //p" ~/.local/state/nix8s/prod/k8s/kubeconfig | base64 --decode > ~/"api.$part")
done
exec curl --silent --insecure --cert ~/api.certificate --key ~/api.key --max-time 2 --rate 5/s --http1.1 \
  --header 'Connection: close' --write-out '%{stderr}%{http_code}\n' 'https://10.80.0.5:6443/readyz?request=[1-1000000]'"#;

/// A client that sends requests to the API until it is asked for the result.
pub struct Watch {
    running: Child,
    begun: Instant,
    /// When the API was ready.
    answers: JoinHandle<Vec<Instant>>,
}

/// The longest outage that users may notice while one of three control planes is changed: failed requests go to another
/// one, which the load balancer selects within seconds.
const BLINK: Duration = Duration::from_secs(10);

impl Watch {
    pub fn begin(lab: &Lab) -> Self {
        let mut ask = lab.operator(Command::new("sh").args(["-c", ASK]));
        let mut running = ask.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut statuses = BufReader::new(running.stderr.take().unwrap()).lines().map_while(Result::ok);
        assert!(statuses.by_ref().take(100).any(|status| status == "200"), "the API is ready at first");
        let answers = std::thread::spawn(|| {
            statuses.filter(|status| status == "200").map(|_| Instant::now()).collect()
        });
        Self { running, begun: Instant::now(), answers }
    }

    /// Checks that users have hardly noticed anything.
    #[track_caller]
    pub fn was_answered(self) {
        let away = self.longest_outage();
        println!("the API was away for {} ms at most", away.as_millis());
        assert!(away < BLINK, "{away:?}");
    }

    /// The longest time without an answer.
    pub fn longest_outage(mut self) -> Duration {
        let ended = Instant::now();
        self.running.kill().unwrap();
        self.running.wait().unwrap();
        let times = [vec![self.begun], self.answers.join().unwrap(), vec![ended]].concat();
        times.windows(2).map(|pair| pair[1].saturating_duration_since(pair[0])).max().unwrap()
    }
}
