//! Switches the encryption of Secrets on, so that every API server can read every Secret at all times: all control planes get the same
//! key, a rollout makes them read with that key, and only then do they write with it.

use super::assessment::context::PlanContext;
use super::assessment::encryption::find_key;
use super::assessment::encryption::is_wanted;
use super::assessment::encryption::reads_with_key;
use super::assessment::situation::Situation;
use super::assessment::view::MachineView;
use super::builder::PlanBuilder;
use crate::model::approval::Risk;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;

/// Plans the next stage.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(api) = cx.api.filter(|_| is_wanted(cx) && cx.other_cluster.is_none()) else { return };
    let nodes = api.nodes.iter().filter(|(_, node)| node.control_plane).map(|(name, _)| name);
    let (mut members, mut unseen) = (Vec::new(), None);
    for name in nodes {
        match cx.find_view(name).filter(|view| can_take_part(cx, view)) {
            Some(view) => members.push(view),
            None => unseen = Some(name),
        }
    }
    let is_active = |view: &&MachineView<'_>| find_key(view).is_some_and(|key| key.is_active);
    if api.are_secrets_encrypted && members.iter().all(is_active) {
        return;
    }
    let (holders, lacking): (Vec<&MachineView<'_>>, Vec<_>) =
        members.iter().partition(|it| find_key(it).is_some());
    let digest = |view| find_key(view).map(|key| &key.digest);
    if let Some(pair) = holders.windows(2).find(|pair| digest(pair[0]) != digest(pair[1])) {
        return out.add_wait(
            None,
            Reason::SecretsKeysDiffer { name: pair[0].name.clone(), other: pair[1].name.clone() },
        );
    }
    // A control plane that was not seen may have a key already.
    let from = holders.first().or(lacking.first().filter(|_| unseen.is_none()));
    if let Some(from) = from.filter(|_| !lacking.is_empty()) {
        let to = lacking.iter().map(|view| view.name.clone()).filter(|name| name != from.name).collect();
        out.add_step(
            Risk::None,
            Effect::ShareSecretsKey { from: from.name.clone(), to },
            Purpose::KeyComesFirst,
        );
        return;
    }
    // A control plane that is joining has an API server before it has a Node.
    let is_behind = |view: &&MachineView<'_>| match view.is_control_plane_node() {
        true => {
            !reads_with_key(view)
                || cx.disruptions.granted.contains_key(view.name)
                || !view.node.is_seen_as(|it| it.ready)
        }
        false => {
            cx.find_etcd_member(view.name).is_some()
                || (view.is_configured_as_control_plane() && out.has_step_for(EffectKind::Join, view.name))
        }
    };
    match unseen.or_else(|| cx.views.values().find(is_behind).map(|view| view.name)) {
        Some(name) if cx.is_selected(name) => {
            out.add_wait(None, Reason::EncryptionAwaitsMachine { name: name.clone() });
        }
        Some(name) => out.add_note(name, Reason::EncryptionAwaitsMachine { name: name.clone() }),
        None => {
            let machines = members.iter().map(|view| view.name.clone()).collect();
            out.add_step(Risk::None, Effect::EncryptSecrets { machines }, Purpose::SecretsMayBePlain);
        }
    }
}

/// Whether the machine has reported its key, and nix8s may change its files.
fn can_take_part(cx: &PlanContext<'_>, view: &MachineView<'_>) -> bool {
    let is_managed = match view.situation {
        Situation::Same | Situation::Update | Situation::NotReady => true,
        // Its replacement may need the key in order to join.
        Situation::Leave | Situation::LeaveToErase => {
            !view.is_lost() && !cx.disruptions.granted.contains_key(view.name)
        }
        _ => false,
    };
    is_managed && view.is_provisioned(cx.cluster) && view.probe.is_some_and(|probe| probe.datastore)
}
