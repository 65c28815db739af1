//! The CustomResourceDefinitions, made from the types: structural schemas, rules in CEL, and columns for `kubectl get`.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;
use serde_json::json;

use super::Kind;
use super::kubernetes_cluster::KubernetesClusterSpec;
use super::kubernetes_cluster::KubernetesClusterStatus;
use super::machine::MachineSpec;
use super::machine::MachineStatus;
use super::nixos_configuration::NixosConfigurationSpec;
use super::nixos_configuration::NixosConfigurationStatus;

/// A column of `kubectl get`.
struct Column(&'static str, &'static str, &'static str);

/// A CEL rule that the API server checks, and the error message for a violation.
struct Rule(&'static str, &'static str);

const MACHINE_RULES: &[Rule] =
    &[Rule("has(self.hostname) || has(self.ipAddress)", "either hostname or ipAddress is needed")];

const CONFIGURATION_RULES: &[Rule] = &[Rule("has(self.machineRef)", "machineRef is required")];

const FILE_RULES: &[Rule] = &[
    Rule(
        "!self.path.startsWith('/') && !self.path.startsWith('~') && !('..' in self.path.split('/'))",
        "the path must be inside the repository",
    ),
    Rule("self.valueType != 'Inline' || has(self.inline)", "valueType Inline requires `inline`"),
    Rule("self.valueType != 'SecretRef' || has(self.secretRef)", "valueType SecretRef requires `secretRef`"),
];

const CLUSTER_RULES: &[Rule] = &[
    Rule(
        "has(self.controlPlane) && (has(self.controlPlane.machines) || has(self.controlPlane.machineSelector) || has(self.controlPlane.count))",
        "controlPlane needs machines, machineSelector or count",
    ),
    Rule(
        "!has(self.controlPlane) || !has(self.dataPlane) || !has(self.controlPlane.machines) || !has(self.dataPlane.machines) \
     || self.controlPlane.machines.all(name, !(name in self.dataPlane.machines))",
        "a machine cannot be both a control plane and a worker",
    ),
    Rule(
        "!has(self.procedure) || has(self.procedure.backup) == (self.procedure.action == 'Restore')",
        "procedure.backup is required for Restore, and not allowed for Recover",
    ),
];

/// Builds the CRD of a kind.
pub fn build_crd(kind: Kind) -> Value {
    let (short, columns): (&[&str], &[Column]) = match kind {
        Kind::Machine => (
            &["mach"],
            &[
                Column("Hostname", "string", ".spec.hostname"),
                Column("IP Address", "string", ".spec.ipAddress"),
                Column("Discoverable", "boolean", ".status.discoverable"),
                Column("Has Config", "boolean", ".status.hasConfiguration"),
                Column("Applied Config", "string", ".status.appliedConfiguration"),
                Column("Age", "date", ".metadata.creationTimestamp"),
            ],
        ),
        Kind::NixosConfiguration => (
            &["nixconf"],
            &[
                Column("Git Repo", "string", ".spec.gitRepo"),
                Column("Flake", "string", ".spec.flake"),
                Column("Target Machine", "string", ".spec.machineRef.name"),
                Column("Full Install", "boolean", ".spec.fullInstall"),
                Column("Applied Commit", "string", ".status.appliedCommit"),
                Column("Age", "date", ".metadata.creationTimestamp"),
            ],
        ),
        Kind::KubernetesCluster => (
            &["k8scluster", "kcluster"],
            &[
                Column("Phase", "string", ".status.phase"),
                Column("Control Plane", "string", ".status.controlPlaneReady"),
                Column("Data Plane", "string", ".status.dataPlaneReady"),
                Column("Kubeconfig", "string", ".status.kubeconfigSecret"),
                Column("Age", "date", ".metadata.creationTimestamp"),
            ],
        ),
    };
    let column = |Column(name, kind, path): &Column| json!({ "name": name, "type": kind, "jsonPath": path });
    let columns: Vec<Value> = columns.iter().map(column).collect();
    let row = kind.names();
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": format!("{}.{}", row.plural, row.group) },
        "spec": {
            "group": row.group,
            "scope": "Namespaced",
            "names": {
                "kind": row.kind,
                "listKind": format!("{}List", row.kind),
                "plural": row.plural,
                "singular": row.kind.to_lowercase(),
                "shortNames": short,
                "categories": ["nix8s"],
            },
            "versions": [{
                "name": super::VERSION,
                "served": true,
                "storage": true,
                "subresources": { "status": {} },
                "additionalPrinterColumns": columns,
                "schema": { "openAPIV3Schema": build_object_schema(kind) },
            }],
        },
    })
}

