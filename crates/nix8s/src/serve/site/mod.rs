//! The web page of `nix8s run`, `pxe serve` and `apply --serve`. Everyone who can reach it can read it; approving new
//! machines requires a login.

mod approve;
mod view;

use std::io::IsTerminal;
use std::net::Ipv4Addr;
use std::net::SocketAddr;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::MutexGuard;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

use axum::Form;
use axum::Router;
use axum::extract::ConnectInfo;
use axum::extract::Path;
use axum::extract::Query;
use axum::extract::Request;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::HeaderValue;
use axum::http::StatusCode;
use axum::http::header;
use axum::middleware;
use axum::middleware::Next;
use axum::response::Html;
use axum::response::IntoResponse;
use axum::response::Redirect;
use axum::response::Response;
use axum::routing::get;
use axum::routing::post;
use axum_extra::extract::CookieJar;
use axum_extra::extract::cookie::Cookie;
use axum_extra::extract::cookie::SameSite;
use jiff::Timestamp;
use nix8s_core::model::ClusterName;
use nix8s_core::model::Fleet;
use nix8s_core::model::MacAddr;
use nix8s_core::model::MachineName;
use serde::Deserialize;
use tokio::time::Instant;

use crate::context::Cx;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::global::Global;
use crate::netboot::reports::SharedFleet;
use crate::output::Colour;
use crate::output::Detail;
use crate::output::Format;
use crate::output::Output;
use crate::output::stream::write_stderr;
use crate::report::html::form;
use crate::report::html::live;
use crate::report::html::navigation::Reader;
use crate::serve::board::SharedBoard;
use crate::serve::listener::serve_requests;
use crate::serve::login;
use crate::serve::login::Logins;

/// The content security policy: pages may only run scripts from this server, and only send forms to this server.
const CONTENT_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'self'; connect-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";

/// The default port.
const PORT: u16 = 8090;

/// How many pages are rendered at the same time; further requests wait.
const PAGES_MAX: usize = 4;

/// The pause after a wrong password. It applies to all clients together, so that parallel guesses gain nothing.
const LOGIN_PAUSE: Duration = Duration::from_secs(1);

/// The data that pages are rendered from.
pub struct Site {
    global: Global,
    fleet: SharedFleet,
    logins: Logins,
    /// When the next password may be checked.
    next_login: tokio::sync::Mutex<Instant>,
    /// The state of the loop, if one runs in this process.
    board: Option<SharedBoard>,
    /// Whether the configuration files have errors, so that `fleet` is an earlier configuration. A loop records this in its
    /// `Board` instead.
    pub is_outdated: AtomicBool,
    /// The address on which the web server listens.
    pub at: SocketAddr,
}

/// A listening socket for the page, before anything is served.
pub struct SiteListener {
    listener: TcpListener,
    at: SocketAddr,
}

/// Listens on an address. If the port is 0, the kernel chooses a free one.
pub fn bind_address(at: SocketAddr) -> Result<SiteListener, CliError> {
    let failed = |error: std::io::Error| {
        CliError::new(ErrorKind::Computer, format!("could not listen on {at}"))
            .because(error)
            .hint("The port may be in use: choose another address with --listen.")
    };
    let listener = TcpListener::bind(at).map_err(failed)?;
    listener.set_nonblocking(true).map_err(failed)?;
    let at = listener.local_addr().map_err(failed)?;
    Ok(SiteListener { listener, at })
}

/// Listens on the given address. Without an address, listens on the default port of localhost, or on a free port if that fails.
pub fn bind_address_or_default(wanted: Option<SocketAddr>) -> Result<SiteListener, CliError> {
    match wanted {
        Some(at) => bind_address(at),
        None => bind_address(SocketAddr::from((Ipv4Addr::LOCALHOST, PORT)))
            .or_else(|_| bind_address(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))),
    }
}

