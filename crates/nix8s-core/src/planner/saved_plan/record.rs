//! Records the plan of one cluster. The record has names, store paths and digests, and no values of settings or objects.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use serde::Deserialize;
use serde::Serialize;
use serde_json::Value;
use serde_json::json;

use crate::model::MachineName;
use crate::model::StorePath;
use crate::model::Version;
use crate::model::approval::Risk;
use crate::objects::ApplyMethod;
use crate::objects::Inventory;
use crate::objects::ObjectAction;
use crate::objects::ObjectId;
use crate::objects::ObservedObjectSet;
use crate::planner::plan::Step;
use crate::planner::plan::StepId;
use crate::secret::Secret;
use crate::state::effect::Effect;
use crate::state::observed::Observed;
use crate::tool::objects::PrintedSet;
use crate::value::digest;
use crate::value::redacted::Redacted;

/// The saved plan of one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedCluster {
    /// The digests of the configuration, from [`digest_settings`].
    pub settings: BTreeMap<String, String>,
    /// The Kubernetes version at which the systems were evaluated.
    pub version: Version,
    /// The planned and forecast steps, each with its highest risk.
    pub steps: BTreeMap<StepId, Risk>,
    /// The switches that the plan shows without a reboot.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) live_switches: BTreeSet<StepId>,
    pub(super) machines: BTreeMap<MachineName, SavedMachine>,
    /// The content of the manifests and charts.
    pub sources: ObjectSources,
    /// The sets that the API server has compared completely, each with the objects that change.
    pub(super) changes: BTreeMap<String, BTreeMap<String, ChangedFields>>,
    /// The objects that have left their sets.
    pub(super) leftovers: BTreeSet<String>,
    /// The salted digests of the user's secret files.
    pub(super) secret_files: Vec<String>,
}

/// The paths of the fields that change; `None` if the whole object is created or replaced.
pub(super) type ChangedFields = Option<BTreeSet<String>>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SavedMachine {
    pub running: Option<StorePath>,
    pub wanted: Option<StorePath>,
    /// The hardware's DMI UUID.
    pub uuid: Option<String>,
    pub installation: Option<String>,
    /// The highest risk of the machine's steps; `None` if the plan has no step for the machine.
    pub risk: Option<Risk>,
}

/// Identifies the content of a cluster's manifests and charts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectSources {
    /// Whether the digests are salted with a secret of the cluster, so that guesses of a password cannot be tested against them.
    pub is_salted: bool,
    /// The digest of each set that could be read.
    pub digests: BTreeMap<String, String>,
    /// The digest of the content that was last applied to the cluster, for each set. Only the start of a run compares these digests.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub applied: BTreeMap<String, String>,
}

impl SavedCluster {
    /// Records the planned and forecast steps, and the facts that they depend on.
    pub fn record<'s>(
        seen: &Observed,
        steps: impl IntoIterator<Item = &'s Step>,
        settings: BTreeMap<String, String>,
        sources: ObjectSources,
    ) -> Self {
        let mut machines: BTreeMap<MachineName, SavedMachine> =
            seen.machines.keys().map(|name| (name.clone(), record_machine(seen, name))).collect();
        let (mut risks, mut reboots) = (BTreeMap::new(), BTreeMap::new());
        for step in steps {
            if let Effect::Switch { restarts, .. } = step.effect {
                *reboots.entry(identify_step(step)).or_insert(false) |= restarts;
            }
            let risk = risks.entry(identify_step(step)).or_insert(step.risk);
            *risk = step.risk.max(*risk);
            if let Some(name) = step.effect.machine() {
                let machine = machines.entry(name.clone()).or_insert_with(|| record_machine(seen, name));
                machine.risk = machine.risk.max(Some(step.risk));
            }
        }
        let sets = || seen.api.as_option().into_iter().flat_map(|api| &api.objects);
        Self {
            settings,
            version: seen.wanted_version.clone(),
            steps: risks,
            live_switches: reboots.into_iter().filter_map(|(id, reboots)| (!reboots).then_some(id)).collect(),
            machines,
            sources,
            changes: sets().filter_map(|(name, set)| Some((name.clone(), record_changes(set)?))).collect(),
            leftovers: sets().flat_map(|(_, set)| &set.gone).map(format_object_name).collect(),
            // The first run generates the salt, which changes all of these digests.
            secret_files: seen.secret_files.values().filter(|_| has_salt(seen)).cloned().collect(),
        }
    }
}

/// Whether the cluster has the secret that salts digests.
pub fn has_salt(seen: &Observed) -> bool {
    seen.secrets.as_option().is_some_and(|secrets| secrets.contains(&Secret::DeployKey))
}

fn record_machine(seen: &Observed, name: &MachineName) -> SavedMachine {
    let probe = seen.machines.get(name).and_then(|machine| machine.probe.as_ref());
    SavedMachine {
        running: find_running_system(seen, name).cloned(),
        wanted: seen.wanted.as_option().and_then(|systems| Some(systems.get(name)?.path.clone())),
        uuid: probe.map(|probe| probe.hardware.uuid.clone()),
        installation: find_installation(seen, name).cloned(),
        risk: None,
    }
}

