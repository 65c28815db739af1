//! `nix8s secrets deliver`: copies new keys and tokens to the machines, and then deletes the previous values.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nix8s_core::approval::Risk;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::secret::ClusterSecrets;
use nix8s_core::secret::Publics;
use nix8s_core::secret::Secret;
use nix8s_core::secret::Value;
use nix8s_core::secret::delivery;
use nix8s_core::secret::delivery::SECRETS;
use nix8s_core::secret::rotation_plan;
use nix8s_core::tool::Command;
use nix8s_core::tool::SHORT;
use nix8s_core::tool::on_node;
use nix8s_engine::real::Machines;
use serde_json::json;

use super::Of;
use super::as_json;
use super::as_text;
use super::forgotten;
use super::names;
use super::tokens;
use crate::commands::procedure;
use crate::computer::askpass;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::access::run_for_output;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::context::environment;
use crate::context::exclusive;
use crate::context::state_dir;
use crate::context::vault;
use crate::context::vault::Vault;
use crate::context::vault::VaultContent;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::output::Format;
use crate::report::words::sentence_list;

const EXAMPLES: &str = "\
Examples:
  nix8s secrets rotate --only deploy-key && nix8s secrets deliver
  nix8s secrets rotate --only host-key/prod-w1 && nix8s secrets deliver --yes
  nix8s secrets deliver --plan           only show what would be done

k3s reads its tokens when it starts, so it is restarted on one machine after the other, control planes first; pods keep \
running. If the command is interrupted, run it again: until a machine has the new key, the previous one stays valid.";

/// Deliver changed keys and tokens to the machines, and delete the previous ones
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct DeliverArgs {
    #[command(flatten)]
    pub(super) of: Of,
    /// Only show what would be done, and why
    #[arg(long)]
    pub(super) plan: bool,
    /// Do it without asking
    #[arg(long, conflicts_with = "plan")]
    pub(super) yes: bool,
}

/// Delivers the new keys and tokens.
pub fn run(cx: &Cx<'_>, args: &DeliverArgs) -> Result<Exit, CliError> {
    let DeliverArgs { of, plan, yes } = args;
    let (cluster, vault) = of.open(cx)?;
    if *plan {
        shown(cx, &cluster, &vault, &changed(&vault.read()?.kept));
        return Ok(Exit::Done);
    }
    if vault.is_read_only() {
        return Err(vault.explain_read_only());
    }
    // New SSH keys restart nothing, and the user may need them to finish the procedure.
    if !tokens::changed(&vault.read()?.kept).is_empty() {
        askpass::ask_sudo_password(cx.global)?;
        procedure::ensure_none_is_unfinished(&cluster, &environment::connect_machines(cx, &cluster)?)?;
    }
    let failed = deliver_to(cx, &cluster, &vault, confirmation::choose_approver(*yes))?;
    if failed.is_empty() {
        return Ok(Exit::Done);
    }
    let reported = failed.iter().map(|(machine, why)| format!("{machine}: {why}")).collect();
    Err(CliError::new(ErrorKind::MachineFailed, "some machines did not get their keys")
        .with_output(reported)
        .hint("The previous keys are kept; run `nix8s secrets deliver` again to continue."))
}

/// Delivers what has a new value to the machines of a cluster, and prints the result. Returns the machines that did not get it,
/// with the reason.
pub fn deliver_to(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    vault: &Vault,
    approver: Approver,
) -> Result<BTreeMap<MachineName, String>, CliError> {
    let lock = vault.lock()?;
    let mut held = vault.read()?;
    let changed = changed(&held.kept);
    let tokens = tokens::changed(&held.kept);
    if cx.out.format == Format::Text {
        shown(cx, cluster, vault, &changed);
    }
    let risk = if tokens.is_empty() { Risk::None } else { Risk::Interrupts };
    confirmation::confirm_plan(cx.out, approver, risk, "`--yes` carries it out.")?;
    askpass::ask_sudo_password(cx.global)?;
    let machines = environment::connect_machines(cx, cluster)?;
    // No other run may restart anything meanwhile.
    let _alone = if tokens.is_empty() {
        None
    } else {
        let state = state_dir::open_to_plan(cx, &cluster.name, "secrets deliver")?;
        let lease = exclusive::acquire_lease(cx, cluster, &state)?;
        if real_time::block_on(tokens::begin(cluster, &machines, &tokens))?? {
            held.kept.replaced_token(vault::read_clock());
            vault.write(&held.kept, &lock)?;
        }
        Some((lease, state))
    };
    let mut first = Round::begin(cluster, vault, &held)?.carry_out(&machines)?;
    let restarts = real_time::block_on(tokens::restart(cluster, &machines, &tokens, &first.reached, cx.out))?;
    let has_come = |secret: &Secret| match secret {
        Secret::DeployKey => first.failed.is_empty(),
        Secret::HostKey(machine) => first.reached.contains(machine),
        Secret::Token | Secret::AgentToken => first.failed.is_empty() && restarts.is_empty(),
    };
    let come: BTreeSet<Secret> = changed.into_iter().filter(has_come).collect();
    for secret in &come {
        held.kept
            .delivered(secret)
            .map_err(|why| CliError::new(ErrorKind::Secrets, format!("{secret} {why}")))?;
    }
    let mut failed = std::mem::take(&mut first.failed);
    failed.extend(restarts);
    if !come.is_empty() {
        vault.write(&held.kept, &lock)?;
    }
    if come.contains(&Secret::DeployKey) {
        // The previous key is accepted until it is removed from the machines.
        failed.extend(Round::begin(cluster, vault, &held)?.carry_out(&machines)?.failed);
    }
    drop(lock);
    reported(cx, vault, &first.reached, &come, &failed);
    Ok(failed)
}

