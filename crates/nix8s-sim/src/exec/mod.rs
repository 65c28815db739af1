//! Interprets exactly the commands that `nix8s_core::tool` builds. Any other command is an error that stops the test.

mod admission;
mod authority;
mod install;
pub mod k0s;
mod kubeadm;
mod lima;
mod on_node;
mod out_of_band;
mod power;
mod recovery;
mod remote_build;
mod request;
mod secret;
mod secrets_key;
mod switch;
mod terraform;
mod this_computer;
mod transfer;
pub mod vitals;

use std::sync::Arc;

use async_trait::async_trait;
use nix8s_core::model::MachineName;
use nix8s_core::model::UserReconciler;
use nix8s_core::state::shared_record::SHARED_FILE;
use nix8s_core::tool::Command;
use nix8s_core::tool::Host;
use nix8s_core::tool::Output;
use nix8s_core::tool::script::RECONCILER;
use nix8s_core::tool::script::is_user_command;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;

use crate::check::script::find_started_phase;
use crate::fault::CallFault;
use crate::shared::Shared;
use crate::world::Ms;
use crate::world::SECOND;
use crate::world::World;
use crate::world::host::Running;

/// The simulated `Exec`.
pub struct SimExec {
    pub(crate) shared: Arc<Shared>,
}

/// A connection to a machine: it breaks when the machine reboots.
struct Connection {
    name: MachineName,
    boots: u32,
    /// When nix8s sent the command.
    sent: Ms,
}

fn succeed_with(stdout: impl Into<String>) -> Output {
    Output { status: 0, stdout: stdout.into(), stderr: String::new() }
}

fn fail_with(status: i32, stderr: impl Into<String>) -> Output {
    Output { status, stdout: String::new(), stderr: stderr.into() }
}

#[async_trait]
impl Exec for SimExec {
    async fn run(&self, command: &Command) -> Result<Output, ExecError> {
        if let Host::Machine { .. } = &command.on
            && command.argv.get(3).is_some_and(|name| name == nix8s_core::tool::on_node::vitals::NAME)
        {
            return self.shared.with_world(|w| match &lima::resolve_address(w, command).on {
                Host::Machine { ssh, .. } => vitals::report_vitals(w, ssh.host.as_deref()),
                Host::Here => Err(ExecError::NoAddress),
            });
        }
        if let Some(result) = self.shared.with_world(|w| admission::answer_admission(w, command)) {
            return result;
        }
        let stream = name_fault_stream(command);
        let text = stream.clone();
        self.shared.with_world(|w| {
            let at = w.now;
            // This command is the first request of an observation. The time is taken now: the response may be slow or fail, so
            // other responses may arrive before it.
            if let ["nix8s", "-o", "json", "secrets", "check", _] = words(command).as_slice() {
                w.check.observed = at;
            }
            w.check
                .record_call(format!("{at} {text} {}", command.argv.get(3..).unwrap_or_default().join(" ")));
        });
        self.shared.pass_kill_point().await;
        self.shared.with_world(|w| {
            if w.awaits_name {
                crate::make::add_missing_hosts(w);
            }
        });
        if let (Host::Machine { ssh, .. }, [.., SHARED_FILE]) = (&command.on, words(command).as_slice()) {
            return self
                .shared
                .with_world(|w| on_node::access_shared_record(w, ssh.host.as_deref(), command));
        }
        let sent = self.shared.with_world(|w| w.now);
        let fault = self.shared.draw_call_fault(&stream);
        match fault {
            Some(CallFault::Fails) => {
                self.record_trouble(command);
                self.shared.with_world(|w| w.record_script_run(command));
                self.shared.with_world(|w| w.record_script_result(command, false));
                self.shared.sleep_ms(3 * SECOND).await;
                return Ok(fail_with(1, "error: a fault of the simulated world"));
            }
            Some(CallFault::Hangs) => {
                self.record_trouble(command);
                self.shared.with_world(|w| w.record_script_run(command));
                self.shared.with_world(|w| w.record_script_result(command, false));
                std::future::pending::<()>().await;
            }
            Some(CallFault::LostBefore) => {
                self.record_trouble(command);
                self.shared.with_world(|w| w.record_script_run(command));
                self.shared.with_world(|w| w.record_script_result(command, false));
                self.shared.sleep_ms(5 * SECOND).await;
                return Err(ExecError::Lost);
            }
            Some(CallFault::Slow) => self.shared.sleep_ms(15 * SECOND).await,
            Some(CallFault::LostAfter) | None => {}
        }
        if let Some((phase, name)) = find_started_phase(command) {
            self.shared.with_world(|w| w.check_phase_start(phase, &name));
        }
        self.shared.with_world(|w| w.check.request_sent = sent);
        let resolved = self.shared.with_world(|w| lima::resolve_address(w, command));
        let command = &*resolved;
        let result = match &command.on {
            _ if is_user_command(command) => self.run_user_command(command).await,
            Host::Here => self.run_here(command).await,
            Host::Machine { ssh, .. } => self.run_on_machine(ssh.host.as_deref(), command, sent).await,
        };
        self.shared.pass_kill_point().await;
        let result = if fault == Some(CallFault::LostAfter) { Err(ExecError::Lost) } else { result };
        let well = result.as_ref().is_ok_and(|output| output.status == 0);
        self.shared.with_world(|w| w.record_script_result(command, well));
        if !well {
            self.record_trouble(command);
        }
        result
    }
}

