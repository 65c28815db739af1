//! The history of runs, from the event log: for each run its steps, with their machines and times.

use std::collections::BTreeMap;

use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::Effect;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::state::effect::FailureClass;
use nix8s_core::state::event::Event;
use nix8s_core::state::event::What;
use schemars::JsonSchema;
use serde::Serialize;

use crate::report::words;

/// One run of nix8s.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Run {
    pub id: String,
    /// The command, for example `apply`; for a user's request between runs, the command that recorded it.
    pub command: String,
    /// When it started.
    pub from: Timestamp,
    /// When it ended, or the time of its last event.
    pub to: Timestamp,
    /// How it ended; `None`: it was killed, or is still running.
    pub outcome: Option<String>,
    /// The steps on machines.
    pub machines: BTreeMap<MachineName, Vec<Span>>,
    /// The steps on the cluster as a whole.
    pub cluster: Vec<Span>,
    /// Observations and requests during the run.
    pub marks: Vec<Mark>,
    /// The waits, in the order of their start.
    pub waits: Vec<Waited>,
    /// No step was carried out: a user requested something between runs, or a loop was paused.
    #[serde(skip)]
    pub is_between: bool,
    /// Another process works on it now.
    #[serde(skip)]
    pub is_under_way: bool,
}

/// One wait, with its duration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Waited {
    /// The machine; `None`: the cluster.
    pub machine: Option<MachineName>,
    /// The cause, for programs.
    pub cause: Cause,
    /// The reason, as it was printed at the start.
    pub text: String,
    /// When it started.
    pub from: Timestamp,
    /// When it ended, or when its run ended.
    pub to: Timestamp,
    /// Whether it ended before its run did.
    pub is_over: bool,
}

/// A step, from its start to its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Span {
    /// The kind of step.
    pub kind: EffectKind,
    /// A description.
    pub words: String,
    /// When it started.
    pub from: Timestamp,
    /// When it ended, or the time of the run's last event.
    pub to: Timestamp,
    /// Its result.
    pub end: End,
}

/// The result of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum End {
    /// It succeeded.
    Done {
        /// A note about the result.
        note: Option<String>,
    },
    Failed {
        /// The error message.
        message: String,
        /// What to try.
        hint: Option<String>,
        /// Whether it is not retried automatically.
        for_good: bool,
    },
    /// The result is unknown: the run ended before the step did.
    Unknown,
}

/// An observation or a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Mark {
    /// When it happened.
    pub at: Timestamp,
    /// The machine; `None`: the cluster.
    pub machine: Option<MachineName>,
    /// The description.
    pub text: String,
    /// Whether it is a problem.
    pub is_bad: bool,
    /// The problem that started then, if it lasted.
    #[serde(skip)]
    pub lasts: Option<LastingTrouble>,
}

/// A problem that lasted for some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastingTrouble {
    /// The kind of problem.
    pub trouble: Trouble,
    /// When it ended, or the time of the run's last event.
    pub to: Timestamp,
    is_over: bool,
}

/// The problems that can last for some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    /// A machine or the API server does not answer.
    Silent,
    /// A node is not Ready.
    NotReady,
    /// A step is blocked.
    Held(EffectKind),
}

impl Run {
    /// Every span with its machine.
    pub fn spans(&self) -> impl Iterator<Item = (Option<&MachineName>, &Span)> {
        let of_machines =
            self.machines.iter().flat_map(|(name, spans)| spans.iter().map(move |span| (Some(name), span)));
        self.cluster.iter().map(|span| (None, span)).chain(of_machines)
    }

    /// The failed steps, oldest first.
    pub fn failures(&self) -> Vec<(Option<&MachineName>, &Span)> {
        let mut failed: Vec<_> =
            self.spans().filter(|(_, span)| matches!(span.end, End::Failed { .. })).collect();
        failed.sort_by_key(|(_, span)| span.to);
        failed
    }

    fn from_first_event(event: &Event, command: &str) -> Self {
        Self {
            id: event.run.clone(),
            command: command.to_owned(),
            from: event.at,
            to: event.at,
            outcome: None,
            machines: BTreeMap::new(),
            cluster: Vec::new(),
            marks: Vec::new(),
            waits: Vec::new(),
            is_between: !matches!(event.what, What::RunStarted { .. }),
            is_under_way: false,
        }
    }

    fn select_spans(&mut self, effect: &Effect) -> &mut Vec<Span> {
        match effect.machine() {
            Some(machine) => self.machines.entry(machine.clone()).or_default(),
            None => &mut self.cluster,
        }
    }

