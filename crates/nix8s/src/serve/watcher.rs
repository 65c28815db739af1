//! Watches the files that a loop depends on: the configuration, and markers in the state directory.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;
use std::time::Instant;

use nix8s_core::model::Cluster;
use nix8s_engine::state::layout;
use nix8s_engine::wake::WakeSender;
use notify::EventKind;
use notify::RecommendedWatcher;
use notify::RecursiveMode;
use notify::Watcher as _;

use crate::context::Cx;
use crate::context::snapshot;
use crate::context::systems;
use crate::error::CliError;
use crate::error::ErrorKind;

/// How long files must stay unchanged before they are read: editors and version control write a file in several steps.
const DEBOUNCE: Duration = Duration::from_millis(300);

/// The longest delay before the files are read, even if they keep changing.
const DEBOUNCE_MAX: Duration = Duration::from_secs(3);

/// What a change means for the loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileChange {
    /// A configuration file has changed, or a user has made a request: the loop restarts.
    Configuration,
    /// A user has created a marker.
    Marker,
}

/// Watches the configuration and the state directory until the returned value is dropped. Directories are watched instead of
/// files, because editors replace files.
pub fn watch_config(
    sources: &[PathBuf],
    state: &Path,
    caller: &WakeSender,
) -> Result<RecommendedWatcher, CliError> {
    let (tell, hear) = mpsc::channel();
    // The paths of events are absolute.
    let state = &state.canonicalize().map_err(|error| explain_watch_error(error.into()))?;
    let wake = state.join(layout::WAKE);
    let mut watcher = notify::recommended_watcher(move |event: Result<notify::Event, notify::Error>| {
        let Ok(event) = event else { return };
        if let Some(news) = classify_event(&event, &wake) {
            // The receiver is gone when the process ends.
            let _ = tell.send(news);
        }
    })
    .map_err(explain_watch_error)?;
    for directory in
        list_config_directories(sources, state).iter().map(PathBuf::as_path).chain([state.as_path()])
    {
        watcher.watch(directory, RecursiveMode::NonRecursive).map_err(explain_watch_error)?;
    }
    let caller = caller.clone();
    // The thread ends with the watcher, which holds the sender.
    thread::spawn(move || {
        while let Ok(first) = hear.recv() {
            let (mut all, began) = (vec![first], Instant::now());
            while began.elapsed() < DEBOUNCE_MAX
                && let Ok(more) = hear.recv_timeout(DEBOUNCE)
            {
                all.push(more);
            }
            if all.contains(&FileChange::Configuration) {
                caller.request_reload();
            } else {
                caller.request_observation();
            }
        }
    });
    Ok(watcher)
}

/// Runs `work`, and requests a reload if the project's digest changes meanwhile. The watchers only make that faster for some files.
/// `seen` has the latest digest, so a change that cannot be loaded is reported only once.
pub fn poll_project<T>(
    cx: &Cx<'_>,
    (cluster, caller): (&Cluster, &WakeSender),
    seen: &Arc<Mutex<Option<String>>>,
    work: impl FnOnce() -> T,
) -> T {
    // A simulation reads nothing but the configuration.
    if cx.global.simulate {
        return work();
    }
    let digest = |cx: &Cx<'_>, cluster: &Cluster| {
        systems::digest_project(cx, cluster).unwrap_or_else(|error| error.to_string())
    };
    seen.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(|| digest(cx, cluster));
    let (global, out, project) = (cx.global.clone(), cx.out.fork_collecting(), Arc::downgrade(&cx.project));
    let (cluster, caller, seen) = (cluster.clone(), caller.clone(), Arc::clone(seen));
    let (_working, ended) = mpsc::channel::<()>();
    // The thread is not joined, because Nix may wait for a server for minutes.
    thread::spawn(move || {
        while ended.recv_timeout(cluster.reconciler.interval) == Err(mpsc::RecvTimeoutError::Timeout)
            && let Some((is_gone, project)) =
                project.upgrade().map(|it| (snapshot::is_snapshot_gone(&it), it.reread_files().into()))
        {
            let now = digest(&Cx { global: &global, out: &out, project }, &cluster);
            if seen.lock().unwrap_or_else(PoisonError::into_inner).replace(now.clone()) != Some(now)
                || is_gone
            {
                caller.request_reload();
            }
        }
    });
    work()
}

fn locate_watched_path(path: &str, project: &Path, state: &Path) -> PathBuf {
    match ["$STATE_DIR", "${STATE_DIR}"]
        .iter()
        .find_map(|variable| Path::new(path).strip_prefix(variable).ok())
    {
        Some(below) => std::path::absolute(state.join(below)).unwrap_or_default(),
        None => project.join(path),
    }
}

