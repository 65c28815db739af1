//! nix8s is killed at any moment of any run, and the next run finds nothing that was left behind.

use std::fs;
use std::fs::File;
use std::process::Command;
use std::time::Duration;
use std::time::Instant;

use nix8s_lab::Cluster;
use nix8s_lab::FIRST;
use nix8s_lab::Lab;

/// The number of kills, unless `$NIX8S_KILLS` is set: each run in [`ROUND`] once.
const KILLS: usize = 11;

/// The number of kills in a row, before a run may end, unless `$NIX8S_KILLS_IN_A_ROW` is set.
const IN_A_ROW: usize = 1;

/// The run that is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Run {
    /// Workers are updated to another release without a reboot.
    InPlace,
    /// A worker gets another kernel: it is drained and reboots.
    Boots,
    /// A worker is removed.
    Leaves,
    /// The worker joins again.
    Returns,
    /// A worker is removed, erased and installed.
    Reinstalled,
    /// A control plane gets another kernel.
    ServerBoots,
    /// A control plane is removed, starting with etcd.
    ServerLeaves,
    /// The control plane joins again.
    ServerReturns,
    /// The removal of a control plane is withdrawn after nix8s has been killed.
    ServerStays,
}

/// All runs, in an order in which each is possible.
const ROUND: [Run; KILLS] = [
    Run::InPlace,
    Run::Boots,
    Run::ServerStays,
    Run::Leaves,
    Run::Returns,
    Run::InPlace,
    Run::ServerBoots,
    Run::Reinstalled,
    Run::InPlace,
    Run::ServerLeaves,
    Run::ServerReturns,
];

impl Run {
    /// The duration of an undisturbed run on two cores. Measured durations replace it.
    fn takes(self) -> Duration {
        Duration::from_secs(match self {
            Self::InPlace => 5,
            Self::Boots | Self::Leaves | Self::Returns => 8,
            Self::ServerBoots | Self::ServerLeaves | Self::ServerStays | Self::ServerReturns => 10,
            Self::Reinstalled => 15,
        })
    }
}

fn command(lab: &Lab, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_nix8s"));
    command.args(args).current_dir(lab.home().join("flake"));
    lab.operator(&command)
}

/// Runs nix8s to its end, which must be a success.
#[track_caller]
fn well(lab: &Lab, args: &[&str], log: &str) -> String {
    let output = command(lab, args).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let all = format!("{}{}", text(&output.stdout), text(&output.stderr));
    assert_eq!(output.status.code(), Some(0), "{log}\n{args:?}: {all}");
    all
}

/// A pseudo-random number that is the same in every test run.
fn random(of: u64) -> u64 {
    // The finaliser of SplitMix64: similar inputs have very different results.
    let x = (of + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x ^ (x >> 31)
}

/// Prints what an earlier nix8s left on the operator's computer: processes, files of running programs, incomplete
/// files. Shared connections are meant to stay for a minute, one for each machine.
const LEFT_HERE: &str = r#"
left() {
  net=$(readlink /proc/self/ns/net)
  for process in /proc/[0-9]*; do
    [ "${process#/proc/}" != $$ ] && [ "$(readlink "$process/ns/net")" = "$net" ] && [ "$(readlink "$process/root")" = / ] || continue
    line=$(tr '\0' ' ' < "$process/cmdline") || continue
    case $line in '' | "ssh: /tmp/nix8s-0/"*"[mux]"*) ;; *) [ "$(cut -d ' ' -f 4 "$process/stat")" = $$ ] || echo "$line" ;; esac
  done
  masters=$(pgrep -fc '^ssh: /tmp/nix8s-0/.*\[mux\]')
  [ "$masters" -le "$1" ] || echo "$masters shared connections"
  find /tmp /run -mindepth 1 -not -path '/tmp/nix8s-0*' -not -path '/tmp/nix8s-lab-*' -not -path /run/lock -not -path /run/balancer.cfg
  find ~/.local/state/nix8s -name '.*' -o -path '*/running/*'
}
for try in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do
  found=$(left "$1" 2> /dev/null)
  [ -n "$found" ] || exit 0
  sleep 1
done
echo "$found"
"#;

/// Prints what nix8s has left on a machine. Lock files may stay, because a lock ends with its process. If the unit that handles a switch
/// after a boot ran too early, systemd repeats the unit within seconds.
const LEFT_THERE: &str = r#"
systemctl list-timers --all --no-legend 'nix8s-*'
systemctl list-units --no-legend 'nix8s-activate*' 'nix8s-roll-back*'
for path in /var/lib/nix8s/switch/armed.json /run/systemd/system/k3s.service.d/nix8s-leaves.conf; do [ ! -e $path ] || echo $path; done
find /var/lib/nix8s /nix/var/nix/gcroots/nix8s /etc/ssh -name '.*' 2> /dev/null || true
find /run -maxdepth 1 -name 'nix8s*' ! -name 'nix8s-*.lock'
for try in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15; do
  found=$(pgrep -fa '[o]n-node') || exit 0
  sleep 1