/// The secrets whose previous value some machines may still have.
fn changed(kept: &ClusterSecrets) -> BTreeSet<Secret> {
    let changed = kept.values.iter().filter(|(_, value)| value.before.is_some());
    changed.map(|(secret, _)| secret.clone()).collect()
}

/// Prints the planned steps.
fn shown(cx: &Cx<'_>, cluster: &Cluster, vault: &Vault, changed: &BTreeSet<Secret>) {
    let follows = rotation_plan::follows(cluster, changed);
    if cx.out.format == Format::Json {
        return cx.out.json(&json!({
            "version": 1, "file": vault.shown, "changed": names(changed), "follows": as_json(&follows),
        }));
    }
    let why = match changed.len() {
        0 => "No secret has changed. Machines get their current keys again:".to_owned(),
        1 => format!(
            "{} has a new value, which some machines may not have yet:",
            sentence_list(&names(changed))
        ),
        _ => format!(
            "{} have new values, which some machines may not have yet:",
            sentence_list(&names(changed))
        ),
    };
    cx.out.data(&format!("{why}\n{}", as_text(&follows)));
}

fn reported(
    cx: &Cx<'_>,
    vault: &Vault,
    reached: &BTreeSet<MachineName>,
    come: &BTreeSet<Secret>,
    failed: &BTreeMap<MachineName, String>,
) {
    match cx.out.format {
        Format::Json => cx.out.json(&json!({
            "version": 1, "file": vault.shown, "machines": reached, "forgotten": names(come), "failed": failed,
        })),
        Format::Text => {
            let reached: Vec<String> = reached.iter().map(ToString::to_string).collect();
            let mut text = String::new();
            if !reached.is_empty() {
                text.push_str(&format!("Delivered to {}.\n", sentence_list(&reached)));
            }
            text.push_str(&forgotten(come));
            cx.out.data(&text);
        }
    }
}

/// The current secrets of every machine.
struct Round {
    machines: Vec<Given>,
}

/// How often a machine is asked for its new host key, and the pause in between: an sshd that restarts needs a moment.
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_secs(2);

/// A machine and its secrets.
struct Given {
    machine: Machine,
    deliver: Command,
    /// Its new host key, if that has changed: the machine has to show it from now on.
    shows: Option<String>,
}

/// The results of a round.
struct Delivered {
    reached: BTreeSet<MachineName>,
    failed: BTreeMap<MachineName, String>,
}

impl Round {
    fn begin(cluster: &Cluster, vault: &Vault, held: &VaultContent) -> Result<Self, CliError> {
        let kept = &held.all();
        let publics = vault.derive_public_keys(kept)?;
        let mut machines = Vec::new();
        let tokens = tokens::changed(&held.kept);
        for machine in cluster.machines.values().filter(|machine| !machine.skip) {
            machines.push(given(cluster, machine, kept, &publics, &tokens)?);
        }
        Ok(Self { machines })
    }

    /// Delivers to one machine after the other, so that a mistake does not affect all of them.
    fn carry_out(self, machines: &Machines) -> Result<Delivered, CliError> {
        real_time::block_on(async {
            let mut outcome = Delivered { reached: BTreeSet::new(), failed: BTreeMap::new() };
            for given in &self.machines {
                let name = given.machine.name.clone();
                match deliver(machines, given).await {
                    Ok(()) => outcome.reached.insert(name),
                    Err(why) => outcome.failed.insert(name, why).is_some(),
                };
            }
            outcome
        })
    }
}

fn given(
    cluster: &Cluster,
    machine: &Machine,
    kept: &ClusterSecrets,
    publics: &Publics,
    tokens: &BTreeMap<Secret, Value>,
) -> Result<Given, CliError> {
    let files = delivery::files(cluster, machine, kept, publics).map_err(|missing| {
        CliError::new(
            ErrorKind::Secrets,
            format!("{} needs the secret {missing}, which does not exist", machine.name),
        )
        .hint("`nix8s secrets generate` creates it.")
    })?;
    let is_changed = |path: &str| tokens.keys().any(|secret| path == format!("{SECRETS}/{secret}"));
    let changed =
        files.into_iter().filter(|(path, _)| !path.starts_with(SECRETS) || is_changed(path)).collect();
    let public = publics.get(&Secret::HostKey(machine.name.clone()));
    let shows = public.filter(|public| public.before.is_some()).map(|public| public.now.clone());
    Ok(Given { machine: machine.clone(), deliver: on_node::deliver(machine, &changed), shows })
}

async fn deliver(machines: &Machines, given: &Given) -> Result<(), String> {
    run_on(machines, &given.deliver).await?;
    let Some(key) = &given.shows else { return Ok(()) };
    // Open sessions are not interrupted.
    let reload = ["systemctl", "try-reload-or-restart", "sshd.service"];
    run_on(machines, &Command::on(&given.machine, reload, SHORT)).await?;
    // The previous key is only forgotten if the machine shows the new one.
    let mut machine = given.machine.clone();
    machine.ssh.host_key = Some(key.clone());
    let check = Command::on(&machine, ["true"], SHORT).over_new_connection();
    let mut last = run_on(machines, &check).await;
    for _ in 1..TRIES {
        if last.is_ok() {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        last = run_on(machines, &check).await;
    }
    last
}

async fn run_on(machines: &Machines, command: &Command) -> Result<(), String> {
    run_for_output(machines, command).await.map(drop)
}
