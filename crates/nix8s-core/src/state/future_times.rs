//! Keeps times that a wrong clock has recorded from blocking work until those times arrive.

use jiff::Timestamp;

use super::observed::Observed;

impl Observed {
    /// Replaces each time after `now` from which the planner measures a wait. Such a wait begins again at `restart`, which must stay the
    /// same during a run, or the wait would never end. The recorded history is not changed.
    pub fn restart_future_waits(&mut self, now: Timestamp, restart: Timestamp) {
        let history = &mut self.history;
        let mut times = Vec::new();
        times.extend(
            [
                &mut history.last_roll_step,
                &mut history.api_silent_since,
                &mut history.started_at,
                &mut self.created.asked,
            ]
            .into_iter()
            .flatten(),
        );
        times.extend(history.failures.values_mut().map(|failures| &mut failures.last));
        times.extend(history.objects.values_mut().flatten().map(|set| &mut set.failures.last));
        for machine in history.machines.values_mut() {
            // A renewal delays the next renewal by a day, which is longer than a run.
            machine.renewed.take_if(|at| *at > now);
            times.extend(
                [
                    &mut machine.silent_since,
                    &mut machine.not_ready_since,
                    &mut machine.power_checked,
                    &mut machine.created,
                ]
                .into_iter()
                .flatten(),
            );
            times.extend(machine.failures.values_mut().map(|failures| &mut failures.last));
            times.extend(machine.restarts.as_mut().map(|restarts| &mut restarts.last));
            times.extend(machine.trial_boot.as_mut().map(|(_, since)| since));
            times.extend(machine.provisioned.as_mut().map(|provisioned| &mut provisioned.at));
            times.extend(machine.joined.as_mut().map(|joined| &mut joined.at));
        }
        times.into_iter().filter(|at| **at > now).for_each(|at| *at = restart);
    }
}