/// Watches the paths that users' reconcilers depend on, until the returned value is dropped. For a path that does not
/// exist yet, it watches the nearest parent directory that does.
pub fn watch_paths(
    directory: &Path,
    state: &Path,
    cluster: &Cluster,
    caller: &WakeSender,
) -> Result<Option<RecommendedWatcher>, CliError> {
    let mut paths: Vec<(PathBuf, String)> = Vec::new();
    for (name, reconciler) in cluster.bootstrap.reconcilers.iter().filter(|(_, it)| it.enable) {
        let own = reconciler
            .watch_paths
            .iter()
            .map(|path| (locate_watched_path(path, directory, state), name.clone()));
        paths.extend(own);
    }
    if paths.is_empty() {
        return Ok(None);
    }
    let watched: BTreeSet<PathBuf> = paths.iter().map(|(path, _)| find_existing_directory(path)).collect();
    let caller = caller.clone();
    let mut watcher = notify::recommended_watcher(move |event: Result<notify::Event, notify::Error>| {
        let Ok(event) = event else { return };
        if matches!(event.kind, EventKind::Access(_)) {
            return;
        }
        let touched = paths.iter().filter(|(path, _)| event.paths.iter().any(|at| at.starts_with(path)));
        let names: BTreeSet<&str> = touched.map(|(_, name)| name.as_str()).collect();
        names.into_iter().for_each(|name| caller.report_watched_change(name));
    })
    .map_err(explain_watch_error)?;
    for path in watched {
        watcher.watch(&path, RecursiveMode::Recursive).map_err(explain_watch_error)?;
    }
    Ok(Some(watcher))
}

/// The directory to watch for a path: the path itself, its directory, or the nearest parent that exists. Editors
/// replace files, but not directories.
fn find_existing_directory(path: &Path) -> PathBuf {
    let directory = path.ancestors().find(|above| above.is_dir());
    directory.map_or_else(|| PathBuf::from("/"), Path::to_owned)
}

/// Subdirectories of a project that may contain parts of the configuration.
const CONFIG_SUBDIRECTORIES: [&str; 3] = ["nodes", "clusters", "nix8s.d"];

/// The directories that contain configuration files, or may contain such files later.
fn list_config_directories(sources: &[PathBuf], state: &Path) -> BTreeSet<PathBuf> {
    let here = |path: &Path| if path == Path::new("") { PathBuf::from(".") } else { path.to_owned() };
    let mut directories: BTreeSet<PathBuf> =
        sources.iter().filter_map(|file| file.parent()).map(here).collect();
    // The other directories of a configuration may still be empty.
    for directory in directories.clone() {
        let adjacent = CONFIG_SUBDIRECTORIES.map(|name| directory.join(name));
        directories.extend(adjacent.into_iter().filter(|path| path.is_dir()));
        let above = directory.parent().filter(|_| is_config_subdirectory(&directory));
        directories.extend(above.map(here));
    }
    // A flake may read any file below its directory.
    for flake in sources.iter().filter(|file| file.extension().is_some_and(|end| end == "nix")) {
        collect_subdirectories(&here(flake.parent().unwrap_or(flake)), state, &mut directories);
    }
    directories
}

fn is_config_subdirectory(directory: &Path) -> bool {
    directory.file_name().and_then(OsStr::to_str).is_some_and(|name| CONFIG_SUBDIRECTORIES.contains(&name))
}

/// Collects the directories of a project, except hidden directories, symlinks (`result` leads to the Nix store) and the state
/// directory.
fn collect_subdirectories(directory: &Path, state: &Path, directories: &mut BTreeSet<PathBuf>) {
    /// Projects have dozens of directories. A change in a directory beyond this limit takes effect with the next change that is
    /// noticed.
    const DIRECTORIES_MAX: usize = 1000;
    let Ok(entries) = std::fs::read_dir(directory) else { return };
    for entry in entries.filter_map(Result::ok) {
        let path = entry.path();
        let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        let holds_state = state.parent().is_some_and(
            |base| matches!((base.canonicalize(), path.canonicalize()), (Ok(base), Ok(path)) if base == path),
        );
        if is_directory && !is_hidden && !holds_state && directories.len() < DIRECTORIES_MAX {
            directories.insert(path.clone());
            collect_subdirectories(&path, state, directories);
        }
    }
}

