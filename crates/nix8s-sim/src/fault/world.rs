//! Faults of the world itself: reboots, lost connections, full disks, wrong clocks, a failing API server.

use nix8s_core::model::MachineName;

use super::Level;
use crate::random::Random;
use crate::world::Ms;
use crate::world::SECOND;
use crate::world::World;
use crate::world::due::Due;

impl World {
    /// Schedules random faults from now until the horizon.
    pub fn begin_faults(&mut self, level: Level, horizon: Ms) {
        let until = self.now + horizon;
        self.common_mut().faults_until = if level == Level::None { self.now } else { until };
        let chains = match level {
            Level::None => 0,
            Level::Some => 1,
            Level::Many => 4,
        };
        self.dues.retain(|_, due| *due != Due::Fault);
        for _ in 0..chains {
            let wait = self.draw_fault_interval();
            self.schedule_event(wait, Due::Fault);
        }
    }

    fn draw_fault_interval(&mut self) -> Ms {
        self.random_duration("fault interval", 60, 1800)
    }

    pub(crate) fn inject_scheduled_fault(&mut self) {
        if self.now >= self.common.faults_until {
            return;
        }
        let mut random = self.random("fault");
        let names: Vec<&MachineName> = self.hosts.iter().filter(|(_, m)| m.power).map(|(n, _)| n).collect();
        let happens = self.tape.as_ref().is_none_or(|tape| tape.next_happens("world fault"));
        if let Some(name) = random.pick(&names).map(|n| (*n).clone()).filter(|_| happens) {
            self.inject_random_fault(&name, &mut random);
        }
        let wait = self.draw_fault_interval();
        if self.now + wait < self.common.faults_until {
            self.schedule_event(wait, Due::Fault);
        }
    }

    fn inject_random_fault(&mut self, name: &MachineName, random: &mut Random) {
        let now = self.now;
        let lasts = random.between(20, 600) as Ms * SECOND;
        match random.between(0, 9) {
            0..=1 => self.reboot(name),
            2..=3 => self.disconnect(name, lasts, lasts),
            4 => self.disconnect(name, lasts, 0),
            5 => self.disconnect(name, 0, lasts),
            6 => {
                if let Some(host) = self.host_mut(name) {
                    host.full = now + lasts;
                }
            }
            7 => {
                if let Some(host) = self.host_mut(name) {
                    host.skewed = now + lasts;
                }
            }
            8 => self.common_mut().api_failing = now + lasts,
            _ => self.common_mut().here_full = now + lasts,
        }
    }

    /// Ends every fault that disconnects a machine.
    pub fn reconnect(&mut self, name: &MachineName) {
        let now = self.now;
        let Some(host) = self.host_mut(name) else { return };
        host.operator_cut = host.operator_cut.min(now);
        host.peers_cut = host.peers_cut.min(now);
        self.refresh(name);
    }

    /// Disconnects a machine from the computer that runs nix8s, and from the other machines, each for a
    /// while.
    pub fn disconnect(&mut self, name: &MachineName, operator: Ms, peers: Ms) {
        let now = self.now;
        let Some(host) = self.host_mut(name) else { return };
        host.operator_cut = host.operator_cut.max(now.saturating_add(operator));
        host.peers_cut = host.peers_cut.max(now.saturating_add(peers));
        let until = host.peers_cut;
        self.refresh(name);
        if peers > 0 {
            self.schedule_event(until - now, Due::Mend(name.clone()));
        }
    }
}
