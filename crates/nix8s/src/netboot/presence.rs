//! Checks whether discovered machines are still reachable, and forgets the machines that have been unreachable for a long time.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io::Write;
use std::net::IpAddr;
use std::process::Command;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::mpsc;
use std::sync::mpsc::RecvTimeoutError;
use std::thread;

use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_boot::news::News;
use nix8s_boot::reports::AcceptedReport;
use nix8s_boot::reports::Change;
use nix8s_boot::server::Server;
use nix8s_boot::server::lock;
use nix8s_core::model::Discovery;
use nix8s_core::model::MacAddr;
use nix8s_engine::real::trace;

use crate::netboot::reports;
use crate::netboot::reports::SharedFleet;

/// How many seconds a machine may take to show its host key.
const SCAN_TIMEOUT_S: &str = "5";

/// The periodic check of discovered machines.
pub struct Presence {
    /// The server, which has the reports.
    pub server: Arc<Server>,
    /// The current configuration, whose machines do not count as discovered.
    pub fleet: SharedFleet,
    /// How often discovered machines are probed, and how long they are remembered.
    pub settings: Discovery,
}

/// The state of a discovered machine, according to the time since its last answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PresenceState {
    Here,
    Gone,
    Forgotten,
}

impl Presence {
    /// Probes the machines in a background thread, until the returned sender is dropped.
    pub fn start_probing(self) -> mpsc::Sender<()> {
        let (stop, stopped) = mpsc::channel();
        thread::spawn(move || {
            let (mut answered, mut gone) = (BTreeMap::new(), BTreeSet::new());
            let interval = self.settings.heartbeat.interval;
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                self.probe_machines(&mut answered, &mut gone, Timestamp::now());
            }
        });
        stop
    }

    /// The machines that wait for approval in an installer. An installed machine has left the installer, and its report must stay,
    /// because the report makes the machine boot from its disk.
    fn list_unapproved(&self) -> Vec<Arc<AcceptedReport>> {
        let is_unknown = reports::build_unconfigured_filter(&lock(&self.fleet));
        let mut found = self.server.reports().all();
        found.retain(|found| is_unknown(found) && !found.report.is_installed);
        found
    }

    /// Probes every discovered machine once. `answered` has the time of each machine's last answer, or of its first probe.
    fn probe_machines(
        &self,
        answered: &mut BTreeMap<MacAddr, Timestamp>,
        gone: &mut BTreeSet<MacAddr>,
        now: Timestamp,
    ) {
        let Some(keys) = scan_host_keys(self.list_unapproved().iter().map(|report| report.ip)) else {
            return;
        };
        // The list is read again, because a machine may have been approved, or may have reported again, during the scan.
        for report in &self.list_unapproved() {
            let key = report.report.host_key.as_str().to_owned();
            let last = answered.entry(report.mac).or_insert(now);
            // A machine that has just booted again may not show its key yet.
            *last = report.at.max(*last);
            if keys.contains(&(report.ip, key)) {
                *last = now;
            }
            let news = |got: &str, why: String| {
                self.server
                    .report_news(News::new("a discovered machine", got, why).with_machine(report.mac, None));
            };
            match classify_absence(*last, now, &self.settings) {
                PresenceState::Here => {
                    gone.remove(&report.mac);
                }
                PresenceState::Gone => {
                    if gone.insert(report.mac) {
                        news("no more answers", format!("no machine at {} has its host key", report.ip));
                    }
                }
                PresenceState::Forgotten => {
                    // If that cannot be stored, the report stays and expires again.
                    drop(self.server.record_change(Change::Forgotten(report.mac)));
                    news(
                        "forgotten",
                        "the machine has not answered within provisioning.pxe.discovery.ttl".to_owned(),
                    );
                    answered.remove(&report.mac);
                    gone.remove(&report.mac);
                }
            }
        }
    }
}

fn classify_absence(answered: Timestamp, now: Timestamp, settings: &Discovery) -> PresenceState {
    let away = now.duration_since(answered);
    let is_over = |limit| SignedDuration::try_from(limit).is_ok_and(|limit| away >= limit);
    if is_over(settings.ttl) {
        PresenceState::Forgotten
    } else if is_over(settings.heartbeat.timeout) {
        PresenceState::Gone
    } else {
        PresenceState::Here
    }
}

/// The SSH host keys at these addresses; `None` if ssh-keyscan could not be run.
fn scan_host_keys(addresses: impl Iterator<Item = IpAddr>) -> Option<BTreeSet<(IpAddr, String)>> {
    let addresses: BTreeSet<IpAddr> = addresses.collect();
    let list: String = addresses.iter().map(|ip| format!("{ip}\n")).collect();
    if list.is_empty() {
        return Some(BTreeSet::new());
    }
    let mut scan = Command::new("ssh-keyscan");
    scan.args(["-T", SCAN_TIMEOUT_S, "-t", "ed25519", "-f", "-"]);
    let traced = trace::TracedProgram::begin(&scan);
    let mut running = scan.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
    let mut input = running.stdin.take()?;
    // A thread writes the input, because ssh-keyscan starts printing before it has read a long list.
    let output = thread::scope(|scope| {
        scope.spawn(move || input.write_all(list.as_bytes()));
        running.wait_with_output().ok()
    })?;
    traced.record_end(Ok(output.status));
    let shown = String::from_utf8_lossy(&output.stdout);
    let key = |line: &str| {
        let (address, key) = line.split_once(' ')?;
        Some((address.parse().ok()?, key.trim_end().to_owned()))
    };
    Some(shown.lines().filter_map(key).collect())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use nix8s_core::model::Heartbeat;

    use super::*;

    #[test]
    fn a_machine_is_gone_before_it_is_forgotten() {
        let heartbeat = Heartbeat { interval: Duration::from_secs(60), timeout: Duration::from_secs(300) };
        let settings = Discovery {
            enable: true,
            auto_approve: false,
            ttl: Duration::from_secs(3600),
            heartbeat,
            rules: Vec::new(),
            role: None,
        };
        let at = |seconds| Timestamp::from_second(seconds).unwrap();
        let after = |seconds: i64| classify_absence(at(1000), at(1000 + seconds), &settings);
        assert_eq!([0, 299].map(after), [PresenceState::Here; 2]);
        assert_eq!([300, 3599].map(after), [PresenceState::Gone; 2]);
        assert_eq!(after(3600), PresenceState::Forgotten);
        assert_eq!(after(-5), PresenceState::Here, "the clock was set back");
    }
}
