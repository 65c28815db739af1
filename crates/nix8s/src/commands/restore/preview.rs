//! What a restore will do and what is lost by it, shown before the user confirms.

use jiff::Timestamp;
use nix8s_core::model::Cluster;
use nix8s_core::procedure::ProcedureRecord;
use nix8s_core::procedure::ProcedureStage;
use nix8s_core::recovery::Present;
use nix8s_core::recovery::Survey;
use nix8s_core::tool::backup::REPLACED;
use nix8s_core::value::age;
use nix8s_engine::real::Machines;

use super::earlier;
use crate::commands::backup::Opened;
use crate::commands::created;
use crate::report::status::date;
use crate::report::words::sentence_list;

/// The planned steps, a line each.
pub fn lines(
    opened: &Opened,
    cluster: &Cluster,
    machines: &Machines,
    survey: &Survey,
    record: &ProcedureRecord,
) -> Vec<String> {
    let (name, manifest, first, present) =
        (&cluster.name, &opened.held.manifest, &record.on, &survey.present);
    if record.stage == ProcedureStage::Restarted {
        return vec![format!(
            "This finishes the restore of {name}. The backup is already restored on {first}, and changes since then are kept."
        )];
    }
    let mut lines = vec![format!(
        "{name} is restored as of {}, {} ago (Kubernetes {}, from {}):",
        date(manifest.at),
        age(Timestamp::now(), manifest.at),
        manifest.kubernetes,
        manifest.machine
    )];
    if earlier::goes_back(cluster, present) {
        lines.push(format!(
            "  all machines: return to Kubernetes {}, as configured, and restart it",
            cluster.version.minor_only()
        ));
    }
    lines.push(format!("  {first}: restores the cluster from the backup"));
    let others: Vec<String> = survey.others(first).map(|other| other.machine.name.to_string()).collect();
    if !others.is_empty() {
        lines.push(format!("  {}: Kubernetes is removed, then they join again", sentence_list(&others)));
    }
    lines.push("  workers keep their pods; the API is unavailable for some minutes".to_owned());
    match since(machines, cluster, present, manifest.at) {
        Some(lost) if lost.is_empty() => {
            lines.push(
                "No namespace, workload, service or volume claim was created since. Changes made \
                        since are lost."
                    .to_owned(),
            );
        }
        Some(lost) => {
            lines.push("These were created since and are lost, as are all changes:".to_owned());
            let more = lost.len().saturating_sub(SHOWN);
            lines.extend(lost.into_iter().take(SHOWN).map(|one| format!("  {one}")));
            if more > 0 {
                lines.push(format!("  and {more} more"));
            }
        }
        None => lines.push(
            "Everything created or changed since is lost. It cannot be listed: the API does \
                            not answer."
                .to_owned(),
        ),
    }
    lines.push(format!(
        "The current etcd data is kept on each control plane, in {REPLACED} or next to the new data."
    ));
    lines
}

/// How many objects are listed before the rest is only counted.
const SHOWN: usize = 20;

/// Kinds of objects whose loss users notice.
const KINDS: &str =
    "namespaces,deployments,statefulsets,daemonsets,cronjobs,services,ingresses,persistentvolumeclaims";

/// Objects that were created after a backup; `None` if the API does not answer.
fn since(machines: &Machines, cluster: &Cluster, present: &[Present], at: Timestamp) -> Option<Vec<String>> {
    let asked = present.iter().filter(|one| one.probe.datastore).map(|one| &*one.machine);
    let all = created::objects(machines, cluster.distribution, asked, &[KINDS])?;
    Some(all.into_iter().filter(|(created, _)| *created > at).map(|(_, object)| object).collect())
}
