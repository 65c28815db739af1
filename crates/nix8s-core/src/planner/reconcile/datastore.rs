//! datastore: defragments etcd, whose database file never shrinks by itself. A member is defragmented if that frees enough space,
//! or if the database is full. A full database is compacted first.

use super::assessment::context::PlanContext;
use super::assessment::restarts;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use super::heal;
use crate::model::approval::Risk;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::EtcdData;
use crate::tool::etcd;

/// The least unused space that justifies a defragmentation, during which the member does not answer.
const RECLAIMABLE_MIN_BYTES: u64 = 200 << 20;

/// Plans the encryption of Secrets, and defragmenting one member at a time.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    super::encryption::plan(cx, out);
    let data = |view: &MachineView<'_>| view.probe.and_then(|probe| probe.etcd_data);
    let members =
        cx.views.values().filter(|view| view.is_control_plane_node() || view.joined_as_control_plane());
    let mut all: Vec<_> = members.filter_map(|view| Some((view, data(view)?))).collect();
    // Every member reports the alarm of a full member. Members that gain space by defragmentation come first.
    all.sort_by_key(|(_, data)| !etcd::is_worth_defragmenting(data.size, data.used));
    for (view, EtcdData { size, used, is_full }) in all {
        let unused = size.saturating_sub(used);
        let (size_mb, used_mb) = (size >> 20, used >> 20);
        // Defragmenting writes a copy of the data in use.
        let mut disks =
            view.probe.iter().flat_map(|probe| &probe.space).filter(|space| space.is_for_kubernetes());
        let has_room = disks.next_back().is_none_or(|space| space.free > used);
        let pays_off = cx.api.is_some() && unused >= RECLAIMABLE_MIN_BYTES && unused >= size / 2 && has_room;
        // A full database may be the reason why the API does not answer.
        if !(is_full || pays_off) || out.has_step_for(EffectKind::Restart, view.name) {
            continue;
        }
        if let Some(why) = restarts::check_etcd_quorum(cx, view) {
            if is_full {
                let is_degraded = matches!(why, Reason::VoteIsNeeded { voters: 3.., .. });
                out.add_wait(
                    Some(view.name),
                    if is_degraded { Reason::FullMemberIsNeeded { name: view.name.clone() } } else { why },
                );
            }
            continue;
        }
        if heal::find_busy_control_plane(cx, view, out).is_some() {
            continue;
        }
        let effect = Effect::Defragment { machine: view.name.clone() };
        let purpose = match is_full {
            true => Purpose::EtcdIsFull { size: size_mb },
            false => Purpose::WastesDisk { size: size_mb, used: used_mb },
        };
        out.add_step(Risk::None, effect, purpose);
        return;
    }
}
