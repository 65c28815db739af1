//! One cluster and its ports, shared by the code that observes the cluster and the code that executes steps.

mod admission;
mod tenure;

use std::collections::BTreeMap;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use futures_util::future::Either;
use futures_util::future::join_all;
use futures_util::future::select;
use nix8s_core::model::Cluster;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Role;
use nix8s_core::model::approval::Approval;
use nix8s_core::planner::saved_plan::SavedCluster;
use nix8s_core::state::membership;
use nix8s_core::state::membership::Membership;
use nix8s_core::state::observed::ObservedApi;
use nix8s_core::state::roster::list_current_control_planes;
use nix8s_core::tool::Command;
use nix8s_core::tool::Host;
use nix8s_core::tool::Output;
use nix8s_core::tool::lima;
use nix8s_core::tool::on_node;

use crate::port::ExecError;
use crate::port::KubeError;
use crate::port::Ports;
use crate::redaction::redact_in_place;
use crate::state::created;
use crate::state::export;
use crate::state::snapshot;
use crate::supplies::Supplies;
use crate::wanted::Wanted;

/// How long one request to the API server may take: the server's own limit for requests that do not watch.
pub const API_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// One cluster and its ports. Clones share what was observed last.
#[derive(Clone)]
pub struct World {
    /// The desired state.
    pub cluster: Arc<Cluster>,
    /// The outside world.
    pub ports: Ports,
    /// The flake reference that the systems are evaluated from.
    pub flake: String,
    /// Nix's answer if the flake could not be read when the run began. That answer replaces every evaluation.
    pub flake_failure: Option<Output>,
    /// Whether observations leave out everything that needs Nix or Helm, as those of a task do.
    pub(crate) skips_systems: bool,
    /// The user's approval.
    pub approval: Approval,
    /// The id of this run.
    pub run: String,
    /// Machines that have left the configuration, as they were last configured: how to reach them.
    pub former: Arc<BTreeMap<MachineName, Arc<Machine>>>,
    /// The secret inputs of a procedure.
    pub supplies: Supplies,
    /// The saved plan that the run must stay within.
    pub saved_plan: Option<Arc<SavedCluster>>,
    membership: Arc<Mutex<Arc<Membership>>>,
    objects: Arc<Mutex<Arc<Wanted>>>,
    tenure: Arc<tenure::Tenure>,
    expectations: Arc<admission::Expectations>,
    /// Whether commands and requests come from a step, and must therefore stop once another run has taken over.
    is_for_steps: bool,
}

impl World {
    /// A cluster and its ports; reads how to reach machines that have left the configuration.
    ///
    /// # Errors
    /// When the state directory could not be read.
    pub fn new(cluster: Arc<Cluster>, ports: Ports, flake: String, approval: Approval) -> io::Result<Self> {
        let run = format!("{:016x}", ports.rng.next_u64());
        let former = Arc::new(export::read_former_machines(&*ports.store, &cluster)?);
        let membership = Arc::new(Mutex::new(Arc::new(membership::render_membership(&cluster, None))));
        let objects = Arc::default();
        Ok(Self {
            cluster,
            ports,
            flake,
            approval,
            run,
            former,
            supplies: Supplies::default(),
            saved_plan: None,
            flake_failure: None,
            skips_systems: false,
            membership,
            objects,
            tenure: Arc::default(),
            expectations: Arc::default(),
            is_for_steps: false,
        })
    }

    /// Returns a copy of this world with the addresses of the virtual machines that were created in the meantime.
    ///
    /// # Errors
    /// When the state directory cannot be read.
    pub fn with_created_addresses(&self) -> io::Result<Self> {
        if self.cluster.machines.values().all(|machine| machine.vm.is_none()) {
            return Ok(self.clone());
        }
        let located = created::read(&*self.ports.store)?.apply_addresses(&self.cluster);
        let cluster = located.map_or_else(|| Arc::clone(&self.cluster), Arc::new);
        Ok(Self { cluster, ..self.clone() })
    }

    /// A machine, as it is configured or, if it has left the configuration, as it was.
    pub fn machine(&self, name: &MachineName) -> Option<&Arc<Machine>> {
        self.cluster.machines.get(name).or_else(|| self.former.get(name))
    }

    /// The control planes that may be asked about the cluster. A removed or lost control plane may run a former etcd.
    ///
    /// # Errors
    /// When the history cannot be read.
    pub fn list_current_control_planes(&self) -> io::Result<Vec<&Machine>> {
        let history = snapshot::read_history(&*self.ports.store)?.history;
        Ok(list_current_control_planes(&self.cluster, &history).into_iter().map(AsRef::as_ref).collect())
    }

