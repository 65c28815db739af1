//! Prevents a kubeadm etcd member that has lost its data from starting a new cluster.
//!
//! `kubeadm init` and `kubeadm upgrade` write a manifest that makes this member the only member of a new cluster (kubeadm,
//! phases/etcd/local.go). etcd ignores that setting while it has data. Without data, etcd would serve an empty cluster. The first
//! member would also get its old id again, and would mix its new writes with the log of the other members.
//! `--initial-cluster-state=existing` makes etcd stop instead.

use nix8s_core::value::syntax::json::convert_with_nulls;
use nix8s_core::value::syntax::parse::parse_source;
use nix8s_core::value::syntax::report::Report;
use serde_json::Value;
use serde_json::json;

use crate::error::NodeError;
use crate::failed;
use crate::machine::Machine;

/// The manifest from which kubeadm's kubelet starts etcd.
pub const MANIFEST: &str = "/etc/kubernetes/manifests/etcd.yaml";

/// The script that runs `kubeadm init`, and then restarts etcd with `--initial-cluster-state=existing`, which etcd cannot have at
/// its first start.
pub const INIT: &str = include_str!("init.sh");

/// The name of the etcd flag, without the leading hyphens.
const FLAG: &str = "initial-cluster-state";

/// Adds the flag to the ConfigMap from which `kubeadm upgrade` writes the manifests of all control planes.
pub fn prepare_upgrade(machine: &Machine) -> Result<(), NodeError> {
    if !machine.resolve_path(MANIFEST).exists() {
        return Ok(());
    }
    let kubectl = |verb, more: [&str; 2]| {
        let own = ["kubectl", "--kubeconfig=/etc/kubernetes/admin.conf", "--request-timeout=30s", verb];
        let object = ["--namespace=kube-system", "configmap/kubeadm-config"];
        machine.capture_stdout(&[&own[..], &object, &more].concat()).ok_or_else(|| {
            failed(format!("kubectl could not {verb} the ConfigMap kubeadm-config in kube-system"))
        })
    };
    let text = kubectl("get", ["--output", "jsonpath={.data.ClusterConfiguration}"])?;
    let Some(changed) = add_cluster_state_flag(parse_configuration(&text)?) else { return Ok(()) };
    // JSON is valid YAML, and kubeadm rewrites the ConfigMap in its own style after the upgrade.
    let patch = json!({ "data": { "ClusterConfiguration": format!("{changed:#}") } });
    kubectl("patch", ["--patch", &patch.to_string()]).map(drop)
}

/// Parses a ClusterConfiguration. A YAML library for serde would make this program larger than its limit of 6 MB.
fn parse_configuration(text: &str) -> Result<Value, NodeError> {
    let mut report = Report::for_files(vec![None]);
    let tree = parse_source(0, text.as_bytes(), &mut report).filter(|_| report.is_clean());
    tree.as_ref().map(convert_with_nulls).ok_or_else(|| {
        let problems: Vec<String> =
            report.into_diagnostics().into_iter().map(|found| found.message).collect();
        failed(format!("the ConfigMap kubeadm-config has no ClusterConfiguration: {}", problems.join("; ")))
    })
}

/// Adds the flag to a ClusterConfiguration; `None` if the flag is already set, or if etcd is not local.
fn add_cluster_state_flag(mut configuration: Value) -> Option<Value> {
    let is_list = configuration["apiVersion"] != "kubeadm.k8s.io/v1beta3";
    let local = configuration.pointer_mut("/etcd/local")?.as_object_mut()?;
    match local.entry("extraArgs").or_insert_with(|| if is_list { json!([]) } else { json!({}) }) {
        Value::Array(flags) if flags.iter().all(|flag| flag["name"] != FLAG) => {
            flags.push(json!({ "name": FLAG, "value": "existing" }));
        }
        Value::Object(flags) if !flags.contains_key(FLAG) => {
            flags.insert(FLAG.to_owned(), json!("existing"));
        }
        _ => return None,
    }
    Some(configuration)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(version: &str, etcd: &Value) -> Value {
        json!({ "apiVersion": format!("kubeadm.k8s.io/{version}"), "etcd": etcd })
    }

    #[test]
    fn the_flag_is_added_once_in_the_format_of_the_configuration() {
        let own = json!({ "name": "quota-backend-bytes", "value": "8589934592" });
        for (version, before, after) in [
            ("v1beta4", json!({}), json!([{ "name": FLAG, "value": "existing" }])),
            ("v1beta4", json!({ "extraArgs": [own] }), json!([own, { "name": FLAG, "value": "existing" }])),
            ("v1beta3", json!({}), json!({ FLAG: "existing" })),
        ] {
            let changed =
                add_cluster_state_flag(configuration(version, &json!({ "local": before }))).unwrap();
            assert_eq!(changed["etcd"]["local"]["extraArgs"], after);
            assert_eq!(add_cluster_state_flag(changed), None);
        }
    }

    #[test]
    fn the_yaml_of_kubeadm_is_read_unchanged_and_broken_yaml_is_refused() {
        let text = "apiServer: {}\netcd:\n  local:\n    extraArgs:\n    - name: quota\n      value: \"8\"\ndns: null\n";
        let local = json!({ "extraArgs": [{ "name": "quota", "value": "8" }] });
        let expected = json!({ "apiServer": {}, "etcd": { "local": local }, "dns": null });
        assert_eq!(parse_configuration(text).unwrap(), expected);
        let error = parse_configuration("etcd: [").unwrap_err().to_string();
        assert!(error.contains("has no ClusterConfiguration"), "{error}");
    }

    #[test]
    fn an_external_etcd_is_left_alone() {
        assert_eq!(add_cluster_state_flag(configuration("v1beta4", &json!({ "external": {} }))), None);
    }
}
