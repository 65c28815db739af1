//! Builds the child NixosConfiguration of each machine of a cluster, for users and dashboards that come from the NIO operator.
//! These objects have no control loop of their own: the cluster's loop deploys the machines.

use jiff::Timestamp;
use nix8s_core::operator::CLUSTER_LABEL;
use nix8s_core::operator::Kind;
use nix8s_core::operator::KubernetesCluster;
use nix8s_core::operator::NixosConfiguration;
use nix8s_core::operator::ROLE_LABEL;
use nix8s_core::operator::VERSION;
use nix8s_core::operator::condition::Finding;
use nix8s_core::operator::condition::update_conditions;
use nix8s_core::operator::nixos_configuration::LocalRef;
use nix8s_core::operator::nixos_configuration::NixosConfigurationSpec;
use nix8s_core::operator::nixos_configuration::NixosConfigurationStatus;
use nix8s_core::operator::status::format_configuration_name;
use serde_json::Value;
use serde_json::json;

/// Builds the spec of a machine's NixosConfiguration.
pub fn build_spec(cluster: &KubernetesCluster, machine: &str) -> NixosConfigurationSpec {
    let spec = &cluster.spec;
    NixosConfigurationSpec {
        git_repo: spec.git_repo.clone(),
        // Without a `gitRef`, the API server would fill in a default branch.
        git_ref: Some(spec.git_ref.clone().unwrap_or_else(|| "HEAD".to_owned())),
        flake: Some(format!("#{machine}")),
        on_remove_flake: Some("#minimal".to_owned()),
        configuration_subdir: spec.configuration_subdir.clone().filter(|subdir| !subdir.is_empty()),
        credentials_ref: spec.credentials_ref.clone(),
        full_install: true,
        machine_ref: LocalRef { name: machine.to_owned() },
        additional_files: Vec::new(),
    }
}

/// Builds a machine's NixosConfiguration for server-side apply.
pub fn build_object(cluster: &KubernetesCluster, machine: &str, role: &str) -> Value {
    let row = Kind::NixosConfiguration.names();
    let owner = Kind::KubernetesCluster.names();
    let metadata = &cluster.metadata;
    json!({
        "apiVersion": format!("{}/{VERSION}", row.group),
        "kind": row.kind,
        "metadata": {
            "name": format_configuration_name(&metadata.name, machine),
            "namespace": metadata.namespace,
            "labels": { CLUSTER_LABEL: metadata.name, ROLE_LABEL: role },
            "ownerReferences": [{
                "apiVersion": format!("{}/{VERSION}", owner.group),
                "kind": owner.kind,
                "name": metadata.name,
                "uid": metadata.uid,
                "controller": true,
                "blockOwnerDeletion": true,
            }],
        },
        "spec": build_spec(cluster, machine),
    })
}

/// Whether the spec fields that the operator sets have the wanted values. Other clients may set other fields.
pub fn is_up_to_date(child: &NixosConfiguration, cluster: &KubernetesCluster, machine: &str) -> bool {
    let json = |spec: &NixosConfigurationSpec| serde_json::to_value(spec).unwrap_or_default();
    let (is, wanted) = (json(&child.spec), json(&build_spec(cluster, machine)));
    wanted.as_object().is_some_and(|wanted| wanted.iter().all(|(key, value)| is.get(key) == Some(value)))
}

/// Whether an object belongs to this cluster.
pub fn belongs_to_cluster(child: &NixosConfiguration, cluster: &str) -> bool {
    child.metadata.labels.get(CLUSTER_LABEL).is_some_and(|owner| owner == cluster)
}

/// Builds the status of a machine's NixosConfiguration. `has` is the commit that the machine runs, once that commit is applied.
pub fn build_status(
    child: &NixosConfiguration,
    has: Option<&str>,
    now: Timestamp,
) -> NixosConfigurationStatus {
    let before = &child.status;
    let mut status = before.clone();
    status.target_machine = Some(child.spec.machine_ref.name.clone());
    let finding = match has {
        Some(commit) => {
            status.record_applied(commit, &child.spec, now);
            Finding::new("Applied", true, "Success", "")
        }
        None => Finding::new("Applied", false, "Changing", "See the cluster's conditions for progress."),
    };
    status.conditions = update_conditions(&before.conditions, vec![finding], child.metadata.generation, now);
    status
}
