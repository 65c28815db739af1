//! Notices when a keeper has to load its project again.

use std::time::Duration;

use nix8s_engine::converge::LoopEnd;

use super::Work;
use super::Worker;
use crate::context::systems;

/// How often a repository is polled for new commits.
const GIT_POLL_INTERVAL: Duration = Duration::from_secs(120);

impl Worker {
    /// Polls the repository, and requests a reload when its reference points to another commit.
    pub(super) async fn poll_repository(&self, work: &Work<'_>) -> std::io::Result<LoopEnd> {
        if systems::find_prepared_flake(work.cx, work.cluster).is_some_and(|flake| flake.failure.is_some()) {
            // The cause may be a failed download.
            tokio::time::sleep(GIT_POLL_INTERVAL).await;
            self.caller.request_reload();
        }
        let Some((repository, commit)) = work.follows else { return std::future::pending().await };
        loop {
            tokio::time::sleep(GIT_POLL_INTERVAL).await;
            let (repository, directory) = (repository.clone(), self.beginning.workspace.project.clone());
            let Ok(asked) = tokio::task::spawn_blocking(move || repository.resolve_commit(&directory)).await
            else {
                continue;
            };
            self.report_outage(asked.as_ref().err());
            if asked.is_ok_and(|now| now != commit) {
                self.caller.request_reload();
                return std::future::pending().await;
            }
        }
    }
}
