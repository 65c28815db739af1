//! The actions that bring keys and tokens from the project's secrets to the machines.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::time::Duration;

use nix8s_core::model::Machine;
use nix8s_core::secret::PublicKeys;
use nix8s_core::secret::Secret;
use nix8s_core::secret::Value;
use nix8s_core::secret::delivery;
use nix8s_core::secret::delivery::AUTHORIZED_KEYS;
use nix8s_core::secret::delivery::File;
use nix8s_core::secret::delivery::SECRETS_DIR;
use nix8s_core::state::event::Failure;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT_TIMEOUT;
use nix8s_core::tool::k3s;
use nix8s_core::tool::on_node;
use nix8s_core::value::redacted::Redacted;

use super::run_step;
use crate::execute::StepResult;
use crate::execute::failure::permanent;
use crate::execute::failure::run_checked;
use crate::execute::failure::with_hint;
use crate::observe::survey::has_saved_token;
use crate::supplies::DecryptedSecrets;
use crate::world::World;

/// How often a machine is asked again for its new host key, and the pause in between. An sshd that restarts needs a moment.
const HOST_KEY_RETRIES: u32 = 4;
const HOST_KEY_PAUSE: Duration = Duration::from_secs(2);

fn require_secrets(world: &World) -> Result<&DecryptedSecrets, Failure> {
    world.supplies.secrets.as_deref().ok_or_else(|| permanent("this run has no secrets"))
}

fn require_token(world: &World) -> Result<&Value, Failure> {
    require_secrets(world)?.values.values.get(&Secret::Token).ok_or_else(|| explain_missing(&Secret::Token))
}

fn explain_missing(secret: &Secret) -> Failure {
    with_hint(
        permanent(format!("the secret {secret} does not exist")),
        "run `nix8s secrets generate` to create the secret",
    )
}

pub async fn replace_server_token(world: &World, machine: &Machine) -> StepResult {
    let token = require_token(world)?;
    let restored = world.supplies.backup.as_ref().and_then(|backup| backup.token.as_ref());
    let Some(previous) = restored.or(token.before.as_ref()) else { return Ok(None) };
    rotate_k3s_token(world, machine, previous, &token.text).await?;
    if restored.is_none() {
        // Earlier snapshots can only be restored with the previous token.
        let now = world.ports.clock.now();
        let now = now.round(jiff::Unit::Second).unwrap_or(now);
        require_secrets(world)?
            .file
            .update(&|secrets| secrets.retire_previous_token(now))
            .map_err(permanent)?;
    }
    Ok(None)
}

async fn rotate_k3s_token(
    world: &World,
    machine: &Machine,
    previous: &Redacted,
    new: &Redacted,
) -> Result<(), Failure> {
    const DOING: &str = "changing the server token";
    let fail = |cause: &str| Err(permanent(format!("{DOING}: {cause}")));
    let mut answer = match run_checked(world, DOING, &k3s::rotate_token(machine, previous, new)).await {
        Ok(answer) => answer,
        // An interrupted run has replaced the token, and k3s cannot start until the next step has written the token file.
        Err(_) if has_saved_token(world, machine, new).await => return Ok(()),
        Err(failure) => return Err(failure),
    };
    if k3s::is_accepted(&answer.stdout) == Some(false) {
        answer = run_checked(world, DOING, &k3s::test_token(machine, new)).await?;
        match k3s::is_accepted(&answer.stdout) {
            Some(true) => return Ok(()),
            Some(false) => return fail("k3s accepts neither the new token nor the previous token"),
            None => {}
        }
    }
    match answer.stdout.as_str() {
        "200" => Ok(()),
        "404" => fail("this needs k3s 1.28 or newer"),
        status => fail(&format!("k3s answered {status}: {}", answer.stderr.trim())),
    }
}

pub async fn write_server_token(world: &World, machine: &Machine) -> StepResult {
    let files = BTreeMap::from([(
        format!("{SECRETS_DIR}/{}", Secret::Token),
        File::private(require_token(world)?.text.clone()),
    )]);
    run_step(world, "writing the server token", on_node::deliver_secrets(machine, &files)).await
}

fn render_files(
    world: &World,
    machine: &Machine,
    publics: &PublicKeys,
) -> Result<BTreeMap<String, File>, Failure> {
    delivery::collect_files(&world.cluster, machine, &require_secrets(world)?.values, publics)
        .map_err(|secret| explain_missing(&secret))
}

pub async fn write_secrets(world: &World, machine: &Machine) -> StepResult {
    let DecryptedSecrets { values, publics, .. } = require_secrets(world)?;
    let mut files = render_files(world, machine, publics)?;
    // A token that was not rotated may differ from the cluster's token, for example after the secrets file was lost.
    for token in [Secret::Token, Secret::AgentToken] {
        if values.values.get(&token).is_none_or(|value| value.before.is_none()) {
            files.remove(&format!("{SECRETS_DIR}/{token}"));
        }
    }
    run_checked(world, "writing the secrets", &on_node::deliver_secrets(machine, &files)).await?;
    match publics.get(&Secret::HostKey(machine.name.clone())).filter(|public| public.before.is_some()) {
        Some(public) => activate_host_key(world, machine, &public.now).await,
        None => Ok(None),
    }
}

async fn activate_host_key(world: &World, machine: &Machine, key: &str) -> StepResult {
    // Open sessions are not interrupted.
    run_checked(
        world,
        "reloading sshd",
        &Command::on_machine(machine, ["systemctl", "try-reload-or-restart", "sshd.service"], SHORT_TIMEOUT),
    )
    .await?;
    let mut pinned = machine.clone();
    pinned.ssh.host_key = Some(key.to_owned());
    let verify = || {
        run_step(
            world,
            "verifying the new host key",
            Command::on_machine(&pinned, ["true"], SHORT_TIMEOUT).over_new_connection(),
        )
    };
    for _ in 0..HOST_KEY_RETRIES {
        if verify().await.is_ok() {
            return Ok(None);
        }
        world.sleep(HOST_KEY_PAUSE).await;
    }
    verify().await
}

pub async fn revoke_deploy_key(world: &World, machine: &Machine) -> StepResult {
    let mut publics = require_secrets(world)?.publics.clone();
    publics.entry(Secret::DeployKey).and_modify(|public| public.before = None);
    let mut files = render_files(world, machine, &publics)?;
    files.retain(|path, _| path == AUTHORIZED_KEYS);
    run_step(world, "writing the authorized keys", on_node::deliver_secrets(machine, &files)).await
}

pub fn forget_previous_values(world: &World, delivered: &BTreeSet<Secret>) -> StepResult {
    let updated = require_secrets(world)?.file.update(&|secrets| {
        for secret in delivered {
            // The user may have deleted the previous value meanwhile.
            let _ = secrets.mark_delivered(secret);
        }
    });
    updated.map(|()| None).map_err(permanent)
}
