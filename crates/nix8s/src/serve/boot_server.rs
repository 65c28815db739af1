//! Runs a boot server, and updates it when the configuration or the state of a machine changes.

use std::borrow::Cow;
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
use nix8s_boot::image::GENERIC_IMAGE;
use nix8s_boot::image::Images;
use nix8s_boot::interface::Condition;
use nix8s_boot::interface::Interface;
use nix8s_boot::known;
use nix8s_boot::known::Logins;
use nix8s_boot::news::News;
use nix8s_boot::serve::BindError;
use nix8s_boot::serve::Sockets;
use nix8s_boot::serve::drop_privileges;
use nix8s_boot::server::Server;
use nix8s_boot::server::lock;
use nix8s_boot::state::State;
use nix8s_boot::tls::Identity;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::model::MacAddr;
use nix8s_core::model::Machine;
use nix8s_core::model::MachineName;
use nix8s_core::model::Provisioner;
use nix8s_engine::state::file::LockedFile;
use tokio::sync::oneshot;

use crate::context::Cx;
use crate::context::project;
use crate::context::sources;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::netboot::messages::RecentMessages;
use crate::netboot::messages::format_timed_line;
use crate::netboot::new_member;
use crate::netboot::presence::Presence;
use crate::netboot::reports;
use crate::netboot::reports::SharedFleet;
use crate::netboot::request_log;
use crate::netboot::server;
use crate::report::failure;
use crate::serve::metrics;
use crate::serve::site;
use crate::serve::site::Site;

/// How often the boot server checks for changes: an installed machine reboots within seconds.
const POLL: Duration = Duration::from_secs(1);
/// How long the boot server may take to notice a request to stop.
const STOP_POLL: Duration = Duration::from_millis(200);
/// How often the deploy keys are read again while a key is missing.
const KEY_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The maximum number of queued messages. Powering on a rack causes a few messages for each machine.
const QUEUED_MESSAGES_MAX: usize = 16_384;
/// The maximum number of threads that answer machines. With enough processors, DHCP, downloads and reports each get a thread.
const THREADS_MAX: usize = 4;

/// What a boot server offers, and to which machines.
pub struct Offer {
    /// The directory with loaders and images.
    pub files: PathBuf,
    /// Machines that may be installed again.
    pub approved: BTreeSet<MachineName>,
    /// The only cluster whose machines get installers.
    pub cluster: Option<ClusterName>,
    pub audience: Audience,
}

/// The provisioners whose machines get installers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    PxeMachines,
    /// In nix8s 0.6, the command chose between network boot and nixos-anywhere, so its projects name no provisioner.
    AllNewMachines,
}

impl Audience {
    /// Whether this machine is served although its provisioner is not `pxe`.
    pub fn serves_without_pxe(self, machine: &Machine) -> bool {
        self == Self::AllNewMachines && machine.provisioner == Provisioner::NixosAnywhere && !machine.skip
    }

    fn mark_served_machines(self, fleet: &Fleet) -> Cow<'_, Fleet> {
        if self == Self::PxeMachines {
            return Cow::Borrowed(fleet);
        }
        let mut fleet = fleet.clone();
        let machines =
            fleet.clusters.values_mut().flat_map(|cluster| Arc::make_mut(cluster).machines.values_mut());
        for machine in machines.filter(|machine| self.serves_without_pxe(machine)) {
            Arc::make_mut(machine).provisioner = Provisioner::Pxe;
        }
        Cow::Owned(fleet)
    }
}

/// A boot server on its own thread.
pub struct BootServer {
    server: Arc<Server>,
    serving: Option<JoinHandle<io::Result<()>>>,
    /// Dropping this sender stops the server.
    _stop: oneshot::Sender<()>,
    /// Dropping this sender stops the presence checks of discovered machines.
    _presence: mpsc::Sender<()>,
    news: mpsc::Receiver<News>,
    offer: Offer,
    /// The problems that keep machines from booting, as last printed.
    troubles: Vec<String>,
    current: SharedFleet,
    /// The web page, once it is served.
    site: Option<Arc<Site>>,
    /// The lock on the server's directory.
    _held: LockedFile,
    /// The public keys that installers accept for logins, and when they were last read.
    logins: Logins,
    asked: Option<Instant>,
    /// The network interface on which the server listens.
    pub interface: Interface,
}

