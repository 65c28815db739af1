//! Carries out the stages that switch the encryption of Secrets on.

use std::time::Duration;

use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::secrets_key::KeyAction;

use super::StepResult;
use super::access::find_machine;
use super::failure::from_kube;
use super::failure::run_checked;
use crate::world::World;

/// Enough for a hundred thousand Secrets.
const REWRITE_TIMEOUT: Duration = Duration::from_secs(1800);

pub async fn share_key(world: &World, from: &MachineName, to: &[MachineName]) -> StepResult {
    let from = find_machine(world, from)?;
    let stage = KeyAction::Stage.to_command(from, world.cluster.distribution);
    run_checked(world, &format!("creating the key for Secrets on {}", from.name), &stage).await?;
    for name in to {
        copy_key(world, from, find_machine(world, name)?).await?;
    }
    Ok(None)
}

/// Copies the key file of a control plane, if there is one.
pub async fn copy_key(world: &World, from: &Machine, to: &Machine) -> Result<(), Failure> {
    let distribution = world.cluster.distribution;
    let doing = format!("copying the key for Secrets from {} to {}", from.name, to.name);
    let file = run_checked(world, &doing, &KeyAction::Print.to_command(from, distribution)).await?.stdout;
    if !file.is_empty() {
        run_checked(world, &doing, &KeyAction::Install.to_command(to, distribution).with_stdin(file)).await?;
    }
    Ok(())
}

pub async fn encrypt_secrets(world: &World, machines: &[MachineName]) -> StepResult {
    for (action, doing) in [
        (KeyAction::Check, "checking that the API server can read encrypted Secrets"),
        (KeyAction::Activate, "activating the key for Secrets"),
        (KeyAction::Await, "waiting until the API server encrypts Secrets"),
    ] {
        for name in machines {
            let command = action.to_command(find_machine(world, name)?, world.cluster.distribution);
            run_checked(world, &format!("{doing} on {name}"), &command).await?;
        }
    }
    rewrite_secrets(world).await
}

pub async fn rewrite_secrets(world: &World) -> StepResult {
    let written = world.call_api(REWRITE_TIMEOUT, world.ports.kube.rewrite_secrets()).await;
    written.map(|()| None).map_err(|error| from_kube("writing all Secrets again", &error))
}
