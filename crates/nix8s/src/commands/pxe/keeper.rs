//! Runs a boot server, and updates it when the configuration or the state of a machine changes.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering;
use std::sync::mpsc;
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;
use std::time::Instant;
use std::time::SystemTime;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use jiff::Timestamp;
use nix8s_boot::image::Images;
use nix8s_boot::interface::Interface;
use nix8s_boot::known;
use nix8s_boot::news::News;
use nix8s_boot::serve::NotBound;
use nix8s_boot::serve::Sockets;
use nix8s_boot::server::AcceptedReport;
use nix8s_boot::server::Server;
use nix8s_core::model::Fleet;
use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use nix8s_core::tool::on_node::report::PublicKey;
use tokio::sync::oneshot;

use super::asked;
use super::presence::Presence;
use super::reported::Reported;
use super::reported::line_now;
use super::reports;
use super::reports::Current;
use super::reports::lock;
use super::server;
use super::server::Files;
use crate::commands::Cx;
use crate::commands::new_member;
use crate::commands::project;
use crate::commands::site;
use crate::commands::sources;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::serve::metrics;

/// How often the keeper checks for changes: an installed machine reboots within seconds.
const POLL: Duration = Duration::from_secs(1);
/// How long it takes to react to a request to stop.
const PAUSE: Duration = Duration::from_millis(200);
/// How often it looks for login keys while there are none.
const KEYS_AGAIN: Duration = Duration::from_secs(5);
/// The maximum number of queued messages. Powering on a rack causes a few for each machine.
const NEWS_MAX: usize = 4096;

/// A boot server on its own thread.
pub struct Keeper {
    server: Arc<Server>,
    serving: Option<JoinHandle<io::Result<()>>>,
    /// Dropping it stops the server.
    _stop: oneshot::Sender<()>,
    /// Dropping it stops asking discovered machines.
    _presence: mpsc::Sender<()>,
    news: mpsc::Receiver<News>,
    files: PathBuf,
    approved: BTreeSet<MachineName>,
    current: Current,
    /// How often each answer was sent.
    answers: Arc<Mutex<BTreeMap<String, u64>>>,
    /// The public keys that installers accept for logins, and when they were last read.
    logins: Vec<PublicKey>,
    asked: Option<Instant>,
    /// The network cards of each machine that has reported, and the time of the last report among them.
    cards: (Option<SystemTime>, Vec<Vec<MacAddr>>),
    /// The interface on which it listens.
    pub interface: Interface,
}