    /// Ends the latest open step of this kind. A step whose start is not in the log gets no duration.
    fn close_span(&mut self, effect: &Effect, at: Timestamp, end: End) {
        self.end_trouble(effect.machine(), Trouble::Held(effect.kind()), at);
        let words = words::describe_effect(effect);
        let row = self.select_spans(effect);
        let open = row.iter_mut().rev().find(|span| span.end == End::Unknown && span.kind == effect.kind());
        match open {
            Some(span) => {
                span.to = at;
                span.end = end;
            }
            None => row.push(Span { kind: effect.kind(), words, from: at, to: at, end }),
        }
    }

    fn add_mark(&mut self, event: &Event, text: impl Into<String>, news: News) {
        let machine = crate::report::event::find_machine(&event.what).cloned();
        let is_bad = news == News::Bad;
        self.marks.push(Mark { at: event.at, machine, text: text.into(), is_bad, lasts: None });
    }

    /// Records the start of a problem.
    fn begin_trouble(&mut self, event: &Event, text: impl Into<String>, trouble: Trouble) {
        self.add_mark(event, text, News::Bad);
        let lasts = LastingTrouble { trouble, to: event.at, is_over: false };
        self.marks.last_mut().expect("the machine was just added").lasts = Some(lasts);
    }

    /// Records the end of a problem.
    fn end_trouble(&mut self, machine: Option<&MachineName>, trouble: Trouble, at: Timestamp) {
        let of = self.marks.iter_mut().filter(|mark| mark.machine.as_ref() == machine);
        let all = of.filter_map(|mark| mark.lasts.as_mut());
        for lasts in all.filter(|lasts| !lasts.is_over && lasts.trouble == trouble) {
            (lasts.to, lasts.is_over) = (at, true);
        }
    }

    fn apply_event(&mut self, event: &Event) {
        self.to = self.to.max(event.at);
        match &event.what {
            What::RunStarted { .. } => {}
            What::RunEnded { outcome } => self.outcome = Some(outcome.clone()),
            What::Started { effect } => {
                let span = Span {
                    kind: effect.kind(),
                    words: words::describe_effect(effect),
                    from: event.at,
                    to: event.at,
                    end: End::Unknown,
                };
                self.select_spans(effect).push(span);
            }
            What::Done { effect, note, .. } => {
                self.close_span(effect, event.at, End::Done { note: note.clone() });
            }
            What::Failed { effect, failure } => {
                let end = End::Failed {
                    message: failure.message.clone(),
                    hint: failure.hint.clone(),
                    for_good: failure.class == FailureClass::Permanent,
                };
                self.close_span(effect, event.at, end);
            }
            What::Held { effect, why } => {
                let text = format!("{} is blocked: {why}", words::describe_effect_kind(effect.kind()));
                self.begin_trouble(event, text, Trouble::Held(effect.kind()));
            }
            What::Recognised { .. } => self.add_mark(event, "has the identity mark of nix8s", News::Good),
            What::Joined { role, .. } => self.add_mark(event, format!("is a node ({role})"), News::Good),
            What::ClusterFound => self.add_mark(event, "the cluster exists", News::Good),
            What::ApiLost => self.begin_trouble(event, "the API server does not answer", Trouble::Silent),
            What::ApiBack => {
                self.end_trouble(None, Trouble::Silent, event.at);
                self.add_mark(event, "the API server answers again", News::Good);
            }
            What::LostSight { .. } => self.begin_trouble(event, "does not answer", Trouble::Silent),
            What::Sighted { machine, .. } => {
                self.end_trouble(Some(machine), Trouble::Silent, event.at);
                self.add_mark(event, "answers again", News::Good);
            }
            What::NotReady { .. } => self.begin_trouble(event, "its node is not Ready", Trouble::NotReady),
            What::Ready { machine, .. } => {
                self.end_trouble(Some(machine), Trouble::NotReady, event.at);
                self.add_mark(event, "its node is Ready again", News::Good);
            }
            What::MarkedDelete { lost: false, .. } => {
                self.add_mark(event, "requested: remove the machine", News::Good);
            }
            What::MarkedDelete { replace: true, .. } => {
                self.add_mark(event, "requested: replace the machine", News::Good);
            }
            What::MarkedDelete { lost: true, .. } => {
                self.add_mark(event, "requested: remove the lost machine", News::Good);
            }
            What::LeftBehind { .. } => self.add_mark(event, "declared lost", News::Bad),
            What::HardwareRecorded { .. } => {}
            What::TakenBack { .. } => self.add_mark(event, "no longer lost", News::Good),
            What::Undeleted { .. } => self.add_mark(event, "requested: undo the removal", News::Good),
            What::Retry { .. } => self.add_mark(event, "requested: retry the failed steps", News::Good),
            What::WaitBegan { machine, cause, text } => self.waits.push(Waited {
                machine: machine.clone(),
                cause: *cause,
                text: text.clone(),
                from: event.at,
                to: event.at,
                is_over: false,
            }),
            What::WaitEnded { machine, cause, .. } => {
                let is_it =
                    |wait: &&mut Waited| !wait.is_over && wait.machine == *machine && wait.cause == *cause;
                if let Some(wait) = self.waits.iter_mut().rev().find(is_it) {
                    wait.to = event.at;
                    wait.is_over = true;
                }
            }
            What::HooksKnown { .. } | What::BackupFound { .. } => {}
            What::Imported { .. } => {
                self.add_mark(event, "imported the changes of another computer", News::Good);
            }
            What::Rebuild { .. } => self.add_mark(event, "requested: install its system again", News::Good),
            What::Reboot { batch: Some(_), .. } => self.add_mark(event, "requested: reboot", News::Good),
            What::Reboot { batch: None, .. } => {
                self.add_mark(event, "requested: cancel the reboot", News::Good);
            }
            What::HoldBegan { .. } => {
                self.add_mark(event, "requested: return to earlier systems", News::Good);
            }
            What::HoldEnded => self.add_mark(event, "the configured systems apply again", News::Good),
            What::Paused { .. } => self.add_mark(event, "requested: pause the machine", News::Good),
            What::Renew { .. } => self.add_mark(event, "requested: renew its certificates", News::Good),
            What::Reinstall { scope: Some(_), .. } => {
                self.add_mark(event, "requested: erase and reinstall the machine", News::Good);
            }
            What::Reinstall { scope: None, .. } => {
                self.add_mark(event, "requested: cancel the reinstallation", News::Good);
            }
            What::RequestCancelled { kind, .. } => {
                self.add_mark(event, format!("requested: cancel the {}", kind.row().noun), News::Good);
            }
            What::RequestVoid { kind, reason, .. } => {
                self.add_mark(event, format!("the {} is void, because {reason}", kind.row().noun), News::Bad);
            }
            What::Migrated { from, .. } => {
                self.add_mark(event, format!("taken over from the state in {from}"), News::Good);
            }
        }
    }

