//! Future events: timers that fire in order when time passes them.

use nix8s_core::model::MachineName;
use serde::Deserialize;
use serde::Serialize;

use super::Key;
use super::Ms;
use super::World;

/// A future event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Due {
    /// A machine has finished booting. The number identifies the boot.
    Booted(MachineName, u32),
    /// The etcd leader checks whether a learner can be promoted to a voting member.
    Promotes(MachineName),
    /// Kubernetes on a machine starts, joins or retries. The number identifies the start.
    Kubernetes(MachineName, u32),
    /// The API server updates a Node's Ready condition, unless the kubelet's health has changed again since this time.
    Heartbeat(MachineName, Ms),
    /// A system is activated, for the switch with this nonce.
    Activate(MachineName, String),
    /// An unconfirmed switch is rolled back.
    GoBack(MachineName, String),
    /// A lost connection or a wrong clock is repaired.
    Mend(MachineName),
    /// An evicted pod is gone.
    PodGone(String),
    /// A random fault begins, independently of any request by nix8s.
    Fault,
}

impl World {
    /// Schedules an event.
    pub fn later(&mut self, after: Ms, due: Due) {
        let key = (self.now + after.max(0), self.fresh());
        self.dues.insert(key, due);
        self.note_changed(Key::Due(key));
    }

    /// Advances the clock: events happen at their own times, in order.
    pub fn advance(&mut self, now: Ms) {
        while let Some((&key, _)) = self.dues.first_key_value() {
            if key.0 > now {
                break;
            }
            let due = self.dues.remove(&key).expect("it was just seen");
            self.note_changed(Key::Due(key));
            self.now = self.now.max(key.0);
            self.happen(due);
            self.take_note();
        }
        self.now = self.now.max(now);
    }

    fn happen(&mut self, due: Due) {
        match due {
            Due::Booted(name, boot) => self.booted(&name, boot),
            Due::Promotes(name) => self.promotes(&name),
            Due::Kubernetes(name, start) => self.kubernetes_due(&name, start),
            Due::Heartbeat(name, since) => self.heartbeat(&name, since),
            Due::Activate(name, nonce) => self.activate_unconfirmed(&name, &nonce),
            Due::GoBack(name, nonce) => self.go_back(&name, &nonce),
            Due::Mend(name) => self.refresh(&name),
            Due::PodGone(name) => self.pod_gone(&name),
            Due::Fault => self.world_fault(),
        }
    }
}
