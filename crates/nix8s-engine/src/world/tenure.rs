//! The time in which a run may change its cluster, and how the run's steps notice that another run has taken over (rule 11).
//!
//! A step of an overtaken run gets no error, because it would then clean up, retry, or blame a system. Its next command or request never
//! returns, and the executor drops the step as if nix8s had been killed.

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::state::lease::LEASE_DURATION;
use nix8s_core::state::lease::Lease;
use tokio::sync::watch;

use super::World;
use crate::port::KubeError;

/// How long a step waits for an answer about the Lease. The step may be what repairs the API server.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(15);

/// What all clones of a run's world know about the run's right to change the cluster.
#[derive(Default)]
pub(super) struct Tenure {
    state: Mutex<State>,
    /// Lets one renewal run at a time, and has the number of the last renewal that was answered.
    answered: tokio::sync::Mutex<u64>,
    /// The host of the run that has taken over.
    successor: watch::Sender<Option<String>>,
}

#[derive(Default)]
struct State {
    /// What this run writes into the Lease, while it holds the Lease.
    lease: Option<Lease>,
    /// How many renewals have begun.
    renewals: u64,
    /// When the last answered renewal began.
    confirmed_at: Timestamp,
    /// When the last renewal was given up, if it got no answer.
    unanswered_at: Option<Timestamp>,
    /// Whether this run has begun to replace the data of etcd.
    expects_rewind: bool,
}

impl World {
    /// Returns the world of a run that holds nothing yet.
    pub(crate) fn with_new_tenure(&self) -> Self {
        Self { tenure: Arc::default(), expectations: Arc::default(), ..self.clone() }
    }

    /// Returns the world that the steps of this run use.
    pub(crate) fn for_steps(&self) -> Self {
        Self { is_for_steps: true, ..self.clone() }
    }

    /// Notes that this run has written the Lease, with a request that was sent at this time.
    pub(crate) fn hold_lease(&self, lease: Lease, sent: Timestamp) {
        let mut state = self.lock_tenure();
        (state.lease, state.confirmed_at, state.unanswered_at) = (Some(lease), sent, None);
    }

    /// Changes what the next renewal writes, if this run holds the Lease.
    pub(crate) fn edit_lease<T>(&self, edit: impl FnOnce(&mut Lease) -> T) -> Option<T> {
        self.lock_tenure().lease.as_mut().map(edit)
    }

    /// Releases the Lease, unless another run has it by now.
    pub(crate) async fn end_tenure(&self, timeout: Duration) {
        self.edit_lease(|lease| lease.is_held = false);
        let _ = self.renew_lease(timeout).await;
        self.lock_tenure().lease = None;
        self.lower_fence();
    }

    /// Notes that etcd is about to return to an earlier Lease, whose holder has not taken over from this run. Only the fence guards the run from then on.
    pub(crate) fn expect_lease_rewind(&self) {
        self.lock_tenure().expects_rewind = true;
    }

    /// The host of the run that is known to have taken over.
    pub(crate) fn find_successor(&self) -> Option<String> {
        self.tenure.successor.borrow().clone()
    }

    pub(super) fn note_successor(&self, host: String) {
        self.tenure.successor.send_replace(Some(host));
    }

    /// Resolves when another run is known to have taken over. Cancel-safe.
    pub(crate) async fn wait_for_successor(&self) {
        let _ = self.tenure.successor.subscribe().wait_for(Option::is_some).await;
    }

    /// Finds out whether another run has held the Lease, and returns whether there was an answer. An API server that has just failed to
    /// answer is left to the regular renewals.
    pub(crate) async fn confirm_lease(&self) -> bool {
        let is_down = self.lock_tenure().unanswered_at.is_some_and(|at| self.is_recent(at));
        !is_down && self.renew_lease(CONFIRMATION_TIMEOUT).await == Ok(true)
    }

    /// Never returns in a step of a run that was overtaken. After a suspension, a step may wake up before the regular renewal does.
    pub(crate) async fn halt_if_overtaken(&self) {
        if !self.is_for_steps {
            return;
        }
        if self.may_lease_have_expired() {
            self.confirm_lease().await;
        }
        if self.find_successor().is_some() {
            std::future::pending::<()>().await;
        }
    }

    /// Renews the Lease if this run holds it, and returns whether it had to. Steps that start together share a renewal.
    pub(crate) async fn renew_lease(&self, timeout: Duration) -> Result<bool, KubeError> {
        let earlier = self.lock_tenure().renewals;
        let renewal = async {
            let mut answered = self.tenure.answered.lock().await;
            if *answered > earlier {
                return Ok(true);
            }
            let (own, number) = {
                let mut state = self.lock_tenure();
                state.renewals += 1;
                (state.lease.clone(), state.renewals)
            };
            let Some(own) = own else { return Ok(false) };
            let sent = self.ports.clock.now();
            self.rewrite_lease(own).await?;
            (*answered, self.lock_tenure().confirmed_at) = (number, sent);
            Ok(true)
        };
        // Boxed, because every command and request contains this future.
        let result = Box::pin(self.send_request(timeout, renewal)).await;
        self.lock_tenure().unanswered_at = result.is_err().then(|| self.ports.clock.now());
        result
    }

    async fn rewrite_lease(&self, own: Lease) -> Result<(), KubeError> {
        // A conflict comes from another run, which the next read shows, or from an abandoned renewal of this run.
        for _ in 0..3 {
            let stored = self.ports.kube.read_lease().await?;
            if stored.was_taken_from(&own) {
                let mut state = self.lock_tenure();
                state.lease = None;
                if !state.expects_rewind {
                    self.note_successor(stored.host);
                }
                return Ok(());
            }
            match self.ports.kube.write_lease(&Lease { version: stored.version, ..own.clone() }).await {
                Ok(false) => {}
                // A full etcd accepts no writes, so no other run can take the Lease either.
                Ok(true) | Err(KubeError::Refused { .. }) => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Err(KubeError::Unreachable)
    }

    pub(super) fn may_lease_have_expired(&self) -> bool {
        let state = self.lock_tenure();
        state.lease.is_some() && !self.is_recent(state.confirmed_at)
    }

    /// Compares two readings of this computer's wall clock, which unlike its timers goes on during a suspension.
    pub(super) fn is_recent(&self, at: Timestamp) -> bool {
        self.ports.clock.now().duration_since(at).abs() < LEASE_DURATION / 2
    }

    fn lock_tenure(&self) -> MutexGuard<'_, State> {
        self.tenure.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
