//! Converts a configured cluster to custom resources, for `nix8s state push`. [`super::convert`] does the reverse.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::Kind;
use super::KubernetesCluster;
use super::VERSION;
use super::claim::assign_machines;
use super::convert;
use crate::config::input;
use crate::config::input::DocumentPart;
use crate::config::input::Source;
use crate::model::Cluster;
use crate::model::Machine;
use crate::model::MachineName;
use crate::model::Role;

/// Where a cluster is pushed to, and the data that the operator needs in addition to the configuration.
#[derive(Debug, Clone, Copy)]
pub struct Destination<'a> {
    /// The namespace of the resources.
    pub namespace: &'a str,
    /// The fields of a KubernetesCluster that name the repository with the configuration. `None` if the configuration is embedded
    /// in the resources.
    pub repository: Option<&'a Value>,
    /// The SSH host keys of the cluster's machines.
    pub host_keys: &'a BTreeMap<MachineName, String>,
}

/// The resources that describe a cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterResources {
    /// The Machine objects.
    pub machines: Vec<Value>,
    /// The KubernetesCluster object, which lists the machines by name.
    pub cluster: Value,
    /// The initial status of the KubernetesCluster, which records that the cluster already has these machines.
    pub status: Value,
}

/// Why resources cannot describe a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotConvertible {
    /// These keys name files, and there is no repository.
    Files(Vec<String>),
    /// The operator would refuse or change the cluster, for these reasons.
    Differs(Vec<String>),
}

/// The name of the Secret with the key that the machines of a cluster accept.
pub fn format_key_secret_name(cluster: &Cluster) -> String {
    format!("{}-ssh-key", cluster.name)
}

/// Builds the resources that describe a cluster. `document` is the configuration as the user wrote it.
///
/// # Errors
/// If the operator would not derive the same cluster from the resources.
pub fn build_resources(
    document: &Value,
    cluster: &Cluster,
    to: &Destination<'_>,
) -> Result<ClusterResources, NotConvertible> {
    let name = cluster.name.as_str();
    let mut spec = match to.repository {
        Some(repository) => repository.clone(),
        None => json!({ "configuration": extract_configuration(document, name)? }),
    };
    let mut all: Vec<&Machine> = cluster.machines.values().map(AsRef::as_ref).collect();
    all.sort_by_key(|machine| machine.name != cluster.ha.first_server);
    let of =
        |role| -> Vec<&str> { all.iter().filter(|it| it.role == role).map(|it| it.name.as_str()).collect() };
    let (control_planes, workers) = (of(Role::ControlPlane), of(Role::Worker));
    spec["controlPlane"] = json!({ "machines": control_planes });
    spec["dataPlane"] = json!({ "machines": workers });
    let machine = |machine: &&Machine| {
        build_resource(
            Kind::Machine,
            machine.name.as_str(),
            to.namespace,
            &build_machine_spec(cluster, machine, to),
        )
    };
    let described = ClusterResources {
        machines: all.iter().map(machine).collect(),
        cluster: build_resource(Kind::KubernetesCluster, name, to.namespace, &spec),
        status: json!({ "selectedControlPlaneMachines": control_planes, "selectedDataPlaneMachines": workers }),
    };
    let differences = list_differences(&described, cluster, to.repository.map(|_| document.clone()));
    if differences.is_empty() { Ok(described) } else { Err(NotConvertible::Differs(differences)) }
}

/// The configuration of one cluster, as `spec.configuration` has it.
fn extract_configuration(document: &Value, name: &str) -> Result<Value, NotConvertible> {
    let mut configuration = document.clone();
    let clusters = configuration.as_object_mut().and_then(|all| all.remove("clusters")).unwrap_or_default();
    let mut settings = clusters[name].clone();
    convert::remove_secret_storage_settings(&mut settings);
    let mut files = Vec::new();
    for (value, path) in [(&mut configuration, String::new()), (&mut settings, format!("clusters.{name}"))] {
        collect_file_settings(value, &path, &mut files);
    }
    configuration["cluster"] = settings;
    if files.is_empty() { Ok(configuration) } else { Err(NotConvertible::Files(files)) }
}

