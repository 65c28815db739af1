//! Attaches to every command of a step which installation the command is meant for, and the run's fence (rule 11).
//!
//! The fence orders runs where the Lease cannot: before there is an API server, while it is down, and across a restore.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;

use futures_util::future::join_all;
use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::state::observed::Probe;
use nix8s_core::state::shared_record::SHARED_FILE;
use nix8s_core::tool::Command;
use nix8s_core::tool::Host;
use nix8s_core::tool::Output;
use nix8s_core::tool::on_node;
use nix8s_core::tool::on_node::admission::Admission;
use nix8s_core::tool::on_node::admission::Fence;
use nix8s_core::tool::on_node::admission::Rejection;

use super::World;
use super::read_host_name;
use crate::port::ExecError;

/// What a run has seen on its machines.
#[derive(Default)]
pub(super) struct Expectations {
    state: Mutex<State>,
    /// Lets steps that start together share one announcement.
    announcing: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    machines: BTreeMap<MachineName, Expected>,
    /// The installed control planes that answered last.
    witnesses: Vec<MachineName>,
    /// Whether the run changes the cluster alone. A delivery of SSH keys does not.
    is_exclusive: bool,
    /// The run's fence, from its first change until it lets other runs in.
    fence: Option<Fence>,
    announced_at: Option<Timestamp>,
}

enum Expected {
    /// The machine is about to get its identity, and is recognised by its hardware.
    New,
    Installed {
        installation: String,
        /// The number that the machine had before this run changed it.
        fence: u64,
        /// Whether that number was read in the observation before the run took its own number, or later.
        is_current: bool,
    },
}

impl World {
    /// Notes the probes that the next plan is made from.
    pub(crate) fn expect_machines<'p>(&self, probes: impl Iterator<Item = (&'p MachineName, &'p Probe)>) {
        let mut state = self.lock_expectations();
        let is_fenced = state.fence.is_some();
        state.witnesses.clear();
        for expected in state.machines.values_mut() {
            if let Expected::Installed { is_current, .. } = expected {
                *is_current &= is_fenced;
            }
        }
        for (name, probe) in probes {
            let expected = match probe.mark.as_ref().filter(|_| probe.os.nixos_release().is_some()) {
                Some(mark) if mark.is_of(self.cluster.name.as_str(), name.as_str()) => {
                    // A number that has risen since this run took its own comes from a newer run, and must not be outbid.
                    let fence = match state.machines.get(name) {
                        Some(Expected::Installed { fence, is_current: true, .. }) => *fence,
                        _ => probe.fence.unwrap_or(0),
                    };
                    let is_witness =
                        self.machine(name).is_some_and(|machine| machine.role == Role::ControlPlane);
                    state.witnesses.extend(is_witness.then(|| name.clone()));
                    Expected::Installed { installation: mark.installation.clone(), fence, is_current: true }
                }
                Some(_) if !self.approval.erase.contains_key(name) => {
                    state.machines.remove(name);
                    continue;
                }
                Some(_) | None => Expected::New,
            };
            state.machines.insert(name.clone(), expected);
        }
    }

    /// Stops expecting the observed installation on a machine, after asking for it a last time.
    ///
    /// # Errors
    /// If the machine no longer has that installation, or does not answer.
    pub(crate) async fn expect_new_identity(&self, name: &MachineName) -> Result<(), ExecError> {
        let was_installed =
            matches!(self.lock_expectations().machines.get(name), Some(Expected::Installed { .. }));
        if let Some(machine) = self.machine(name).filter(|_| was_installed) {
            self.exec(&on_node::request_admission(machine)).await?;
        }
        self.lock_expectations().machines.insert(name.clone(), Expected::New);
        Ok(())
    }

    /// Lets this run shut earlier runs out with its first change.
    pub(crate) fn allow_fence(&self) {
        self.lock_expectations().is_exclusive = true;
    }

    pub(super) fn lower_fence(&self) {
        let mut state = self.lock_expectations();
        (state.is_exclusive, state.fence, state.announced_at) = (false, None, None);
    }

    /// Returns only if no other run is known to have taken over. The control planes get the fence before the run's first change, and are
    /// asked again while the Lease cannot be, because a newer run may not have reached the machine of this step yet.
    pub(crate) async fn confirm_tenure(&self) {
        let has_lease = self.confirm_lease().await;
        self.halt_if_overtaken().await;
        let _turn = self.expectations.announcing.lock().await;
        let now = self.ports.clock.now();
        let witnesses = {
            let mut state = self.lock_expectations();
            if !state.is_exclusive || state.announced_at.is_some_and(|at| has_lease || self.is_recent(at)) {
                return;
            }
            let seen = state.machines.values().map(|expected| match expected {
                Expected::Installed { fence, .. } => *fence,
                Expected::New => 0,
            });
            let number = seen.max().unwrap_or(0).saturating_add(1);
            state.fence.get_or_insert_with(|| Fence {
                number,
                run: self.run.clone(),
                host: read_host_name(),
            });
            state.witnesses.clone()
        };
        let commands: Vec<Command> = witnesses
            .iter()
            .filter_map(|name| Some(on_node::request_admission(self.machine(name)?)))
            .collect();
        // A control plane that is down must not prevent a repair.
        let _ = join_all(commands.iter().map(|command| self.exec(command))).await;
        self.lock_expectations().announced_at = (!commands.is_empty()).then_some(now);
    }

    /// Like [`Self::confirm_tenure`], but a run that has changed nothing yet shuts no other run out.
    pub(crate) async fn confirm_begun_tenure(&self) {
        let is_fenced = self.lock_expectations().fence.is_some();
        if is_fenced { self.confirm_tenure().await } else { self.halt_if_overtaken().await }
    }

    pub(super) async fn run_if_admitted(&self, command: &Command) -> Result<Output, ExecError> {
        let Some(admission) = self.build_admission(command) else { return self.run_command(command).await };
        let output =
            self.run_command(&Command { admission: Some(Box::new(admission)), ..command.clone() }).await?;
        let Some(rejection) = Rejection::from_output(&output) else { return Ok(output) };
        if let Rejection::Overtaken(host) = &rejection {
            self.note_successor(host.clone());
            self.halt_if_overtaken().await;
        }
        Err(ExecError::NotConnected { message: rejection.to_string() })
    }

    fn build_admission(&self, command: &Command) -> Option<Admission> {
        let Host::Machine { name, .. } = &command.on else { return None };
        // The shared record is the only thing that a run writes outside of a step.
        let writes_record =
            command.stdin.is_some() && command.argv.last().is_some_and(|path| path == SHARED_FILE);
        if !self.is_for_steps && !writes_record {
            return None;
        }
        let state = self.lock_expectations();
        let (installation, fence) = match state.machines.get(name) {
            Some(Expected::New) => return None,
            Some(Expected::Installed { installation, fence, is_current }) => {
                // A machine that was away when this run took its number may have a higher number, from an earlier run.
                let raise = |own: Fence| Fence { number: own.number.max(fence.saturating_add(1)), ..own };
                (
                    self.is_for_steps.then(|| installation.clone()),
                    state.fence.clone().filter(|_| *is_current).map(raise),
                )
            }
            None => (None, None),
        };
        Some(Admission {
            cluster: self.cluster.name.to_string(),
            machine: name.to_string(),
            installation,
            fence,
        })
    }

    fn lock_expectations(&self) -> MutexGuard<'_, State> {
        self.expectations.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