impl Keeper {
    /// Starts the server.
    pub fn start(
        cx: &Cx<'_>,
        fleet: &Fleet,
        files: &Path,
        approved: BTreeSet<MachineName>,
    ) -> Result<Self, CliError> {
        let interface = server::interface(&fleet.pxe)?;
        let (mut state, leases) = server::state(cx, &fleet.pxe, &interface, &Files { directory: files })?;
        state.update(server::known(cx, fleet, &approved)?, images(files)?);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| {
            CliError::new(ErrorKind::Computer, "could not start the runtime").because(error)
        })?;
        let sockets = runtime.block_on(Sockets::open(&interface, &state.settings)).map_err(unbound)?;
        let (tell, news) = mpsc::sync_channel(NEWS_MAX);
        let current: Current = Arc::new(Mutex::new(fleet.clone()));
        let presence = Presence {
            reports: reports::directory(cx)?,
            fleet: Arc::clone(&current),
            settings: fleet.pxe.discovery.clone(),
            news: tell.clone(),
        };
        let server = Arc::new(Server::new(state, leases, reports::keep(cx, &current)?, tell));
        let (stop, stopped) = oneshot::channel();
        let serve = Arc::clone(&server).serve(sockets);
        let serving = thread::spawn(move || {
            runtime.block_on(async {
                // An interrupted answer needs no cleanup, because machines repeat their requests.
                tokio::select! {
                    ended = serve => ended,
                    _ = stopped => Ok(()),
                }
            })
        });
        Ok(Self {
            server,
            serving: Some(serving),
            _stop: stop,
            _presence: presence.watch(),
            news,
            files: files.to_owned(),
            approved,
            current,
            answers: Arc::default(),
            logins: Vec::new(),
            asked: None,
            cards: (None, Vec::new()),
            interface,
        })
    }

    /// The server.
    pub fn server(&self) -> &Server {
        &self.server
    }

    /// Messages about files that machines need and that do not exist.
    pub fn missing(&self) -> Vec<&'static str> {
        let (loaders, images) = self
            .server
            .with(|state| (!state.loaders.served().is_empty(), state.images.names().next().is_some()));
        let loaders = (!loaders).then_some(
            "There are no boot loaders: install your system's package `ipxe` or run `nix8s pxe images`, and \
             start this again.",
        );
        let images = (!images).then_some("There is no installer yet: `nix8s pxe images` builds one.");
        loaders.into_iter().chain(images).collect()
    }

    /// Reports requests and keeps the server's data up to date until `is_over` returns true.
    pub fn keep(
        &mut self,
        cx: &Cx<'_>,
        is_over: impl Fn() -> bool,
        mut tell: impl FnMut(&News),
    ) -> Result<(), CliError> {
        let (mut reported, mut read, mut probed) = (Reported::default(), stamps(cx), None::<Instant>);
        let mut log = asked::Log::open(cx)?;
        // The time of the last report that was handled, and the machines that were tried.
        let (mut approved, mut tried) = (None, BTreeSet::new());
        while !is_over() {
            if let Ok(news) = self.news.recv_timeout(PAUSE) {
                log.hear(&news, Timestamp::now());
                // Other messages contain file names that clients choose, so their number is unlimited.
                if news.mac.is_some() {
                    *lock(&self.answers).entry(news.got.clone()).or_default() += 1;
                }
                if reported.is_new(&news) {
                    tell(&news);
                }
            }
            if let Some(ended) = self.serving.take_if(|serving| serving.is_finished()) {
                let why = ended.join().unwrap_or_else(|_| Err(io::Error::other("it panicked")));
                let error = why.err().unwrap_or_else(|| io::Error::other("it ended"));
                return Err(CliError::new(ErrorKind::Computer, "the boot server failed").because(error));
            }
            if probed.is_some_and(|probed| probed.elapsed() < POLL) {
                continue;
            }
            let now = stamps(cx);
            if now != read {
                read = now;
                self.again(cx);
                (approved, tried) = (None, BTreeSet::new());
            }
            let reported = reports::stamp(cx);
            if reported != approved {
                approved = reported;
                self.approve(cx, &mut tried);
            }
            self.inspect(cx);
            self.server.with(|state| state.late(Timestamp::now())).iter().for_each(&mut tell);
            // It is only displayed, and the next request writes it again.
            let _ = log.write();
            probed = Some(Instant::now());
        }
        Ok(())
    }

    /// Serves the web page until the process ends.
    pub fn show(&self, cx: &Cx<'_>, listen: Option<SocketAddr>) -> Result<(), CliError> {
        let answers = Arc::clone(&self.answers);
        let measured = move || {
            let text = metrics::boots(&lock(&answers));
            async { ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text) }
        };
        let more = Router::new().route("/metrics", get(measured));
        let site = site::serve(cx, site::place(listen)?, &self.current, None, more)?;
        cx.out.say(&site.says());
        Ok(())
    }

    fn fleet(&self) -> MutexGuard<'_, Fleet> {
        lock(&self.current)
    }

    /// Reads the configuration again. If it has errors, the previous one stays in use.
    fn again(&self, cx: &Cx<'_>) {
        // A run may be showing live lines.
        let out = cx.out.kept();
        match project::fleet(&Cx { global: cx.global, out: &out }) {
            Ok(fleet) => {
                let mut current = self.fleet();
                if fleet.pxe != current.pxe {
                    cx.out.say_meanwhile("provisioning.pxe has changed: restart the boot server to use it.");
                }
                current.clusters = fleet.clusters;
            }
            Err(error) => {
                crate::commands::report(&out, &error);
                out.say("The previous configuration stays in use until this is fixed.");
                cx.out.say_meanwhile(&out.into_messages().join("\n"));
            }
        }
    }

    /// Approves new machines, if `discovery.autoApprove` is set.
    fn approve(&self, cx: &Cx<'_>, tried: &mut BTreeSet<MacAddr>) {
        let fleet = self.fleet().clone();
        if fleet.pxe.discovery.auto_approve {
            let out = cx.out.kept();
            let reported = new_member::automatic(&Cx { global: cx.global, out: &out }, &fleet, tried);
            reported.iter().for_each(|reported| cx.out.say_meanwhile(reported));
        }
    }

    /// Updates the server's data about machines. If the state cannot be read, the previous data is kept, so that
    /// installed machines still count as installed.
    fn inspect(&mut self, cx: &Cx<'_>) {
        // The first `apply` generates the keys, possibly at the same time. Decrypting them takes a moment.
        if self.logins.is_empty() && self.asked.is_none_or(|asked| asked.elapsed() > KEYS_AGAIN) {
            self.asked = Some(Instant::now());
            let found = server::logins(cx, &self.fleet());
            self.logins = found.unwrap_or_default();
        }
        let last = reports::stamp(cx);
        if last != self.cards.0
            && let Ok(reports) = reports::read(cx)
        {
            let cards = |it: AcceptedReport| {
                let cards = it.report.hardware.nics.iter().filter_map(|nic| nic.mac.parse().ok());
                cards.chain([it.mac]).collect()
            };
            self.cards = (last, reports.into_iter().map(cards).collect());
        }
        let known = server::known(cx, &self.fleet(), &self.approved);
        if let (Ok(known), Ok(images)) = (known, images(&self.files)) {
            let logins = self.logins.clone();
            self.server.with(|state| {
                state.update(known::Fleet { logins, ..known }.with_cards(&self.cards.1), images);
            });
        }
    }
}

