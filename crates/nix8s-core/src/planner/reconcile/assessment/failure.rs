//! Earlier failures: when a step is retried, and when it is given up.

use jiff::Timestamp;

use super::bootstrap::hook;
use super::machines::Machines;
use super::view::MachineView;
use crate::model::MachineName;
use crate::model::approval::Task;
use crate::planner::plan::Reason;
use crate::secret::user_files::digest_machine;
use crate::state::effect::Cause;
use crate::state::effect::EffectKind;
use crate::state::effect::FailureClass;
use crate::state::history::Failures;

/// The number of consecutive failures after which a step is no longer retried automatically. With the backoff, these attempts take
/// more than half an hour: longer than any reboot or network repair that needs no attention.
pub const ATTEMPTS_MAX: u32 = 12;

/// The reason why a step has to wait, and the end of the wait if time alone resolves it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Why the step has to wait.
    pub reason: Reason,
    /// When planning again can help; `None` if time alone does not resolve it.
    pub until: Option<Timestamp>,
}

impl Refusal {
    /// The cause, for programs.
    pub fn cause(&self) -> Cause {
        self.reason.cause()
    }
}

impl From<Reason> for Refusal {
    fn from(reason: Reason) -> Self {
        Self { reason, until: None }
    }
}

/// Whether nix8s has stopped retrying a step after these failures.
pub fn is_given_up(failures: &Failures) -> bool {
    failures.class == FailureClass::Permanent || failures.count >= ATTEMPTS_MAX
}

/// Finds the reason, if any, why a step of this kind has to wait on this machine.
pub fn find_blocker(cx: &Machines<'_>, machine: Option<&MachineName>, kind: EffectKind) -> Option<Refusal> {
    if cx.foresee {
        return None;
    }
    if let Some(reason) = machine.and_then(|name| hook::check_blocking_hooks(cx, name, kind)) {
        return Some(reason.into());
    }
    if let (Some(name), EffectKind::Init | EffectKind::Join) = (machine, kind)
        && let Some(reason) = check_clock_skew(cx, name)
    {
        return Some(reason.into());
    }
    if let (Some(name), EffectKind::Init | EffectKind::Join | EffectKind::Switch) = (machine, kind)
        // A rollback delivers no files, and its systems have run with the files that are there.
&& cx.approval.task != Some(Task::Rollback) && let Some(refusal) = await_secret_files(cx, name, kind)
    {
        return Some(refusal);
    }
    let history = &cx.seen.history;
    let failures = match machine {
        Some(name) => history.machines.get(name)?.failures.get(&kind)?,
        None => history.failures.get(&kind)?,
    };
    let Failures { count, last, class, message } = failures;
    let name = machine.map_or(cx.cluster.name.as_str(), MachineName::as_str);
    // Steps for the cluster are retried with any of its machines.
    let retry = machine.or_else(|| cx.cluster.machines.keys().next()).map_or(name, MachineName::as_str);
    let (step, subject, retry) = (kind, name.to_owned(), retry.to_owned());
    let message = message.trim_end_matches('.').to_owned();
    if *class == FailureClass::Permanent {
        return Some(Reason::FailedForGood { step, subject, message, retry }.into());
    }
    if *count >= ATTEMPTS_MAX {
        return Some(Reason::FailedOften { step, subject, message, attempts: *count, retry }.into());
    }
    let until = cx.retry_at(*last, *count, name)?;
    let reason = Reason::IsTriedAgain { step, subject, message, attempt: *count, most: ATTEMPTS_MAX };
    Some(Refusal { reason, until: Some(until) })
}

/// Services must not start without their secret files. A failed write does not block a switch, which may create the file's owner.
fn await_secret_files(cx: &Machines<'_>, name: &MachineName, kind: EffectKind) -> Option<Refusal> {
    match digest_machine(cx.cluster, name, &cx.seen.secret_files) {
        Err(file) => Some(Reason::SecretOfFileIsMissing { path: file.path.clone() }.into()),
        Ok(digest) if kind == EffectKind::Switch || digest == cx.find_view(name)?.probe?.secret_files => None,
        Ok(_) => find_blocker(cx, Some(name), EffectKind::WriteSecretFiles),
    }
}

/// How far a clock may be off, in seconds. Join tokens of kubeadm are valid for ten minutes, and some
/// certificates only from the moment in which they are created; observing many machines takes some minutes
/// itself.
const CLOCK_SKEW_MAX_S: i64 = 900;

/// Why a machine cannot join: its clock is outside the time in which certificates and tokens are valid.
fn check_clock_skew(cx: &Machines<'_>, name: &MachineName) -> Option<Reason> {
    let ahead = cx.find_view(name)?.probe?.clock? - cx.seen.at.as_second();
    let (name, minutes) = (name.clone(), ahead.abs() / 60);
    if ahead.abs() <= CLOCK_SKEW_MAX_S {
        return None;
    }
    Some(match ahead > 0 {
        true => Reason::ClockIsAhead { name, minutes },
        false => Reason::ClockIsBehind { name, minutes },
    })
}

/// Whether a machine could be updated if it were next: nothing that an update needs was given up.
pub fn is_updatable(cx: &Machines<'_>, view: &MachineView<'_>) -> bool {
    [
        EffectKind::Build,
        EffectKind::Copy,
        EffectKind::EnrolDisks,
        EffectKind::FormatDataDisks,
        EffectKind::Drain,
        EffectKind::Switch,
        EffectKind::Reboot,
        EffectKind::CheckGates,
    ]
    .into_iter()
    .all(|kind| {
        find_blocker(cx, Some(view.name), kind).is_none_or(|refusal| refusal.cause() != Cause::GivenUp)
    })
}
