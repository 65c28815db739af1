//! Takes a procedure from the user's order through the confirmation to the run in which the other machines join again.

use std::collections::BTreeSet;
use std::sync::Arc;

use nix8s_core::model::Cluster;
use nix8s_core::model::approval::Risk;
use nix8s_core::planner::plan::Remedy;
use nix8s_core::planner::procedure_plan::ProcedurePlan;
use nix8s_core::planner::procedure_plan::returns_to_earlier_release;
use nix8s_core::secret::authority::Goal;
use nix8s_core::secret::procedure::ProcedureRecord;
use nix8s_core::value::List;
use nix8s_engine::procedure;
use nix8s_engine::procedure::PreparedProcedure;
use nix8s_engine::procedure::ProcedureError;
use nix8s_engine::procedure::Request;
use nix8s_engine::progress::Observer;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::supplies::Supplies;

use super::preview;
use crate::cluster::OpenCluster;
use crate::cluster::record_final_health;
use crate::computer::signal;
use crate::context::Cx;
use crate::context::confirmation;
use crate::context::confirmation::Approver;
use crate::context::confirmation::PlanConfirmer;
use crate::context::environment;
use crate::context::state_dir;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::apply;
use crate::operations::kubeconfig;
use crate::operations::refusal::explain_refusal;
use crate::output::Format;
use crate::report::screen::Screen;
use crate::report::screen::ScreenObserver;

/// A procedure that the user has ordered.
pub struct Order<'o> {
    pub cx: &'o Cx<'o>,
    pub cluster: Arc<Cluster>,
    pub request: Request,
    pub supplies: Supplies,
}

impl<'o> Order<'o> {
    /// An order that needs neither a backup nor secrets.
    pub fn new(cx: &'o Cx<'o>, cluster: Arc<Cluster>, request: Request) -> Self {
        Self { cx, cluster, request, supplies: Supplies::default() }
    }

    /// Shows the procedure, asks the user to type the cluster's name unless `confirm` provides it, and carries the procedure out.
    pub fn confirm_and_run(&self, confirm: Option<&str>) -> Result<Exit, CliError> {
        let Self { cx, cluster, request, .. } = self;
        OpenCluster::open(cx, cluster)?.import_latest_record()?;
        let (approved, preview) = self.prepare_plan()?;
        let screen = Screen::new(cx.out, environment::choose_time_mode(cx.global));
        if cx.out.format == Format::Json || cx.global.verbose {
            PlanConfirmer {
                out: cx.out,
                cluster,
                changed: &[],
                asked: Approver::Policy,
                offered: &BTreeSet::new(),
                confirmed: BTreeSet::new(),
                shown: None,
            }
            .print_plan(&approved.procedure.plan, &[], &[]);
        }
        if approved.procedure.record.is_some() {
            confirmation::confirm_by_name(
                cx.out,
                cluster.name.as_str(),
                confirm,
                preview,
                preview::describe_change(request),
            )?;
        }
        let state = self.lock_state(&approved)?;
        if let Some(state) = &state {
            self.prepare_this_computer(state, &approved)?;
        }
        let done = self.execute_plan(state.as_ref(), &approved, &screen, &mut ScreenObserver(&screen))?;
        drop(screen);

        let state = state.filter(|_| done.record.is_some() && !matches!(request, Request::Cancel(_)));
        if let Some(state) = state.as_ref().filter(|_| !matches!(request, Request::Recover(_))) {
            self.renew_kubeconfigs(state);
        }
        ensure_nothing_is_postponed(&done)?;
        cx.out.print_message(&preview::describe_result(cluster, request, &done));
        let Some(state) = state else { return Ok(Exit::Done) };
        cx.out.print_message("Waiting until all members have joined and are Ready.");
        let cluster = procedure::skip_lost_machines(cluster, &approved.survey.lost);

        let report = apply::converge_cluster(
            cx,
            &cluster,
            &state,
            apply::RunApproval::for_confirmed_risk(procedure::approve_rejoining(), Risk::Interrupts),
        )?;
        for name in &approved.survey.lost {
            cx.out.print_message(&format!("{name} is still missing from etcd. If the machine has a new disk, run `nix8s node replace {name}`."));
        }
        let hint = "This command deploys no pending changes, and installs or removes no machine. Run `nix8s apply` for that.";
        let exit =
            apply::choose_exit_code(&report, Approver::Policy, &cluster).map_err(|error| error.hint(hint))?;
        if exit == Exit::Done && cx.out.format == Format::Text {
            cx.out.print_data(&format!(
                "{} is running. `nix8s plan` shows any pending changes.\n",
                cluster.name
            ));
        }
        Ok(exit)
    }

    /// Plans the procedure without changing anything, and describes the plan for the user.
    pub fn prepare_plan(&self) -> Result<(PreparedProcedure, Vec<String>), CliError> {
        let state = state_dir::open_to_read(self.cx, &self.cluster.name)?;
        let history = state_dir::read_history(&state)?;
        OpenCluster::new(self.cx, &self.cluster, &state).with_supplies(&self.supplies).read(async |world| {
            let prepared = procedure::prepare_procedure(world, &self.request).await;
            let prepared = prepared.map_err(|error| self.explain_error(&state, None, error))?;
            let preview = preview::describe_plan(world, &history, &self.request, &prepared).await;
            Ok((prepared, preview))
        })
    }

