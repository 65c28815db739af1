//! Repeats requests about the state of a cluster.

use std::time::Duration;

/// The pauses before a request is repeated. A failure ends the steps that run, so it is worth waiting for an API server that restarts.
const PAUSES_MS: [u64; 7] = [100, 300, 1000, 2000, 4000, 8000, 15_000];

/// Repeats a request while the API server is overloaded, fails or does not answer.
pub async fn patiently<T, F: Future<Output = Result<T, kube::Error>>>(
    request: impl Fn() -> F,
) -> Result<T, kube::Error> {
    let is_passing = |error: &kube::Error| !matches!(error, kube::Error::Api(status) if status.code < 500 && status.code != 429);
    for pause in PAUSES_MS {
        match request().await {
            Err(error) if is_passing(&error) => tokio::time::sleep(Duration::from_millis(pause)).await,
            answer => return answer,
        }
    }
    request().await
}
