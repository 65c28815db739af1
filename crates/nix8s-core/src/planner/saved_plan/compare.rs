//! Finds the changes that make a saved plan outdated.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use super::record::ObjectSources;
use super::record::SavedCluster;
use super::record::find_installation;
use super::record::find_running_system;
use super::record::format_object_name;
use super::record::identify_step;
use crate::model::MachineName;
use crate::model::StorePath;
use crate::model::Version;
use crate::model::approval::Risk;
use crate::objects::ApplyMethod;
use crate::objects::ObjectAction;
use crate::objects::ObjectChange;
use crate::objects::ObjectId;
use crate::planner::plan::Purpose;
use crate::planner::plan::Step;
use crate::state::effect::Effect;
use crate::state::effect::EffectKind;
use crate::state::observed::Observed;

/// A reason why a saved plan is outdated.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[expect(missing_docs, reason = "each message documents its variant")]
pub enum Difference {
    #[error("`{0}` has changed in the configuration")]
    Setting(String),
    #[error("the project now evaluates to the system {now} for {machine}, but the saved plan has {saved}")]
    WantedSystem { machine: MachineName, saved: StorePath, now: StorePath },
    #[error("{machine} has been switched from {saved} to {now}")]
    RunningSystem { machine: MachineName, saved: StorePath, now: StorePath },
    #[error("the saved plan has no system for {0}")]
    NoSystem(MachineName),
    #[error("the saved plan has the systems for Kubernetes {saved}, but the next steps need {now}")]
    Version { saved: Version, now: Version },
    #[error("{0} has been reinstalled")]
    Reinstalled(MachineName),
    #[error("a different machine answers at the address of {0}")]
    Hardware(MachineName),
    #[error("the content of {0} has changed, or could not be read")]
    Source(String),
    #[error("a different version of {0} has been applied to the cluster")]
    Applied(String),
    #[error("the content of `secrets.files` has changed")]
    SecretFiles,
    #[error("{object} has changed in the cluster, and applying {set} would overwrite that change")]
    Drift { set: String, object: String },
    #[error("{0} would be deleted, which is not in the saved plan")]
    Deletion(String),
    #[error("the step {id} is not in the saved plan ({reason})")]
    NewStep { id: String, reason: String },
    #[error("the step {id} has a higher risk than in the saved plan ({reason})")]
    HigherRisk { id: String, reason: String },
}

/// The keys of the configuration that differ from the saved plan.
pub fn compare_configuration(saved: &SavedCluster, settings: &BTreeMap<String, String>) -> Vec<Difference> {
    let keys: BTreeSet<&String> = saved.settings.keys().chain(settings.keys()).collect();
    let changed = keys.into_iter().filter(|key| saved.settings.get(*key) != settings.get(*key));
    changed.cloned().map(Difference::Setting).collect()
}

/// Compares an observation and the steps that follow from it with a saved plan. `sources` is needed if `steps` apply objects.
pub fn find_differences(
    saved: &SavedCluster,
    seen: &Observed,
    sources: Option<&ObjectSources>,
    [steps, forecast]: [&[Step]; 2],
) -> Vec<Difference> {
    let mut found = BTreeSet::new();
    for (name, digest) in sources.iter().flat_map(|sources| &sources.digests) {
        found.extend(
            (saved.sources.digests.get(name) != Some(digest)).then(|| Difference::Source(name.clone())),
        );
    }
    for (name, digest) in sources.iter().flat_map(|sources| &sources.applied) {
        let set = seen.api.as_option().and_then(|api| api.objects.get(name));
        let overwrites =
            |change: &ObjectChange| matches!(change.does, ObjectAction::Change | ObjectAction::Replace);
        let would_overwrite = set.is_some_and(|set| set.changes.iter().any(overwrites));
        if would_overwrite && saved.sources.applied.get(name) != Some(digest) {
            found.insert(Difference::Applied(name.clone()));
        }
    }
    let are_files_known = !seen.secret_files.is_empty() && !saved.secret_files.is_empty();
    if are_files_known && !seen.secret_files.values().eq(&saved.secret_files) {
        found.insert(Difference::SecretFiles);
    }
    found.extend(saved.machines.keys().filter_map(|name| compare_machine(saved, seen, name)));
    // Steps are compared only if nothing else differs, because they would only repeat the differences above.
    if found.is_empty() {
        found.extend(steps.iter().filter_map(|step| compare_content(saved, seen, sources, &step.effect)));
        // While the API server does not answer, the forecast has a step for every set.
        let forecast = forecast.iter().filter(|step| step.purpose != Purpose::ObjectsAreForeseen);
        for step in steps.iter().chain(forecast) {
            found.extend(compare_step(saved, step).or_else(|| compare_target(saved, seen, &step.effect)));
            found.extend(compare_objects(saved, &step.effect));
        }
    }
    found.into_iter().collect()
}