impl BootServer {
    /// Starts the server.
    pub fn start(cx: &Cx<'_>, fleet: &Fleet, offer: Offer) -> Result<Self, CliError> {
        let interface = server::choose_interface(&fleet.pxe)?;
        let directory = server::locate_boot_directory(cx)?;
        let held = server::lock_directory(&directory)?;
        let identity = server::ensure_tls_identity(cx, &directory)?;
        let (settings, range) = server::build_settings(&fleet.pxe, &interface, &identity)?;
        let sockets = Sockets::open(&interface, &settings).map_err(explain_bind_error)?;
        drop_privileges().map_err(|error| {
            CliError::new(ErrorKind::Computer, "could not drop privileges").because(error)
        })?;
        let mut state = State::new(settings, server::read_loaders(&offer.files)?, range);
        let served = offer.audience.mark_served_machines(fleet);
        state.update(server::read_known_machines(cx, &served, &offer.approved)?, read_images(&offer.files)?);
        let (tell, news) = mpsc::sync_channel(QUEUED_MESSAGES_MAX);
        let current: SharedFleet = Arc::new(Mutex::new(fleet.clone()));
        let server = Server::open(&directory, state, reports::build_trust_callback(cx, &current)?, tell);
        let server =
            Arc::new(server.map_err(|error| server::explain_write_error(&error.path, error.source))?);
        for path in &server.damaged {
            cx.out.print_message(&format!(
                "Damaged lines were removed from {}. If a discovered machine is missing, reboot that \
                 machine.",
                path.display()
            ));
        }
        let presence = Presence {
            server: Arc::clone(&server),
            fleet: Arc::clone(&current),
            settings: fleet.pxe.discovery.clone(),
        };
        let (stop, stopped) = oneshot::channel();
        let mut keeper = Self {
            server,
            serving: None,
            _stop: stop,
            _presence: presence.start_probing(),
            news,
            offer,
            troubles: Vec::new(),
            current,
            site: None,
            _held: held,
            logins: Logins::default(),
            asked: None,
            interface,
        };
        // The first machine that boots already needs the keys, and must be recognised by any of its MAC addresses.
        keeper.refresh_state(cx)?;
        keeper.serving = Some(spawn_server(Arc::clone(&keeper.server), sockets, identity, stopped)?);
        Ok(keeper)
    }

    /// The server.
    pub fn server(&self) -> &Server {
        &self.server
    }

    /// Messages about files that machines need and that do not exist.
    pub fn list_missing_files(&self) -> Vec<String> {
        let (loaders, images) = self.server.with_state(|state| {
            (!state.loaders.list_supported_firmware().is_empty(), state.images.names().next().is_some())
        });
        let loaders = (!loaders).then_some(
            "There are no boot loaders: install your system's package `ipxe` or run `nix8s pxe images`, \
             and restart the boot server.",
        );
        let image = self.offer.files.join(GENERIC_IMAGE);
        let image = format!(
            "There is no installer in {} yet: run `nix8s pxe images` to build the installer.",
            image.display()
        );
        let images = (!images).then_some(image.as_str());
        let key = self
            .logins
            .find_keys(None)
            .is_none()
            .then_some("There is no deploy key yet: run `nix8s secrets generate` to create the key.");
        loaders.into_iter().chain(images).chain(key).map(str::to_owned).collect()
    }

    /// Reports requests and keeps the server's data up to date until `is_over` returns true.
    pub fn run_until(
        &mut self,
        cx: &Cx<'_>,
        is_over: impl Fn() -> bool,
        mut tell: impl FnMut(&News),
    ) -> Result<(), CliError> {
        let (mut recent, mut read, mut probed) =
            (RecentMessages::default(), stat_config_files(cx), None::<Instant>);
        let mut log = request_log::Log::open(cx)?;
        // The number of changes to reports that were handled, and the machines that were tried.
        let (mut approved, mut tried, mut dropped) = (None, BTreeSet::new(), 0);
        while !is_over() {
            if let Ok(news) = self.news.recv_timeout(STOP_POLL) {
                log.record_request(&news, Timestamp::now());
                if recent.is_new(&news, Instant::now()) {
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
            let now = stat_config_files(cx);
            if now != read {
                read = now;
                self.reload_config(cx);
                (approved, tried) = (None, BTreeSet::new());
            }
            let changes = Some(self.server.reports().changes);
            if changes != approved {
                approved = changes;
                self.approve_discovered(cx, &mut tried);
            }
            self.refresh_state(cx)?;
            self.server
                .with_state(|state| state.report_late_machines(Timestamp::now()))
                .into_iter()
                .for_each(|late| self.server.report_news(late));
            let before = std::mem::replace(&mut dropped, self.server.counts().dropped);
            if dropped > before {
                cx.out.print_message(&format!(
                    "{} requests were answered but not logged, because they arrived too fast.",
                    dropped - before
                ));
            }
            // A failed write is harmless: the log is only displayed, and the next request writes it again.
            let _ = log.write();
            probed = Some(Instant::now());
        }
        Ok(())
    }

    /// Serves the web page until the process ends.
    pub fn serve_page(&mut self, cx: &Cx<'_>, listen: Option<SocketAddr>) -> Result<(), CliError> {
        let server = Arc::clone(&self.server);
        let measured = move || {
            let text = metrics::render_boot_counts(&server.counts());
            async { ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text) }
        };
        let more = Router::new().route("/metrics", get(measured));
        let site = site::serve_site(cx, site::bind_address_or_default(listen)?, &self.current, None, more)?;
        cx.out.print_message(&site.describe_access());
        self.site = Some(site);
        Ok(())
    }

    fn fleet(&self) -> MutexGuard<'_, Fleet> {
        lock(&self.current)
    }

