//! The key with which the API servers encrypt Secrets. In a running cluster, the key is first only staged: an API server then reads
//! with the key, but still writes plain text.

use std::time::Duration;

use super::Command;
use super::on_node::NodeRequest;
pub use super::on_node::request::KeyAction;
use crate::model::Distribution;
use crate::model::Machine;

/// How long an API server may take to notice a changed key file. It looks once a minute.
pub const RELOAD_TIMEOUT: Duration = Duration::from_secs(180);

impl KeyAction {
    /// Asks this of a control plane.
    pub fn to_command(self, machine: &Machine, distribution: Distribution) -> Command {
        NodeRequest::SecretsKey { action: self, distribution }
            .to_command(machine, RELOAD_TIMEOUT + super::SHORT_TIMEOUT)
    }
}
