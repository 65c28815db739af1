//! Removes old systems from the pod's Nix store, which would otherwise grow with every update until the pod is evicted.

use std::time::Duration;
use std::time::Instant;

use nix8s_core::tool::nix;
use nix8s_engine::port::Exec as _;

use crate::computer::real_time;
use crate::operator::keeper::Keeper;
use crate::output::log_line;

/// When garbage is collected.
pub struct Schedule {
    interval: Duration,
    last: Instant,
}

impl Schedule {
    /// Creates a schedule whose first collection is one interval from now.
    pub fn from_interval(interval: Duration) -> Self {
        Self { interval, last: Instant::now() }
    }

    /// Starts a garbage collection if one is due and all clusters are idle. A busy cluster may have built a system that is not
    /// copied to its machine yet.
    pub fn collect_if_due<'a>(&mut self, mut keepers: impl Iterator<Item = &'a Keeper>) {
        if self.last.elapsed() < self.interval || !keepers.all(Keeper::is_idle) {
            return;
        }
        self.last = Instant::now();
        tokio::spawn(async {
            match real_time::open_local_exec().run(&nix::collect_garbage()).await {
                Ok(output) if output.status == 0 => {
                    log_line(&format!("Collected garbage in the Nix store: {}", output.stdout.trim()));
                }
                Ok(output) => {
                    log_line(&format!(
                        "Could not collect garbage in the Nix store: {}",
                        output.stderr.trim()
                    ));
                }
                Err(error) => log_line(&format!("Could not collect garbage in the Nix store: {error}")),
            }
        });
    }
}
