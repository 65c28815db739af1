//! Answers the requests about the key for Secrets.

use nix8s_core::model::MachineName;
use nix8s_core::model::StorePath;
use nix8s_core::state::observed::SecretsKey;
use nix8s_core::tool::Output;
use nix8s_core::tool::secrets_key::KeyAction;

use super::fail_with;
use super::succeed_with;
use crate::world::World;

pub(super) fn carry_out(world: &mut World, name: &MachineName, action: KeyAction, input: &str) -> Output {
    let key = world.hosts.get(name).and_then(|host| world.find_secrets_key(host));
    let written = match (action, key) {
        (KeyAction::Print, key) => {
            return succeed_with(key.map(|key| serde_json::json!(key).to_string()).unwrap_or_default());
        }
        (KeyAction::Install, _) => serde_json::from_str(input).ok(),
        (KeyAction::Stage, key) => {
            key.or_else(|| Some(SecretsKey { digest: world.next_id().to_string(), is_active: false }))
        }
        (KeyAction::Activate, Some(key)) => Some(SecretsKey { is_active: true, ..key }),
        (KeyAction::Check, Some(key)) if key.is_active || world.loads_secrets_key(name) => Some(key),
        (KeyAction::Await, Some(key)) if key.is_active && world.loads_secrets_key(name) => Some(key),
        (KeyAction::Activate | KeyAction::Check | KeyAction::Await, _) => {
            return fail_with(1, "error: the API server does not use a key for Secrets");
        }
    };
    if let Some(host) = world.host_mut(name) {
        host.kube.secrets_key = written;
    }
    if action == KeyAction::Activate {
        world.check_secrets_are_readable();
    }
    succeed_with("")
}

/// Refuses a system that could not read the Secrets, and checks that a system with encryption finds a key.
pub(super) fn refuse_system(world: &mut World, name: &MachineName, system: &StorePath) -> Option<Output> {
    let host = world.hosts.get(name).filter(|host| host.kube.datastore.is_some())?;
    let (key, lacks_encryption) = (world.find_secrets_key(host), world.systems.get(system)?.lacks_encryption);
    if world.fleet.secrets.encryption_at_rest
        && !lacks_encryption
        && key.is_none()
        && world.nodes.contains_key(name)
    {
        world.record_violation(
            "encryption",
            name,
            "it got a system with encryption before it got the key".to_owned(),
        );
    }
    (lacks_encryption && key?.is_active)
        .then(|| fail_with(4, "error: the system could not read the cluster's encrypted Secrets"))
}