done
echo "$found"
"#;

/// An unconfirmed switch is rolled back after two minutes. This starts the timer's unit directly, so that the test does
/// not have to wait. It waits for a host that reboots, whose system the next nix8s has to confirm.
pub const PASS_TIME: &str = r#"
until [ "$(systemctl is-system-running)" != starting ]; do sleep 0.1; done
[ ! -e /run/nix8s/boots ] || exit 1
nonce=$(jq -er --arg runs "$(readlink -f /run/current-system)" 'select((.way != "boot" and .activated != true) or .to != $runs).nonce' \
  /var/lib/nix8s/switch/armed.json) && "$(ls -t /var/lib/nix8s/bin/nix8s-* | head -n 1)" on-node roll-back "$nonce"
"#;

/// The hosts, their desired state, and the results so far.
struct Story<'lab> {
    lab: &'lab Lab,
    kubernetes: Cluster<'lab>,
    seed: u64,
    runs: usize,
    in_a_row: usize,
    /// The duration of each run, as far as it is known, and its number of kills.
    takes: std::collections::BTreeMap<Run, (Duration, u32)>,
    /// The systems of workers and control planes, by kernel and release.
    wanted: [(String, String); 5],
    transcript: String,
}

const HOSTS: [&str; 5] = ["cp1", "cp2", "cp3", "w1", "w2"];

impl Story<'_> {
    fn say(&mut self, what: &str) {
        eprintln!("{what}");
        self.transcript.push_str(what);
        self.transcript.push('\n');
    }

    /// Changes the desired state, runs nix8s, kills it, and runs it again.
    fn go(&mut self, run: Run) {
        self.runs += 1;
        let (number, chance) = (self.runs, random(self.seed ^ self.runs as u64));
        let node = |verb: &str, host: &str| {
            well(self.lab, &["node", verb, host], &self.transcript);
        };
        let worker = if chance.is_multiple_of(2) { 3 } else { 4 };
        let mut away = None;
        match run {
            Run::InPlace => {
                for at in [3, 4] {
                    self.wanted[at].1 = format!("26.{number}");
                }
            }
            Run::Boots => self.wanted[worker].0 = format!("6.{number}"),
            Run::ServerBoots => self.wanted[1].0 = format!("6.{number}"),
            Run::Reinstalled => node("reinstall", HOSTS[worker]),
            Run::Leaves => {
                node("delete", "w2");
                away = Some("w2");
            }
            Run::Returns => node("undelete", "w2"),
            Run::ServerLeaves => {
                node("delete", "cp3");
                away = Some("cp3");
            }
            Run::ServerStays => node("delete", "cp3"),
            Run::ServerReturns => node("undelete", "cp3"),
        }
        self.write();
        let (takes, mut times) = *self.takes.entry(run).or_insert((run.takes(), 0));
        // The moments of one run are spread over its duration, each far from those before: multiples of the golden
        // ratio.
        let begin = random(self.seed.rotate_left(32) ^ run as u64) as f64 / u64::MAX as f64;
        let log = File::create(self.lab.home().join("killed.log")).unwrap();
        let (mut ended, mut killed) = (None, Duration::ZERO);
        for _ in 0..self.in_a_row {
            let part = (begin + f64::from(times) * 0.618_034).fract();
            times += 1;
            let mut apply = command(self.lab, &["apply", "--yes"]);
            let begun = Instant::now();
            let (out, errors) = (log.try_clone().unwrap(), log.try_clone().unwrap());
            let mut apply = apply.stdout(out).stderr(errors).spawn().unwrap();
            // This selects the moment of the kill, and does not wait for anything.
            std::thread::sleep(takes.mul_f64(part));
            ended = apply.try_wait().unwrap();
            apply.kill().unwrap();
            apply.wait().unwrap();
            killed = begun.elapsed();
            let how = ended.map_or(String::new(), |status| format!(", when it had ended ({status})"));
            self.say(&format!("{number}: {run:?}, killed after {} ms{how}", killed.as_millis()));
        }

        if run == Run::ServerStays {
            well(self.lab, &["node", "undelete", "cp3"], &self.transcript);
        }
        for host in self.lab.hosts() {
            if host.run(&["sh", "-c", PASS_TIME]).code == 0 {
                self.say(&format!("   {} rolls back by itself", host.name()));
            }
        }
        let again = Instant::now();
        let log = fs::read_to_string(self.lab.home().join("killed.log")).unwrap();
        let log = format!("{}\n--- killed:\n{log}", self.transcript);
        let output = well(self.lab, &["apply", "--yes"], &log);
        let took = again.elapsed();
        self.is_whole(away, &format!("{log}\n--- then:\n{output}"));
        self.say(&format!(
            "   well after {} ms, looked at for {} ms",
            took.as_millis(),
            (again.elapsed() - took).as_millis()
        ));
        let takes = if ended.is_some() { takes.mul_f64(0.8) } else { (takes * 3 + killed + took) / 4 };
        self.takes.insert(run, (takes, times));
    }

    /// Writes the desired state.
    fn write(&self) {
        let settings: Vec<String> = self
            .wanted
            .iter()
            .map(|(kernel, release)| format!(r#""kernel": "{kernel}", "release": "{release}""#))
            .collect();
        let settings: Vec<(&str, &str)> =
            HOSTS.into_iter().zip(settings.iter().map(String::as_str)).collect();
        self.lab.write_k3s_cluster(&settings);
    }

    /// Checks that the cluster is in the desired state, and that nothing is unfinished.
    #[track_caller]
    fn is_whole(&self, away: Option<&str>, log: &str) {
        let there: Vec<String> =
            HOSTS.iter().filter(|host| Some(**host) != away).map(|host| format!("\"prod-{host}\"")).collect();
        self.kubernetes.wait_until(
            "/api/v1/nodes",
            &format!(
                r#"[.items[] | select((.spec.unschedulable | not) and ((.metadata.annotations // {{}}) | keys | all(startswith("nix8s.io/cordon") | not)))
                | select(.status.conditions[] | .type == "Ready" and .status == "True") | .metadata.name] == [{}]"#,
                there.join(", ")
            ),
        );
        for (host, (kernel, release)) in self.lab.hosts().zip(&self.wanted) {
            // The unit that handles a switch after a boot may be the last one to start on a slow machine.
            host.run(&["systemctl", "is-system-running", "--wait"]);
            assert_eq!(host.sh(LEFT_THERE), "", "{}: {log}", host.name());
            if Some(host.name()) != away {
                let runs = host.sh("cat /run/current-system/kernel /run/current-system/nixos-version");
                assert_eq!(runs, format!("{kernel}\n{release}"), "{}: {log}", host.name());
            }
        }
        let mut left = Command::new("sh");
        let left = self.lab.operator(left.args(["-c", LEFT_HERE, "left", "5"])).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&left.stdout), "", "{log}");
        let plan = well(self.lab, &["plan"], log);
        assert!(plan.contains("nothing to do"), "{log}\n{plan}");
    }
}

