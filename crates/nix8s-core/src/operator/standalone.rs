//! A NixosConfiguration that belongs to no cluster: the system of one machine, defined by the user's own flake. nix8s manages it
//! as a cluster of one machine without Kubernetes.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Map;
use serde_json::Value;
use serde_json::json;

use super::CLUSTER_LABEL;
use super::Kind;
use super::Machine;
use super::NixosConfiguration;
use super::advice;
use super::condition::Finding;
use super::condition::Truth;
use super::condition::update_conditions;
use super::convert;
use super::convert::Refusal;
use super::nixos_configuration::AdditionalFile;
use super::nixos_configuration::NixosConfigurationStatus;
use super::nixos_configuration::ValueType;
use super::status;
use super::status::ClusterObservation;
use crate::planner::plan::Wait;
use crate::state::effect::Stage;
use crate::value::syntax::json::merge_into;

/// A placeholder for the Kubernetes version, which every configuration needs. Kubernetes is not installed.
pub const PLACEHOLDER_VERSION: &str = "1.34";

/// Whether a user has created this NixosConfiguration. The operator creates the others, for information only.
pub fn is_standalone(configuration: &NixosConfiguration) -> bool {
    !configuration.metadata.labels.contains_key(CLUSTER_LABEL)
}

/// Why a configuration cannot claim its machine. If several configurations name the same machine, the oldest wins.
pub fn check_machine_ref<'a>(
    own: &NixosConfiguration,
    all: impl Iterator<Item = &'a NixosConfiguration>,
    machines: &BTreeMap<String, Machine>,
) -> Option<Refusal> {
    let name = &own.spec.machine_ref.name;
    let age = |it: &NixosConfiguration| (it.metadata.creation_timestamp, it.metadata.name.clone());
    let others = all.filter(|it| is_standalone(it) && it.spec.machine_ref.name == *name);
    let first = others.min_by_key(|it| age(it)).filter(|first| age(first) < age(own));
    let machine = machines.get(name);
    let message = match (machine, first, machine.and_then(|machine| machine.status.claimed_by.as_ref())) {
        (None, _, _) => format!("there is no Machine {name}"),
        (_, Some(first), _) => {
            format!("{name} has the NixosConfiguration {} already", first.metadata.name)
        }
        (_, None, Some(cluster)) => format!("{name} belongs to the cluster {cluster}"),
        (_, None, None) => return None,
    };
    Some(Refusal::new("spec.machineRef.name", message))
}

/// The name under `nixosConfigurations` of the system that the machine should run now; `None` if the machine keeps its system.
pub fn find_flake_output(configuration: &NixosConfiguration) -> Option<String> {
    let spec = &configuration.spec;
    let named = match configuration.is_being_deleted() {
        true => spec.on_remove_flake.as_deref()?,
        false => spec.flake.as_deref().unwrap_or(&spec.machine_ref.name),
    };
    let name = named.rsplit('#').next().unwrap_or(named);
    let name = name.strip_prefix("nixosConfigurations.").unwrap_or(name);
    Some(name.trim_matches(['"', '\'']).to_owned())
}

/// Chooses the provisioner: nixos-anywhere for `fullInstall`, and otherwise nixos-rebuild, which only switches the system. A
/// deleted configuration also uses nixos-rebuild, so that the machine's final system needs no disk layout.
pub fn choose_provisioner(configuration: &NixosConfiguration) -> &'static str {
    let installs = configuration.spec.full_install && !configuration.is_being_deleted();
    if installs { "nixos-anywhere" } else { "nixos-rebuild" }
}

/// Reads the content of an additional file. `secret` is the data of the Secret that the file refers to.
///
/// # Errors
/// If the source of the content is missing.
pub fn read_file_content(
    file: &AdditionalFile,
    machine: Option<&Machine>,
    secret: Option<&BTreeMap<String, crate::value::redacted::Redacted>>,
) -> Result<crate::value::redacted::Redacted, String> {
    match file.value_type {
        ValueType::Inline => {
            let text = file.inline.clone().ok_or("`inline` is missing: set it to the file's content")?;
            Ok(text.into())
        }
        ValueType::NixosFacter => {
            let facts =
                machine.map(|machine| &machine.status.hardware_facts).filter(|facts| !facts.is_empty());
            let facts = facts.ok_or("the machine has not reported its hardware yet")?;
            Ok(serde_json::to_string_pretty(facts).expect("it was JSON").into())
        }
        ValueType::SecretRef => {
            let wanted = file
                .secret_ref
                .as_ref()
                .ok_or("`secretRef` is missing: set it to the Secret with the file's content")?;
            let data = secret.ok_or_else(|| format!("there is no Secret {}", wanted.name))?;
            let found = match &wanted.key {
                Some(key) => data.get(key),
                None => data.values().next(),
            };
            let key = wanted.key.as_deref().unwrap_or("content");
            found.cloned().ok_or_else(|| format!("the Secret {} has no {key}", wanted.name))
        }
    }
}

