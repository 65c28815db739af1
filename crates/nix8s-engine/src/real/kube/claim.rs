//! The Lease `nix8s` in `kube-system`, in a form that earlier releases understand: the holder is `HOST/ID`, and a released Lease has no
//! `renewTime`. Those releases keep annotations and drop `leaseDurationSeconds`, which shows that the annotation is not theirs.

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::api::PostParams;
use nix8s_core::state::lease::LEASE_DURATION;
use nix8s_core::state::lease::Lease;
use nix8s_core::state::lease::Target;
use serde::Deserialize;
use serde::Serialize;

use super::failure;
use crate::port::KubeError;

const NAMESPACE: &str = "kube-system";
const NAME: &str = "nix8s";
const ANNOTATION: &str = "nix8s.io/run";

#[derive(Default, Serialize, Deserialize)]
struct Annotation {
    run: String,
    target: Target,
}

pub(super) async fn read_lease(client: &Client) -> Result<Lease, KubeError> {
    let found = Api::namespaced(client.clone(), NAMESPACE).get_opt(NAME).await;
    Ok(found.map_err(|why| classify_lease_error(&why))?.map(parse_lease).unwrap_or_default())
}

pub(super) async fn write_lease(client: &Client, lease: &Lease) -> Result<bool, KubeError> {
    let (api, params) = (Api::namespaced(client.clone(), NAMESPACE), PostParams::default());
    let written = match lease.version.is_empty() {
        true => api.create(&params, &render_lease(lease)).await,
        false => api.replace(NAME, &params, &render_lease(lease)).await,
    };
    match written {
        Ok(_) => Ok(true),
        Err(Error::Api(status)) if status.code == 409 => Ok(false),
        Err(why) => Err(classify_lease_error(&why)),
    }
}

fn classify_lease_error(why: &Error) -> KubeError {
    failure::classify_error("the Lease kube-system/nix8s", why)
}

fn parse_lease(v1::Lease { metadata, spec }: v1::Lease) -> Lease {
    let spec = spec.unwrap_or_default();
    let identity = spec.holder_identity.unwrap_or_default();
    let (host, holder) = identity.rsplit_once('/').unwrap_or((&identity, &identity));
    let annotation = metadata.annotations.and_then(|all| serde_json::from_str(all.get(ANNOTATION)?).ok());
    let Annotation { mut run, mut target } = annotation.unwrap_or_default();
    if spec.lease_duration_seconds.is_none() {
        run.clear();
        target =
            Target { number: target.number.saturating_add(1), digest: String::new(), host: host.to_owned() };
    }
    Lease {
        holder: holder.to_owned(),
        host: host.to_owned(),
        run,
        is_held: spec.renew_time.is_some(),
        target,
        version: metadata.resource_version.unwrap_or_default(),
    }
}

fn render_lease(lease: &Lease) -> v1::Lease {
    let annotation = Annotation { run: lease.run.clone(), target: lease.target.clone() };
    let metadata = ObjectMeta {
        name: Some(NAME.to_owned()),
        resource_version: Some(lease.version.clone()).filter(|version| !version.is_empty()),
        annotations: Some(
            [(ANNOTATION.to_owned(), serde_json::to_string(&annotation).expect("plain data"))].into(),
        ),
        ..ObjectMeta::default()
    };
    let spec = v1::LeaseSpec {
        holder_identity: Some(format!("{}/{}", lease.host, lease.holder)),
        renew_time: lease.is_held.then(|| MicroTime(Timestamp::now())),
        lease_duration_seconds: LEASE_DURATION.as_secs().try_into().ok(),
        ..v1::LeaseSpec::default()
    };
    v1::Lease { metadata, spec: Some(spec) }
}
