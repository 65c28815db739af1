//! Watches the state directory for changes, for `nix8s status --watch` and `events --follow`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::mpsc;
use std::time::Duration;
use std::time::Instant;

use notify::EventKind;
use notify::RecommendedWatcher;
use notify::RecursiveMode;
use notify::Watcher;

use crate::computer::signal;
use crate::context::Cx;
use crate::context::known_clusters;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::error::Exit;

/// Changes within this time are shown together, because a step writes several files.
const DEBOUNCE: Duration = Duration::from_millis(100);

/// If there are changes all the time, they are shown at least this often.
const DEBOUNCE_MAX: Duration = Duration::from_secs(1);

/// Why the watch wakes up.
enum WatchEvent {
    /// A state directory has changed.
    Changed,
    /// Ctrl-C, or a termination signal.
    Ended,
    /// The operating system no longer reports changes.
    Lost(notify::Error),
}

/// Calls a function now, after every change and at the latest after `interval`, until the user ends it or the reader of the output is
/// gone.
pub fn watch_state(
    cx: &Cx<'_>,
    interval: Duration,
    mut observation: impl FnMut() -> Result<(), CliError>,
) -> Result<Exit, CliError> {
    let (tell, hear) = mpsc::channel();
    let tell_end = tell.clone();
    signal::listen_for(signal::STOP_SIGNALS, move |_| drop(tell_end.send(WatchEvent::Ended)))?;
    let mut watched = Watched { watcher: create_watcher(tell)?, directories: BTreeSet::new() };
    loop {
        // The watch starts before the files are read: a change in between is shown twice rather than missed.
        watched.update_watches(cx)?;
        observation()?;
        if cx.out.has_write_failed() {
            return Ok(Exit::Done);
        }
        match wait_for_change(&hear, interval) {
            WatchEvent::Ended => return Ok(Exit::Done),
            WatchEvent::Lost(error) => return Err(explain_watch_error(error)),
            WatchEvent::Changed => {}
        }
    }
}

/// Waits for a change, and then until there are no more for a moment.
fn wait_for_change(hear: &mpsc::Receiver<WatchEvent>, interval: Duration) -> WatchEvent {
    let mut news = match hear.recv_timeout(interval) {
        Ok(news) => news,
        Err(mpsc::RecvTimeoutError::Timeout) => return WatchEvent::Changed,
        Err(mpsc::RecvTimeoutError::Disconnected) => return WatchEvent::Ended,
    };
    let began = Instant::now();
    while let WatchEvent::Changed = news
        && began.elapsed() < DEBOUNCE_MAX
    {
        match hear.recv_timeout(DEBOUNCE) {
            Ok(more) => news = more,
            Err(_) => break,
        }
    }
    news
}

struct Watched {
    watcher: RecommendedWatcher,
    directories: BTreeSet<PathBuf>,
}

impl Watched {
    /// Watches the state base directory and each cluster's directory, but not recursively: the files for `status` are at the top
    /// level, and a large cluster has more directories than a process may watch.
    fn update_watches(&mut self, cx: &Cx<'_>) -> Result<(), CliError> {
        let base = state_dir::find_state_base(cx.global)?;
        let mut wanted = BTreeSet::new();
        // The directory may not exist before the first `apply`: then its nearest existing parent is watched.
        wanted.extend(base.ancestors().find(|directory| directory.is_dir()).map(PathBuf::from));
        for cluster in known_clusters::open_clusters(cx, None)? {
            wanted.insert(cluster.state.root().to_owned());
        }
        for directory in &wanted {
            if !self.directories.contains(directory) {
                self.watcher.watch(directory, RecursiveMode::NonRecursive).map_err(explain_watch_error)?;
            }
        }
        self.directories = wanted;
        Ok(())
    }
}

fn create_watcher(tell: mpsc::Sender<WatchEvent>) -> Result<RecommendedWatcher, CliError> {
    notify::recommended_watcher(move |event: Result<notify::Event, notify::Error>| {
        let news = match event {
            // Access events are ignored, because this command's own reads cause them.
            Ok(event) if matches!(event.kind, EventKind::Access(_)) => return,
            Ok(_) => WatchEvent::Changed,
            Err(error) => WatchEvent::Lost(error),
        };
        // The receiver is gone when the command has ended.
        let _ = tell.send(news);
    })
    .map_err(explain_watch_error)
}

fn explain_watch_error(error: notify::Error) -> CliError {
    CliError::new(ErrorKind::Computer, "could not watch the state directory")
        .because(error)
        .hint("Run the command without --watch or --follow. The inotify limit may be too low (fs.inotify.max_user_watches).")
}
