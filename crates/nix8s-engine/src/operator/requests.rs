//! Counts requests to the API server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use http::Request;
use kube::Client;
use kube::Config;
use kube::client::Body;
use kube::client::ClientBuilder;
use tower::util::MapRequestLayer;

/// How many requests were sent, by method.
#[derive(Debug, Clone, Default)]
pub struct RequestCounts(Arc<Mutex<BTreeMap<String, u64>>>);

impl RequestCounts {
    /// The number of requests so far, by HTTP method.
    pub fn by_method(&self) -> BTreeMap<String, u64> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Builds a client whose requests are counted.
    pub(super) fn build_client(&self, config: Config) -> kube::Result<Client> {
        let requests = self.clone();
        let count = move |request: Request<Body>| {
            let mut counts = requests.0.lock().unwrap_or_else(PoisonError::into_inner);
            *counts.entry(request.method().to_string()).or_default() += 1;
            drop(counts);
            request
        };
        Ok(ClientBuilder::try_from(config)?.with_layer(&MapRequestLayer::new(count)).build())
    }
}