    /// Takes the lock of the state directory. A plan that restarts nothing, such as the delivery of SSH keys, also runs while
    /// `nix8s run` has the lock; the result is then `None`, and the steps are not in the event log.
    pub(super) fn lock_state(&self, approved: &PreparedProcedure) -> Result<Option<Arc<StateDir>>, CliError> {
        let (name, command) = (&self.cluster.name, self.request.command());
        if approved.procedure.record.is_none() && !self.cx.global.simulate {
            return state_dir::try_open_locked(self.cx, name, command);
        }
        state_dir::open_locked(self.cx, name, command).map(Some)
    }

    pub(super) fn execute_plan(
        &self,
        locked: Option<&Arc<StateDir>>,
        approved: &PreparedProcedure,
        screen: &Screen<'_>,
        observer: &mut dyn Observer,
    ) -> Result<ProcedurePlan, CliError> {
        let Self { cx, cluster, request, supplies } = self;
        let state = locked.cloned().map_or_else(|| state_dir::open_to_read(cx, &cluster.name), Ok)?;
        let mut stop = signal::stop_on_signal(screen.build_message_printer())?;
        OpenCluster::new(cx, cluster, &state).with_supplies(supplies).change(async |world| {
            let result = procedure::carry_out_procedure(world, request, approved, &mut stop, observer).await;
            if result.is_ok() && state.is_locked() {
                record_final_health(cx, world).await;
            }
            result.map_err(|error| self.explain_error(&state, approved.procedure.record.as_ref(), error))
        })
    }

    fn prepare_this_computer(
        &self,
        state: &Arc<StateDir>,
        approved: &PreparedProcedure,
    ) -> Result<(), CliError> {
        let renumbers = matches!(self.request, Request::Restore { renumber: true, .. });
        if renumbers
            || (self.supplies.backup.is_some() && returns_to_earlier_release(&self.cluster, &approved.survey))
        {
            systems::prepare_systems(self.cx, &self.cluster, state)?;
        }
        // Renew the user's kubeconfig first, because the next step removes the CA that signed it.
        if self.request == Request::RotateAuthorities(Goal::NewAlone) && approved.procedure.record.is_some() {
            self.renew_kubeconfigs(state);
        }
        Ok(())
    }

    /// Renews the user's kubeconfigs, except in a simulation, whose credentials must never get into them. A failure is only a
    /// warning, so that the procedure does not stop halfway.
    fn renew_kubeconfigs(&self, state: &Arc<StateDir>) {
        if !self.cx.global.simulate
            && let Err(error) = kubeconfig::renew_kubeconfig(self.cx, &self.cluster, state)
        {
            self.cx.out.print_message(&format!(
                "warning: {error}. `nix8s kubeconfig --merge` renews your kubeconfig."
            ));
        }
    }

    fn explain_error(
        &self,
        state: &StateDir,
        record: Option<&ProcedureRecord>,
        error: ProcedureError,
    ) -> CliError {
        let command = record.map_or_else(
            || "the same command".to_owned(),
            |record| format!("`{}`", record.finishing_command()),
        );
        let (message, resume) = (error.to_string(), format!("Fix the cause, and continue with {command}."));
        match error {
            ProcedureError::Refused(refusal) => explain_refusal(&self.cluster.name, &refusal),
            ProcedureError::Bug(_) => CliError::new(ErrorKind::Rule, message)
                .hint("Nothing was changed. This is a bug in nix8s: please report it."),
            ProcedureError::State(error) => state_dir::explain_io_error(state, error).hint(resume),
            ProcedureError::Overtaken { .. } => CliError::new(ErrorKind::NotConverged, message)
                .hint("`nix8s status` shows whether the procedure is still unfinished."),
            ProcedureError::Interrupted => {
                CliError::new(ErrorKind::Interrupted, message).hint(format!("To finish, run {command}."))
            }
            ProcedureError::Failed { machine, .. } => {
                let error = CliError::new(ErrorKind::MachineFailed, message).hint(resume);
                let has_other_choice = |record: &ProcedureRecord| {
                    self.cluster.managed_control_planes().count() > record.lost.len() + 1
                };
                match record {
                    Some(record) if record.rotates.is_some() => CliError { remedies: vec![Remedy::Cancel], ..error }.hint(
                        "If the fix needs another nix8s command, first cancel the rotation or delivery: repeat its command with `--cancel`.",
                    ),
                    Some(record) if record.on == machine && has_other_choice(record) => error.hint(format!(
                        "If the cluster cannot start on {machine}, choose another control plane with `--on`."
                    )),
                    Some(_) | None => error,
                }
            }
        }
    }
}

pub(super) fn ensure_nothing_is_postponed(done: &ProcedurePlan) -> Result<(), CliError> {
    if done.postponed.is_empty() {
        return Ok(());
    }
    let message = format!("{} did not receive the new credentials", List::new(done.postponed.keys()));
    let causes = done.postponed.iter().map(|(machine, cause)| format!("{machine}: {cause}")).collect();
    Err(CliError::new(ErrorKind::MachineFailed, message)
        .with_output(causes)
        .hint("Repair the machines, then run the same command again to continue."))
}