    /// Completes the data of a run: steps and waits without an end are assumed to have lasted until the run's last
    /// event.
    fn extend_open_spans(mut self) -> Self {
        let to = self.to;
        for span in self.machines.values_mut().flatten().chain(&mut self.cluster) {
            if span.end == End::Unknown {
                span.to = to;
            }
        }
        for wait in self.waits.iter_mut().filter(|wait| !wait.is_over) {
            wait.to = to;
        }
        for lasts in self.marks.iter_mut().filter_map(|mark| mark.lasts.as_mut()).filter(|it| !it.is_over) {
            lasts.to = to;
        }
        self
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum News {
    Good,
    Bad,
}

/// Groups events into runs while a process works on the cluster. That process's run is marked as in progress, and lasts at least
/// until `now`.
pub fn group_into_live_runs(events: &[Event], now: Timestamp) -> Vec<Run> {
    let mut runs = group_into_runs(events);
    if let Some(run) = runs.iter_mut().rev().find(|run| !run.is_between).filter(|run| run.outcome.is_none()) {
        run.to = run.to.max(now);
        run.is_under_way = true;
        let same = run.clone().extend_open_spans();
        *run = same;
    }
    runs
}

/// Whether the log has earlier events than these.
pub fn has_earlier_events(events: &[Event]) -> bool {
    events.first().is_some_and(|event| event.seq > 1)
}

/// Groups events into runs, oldest first.
pub fn group_into_runs(events: &[Event]) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    for event in events {
        let is_new = runs.last().is_none_or(|run| run.id != event.run || run.outcome.is_some());
        match &event.what {
            What::RunStarted { command } => runs.push(Run::from_first_event(event, command)),
            _ if is_new => {
                // Requests that users record between runs are named after the command: `node-retry`. Everything else
                // was observed by a loop while it had nothing to do.
                let command = event.run.split_once('-').map_or("run", |_| event.run.as_str());
                runs.push(Run::from_first_event(event, &command.replace('-', " ")));
            }
            _ => {}
        }
        if let Some(run) = runs.last_mut() {
            run.apply_event(event);
        }
    }
    runs.into_iter().map(Run::extend_open_spans).collect()
}

#[cfg(test)]
mod tests;
