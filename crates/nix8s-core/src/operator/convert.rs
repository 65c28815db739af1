//! Converts custom resources to the same configuration document that the command line uses.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::net::Ipv4Addr;

use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::KubernetesCluster;
use super::Machine;
use super::claim::Claim;
use super::machine::MachineSpec;
use super::pod;
use crate::config::export::nix;
use crate::config::input;
use crate::config::input::DocumentPart;
use crate::config::input::Source;
use crate::model::setting::form;
use crate::model::setting::form::Form;
use crate::value::syntax::Diagnostic;
use crate::value::syntax::Severity;
use crate::value::syntax::json::merge_into;

/// An invalid value in a custom resource, with the path of its field.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Refusal {
    /// The object with the field, such as `Machine cp1`. `None` means the object that is being converted.
    pub object: Option<String>,
    /// The field, such as `spec.ipAddress`.
    pub path: String,
    /// What is wrong with the value.
    pub message: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(object) = &self.object {
            write!(f, "{object}: ")?;
        }
        write!(f, "{}: {}", self.path, self.message)
    }
}

/// The subdirectory of the project directory that holds the private keys of machines. All other files in this subdirectory are
/// deleted, so it has a name that repositories do not use.
pub const KEYS_DIRECTORY: &str = "nix8s.keys";

/// Converts a cluster to the document that nix8s.yaml would hold. `base` is the configuration from the cluster's flake, if there
/// is one.
///
/// # Errors
/// Returns every invalid value.
pub fn build_cluster_document(
    cluster: &KubernetesCluster,
    claim: &Claim,
    machines: &BTreeMap<String, Machine>,
    base: Option<Value>,
) -> Result<Value, Vec<Refusal>> {
    let name = &cluster.metadata.name;
    let mut refusals = Vec::new();
    check_form(&form::LABEL, name, "metadata.name", &mut refusals);
    let mut written = cluster.spec.configuration.clone();
    if written.contains_key("clusters") {
        let message = "put this cluster's settings under `cluster`, and create a KubernetesCluster for each other cluster";
        refusals.push(Refusal::new("spec.configuration.clusters", message));
    }
    let settings = written.remove("cluster").unwrap_or_else(|| json!({}));
    let is_own = base.is_none();
    let mut document = base.unwrap_or_else(|| json!({ "provisioning": { "nixos-anywhere": {} } }));
    // The repository's other clusters have their own KubernetesCluster, or are not managed by the operator.
    if let Some(all) = document.get_mut("clusters").and_then(Value::as_object_mut) {
        all.retain(|other, _| other == name);
    }
    merge_into(&mut document, Value::Object(written));
    merge_into(&mut document, json!({ "clusters": { name.as_str(): settings } }));
    // The resources decide which machines the cluster has. Other members in the configuration are left out.
    let described =
        document["clusters"][name].as_object_mut().and_then(|settings| settings.remove("members"));
    let described = described.as_ref().and_then(Value::as_object).cloned().unwrap_or_default();
    let key_of = |machine: &str| find_member_key(&described, name, machine);
    let mut members = Map::new();
    let roles = [("control-plane", &claim.control_planes), ("worker", &claim.workers)];
    for (role, chosen) in roles {
        for name in &chosen.machines {
            let Some(machine) = machines.get(name) else {
                // A deleted cluster does not need the object: the cluster's state still has the machine's SSH settings.
                if !cluster.is_being_deleted() {
                    let message = "this machine is still in the cluster, but its Machine object is gone: create the object again. \
                                   To remove the machine, delete the object afterwards";
                    let refusal = Refusal::new("metadata.name", message);
                    refusals.push(Refusal { object: Some(format!("Machine {name}")), ..refusal });
                }
                continue;
            };
            refusals.extend(check_machine_spec(name, &machine.spec));
            let mut member = build_member(name, &machine.spec);
            member.insert("role".to_owned(), role.into());
            let key = key_of(name);
            let mut whole = described.get(&key).cloned().unwrap_or_default();
            merge_into(&mut whole, member.into());
            // A repository chooses the disks of its machines itself.
            if let Some(member) = whole.as_object_mut().filter(|_| is_own) {
                set_default_disk(member, machine);
            }
            members.insert(key, whole);
        }
    }
    if !refusals.is_empty() {
        return Err(refusals);
    }
    let mut settings = json!({ "members": members });
    if let Some(first) = claim.control_planes.machines.first() {
        settings["ha"] = json!({ "firstServer": key_of(first) });
    }
    merge_into(&mut document, json!({ "clusters": { name.as_str(): settings } }));
    validate_document(document, name)
}