    /// The cluster's membership data, the same for every machine, as of the last observation.
    pub fn membership(&self) -> Arc<Membership> {
        self.membership.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Updates the membership data from an observation.
    pub fn update_membership(&self, api: Option<&ObservedApi>) {
        let membership = Arc::new(membership::render_membership(&self.cluster, api));
        *self.membership.lock().unwrap_or_else(PoisonError::into_inner) = membership;
    }

    /// The objects that the cluster should contain, as of the last observation.
    pub(crate) fn objects(&self) -> Arc<Wanted> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the objects that the cluster should contain.
    pub(crate) fn set_objects(&self, wanted: Arc<Wanted>) {
        *self.objects.lock().unwrap_or_else(PoisonError::into_inner) = wanted;
    }

    /// The path of the state directory, for users' own programs, which may start in any directory; empty if it is not
    /// on disk.
    pub fn state_dir(&self) -> String {
        let root =
            self.ports.store.root().map(|root| std::path::absolute(root).unwrap_or_else(|_| root.into()));
        root.map(|root| root.display().to_string()).unwrap_or_default()
    }

    /// Runs one command within its timeout. Cancel-safe as far as [`crate::port::Exec::run`] is.
    ///
    /// # Errors
    /// When it is unknown whether or how the command ran; [`ExecError::TimedOut`] when it did not end in time.
    pub async fn exec(&self, command: &Command) -> Result<Output, ExecError> {
        // Boxed, because nearly every future of a run contains this future.
        Box::pin(self.check_and_run(command)).await
    }

    async fn check_and_run(&self, command: &Command) -> Result<Output, ExecError> {
        self.halt_if_overtaken().await;
        // An upload runs no program, so the admission is a command of its own.
        if let Host::Machine { name, .. } = &command.on
            && let Some(machine) = self.machine(name).filter(|_| command.upload.is_some())
        {
            let output = self.run_if_admitted(&on_node::request_admission(machine)).await?;
            if output.status != 0 {
                return Ok(output);
            }
        }
        self.run_if_admitted(command).await
    }

    async fn run_command(&self, command: &Command) -> Result<Output, ExecError> {
        let run = pin!(self.ports.exec.run(command));
        let late = pin!(self.ports.clock.sleep(command.timeout));
        match select(run, late).await {
            // Messages are shortened later, and half of a secret would not be recognised.
            Either::Left((result, _)) => result.map(|mut output| {
                redact_in_place(&mut output.stderr);
                output
            }),
            Either::Right(((), _)) => Err(ExecError::TimedOut),
        }
    }

    /// Sends a request to the API server. If no answer arrives within `timeout`, the server counts as unreachable.
    ///
    /// # Errors
    /// When the API server did not answer, or refused the request.
    pub async fn call_api<T>(
        &self,
        timeout: Duration,
        call: impl Future<Output = Result<T, KubeError>>,
    ) -> Result<T, KubeError> {
        // The API server does not know about runs, so a step needs an answer about the Lease first.
        if self.is_for_steps && self.may_lease_have_expired() {
            self.renew_lease(timeout).await?;
        }
        self.halt_if_overtaken().await;
        Box::pin(self.send_request(timeout, call)).await
    }

    async fn send_request<T>(
        &self,
        timeout: Duration,
        call: impl Future<Output = Result<T, KubeError>>,
    ) -> Result<T, KubeError> {
        let call = pin!(call);
        let late = pin!(self.ports.clock.sleep(timeout));
        let result = match select(call, late).await {
            Either::Left((result, _)) => result,
            Either::Right(((), _)) => Err(KubeError::Unreachable),
        };
        if matches!(result, Err(KubeError::Unreachable | KubeError::NotReached { .. })) {
            self.forward_api().await;
        }
        result
    }

    /// Whether the API server is reached through forwarded ports on this computer.
    pub(crate) fn is_api_forwarded(&self) -> bool {
        self.forwarded_ports().next().is_some()
    }

    fn forwarded_ports(&self) -> impl Iterator<Item = (&MachineName, u16)> {
        let servers = self.cluster.machines.values().filter(|machine| machine.role == Role::ControlPlane);
        servers.filter_map(|machine| Some((&machine.name, machine.vm.as_ref()?.api?)))
    }

    /// Restores the port forwards to the API servers, which end whenever a machine reboots.
    async fn forward_api(&self) {
        let commands: Vec<Command> =
            self.forwarded_ports().map(|(name, port)| lima::forward_api_port(name, port)).collect();
        // Errors are ignored: a machine that is switched off is reported elsewhere.
        let _ = join_all(commands.iter().map(|command| self.run_command(command))).await;
    }

    /// Waits for a duration on the world's clock.
    pub async fn sleep(&self, duration: Duration) {
        self.ports.clock.sleep(duration).await;
    }
}

/// The name by which other computers call this computer in their messages.
pub(crate) fn read_host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
