//! Which waits are recorded in the event log: a new wait is an event, another observation of the same wait is not.

use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::ResolvedBy;
use nix8s_core::state::event::What;

/// Groups the causes that count as one wait: a machine that waits for its turn has one wait, whichever machine is ahead
/// of it and for whatever reason. Otherwise a rollout over a thousand machines would record a thousand changes for each
/// of them.
fn group_cause(cause: Cause) -> Cause {
    match cause {
        Cause::Earlier | Cause::Unavailable | Cause::Quorum | Cause::Pause => Cause::Earlier,
        other => other,
    }
}

/// The recorded waits of a run, sorted. They end with the run.
#[derive(Debug, Default)]
pub(super) struct OpenWaits {
    open: Vec<OpenWait>,
}

#[derive(Debug, Clone)]
struct OpenWait {
    machine: Option<MachineName>,
    kind: Cause,
    /// The cause when the wait began.
    cause: Cause,
    since: Timestamp,
}

impl OpenWaits {
    /// Updates the open waits and returns the events to record: first for the waits that ended, then for the waits that began.
    /// Informational waits are ignored.
    pub(super) fn update(&mut self, waits: &[Wait], now: Timestamp) -> Vec<What> {
        let mut seen: Vec<(Option<&MachineName>, Cause, &Wait)> = waits
            .iter()
            .filter(|wait| wait.cause.resolved_by() != ResolvedBy::Info)
            .map(|wait| (wait.machine.as_ref(), group_cause(wait.cause), wait))
            .collect();
        seen.sort_by_key(|(machine, kind, _)| (*machine, *kind));
        seen.dedup_by_key(|(machine, kind, _)| (*machine, *kind));
        let (mut ended, mut began, mut open) = (Vec::new(), Vec::new(), Vec::with_capacity(seen.len()));
        let mut before = std::mem::take(&mut self.open).into_iter().peekable();
        for (machine, kind, wait) in seen {
            let here = (machine, kind);
            while let Some(over) = before.next_if(|open| (open.machine.as_ref(), open.kind) < here) {
                ended.push(over);
            }
            if let Some(same) = before.next_if(|open| (open.machine.as_ref(), open.kind) == here) {
                open.push(same);
                continue;
            }
            let Wait { machine, cause, text, .. } = wait;
            let (machine, cause) = (machine.clone(), *cause);
            began.push(What::WaitBegan { machine: machine.clone(), cause, text: text.clone() });
            open.push(OpenWait { machine, kind, cause, since: now });
        }
        ended.extend(before);
        self.open = open;
        let took = |since: Timestamp| u64::try_from(now.duration_since(since).as_millis()).unwrap_or(0);
        let ended = ended.into_iter().map(|open| {
            let OpenWait { machine, kind: _, cause, since } = open;
            What::WaitEnded { machine, cause, took_ms: took(since) }
        });
        ended.chain(began).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(machine: &str, cause: Cause, text: &str) -> Wait {
        Wait {
            machine: Some(machine.parse().unwrap()),
            cause,
            text: text.to_owned(),
            until: None,
            reason: None,
            kind: Default::default(),
            remedies: Vec::new(),
        }
    }

    fn describe_changes(waiting: &mut OpenWaits, at: i64, waits: &[Wait]) -> Vec<String> {
        let changes = waiting.update(waits, Timestamp::from_second(at).unwrap());
        let line = |what: What| match what {
            What::WaitBegan { machine, cause, .. } => format!("{} begins {cause:?}", machine.unwrap()),
            What::WaitEnded { machine, cause, took_ms } => {
                format!("{} ends {cause:?} after {took_ms}", machine.unwrap())
            }
            other => format!("{other:?}"),
        };
        changes.into_iter().map(line).collect()
    }

    #[test]
    fn a_change_of_the_cause_is_recorded_and_another_observation_is_not() {
        let mut waiting = OpenWaits::default();
        let silent = |text| wait("w1", Cause::Silent, text);
        assert_eq!(describe_changes(&mut waiting, 0, &[silent("for 1m")]), ["w1 begins Silent"]);
        assert!(
            describe_changes(&mut waiting, 30, &[silent("for 2m")]).is_empty(),
            "the sentence is another one"
        );
        let not_ready = wait("w1", Cause::NotReady, "");
        let both = [not_ready.clone(), wait("w2", Cause::GivenUp, "")];
        let expected = ["w1 ends Silent after 60000", "w1 begins NotReady", "w2 begins GivenUp"];
        assert_eq!(describe_changes(&mut waiting, 60, &both), expected);
        assert_eq!(describe_changes(&mut waiting, 61, &[not_ready]), ["w2 ends GivenUp after 1000"]);
        assert_eq!(describe_changes(&mut waiting, 62, &[]), ["w1 ends NotReady after 2000"]);
    }

    #[test]
    fn waiting_for_its_turn_is_one_wait_and_information_is_none() {
        let mut waiting = OpenWaits::default();
        let skipped = wait("w2", Cause::Skipped, "");
        assert_eq!(
            describe_changes(&mut waiting, 0, &[wait("w1", Cause::Unavailable, ""), skipped.clone()]),
            ["w1 begins Unavailable"]
        );
        for cause in [Cause::Pause, Cause::Earlier, Cause::Quorum, Cause::Unavailable] {
            assert!(describe_changes(&mut waiting, 10, &[wait("w1", cause, ""), skipped.clone()]).is_empty());
        }
        assert_eq!(describe_changes(&mut waiting, 20, &[skipped]), ["w1 ends Unavailable after 20000"]);
    }
}
