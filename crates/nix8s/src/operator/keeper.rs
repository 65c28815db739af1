//! Runs the control loop of one cluster in its own thread.

use std::sync::Arc;
use std::sync::Mutex;
use std::thread::JoinHandle;

use jiff::Timestamp;
use nix8s_core::operator::status::ClusterObservation;
use nix8s_engine::converge::PATIENCE;
use nix8s_engine::stop;
use nix8s_engine::stop::Level;
use nix8s_engine::stop::Stop;
use nix8s_engine::stop::Stopper;
use nix8s_engine::wake::WakeSender;

use crate::operator::order::Order;
use crate::operator::order::Report;
use crate::operator::worker::KeeperSetup;
use crate::operator::worker::Worker;
use crate::operator::worker::lock;
use crate::serve::board::Board;
use crate::serve::board::SharedBoard;

/// A handle to the thread that runs a cluster's control loop.
pub struct Keeper {
    /// The status that the control loop publishes.
    pub board: SharedBoard,
    order: Arc<Mutex<Order>>,
    report: Arc<Mutex<Report>>,
    caller: WakeSender,
    stopper: Stopper,
    stop: Stop,
    thread: JoinHandle<()>,
}

impl Keeper {
    /// Starts the control loop of a cluster.
    pub fn start(beginning: KeeperSetup, order: Order) -> Self {
        let board = SharedBoard::new(Board::new(&beginning.owner.1.name, Timestamp::now(), PATIENCE));
        let (stopper, stop) = stop::channel();
        let (order, report) = (Arc::new(Mutex::new(order)), Arc::default());
        let caller = WakeSender::new();
        let worker = Worker {
            beginning,
            order: Arc::clone(&order),
            report: Arc::clone(&report),
            caller: caller.clone(),
            board: board.clone(),
            is_rolling: false.into(),
        };
        let asked = stop.clone();
        let thread = std::thread::spawn(move || {
            lower_priority();
            worker.run_until_stopped(asked);
        });
        Self { board, order, report, caller, stopper, stop, thread }
    }

    /// Replaces the cluster's desired state, and makes the loop reload if that state has changed.
    pub fn set_order(&self, order: Order) {
        let mut current = lock(&self.order);
        if *current != order {
            *current = order;
            drop(current);
            lock(&self.report).is_outdated = true;
            self.caller.request_reload();
        }
    }

    /// Returns the control loop's latest report.
    pub fn get_report(&self) -> Report {
        lock(&self.report).clone()
    }

    /// Returns the facts for the status of the cluster's resource. `is_observed` says whether the resource is unchanged since its
    /// status was last written; otherwise the last plan is left out as outdated.
    pub fn describe_cluster(&self, is_observed: bool) -> ClusterObservation {
        let report = self.get_report();
        let plan = self.board.snapshot().plan.filter(|_| is_observed && !report.is_outdated);
        ClusterObservation {
            refusals: report.refusals,
            plan: plan.map(|plan| (*plan).clone()),
            stages: report.stages,
            health: report.health,
            trouble: report.trouble,
            has_kubeconfig: report.kubeconfig.is_some(),
            unknown_approvals: report.unknown_approvals,
            outage: report.outage,
            ticket: report.ticket,
            is_running: !report.has_ended && !self.has_finished(),
        }
    }

    /// Whether the last plan had no steps, and was made for the current order.
    pub fn is_idle(&self) -> bool {
        self.board.snapshot().steps == 0 && !lock(&self.report).is_outdated
    }

    /// Asks the control loop to stop after the running steps.
    pub fn stop(&self) {
        if !self.is_stop_requested() {
            self.stopper.request_stop();
        }
    }

    /// Whether the control loop was asked to stop.
    pub fn is_stop_requested(&self) -> bool {
        self.stop.level() != Level::Go
    }

    /// Whether the control loop's thread has finished.
    pub fn has_finished(&self) -> bool {
        self.thread.is_finished()
    }
}

/// Lowers the priority of this thread and of the programs that it starts, such as Nix, so that the lease is renewed and probes are
/// answered while they keep all processors busy. Only Linux has a priority for each thread.
fn lower_priority() {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::nice(15);
}