/// Names the stream of faults for a command: the machine and the first words.
fn name_fault_stream(command: &Command) -> String {
    let on = match &command.on {
        Host::Here => "here",
        Host::Machine { name, .. } => name.as_str(),
    };
    let words: Vec<&str> = command.argv.iter().take(3).map(String::as_str).collect();
    format!("{on}: {}", words.join(" "))
}

/// The machine that answers at an address, or the error.
fn connect_to_address(world: &World, address: Option<&str>) -> Result<Connection, ExecError> {
    let address = address.ok_or(ExecError::NoAddress)?;
    let Some(host) = world.machine_at_address(address).and_then(|name| world.hosts.get(name)) else {
        return Err(ExecError::TimedOut);
    };
    if !host.power || world.now < host.operator_cut || host.os == Running::Nothing {
        return Err(ExecError::TimedOut);
    }
    if world.now < host.up_at || host.stall.is_some() {
        return Err(ExecError::Refused);
    }
    if !host.key_known {
        return Err(ExecError::WrongKey { fingerprint: format!("SHA256:{}", host.uuid) });
    }
    Ok(Connection { name: host.name.clone(), boots: host.boots, sent: world.now })
}

impl SimExec {
    /// Waits for the duration of a command on a machine, and then applies its effect there. If the machine
    /// rebooted meanwhile, nothing happens; if only the connection was lost, the effect happens and the
    /// answer is lost.
    async fn run_effect(
        &self,
        to: &Connection,
        takes: (u64, u64),
        f: impl FnOnce(&mut World, &MachineName) -> Output,
    ) -> Result<Output, ExecError> {
        self.wait_random_seconds(to.name.as_str(), takes).await;
        self.run_effect_now(to, f)
    }

    /// Like [`Self::run_effect`], for a command that takes no time.
    fn run_effect_now(
        &self,
        to: &Connection,
        f: impl FnOnce(&mut World, &MachineName) -> Output,
    ) -> Result<Output, ExecError> {
        self.shared.with_world(|w| {
            let host = w.hosts.get(&to.name).ok_or(ExecError::Lost)?;
            if host.boots != to.boots || !host.is_up(w.now) {
                return Err(ExecError::Lost);
            }
            let cut = w.now < host.operator_cut;
            w.check.request_sent = to.sent;
            let output = f(w, &to.name);
            if cut { Err(ExecError::Lost) } else { Ok(output) }
        })
    }

    /// Simulates one of the user's own commands, which is printed and counted, but never run.
    async fn run_user_command(&self, command: &Command) -> Result<Output, ExecError> {
        if let Some(name) =
            command.argv.get(1).and_then(|word| word.strip_prefix(RECONCILER)?.strip_prefix('='))
        {
            let fleet = self.shared.with_world(|w| Arc::clone(&w.fleet));
            if fleet.bootstrap.reconcilers.get(name).is_some_and(UserReconciler::is_long_running) {
                return std::future::pending().await;
            }
            // As long as an observation that finds nothing to do.
            self.wait_random_seconds("reconciler", (1, 3)).await;
            return Ok(succeed_with(""));
        }
        let ran = |w: &mut World| {
            w.record_script_run(command);
            succeed_with("")
        };
        match &command.on {
            Host::Here => {
                self.wait_random_seconds("script", (1, 3)).await;
                Ok(self.shared.with_world(ran))
            }
            Host::Machine { ssh, .. } => {
                let to = self.shared.with_world(|w| connect_to_address(w, ssh.host.as_deref()))?;
                self.run_effect(&to, (1, 3), |w, _| ran(w)).await
            }
        }
    }

    /// Records that something failed on a machine: nix8s may treat it with caution for a while.
    fn record_trouble(&self, command: &Command) {
        let name = match &command.on {
            Host::Machine { name, .. } => Some(name.clone()),
            Host::Here => command.argv.iter().find_map(|a| a.rsplit(['.', '@']).next()?.parse().ok()),
        };
        self.shared.with_world(|w| {
            let at = w.now;
            if let Some(name) = name {
                w.check.trouble.insert(name, at);
            }
        });
    }

    /// Waits for a random number of seconds in this range.
    async fn wait_random_seconds(&self, purpose: &str, (low, high): (u64, u64)) {
        let ms: Ms = self.shared.with_world(|w| w.random_duration(purpose, low, high));
        self.shared.sleep_ms(ms).await;
    }
}

/// The output for a command that no file in `tool` builds. Such a command is a bug in nix8s, not a simulated fault.
fn reject_unknown_command(command: &Command) -> Output {
    fail_with(127, format!("the simulated world does not know this command: {:?}", command.argv))
}

/// The standard input of a command.
fn stdin(command: &Command) -> &str {
    command.stdin.as_ref().map_or("", |text| text.expose())
}

/// The arguments as `&str`, for matching.
fn words(command: &Command) -> Vec<&str> {
    command.argv.iter().map(String::as_str).collect()
}
