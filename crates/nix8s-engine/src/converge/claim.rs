//! One computer at a time changes a cluster (rule 11).
//!
//! The lock in the state directory blocks other runs that use the same directory. Once there is an API server, a Lease in the
//! cluster also blocks runs on other computers. As in client-go, a run takes the Lease over after seeing no renewal for the
//! Lease's whole duration. The run measures that time with its own clock, so clocks need not agree.

use std::io;
use std::time::Duration;

use jiff::SignedDuration;
use jiff::Timestamp;
use tokio::task::JoinHandle;

use crate::port::KubeError;
use crate::port::LeaseOutcome;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::layout;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;

/// How long a Lease lasts after its last renewal.
const LEASE_DURATION: SignedDuration = SignedDuration::from_secs(60);

/// How often the Lease is renewed. A control plane that restarts may cost one or two renewals.
const RENEW_INTERVAL: Duration = Duration::from_secs(10);

/// How long the last known holder of the Lease is respected while the API server does not answer: the holder may be restarting the
/// API server.
const API_OUTAGE_GRACE: SignedDuration = SignedDuration::from_mins(10);

/// The timeout for releasing the Lease. It is short, because the API server may have been destroyed with the cluster.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// The claim of a run to change the cluster.
#[derive(Default)]
pub(super) struct Claim {
    held: Option<HeldLease>,
    other: Option<OtherHolder>,
    /// Whether the user was warned that the API server refuses the Lease.
    has_warned: bool,
}

/// Another run that has the Lease.
struct OtherHolder {
    host: String,
    /// The version of the Lease, and when it was first seen.
    version: String,
    since: Timestamp,
}

/// Whether this run may change the cluster now.
pub(super) enum LeaseState {
    Kept,
    /// The run may continue after observing the cluster again, because another run has changed the cluster.
    Regained,
    /// A run on the named host holds the Lease, so this run must wait.
    HeldBy(String),
}

/// A Lease that this run has, and the task that renews it.
struct HeldLease {
    me: String,
    renewal: JoinHandle<()>,
}

impl Drop for HeldLease {
    fn drop(&mut self) {
        self.renewal.abort();
    }
}

impl Claim {
    /// Acquires the Lease, unless this run holds it already. `is_served` says whether the API server has just answered.
    ///
    /// # Errors
    /// When the state directory cannot be read or written.
    pub async fn acquire(
        &mut self,
        world: &World,
        is_served: bool,
        hear: &mut dyn Observer,
    ) -> io::Result<LeaseState> {
        if self.held.as_ref().is_some_and(|held| !held.renewal.is_finished()) {
            return Ok(LeaseState::Kept);
        }
        self.held = None;
        let (store, now) = (&world.ports.store, world.ports.clock.now());
        if !is_served {
            return Ok(self.decide_without_api(now));
        }
        let known = store.read(layout::ID)?.and_then(|id| String::from_utf8(id).ok());
        let id = known.clone().unwrap_or_else(|| world.run.clone());
        let me = format!("{}/{id}", rustix::system::uname().nodename().to_string_lossy());
        let outlived = self.other.as_ref().filter(|other| now.duration_since(other.since) >= LEASE_DURATION);
        let outlived = outlived.map(|other| other.version.as_str());
        match world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.acquire_lease(&me, outlived)).await {
            Ok(LeaseOutcome::Others { host, version }) => {
                if self.other.as_ref().is_none_or(|before| before.version != version) {
                    self.other = Some(OtherHolder { host: host.clone(), version, since: now });
                }
                Ok(LeaseState::HeldBy(host))
            }
            Ok(LeaseOutcome::ByThisRun { after_another }) => {
                if known.is_none() {
                    store.write(layout::ID, id.as_bytes())?;
                }
                self.held =
                    Some(HeldLease { renewal: tokio::spawn(keep_renewing(world.clone(), me.clone())), me });
                self.other = None;
                Ok(if after_another { LeaseState::Regained } else { LeaseState::Kept })
            }
            Ok(LeaseOutcome::NotNeeded) => Ok(LeaseState::Kept),
            Err(KubeError::Unreachable | KubeError::NotReached { .. }) => Ok(self.decide_without_api(now)),
            Err(refused) => {
                if !std::mem::replace(&mut self.has_warned, true) {
                    let text = format!(
                        "could not acquire the Lease kube-system/nix8s, so runs on other computers are not locked out: {refused}"
                    );
                    hear.on_progress(&Progress::Warning { text });
                }
                Ok(LeaseState::Kept)
            }
        }
    }

    /// Decides the state of the Lease while the API server does not answer. The run continues unless another holder was seen
    /// recently, because the API server itself may need repair.
    fn decide_without_api(&self, now: Timestamp) -> LeaseState {
        let other = self.other.as_ref().filter(|other| now.duration_since(other.since) < API_OUTAGE_GRACE);
        other.map_or(LeaseState::Kept, |other| LeaseState::HeldBy(other.host.clone()))
    }

    /// Releases the Lease, so that other runs need not wait for it to expire.
    pub async fn release(&mut self, world: &World) {
        if let Some(held) = self.held.take() {
            held.renewal.abort();
            let _ = world.call_api(RELEASE_TIMEOUT, world.ports.kube.release_lease(&held.me)).await;
        }
    }
}

/// How often a command checks whether another run has released the Lease.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The Lease of a command that changes a cluster outside of the loop, such as a restore.
pub struct ExclusiveLease {
    claim: Claim,
    world: World,
}

impl ExclusiveLease {
    /// Acquires the Lease, and waits while a run on another computer holds it.
    ///
    /// # Errors
    /// When the state directory cannot be read or written.
    pub async fn acquire(world: World, hear: &mut dyn Observer) -> io::Result<Self> {
        let (mut claim, mut has_reported) = (Claim::default(), false);
        while let LeaseState::HeldBy(host) = claim.acquire(&world, true, hear).await? {
            if !std::mem::replace(&mut has_reported, true) {
                let text =
                    format!("nix8s on {host} is changing {}: waiting for it to finish", world.cluster.name);
                hear.on_progress(&Progress::Warning { text });
            }
            world.sleep(POLL_INTERVAL).await;
        }
        Ok(Self { claim, world })
    }

    /// Releases the Lease.
    pub async fn release(mut self) {
        self.claim.release(&self.world).await;
    }
}

/// Renews the Lease until a renewal comes too late and another run takes the Lease over.
async fn keep_renewing(world: World, me: String) {
    loop {
        world.sleep(RENEW_INTERVAL).await;
        let answer = world.call_api(API_REQUEST_TIMEOUT, world.ports.kube.acquire_lease(&me, None)).await;
        if matches!(answer, Ok(LeaseOutcome::Others { .. })) {
            return;
        }
    }
}
