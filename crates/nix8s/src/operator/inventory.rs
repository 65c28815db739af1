//! Probes the machines of a namespace for their reachability and their hardware.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::time::Duration;

use jiff::Timestamp;
use nix8s_core::model::MachineName;
use nix8s_core::state::history::History;
use nix8s_core::state::observed::ObservedMachine;
use nix8s_core::state::observed::SshReachability;
use nix8s_core::tool::ssh::PublicKey;
use nix8s_core::tool::ssh::known_hosts;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::observe;
use nix8s_engine::wake::Wake;
use nix8s_engine::wake::WakeSender;
use serde_json::Value;
use tokio::sync::mpsc::UnboundedSender;

use crate::cluster::OpenCluster;
use crate::context::Cx;
use crate::context::environment;
use crate::context::project;
use crate::error::CliError;
use crate::global::Global;
use crate::operator::counts::Counts;
use crate::operator::workspace;
use crate::operator::workspace::Workspace;
use crate::output::Output;
use crate::output::log_line;

/// The machines to probe, and how to connect to them.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Order {
    pub document: Value,
    pub keys: BTreeMap<String, Redacted>,
    pub scans_host_keys: bool,
}

/// The results of the last probe.
#[derive(Debug, Clone, Default)]
pub struct ProbeResults {
    pub at: Timestamp,
    pub machines: BTreeMap<MachineName, ObservedMachine>,
    /// The host keys of machines whose key is not known yet, if the order asks for them.
    pub first_keys: BTreeMap<MachineName, PublicKey>,
}

/// A background thread that probes the machines of a namespace periodically.
pub struct Inventory {
    order: Arc<Mutex<Order>>,
    seen: Arc<Mutex<Option<ProbeResults>>>,
    caller: WakeSender,
}

/// How often the machines are probed; NIO used the same interval.
const INTERVAL: Duration = Duration::from_secs(60);

impl Inventory {
    /// Starts the probing thread. The thread only reads, so it is never joined and ends with the process.
    pub fn start(
        global: &Global,
        workspace: Workspace,
        namespace: &str,
        tell: UnboundedSender<String>,
        counts: Counts,
    ) -> Self {
        let global = workspace.build_flags(global, &workspace.project);
        let (order, seen, caller) = (Arc::<Mutex<Order>>::default(), Arc::default(), WakeSender::new());
        let inventory = Self { order, seen, caller };
        let (order, seen) =
            (Arc::clone(&inventory.order), Arc::<Mutex<Option<ProbeResults>>>::clone(&inventory.seen));
        let (caller, namespace) = (inventory.caller.clone(), namespace.to_owned());
        std::thread::spawn(move || {
            loop {
                let mut wake = caller.subscribe();
                let order = lock(&order).clone();
                if order.document.is_object() {
                    match probe_machines(&global, &workspace, &order) {
                        Ok(found) => {
                            for (name, seen) in &found.machines {
                                counts.count_probe(&namespace, name.as_str(), seen.probe.is_some());
                            }
                            *lock(&seen) = Some(found);
                        }
                        Err(error) => {
                            log_line(&format!("{namespace}: could not check the machines: {error}"));
                        }
                    }
                    if tell.send(namespace.clone()).is_err() {
                        return;
                    }
                }
                wait_for_next_probe(&global, &mut wake);
            }
        });
        inventory
    }

    /// Replaces the machines to probe, and triggers a probe if they have changed.
    pub fn set_order(&self, order: Order) {
        let mut current = lock(&self.order);
        if *current != order {
            *current = order;
            drop(current);
            self.caller.request_observation();
        }
    }

    /// Returns the results of the last probe.
    pub fn get_last_probe(&self) -> Option<ProbeResults> {
        lock(&self.seen).clone()
    }
}

fn lock<T>(shared: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

fn wait_for_next_probe(global: &Global, wake: &mut Wake) {
    // The time of simulated machines does not matter here.
    let Ok(runtime) = environment::build_runtime(&Global { simulate: false, ..global.clone() }) else {
        return std::thread::sleep(INTERVAL);
    };
    runtime.block_on(async {
        tokio::select! {
            () = wake.wait_for_request() => {}
            () = tokio::time::sleep(INTERVAL) => {}
        }
    });
}

fn probe_machines(global: &Global, workspace: &Workspace, order: &Order) -> Result<ProbeResults, CliError> {
    let out = Output::new(global.output, global.detail(), global.color);
    let cx = Cx::new(global, &out);
    workspace::write_project(&workspace.project, &order.document, &BTreeMap::new(), &order.keys)?;
    let fleet = project::load_fleet(&cx)?;
    let cluster = project::select_cluster(&fleet, None)?;
    OpenCluster::open(&cx, &cluster)?.read(async |world| {
        let (machines, mut first_keys) =
            (observe::inspect_machines(world, &History::default()).await, BTreeMap::new());
        for (name, machine) in cluster.machines.iter().filter(|_| order.scans_host_keys) {
            if machines.get(name).is_some_and(|seen| matches!(seen.reach, SshReachability::UnknownKey { .. }))
                && let Some(command) = known_hosts::scan_key(&machine.ssh)
                && let Ok(output) = world.exec(&command).await
            {
                first_keys
                    .extend(known_hosts::parse_scanned_key(&output.stdout).map(|key| (name.clone(), key)));
            }
        }
        Ok(ProbeResults { at: Timestamp::now(), machines, first_keys })
    })
}