    /// Reads the configuration again. If it has errors, the previous configuration stays in use.
    fn reload_config(&self, cx: &Cx<'_>) {
        // Messages are buffered, because a run may be drawing progress lines.
        let out = cx.out.fork_collecting();
        let read = project::load_fleet(&Cx::new(cx.global, &out));
        self.site.iter().for_each(|site| site.is_outdated.store(read.is_err(), Ordering::Relaxed));
        match read {
            Ok(fleet) => {
                let mut current = self.fleet();
                if fleet.pxe != current.pxe {
                    cx.out.print_message(
                        "provisioning.pxe has changed: restart the boot server to apply the change.",
                    );
                }
                current.clusters = fleet.clusters;
            }
            Err(error) => {
                failure::print_error(&out, &error);
                out.print_message("The previous configuration stays in use until this is fixed.");
                cx.out.print_message(&out.into_messages().join("\n"));
            }
        }
    }

    /// Approves new machines, if `discovery.autoApprove` is set.
    fn approve_discovered(&self, cx: &Cx<'_>, tried: &mut BTreeSet<MacAddr>) {
        let fleet = self.fleet().clone();
        if fleet.pxe.discovery.auto_approve {
            let out = cx.out.fork_collecting();
            let messages = new_member::approve_automatically(&Cx::new(cx.global, &out), &fleet, tried);
            messages.iter().for_each(|message| cx.out.print_message(message));
        }
    }

    /// Reads the deploy keys that are still missing, because `apply` may be generating them. Other keys are not read again,
    /// because decryption is slow.
    fn read_missing_deploy_keys(&mut self, cx: &Cx<'_>) {
        let is_first = self.asked.replace(Instant::now()).is_none();
        let clusters = self.fleet().clusters.clone();
        for (name, cluster) in &clusters {
            let is_other = self.offer.cluster.as_ref().is_some_and(|only| only != name);
            if is_other || matches!(self.logins.of.get(name), Some(Some(_))) {
                continue;
            }
            match server::read_deploy_key(cx, cluster) {
                Ok(key) => drop(self.logins.of.insert(name.clone(), key)),
                Err(error) if is_first => cx.out.print_message(&format!(
                    "The deploy key of {name} is not available, so installers accept only the keys in their image: {error}"
                )),
                Err(_) => {}
            }
        }
    }

    /// Updates the server's data about machines and images. Data that cannot be read keeps its previous value, so that installed
    /// machines still count as installed.
    fn refresh_state(&mut self, cx: &Cx<'_>) -> Result<(), CliError> {
        if self.asked.is_none_or(|asked| asked.elapsed() > KEY_RETRY_INTERVAL) {
            self.read_missing_deploy_keys(cx);
        }
        let (mut troubles, name) = (Vec::new(), &self.interface.name);
        match self.interface.check_condition() {
            Condition::Usable => {}
            Condition::Down => {
                troubles.push(format!(
                    "{name} is down or has no address: the boot server cannot answer machines."
                ));
            }
            Condition::Replaced => {
                let message = format!(
                    "the boot server has stopped: the interface {name} was recreated, or no longer has {}",
                    self.interface.ip()
                );
                return Err(CliError::new(ErrorKind::Computer, message).hint("Start the boot server again."));
            }
        }
        let mut unread =
            |error| troubles.push(format!("The boot server keeps its previous settings: {error}"));
        let known = server::read_known_machines(
            cx,
            &self.offer.audience.mark_served_machines(&self.fleet()),
            &self.offer.approved,
        )
        .map_err(&mut unread)
        .map(|mut known| {
            self.offer.cluster.iter().for_each(|only| known.keep_only(only));
            let reports = self.server.reports().all();
            known::Fleet { logins: self.logins.clone(), ..known }
                .with_reports(reports.iter().map(Arc::as_ref))
        });
        let images = read_images(&self.offer.files).map_err(&mut unread);
        self.server.with_state(|state| {
            state.update(
                known.unwrap_or_else(|()| state.fleet.clone()),
                images.unwrap_or_else(|()| state.images.clone()),
            );
        });
        troubles.iter().filter(|it| !self.troubles.contains(it)).for_each(|new| cx.out.print_message(new));
        self.troubles = troubles;
        Ok(())
    }
}

