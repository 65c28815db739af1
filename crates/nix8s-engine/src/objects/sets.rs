//! Puts together the state of each set: its changes, its leftovers, and the other sets that it depends on.

use std::collections::BTreeMap;

use nix8s_core::model::ObjectSet;
use nix8s_core::objects::AppliedObject;
use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::Inventory;
use nix8s_core::objects::ObjectAction;
use nix8s_core::objects::ObjectId;
use nix8s_core::objects::ObjectKind;
use nix8s_core::objects::ObservedObjectSet;
use nix8s_core::objects::claims::list_recreated_hooks;
use nix8s_core::objects::list_defined_kinds;

use super::claims::survey_claims;
use super::compare::Comparison;
use super::leftover::list_kept_objects;
use crate::port::KubeError;
use crate::wanted::Wanted;
use crate::wanted::WantedSet;
use crate::world::World;

/// Computes the state of every set that is configured or was applied before.
pub async fn compare_sets(
    world: &World,
    wanted: &Wanted,
    inventories: &BTreeMap<String, Inventory>,
) -> Result<BTreeMap<String, ObservedObjectSet>, KubeError> {
    let (mut all, none) = (BTreeMap::new(), Inventory::default());
    let mut providers = BTreeMap::new();
    for set in &wanted.sets {
        providers.extend(
            set.objects
                .iter()
                .flat_map(|wanted| list_defined_kinds(&wanted.id, &wanted.object))
                .map(|kind| (kind, &set.name)),
        );
    }
    for settings in &world.cluster.objects {
        let Some(set) = wanted.find_set(&settings.name) else { continue };
        let inventory = inventories.get(&set.name).unwrap_or(&none);
        let comparison =
            Comparison { world, wanted, set, settings, inventory, applied: inventory.index_by_key() };
        all.insert(set.name.clone(), compare_set(&comparison, &providers).await?);
    }
    // A set whose objects are unknown may contain an object that another set no longer has.
    if wanted.sets.iter().all(WantedSet::is_complete) {
        add_leftovers(world, wanted, inventories, &mut all).await?;
    }
    for (name, seen) in &mut all {
        add_claims(world, wanted.find_set(name), seen).await;
    }
    Ok(all)
}

/// Adds the claims that are at stake. An error blocks only this set, because another set may repair its cause.
async fn add_claims(world: &World, set: Option<&WantedSet>, seen: &mut ObservedObjectSet) {
    let list_changed = |does| seen.changes.iter().filter(move |it| it.does == does).map(|it| &it.object);
    let (leftovers, objects) =
        (seen.split_leftovers().0, set.map(WantedSet::index_by_key).unwrap_or_default());
    let release = set.and_then(|set| set.release.as_ref()).zip(seen.method.name_helm_operation());
    let hooks = release.map(|(release, operation)| list_recreated_hooks(&release.hooks, operation));
    let deleted =
        Vec::from_iter(list_changed(ObjectAction::Replace).chain(&leftovers).chain(hooks.iter().flatten()));
    let applied = list_changed(ObjectAction::Change).chain(list_changed(ObjectAction::Keep));
    let applied = Vec::from_iter(applied.filter_map(|id| objects.get(&id.key()).copied()));
    match survey_claims(world, &deleted, &applied).await {
        Ok(claims) => seen.claims = claims,
        Err(error) => seen.claims_error = Some(error.to_string()),
    }
}

