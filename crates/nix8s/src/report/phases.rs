//! Counts the machines that are done in the slow phases before a rollout: evaluating, building and copying systems.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::model::MachineName;
use nix8s_core::state::effect::EffectKind;
use nix8s_engine::progress::Activity;
use nix8s_engine::progress::Progress;

use crate::output::Detail;
use crate::report::elapsed::format_elapsed;
use crate::report::names;
use crate::report::names::pluralise;

/// The time between two lines about one evaluation.
const INTERVAL: Duration = Duration::from_secs(10);

/// Turns the activities of observations into a few lines.
#[derive(Default)]
pub struct ActivityLines {
    /// How long the evaluation had been running at its last line.
    printed_at: Duration,
    /// The machines that the last "no answer yet" line named. Without this field, a loop would repeat that line in every round.
    silent: Vec<MachineName>,
    has_mentioned_postponed: bool,
}

impl ActivityLines {
    /// The line for an activity, unless the line would say nothing new.
    pub fn format_line(&mut self, cluster: &ClusterName, activity: &Activity) -> Option<String> {
        let text = match activity {
            Activity::Probing { silent } if *silent == self.silent => return None,
            Activity::Probing { silent } => {
                self.silent.clone_from(silent);
                format!(
                    "no answer yet from {}",
                    names::format_list(&silent.iter().collect::<Vec<_>>(), Detail::Normal)
                )
            }
            Activity::Postponed { .. } if self.has_mentioned_postponed => return None,
            Activity::Postponed { machines } => {
                self.has_mentioned_postponed = true;
                format!(
                    "skipped evaluating {} with no answer; `nix8s validate --full` checks all systems",
                    pluralise(*machines, "machine")
                )
            }
            Activity::Evaluating { done: 0, total, .. } => {
                self.printed_at = Duration::ZERO;
                format!("evaluating {}", pluralise(*total, "system"))
            }
            Activity::Evaluating { done, total, elapsed }
                if done == total || *elapsed >= self.printed_at + INTERVAL =>
            {
                self.printed_at = *elapsed;
                format_count("evaluated", *done, *total, *elapsed)
            }
            Activity::Evaluating { .. } => return None,
        };
        Some(format!("{cluster}: {text}"))
    }
}

/// The progress of the builds and copies in the current plan.
#[derive(Default)]
pub struct PhaseCounts(BTreeMap<EffectKind, PhaseCount>);

#[derive(Default)]
struct PhaseCount {
    done: usize,
    total: usize,
    began: Option<Timestamp>,
}

impl PhaseCounts {
    /// Updates the counts for a progress event.
    pub fn record_progress(&mut self, progress: &Progress) {
        if let Progress::CycleBegan { plan, .. } = progress {
            self.0.clear();
            for kind in plan
                .steps
                .iter()
                .map(|step| step.effect.kind())
                .filter(|kind| find_phase_verb(*kind).is_some())
            {
                self.0.entry(kind).or_default().total += 1;
            }
        } else if let Progress::StepStarted { at, step, .. } = progress
            && let Some(phase) = self.0.get_mut(&step.effect.kind())
        {
            phase.began.get_or_insert(*at);
        } else if let Progress::StepDone { step, .. } = progress
            && let Some(phase) = self.0.get_mut(&step.effect.kind())
        {
            phase.done += 1;
        }
    }

    /// Formats the progress of one phase, if the phase has begun and has more than one machine.
    pub fn format_phase(&self, kind: EffectKind, now: Timestamp) -> Option<String> {
        let phase = self.0.get(&kind).filter(|phase| phase.total > 1)?;
        Some(format_count(
            find_phase_verb(kind)?,
            phase.done,
            phase.total,
            now.duration_since(phase.began?).unsigned_abs(),
        ))
    }

    /// Formats the progress of each unfinished phase.
    pub fn format_unfinished(&self, now: Timestamp) -> Vec<String> {
        let unfinished = self.0.iter().filter(|(_, phase)| phase.done < phase.total);
        unfinished.filter_map(|(kind, _)| self.format_phase(*kind, now)).collect()
    }
}

fn find_phase_verb(kind: EffectKind) -> Option<&'static str> {
    [(EffectKind::Build, "built"), (EffectKind::Copy, "copied")]
        .into_iter()
        .find(|(it, _)| *it == kind)
        .map(|(_, verb)| verb)
}

fn format_count(verb: &str, done: usize, total: usize, elapsed: Duration) -> String {
    let elapsed = format_elapsed(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
    format!("{verb} {done} of {} in {elapsed}", pluralise(total, "system"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_evaluation_prints_its_start_its_end_and_a_line_every_ten_seconds() {
        let (mut lines, cluster) = (ActivityLines::default(), "prod".parse().unwrap());
        let activities = (0..=6).map(|done| Activity::Evaluating {
            done,
            total: 6,
            elapsed: Duration::from_secs(3 * done as u64),
        });
        let output: Vec<String> =
            activities.filter_map(|activity| lines.format_line(&cluster, &activity)).collect();
        assert_eq!(
            output,
            [
                "prod: evaluating 6 systems",
                "prod: evaluated 4 of 6 systems in 12s",
                "prod: evaluated 6 of 6 systems in 18s"
            ]
        );
    }

    #[test]
    fn the_same_silent_machines_are_named_once() {
        let (mut lines, cluster) = (ActivityLines::default(), "prod".parse().unwrap());
        let activity = Activity::Probing { silent: vec!["prod-w1".parse().unwrap()] };
        assert_eq!(lines.format_line(&cluster, &activity).unwrap(), "prod: no answer yet from prod-w1");
        assert_eq!(lines.format_line(&cluster, &activity), None);
    }
}