/// The schema of an object.
fn build_object_schema(kind: Kind) -> Value {
    let (mut spec, status, rules) = match kind {
        Kind::Machine => {
            (generate_schema::<MachineSpec>(), generate_schema::<MachineStatus>(), MACHINE_RULES)
        }
        Kind::NixosConfiguration => (
            generate_schema::<NixosConfigurationSpec>(),
            generate_schema::<NixosConfigurationStatus>(),
            CONFIGURATION_RULES,
        ),
        Kind::KubernetesCluster => (
            generate_schema::<KubernetesClusterSpec>(),
            generate_schema::<KubernetesClusterStatus>(),
            CLUSTER_RULES,
        ),
    };
    add_rules(&mut spec, rules);
    if let Some(file) = spec.pointer_mut("/properties/additionalFiles/items") {
        add_rules(file, FILE_RULES);
    }
    json!({
        "type": "object",
        "required": ["spec"],
        "properties": {
            "apiVersion": { "type": "string" },
            "kind": { "type": "string" },
            "metadata": { "type": "object" },
            "spec": spec,
            "status": status,
        },
    })
}

fn add_rules(schema: &mut Value, rules: &[Rule]) {
    let rules: Vec<Value> =
        rules.iter().map(|Rule(rule, message)| json!({ "rule": rule, "message": message })).collect();
    schema["x-kubernetes-validations"] = rules.into();
}

fn generate_schema<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft07().with(|settings| {
        settings.inline_subschemas = true;
        settings.meta_schema = None;
    });
    let mut schema = settings.into_generator().into_root_schema_for::<T>().to_value();
    make_structural(&mut schema);
    schema
}

/// Turns a JSON Schema into a structural schema, as the API server requires: one type for each value, no references, and no
/// `anyOf` or `oneOf`.
fn make_structural(schema: &mut Value) {
    let Value::Object(map) = schema else { return };
    // These are Rust's default values, which the API server would write into every object.
    map.remove("default");
    if let Some(default) = map.remove("x-default") {
        map.insert("default".to_owned(), default);
    }
    map.remove("title");
    // An absent field means the same as null.
    if let Some(Value::Array(types)) = map.get("type") {
        let one = types.iter().find(|name| **name != "null").cloned();
        map.insert("type".to_owned(), one.unwrap_or_default());
    }
    if let Some(Value::Array(choices)) = map.remove("anyOf") {
        let one = choices.into_iter().find(|choice| choice["type"] != "null");
        map.extend(one.and_then(|one| one.as_object().cloned()).into_iter().flatten().filter(|(key, _)| {
            // The field's description is more specific than the description of its type.
            key != "description"
        }));
        return make_structural(schema);
    }
    if let Some(Value::Array(choices)) = map.remove("oneOf") {
        let names: Vec<Value> = choices.iter().map(|choice| choice["const"].clone()).collect();
        map.insert("type".to_owned(), "string".into());
        map.insert("enum".to_owned(), names.into());
    }
    if let Some(Value::Array(names)) = map.get_mut("enum") {
        names.retain(|name| !name.is_null());
    }
    if map.get("format").is_some_and(|format| *format == "uint32") {
        map.insert("format".to_owned(), "int32".into());
    }
    for key in ["items", "additionalProperties"] {
        map.get_mut(key).into_iter().for_each(make_structural);
    }
    if let Some(Value::Object(properties)) = map.get_mut("properties") {
        properties.values_mut().for_each(make_structural);
    }
}

/// Collects the violations of the rules for structural schemas, as far as they can be checked without an API server.
#[cfg(test)]
fn collect_violations(schema: &serde_json::Map<String, Value>, path: &str, all: &mut Vec<String>) {
    const KNOWN: &[&str] = &[
        "type",
        "description",
        "properties",
        "required",
        "items",
        "additionalProperties",
        "enum",
        "format",
        "pattern",
        "minimum",
        "maximum",
        "minLength",
        "maxLength",
        "minItems",
        "maxItems",
        "default",
    ];
    for key in schema.keys().filter(|key| !KNOWN.contains(&key.as_str()) && !key.starts_with("x-kubernetes-"))
    {
        all.push(format!("{path}: {key}"));
    }
    if !schema.get("type").is_some_and(Value::is_string) {
        all.push(format!("{path}: it has no type"));
    }
    let below = schema.get("properties").and_then(Value::as_object);
    let items = ["items", "additionalProperties"].into_iter().filter_map(|key| Some((key, schema.get(key)?)));
    let below = below.into_iter().flatten().map(|(key, value)| (key.as_str(), value));
    for (key, value) in below.chain(items) {
        if let Some(map) = value.as_object() {
            collect_violations(map, &format!("{path}.{key}"), all);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_schema_is_structural() {
        let mut all = Vec::new();
        for kind in Kind::ALL {
            collect_violations(build_object_schema(kind).as_object().unwrap(), kind.names().kind, &mut all);
        }
        assert_eq!(all, Vec::<String>::new());
    }

    #[test]
    fn every_phase_is_in_the_schema() {
        use super::super::kubernetes_cluster::Phase;
        let schema = build_object_schema(Kind::KubernetesCluster);
        let phases = schema.pointer("/properties/status/properties/phase/enum").unwrap();
        let all: Vec<&str> = Phase::ALL.into_iter().map(Phase::as_str).collect();
        assert_eq!(*phases, json!(all));
    }
}
