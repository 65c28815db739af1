//! Evictions: the request, and the meaning of each answer.

use k8s_openapi::api::core::v1;
use kube::Api;
use kube::Client;
use kube::Error;
use kube::api::PostParams;
use kube::core::Status;
use serde_json::Value;
use serde_json::json;

use super::failure;
use crate::port::EvictionOutcome;
use crate::port::KubeError;
use crate::port::Pod;

/// The cause in the API server's answer when a budget blocks an eviction.
const BUDGET_CAUSE: &str = "DisruptionBudget";

/// The cause in the API server's answer for any object in a terminating namespace, including pods.
const NAMESPACE_TERMINATING_CAUSE: &str = "NamespaceTerminating";

/// The API server's messages for a pod with another uid: before the deletion starts, and during the deletion.
const OTHER_UID: &[&str] = &["the UID in the precondition", "UID in precondition"];

/// Requests a pod's eviction once.
pub async fn evict_pod(client: &Client, pod: &Pod) -> Result<EvictionOutcome, KubeError> {
    if pod.ending {
        // Evicting a terminating pod would count as a second disruption for its budget.
        return Ok(EvictionOutcome::Gone);
    }
    let api: Api<v1::Pod> = Api::namespaced(client.clone(), &pod.namespace);
    let asked =
        api.create_subresource("eviction", &pod.name, &PostParams::default(), &build_eviction(pod)).await;
    classify_answer(pod, asked)
}

/// Builds the Eviction object. Without an apiVersion, each API server reads the object in the version that it supports: policy/v1,
/// or policy/v1beta1 before 1.22. The kube crate's type serialises the options under a name that API servers ignore
/// (`delete_options`).
fn build_eviction(pod: &Pod) -> Value {
    json!({
        "metadata": { "namespace": pod.namespace, "name": pod.name },
        "deleteOptions": { "preconditions": { "uid": pod.uid } },
    })
}

fn classify_answer(pod: &Pod, asked: Result<Status, Error>) -> Result<EvictionOutcome, KubeError> {
    let status = match asked {
        Ok(_) => return Ok(EvictionOutcome::Going),
        Err(Error::Api(status)) => status,
        Err(why) => return Err(failure::classify_error("pod", &why)),
    };
    let cause = |wanted: &str| {
        let causes = status.details.iter().flat_map(|details| &details.causes);
        causes.into_iter().find(|cause| cause.reason == wanted).map(|cause| cause.message.clone())
    };
    match status.code {
        404 => Ok(EvictionOutcome::Gone),
        // Another pod has this name now, so the requested one is gone.
        409 if OTHER_UID.iter().any(|words| status.message.contains(words)) => Ok(EvictionOutcome::Gone),
        403 if cause(NAMESPACE_TERMINATING_CAUSE).is_some() => Ok(EvictionOutcome::Gone),
        // Any other 429 means that the API server is overloaded.
        429 => match cause(BUDGET_CAUSE) {
            Some(message) => Ok(EvictionOutcome::Held { budget: extract_budget_name(&message) }),
            None => Err(classify_refusal(pod, &status)),
        },
        _ => Err(classify_refusal(pod, &status)),
    }
}

fn classify_refusal(pod: &Pod, status: &Status) -> KubeError {
    failure::classify_error(
        &format!("pod {}/{}", pod.namespace, pod.name),
        &Error::Api(Box::new(status.clone())),
    )
}

/// The budget's name in a message such as `The disruption budget web needs 2 healthy pods and has 2 currently`; if
/// there is none, the whole message.
fn extract_budget_name(message: &str) -> String {
    let name = message.strip_prefix("The disruption budget ").and_then(|rest| rest.split(' ').next());
    name.unwrap_or(message).to_owned()
}
