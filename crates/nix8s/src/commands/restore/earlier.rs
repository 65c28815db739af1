//! Machines that return to the release before an upgrade, while their cluster is restored from a backup of that time.

use std::sync::Arc;

use nix8s_core::approval::Approval;
use nix8s_core::approval::Risk;
use nix8s_core::model::Cluster;
use nix8s_core::model::MachineName;
use nix8s_core::plan::Plan;
use nix8s_core::restore::NoWayBack;
use nix8s_core::restore::WayBack;
use nix8s_core::restore::way_back;
use nix8s_engine::execute::Limits;
use nix8s_engine::execute::execute;
use nix8s_engine::observe::inspect;
use nix8s_engine::progress::Observer;
use nix8s_engine::progress::Progress;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::journal::Journal;

use crate::commands::Cx;
use crate::commands::control_planes::Present;
use crate::commands::environment;
use crate::commands::signal;
use crate::commands::state_dir;
use crate::commands::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;

/// Whether a control plane runs a later minor release than the configured one.
pub fn goes_back(cluster: &Cluster, present: &[Present<'_>]) -> bool {
    let versions = present
        .iter()
        .filter_map(|one| one.probe.running.as_ref().and_then(|system| system.version.as_ref()));
    versions.into_iter().any(|runs| runs.minor > cluster.version.minor)
}

/// Brings the systems of the configured release to the machines, and returns the steps that activate them.
pub fn prepare(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    first: &MachineName,
) -> Result<Plan, CliError> {
    let history = state_dir::history(state)?;
    systems::prepare(cx, cluster, &history)?;
    let (seen, _) = environment::runtime(cx.global)?.block_on(async {
        let world = environment::open(cx, cluster, state, Approval::default())?.world;
        Ok::<_, CliError>(inspect(&world, &history).await)
    })?;
    let WayBack { prepare, switch } = way_back(cluster, &seen, first).map_err(|why| {
        let hint = match &why {
            NoWayBack::Silent(name) => {
                format!("Start it again; or, if it is gone for good, run `nix8s node delete --lost {name}`.")
            }
            NoWayBack::NoSystem { .. } => {
                "`nix8s plan` shows what is wrong with the configuration.".to_owned()
            }
        };
        CliError::new(
            ErrorKind::MachineRefused,
            format!("{} cannot return to the earlier release: {why}", cluster.name),
        )
        .hint(hint)
    })?;
    carry_out(cx, cluster, state, prepare)?;
    Ok(switch)
}

/// Carries out these steps; all of them have to succeed.
pub fn carry_out(
    cx: &Cx<'_>,
    cluster: &Arc<Cluster>,
    state: &Arc<StateDir>,
    plan: Plan,
) -> Result<(), CliError> {
    let screen = Screen::new(cx.out, environment::time(cx.global));
    let mut stop = signal::stop(screen.teller())?;
    let all = plan.steps.len();
    let plan = Arc::new(plan);
    let outcome = environment::runtime(cx.global)?.block_on(async {
        let world = environment::open(cx, cluster, state, Approval::default())?.world;
        let ports = &world.ports;
        let unwritable = |error| state_dir::unreadable(state, error);
        let mut journal =
            Journal::open(ports.store.clone(), ports.clock.clone(), world.run.clone()).map_err(unwritable)?;
        let window = cluster.reconciler.timeout;
        let limits = Limits { covered: Risk::Interrupts, deadline: ports.clock.now() + window, window };
        let mut hear = ScreenObserver(&screen);
        hear.hear(&Progress::CycleBegan { cycle: 1, plan: Arc::clone(&plan) });
        execute(&world, &mut journal, &plan, limits, &mut stop, &mut hear).await.map_err(unwritable)
    })?;
    if outcome.done == all {
        return Ok(());
    }
    let message = format!("only {} of {all} steps succeeded, so the backup was not restored", outcome.done);
    Err(CliError::new(ErrorKind::MachineFailed, message)
        .hint("Fix what failed, and run the same command again to continue."))
}
