//! The Lease with which a run keeps the runs of other computers out.

use nix8s_engine::port::LeaseOutcome;
use serde::Deserialize;
use serde::Serialize;

use super::World;

/// The Lease `kube-system/nix8s`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// The id of the state directory that has held the Lease last.
    holder: String,
    /// Whether the holder has not released the Lease, for example because it was killed.
    is_held: bool,
}

impl World {
    /// Takes or renews the Lease for `me`, which is `HOST/ID`. Only one process has the world open, so another holder never renews.
    pub(crate) fn acquire_lease(&mut self, me: &str, outlived: Option<&str>) -> LeaseOutcome {
        let mine = Lease { holder: me.rsplit('/').next().unwrap_or(me).to_owned(), is_held: true };
        let other = self.common.lease.clone().filter(|lease| lease.holder != mine.holder);
        if let Some(other) = other.as_ref().filter(|other| other.is_held && outlived != Some(&other.holder)) {
            return LeaseOutcome::Others {
                host: "another computer".to_owned(),
                version: other.holder.clone(),
            };
        }
        if self.common.lease.as_ref() != Some(&mine) {
            self.common_mut().lease = Some(mine);
        }
        LeaseOutcome::ByThisRun { after_another: other.is_some() }
    }

    /// Releases the Lease, if `me` holds it.
    pub(crate) fn release_lease(&mut self, me: &str) {
        if let Some(lease) = self.common_mut().lease.as_mut().filter(|lease| me.ends_with(&lease.holder)) {
            lease.is_held = false;
        }
    }
}
