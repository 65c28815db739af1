//! platform: compares the installed release with the configured one.

use super::assessment::context::PlanContext;
use super::builder::PlanBuilder;
use crate::model::approval::Risk;
use crate::objects::platform::is_later;
use crate::objects::platform::parts::LINSTOR;
use crate::planner::plan::Purpose;
use crate::planner::plan::Reason;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;

/// Plans installing or upgrading the platform once the cluster is running.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(api) = cx.api.filter(|_| cx.other_cluster.is_none()) else { return };
    let Some(wanted) = &cx.cluster.platform else {
        if let Some(why) = api.unready_packages.clone() {
            out.add_cluster_wait(Reason::PlatformIsNotReady { platform: LINSTOR.to_owned(), why });
        }
        return;
    };
    let running = api.platforms.get(&wanted.name);
    if running == Some(&wanted.version) {
        if let Some(why) = api.unready_packages.clone() {
            out.add_cluster_wait(Reason::PlatformIsNotReady { platform: wanted.name.clone(), why });
        }
        return;
    }
    if let Some(runs) = running.filter(|runs| is_later(runs, &wanted.version)).cloned() {
        let (platform, wanted) = (wanted.name.clone(), wanted.version.clone());
        return out.add_cluster_wait(Reason::PlatformGoesBack { platform, runs, wanted });
    }
    let joins = out.has_step(EffectKind::Join) || out.has_step(EffectKind::Init);
    // The platform installs the pod network, and machines become Ready only with one.
    let is_awaited = api.nodes.values().any(|node| node.lacks_network);
    if !is_awaited && (joins || !api.nodes.values().any(|n| n.ready)) {
        return out.add_wait(None, Reason::PlatformComesLast { platform: wanted.name.clone() });
    }
    // An upgrade migrates the installed packages.
    if let (Some(_), Some(why)) = (running, &api.unready_packages) {
        let (platform, why) = (wanted.name.clone(), why.clone());
        return out.add_wait(None, Reason::PackagesAreNotReady { platform, why });
    }
    let reason = match running {
        None => Purpose::NotInstalled,
        Some(version) => Purpose::ReleaseRuns { version: version.to_string() },
    };
    let effect = Effect::InstallPlatform { platform: wanted.name.clone(), version: wanted.version.clone() };
    out.add_step(Risk::None, effect, reason);
}