#[test]
#[ignore = "takes minutes: make test-features"]
fn a_run_that_gets_killed_leaves_no_cordon_timer_lock_process_or_file() {
    let Some(lab) = Lab::with_kubernetes_or_skip(&[FIRST], &HOSTS) else { return };
    let kubernetes = lab.kubernetes();
    let set = |name: &str| std::env::var(name).ok().map(|value| value.parse().unwrap());
    let kills = set("NIX8S_KILLS").unwrap_or(KILLS);
    let seed = set("NIX8S_KILLS_SEED").unwrap_or(0);
    let in_a_row = set("NIX8S_KILLS_IN_A_ROW").unwrap_or(IN_A_ROW).max(1);
    let wanted = HOSTS.map(|_| ("6.0".to_owned(), "26.0".to_owned()));
    let takes = std::collections::BTreeMap::new();
    let mut story = Story {
        lab: &lab,
        kubernetes,
        seed: seed as u64,
        runs: 0,
        in_a_row,
        takes,
        wanted,
        transcript: String::new(),
    };
    story.say(&format!("NIX8S_KILLS={kills} NIX8S_KILLS_IN_A_ROW={in_a_row} NIX8S_KILLS_SEED={seed}"));
    story.write();
    let configuration = lab.home().join("flake/nix8s.yaml");
    let text = fs::read_to_string(&configuration).unwrap();
    let text = text.replace("gates: { soak: 2s }", "gates: { soak: 0s }") + "policy: { remove: true }\n";
    fs::write(configuration, text).unwrap();
    well(&lab, &["init", "../other"], "");
    well(&lab, &["secrets", "generate"], "");
    let begun = Instant::now();
    well(&lab, &["apply", "--yes"], "");
    story.say(&format!("the cluster is there after {} ms", begun.elapsed().as_millis()));
    // Pods that a drain has to move.
    let web = r#"{ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "web" }, "spec": { "replicas": 3,
        "selector": { "matchLabels": { "app": "web" } }, "template": { "metadata": { "labels": { "app": "web" } }, "spec": {
          "terminationGracePeriodSeconds": 1, "containers": [{ "name": "web", "image": "lab/web:1" }] } } } }"#;
    story.kubernetes.send_request("POST", "/apis/apps/v1/namespaces/default/deployments", web).unwrap();
    let begun = Instant::now();
    for run in ROUND.into_iter().cycle().take(kills.div_ceil(in_a_row)) {
        story.go(run);
    }

    println!("{}{kills} kills in {} s", story.transcript, begun.elapsed().as_secs());
}
