//! The server state that all protocols share, and how its changes are stored and reported.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::mpsc;
use std::sync::mpsc::SyncSender;
use std::thread;

use jiff::Timestamp;
use nix8s_core::model::MacAddr;
use serde::Deserialize;
use serde::Serialize;
use tokio::sync::oneshot;

use crate::dhcp::lease::Lease;
use crate::journal;
use crate::journal::Journal;
use crate::news::News;
use crate::news::Problem;
use crate::reports;
use crate::reports::Change;
use crate::reports::Reports;
use crate::script::BootAction;
use crate::state::BootRequest;
use crate::state::State;
use crate::token::Token;

/// The journal of leases and tokens, in the server's directory.
const ISSUED: &str = "issued.jsonl";
/// The journal of reports.
pub const REPORTS: &str = "reports.jsonl";

/// How many reports may wait to be written. Each waiting report holds a connection, and the limit on connections is lower.
const WAITING_MAX: usize = 8192;

/// A callback that runs before changes of reports are recorded. It trusts the host keys of configured machines, or revokes that
/// trust.
pub type Trust = Box<dyn Fn(&[Change]) -> io::Result<()> + Send>;

/// A lease or a token that was issued to a machine.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Issued {
    Lease(Lease),
    Token(Token),
}

impl Issued {
    fn list_all(state: &State) -> Vec<Self> {
        state
            .leases
            .iter()
            .copied()
            .map(Self::Lease)
            .chain(state.tokens.iter().cloned().map(Self::Token))
            .collect()
    }
}

/// A change, and the channel that is notified when the change is on disk.
type Waiting = (Change, oneshot::Sender<Result<(), String>>);

/// A journal that could not be opened.
#[derive(Debug, thiserror::Error)]
#[error("could not open {}", path.display())]
pub struct OpenJournalError {
    /// The journal's path.
    pub path: PathBuf,
    /// The cause.
    #[source]
    pub source: io::Error,
}

/// Counters of answers and problems since the server started.
#[derive(Debug, Clone, Default)]
pub struct Counts {
    /// Answers to machines, by what they got.
    pub answers: BTreeMap<String, u64>,
    /// Problems, by kind.
    pub problems: BTreeMap<Problem, u64>,
    /// The number of log entries that were dropped because their reader was too slow.
    pub dropped: u64,
}

/// The boot server: its state, its journals, and the channel for its log entries.
pub struct Server {
    state: Mutex<State>,
    /// Locked before `state`.
    issued: Mutex<Journal<Issued>>,
    reports: Arc<Mutex<Reports>>,
    waiting: SyncSender<Waiting>,
    counts: Mutex<Counts>,
    news: SyncSender<News>,
    /// The journals that had damaged lines at the start.
    pub damaged: Vec<PathBuf>,
}

impl Server {
    /// Creates a server with the leases, tokens and reports in a directory, which no other server may use.
    ///
    /// # Errors
    /// When the journals cannot be read or written.
    pub fn open(
        directory: &Path,
        mut state: State,
        trust: Trust,
        news: SyncSender<News>,
    ) -> Result<Self, OpenJournalError> {
        let failed = |name| move |source| OpenJournalError { path: directory.join(name), source };
        let now = Timestamp::now();
        let restore = |issued| match issued {
            Issued::Lease(lease) => state.leases.insert(lease),
            Issued::Token(token) if token.until > now => state.tokens.insert(token),
            Issued::Token(_) => {}
        };
        let was_damaged = journal::read_entries(&directory.join(ISSUED), restore).map_err(failed(ISSUED))?;
        let mut issued = Journal::open(&directory.join(ISSUED)).map_err(failed(ISSUED))?;
        let reports = Reports::read(&directory.join(REPORTS)).map_err(failed(REPORTS))?;
        let mut journal = Journal::open(&directory.join(REPORTS)).map_err(failed(REPORTS))?;
        let mut damaged = Vec::new();
        if was_damaged {
            issued.rewrite(Issued::list_all(&state));
            damaged.push(directory.join(ISSUED));
        }
        if reports.was_damaged {
            journal.rewrite(reports.all().into_iter().map(Change::Reported));
            damaged.push(directory.join(REPORTS));
        }
        let reports = Arc::new(Mutex::new(reports));
        let (waiting, queue) = mpsc::sync_channel(WAITING_MAX);
        let written = Arc::clone(&reports);
        // The thread ends when the server is dropped.
        thread::spawn(move || write_report_changes(&queue, journal, &written, &trust));
        let (state, issued, counts) = (Mutex::new(state), Mutex::new(issued), Mutex::default());
        Ok(Self { state, issued, reports, waiting, counts, news, damaged })
    }

