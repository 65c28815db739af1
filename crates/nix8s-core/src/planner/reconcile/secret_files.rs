//! secret-files: writes the user's own secrets to files on the machines. On Kubernetes nodes, the `system` reconciler restarts the
//! affected units as upkeep.

use super::assessment::context::PlanContext;
use super::assessment::situation::Situation;
use super::assessment::upkeep;
use super::builder::PlanBuilder;
use crate::model::Role;
use crate::model::approval::Risk;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::secret::user_files::digest_machine;
use crate::state::effect::Effect;

/// Plans writing the secret files to the machines on which they are out of date.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    for view in cx.views.values().filter(|view| cx.other_cluster.is_none() && cx.is_selected(view.name)) {
        let stays = matches!(
            view.situation,
            Situation::Orphan
                | Situation::Join
                | Situation::NotReady
                | Situation::Update
                | Situation::Same
                | Situation::Unknown
        );
        let (Some(probe), Some(machine)) =
            (view.probe.filter(|_| stays && view.is_provisioned(cx.cluster)), view.machine)
        else {
            continue;
        };
        match digest_machine(cx.cluster, view.name, &cx.seen.secret_files) {
            Err(file) => out.add_wait(None, Reason::SecretOfFileIsMissing { path: file.path.clone() }),
            Ok(digest) if digest != probe.secret_files => {
                out.add_step(
                    Risk::None,
                    Effect::WriteSecretFiles { machine: view.name.clone(), digest },
                    Purpose::SecretFilesDiffer,
                );
            }
            Ok(_) if machine.role == Role::None && !probe.kubelet && !probe.datastore => {
                if let Some((effect, purpose)) = upkeep::plan_stale_unit_restart(cx, view) {
                    out.add_step(Risk::None, effect, purpose);
                }
            }
            Ok(_) => {}
        }
    }
}
