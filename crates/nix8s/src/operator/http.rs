//! Serves the operator's liveness probe, readiness probe and metrics over HTTP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use futures_util::future::join_all;
use jiff::SignedDuration;
use jiff::Timestamp;

use crate::error::CliError;
use crate::error::ErrorKind;
use crate::serve::listener::serve_requests;
use crate::serve::metrics;

/// The operator's health and metrics, shared with the HTTP server.
#[derive(Clone, Default)]
pub struct Health(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    /// The time of the control loop's last heartbeat.
    alive: Timestamp,
    /// Why the operator is not ready; `None` if it is ready.
    unready: Option<String>,
    metrics: String,
}

/// How long the control loop may go without a heartbeat before the liveness probe fails.
const HEARTBEAT_AGE_MAX: SignedDuration = SignedDuration::from_secs(120);

impl Health {
    /// Records a heartbeat of the control loop, with the operator's readiness and, if given, new metrics.
    pub fn record_heartbeat(&self, unready: Option<&str>, metrics: Option<String>) {
        let mut inner = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        (inner.alive, inner.unready) = (Timestamp::now(), unready.map(str::to_owned));
        if let Some(metrics) = metrics {
            inner.metrics = metrics;
        }
    }

    fn find_liveness_problem(&self) -> Option<String> {
        let alive = self.0.lock().unwrap_or_else(PoisonError::into_inner).alive;
        let silent = Timestamp::now().duration_since(alive);
        (silent > HEARTBEAT_AGE_MAX)
            .then(|| format!("the control loop has not responded for {} s", silent.as_secs()))
    }

    fn find_readiness_problem(&self) -> Option<String> {
        self.find_liveness_problem()
            .or_else(|| self.0.lock().unwrap_or_else(PoisonError::into_inner).unready.clone())
    }
}

/// Serves the probes and metrics in a separate thread until the process ends, and returns the bound addresses. Every address
/// serves all paths, including the paths of the NIO operator.
pub fn serve_health(health: &Health, at: &[SocketAddr]) -> Result<Vec<SocketAddr>, CliError> {
    let respond = |problem: Option<String>| match problem {
        None => (StatusCode::OK, "ok\n".to_owned()),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    };
    let alive = move |State(health): State<Health>| async move { respond(health.find_liveness_problem()) };
    let ready = move |State(health): State<Health>| async move { respond(health.find_readiness_problem()) };
    let router = Router::new()
        .route("/healthz", get(alive))
        .route("/health", get(alive))
        .route("/live", get(alive))
        .route("/readyz", get(ready))
        .route("/ready", get(ready))
        .route("/metrics", get(get_metrics))
        .with_state(health.clone());
    let mut listeners = Vec::new();
    for at in at {
        let failed = |error: std::io::Error| {
            CliError::new(ErrorKind::Computer, format!("could not listen on {at}")).because(error)
        };
        let listener = std::net::TcpListener::bind(at).map_err(failed)?;
        listener.set_nonblocking(true).map_err(failed)?;
        listeners.push(listener);
    }
    let places = listeners.iter().filter_map(|listener| listener.local_addr().ok()).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| CliError::new(ErrorKind::Computer, "could not start the runtime").because(error))?;
    std::thread::spawn(move || {
        runtime.block_on(join_all(
            listeners.into_iter().map(|listener| serve_requests(listener, router.clone())),
        ));
    });
    Ok(places)
}

async fn get_metrics(State(health): State<Health>) -> impl IntoResponse {
    let text = health.0.lock().unwrap_or_else(PoisonError::into_inner).metrics.clone();
    ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text)
}