    /// Calls a function with the locked state. The function must not block, because all requests need the state.
    pub fn with_state<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        work(&mut lock(&self.state))
    }

    /// The reports that are on disk.
    pub fn reports(&self) -> MutexGuard<'_, Reports> {
        lock(&self.reports)
    }

    /// Changes the reports. The result arrives when the change is on disk.
    pub fn record_change(&self, change: Change) -> impl Future<Output = Result<(), String>> + use<> {
        let (tell, told) = oneshot::channel();
        // If the queue is full, the sender is dropped with the change.
        let _ = self.waiting.try_send((change, tell));
        async {
            told.await
                .unwrap_or_else(|_| Err("too many reports are waiting to be written to disk".to_owned()))
        }
    }

    /// Counts a log entry and sends it to the reader. If the reader is too slow, the entry is dropped, so that no machine waits.
    pub fn report_news(&self, news: News) {
        let mut counts = lock(&self.counts);
        if let Some(problem) = news.problem {
            *counts.problems.entry(problem).or_default() += 1;
        } else if news.mac.is_some() {
            // Entries without a MAC address are not counted: they contain file names that clients choose, so the number of
            // counters would be unlimited.
            *counts.answers.entry(news.got.clone()).or_default() += 1;
        }
        counts.dropped += u64::from(self.news.try_send(news).is_err());
    }

    /// A copy of the counters.
    pub fn counts(&self) -> Counts {
        lock(&self.counts).clone()
    }

    /// Decides what a machine boots, and issues a new token. Returns `None` if there are no random numbers.
    pub(crate) fn choose_boot_action(&self, booting: &BootRequest<'_>) -> Option<BootAction> {
        let mut token = [0; 16];
        getrandom::fill(&mut token).ok()?;
        let token = format!("{:032x}", u128::from_be_bytes(token));
        let (start, news) =
            self.with_state(|state| state.choose_boot_action(booting, token, Timestamp::now()));
        // The machine boots anyway: the token is only lost if the server restarts.
        if let (BootAction::Linux { .. }, Some(mac)) = (&start, news.mac)
            && let Err(error) = self.record_token(mac)
        {
            let why = format!("its token could not be stored: {error}");
            self.report_news(News { why, ..news.clone() }.with_problem(Problem::NotStored));
        }
        self.report_news(news);
        Some(start)
    }

    /// Records a lease, before the client gets it.
    pub(crate) fn record_lease(&self, lease: Lease) -> io::Result<()> {
        self.record_issued(|_| Some(Issued::Lease(lease)))
    }

    /// Records the token of a machine as it is now.
    pub(crate) fn record_token(&self, mac: MacAddr) -> io::Result<()> {
        self.record_issued(|state| state.tokens.get(mac).cloned().map(Issued::Token))
    }

    fn record_issued(&self, entry: impl FnOnce(&State) -> Option<Issued>) -> io::Result<()> {
        let mut journal = lock(&self.issued);
        if journal.needs_rewrite() {
            journal.rewrite(self.with_state(|state| Issued::list_all(state)));
        }
        journal.append(self.with_state(|state| entry(state)).as_slice())
    }
}

/// Writes changes of reports to the journal. All changes that arrive during one write share the next write and its fsync.
fn write_report_changes(
    queue: &mpsc::Receiver<Waiting>,
    mut journal: Journal<Change>,
    reports: &Mutex<Reports>,
    trust: &Trust,
) {
    while let Ok(first) = queue.recv() {
        let (changes, waiting): (Vec<Change>, Vec<_>) = [first].into_iter().chain(queue.try_iter()).unzip();
        let done = trust(&changes).and_then(|()| reports::record_changes(&mut journal, &changes));
        if done.is_ok() {
            let mut reports = lock(reports);
            changes.iter().for_each(|change| reports.apply(change));
        }
        for tell in waiting {
            // The client may be gone.
            let _ = tell.send(done.as_ref().map_err(ToString::to_string).copied());
        }
        if journal.needs_rewrite() {
            let all = lock(reports).all();
            journal.rewrite(all.into_iter().map(Change::Reported));
        }
    }
}

/// Locks a mutex and ignores poisoning: a thread that panicked has left the data consistent.
pub fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
