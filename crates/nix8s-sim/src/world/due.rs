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
    pub fn schedule_event(&mut self, after: Ms, due: Due) {
        let key = (self.now + after.max(0), self.next_id());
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
            self.handle_event(due);
            self.record_interruptions();
        }
        self.now = self.now.max(now);
    }

    fn handle_event(&mut self, due: Due) {
        match due {
            Due::Booted(name, boot) => self.finish_boot(&name, boot),
            Due::Promotes(name) => self.promote_learner(&name),
            Due::Kubernetes(name, start) => self.try_start_kubernetes(&name, start),
            Due::Heartbeat(name, since) => self.update_node_readiness(&name, since),
            Due::Activate(name, nonce) => self.activate_unconfirmed(&name, &nonce),
            Due::GoBack(name, nonce) => self.roll_back_switch(&name, &nonce),
            Due::Mend(name) => self.refresh(&name),
            Due::PodGone(name) => self.finish_eviction(&name),
            Due::Fault => self.inject_scheduled_fault(),
        }
    }
}