fn record_changes(set: &ObservedObjectSet) -> Option<BTreeMap<String, ChangedFields>> {
    let is_complete = set.problems.is_empty()
        && set.lacks.is_empty()
        && set.missing_kinds.is_empty()
        && set.needs.is_empty()
        && matches!(
            set.method,
            ApplyMethod::Direct | ApplyMethod::Install { .. } | ApplyMethod::Upgrade { .. }
        );
    let changes = set.changes.iter().map(|change| {
        let is_whole = matches!(change.does, ObjectAction::Create | ObjectAction::Replace);
        let paths = change.fields.iter().map(|field| field.path.clone());
        (format_object_name(&change.object), (!is_whole).then(|| paths.collect()))
    });
    is_complete.then(|| changes.collect())
}

pub(super) fn find_running_system<'s>(seen: &'s Observed, name: &MachineName) -> Option<&'s StorePath> {
    Some(&seen.machines.get(name)?.probe.as_ref()?.running.as_ref()?.path)
}

pub(super) fn find_installation<'s>(seen: &'s Observed, name: &MachineName) -> Option<&'s String> {
    Some(&seen.history.machines.get(name)?.provisioned.as_ref()?.installation)
}

pub(super) fn format_object_name(id: &ObjectId) -> String {
    match id.kind.group() {
        "" => id.to_string(),
        group => format!("{id} ({group})"),
    }
}

/// The id of a step. The CRDs of a set count as the set, because only the running cluster decides whether they get their own step.
pub(super) fn identify_step(step: &Step) -> StepId {
    match &step.effect {
        Effect::ApplyObjects { set, .. } => format!("{}:{set}", step.effect.kind()),
        effect => effect.id(),
    }
}

/// A digest for each key of a cluster's resolved configuration, which must be redacted. `groups` names the keys whose entries get a
/// digest each. `policy` and `acknowledgedWarnings` are left out, because they change no step.
pub fn digest_settings(configuration: &Value, groups: &[(&str, &str)]) -> BTreeMap<String, String> {
    let mut settings = Vec::new();
    for (key, value) in configuration.as_object().into_iter().flatten() {
        match groups.iter().find(|(group, _)| group == key).zip(value.as_object()) {
            Some(((_, prefix), entries)) => {
                settings.extend(entries.iter().map(|(key, value)| (format!("{prefix}{key}"), value)));
            }
            None => settings.push((key.clone(), value)),
        }
    }
    let mut digests: BTreeMap<String, String> = BTreeMap::new();
    for (key, value) in
        settings.into_iter().filter(|(key, _)| key != "policy" && key != "acknowledgedWarnings")
    {
        // A cluster and the whole project can have a key with the same name.
        let digest = digests.entry(key).or_default();
        *digest =
            digest::short_sha256(format!("{digest}{}", strip_source_hashes(&value.to_string())).as_bytes());
    }
    digests
}

/// Removes the hashes from the store paths of flake sources. The hash covers all files of the flake, so even the plan file changes
/// it. The content of the files is compared separately.
fn strip_source_hashes(text: &str) -> String {
    const STORE: &str = "/nix/store/";
    let strip = |part| str::get(part, 32..).filter(|rest| rest.starts_with("-source/")).unwrap_or(part);
    text.split(STORE).map(strip).collect::<Vec<_>>().join(STORE)
}

/// Digests manifests and charts, without the values that differ in every rendering.
pub fn digest_sources<'s>(
    sets: impl IntoIterator<Item = &'s PrintedSet>,
    inventories: &BTreeMap<String, Inventory>,
    salt: Option<&Redacted>,
) -> ObjectSources {
    let digest =
        |content: Value| digest::sha256(json!([salt.map(Redacted::expose), content]).to_string().as_bytes());
    let digest_inventory = |(name, inventory): (&String, &Inventory)| {
        let contents = inventory.objects.iter().filter_map(|applied| Some(&applied.digests.as_ref()?.0));
        (name.clone(), digest(json!(contents.collect::<BTreeSet<_>>())))
    };
    let digest_set = |set: &PrintedSet| {
        let content = match &set.chart {
            Some(chart) => json!(chart.digest),
            None => {
                let mut objects = set.objects.clone();
                for (index, pointers) in &set.generated {
                    for pointer in pointers {
                        objects
                            .get_mut(*index)
                            .and_then(|object| object.pointer_mut(pointer))
                            .map(Value::take);
                    }
                }
                Value::Array(objects)
            }
        };
        (set.name.clone(), digest(content))
    };
    let readable = sets.into_iter().filter(|set| set.error.is_none() || set.chart.is_some());
    ObjectSources {
        is_salted: salt.is_some(),
        digests: readable.map(digest_set).collect(),
        applied: inventories.iter().map(digest_inventory).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acknowledged_warning_outdates_no_plan() {
        let configuration = serde_json::json!({ "shared": { "acknowledgedWarnings": ["N8S-0104"] } });
        assert!(digest_settings(&configuration, &[("shared", "")]).is_empty());
    }
}
