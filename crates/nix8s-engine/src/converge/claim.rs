//! One computer at a time changes a cluster (rule 11).
//!
//! The lock in the state directory stops other runs with the same directory. A Lease in the cluster also stops those on
//! other computers, once there is an API server to ask. As in client-go, a run takes it over when it has not been renewed
//! for its whole duration, as seen by the clock of that run, so that clocks need not agree.

use std::io;
use std::time::Duration;

use jiff::SignedDuration;
use jiff::Timestamp;
use tokio::task::JoinHandle;

use crate::port::Claimed;
use crate::port::KubeError;
use crate::progress::Observer;
use crate::progress::Progress;
use crate::state::layout;
use crate::world::REQUEST;
use crate::world::World;

/// How long a Lease lasts after its last renewal.
const DURATION: SignedDuration = SignedDuration::from_secs(60);

/// How often it is renewed. A control plane that restarts may cost one or two renewals.
const PERIOD: Duration = Duration::from_secs(10);

/// How long another run that was seen is waited for while the API server does not answer: that run may be restarting it.
const SILENCE: SignedDuration = SignedDuration::from_mins(10);

/// How long a run waits until the Lease is given back: the API server may be gone with the cluster.
const RELEASE: Duration = Duration::from_secs(3);

/// The claim of a run to change the cluster.
#[derive(Default)]
pub(super) struct Claim {
    held: Option<HeldLease>,
    other: Option<Other>,
    /// The user knows that the API server refuses the Lease.
    has_warned: bool,
}

/// Another run that has the Lease.
struct Other {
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
    /// The run on this host does.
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
    /// Takes the Lease, unless this run has it. `is_served`: the API server has just answered.
    ///
    /// # Errors
    /// When the state directory cannot be read or written.
    pub async fn take(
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
            return Ok(self.without_answer(now));
        }
        let known = store.read(layout::ID)?.and_then(|id| String::from_utf8(id).ok());
        let id = known.clone().unwrap_or_else(|| world.run.clone());
        let me = format!("{}/{id}", rustix::system::uname().nodename().to_string_lossy());
        let outlived = self.other.as_ref().filter(|other| now.duration_since(other.since) >= DURATION);
        let outlived = outlived.map(|other| other.version.as_str());
        match world.kube(REQUEST, world.ports.kube.claim(&me, outlived)).await {
            Ok(Claimed::Others { host, version }) => {
                if self.other.as_ref().is_none_or(|before| before.version != version) {
                    self.other = Some(Other { host: host.clone(), version, since: now });
                }
                Ok(LeaseState::HeldBy(host))
            }
            Ok(Claimed::ByThisRun { after_another }) => {
                if known.is_none() {
                    store.write(layout::ID, id.as_bytes())?;
                }
                self.held = Some(HeldLease { renewal: tokio::spawn(renew(world.clone(), me.clone())), me });
                self.other = None;
                Ok(if after_another { LeaseState::Regained } else { LeaseState::Kept })
            }
            Ok(Claimed::NotNeeded) => Ok(LeaseState::Kept),
            Err(KubeError::Unreachable | KubeError::NotReached { .. }) => Ok(self.without_answer(now)),
            Err(refused) => {
                if !std::mem::replace(&mut self.has_warned, true) {
                    let text = format!(
                        "nix8s on other computers does not wait for this run: taking the Lease kube-system/nix8s failed: {refused}"
                    );
                    hear.hear(&Progress::Warning { text });
                }
                Ok(LeaseState::Kept)
            }
        }
    }

    /// Without an answer, the API server itself may be what has to be repaired.
    fn without_answer(&self, now: Timestamp) -> LeaseState {
        let other = self.other.as_ref().filter(|other| now.duration_since(other.since) < SILENCE);
        other.map_or(LeaseState::Kept, |other| LeaseState::HeldBy(other.host.clone()))
    }

    /// Lets others begin at once.
    pub async fn release(&mut self, world: &World) {
        if let Some(held) = self.held.take() {
            held.renewal.abort();
            let _ = world.kube(RELEASE, world.ports.kube.release(&held.me)).await;
        }
    }
}

/// How often a command looks whether another run has ended.
const POLL: Duration = Duration::from_secs(5);

/// The Lease of a command that changes a cluster outside of the loop, such as a restore.
pub struct Exclusive {
    claim: Claim,
    world: World,
}

impl Exclusive {
    /// Waits until no run on another computer changes the cluster.
    ///
    /// # Errors
    /// When the state directory cannot be read or written.
    pub async fn wait(world: World, hear: &mut dyn Observer) -> io::Result<Self> {
        let (mut claim, mut has_reported) = (Claim::default(), false);
        while let LeaseState::HeldBy(host) = claim.take(&world, true, hear).await? {
            if !std::mem::replace(&mut has_reported, true) {
                let text =
                    format!("nix8s on {host} is changing {}: waiting for it to finish", world.cluster.name);
                hear.hear(&Progress::Warning { text });
            }
            world.sleep(POLL).await;
        }
        Ok(Self { claim, world })
    }

    /// Lets others begin.
    pub async fn end(mut self) {
        self.claim.release(&self.world).await;
    }
}

/// Renews the Lease until a renewal comes too late and another run takes the Lease over.
async fn renew(world: World, me: String) {
    loop {
        world.sleep(PERIOD).await;
        let answer = world.kube(REQUEST, world.ports.kube.claim(&me, None)).await;
        if matches!(answer, Ok(Claimed::Others { .. })) {
            return;
        }
    }
}
