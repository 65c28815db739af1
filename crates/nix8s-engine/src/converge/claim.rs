//! One computer at a time changes a cluster (rule 11).
//!
//! The lock in the state directory blocks other runs that use the same directory. Once there is an API server, a Lease in the
//! cluster also blocks runs on other computers. As in client-go, a run takes the Lease over after seeing no renewal for the
//! Lease's whole duration. The run measures that time with its own clock, so clocks need not agree.

use std::io;
use std::time::Duration;

use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_core::state::lease::LEASE_DURATION;
use nix8s_core::state::lease::Lease;
use nix8s_core::state::lease::Target;
use tokio::task::JoinHandle;

use crate::port::KubeError;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::layout;
use crate::world::API_REQUEST_TIMEOUT;
use crate::world::World;
use crate::world::read_host_name;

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
    /// The target in the Lease, as it was last read.
    target: Target,
    /// The number of the latest target that this run may replace; `None` until the Lease could be read.
    known_target: Option<u64>,
    /// The number of the target that this run has set.
    own_target: Option<u64>,
}

/// Another run that has the Lease.
struct OtherHolder {
    host: String,
    /// The version of the Lease, and when it was first seen. Empty if the API server has failed since, so that the holder could not renew.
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

/// The task that renews the Lease while this run has it.
struct HeldLease {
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
        if self.held.is_some() {
            return Ok(LeaseState::Kept);
        }
        let (store, now) = (&world.ports.store, world.ports.clock.now());
        if !is_served {
            return Ok(self.decide_without_api(now));
        }
        let known = store.read(layout::ID)?.and_then(|id| String::from_utf8(id).ok());
        let id = known.clone().unwrap_or_else(|| world.run.clone());
        match world.call_api(API_REQUEST_TIMEOUT, self.take_lease(world, &id)).await {
            Ok(state) => {
                if known.is_none() && self.held.is_some() {
                    store.write(layout::ID, id.as_bytes())?;
                }
                Ok(state)
            }
            Err(KubeError::Unreachable | KubeError::NotReached { .. }) => Ok(self.decide_without_api(now)),
            Err(refused) => {
                // An API server also answers with errors while the holder restarts a control plane.
                if let held @ LeaseState::HeldBy(_) = self.decide_without_api(now) {
                    return Ok(held);
                }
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

    /// Takes the Lease unless another state directory holds it. A holder with the same `id` has ended, because this run has the lock.
    async fn take_lease(&mut self, world: &World, id: &str) -> Result<LeaseState, KubeError> {
        let now = world.ports.clock.now();
        let stored = world.ports.kube.read_lease().await?;
        let is_of_other = !stored.holder.is_empty() && stored.holder != id;
        self.note_holder(&stored, id, now);
        self.other.take_if(|other| now.duration_since(other.since) >= LEASE_DURATION);
        if self.other.is_some() {
            return Ok(LeaseState::HeldBy(stored.host));
        }
        self.note_target(&stored.target);
        let own = Lease {
            holder: id.to_owned(),
            host: read_host_name(),
            run: world.run.clone(),
            is_held: true,
            ..stored
        };
        if !world.ports.kube.write_lease(&own).await? {
            return Ok(LeaseState::HeldBy("another computer".to_owned()));
        }
        world.hold_lease(own, now);
        (self.held, self.other) =
            (Some(HeldLease { renewal: tokio::spawn(keep_renewing(world.clone())) }), None);
        Ok(if is_of_other { LeaseState::Regained } else { LeaseState::Kept })
    }

    /// Reads which configuration the cluster is moving to. While this run holds the Lease, no other run changes that.
    pub async fn read_target(&mut self, world: &World) {
        if self.held.is_some() {
            return;
        }
        match world.ports.kube.read_lease().await {
            Ok(stored) => {
                let id = world.ports.store.read(layout::ID).ok().flatten().unwrap_or_default();
                self.note_holder(&stored, &String::from_utf8_lossy(&id), world.ports.clock.now());
                self.note_target(&stored.target);
            }
            Err(_) => self.note_outage(),
        }
    }

    /// Gives the holder a whole duration to renew the Lease after the API server is back.
    pub fn note_outage(&mut self) {
        self.other.iter_mut().for_each(|other| other.version.clear());
    }

    fn note_holder(&mut self, stored: &Lease, id: &str, now: Timestamp) {
        let since = self
            .other
            .take()
            .filter(|other| other.version == stored.version)
            .map_or(now, |other| other.since);
        let is_held_by_other = stored.is_held && !stored.holder.is_empty() && stored.holder != id;
        self.other = is_held_by_other.then(|| OtherHolder {
            host: stored.host.clone(),
            version: stored.version.clone(),
            since,
        });
    }

    /// Accepts what an earlier release has finished, which records no digest, because the cluster matches this run's configuration.
    pub fn accept_unknown_target(&mut self) {
        if self.target.digest.is_empty() && self.other.is_none() {
            self.known_target = Some(self.target.number);
        }
    }

    fn note_target(&mut self, target: &Target) {
        // A restore lowers the number.
        self.known_target = Some(self.known_target.map_or(target.number, |known| known.min(target.number)));
        self.target = target.clone();
    }

    /// Finds the host that has begun to apply another configuration than `digest` since this run began.
    pub fn find_later_target(&mut self, digest: &str) -> Option<String> {
        if self.target.supersedes(self.known_target?, digest) {
            return Some(self.target.host.clone());
        }
        self.known_target = Some(self.target.number);
        None
    }

    /// Records in the Lease that the cluster is moving to this run's configuration. The digest changes during a run, for example in an
    /// upgrade over several releases, which must not look like another run to those that wait.
    pub async fn set_target(&mut self, world: &World, digest: String) {
        if self.held.is_none() || self.target.digest == digest {
            return;
        }
        let number = self.target.number.saturating_add(u64::from(!self.has_set_target()));
        self.target = Target { number, digest, host: read_host_name() };
        (self.known_target, self.own_target) = (Some(number), Some(number));
        world.edit_lease(|lease| lease.target = self.target.clone());
        world.confirm_lease().await;
    }

    /// Whether the current target is from this run.
    pub fn has_set_target(&self) -> bool {
        self.own_target == Some(self.target.number)
    }

    /// Decides the state of the Lease while the API server does not answer. The run continues unless another holder was seen
    /// recently, because the API server itself may need repair.
    fn decide_without_api(&mut self, now: Timestamp) -> LeaseState {
        self.note_outage();
        let other = self.other.as_ref().filter(|other| now.duration_since(other.since) < API_OUTAGE_GRACE);
        other.map_or(LeaseState::Kept, |other| LeaseState::HeldBy(other.host.clone()))
    }

    /// Releases the Lease, so that other runs need not wait for it to expire.
    pub async fn release(&mut self, world: &World) {
        self.held = None;
        world.end_tenure(RELEASE_TIMEOUT).await;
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
        world.allow_fence();
        Ok(Self { claim, world })
    }

    /// Releases the Lease.
    pub async fn release(mut self) {
        self.claim.release(&self.world).await;
    }
}

async fn keep_renewing(world: World) {
    loop {
        world.sleep(RENEW_INTERVAL).await;
        let _ = world.renew_lease(API_REQUEST_TIMEOUT).await;
    }
}

#[cfg(test)]
mod tests {
    use nix8s_core::model::Distribution;

    use super::*;
    use crate::progress::SilentObserver;
    use crate::testing::*;

    #[tokio::test(start_paused = true)]
    async fn a_holder_is_respected_while_the_api_fails_but_not_for_ever() {
        for error in
            [KubeError::Unreachable, KubeError::Refused { message: "apiserver not ready".to_owned() }]
        {
            let (fakes, mut claim) = (Fakes::new(), Claim::default());
            let world = fakes.world(cluster(Distribution::K3s, &[]));
            *fakes.api.lease.lock().unwrap() =
                Some(Ok(Lease { holder: "other".to_owned(), is_held: true, ..Lease::default() }));
            claim.read_target(&world).await;
            *fakes.api.lease.lock().unwrap() = Some(Err(error));
            assert!(matches!(
                claim.acquire(&world, true, &mut SilentObserver).await,
                Ok(LeaseState::HeldBy(_))
            ));
            world.sleep(API_OUTAGE_GRACE.unsigned_abs()).await;
            assert!(matches!(claim.acquire(&world, true, &mut SilentObserver).await, Ok(LeaseState::Kept)));
        }
    }
}