/// Settings of a Machine that configure the connection, and not the system.
const CONNECTION_KEYS: [&str; 2] = ["ssh", "skip"];

/// Converts a configuration to the document that nix8s.yaml would hold. `base` holds the settings from the configuration's
/// flake, and is `None` if the machine is simulated or keeps its system.
///
/// # Errors
/// Returns every invalid value.
pub fn build_document(
    configuration: &NixosConfiguration,
    machines: &BTreeMap<String, Machine>,
    base: Option<Value>,
) -> Result<Value, Vec<Refusal>> {
    let (name, spec) = (&configuration.metadata.name, &configuration.spec);
    let machine_name = &spec.machine_ref.name;
    let mut refusals = Vec::new();
    convert::check_form(&crate::model::setting::form::LABEL, name, "metadata.name", &mut refusals);
    let mut members = Map::new();
    if let Some(machine) = machines.get(machine_name) {
        refusals.extend(convert::check_machine_spec(machine_name, &machine.spec));
        let others = machine.spec.configuration.keys().filter(|key| !CONNECTION_KEYS.contains(&key.as_str()));
        for key in others.filter(|_| base.is_some()) {
            let message = "the flake defines this machine's system: move this setting into the flake";
            let refusal = Refusal::new(format!("spec.configuration.{key}"), message);
            refusals.push(Refusal { object: Some(format!("Machine {machine_name}")), ..refusal });
        }
        let mut member = convert::build_member(machine_name, &machine.spec);
        member.insert("role".to_owned(), "none".into());
        if base.is_none() {
            convert::set_default_disk(&mut member, machine);
        }
        members.insert(machine_name.clone(), member.into());
    }
    let lays_out = |base: &Value| {
        let members = base.pointer(&format!("/clusters/{name}/members"));
        members
            .and_then(|members| members.get(machine_name))
            .is_some_and(|member| member.get("disko").is_some())
    };
    if spec.full_install
        && !configuration.is_being_deleted()
        && base.as_ref().is_some_and(|base| !lays_out(base))
    {
        let message = "the system has no disko layout, which an installation needs to partition the disks";
        refusals.push(Refusal::new("spec.fullInstall", message));
    }
    if !refusals.is_empty() {
        return Err(refusals);
    }
    let mut document =
        base.unwrap_or_else(|| json!({ "provisioning": { choose_provisioner(configuration): {} } }));
    merge_into(
        &mut document,
        json!({
            "clusters": { name.as_str(): { "version": PLACEHOLDER_VERSION, "members": members } },
        }),
    );
    // Deleting the object approves `onRemoveFlake`.
    if configuration.is_being_deleted() {
        merge_into(&mut document, json!({ "policy": { "interrupt": true } }));
    }
    convert::validate_document(document, name)
}

