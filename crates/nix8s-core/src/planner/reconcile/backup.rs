//! backup: makes a backup when the newest backup is too old, and before changes that only a backup could undo. Checks the backup
//! when the last successful check is too old.

use jiff::SignedDuration;
use jiff::Timestamp;

use super::assessment::context::PlanContext;
use super::builder::PlanBuilder;
use crate::model::Transition;
use crate::model::Version;
use crate::model::approval::Risk;
use crate::planner::plan::Age;
use crate::planner::plan::Purpose;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;

/// How old the newest backup may be before an upgrade or a removal.
const RECENT_BACKUP_AGE_MAX: SignedDuration = SignedDuration::from_hours(1);

/// Plans a backup if the newest one is older than `backup.schedule` allows, or else a check if `backup.check`
/// asks for one.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    plan_scheduled_backup(cx, out);
    plan_scheduled_check(cx, out);
}

fn plan_scheduled_backup(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(every) = cx.cluster.backup.schedule else { return };
    let every = SignedDuration::try_from(every).unwrap_or(SignedDuration::MAX);
    match cx.seen.backup.made {
        Some(last) if cx.now.duration_since(last) < every => {}
        Some(last) => {
            plan_backup(
                cx,
                Purpose::BackupIsOld { age: Age { seconds: cx.now.duration_since(last).as_secs() } },
                out,
            );
        }
        None => {
            plan_backup(cx, Purpose::NoBackup, out);
        }
    }
}

/// Plans a check of the backup when one is due. If this plan makes a backup, the check waits until that backup exists.
fn plan_scheduled_check(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(every) = cx.cluster.backup.check else { return };
    if cx.seen.backup.made.is_none()
        || out.has_step(EffectKind::BackUp)
        || cx.find_healthy_control_plane(None).is_none()
    {
        return;
    }
    let every = SignedDuration::try_from(every).unwrap_or(SignedDuration::MAX);
    let reason = match cx.seen.backup.checked {
        Some(last) if cx.now.duration_since(last) < every => return,
        Some(last) => Purpose::CheckIsOld { age: Age { seconds: cx.now.duration_since(last).as_secs() } },
        None => Purpose::NoCheck,
    };
    out.add_step(Risk::None, Effect::CheckBackup, reason);
}

/// Plans a backup before a control plane leaves, unless this run has just made one. Returns whether the removal has to wait. A
/// backup that reached only one destination is enough here, because the control plane may have failed.
pub(super) fn plan_before_removal(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) -> bool {
    let is_there = cx.seen.history.has_backed_up && (cx.foresee || find_recent_backup(cx).is_some());
    cx.cluster.backup.is_on && !is_there && plan_backup(cx, Purpose::BackupBeforeRemoval, out)
}

/// Plans a backup before a shutdown, and returns whether the shutdown has to wait. A failed backup is not retried, because the power
/// may be about to fail.
pub(super) fn plan_before_shutdown(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) -> bool {
    let has_failed = cx.seen.history.failures.contains_key(&EffectKind::BackUp);
    cx.cluster.backup.is_on
        && !has_failed
        && find_recent_backup(cx).is_none()
        && plan_backup(cx, Purpose::BackupBeforeShutdown, out)
}

/// Plans a backup before the first control plane is upgraded, unless a recent backup has the cluster's current state. Returns
/// whether the upgrade has to wait. No backup is made in the middle of a rollout: it would become the newest backup, but could not
/// restore the old version.
pub(super) fn plan_before_upgrade(cx: &PlanContext<'_>, to: &Version, out: &mut PlanBuilder<'_, '_>) -> bool {
    // kubeadm upgrades its components before the system.
    let has_begun = cx.control_planes().filter_map(|view| view.probe).any(|probe| {
        let runs = probe.running.as_ref().and_then(|system| system.version.as_ref());
        runs == Some(to) || probe.components.as_ref() == Some(to)
    });
    let updates = cx.control_planes().filter_map(|view| view.history.transitions.get(&Transition::Update));
    let updated = updates.map(|updates| updates.last).max();
    let is_there =
        find_recent_backup(cx).is_some_and(|made| Some(made) >= updated) && !cx.seen.backup.is_incomplete;
    cx.cluster.backup.is_on && !has_begun && !is_there && plan_backup(cx, Purpose::BackupBeforeUpgrade, out)
}

/// When the newest backup was made, if that was recently.
fn find_recent_backup(cx: &PlanContext<'_>) -> Option<Timestamp> {
    cx.seen.backup.made.filter(|last| cx.now.duration_since(*last) < RECENT_BACKUP_AGE_MAX)
}

/// Plans a backup, and returns whether there is a control plane to take it from. If a backup failed recently, the steps that need
/// the backup also wait for the retry.
fn plan_backup(cx: &PlanContext<'_>, reason: Purpose, out: &mut PlanBuilder<'_, '_>) -> bool {
    let Some(via) = cx.find_healthy_control_plane(None) else { return false };
    out.add_step(Risk::None, Effect::BackUp { via: via.name.clone() }, reason);
    true
}
