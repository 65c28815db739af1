//! The Lease `nix8s` in `kube-system`, which names the run that is changing the cluster. Releasing the Lease removes
//! `renewTime` but keeps the holder, so that the next run knows whether it was also the previous holder.

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::coordination::v1::LeaseSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::api::PostParams;

use super::CONFLICTS_MAX;
use super::failure;
use crate::port::KubeError;
use crate::port::LeaseOutcome;

const NAMESPACE: &str = "kube-system";
const NAME: &str = "nix8s";

fn classify_lease_error(why: &Error) -> KubeError {
    failure::classify_error("the Lease kube-system/nix8s", why)
}

/// Takes or renews the Lease, unless another run has it.
pub(super) async fn take_lease(
    client: &Client,
    me: &str,
    outlived: Option<&str>,
) -> Result<LeaseOutcome, KubeError> {
    let api: Api<Lease> = Api::namespaced(client.clone(), NAMESPACE);
    let mut conflicts = 0;
    loop {
        let there = api.get_opt(NAME).await.map_err(|why| classify_lease_error(&why))?;
        if let Some(other) = there.as_ref().and_then(|lease| find_other_holder(lease, me, outlived)) {
            return Ok(other);
        }
        let last = there.as_ref().and_then(parse_holder);
        let after_another = last.is_some_and(|(_, id)| id != extract_run_id(me));
        match write_lease(&api, there, me, Some(MicroTime(Timestamp::now()))).await {
            Ok(()) => return Ok(LeaseOutcome::ByThisRun { after_another }),
            // Another run was faster.
            Err(Error::Api(status)) if status.code == 409 && conflicts < CONFLICTS_MAX => conflicts += 1,
            Err(why) => return Err(classify_lease_error(&why)),
        }
    }
}

/// Releases the Lease, if `me` holds it.
pub(super) async fn release_lease(client: &Client, me: &str) -> Result<(), KubeError> {
    let api: Api<Lease> = Api::namespaced(client.clone(), NAMESPACE);
    let is_mine = |lease: &Lease| parse_holder(lease).is_some_and(|(_, id)| id == extract_run_id(me));
    let mut conflicts = 0;
    loop {
        let there = api.get_opt(NAME).await.map_err(|why| classify_lease_error(&why))?;
        let Some(lease) = there.filter(is_mine) else { return Ok(()) };
        match write_lease(&api, Some(lease), me, None).await {
            // This run's last renewal has changed the Lease since it was read.
            Err(Error::Api(status)) if status.code == 409 && conflicts < CONFLICTS_MAX => conflicts += 1,
            written => return written.map_err(|why| classify_lease_error(&why)),
        }
    }
}

/// The host and the id of the Lease's current or last holder.
fn parse_holder(lease: &Lease) -> Option<(&str, &str)> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref().filter(|holder| !holder.is_empty())?;
    Some(holder.rsplit_once('/').unwrap_or((holder, "")))
}

fn extract_run_id(me: &str) -> &str {
    me.rsplit_once('/').map_or(me, |(_, id)| id)
}

/// Finds another run that holds the Lease; `None` if the Lease is released, expired, or held by `me`.
fn find_other_holder(lease: &Lease, me: &str, outlived: Option<&str>) -> Option<LeaseOutcome> {
    let (host, id) = parse_holder(lease)?;
    lease.spec.as_ref()?.renew_time.as_ref()?;
    let version = lease.metadata.resource_version.clone().unwrap_or_default();
    let is_free = id == extract_run_id(me) || outlived == Some(version.as_str());
    (!is_free).then(|| LeaseOutcome::Others { host: host.to_owned(), version })
}

/// Creates the Lease, or replaces it if it has not changed since it was read.
async fn write_lease(
    api: &Api<Lease>,
    there: Option<Lease>,
    me: &str,
    renew_time: Option<MicroTime>,
) -> Result<(), Error> {
    let spec = Some(LeaseSpec { holder_identity: Some(me.to_owned()), renew_time, ..LeaseSpec::default() });
    let params = PostParams::default();
    match there {
        Some(lease) => api.replace(NAME, &params, &Lease { spec, ..lease }).await,
        None => {
            let metadata = ObjectMeta { name: Some(NAME.to_owned()), ..ObjectMeta::default() };
            api.create(&params, &Lease { metadata, spec }).await
        }
    }
    .map(|_| ())
}
