//! Leader election: only the operator instance that holds the Lease works.
//!
//! The rules are those of client-go: an instance takes over when the Lease has not changed for its whole duration. The instance
//! measures that time with its own clock, so clocks need not agree. A former leader cannot continue its work, because it can no
//! longer write events ([`super::state`]).

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::coordination::v1::LeaseSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Api;
use kube::api::PostParams;
use tokio::time::Instant;
use tokio::time::sleep;

use super::resources::Resources;
use super::resources::with_timeout;

/// How long a Lease lasts after its last renewal.
const LEASE_DURATION: Duration = Duration::from_secs(20);

/// How often the leader renews the Lease, and how often other instances check it. The leader has three attempts before the Lease
/// expires.
const RENEW_INTERVAL: Duration = Duration::from_secs(5);

/// How long before the Lease expires a leader stops if it cannot renew the Lease.
const EXPIRY_MARGIN: Duration = Duration::from_secs(2);

/// The result of a request to renew a Lease.
enum Renewal {
    Done,
    /// An earlier request of this instance had changed the Lease's version, so the renewal has to be repeated.
    Again,
    Lost,
}

/// Times a request out when the next renewal is due.
async fn limit_to_period<T>(request: impl Future<Output = Result<T, kube::Error>>) -> Result<T, kube::Error> {
    let silent = || kube::Error::Service("the API server does not answer".into());
    tokio::time::timeout(RENEW_INTERVAL, request).await.unwrap_or_else(|_| Err(silent()))
}

/// A Lease that instances compete for.
pub struct Election {
    api: Api<Lease>,
    name: String,
    /// The identity of this instance.
    me: String,
}

/// A Lease that this instance holds.
pub struct Leadership(Lease);

impl Election {
    /// Creates the election for a namespace. `me` must differ between instances, and between restarts of one instance.
    pub fn new(resources: &Resources, namespace: &str, name: &str, me: &str) -> Self {
        let api = Api::namespaced(resources.client.clone(), namespace);
        Self { api, name: name.to_owned(), me: me.to_owned() }
    }

    /// Waits until this instance is the leader. Meanwhile `tell` receives messages about the current leader and about errors.
    pub async fn wait_for_leadership(&self, mut tell: impl FnMut(&str)) -> Leadership {
        let mut seen: Option<(Option<String>, Instant)> = None;
        let mut last_message = String::new();
        loop {
            let text = match self.try_acquire(&mut seen).await {
                Ok(Ok(held)) => return held,
                Ok(Err(holder)) => format!("{holder} is the leader; this instance waits."),
                Err(error) => format!("The lease {} could not be acquired: {error}", self.name),
            };
            if text != last_message {
                tell(&text);
                last_message = text;
            }
            sleep(RENEW_INTERVAL).await;
        }
    }

    /// Tries once to acquire the Lease. Returns the leadership, or the identity of the current holder.
    async fn try_acquire(
        &self,
        seen: &mut Option<(Option<String>, Instant)>,
    ) -> Result<Result<Leadership, String>, kube::Error> {
        let Some(lease) = with_timeout(self.api.get_opt(&self.name)).await? else {
            let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
            let lease = Lease { metadata, spec: Some(self.build_spec(0)) };
            return Ok(Ok(Leadership(with_timeout(self.api.create(&PostParams::default(), &lease)).await?)));
        };
        let version = lease.metadata.resource_version.clone();
        let since = match seen {
            Some((known, since)) if *known == version => *since,
            _ => seen.insert((version, Instant::now())).1,
        };
        let spec = lease.spec.clone().unwrap_or_default();
        let holder = spec.holder_identity.filter(|holder| !holder.is_empty());
        if let Some(holder) = holder.filter(|_| since.elapsed() < LEASE_DURATION) {
            return Ok(Err(holder));
        }
        let lease = Lease { spec: Some(self.build_spec(spec.lease_transitions.unwrap_or(0) + 1)), ..lease };
        // The Lease's resourceVersion makes the request fail if another instance has taken the Lease meanwhile.
        Ok(Ok(Leadership(with_timeout(self.api.replace(&self.name, &PostParams::default(), &lease)).await?)))
    }

    /// Renews the Lease until it is lost, and returns why.
    pub async fn renew_until_lost(&self, held: &mut Leadership) -> String {
        let mut renewed = Instant::now();
        let mut why = "the API server does not answer".to_owned();
        loop {
            let renewal = async {
                sleep(RENEW_INTERVAL).await;
                (Instant::now(), self.renew(held).await)
            };
            // The leader stops before other instances may take over, even in the middle of a request.
            match tokio::time::timeout(
                (LEASE_DURATION - EXPIRY_MARGIN).saturating_sub(renewed.elapsed()),
                renewal,
            )
            .await
            {
                Ok((asked, Ok(Renewal::Done))) => renewed = asked,
                Ok((_, Ok(Renewal::Again))) => {}
                Ok((_, Ok(Renewal::Lost))) => return "another instance is the leader".to_owned(),
                Ok((_, Err(error))) => why = error.to_string(),
                Err(_) => return format!("the lease {} could not be renewed: {why}", self.name),
            }
        }
    }

    async fn renew(&self, held: &mut Leadership) -> Result<Renewal, kube::Error> {
        let transitions = held.0.spec.as_ref().and_then(|spec| spec.lease_transitions).unwrap_or(0);
        let acquired = held.0.spec.as_ref().and_then(|spec| spec.acquire_time.clone());
        let spec = LeaseSpec { acquire_time: acquired, ..self.build_spec(transitions) };
        let lease = Lease { spec: Some(spec), ..held.0.clone() };
        match limit_to_period(self.api.replace(&self.name, &PostParams::default(), &lease)).await {
            Ok(lease) => {
                held.0 = lease;
                Ok(Renewal::Done)
            }
            // A request without an answer may have changed the version: this process still holds the Lease if it is named there.
            Err(kube::Error::Api(status)) if status.code == 409 => {
                held.0 = limit_to_period(self.api.get(&self.name)).await?;
                Ok(if self.is_mine(&held.0) { Renewal::Again } else { Renewal::Lost })
            }
            Err(error) => Err(error),
        }
    }

    /// Releases the Lease, so that another instance can take over at once.
    pub async fn release(&self, held: Leadership) {
        let transitions = held.0.spec.as_ref().and_then(|spec| spec.lease_transitions);
        let spec = LeaseSpec { lease_transitions: transitions, ..LeaseSpec::default() };
        let lease = Lease { spec: Some(spec), ..held.0 };
        // If this request fails, the other instances wait until the Lease expires.
        let _ = with_timeout(self.api.replace(&self.name, &PostParams::default(), &lease)).await;
    }

    fn is_mine(&self, lease: &Lease) -> bool {
        lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_ref()) == Some(&self.me)
    }

    fn build_spec(&self, transitions: i32) -> LeaseSpec {
        let now = Some(MicroTime(Timestamp::now()));
        LeaseSpec {
            holder_identity: Some(self.me.clone()),
            lease_duration_seconds: i32::try_from(LEASE_DURATION.as_secs()).ok(),
            acquire_time: now.clone(),
            renew_time: now,
            lease_transitions: Some(transitions),
            ..LeaseSpec::default()
        }
    }
}