fn has_step(saved: &SavedCluster, kind: EffectKind, machine: &MachineName) -> bool {
    saved.steps.contains_key(&format!("{kind}:{machine}"))
}

fn compare_machine(saved: &SavedCluster, seen: &Observed, name: &MachineName) -> Option<Difference> {
    let before = &saved.machines[name];
    if before.installation.as_ref().zip(find_installation(seen, name)).is_some_and(|(was, is)| was != is)
        && !has_step(saved, EffectKind::Install, name)
    {
        return Some(Difference::Reinstalled(name.clone()));
    }
    let (was, is) = (before.wanted.as_ref()?, &seen.wanted.as_option()?.get(name)?.path);
    (seen.wanted_version == saved.version && was != is).then(|| Difference::WantedSystem {
        machine: name.clone(),
        saved: was.clone(),
        now: is.clone(),
    })
}

/// Checks that a step brings only content that the saved plan has. Forecasts are left out, because they invent content.
fn compare_content(
    saved: &SavedCluster,
    seen: &Observed,
    sources: Option<&ObjectSources>,
    effect: &Effect,
) -> Option<Difference> {
    match effect {
        Effect::Install { machine, system, .. }
        | Effect::Build { machine, system, .. }
        | Effect::Copy { machine, system, .. }
        | Effect::UpgradeComponents { machine, system, .. }
        | Effect::Switch { machine, system, .. } => {
            let wanted = saved.machines.get(machine).and_then(|machine| machine.wanted.as_ref());
            (wanted != Some(system)).then(|| match seen.wanted_version == saved.version {
                true => Difference::NoSystem(machine.clone()),
                false => {
                    Difference::Version { saved: saved.version.clone(), now: seen.wanted_version.clone() }
                }
            })
        }
        Effect::ApplyObjects { set, method, .. } if *method != ApplyMethod::HandOver => (!sources
            .is_some_and(|sources| sources.digests.contains_key(set)))
        .then(|| Difference::Source(set.clone())),
        _ => None,
    }
}

/// Checks that a machine is still the machine that the user saw in the plan, before its system is replaced.
fn compare_target(saved: &SavedCluster, seen: &Observed, effect: &Effect) -> Option<Difference> {
    let (name, before) = saved.machines.get_key_value(effect.machine()?)?;
    match effect {
        Effect::Install { hardware, .. }
            if before.uuid.as_ref().is_some_and(|uuid| *uuid != hardware.uuid) =>
        {
            Some(Difference::Hardware(name.clone()))
        }
        // A saved plan must not erase a machine a second time.
        Effect::Install { again: false, .. } => find_installation(seen, name)
            .filter(|installation| before.installation.as_ref() != Some(installation))
            .map(|_| Difference::Reinstalled(name.clone())),
        Effect::Switch { .. } => {
            let (was, is) = (before.running.as_ref()?, find_running_system(seen, name)?);
            (was != is && before.wanted.as_ref() != Some(is)).then(|| Difference::RunningSystem {
                machine: name.clone(),
                saved: was.clone(),
                now: is.clone(),
            })
        }
        _ => None,
    }
}

fn compare_step(saved: &SavedCluster, step: &Step) -> Option<Difference> {
    let id = identify_step(step);
    let is_risk_unknown =
        matches!(&step.effect, Effect::ApplyObjects { set, .. } if !saved.changes.contains_key(set));
    let reason = || step.purpose.to_string();
    match saved.steps.get(&id) {
        _ if matches!(step.effect, Effect::Switch { restarts: true, .. })
            && saved.live_switches.contains(&id) =>
        {
            Some(Difference::HigherRisk { id, reason: "the machine needs a reboot".to_owned() })
        }
        Some(risk) if step.risk <= *risk || (is_risk_unknown && step.risk <= Risk::Interrupts) => None,
        _ if is_incidental(saved, step) => None,
        Some(_) => Some(Difference::HigherRisk { id, reason: reason() }),
        None => Some(Difference::NewStep { id, reason: reason() }),
    }
}