/// Serves the page on its own thread until the process ends. `more` has additional routes.
pub fn serve_site(
    cx: &Cx<'_>,
    place: SiteListener,
    fleet: &SharedFleet,
    board: Option<SharedBoard>,
    more: Router,
) -> Result<Arc<Site>, CliError> {
    let SiteListener { listener, at } = place;
    let state = state_dir::find_state_base(cx.global)?;
    let logins = Logins::open(&state).map_err(|error| {
        let message = format!("could not create the password of the web page in {}", state.display());
        CliError::new(ErrorKind::File, message).because(error)
    })?;
    let (global, fleet) = (cx.global.clone(), Arc::clone(fleet));
    let site = Arc::new(Site {
        global,
        fleet,
        logins,
        next_login: Instant::now().into(),
        board,
        is_outdated: AtomicBool::new(false),
        at,
    });
    let app = build_router(Arc::clone(&site)).merge(more);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .enable_time()
        .max_blocking_threads(PAGES_MAX)
        .build();
    let runtime = runtime
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))?;
    // The run has its own runtime, possibly with simulated time.
    thread::spawn(move || runtime.block_on(serve_requests(listener, app)));
    Ok(site)
}

impl Site {
    /// The address of the page, and how to log in. The password itself is only printed to a terminal.
    pub fn describe_access(&self) -> String {
        let is_read = std::io::stderr().is_terminal();
        let password = if is_read {
            self.logins.password().to_owned()
        } else {
            format!("in {}", self.logins.place.display())
        };
        format!("Page: http://{}/ (to approve new machines there, log in; password: {password})", self.at)
    }

    fn fleet(&self) -> MutexGuard<'_, Fleet> {
        self.fleet.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The name of the cookie. Browsers share cookies between ports, and this computer may run several servers.
    fn format_cookie_name(&self) -> String {
        format!("nix8s-{}", self.at.port())
    }

    fn find_csrf_token(&self, jar: &CookieJar) -> Option<String> {
        self.logins.find_csrf_token(jar.get(&self.format_cookie_name())?.value(), Timestamp::now())
    }
}

/// Runs work that reads files or starts programs on another thread, so that it does not block other requests. Messages
/// are collected instead of printed.
async fn run_blocking<T>(
    site: &Arc<Site>,
    work: impl FnOnce(&Site, &Cx<'_>) -> T + Send + 'static,
) -> Response
where
    T: IntoResponse + Send + 'static,
{
    let site = Arc::clone(site);
    let done = tokio::task::spawn_blocking(move || {
        let out = Output::new(Format::Text, Detail::Quiet, Colour::Never).fork_collecting();
        work(&site, &Cx::new(&site.global, &out))
    });
    match done.await {
        Ok(answer) => answer.into_response(),
        Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, "could not create the page\n").into_response(),
    }
}

fn build_router(site: Arc<Site>) -> Router {
    Router::new()
        .route("/", get(get_home))
        .route("/clusters/{name}", get(get_cluster))
        .route("/clusters/{name}/machines/{machine}", get(get_machine))
        .route("/live.js", get(get_script))
        .route("/login", get(get_login).post(log_in))
        .route("/logout", post(log_out))
        .route("/approve/{mac}", get(approve::get_approval).post(approve::post_approval))
        .layer(middleware::from_fn(refuse_unknown_host))
        .layer(middleware::from_fn(add_security_headers))
        .with_state(site)
}

/// Prevents DNS rebinding, in which another site points its own name at this server to read the page.
async fn refuse_unknown_host(request: Request, next: Next) -> Response {
    let own_name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let allowed =
        format!("{own_name},{own_name}.local,{}", std::env::var(login::ALLOWED_HOSTS).unwrap_or_default());
    let host = request.headers().get(header::HOST).map(|host| host.to_str().unwrap_or_default());
    if host.is_none_or(|host| login::is_allowed_host(host, &allowed)) {
        return next.run(request).await;
    }
    let text = format!(
        "This host name is not allowed. Use an IP address, or list the name in ${}.\n",
        login::ALLOWED_HOSTS
    );
    (StatusCode::FORBIDDEN, text).into_response()
}

/// Adds the security headers to a response, and prevents caching.
async fn add_security_headers(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, CONTENT_POLICY),
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // Forms send their origin to this server only.
        (header::REFERRER_POLICY, "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn get_script() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "text/javascript; charset=utf-8")], live::SCRIPT)
}

/// The query parameters of `/`.
#[derive(Deserialize)]
struct Notice {
    /// A machine that was just approved.
    approved: Option<String>,
}

async fn get_home(State(site): State<Arc<Site>>, jar: CookieJar, Query(notice): Query<Notice>) -> Response {
    let form = site.find_csrf_token(&jar);
    let approved = notice.approved;
    run_blocking(&site, move |site, cx| {
        Html(view::render_home(site, cx, identify_reader(form.as_deref()), approved.as_deref()))
    })
    .await
}