/// Classifies a file system event. Returns `None` if the event is irrelevant: nix8s itself writes many files to its state
/// directory.
pub fn classify_event(event: &notify::Event, wake: &Path) -> Option<FileChange> {
    if matches!(event.kind, EventKind::Access(_)) {
        return None;
    }
    let is_configuration = |path: &PathBuf| {
        let ending = path.extension().and_then(OsStr::to_str);
        let hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        matches!(ending, Some("yaml" | "yml" | "nix" | "lock")) && !hidden
            || ending == Some("json") && !hidden && path.parent() != wake.parent()
    };
    // A new directory may already contain its first file, and is watched from then on.
    let is_made = matches!(event.kind, EventKind::Create(_));
    if event.paths.iter().any(|path| is_configuration(path) || is_made && is_config_subdirectory(path)) {
        return Some(FileChange::Configuration);
    }
    // The request may be an approval, which a loop reads when it starts.
    if event
        .paths
        .iter()
        .any(|path| path.parent() == wake.parent() && path.ends_with(layout::WAKE_FOR_REQUEST))
    {
        return Some(FileChange::Configuration);
    }
    event.paths.iter().any(|path| path == wake).then_some(FileChange::Marker)
}

fn explain_watch_error(error: notify::Error) -> CliError {
    CliError::new(ErrorKind::Computer, "could not watch the configuration and the state directory")
        .because(error)
        .hint(
            "The inotify limits may be too low (fs.inotify.max_user_watches, fs.inotify.max_user_instances).",
        )
}

#[cfg(test)]
mod tests {
    use notify::event::AccessKind;
    use notify::event::CreateKind;
    use notify::event::ModifyKind;

    use super::*;

    fn of(kind: EventKind, path: &str) -> Option<FileChange> {
        classify_event(&notify::Event::new(kind).add_path(PathBuf::from(path)), Path::new("/state/prod/wake"))
    }

    #[test]
    fn only_configuration_files_and_markers_cause_events() {
        let written = EventKind::Modify(ModifyKind::Any);
        let made = EventKind::Create(CreateKind::File);
        assert_eq!(of(written, "/project/nix8s.yaml"), Some(FileChange::Configuration));
        assert_eq!(of(made, "/project/clusters/prod.json"), Some(FileChange::Configuration));
        assert_eq!(of(written, "/project/modules/disks.nix"), Some(FileChange::Configuration));
        assert_eq!(of(written, "/project/flake.lock"), Some(FileChange::Configuration));
        assert_eq!(
            of(EventKind::Create(CreateKind::Folder), "/project/nix8s.d"),
            Some(FileChange::Configuration)
        );
        assert_eq!(of(EventKind::Access(AccessKind::Any), "/project/nix8s.yaml"), None);
        assert_eq!(of(written, "/project/.nix8s.yaml.swp"), None);
        assert_eq!(of(written, "/project/.hidden.yaml"), None);
        assert_eq!(of(written, "/state/prod/overview.json"), None);
        assert_eq!(of(written, "/state/prod/events.jsonl"), None);
        assert_eq!(of(made, "/state/prod/wake"), Some(FileChange::Marker));
        assert_eq!(of(made, "/state/prod/wake-asked"), Some(FileChange::Configuration));
    }

    #[test]
    fn the_directories_of_a_configuration_are_watched() {
        let of = |names: &[&str]| {
            list_config_directories(
                &names.iter().map(PathBuf::from).collect::<Vec<_>>(),
                Path::new("/state/prod"),
            )
        };
        assert_eq!(of(&["nix8s.yaml"]), BTreeSet::from([PathBuf::from(".")]));
        let both = BTreeSet::from([PathBuf::from("x"), PathBuf::from("x/nodes")]);
        assert_eq!(of(&["x/nodes/w.yaml"]), both);
    }

    #[test]
    fn all_directories_of_a_flake_are_watched_but_for_state_and_hidden_ones() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["modules/deep", ".git/refs", "state/prod/nodes"] {
            std::fs::create_dir_all(dir.path().join(name)).unwrap();
        }
        let found = list_config_directories(&[dir.path().join("flake.nix")], &dir.path().join("state/prod"));
        let expected = ["", "modules", "modules/deep"].map(|name| dir.path().join(name));
        assert_eq!(found, BTreeSet::from(expected.map(|path| path.components().collect())));
    }

    #[test]
    fn a_watched_path_can_be_in_the_state_directory() {
        let locate = |path| locate_watched_path(path, Path::new("/project"), Path::new("/state"));
        assert_eq!(locate("$STATE_DIR/k8s/members"), Path::new("/state/k8s/members"));
        assert_eq!(locate("zones"), Path::new("/project/zones"));
    }
}
