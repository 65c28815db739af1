//! HTTP for loaders, scripts, kernels and initrds, and HTTPS for reports. There are no redirects, because firmware does not follow them.

mod accept;
mod callback;
mod connection;
mod file;
mod range;

use std::io;
use std::sync::Arc;

use axum::Extension;
use axum::Router;
use axum::body::Bytes;
use axum::extract::Path;
use axum::extract::Query;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::Method;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::response::Response;
use axum::routing::get;
use axum::routing::post;
use nix8s_core::model::MacAddr;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use self::connection::Client;
use crate::image::Part;
use crate::kernel::Cpu;
use crate::loader::SCRIPT;
use crate::news::News;
use crate::news::Problem;
use crate::server::Server;
use crate::state::BootRequest;
use crate::tls::Identity;

/// Serves boot loaders, scripts, kernels and initrds over HTTP.
pub async fn serve_boot_files(server: Arc<Server>, listener: TcpListener) -> io::Result<()> {
    let routes = Router::new()
        .route("/autoexec.ipxe", get(serve_first_script))
        .route("/boot/{mac}", get(serve_boot_script))
        .route("/image/{name}/{part}", get(serve_image))
        .route("/loader/{*name}", get(serve_loader))
        .with_state(Arc::clone(&server));
    accept::serve_connections(&server, listener, |stream, client| {
        connection::serve_http(stream, client, routes.clone())
    })
    .await
}

/// Accepts the reports of installers.
pub async fn serve_reports(server: Arc<Server>, listener: TcpListener, identity: Identity) -> io::Result<()> {
    let routes = Router::new()
        .route("/v1/nodes/{mac}/{token}/discovered", post(callback::handle_discovery_report))
        .with_state(Arc::clone(&server));
    let tls = TlsAcceptor::from(identity.config);
    accept::serve_connections(&server, listener, |stream, client| {
        connection::serve_https(tls.accept(stream), client, routes.clone())
    })
    .await
}

async fn serve_first_script(server: State<Arc<Server>>) -> Response {
    serve_loader(server, Path(SCRIPT.to_owned())).await
}

async fn serve_loader(State(server): State<Arc<Server>>, Path(name): Path<String>) -> Response {
    let Some(bytes) = server.with_state(|state| state.loaders.get(&name).cloned()) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    // UEFI does not start files of another type.
    let kind = if name.ends_with(".efi") { "application/efi" } else { "text/plain" };
    ([(CONTENT_TYPE, kind)], Bytes::from_owner(bytes)).into_response()
}

/// The query parameters in which iPXE describes the machine. An unknown value is an empty string.
#[derive(Default, Deserialize)]
#[serde(default)]
struct BootQuery {
    others: String,
    arch: String,
    secure: String,
}

async fn serve_boot_script(
    State(server): State<Arc<Server>>,
    Extension(Client(from)): Extension<Client>,
    Path(mac): Path<String>,
    Query(asked): Query<BootQuery>,
) -> Response {
    let Ok(mac) = mac.parse::<MacAddr>() else {
        let why = "that is not a MAC address";
        server.report_news(
            News::new("a request for a script", "refused", why)
                .with_ip(from)
                .with_problem(Problem::Malformed),
        );
        return (StatusCode::BAD_REQUEST, format!("{why}\n")).into_response();
    };
    let others: Vec<MacAddr> = asked.others.split(',').filter_map(|mac| mac.parse().ok()).collect();
    let booting = BootRequest {
        loader: "iPXE",
        mac,
        others: &others,
        cpu: Cpu::from_ipxe_arch(&asked.arch),
        is_secure: asked.secure == "1",
    };
    let Some(start) = server.choose_boot_action(&booting) else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    ([(CONTENT_TYPE, "text/plain")], start.render_ipxe_script(server.with_state(|state| state.settings.http)))
        .into_response()
}

async fn serve_image(
    State(server): State<Arc<Server>>,
    Path((name, part)): Path<(String, String)>,
    method: Method,
    headers: HeaderMap,
) -> Response {
    let path =
        Part::from_name(&part).and_then(|part| server.with_state(|state| state.images.path(&name, part)));
    match path {
        Some(path) => file::serve_file(&path, &method, &headers),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
