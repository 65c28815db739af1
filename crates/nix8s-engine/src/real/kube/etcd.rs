//! Removes etcd members of k3s. k3s removes a member itself when an annotation of the Node requests that.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use kube::Client;
use nix8s_core::model::MachineName;
use serde_json::json;

use super::failure;
use super::node;
use crate::port::KubeError;

/// The annotation that requests the removal.
const REMOVE_ANNOTATION: &str = "etcd.k3s.cattle.io/remove";
/// The annotation in which k3s names the member that it has removed.
const REMOVED_ANNOTATION: &str = "etcd.k3s.cattle.io/removed-node-name";
/// The annotation with the name of the current or last member on this node.
const MEMBER_ANNOTATION: &str = "etcd.k3s.cattle.io/node-name";

/// How often the node is checked: k3s reacts to the annotation, and etcd answers within a second.
const POLL: Duration = Duration::from_secs(2);

/// The state of a removal, according to a node's annotations.
#[derive(Debug, PartialEq, Eq)]
enum Removal {
    /// The removal was not requested, or the request and its answer were about an earlier member.
    NotAsked,
    /// The removal was requested, and k3s has not removed the member yet.
    Asked,
    /// The member that was on this node is removed.
    Done,
}

/// Asks k3s to remove the member on this node, and waits until k3s reports the removal. The caller sets the time limit.
pub async fn remove_member(client: &Client, name: &MachineName) -> Result<(), KubeError> {
    let api: Api<Node> = Api::all(client.clone());
    loop {
        let found = api
            .get(name.as_str())
            .await
            .map_err(|why| failure::classify_error(&node::describe_node(name), &why))?;
        match read_removal_state(&node::read_annotations(&found)) {
            Removal::Done => return Ok(()),
            Removal::Asked => {}
            Removal::NotAsked => {
                // If the answer about an earlier member stayed, k3s would withdraw this request once.
                let ask = json!({ "metadata": { "annotations": { REMOVE_ANNOTATION: "true", REMOVED_ANNOTATION: null } } });
                node::update_node(client, name, |_| Some(ask.clone())).await?;
            }
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Reads the state of a removal. Only k3s's answer shows that the removal is done: earlier k3s releases keep the request
/// annotation after answering, and newer releases (v1.35.1) remove it (`sync` in pkg/etcd/member_controller.go).
fn read_removal_state(annotations: &BTreeMap<String, String>) -> Removal {
    let asked = annotations.get(REMOVE_ANNOTATION).is_some_and(|value| value == "true");
    match annotations.get(REMOVED_ANNOTATION).filter(|member| !member.is_empty()) {
        Some(removed) if annotations.get(MEMBER_ANNOTATION).is_none_or(|member| member == removed) => {
            Removal::Done
        }
        None if asked => Removal::Asked,
        Some(_) | None => Removal::NotAsked,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_is_done_when_k3s_confirms_it_for_the_current_member() {
        for (annotations, expected) in [
            (vec![(MEMBER_ANNOTATION, "cp1-aaaa")], Removal::NotAsked),
            (vec![(MEMBER_ANNOTATION, "cp1-aaaa"), (REMOVE_ANNOTATION, "true")], Removal::Asked),
            (
                vec![(MEMBER_ANNOTATION, "cp1-aaaa"), (REMOVE_ANNOTATION, "true"), (REMOVED_ANNOTATION, "")],
                Removal::Asked,
            ),
            (
                vec![
                    (MEMBER_ANNOTATION, "cp1-aaaa"),
                    (REMOVE_ANNOTATION, "true"),
                    (REMOVED_ANNOTATION, "cp1-aaaa"),
                ],
                Removal::Done,
            ),
            (vec![(REMOVE_ANNOTATION, "true"), (REMOVED_ANNOTATION, "cp1-aaaa")], Removal::Done),
            (vec![(REMOVED_ANNOTATION, "cp1-aaaa")], Removal::Done),
            // It was removed before, and has joined again as another member.
            (
                vec![
                    (MEMBER_ANNOTATION, "cp1-bbbb"),
                    (REMOVE_ANNOTATION, "true"),
                    (REMOVED_ANNOTATION, "cp1-aaaa"),
                ],
                Removal::NotAsked,
            ),
            (vec![(MEMBER_ANNOTATION, "cp1-bbbb"), (REMOVED_ANNOTATION, "cp1-aaaa")], Removal::NotAsked),
        ] {
            let annotations =
                annotations.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
            assert_eq!(read_removal_state(&annotations), expected, "{annotations:?}");
        }
    }
}
