//! backup: made if the newest one is too old, and before changes that only a backup could undo; checked if
//! the last successful check is too old.

use jiff::SignedDuration;

use super::assessment::context::PlanContext;
use super::builder::PlanBuilder;
use crate::approval::Risk;
use crate::effect::Effect;
use crate::effect::EffectKind;
use crate::plan::Age;
use crate::plan::Purpose;

/// How old the newest backup may be before an upgrade or a removal. A rollout over several control planes
/// makes one backup, not one for each.
const FRESH: SignedDuration = SignedDuration::from_hours(1);

/// Plans a backup if the newest one is older than `backup.schedule` allows, or else a check if `backup.check`
/// asks for one.
pub(super) fn plan(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    make(cx, out);
    check(cx, out);
}

fn make(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(every) = cx.cluster.backup.schedule else { return };
    let every = SignedDuration::try_from(every).unwrap_or(SignedDuration::MAX);
    match cx.seen.backup.made {
        Some(last) if cx.now.duration_since(last) < every => {}
        Some(last) => {
            take(
                cx,
                Purpose::BackupIsOld { age: Age { seconds: cx.now.duration_since(last).as_secs() } },
                out,
            );
        }
        None => {
            take(cx, Purpose::NoBackup, out);
        }
    }
}

/// A backup that is being made now is checked once it exists.
fn check(cx: &PlanContext<'_>, out: &mut PlanBuilder<'_, '_>) {
    let Some(every) = cx.cluster.backup.check else { return };
    if cx.seen.backup.made.is_none() || out.has(EffectKind::BackUp) || cx.via(None).is_none() {
        return;
    }
    let every = SignedDuration::try_from(every).unwrap_or(SignedDuration::MAX);
    let reason = match cx.seen.backup.checked {
        Some(last) if cx.now.duration_since(last) < every => return,
        Some(last) => Purpose::CheckIsOld { age: Age { seconds: cx.now.duration_since(last).as_secs() } },
        None => Purpose::NoCheck,
    };
    out.step(Risk::None, Effect::CheckBackup, reason);
}

/// Plans a backup before the change that `what` describes, unless the newest one is recent. Returns whether the
/// change has to wait for it.
pub(super) fn comes_first(cx: &PlanContext<'_>, what: Purpose, out: &mut PlanBuilder<'_, '_>) -> bool {
    let is_fresh = cx.seen.backup.made.is_some_and(|last| cx.now.duration_since(last) < FRESH);
    // An upgrade can wait for a place that is away. The removal of a failed control plane cannot.
    let is_incomplete = cx.seen.backup.is_incomplete && what == Purpose::BackupBeforeUpgrade;
    cx.cluster.backup.is_on && (!is_fresh || is_incomplete) && take(cx, what, out)
}

/// Plans a backup, if there is a control plane to take it from. If it failed recently, the steps after it
/// wait, too.
fn take(cx: &PlanContext<'_>, reason: Purpose, out: &mut PlanBuilder<'_, '_>) -> bool {
    let Some(via) = cx.via(None) else { return false };
    out.step(Risk::None, Effect::BackUp { via: via.name.clone() }, reason);
    true
}