/// Removes `ssh.keyFile` and `ssh.passwordFile`, because machines accept the deploy key, and adds all other keys with a relative
/// path to `files`.
fn collect_file_settings(value: &mut Value, path: &str, files: &mut Vec<String>) {
    match value {
        Value::String(text) if text.starts_with("./") || text.starts_with("../") => {
            files.push(path.to_owned());
        }
        Value::Array(items) => items.iter_mut().for_each(|item| collect_file_settings(item, path, files)),
        Value::Object(map) => {
            if path.ends_with(".ssh") {
                map.retain(|key, _| key != "keyFile" && key != "passwordFile");
            }
            for (key, value) in map {
                collect_file_settings(value, format!("{path}.{key}").trim_start_matches('.'), files);
            }
        }
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Builds the spec of a Machine from the machine's resolved SSH settings.
fn build_machine_spec(cluster: &Cluster, machine: &Machine, to: &Destination<'_>) -> Value {
    let mut spec = json!({ "sshUser": machine.ssh.user, "sshKeySecretRef": { "name": format_key_secret_name(cluster) } });
    let mut ssh = Map::new();
    match (machine.ip, &machine.ssh.host) {
        (Some(ip), Some(host)) if *host == ip.to_string() => spec["ipAddress"] = json!(ip),
        (_, host) => spec["hostname"] = json!(host),
    }
    if let Some(key) = machine.ssh.host_key.as_ref().or(to.host_keys.get(&machine.name)) {
        spec["hostKey"] = json!(key);
    }
    ssh.extend((machine.ssh.port != 22).then(|| ("port".to_owned(), json!(machine.ssh.port))));
    ssh.extend(machine.ssh.jump.as_ref().map(|jump| ("jump".to_owned(), json!(jump))));
    if !ssh.is_empty() {
        spec["configuration"] = json!({ "ssh": ssh });
    }
    spec
}

/// Lists the differences between `cluster` and the cluster that the operator derives from the resources, apart from SSH
/// credentials and the storage of secrets.
fn list_differences(described: &ClusterResources, cluster: &Cluster, base: Option<Value>) -> Vec<String> {
    let machines =
        described.machines.iter().filter_map(|it| serde_json::from_value::<super::Machine>(it.clone()).ok());
    let machines = machines.map(|machine| (machine.metadata.name.clone(), machine)).collect();
    let mut resource = described.cluster.clone();
    resource["status"] = described.status.clone();
    let resource: KubernetesCluster = serde_json::from_value(resource).unwrap_or_default();
    let claim =
        assign_machines(&[&resource], &machines, &BTreeSet::new()).into_values().next().unwrap_or_default();
    let bytes = match convert::build_cluster_document(&resource, &claim, &machines, base) {
        Ok(document) => document.to_string().into_bytes(),
        Err(refusals) => return refusals.iter().map(ToString::to_string).collect(),
    };
    let fleet =
        input::load(&[Source { name: "nix8s.yaml".to_owned(), at: DocumentPart::Document, bytes }]).fleet;
    let after = fleet.and_then(|mut fleet| fleet.clusters.remove(&cluster.name));
    let comparable = |machine: &Machine| {
        let mut machine = machine.clone();
        (machine.ssh.key_file, machine.ssh.password_file, machine.ssh.host_key) = (None, None, None);
        serde_json::to_value(machine).unwrap_or_default()
    };
    let differs = |machine: &Machine| {
        let Some(other) = after.as_ref().and_then(|after| after.machines.get(&machine.name)) else {
            return Some(format!(
                "{} would be left out: it is neither a control plane nor a worker",
                machine.name
            ));
        };
        let (before, after) = (comparable(machine), comparable(other));
        let key = before.as_object()?.keys().find(|key| before[*key] != after[*key])?;
        Some(format!("{}: `{key}` would be {} instead of {}", machine.name, after[key], before[key]))
    };
    cluster.machines.values().filter_map(|machine| differs(machine)).collect()
}

fn build_resource(kind: Kind, name: &str, namespace: &str, spec: &Value) -> Value {
    let row = kind.names();
    json!({
        "apiVersion": format!("{}/{VERSION}", row.group),
        "kind": row.kind,
        "metadata": { "name": name, "namespace": namespace },
        "spec": spec,
    })
}
