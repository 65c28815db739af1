//! The Lease with which a run keeps the runs of other computers out.

use super::World;

pub use nix8s_core::state::lease::Lease;

impl World {
    /// Writes the Lease if it still has the version of `lease`, and returns whether it had.
    pub(crate) fn write_lease(&mut self, lease: &Lease) -> bool {
        if self.common.lease.as_ref().map_or("", |stored| &stored.version) != lease.version {
            return false;
        }
        let mut lease = lease.clone();
        lease.version = (lease.version.parse::<u64>().unwrap_or(0) + 1).to_string();
        // A simulation must not depend on the name of the computer that runs it.
        lease.host = "another computer".to_owned();
        lease.target.host.clone_from(&lease.host);
        self.common_mut().lease = Some(lease);
        true
    }
}