/// Answers machines in the background, until the sender of `stopped` is dropped.
fn spawn_server(
    server: Arc<Server>,
    sockets: Sockets,
    identity: Identity,
    stopped: oneshot::Receiver<()>,
) -> Result<JoinHandle<io::Result<()>>, CliError> {
    let threads = thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build();
    let runtime = runtime
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))?;
    Ok(thread::spawn(move || {
        runtime.block_on(async {
            // Both futures are safe to cancel, because neither needs a cleanup.
            tokio::select! {
                ended = server.serve(sockets, identity) => ended,
                _ = stopped => Ok(()),
            }
        })
    }))
}

fn read_images(directory: &Path) -> Result<Images, CliError> {
    Images::read(directory).map_err(|error| {
        CliError::new(ErrorKind::File, format!("could not read the images in {}", directory.display()))
            .because(error)
    })
}

fn explain_bind_error(error: BindError) -> CliError {
    let hint = match error.source.kind() {
        std::io::ErrorKind::PermissionDenied => {
            "Ports below 1024 require privileges: run `sudo setcap cap_net_bind_service,cap_net_raw=ep $(command -v \
             nix8s)` or `sudo sysctl net.ipv4.ip_unprivileged_port_start=67`."
        }
        std::io::ErrorKind::AddrInUse if error.what.starts_with("HTTP") => {
            "Another program uses this port: change `port` and `tlsPort` in provisioning.pxe.http."
        }
        std::io::ErrorKind::AddrInUse => {
            "Another server uses this port: stop that server, or run nix8s on another computer. To leave DHCP to that server, set \
             `provisioning.pxe.dhcp.mode: off`."
        }
        _ => "Is the interface up?",
    };
    CliError::new(ErrorKind::Computer, "could not start the boot server").because(error).hint(hint)
}

/// The modification times and sizes of the configuration files, to detect changes.
fn stat_config_files(cx: &Cx<'_>) -> Vec<(PathBuf, Option<(SystemTime, u64)>)> {
    let stamp = |path: &PathBuf| {
        let about = std::fs::metadata(path).ok()?;
        Some((about.modified().ok()?, about.len()))
    };
    let files = sources::list_files(&cx.reload()).unwrap_or_default();
    files.into_iter().map(|path| (path.clone(), stamp(&path))).collect()
}

/// Runs `work` while a boot server answers machines.
pub fn run_with_boot_server<T>(
    cx: &Cx<'_>,
    fleet: &Fleet,
    (approved, audience): (BTreeSet<MachineName>, Audience),
    listen: Option<SocketAddr>,
    work: impl FnOnce() -> Result<T, CliError>,
) -> Result<T, CliError> {
    let mut keeper = BootServer::start(
        cx,
        fleet,
        Offer { files: server::locate_boot_directory(cx)?, approved, cluster: None, audience },
    )?;
    cx.out.print_message(&format!("Machines on {} can boot over the network.", keeper.interface.name));
    keeper.list_missing_files().iter().for_each(|missing| cx.out.print_message(missing));
    keeper.serve_page(cx, listen)?;
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let kept = scope.spawn(|| {
            let kept = keeper.run_until(
                cx,
                || is_over.load(Ordering::Relaxed),
                |news| cx.out.print_message(&format_timed_line(news)),
            );
            // The error is printed now, because `work` may wait for machines for a long time.
            kept.inspect_err(|error| {
                cx.out.print_message(&format!("Machines can no longer boot over the network: {error}"));
            })
        });
        let done = work();
        is_over.store(true, Ordering::Relaxed);
        cx.out.print_message(
            "Stopping the boot server and its web page. To keep serving new machines, run `nix8s pxe serve`.",
        );
        match kept.join() {
            Ok(Err(error)) if done.is_ok() => Err(error),
            Ok(_) | Err(_) => done,
        }
    })
}