/// Finds the key of a machine in a configuration's `members`. Falls back to the machine's name.
fn find_member_key(members: &Map<String, Value>, cluster: &str, machine: &str) -> String {
    let is_it = |(key, member): &(&String, &Value)| match member["name"].as_str() {
        Some(name) => name == machine,
        None => format!("{cluster}-{key}") == machine,
    };
    let other = members.iter().find(is_it).filter(|_| !members.contains_key(machine));
    other.map_or(machine, |(key, _)| key).to_owned()
}

/// Removes `secrets.file` and `secrets.provider` from a cluster's settings, because the operator has its own file and key.
pub(super) fn remove_secret_storage_settings(settings: &mut Value) {
    if let Some(secrets) = settings.get_mut("secrets").and_then(Value::as_object_mut) {
        secrets.retain(|key, _| !["file", "provider"].contains(&key.as_str()));
    }
}

/// Adds the operator's defaults to a document, and returns the document if it is valid.
pub(super) fn validate_document(mut document: Value, name: &str) -> Result<Value, Vec<Refusal>> {
    remove_secret_storage_settings(&mut document["clusters"][name]);
    // The operator cannot prompt a user, so interruptions wait for the approval annotation, unless `policy` allows them.
    let mut with_defaults = json!({ "policy": { "interrupt": false } });
    merge_into(&mut with_defaults, document);
    let document = with_defaults;
    let bytes = document.to_string().into_bytes();
    let loaded = input::load(&[Source { name: "nix8s.yaml".to_owned(), at: DocumentPart::Document, bytes }]);
    let problems = loaded.diagnostics.iter().filter(|problem| problem.severity == Severity::Error);
    let mut refusals: Vec<Refusal> = problems.map(|problem| convert_to_refusal(problem, name)).collect();
    let made = loaded.fleet.iter().flat_map(|fleet| fleet.clusters.values());
    refusals.extend(
        made.flat_map(|cluster| pod::check_forbidden_settings(cluster))
            .map(|message| Refusal::new("spec.configuration", message)),
    );
    if refusals.is_empty() { Ok(document) } else { Err(refusals) }
}

/// Builds the document with which machines are only observed: a cluster named [`INVENTORY_CLUSTER`], in which no machine has a role.
/// Machines with invalid values are left out, and are returned with their errors.
pub fn build_inventory(machines: &BTreeMap<String, Machine>) -> (Value, BTreeMap<String, Vec<Refusal>>) {
    let (mut members, mut left_out) = (Map::new(), BTreeMap::new());
    let mut taken: BTreeMap<String, &String> = BTreeMap::new();
    for (name, machine) in machines {
        let mut refusals = check_machine_spec(name, &machine.spec);
        let address = machine.spec.ip_address.as_ref().or(machine.spec.hostname.as_ref());
        match address {
            None => refusals.push(Refusal::new("spec.ipAddress", "set either ipAddress or hostname")),
            Some(address) => {
                if let Some(other) = taken.get(address) {
                    let message = format!("the Machine {other} already has the address {address}");
                    refusals.push(Refusal::new("spec.ipAddress", message));
                }
                taken.entry(address.clone()).or_insert(name);
            }
        }
        let mut configuration = machine.spec.configuration.clone();
        configuration.retain(|key, _| key == "ssh");
        let has_settings = !configuration.is_empty();
        let mut member = build_member(name, &MachineSpec { configuration, ..machine.spec.clone() });
        member.insert("role".to_owned(), "none".into());
        // A mistake in one machine must not prevent the observation of the other machines.
        if refusals.is_empty() && has_settings {
            refusals.extend(
                validate_document(build_inventory_document(&json!({ name: member })), INVENTORY_CLUSTER)
                    .err()
                    .unwrap_or_default(),
            );
        }
        if refusals.is_empty() {
            members.insert(name.clone(), member.into());
        } else {
            let own = refusals.into_iter().map(|refusal| Refusal { object: None, ..refusal });
            left_out.insert(name.clone(), own.collect());
        }
    }
    (build_inventory_document(&members.into()), left_out)
}