fn images(directory: &Path) -> Result<Images, CliError> {
    Images::read(directory).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read the images in {}", directory.display()))
            .because(error)
    })
}

fn unbound(error: NotBound) -> CliError {
    let hint = match error.source.kind() {
        std::io::ErrorKind::PermissionDenied => {
            "Ports below 1024 need a privilege: `sudo setcap cap_net_bind_service,cap_net_raw=ep $(command \
             -v nix8s)`, or `sudo sysctl net.ipv4.ip_unprivileged_port_start=67`."
        }
        std::io::ErrorKind::AddrInUse => {
            "Another server uses this port: stop it, or run this one on another computer. With \
             `provisioning.pxe.dhcp.mode: off`, the other one does DHCP."
        }
        _ => "Is the interface up?",
    };
    CliError::new(ErrorKind::Computer, "could not start the boot server").because(error).hint(hint)
}

/// The modification times and sizes of the configuration files, to detect changes.
fn stamps(cx: &Cx<'_>) -> Vec<(PathBuf, Option<(SystemTime, u64)>)> {
    let stamp = |path: &PathBuf| {
        let about = std::fs::metadata(path).ok()?;
        Some((about.modified().ok()?, about.len()))
    };
    let files = sources::files(cx).unwrap_or_default();
    files.into_iter().map(|path| (path.clone(), stamp(&path))).collect()
}

/// Runs `work` while a boot server answers machines.
pub fn with_server<T>(
    cx: &Cx<'_>,
    fleet: &Fleet,
    approved: BTreeSet<MachineName>,
    listen: Option<SocketAddr>,
    work: impl FnOnce() -> Result<T, CliError>,
) -> Result<T, CliError> {
    let mut keeper = Keeper::start(cx, fleet, &server::directory(cx)?, approved)?;
    cx.out.say(&format!("Machines on {} can boot over the network.", keeper.interface.name));
    keeper.missing().iter().for_each(|missing| cx.out.say(missing));
    keeper.show(cx, listen)?;
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let kept = scope.spawn(|| {
            keeper.keep(cx, || is_over.load(Ordering::Relaxed), |news| cx.out.say_meanwhile(&line_now(news)))
        });
        let done = work();
        is_over.store(true, Ordering::Relaxed);
        match kept.join() {
            Ok(Err(error)) if done.is_ok() => Err(error),
            Ok(_) | Err(_) => done,
        }
    })
}
