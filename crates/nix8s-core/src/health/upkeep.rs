//! The problems that grow with time: failing or old backups, and expiring certificates.

use jiff::SignedDuration;
use jiff::Timestamp;

use super::Examination;
use super::Problem;
use super::ProblemKind;
use super::Severity;
use super::problem::quote_text;
use crate::secret::authority::certificate::AUTHORITY_WARNING;
use crate::secret::authority::certificate::RENEWAL_MARGIN;
use crate::secret::backup::is_in_future;
use crate::state::effect::EffectKind;
use crate::state::vitals::BackupAttempt;
use crate::value::format_age;

/// Certificates that expire within this time should have been renewed, even by a service with a weekly maintenance window.
const RENEWAL_OVERDUE: SignedDuration = SignedDuration::from_hours(21 * 24);

/// A rotation of the CA has to be planned this long before the CA expires.
const ROTATION_OVERDUE: SignedDuration = SignedDuration::from_hours(90 * 24);

/// The attempts that this computer and the control planes know. One from the future would hide all later attempts.
fn list_attempts<'e>(exam: &Examination<'e>) -> impl Iterator<Item = &'e BackupAttempt> {
    let known = exam.list_vitals().filter_map(|(_, vitals)| vitals.backup.as_ref());
    known.chain(&exam.checkup.backup_attempt).filter(|attempt| !is_in_future(attempt.at, exam.checkup.at))
}

pub(super) fn find_newest_backup(exam: &Examination<'_>) -> Option<Timestamp> {
    list_attempts(exam).filter_map(|attempt| attempt.succeeded).chain(exam.checkup.newest_backup).max()
}

pub(super) fn find_backup_problem(exam: &Examination<'_>) -> Option<Problem> {
    let (cluster, now) = (&exam.cluster.name, exam.checkup.at);
    // A backup needs a quorum, whose loss is reported already.
    if !exam.cluster.backup.is_on || !exam.is_api_working {
        return None;
    }
    let newest = find_newest_backup(exam);
    let age = newest.map_or("there is no complete backup".to_owned(), |at| {
        format!("the newest complete backup is {} old", format_age(now, at))
    });
    let report =
        |cause: String, advice: String| Some(Problem::new(ProblemKind::BackupFailing, cause, advice));
    let latest =
        list_attempts(exam).max_by_key(|attempt| attempt.at).filter(|attempt| Some(attempt.at) > newest);
    if let Some(BackupAttempt { failures, error: Some(error), .. }) = latest {
        let attempts = if *failures > 1 {
            format!("the last {failures} backups have")
        } else {
            "the last backup has".to_owned()
        };
        let advice =
            format!("Repair the destination or change `backup.to`, and run `nix8s backup now {cluster}`.");
        let problem = report(format!("{attempts} failed: {}", quote_text(error)), advice)?;
        return Some(Problem { effects: vec![age], ..problem });
    }
    if let Some(failure) =
        exam.history.failures.get(&EffectKind::CheckBackup).filter(|failure| Some(failure.last) > newest)
    {
        let cause =
            format!("the newest backup has failed its restore test: {}", quote_text(&failure.message));
        return report(
            cause,
            format!("Run `nix8s backup now {cluster}`, and then `nix8s backup check {cluster}`."),
        );
    }
    let interval = exam.cluster.backup.schedule?;
    if now.duration_since(newest?).unsigned_abs() <= interval.saturating_mul(2) {
        return None;
    }
    let advice = format!(
        "Run `nix8s backup now {cluster}`. Only `nix8s run` and `nix8s apply` make scheduled backups, so check that one of them runs."
    );
    report(format!("{age}, which is more than twice `backup.schedule`"), advice)
}

pub(super) fn find_certificate_problem(exam: &Examination<'_>) -> Option<Problem> {
    let (end, name) = exam
        .list_vitals()
        .filter_map(|(name, vitals)| Some((vitals.find_first_expiry(exam.checkup.at)?, name)))
        .min()?;
    let severity = rate_expiry(exam, end, [RENEWAL_OVERDUE, RENEWAL_MARGIN])?;
    let verb = if severity == Severity::Critical { "expired" } else { "expire" };
    let cause = format!("certificates of {name} {verb} on {}", end.strftime("%Y-%m-%d"));
    let advice = "`nix8s apply` renews the certificates, one machine at a time.";
    Some(
        Problem::new(ProblemKind::CertificatesExpire, cause, advice)
            .with_machine(name)
            .with_severity(severity),
    )
}

pub(super) fn find_authority_end(exam: &Examination<'_>) -> Option<Timestamp> {
    exam.list_vitals().filter_map(|(_, vitals)| vitals.authority_end).min()
}

pub(super) fn find_authority_problem(exam: &Examination<'_>) -> Option<Problem> {
    let end = find_authority_end(exam)?;
    let severity = rate_expiry(exam, end, [ROTATION_OVERDUE, AUTHORITY_WARNING])?;
    let (verb, advice) = match severity {
        Severity::Critical => (
            "expired",
            "Rotate the CA by hand: https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/"
                .to_owned(),
        ),
        Severity::Warning | Severity::Notice => {
            ("expires", format!("Rotate the CA before then: `nix8s certs rotate {}`.", exam.cluster.name))
        }
    };
    let cause = format!("the certificate authority {verb} on {}", end.strftime("%Y-%m-%d"));
    Some(Problem::new(ProblemKind::AuthorityExpires, cause, advice).with_severity(severity))
}

fn rate_expiry(
    exam: &Examination<'_>,
    end: Timestamp,
    [warning, notice]: [SignedDuration; 2],
) -> Option<Severity> {
    let left = end.duration_since(exam.checkup.at);
    let levels = [
        (SignedDuration::ZERO, Severity::Critical),
        (warning, Severity::Warning),
        (notice, Severity::Notice),
    ];
    levels.into_iter().find(|(limit, _)| left <= *limit).map(|(_, severity)| severity)
}
