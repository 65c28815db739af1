//! Evaluates every system and renders every set of objects, without machines or state.

use std::collections::BTreeMap;
use std::slice;

use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::model::MachineName;
use nix8s_core::model::ObjectSet;
use nix8s_core::objects::Hook;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::find_unquoted_value;
use nix8s_core::state::observed::System;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::SystemEvaluation;
use nix8s_engine::port::Exec;
use nix8s_engine::port::ExecError;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use crate::computer::nix_failure;
use crate::computer::real_time;
use crate::context::Cx;
use crate::context::snapshot::ObjectFiles;
use crate::context::systems;
use crate::context::vault::references::Resolver;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;
use crate::operations::objects::source;
use crate::operations::objects::source::RenderContext;
use crate::operations::objects::source::SetError;
use crate::operations::objects::source::SetErrorCause;
use crate::output::Detail;
use crate::output::Format;
use crate::report::names::pluralise;

/// How many systems one Nix process evaluates. The systems share its startup cost, but each keeps about 200 MB of its memory.
const MACHINES_PER_EVALUATOR: usize = 6;

/// The result for one system or one set of objects.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ValidationCheck {
    pub cluster: ClusterName,
    /// `system` or `objects`.
    pub kind: &'static str,
    /// The machine, or the set: `helm.web`.
    pub name: String,
    pub result: CheckResult,
    pub message: Option<String>,
    /// The warnings of NixOS about a system.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    #[serde(skip)]
    pub exit: Exit,
}

/// Whether a check has passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CheckResult {
    Passed,
    Failed,
    Skipped,
}

/// Evaluates the systems and renders the objects of all clusters.
pub fn check_fleet(cx: &Cx<'_>, fleet: &Fleet) -> Result<Vec<ValidationCheck>, CliError> {
    nix_failure::ensure_nix_can_evaluate()?;
    let charts = tempfile::tempdir()
        .map_err(|error| systems::explain_file_error("could not create a temporary directory", error))?;
    let project = ObjectFiles::locate(cx)?;
    let mut checks = Vec::new();
    for cluster in fleet.clusters.values() {
        checks.extend(evaluate_systems(cx, cluster)?);
        let places = RenderContext {
            project: project.clone(),
            charts: charts.path().to_owned(),
            secrets: Resolver::new(cx, cluster),
        };
        checks.extend(render_objects(cluster, &places));
    }
    Ok(checks)
}

/// Evaluates the system of every machine. A failure that is not about one machine, such as a download, is an error.
fn evaluate_systems(cx: &Cx<'_>, cluster: &Cluster) -> Result<Vec<ValidationCheck>, CliError> {
    let machines = cluster.machines.values().filter(|machine| !machine.skip);
    let names: Vec<MachineName> = machines.map(|machine| machine.name.clone()).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    if cx.out.format == Format::Text && cx.out.detail != Detail::Quiet {
        cx.out.print_message(&format!(
            "Evaluating {} of {}.",
            pluralise(names.len(), "system"),
            cluster.name
        ));
    }
    let flake = systems::open_flake(cx, cluster, systems::Purpose::Check)?;
    let systems = SystemEvaluation::for_cluster(&flake.reference, cluster, &cluster.version);
    let mut checks = Vec::new();
    for group in names.chunks(MACHINES_PER_EVALUATOR) {
        let together = evaluate_machines(&systems, group)?;
        for name in group {
            // Nix stops at the first error, and does not say which machine has it.
            let evaluated = match &together {
                Err(_) if group.len() > 1 => evaluate_machines(&systems, slice::from_ref(name))?,
                evaluated => evaluated.clone(),
            };
            let warnings = evaluated
                .iter()
                .filter_map(|all| all.get(name))
                .flat_map(|system| system.warnings.clone())
                .collect();
            let message = evaluated.err();
            let (result, exit) = if message.is_some() {
                (CheckResult::Failed, Exit::Configuration)
            } else {
                (CheckResult::Passed, Exit::Done)
            };
            checks.push(ValidationCheck {
                cluster: cluster.name.clone(),
                kind: "system",
                name: name.to_string(),
                result,
                message,
                warnings,
                exit,
            });
        }
    }
    Ok(checks)
}

/// Returns the systems of these machines, or Nix's error message if one of them does not evaluate.
fn evaluate_machines(
    systems: &SystemEvaluation,
    machines: &[MachineName],
) -> Result<Result<BTreeMap<MachineName, System>, String>, CliError> {
    let doing = "could not evaluate the systems";
    let output =
        real_time::block_on(real_time::open_local_exec().run(&systems.evaluate_without_locking(machines)))?
            .map_err(|error| match error {
            ExecError::Missing { .. } => {
                CliError::new(ErrorKind::NoProgram, doing).because(error).hint(nix::INSTALL_ADVICE)
            }
            _ => CliError::new(ErrorKind::ProgramFailed, doing).because(error),
        })?;
    if output.status == 0 {
        return Ok(nix::parse_systems(&output.stdout).map_err(|error| error.to_string()));
    }
    match nix_failure::diagnose_failure(&output.stderr) {
        Some(error) => Err(error),
        None => {
            Ok(Err(nix::find_evaluation_error(&output.stderr)
                .unwrap_or_else(|| nix::extract_error(&output.stderr))))
        }
    }
}

/// Renders every set, and checks its objects as far as that is possible without an API server.
fn render_objects(cluster: &Cluster, places: &RenderContext) -> Vec<ValidationCheck> {
    let find_problem = |object: &Value| {
        ObjectId::from_object(object)
            .map_or_else(|why| Some(why.to_string()), |_| find_unquoted_value(object))
    };
    let check = |set: &ObjectSet| {
        let error = match source::render_set(set, cluster, places) {
            Ok(objects) => objects
                .iter()
                .filter(|made| set.as_chart().is_none() || !Hook::is_hook(&made.object))
                .find_map(|made| find_problem(&made.object))
                .map(SetError::from),
            Err(error) => Some(error),
        };
        let (result, exit) = match error.as_ref().map(|error| error.cause) {
            None => (CheckResult::Passed, Exit::Done),
            // CI usually has no decryption key.
            Some(SetErrorCause::Encrypted) => (CheckResult::Skipped, Exit::Done),
            Some(SetErrorCause::Invalid) => (CheckResult::Failed, Exit::Configuration),
            Some(SetErrorCause::Download) => (CheckResult::Failed, Exit::Failed),
            Some(SetErrorCause::NoProgram) => (CheckResult::Failed, Exit::Program),
        };
        let message = error.map(|error| error.message);
        ValidationCheck {
            cluster: cluster.name.clone(),
            kind: "objects",
            warnings: Vec::new(),
            name: set.name.clone(),
            result,
            message,
            exit,
        }
    };
    cluster.objects.iter().map(check).collect()
}
