//! Backups of a cluster: their names, their manifest, and the clusters that a backup can be restored to.

pub mod retention;

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use jiff::SignedDuration;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::Serialize;

use crate::model::Cluster;
use crate::model::ClusterName;
use crate::model::Distribution;
use crate::model::MachineName;
use crate::model::Version;

/// The archive format that this version of nix8s writes. Earlier formats can still be read.
pub const FORMAT: u32 = 1;

/// The suffix of every backup's file name. `age -d FILE | tar xz` unpacks a backup.
const NAME_SUFFIX: &str = ".tar.gz.age";

/// Format of the time in names, in UTC.
const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// The manifest of a backup: `backup.json`, the first file in the archive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// [`FORMAT`] of the nix8s that wrote it.
    pub version: u32,
    /// The cluster that was backed up.
    pub cluster: ClusterName,
    /// Its UID, which tells clusters of the same name apart; `None` if its API server did not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
    /// The cluster's Kubernetes distribution.
    pub distribution: Distribution,
    /// The version of Kubernetes that the control plane ran.
    pub kubernetes: Version,
    /// The version of its etcd, if it reported one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<String>,
    /// When the backup was made.
    pub at: Timestamp,
    /// The control plane that it was taken from.
    pub machine: MachineName,
    /// Whether the Secrets in the backup are encrypted by `secrets.encryptionAtRest`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypts_secrets: bool,
}

/// What the state directory records about the newest backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LastBackup {
    /// When it was made.
    pub at: Timestamp,
    /// The name of its file.
    pub name: String,
    /// Its size, in bytes.
    pub size: u64,
    /// The places that it was copied to.
    pub places: Vec<String>,
    /// The configured places that it did not reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed: Vec<String>,
    /// If it missed a place: when the last backup was made that missed none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_complete: Option<Timestamp>,
    /// The last successful check, of this backup or of an earlier one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked: Option<BackupCheck>,
}

impl LastBackup {
    /// The time of the newest backup that reached all of its destinations.
    pub fn complete_at(&self) -> Option<Timestamp> {
        if self.missed.is_empty() { Some(self.at) } else { self.last_complete }
    }
}

/// A successful test restore of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BackupCheck {
    /// When it was checked.
    pub at: Timestamp,
    /// The name of its file.
    pub name: String,
    /// How many etcd keys it contained.
    pub keys: u64,
}

/// The planner's view of the backups: when a backup was last made and last checked.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BackupTimes {
    /// When the newest backup was made.
    pub made: Option<Timestamp>,
    /// Whether the newest backup failed to reach one of its destinations.
    pub is_incomplete: bool,
    /// When a backup last passed its check.
    pub checked: Option<Timestamp>,
}

impl BackupTimes {
    /// Takes the times from the record. A time in the future is ignored, because it would postpone the next backup until that date.
    pub fn from_record(last: Option<&LastBackup>, now: Timestamp) -> Self {
        let is_past = |at: &Timestamp| !is_in_future(*at, now);
        let checked = last.and_then(|last| Some(last.checked.as_ref()?.at)).filter(is_past);
        let is_incomplete = last.is_some_and(|last| !last.missed.is_empty());
        Self { made: last.map(|last| last.at).filter(is_past), is_incomplete, checked }
    }
}

/// Returns the updated record after a new backup was made.
pub fn record_backup(before: Option<LastBackup>, made: LastBackup) -> LastBackup {
    let last_complete = before.as_ref().and_then(LastBackup::complete_at).filter(|_| !made.missed.is_empty());
    LastBackup { checked: before.and_then(|before| before.checked), last_complete, ..made }
}

/// Returns the updated record after a check. `None` if no backup is recorded that the check could belong to.
pub fn record_check(before: Option<LastBackup>, checked: BackupCheck) -> Option<LastBackup> {
    Some(LastBackup { checked: Some(checked), ..before? })
}

/// How many characters of a cluster's UID are in the names of its backups.
const UID_PREFIX_LENGTH: usize = 8;

/// The file name of a backup. `uid` is the UID of the namespace `kube-system`, which never changes, and so distinguishes clusters
/// of the same name.
pub fn format_name(cluster: &ClusterName, at: Timestamp, uid: Option<&str>) -> String {
    let uid =
        uid.and_then(|uid| uid.get(..UID_PREFIX_LENGTH)).map(|uid| format!("-{uid}")).unwrap_or_default();
    format!("{cluster}-{}{uid}{NAME_SUFFIX}", at.strftime(TIME_FORMAT))
}

/// The parts of a backup's file name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupName<'n> {
    /// When it was made.
    pub at: Timestamp,
    /// The prefix of the cluster's UID. `None` for backups of earlier releases, and for backups that were made while the API
    /// server did not answer.
    pub uid: Option<&'n str>,
}