fn build_inventory_document(members: &Value) -> Value {
    json!({ "clusters": { INVENTORY_CLUSTER: { "members": members } }, "provisioning": { "manual": {} } })
}

/// The name of the pseudo-cluster through which all machines of a namespace are observed.
pub const INVENTORY_CLUSTER: &str = "inventory";

/// The file `cluster.nix` for a flake: names and addresses by role, as the NICO operator's flakes read them.
pub fn render_cluster_nix(
    cluster: &KubernetesCluster,
    claim: &Claim,
    machines: &BTreeMap<String, Machine>,
    committed_vip: Option<Ipv4Addr>,
) -> String {
    let all = |names: &[String]| -> Vec<Value> {
        let of = |name: &String| {
            let spec = &machines.get(name)?.spec;
            Some(json!({ "name": name, "ip": spec.ip_address.as_ref().or(spec.hostname.as_ref())? }))
        };
        names.iter().filter_map(of).collect()
    };
    let mut value = json!({
        "name": cluster.metadata.name,
        "controlPlane": all(&claim.control_planes.machines),
        "workers": all(&claim.workers.machines),
    });
    // A committed virtual IP in another network is just the example value of a template.
    let first = value["controlPlane"][0]["ip"].as_str().and_then(|ip| ip.parse::<Ipv4Addr>().ok());
    if let Some(vip) =
        committed_vip.filter(|vip| first.is_some_and(|ip| ip.octets()[..3] == vip.octets()[..3]))
    {
        value["vip"] = vip.to_string().into();
    }
    let configured = cluster.spec.configuration.get("cluster");
    if let Some(vip) = configured.and_then(|settings| settings.pointer("/ha/vip")) {
        value["vip"] = vip.clone();
    }
    format!("# Written by nix8s from the KubernetesCluster.\n{}\n", nix::format_expression(&value, 0))
}

/// Turns the document of a deleted cluster into a document that gives its machines the flake's system `minimal`.
pub fn release_members(document: &mut Value, cluster: &str) {
    let Some(settings) = document["clusters"][cluster].as_object_mut() else { return };
    settings.retain(|key, _| {
        ["systemsFrom", "distribution", "version", "secrets", "members", "build"].contains(&key.as_str())
    });
    settings.insert("gates".to_owned(), json!({ "soak": "0s" }));
    // The machines run nothing any more, and a failure on one machine must not hold back the others.
    settings.insert(
        "upgrade".to_owned(),
        json!({ "strategy": "parallel", "pause": "0s", "failureBudget": 100_000 }),
    );
    for member in
        settings.get_mut("members").and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut)
    {
        member["role"] = "none".into();
    }
}

impl Refusal {
    /// Creates a refusal for a field of the object that is being converted.
    pub fn new(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self { object: None, path: path.into(), message: message.into() }
    }
}

pub(super) fn check_form(form: &Form, text: &str, path: &str, refusals: &mut Vec<Refusal>) {
    if (form.check)(text).is_err() {
        let shown: String = text.chars().take(80).collect();
        refusals.push(Refusal::new(path, format!("{shown:?} is not {}", form.what)));
    }
}

/// Lists the invalid values in a Machine's spec.
pub(super) fn check_machine_spec(name: &str, spec: &MachineSpec) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    check_form(&form::LABEL, name, "metadata.name", &mut refusals);
    let fields = [
        (&spec.hostname, &form::HOST, "spec.hostname"),
        (&spec.ip_address, &form::IP, "spec.ipAddress"),
        (&spec.mac_address, &form::MAC, "spec.macAddress"),
        (&spec.ssh_user, &form::USER, "spec.sshUser"),
        (&spec.host_key, &form::PUBLIC_KEY, "spec.hostKey"),
    ];
    for (value, form, path) in fields {
        value.iter().for_each(|value| check_form(form, value, path, &mut refusals));
    }
    refusals
        .into_iter()
        .map(|refusal| Refusal { object: Some(format!("Machine {name}")), ..refusal })
        .collect()
}

