//! The routes of `nix8s run` for monitoring.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use jiff::Timestamp;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::overview;

use super::board::SharedBoard;
use super::metrics;

/// The data that the monitoring routes serve.
#[derive(Clone)]
pub struct MonitoringState {
    /// The state of the loop.
    pub board: SharedBoard,
    /// The state directory.
    pub state: Arc<StateDir>,
}

/// Builds the routes for metrics, liveness and readiness.
pub fn build_router(served: MonitoringState) -> Router {
    Router::new()
        .route("/metrics", get(serve_metrics))
        .route("/healthz", get(serve_liveness))
        .route("/readyz", get(serve_readiness))
        .with_state(served)
}

async fn serve_liveness(State(served): State<MonitoringState>) -> impl IntoResponse {
    build_health_response(served.board.snapshot().find_liveness_problem(Timestamp::now()))
}

async fn serve_readiness(State(served): State<MonitoringState>) -> impl IntoResponse {
    build_health_response(served.board.snapshot().find_readiness_problem())
}

fn build_health_response(problem: Option<String>) -> (StatusCode, String) {
    match problem {
        None => (StatusCode::OK, "ok\n".to_owned()),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}

async fn serve_metrics(State(served): State<MonitoringState>) -> impl IntoResponse {
    // If the overview of the machines cannot be read, the other metrics are still useful.
    let overview = overview::read(&*served.state).ok().flatten();
    let text = metrics::render(&served.board.snapshot(), overview.as_ref());
    ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text)
}
