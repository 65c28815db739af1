//! Limits and retries the requests that read and save a cluster's state.

use std::time::Duration;

use tokio::sync::Semaphore;

/// The pauses between the attempts of a request. A failure aborts the running steps, so it is worth waiting for an API server that
/// restarts.
const PAUSES_MS: [u64; 7] = [100, 300, 1000, 2000, 4000, 8000, 15_000];

/// Limits the number of concurrent requests. Hundreds of clusters would otherwise fill the API server's queue, and delay the
/// renewal of the Lease.
static REQUEST_PERMITS: Semaphore = Semaphore::const_new(16);

/// Repeats a request while the API server is overloaded, fails or does not answer.
pub async fn retry_request<T, F: Future<Output = Result<T, kube::Error>>>(
    request: impl Fn() -> F,
) -> Result<T, kube::Error> {
    let is_passing = |error: &kube::Error| !matches!(error, kube::Error::Api(status) if status.code < 500 && status.code != 429);
    let request = || async {
        let _turn = REQUEST_PERMITS.acquire().await;
        request().await
    };
    for pause in PAUSES_MS {
        match request().await {
            Err(error) if is_passing(&error) => tokio::time::sleep(Duration::from_millis(pause)).await,
            answer => return answer,
        }
    }
    request().await
}