/// Whether a step may run although the saved plan could not foresee it: upkeep that interrupts nothing, or the repair of a saved
/// step that has failed.
fn is_incidental(saved: &SavedCluster, step: &Step) -> bool {
    use EffectKind as Kind;
    let machine = step.effect.machine();
    let approved = machine.and_then(|name| saved.machines.get(name)?.risk);
    let follows =
        |kinds: &[Kind]| machine.is_some_and(|name| kinds.iter().any(|kind| has_step(saved, *kind, name)));
    match step.effect.kind() {
        Kind::ElectFirstServer
        | Kind::PlanMachines
        | Kind::WriteMembership
        | Kind::SetMetadata
        | Kind::FetchKubeconfig
        | Kind::BackUp
        | Kind::CheckBackup
        | Kind::Defragment
        | Kind::WatchWorkloads
        | Kind::UnwatchWorkloads
        | Kind::ReleaseAddress
        | Kind::CheckPower
        | Kind::ReturnToService | Kind::Pause
        | Kind::Replicate
        | Kind::ShareSecretsKey
        | Kind::EncryptSecrets
        | Kind::Procedure
        // The scripts are part of the configuration, and some hooks run only after a failure.
        | Kind::RunScript => true,
        Kind::Confirm | Kind::CheckGates | Kind::Uncordon | Kind::Restart => {
            step.risk == Risk::None || Some(step.risk) <= approved
        }
        Kind::Rollback => follows(&[Kind::Switch, Kind::Confirm, Kind::CheckGates]),
        Kind::Clean | Kind::LeaveEtcd | Kind::DeleteNode if follows(&[Kind::Init, Kind::Join]) => step.risk <= Risk::Interrupts,
        Kind::Build
        | Kind::Copy
        | Kind::Cordon
        | Kind::Drain
        | Kind::UpgradeComponents
        | Kind::WriteSecretFiles
        | Kind::StartMachine
        | Kind::EnrolDisks
        | Kind::Unlock
        | Kind::PowerOn
        | Kind::PowerCycle
        | Kind::Reboot
        | Kind::Join
        | Kind::Clean
        | Kind::DeleteNode => Some(step.risk) <= approved,
        Kind::GenerateSecrets
        | Kind::ApplyMachines
        | Kind::DeleteMachine
        | Kind::FormatDataDisks
        | Kind::Install
        | Kind::Adopt
        | Kind::Init
        | Kind::Switch
        | Kind::LeaveEtcd
        | Kind::Forget
        | Kind::PowerOff
        | Kind::BeginShutdown
        | Kind::EndShutdown
        | Kind::InstallPlatform
        | Kind::ApplyObjects
        | Kind::DeleteObjects => false,
    }
}

/// Finds the objects that a step would change or delete, and that the saved plan has not shown.
fn compare_objects(saved: &SavedCluster, effect: &Effect) -> Vec<Difference> {
    let (set, changes, deletions): (_, &[ObjectChange], &[ObjectId]) = match effect {
        Effect::ApplyObjects { set, changes, method, .. } => (set, changes, method.list_deletions()),
        Effect::DeleteObjects { set, objects, .. } => (set, &[], objects),
        _ => return Vec::new(),
    };
    let is_unseen = |change: &&ObjectChange| {
        let Some(shown) = saved.changes.get(set) else { return false };
        match (change.does, shown.get(&format_object_name(&change.object))) {
            (ObjectAction::Create | ObjectAction::Keep, _) | (_, Some(None)) => false,
            (ObjectAction::Change, Some(Some(paths))) => {
                change.fields.iter().any(|field| !paths.contains(&field.path))
            }
            (ObjectAction::Replace, Some(Some(_))) | (_, None) => true,
        }
    };
    let drift = changes.iter().filter(is_unseen);
    let drift = drift
        .map(|change| Difference::Drift { set: set.clone(), object: format_object_name(&change.object) });
    let deletions = deletions.iter().map(format_object_name).filter(|name| !saved.leftovers.contains(name));
    drift.chain(deletions.map(Difference::Deletion)).collect()
}