/// Parses the file name of a backup; `None` if the file is not a backup of a cluster with this name.
pub fn parse_name<'n>(cluster: &ClusterName, name: &'n str) -> Option<BackupName<'n>> {
    let rest = name.strip_prefix(cluster.as_str())?.strip_prefix('-')?.strip_suffix(NAME_SUFFIX)?;
    let (time, uid) = rest.split_once('-').map_or((rest, None), |(time, uid)| (time, Some(uid)));
    if uid.is_some_and(|uid| {
        uid.len() != UID_PREFIX_LENGTH || !uid.bytes().all(|byte| byte.is_ascii_hexdigit())
    }) {
        return None;
    }
    let at = DateTime::strptime(TIME_FORMAT, time).ok()?.to_zoned(TimeZone::UTC).ok()?.timestamp();
    Some(BackupName { at, uid })
}

/// Whether a time is so far ahead that one of two clocks must be wrong.
pub fn is_in_future(at: Timestamp, now: Timestamp) -> bool {
    /// The clocks of two computers may differ by this much.
    const TOLERANCE: SignedDuration = SignedDuration::from_mins(10);
    at.duration_since(now) > TOLERANCE
}

/// The newest backup of a cluster. `last` is the name of the last backup that is known to belong to the cluster.
///
/// # Errors
/// If the backups are from several clusters of the same name, and `last` does not identify the cluster. The error lists the newest
/// backup of each cluster.
pub fn find_newest<'n>(
    cluster: &ClusterName,
    last: Option<&str>,
    names: impl IntoIterator<Item = &'n str>,
) -> Result<Option<&'n str>, Vec<&'n str>> {
    let own = last.and_then(|last| parse_name(cluster, last)?.uid);
    let mut of: BTreeMap<Option<&str>, (BackupName<'_>, &str)> = BTreeMap::new();
    for name in names {
        let Some(named) = parse_name(cluster, name) else { continue };
        if own.is_none() || named.uid.is_none() || named.uid == own {
            let newest = of.entry(named.uid).or_insert((named, name));
            *newest = (*newest).max((named, name));
        }
    }
    let clusters = of.keys().flatten().count();
    let newest = of.into_values().collect::<BTreeSet<_>>().into_iter().rev().map(|(_, name)| name);
    if clusters > 1 { Err(newest.collect()) } else { Ok(newest.take(1).next()) }
}

/// Why a cluster whose control plane has this Kubernetes version cannot be restored from a backup.
pub fn find_restore_obstacle(manifest: &Manifest, cluster: &Cluster, installed: &Version) -> Option<String> {
    let Manifest { version, cluster: of, distribution, kubernetes, .. } = manifest;
    if *version > FORMAT {
        return Some(
            "the backup was created by a newer version of nix8s: use that version to restore it".to_owned(),
        );
    }
    if *of != cluster.name {
        return Some(format!("the backup is from the cluster {of}, not from {}", cluster.name));
    }
    if *distribution != cluster.distribution {
        return Some(format!(
            "the backup is from a {distribution} cluster, but {of} is configured for {}",
            cluster.distribution
        ));
    }
    if manifest.encrypts_secrets && !cluster.secrets.encryption_at_rest && !cluster.has_own_kubernetes() {
        return Some(
            "the Secrets in the backup are encrypted: set `secrets.encryptionAtRest: true`, and run `nix8s apply`".to_owned(),
        );
    }
    (kubernetes.minor > installed.minor).then(|| {
        format!(
            "the backup is from Kubernetes {kubernetes}, which is newer than the installed {installed}: set `version: \"{}\"`",
            kubernetes.minor_only()
        )
    })
}

/// Whether a backup is from another cluster with the same name. `own` lists this cluster's known UIDs, in full or shortened as in
/// backup names: its current UID, and the UID of its last backup. The two differ if the cluster was recreated for a restore.
pub fn is_of_other_cluster(uid: Option<&str>, own: &[&str]) -> bool {
    uid.is_some_and(|uid| {
        !own.is_empty() && own.iter().all(|own| own.get(..UID_PREFIX_LENGTH) != uid.get(..UID_PREFIX_LENGTH))
    })
}

/// The amount to add to a snapshot's revision, so that the revision exceeds any that a client has seen. The new revision is the
/// current time in microseconds: with a fixed amount, revisions would go backwards when a cluster is restored for the second time.
pub fn compute_revision_bump(revision: i64, now: Timestamp) -> i64 {
    /// The amount that etcd recommends, used if the machine's clock is behind.
    const FIXED: i64 = 1_000_000_000;
    Some(now.as_microsecond().saturating_sub(revision)).filter(|bump| *bump > 0).unwrap_or(FIXED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revisions_only_grow_whichever_backup_is_restored_next() {
        let restored = |revision: i64, minute: u32| {
            revision + compute_revision_bump(revision, format!("2026-12-20T23:{minute}:00Z").parse().unwrap())
        };
        let first = restored(5_000, 10);
        let second = restored(first + 1_000_000, 12);
        assert!(second > first + 2_000_000 && restored(5_000, 14) > second + 2_000_000);
        assert!(compute_revision_bump(second, Timestamp::UNIX_EPOCH) >= 1_000_000_000);
    }

    fn prod() -> ClusterName {
        "prod".parse().unwrap()
    }

    #[test]
    fn a_name_contains_the_cluster_and_the_time() {
        let at = "2026-12-20T23:34:00Z".parse().unwrap();
        let uid = "1f3a9c2e-8a31-4ba8-9c38-fc1b9a1c9a35";
        let names = [format_name(&prod(), at, None), format_name(&prod(), at, Some(uid))];
        assert_eq!(names, ["prod-20261220T233400Z.tar.gz.age", "prod-20261220T233400Z-1f3a9c2e.tar.gz.age"]);
        assert_eq!(parse_name(&prod(), &names[0]), Some(BackupName { at, uid: None }));
        assert_eq!(parse_name(&prod(), &names[1]), Some(BackupName { at, uid: Some("1f3a9c2e") }));
        let others = [
            "prod-2-20261220T233400Z.tar.gz.age",
            "prod-2-20261220T233400Z-1f3a9c2e.tar.gz.age",
            "prod-.tar.gz.age",
            "notes.txt",
            "prod-20261340T000000Z.tar.gz.age",
            "prod-20261220T233400Z-.tar.gz.age",
            "prod-20261220T233400Z-before01.tar.gz.age",
        ];
        assert!(others.iter().all(|name| parse_name(&prod(), name).is_none()));
    }

    #[test]
    fn a_backup_is_of_another_cluster_if_it_has_none_of_the_known_uids() {
        let uid = Some("1f3a9c2e-8a31-4ba8-9c38-fc1b9a1c9a35");
        assert!(is_of_other_cluster(uid, &["00000000-8a31-4ba8-9c38-fc1b9a1c9a35", "11111111"]));
        assert!(!is_of_other_cluster(uid, &["00000000-8a31-4ba8-9c38-fc1b9a1c9a35", "1f3a9c2e"]));
        assert!(!is_of_other_cluster(uid, &[]) && !is_of_other_cluster(None, &["11111111"]));
    }

    fn made(day: u32, missed: &[&str]) -> LastBackup {
        let at = format!("2026-12-0{day}T00:00:00Z");
        let record =
            serde_json::json!({ "at": at, "name": "b", "size": 1, "places": ["/srv"], "missed": missed });
        serde_json::from_value(record).unwrap()
    }

    #[test]
    fn a_backup_that_missed_a_place_is_not_complete() {
        let after = |all: Vec<LastBackup>| {
            all.into_iter()
                .fold(None, |before, made| Some(record_backup(before, made)))
                .unwrap()
                .complete_at()
        };
        assert_eq!(after(vec![made(1, &["s3://b"])]), None);
        assert_eq!(
            after(vec![made(1, &[]), made(2, &["s3://b"]), made(3, &["s3://b"])]),
            Some(made(1, &[]).at)
        );
        assert_eq!(after(vec![made(1, &["s3://b"]), made(2, &[])]), Some(made(2, &[]).at));
    }

    #[test]
    fn a_new_backup_keeps_the_record_of_the_last_check() {
        let made = made(1, &[]);
        let at = made.at;
        let checked = BackupCheck { at, name: "a".to_owned(), keys: 7 };
        let before = record_check(Some(made.clone()), checked.clone());
        assert_eq!(record_backup(before, made).checked.as_ref(), Some(&checked));
        assert_eq!(record_check(None, checked), None);
    }

    /// Days and clusters in the names of backups: `1a` is one of the first day, of the cluster whose UID is all `a`.
    fn backups(of: &[&str]) -> Vec<String> {
        let one = |of: &&str| {
            let (day, uid) = of.split_at(1);
            let uid = (!uid.is_empty()).then(|| uid.repeat(UID_PREFIX_LENGTH));
            format_name(&prod(), format!("2026-12-0{day}T00:00:00Z").parse().unwrap(), uid.as_deref())
        };
        of.iter().map(one).collect()
    }

    #[test]
    fn the_newest_backup_is_never_one_of_another_cluster() {
        let newest = |last: Option<&str>, of: &[&str]| {
            let (last, all) = (last.map(|last| backups(&[last]).remove(0)), backups(of));
            let found = find_newest(&prod(), last.as_deref(), all.iter().map(String::as_str));
            found
                .map(|one| one.map(str::to_owned))
                .map_err(|all| all.into_iter().map(str::to_owned).collect())
        };
        let one = |of: &str| Ok::<_, Vec<String>>(Some(backups(&[of]).remove(0)));
        assert_eq!(newest(None, &[]), Ok(None));
        assert_eq!(newest(None, &["1", "3a", "2a"]), one("3a"));
        assert_eq!(newest(Some("1a"), &["1a", "2a", "3b"]), one("2a"));
        assert_eq!(newest(None, &["1a", "2a", "3b"]), Err(backups(&["3b", "2a"])));
    }

    #[test]
    fn a_backup_from_the_future_does_not_postpone_the_next_backup() {
        let last = made(5, &[]);
        assert_eq!(BackupTimes::from_record(Some(&last), made(6, &[]).at).made, Some(last.at));
        assert_eq!(BackupTimes::from_record(Some(&last), made(4, &[]).at).made, None);
    }
}