/// Builds the current status of a configuration. `has` is the commit or the system that the machine runs.
pub fn build_status(
    configuration: &NixosConfiguration,
    seen: &ClusterObservation,
    has: Option<&str>,
    now: Timestamp,
) -> NixosConfigurationStatus {
    let before = &configuration.status;
    let machine = &configuration.spec.machine_ref.name;
    let is_ready = seen.stages.get(machine) == Some(&Stage::Ready) && status::is_settled(seen);
    let finding = match (status::find_obstacle(seen), &seen.plan) {
        (Some((reason, message)), _) => Finding::new("Applied", false, reason, message),
        (None, None) => {
            Finding::new("Applied", Truth::Unknown, "NotCheckedYet", "The machine has not been checked yet.")
        }
        (None, Some(_)) if is_ready && has.is_some() && !configuration.is_being_deleted() => {
            Finding::new("Applied", true, "Success", seen.outage.clone().unwrap_or_default())
        }
        (None, Some(plan)) => {
            let advised =
                |wait: &Wait| advice::render_wait(wait, Kind::NixosConfiguration, &configuration.metadata);
            let (reason, message) = status::describe_progress(&status::summarize_plan(plan, advised));
            Finding::new("Applied", false, reason, message)
        }
    };
    let mut after = NixosConfigurationStatus { target_machine: Some(machine.clone()), ..before.clone() };
    if let Some(has) = has.filter(|_| finding.status == Truth::True) {
        after.record_applied(has, &configuration.spec, now);
    }
    after.conditions =
        update_conditions(&before.conditions, vec![finding], configuration.metadata.generation, now);
    after
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(name: &str, more: &Value) -> NixosConfiguration {
        let mut value = json!({
            "metadata": { "name": name },
            "spec": { "machineRef": { "name": "m1" }, "fullInstall": true },
        });
        merge_into(&mut value, more.clone());
        serde_json::from_value(value).unwrap()
    }

    fn machines(more: &Value) -> BTreeMap<String, Machine> {
        let mut value = json!({ "metadata": { "name": "m1" }, "spec": { "ipAddress": "10.0.0.1" } });
        merge_into(&mut value, more.clone());
        [("m1".to_owned(), serde_json::from_value(value).unwrap())].into()
    }

    #[test]
    fn one_machine_has_one_configuration() {
        let at = |second: u8| json!({ "metadata": { "creationTimestamp": format!("2026-01-01T00:00:0{second}Z") } });
        let (old, new) = (configuration("z", &at(1)), configuration("a", &at(2)));
        let all = [&new, &old];
        let why = |own, machines: &Value| {
            check_machine_ref(own, all.into_iter(), &self::machines(machines)).map(|refusal| refusal.message)
        };
        assert_eq!(why(&old, &json!({})), None);
        assert_eq!(why(&new, &json!({})).unwrap(), "m1 has the NixosConfiguration z already");
        let claimed = json!({ "status": { "claimedBy": "prod" } });
        assert_eq!(why(&old, &claimed).unwrap(), "m1 belongs to the cluster prod");
        assert!(check_machine_ref(&old, all.into_iter(), &BTreeMap::new()).is_some());
    }

    #[test]
    fn the_system_is_named_as_users_name_it() {
        let of = |flake: &str| {
            find_flake_output(&configuration("a", &json!({ "spec": { "flake": flake } }))).unwrap()
        };
        for flake in ["#web", ".#web", "web", "#nixosConfigurations.web", "#\"web\""] {
            assert_eq!(of(flake), "web", "{flake}");
        }
        assert_eq!(find_flake_output(&configuration("a", &json!({}))).unwrap(), "m1");
        let leaving = json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" }, "spec": { "flake": "#web" } });
        assert_eq!(find_flake_output(&configuration("a", &leaving)), None);
        let mut leaving = configuration("a", &leaving);
        leaving.spec.on_remove_flake = Some("#minimal".to_owned());
        assert_eq!(find_flake_output(&leaving).unwrap(), "minimal");
    }

    #[test]
    fn the_last_system_needs_no_layout_of_disks() {
        let mut own =
            configuration("site", &json!({ "metadata": { "deletionTimestamp": "2026-01-01T00:00:00Z" } }));
        own.spec.on_remove_flake = Some("#minimal".to_owned());
        let member = json!({ "clusters": { "site": { "members": { "m1": { "role": "none" } } } } });
        let mut base = json!({ "provisioning": { choose_provisioner(&own): {} } });
        merge_into(&mut base, member);
        assert!(build_document(&own, &machines(&json!({})), Some(base)).is_ok());
    }

    #[test]
    fn an_installation_needs_to_know_its_disks() {
        let own = configuration("site", &json!({}));
        let base = |member: Value| {
            Some(
                json!({ "provisioning": { "nixos-anywhere": {} }, "clusters": { "site": { "members": { "m1": member } } } }),
            )
        };
        let disko = json!({ "role": "none", "disko": { "devices": { "disk": { "main": { "device": "/dev/disk/by-id/a" } } } } });
        let document = build_document(&own, &machines(&json!({})), base(disko)).unwrap();
        assert_eq!(document["clusters"]["site"]["members"]["m1"]["ip"], "10.0.0.1");
        let refusals = super::build_document(&own, &machines(&json!({})), base(json!({}))).unwrap_err();
        assert_eq!(refusals[0].path, "spec.fullInstall");
        let settings = json!({ "spec": { "configuration": { "nixos": { "a": 1 }, "ssh": { "port": 23 } } } });
        let refusals = super::build_document(&own, &machines(&settings), base(json!({}))).unwrap_err();
        assert_eq!(
            refusals[0].to_string(),
            "Machine m1: spec.configuration.nixos: the flake defines this machine's system: move this setting into the flake"
        );
    }
}