async fn get_cluster(
    State(site): State<Arc<Site>>,
    jar: CookieJar,
    Path(name): Path<ClusterName>,
) -> Response {
    if !site.fleet().clusters.contains_key(&name) {
        return respond_not_found();
    }
    let form = site.find_csrf_token(&jar);
    run_blocking(&site, move |site, cx| {
        Html(view::render_cluster(site, cx, identify_reader(form.as_deref()), &name))
    })
    .await
}

async fn get_machine(
    State(site): State<Arc<Site>>,
    jar: CookieJar,
    Path((cluster, name)): Path<(ClusterName, MachineName)>,
) -> Response {
    if !site.fleet().clusters.contains_key(&cluster) {
        return respond_not_found();
    }
    let form = site.find_csrf_token(&jar);
    run_blocking(&site, move |site, cx| {
        let page = view::render_machine(site, cx, identify_reader(form.as_deref()), (&cluster, &name));
        page.map_or_else(respond_not_found, |page| Html(page).into_response())
    })
    .await
}

fn identify_reader(form: Option<&str>) -> Reader<'_> {
    form.map_or(Reader::Anyone, Reader::LoggedIn)
}

fn respond_not_found() -> Response {
    let lines = ["This page does not exist.".to_owned()];
    (StatusCode::NOT_FOUND, Html(form::render_problem("Not found", &lines, Reader::Anyone))).into_response()
}

/// The new machine to approve after login.
#[derive(Deserialize)]
struct LoginQuery {
    card: Option<MacAddr>,
}

async fn get_login(
    State(site): State<Arc<Site>>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    Query(LoginQuery { card }): Query<LoginQuery>,
) -> Response {
    Html(render_login_form(&site, from, card, false)).into_response()
}

fn render_login_form(site: &Site, from: SocketAddr, card: Option<MacAddr>, is_wrong: bool) -> String {
    let refused =
        (!login::is_loopback(from.ip())).then_some(form::InsecureConnection { port: site.at.port() });
    let place = site.logins.place.display().to_string();
    form::render_login(&form::Login { card, place: &place, refused, is_wrong })
}

#[derive(Deserialize)]
struct LoginForm {
    password: String,
    card: Option<MacAddr>,
}

async fn log_in(
    State(site): State<Arc<Site>>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    jar: CookieJar,
    Form(LoginForm { password, card }): Form<LoginForm>,
) -> Response {
    if !login::is_loopback(from.ip()) || !login::is_same_origin(&headers) {
        return (StatusCode::FORBIDDEN, Html(render_login_form(&site, from, card, false))).into_response();
    }
    let mut next_login = site.next_login.lock().await;
    tokio::time::sleep_until(*next_login).await;
    match site.logins.log_in(&password, Timestamp::now()) {
        Ok(Some(value)) => {
            let cookie = Cookie::build((site.format_cookie_name(), value))
                .http_only(true)
                .same_site(SameSite::Strict)
                .path("/");
            let next = card.map_or_else(|| "/".to_owned(), |card| format!("/approve/{card}"));
            (jar.add(cookie), Redirect::to(&next)).into_response()
        }
        Ok(None) => {
            *next_login = Instant::now() + LOGIN_PAUSE;
            write_stderr(&format!("warning: failed login to the web page from {}\n", from.ip()));
            (StatusCode::FORBIDDEN, Html(render_login_form(&site, from, card, true))).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

#[derive(Deserialize)]
struct LogoutForm {
    form: String,
}

async fn log_out(
    State(site): State<Arc<Site>>,
    jar: CookieJar,
    Form(LogoutForm { form }): Form<LogoutForm>,
) -> Response {
    if site.find_csrf_token(&jar) == Some(form)
        && let Some(cookie) = jar.get(&site.format_cookie_name())
    {
        site.logins.log_out(cookie.value());
    }
    (jar.remove(Cookie::build(site.format_cookie_name()).path("/")), Redirect::to("/")).into_response()
}

/// Copies a configuration so that it can be shared with the web page.
pub fn share_fleet(fleet: &Fleet) -> SharedFleet {
    Arc::new(Mutex::new(fleet.clone()))
}