/// Adds the sets and the objects that are no longer configured.
async fn add_leftovers(
    world: &World,
    wanted: &Wanted,
    inventories: &BTreeMap<String, Inventory>,
    all: &mut BTreeMap<String, ObservedObjectSet>,
) -> Result<(), KubeError> {
    let none = Inventory::default();
    for (name, inventory) in inventories.iter().filter(|(name, _)| wanted.find_set(name).is_none()) {
        let method = if inventory.handed_over { ApplyMethod::HandOver } else { ApplyMethod::Direct };
        all.insert(
            name.clone(),
            ObservedObjectSet {
                prune: inventory.prune,
                settled: inventory.settled,
                after: inventory.after.clone(),
                method,
                ..ObservedObjectSet::default()
            },
        );
    }
    for (set, seen) in all.iter_mut().filter(|(_, seen)| seen.method != ApplyMethod::HandOver) {
        let inventory = inventories.get(set).unwrap_or(&none);
        let deployed = wanted
            .find_set(set)
            .and_then(|set| set.release.as_ref())
            .into_iter()
            .flat_map(|release| &release.deployed);
        let applied = inventory.index_by_key();
        let unrecorded = deployed.map(|object| &object.id).filter(|id| !applied.contains_key(&id.key()));
        seen.gone = inventory
            .objects
            .iter()
            .map(|applied| &applied.id)
            .chain(unrecorded)
            .filter(|id| !wanted.contains_object(id))
            .cloned()
            .collect();
        seen.kept = list_kept_objects(world, set, inventory, &seen.gone).await?;
    }
    Ok(())
}

async fn compare_set(
    comparison: &Comparison<'_>,
    providers: &BTreeMap<ObjectKind, &String>,
) -> Result<ObservedObjectSet, KubeError> {
    let Comparison { world, wanted, set, settings, inventory, .. } = comparison;
    let find_provider =
        |kind: &ObjectKind| providers.get(kind).copied().filter(|provider| **provider != set.name).cloned();
    let mut seen = ObservedObjectSet {
        digest: Some(set.digest.clone()),
        prune: settings.prune,
        settled: match set.method {
            ApplyMethod::HandOver => inventory.handed_over,
            _ => {
                set.method.is_direct()
                    && inventory.settled
                    && !inventory.handed_over
                    && is_up_to_date(wanted, set, settings, inventory)
            }
        },
        after: settings.after.clone(),
        problems: set.problems.clone(),
        method: set.method.clone(),
        missing_kinds: set.unserved.iter().filter(|kind| !providers.contains_key(kind)).cloned().collect(),
        needs: set.unserved.iter().filter_map(find_provider).collect(),
        ..ObservedObjectSet::default()
    };
    if !seen.problems.is_empty() || set.release.as_ref().is_some_and(|release| release.is_intact) {
        return Ok(seen);
    }
    comparison.compare_objects(&mut seen).await?;
    seen.providers = seen.changes.iter().filter_map(|change| find_provider(&change.object.kind)).collect();
    if set.method.is_direct() {
        seen.problems.extend(inventory.repairs.explain_contested_fields(
            &set.digest,
            &seen.changes,
            world.ports.clock.now(),
        ));
    }
    let Some(release) = &set.release else { return Ok(seen) };
    let objects = set.index_by_key();
    let is_in_crds_directory = |id: &ObjectId| id.kind.is_crd() && !objects[&id.key()].is_in_release;
    if !set.method.is_direct()
        && seen
            .changes
            .iter()
            .any(|change| change.does == ObjectAction::Create && is_in_crds_directory(&change.object))
    {
        // Helm installs these CRDs before it renders the templates, which see them in `.Capabilities`.
        seen.method = ApplyMethod::Foundation;
    } else if seen.needs.is_empty()
        && seen.missing_kinds.is_empty()
        && (set.unserved.is_empty() || !seen.changes.iter().any(|change| change.object.kind.is_crd()))
        && let Some(error) = &release.render_error
    {
        seen.problems = vec![error.clone()];
    }
    Ok(seen)
}

/// Whether an inventory has the current facts that pruning will need: whether objects are deleted, their API versions, and which
/// set they belong to. A chart also needs its outline, without which every plan would render the chart.
fn is_up_to_date(wanted: &Wanted, set: &WantedSet, settings: &ObjectSet, inventory: &Inventory) -> bool {
    let versions: BTreeMap<_, _> =
        set.objects.iter().map(|wanted| (wanted.id.key(), &wanted.id.kind.api_version)).collect();
    let is_current = |applied: &AppliedObject| match versions.get(&applied.id.key()) {
        Some(version) => **version == applied.id.kind.api_version,
        None => !wanted.contains_object(&applied.id),
    };
    inventory.prune == settings.prune
        && inventory.after == settings.after
        && set.outline_chart(settings).is_none_or(|outline| inventory.outline == Some(outline))
        && inventory.objects.iter().all(is_current)
}