/// Converts a Machine's spec to an entry of `members`.
pub(super) fn build_member(name: &str, spec: &MachineSpec) -> Map<String, Value> {
    let mut member = Value::Object(spec.configuration.clone());
    merge_into(&mut member, json!({ "name": name }));
    let host = spec.hostname.as_deref();
    let is_address = host.is_some_and(|host| host.parse::<IpAddr>().is_ok());
    match (spec.ip_address.as_deref(), host) {
        (Some(ip), _) => merge_into(&mut member, json!({ "ip": ip })),
        (None, Some(host)) if is_address => merge_into(&mut member, json!({ "ip": host })),
        (None, Some(host)) => merge_into(&mut member, json!({ "ssh": { "host": host } })),
        (None, None) => {}
    }
    let ssh = [("user", &spec.ssh_user), ("hostKey", &spec.host_key)];
    for (key, value) in ssh.iter().filter_map(|(key, value)| Some((key, value.as_ref()?))) {
        merge_into(&mut member, json!({ "ssh": { *key: value } }));
    }
    let is_root = spec.ssh_user.as_deref().is_none_or(|user| user == "root");
    if !is_root && member["ssh"].get("sudo").is_none() {
        // The operator cannot prompt for a password.
        merge_into(&mut member, json!({ "ssh": { "sudo": "passwordless" } }));
    }
    if spec.ssh_key_secret_ref.is_some() {
        merge_into(&mut member, json!({ "ssh": { "keyFile": format!("./{KEYS_DIRECTORY}/{name}") } }));
    }
    if spec.ssh_password_secret_ref.is_some() {
        merge_into(
            &mut member,
            json!({ "ssh": { "passwordFile": format!("./{KEYS_DIRECTORY}/{}", format_password_file_name(name)) } }),
        );
    }
    if let Some(mac) = &spec.mac_address {
        merge_into(&mut member, json!({ "network": { "mac": mac } }));
    }
    match member {
        Value::Object(member) => member,
        _ => Map::new(),
    }
}

/// The name of the file with a machine's password. It cannot collide with a key file, because machine names have no dots.
pub fn format_password_file_name(machine: &str) -> String {
    format!("{machine}.password")
}

/// Sets the system disk of a member without disk settings to the disk that was chosen when the machine first answered.
pub(super) fn set_default_disk(member: &mut Map<String, Value>, machine: &Machine) {
    let says = ["install", "disko", "node"].iter().any(|key| member.contains_key(*key));
    if let Some(disk) = machine.status.hardware_facts.get(SYSTEM_DISK_FACT).filter(|_| !says) {
        member.insert("install".to_owned(), json!({ "disk": disk }));
    }
}

/// The key in `status.hardwareFacts` that names the system disk.
pub const SYSTEM_DISK_FACT: &str = "systemDisk";

/// Converts a diagnostic of the document to a refusal for the resource field that the value came from.
fn convert_to_refusal(problem: &Diagnostic, cluster: &str) -> Refusal {
    const FIELDS: &[(&str, &str)] = &[
        ("ip", "spec.ipAddress"),
        ("name", "metadata.name"),
        ("ssh.host", "spec.hostname"),
        ("ssh.user", "spec.sshUser"),
        ("ssh.hostKey", "spec.hostKey"),
        ("network.mac", "spec.macAddress"),
    ];
    let message = match &problem.help {
        Some(help) => format!("{}; {help}", problem.message),
        None => problem.message.clone(),
    };
    let below = |path: &str, prefix: &str| {
        let rest = path.strip_prefix(prefix)?;
        rest.is_empty().then(String::new).or_else(|| rest.strip_prefix('.').map(str::to_owned))
    };
    let Some(rest) = below(&problem.path, &format!("clusters.{cluster}")) else {
        return Refusal::new(
            join_path("spec.configuration", &problem.path),
            message.replace("clusters.NAME.", "cluster."),
        );
    };
    let Some(member) = below(&rest, "members").filter(|member| !member.is_empty()) else {
        return Refusal::new(join_path("spec.configuration.cluster", &rest), message);
    };
    let (name, key) = member.split_once('.').unwrap_or((&member, ""));
    let field = FIELDS.iter().find(|(from, _)| *from == key).map(|(_, field)| (*field).to_owned());
    let path = field.unwrap_or_else(|| join_path("spec.configuration", key));
    Refusal { object: Some(format!("Machine {name}")), path, message }
}

fn join_path(path: &str, key: &str) -> String {
    if key.is_empty() { path.to_owned() } else { format!("{path}.{key}") }
}
