//! Notifies a webhook when a rollout starts, ends, fails or needs approval. A webhook never delays a step.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::time::Duration;

use nix8s_core::model::MachineName;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Wait;
use nix8s_core::state::effect::Cause;
use nix8s_core::state::effect::EffectKind;
use nix8s_core::tool::Command;
use nix8s_core::tool::curl::quote_value;
use nix8s_core::value::redacted::reference::resolve_text;
use serde_json::json;
use tokio::sync::mpsc;

use crate::ending::Ending;
use crate::progress::Observer;
use crate::progress::Progress;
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
    let Some(url) = &world.cluster.webhook else { return };
    while let Some((event, text)) = queue.recv().await {
        let Err(why) = post(world, url, event, &text).await else { continue };
        let _ = warnings.try_send(format!("the webhook was not notified of `{event}`: {why}"));
        if queue.is_closed() {
            return;
        }
    }
}

async fn post(world: &World, url: &str, event: &str, text: &str) -> Result<(), String> {
    let url = resolve_with(world, url, resolve_text).await?;
    let cluster = &world.cluster.name;
    let body = json!({ "event": event, "cluster": cluster, "at": world.ports.clock.now(), "text": format!("{cluster}: {text}") });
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
