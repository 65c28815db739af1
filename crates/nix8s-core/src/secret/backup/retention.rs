//! Chooses the files to prune from a backup destination. The choice depends only on the files in that destination, so every
//! computer makes the same choice.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use super::parse_name;
use crate::model::ClusterName;

/// An upload of this age has been abandoned: no transfer takes so long.
const ABANDONED_AFTER: SignedDuration = SignedDuration::from_hours(12);

const MARKER_SUFFIX: &str = ".incomplete";
const UPLOAD_SUFFIX: &str = ".part";

/// The name of the file that marks a backup which has not reached all of its destinations.
pub fn format_marker_name(backup: &str) -> String {
    format!(".{backup}{MARKER_SUFFIX}")
}

/// The name that a file has during its upload.
pub fn format_upload_name(name: &str) -> String {
    format!(".{name}{UPLOAD_SUFFIX}")
}

/// Lists the files to remove after the backup `new` has been verified in a destination that holds `files`.
///
/// Only backups of the same cluster with an earlier date than `new` are removed. If `new` is incomplete, only incomplete backups are
/// removed. Otherwise incomplete backups are removed first, because they are retries from within minutes of each other.
pub fn select_files_to_prune<'n>(
    cluster: &ClusterName,
    new: &str,
    files: &BTreeSet<&'n str>,
    keep: u32,
) -> Vec<&'n str> {
    let Some(newest) = parse_name(cluster, new).filter(|_| files.contains(new)) else { return Vec::new() };
    let find_age = |name: &str| {
        let backup =
            parse_name(cluster, name).filter(|backup| backup.uid.is_none() || backup.uid == newest.uid)?;
        Some(newest.at.duration_since(backup.at)).filter(SignedDuration::is_positive)
    };
    let is_incomplete = |name: &str| files.contains(format_marker_name(name).as_str());
    let candidates: BTreeSet<(bool, SignedDuration, &str)> = files
        .iter()
        .filter(|name| !is_incomplete(new) || is_incomplete(name))
        .filter_map(|name| Some((is_incomplete(name), find_age(name)?, *name)))
        .collect();
    let pruned: Vec<&str> =
        candidates.into_iter().skip(keep.saturating_sub(1) as usize).map(|(.., name)| name).collect();
    let is_leftover = |file: &&str| {
        let strip = |suffix| file.strip_prefix('.')?.strip_suffix(suffix);
        strip(MARKER_SUFFIX).is_some_and(|backup| pruned.contains(&backup))
            || strip(UPLOAD_SUFFIX).and_then(find_age).is_some_and(|age| age > ABANDONED_AFTER)
    };
    pruned.iter().copied().chain(files.iter().copied().filter(is_leftover)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `1a` is a backup from the first day of the cluster whose UID is all `a`. `1a!` is its marker, and `1a~` is its upload.
    fn expand_name(short: &str) -> String {
        let (day, uid) = short.trim_end_matches(['!', '~']).split_at(1);
        let at = format!("2026-12-0{day}T00:00:00Z").parse().unwrap();
        let name = crate::secret::backup::format_name(&"prod".parse().unwrap(), at, Some(&uid.repeat(8)));
        match short.chars().last() {
            Some('!') => format_marker_name(&name),
            Some('~') => format_upload_name(&name),
            _ => name,
        }
    }

    #[test]
    fn pruning_keeps_the_newest_complete_backup() {
        for (case, files, new, keep, expected) in [
            ("the oldest backups", "1a 2a 3a 4a", "4a", 2, "2a 1a"),
            ("too few backups", "1a 2a", "2a", 2, ""),
            ("dates in the future", "1a 2a 3a 8a 9a", "3a", 2, "1a"),
            ("another cluster with the same name", "1 2a 3b 4a 5b", "5b", 1, "3b 1"),
            ("a cluster whose UID is unknown", "1 2a 3", "3", 1, "1"),
            ("an incomplete backup", "1a 2a 3a 3a! 4a 4a!", "4a", 1, "3a 3a!"),
            ("a complete backup after retries", "1a 2a 2a! 3a 3a! 4a", "4a", 3, "2a 2a!"),
            ("a listing without the new backup", "1a 2a", "3a", 1, ""),
            ("abandoned uploads", "1a~ 1b~ 3a 4a~", "3a", 9, "1a~"),
        ] {
            let expand = |names: &str| names.split_whitespace().map(expand_name).collect::<Vec<_>>();
            let files = expand(files);
            let files = files.iter().map(String::as_str).chain(["notes.txt"]).collect();
            let pruned = select_files_to_prune(&"prod".parse().unwrap(), &expand_name(new), &files, keep);
            assert_eq!(pruned, expand(expected), "{case}");
        }
    }
}
