//! Checks the health of a cluster next to the reconcile loop, which observes nothing while a long step runs. Reports each new
//! problem and each recovery to the log and to the webhook.

use std::time::Duration;

use nix8s_core::health::Health;
use nix8s_core::health::Problem;
use nix8s_core::health::news::find_news;
use tokio::sync::mpsc;

use super::webhook;
use crate::health::THOROUGH_PATIENCE;
use crate::health::read_record;
use crate::health::record_health;
use crate::state::layout;
use crate::world::World;

/// The longest pause between two checks. A problem is reported after two checks, and Kubernetes needs most of a minute to notice a
/// dead machine, which leaves room for an alert within five minutes.
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// How many problems the text of one notification describes. Chat services limit the length of a message.
const DESCRIBED_MAX: usize = 5;

/// Checks the health for ever. Cancel-safe: at worst, a notification is sent twice.
pub async fn watch_health(world: &World, log: mpsc::Sender<String>) -> std::convert::Infallible {
    // The stored record bridges a reload of the configuration.
    let mut before: Option<Health> = read_record(world, layout::HEALTH);
    loop {
        let outcome = match record_health(world, THOROUGH_PATIENCE).await {
            Ok(now) => match before.replace(now.clone()) {
                Some(before) => report_changes(world, [&before, &now], &log).await,
                None => Ok(()),
            },
            Err(error) => Err(format!("the health of the cluster could not be recorded: {error}")),
        };
        if let Err(text) = outcome {
            let _ = log.try_send(text);
        }
        world.sleep(world.cluster.reconciler.interval.min(INTERVAL_MAX)).await;
    }
}

/// Reports what has changed. A change counts as reported only when the webhook has accepted it, so the next check repeats a failed
/// notification.
async fn report_changes(
    world: &World,
    records: [&Health; 2],
    log: &mpsc::Sender<String>,
) -> Result<(), String> {
    let mut reported: Vec<Problem> = read_record(world, layout::REPORTED_PROBLEMS).unwrap_or_default();
    let news = find_news(&reported, records);
    if !news.new.is_empty() {
        let text =
            describe_problems(&news.new, |problem| format!("{} {}", problem.describe(), problem.advice));
        notify(world, "unhealthy", text, &news.new, log).await?;
        reported.extend(news.new);
        save_reported(world, &reported)?;
    }
    if !news.solved.is_empty() {
        reported.retain(|problem| !news.solved.contains(problem));
        let solved = describe_problems(&news.solved, |problem| format!("Solved: {}.", problem.cause));
        let rest = if records[1].is_healthy() {
            "The cluster is healthy again."
        } else {
            "`nix8s status` shows what remains."
        };
        notify(world, "recovered", format!("{solved} {rest}"), &news.solved, log).await?;
        save_reported(world, &reported)?;
    }
    Ok(())
}

fn describe_problems(problems: &[Problem], describe: impl Fn(&Problem) -> String) -> String {
    let more = problems.len().saturating_sub(DESCRIBED_MAX);
    let described = problems.iter().take(DESCRIBED_MAX).map(describe);
    described.chain((more > 0).then(|| format!("And {more} more."))).collect::<Vec<_>>().join("\n")
}

async fn notify(
    world: &World,
    event: &str,
    text: String,
    problems: &[Problem],
    log: &mpsc::Sender<String>,
) -> Result<(), String> {
    let _ = log.try_send(format!("{event}: {text}"));
    webhook::post_notification(world, event, &text, problems).await
}

fn save_reported(world: &World, reported: &[Problem]) -> Result<(), String> {
    let bytes = serde_json::to_vec(reported).expect("plain data");
    (world.ports.store.write(layout::REPORTED_PROBLEMS, &bytes))
        .map_err(|error| format!("writing {}: {error}", layout::REPORTED_PROBLEMS))
}
