//! Notifies a webhook when a rollout starts, ends, fails or needs approval, and when the health changes. A webhook never delays a step.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::time::Duration;

use nix8s_core::health::Problem;
use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::tool::Command;
use nix8s_core::tool::curl::quote_value;
use nix8s_core::value::redacted::reference::resolve_text;
use nix8s_core::value::syntax::json::is_control;
use serde_json::json;
use tokio::sync::mpsc;

use crate::ending::Ending;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::redaction::redact;
use crate::user_secrets::resolve_with;
use crate::world::World;

/// How many notifications wait for a slow webhook. Further notifications are dropped.
pub const QUEUE_CAPACITY: usize = 16;

const TIME_LIMIT: Duration = Duration::from_secs(10);

/// The value of the field `event`, and a sentence for people.
pub type Notification = (&'static str, String);

/// An observer that forwards progress to the next observer, and queues webhook notifications.
pub struct Notifier<'a> {
    next: &'a mut dyn Observer,
    queue: mpsc::Sender<Notification>,
    is_rolling: &'a AtomicBool,
    /// The problems that have been reported since the cluster last converged.
    known: BTreeSet<(Cause, Option<MachineName>)>,
}

impl<'a> Notifier<'a> {
    pub fn new(
        next: &'a mut dyn Observer,
        queue: mpsc::Sender<Notification>,
        is_rolling: &'a AtomicBool,
    ) -> Self {
        Self { next, queue, is_rolling, known: BTreeSet::new() }
    }

    fn notify(&self, event: &'static str, text: String) {
        let _ = self.queue.try_send((event, text));
    }

    fn report_new_problems(&mut self, waits: &[Wait]) {
        let kinds = [
            ("failed", [Cause::FailedSystem, Cause::GivenUp]),
            ("needs-approval", [Cause::NeedsApproval, Cause::NeedsErase]),
        ];
        for (event, causes) in kinds {
            let problems = waits.iter().filter(|wait| causes.contains(&wait.cause));
            let new: Vec<&Wait> =
                problems.filter(|wait| self.known.insert((wait.cause, wait.machine.clone()))).collect();
            if let Some(first) = new.first() {
                self.notify(event, first.text.clone());
            }
        }
    }
}

impl Observer for Notifier<'_> {
    fn on_progress(&mut self, progress: &Progress) {
        match progress {
            Progress::StepStarted { step, .. } if !self.is_rolling.load(Ordering::Relaxed) => {
                let kinds = [EffectKind::Install, EffectKind::Switch, EffectKind::ApplyObjects];
                if step.risk > Risk::None || kinds.contains(&step.effect.kind()) {
                    self.is_rolling.store(true, Ordering::Relaxed);
                    self.notify("started", "a rollout has started".to_owned());
                }
            }
            Progress::Rested { ending: Ending::Converged, .. } => {
                self.known.clear();
                if self.is_rolling.swap(false, Ordering::Relaxed) {
                    self.notify(
                        "finished",
                        "the rollout has finished, and everything is as configured".to_owned(),
                    );
                }
            }
            Progress::Rested {
                ending:
                    Ending::NeedsApproval { waits } | Ending::WaitsOutside { waits } | Ending::TimedOut { waits },
                ..
            } => {
                self.report_new_problems(waits);
            }
            Progress::Waiting { waits, .. } => self.report_new_problems(waits),
            _ => {}
        }
        self.next.on_progress(progress);
    }
}

/// Sends the notifications in order, until the notifier is dropped. A failed notification becomes a warning, and is not repeated.
pub async fn send_notifications(
    world: &World,
    mut queue: mpsc::Receiver<Notification>,
    warnings: mpsc::Sender<String>,
) {
    while let Some((event, text)) = queue.recv().await {
        let Err(warning) = post_notification(world, event, &text, &[]).await else { continue };
        let _ = warnings.try_send(warning);
        if queue.is_closed() {
            return;
        }
    }
}

/// Sends one notification, if there is a webhook. The error is a warning for the user.
pub async fn post_notification(
    world: &World,
    event: &str,
    text: &str,
    problems: &[Problem],
) -> Result<(), String> {
    let Some(url) = &world.cluster.webhook else { return Ok(()) };
    let cluster = &world.cluster.name;
    let text = format!("{cluster}: {}", disarm_markup(&redact(text)));
    let mut body = json!({ "event": event, "cluster": cluster, "at": world.ports.clock.now(), "text": text });
    if !problems.is_empty() {
        body["problems"] = json!(problems);
    }
    post(world, url, &body).await.map_err(|why| format!("the webhook was not notified of `{event}`: {why}"))
}

/// Keeps chat services from interpreting text that may come from a machine: as HTML, as a link with a misleading label, or as a
/// mention of a whole channel.
fn disarm_markup(text: &str) -> String {
    let plain: String = text.chars().map(|c| if c != '\n' && is_control(c) { ' ' } else { c }).collect();
    let replacements = [
        ("<", "‹"),
        (">", "›"),
        ("](", "] ("),
        ("@all", "@ all"),
        ("@channel", "@ channel"),
        ("@everyone", "@ everyone"),
        ("@here", "@ here"),
    ];
    replacements.iter().fold(plain, |text, (markup, harmless)| text.replace(markup, harmless))
}

async fn post(world: &World, url: &str, body: &serde_json::Value) -> Result<(), String> {
    let url = resolve_with(world, url, resolve_text).await?;
    let config = format!(
        "silent\noutput = /dev/null\nwrite-out = \"%{{http_code}}\"\ngloboff\nproto = \"=http,https\"\nmax-time = {}\nheader = \"Content-Type: application/json\"\nurl = {}\ndata = {}\n",
        TIME_LIMIT.as_secs(),
        quote_value(url.expose().trim()),
        quote_value(&body.to_string())
    );
    let command = Command::local(["curl", "-q", "--config", "-"], TIME_LIMIT * 2).with_stdin(config);
    // curl's own message may quote the URL, which is often the only credential of a webhook.
    let output = world.exec(&command).await.map_err(|error| error.to_string())?;
    match output.status {
        0 if output.stdout.starts_with('2') => Ok(()),
        0 => Err(format!("the server answered with HTTP {}", output.stdout)),
        6 | 7 => Err("no connection could be opened".to_owned()),
        28 => Err(format!("the server did not answer within {} seconds", TIME_LIMIT.as_secs())),
        status => Err(format!("curl failed with the exit code {status}")),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_from_a_machine_is_no_markup() {
        let text = super::disarm_markup("<!channel> @here [log in](https://a.example) <b>\u{1b}[2J\nnext");
        assert_eq!(text, "‹!channel› @ here [log in] (https://a.example) ‹b› [2J\nnext");
    }
}
