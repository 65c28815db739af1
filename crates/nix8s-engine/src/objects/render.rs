//! Collects the objects that a cluster should contain, and gives each object to exactly one set.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::ChartOperation;
use nix8s_core::objects::Inventory;
use nix8s_core::value::digest;

use super::chart::ChartSet;
use super::intact::find_intact_charts;
use super::place::as_bare_namespace;
use super::place::collect_defined_kinds;
use super::place::normalise_set;
use super::print::print_sets;
use crate::port::KubeError;
use crate::wanted::Wanted;
use crate::wanted::WantedSet;
use crate::wanted::format_unversioned_name;
use crate::world::World;

/// Why the wanted objects are unknown.
#[derive(Debug, thiserror::Error)]
pub enum RenderError {
    /// `nix8s objects` failed.
    #[error("nix8s objects: {0}")]
    Printed(String),
    /// The API server did not return its kinds or their objects.
    #[error(transparent)]
    Kinds(#[from] KubeError),
}

/// The objects that the cluster should contain now.
pub async fn render_wanted_objects(
    world: &World,
    inventories: &BTreeMap<String, Inventory>,
) -> Result<Wanted, RenderError> {
    if world.cluster.objects.is_empty() {
        return Ok(Wanted::default());
    }
    let intact = find_intact_charts(world, inventories).await?;
    let rendered = print_sets(world, &intact).await.map_err(RenderError::Printed)?;
    let prerequisites =
        rendered.sets.iter().flat_map(|set| &set.chart).flat_map(|chart| &chart.prerequisites);
    let defined =
        &collect_defined_kinds(rendered.sets.iter().flat_map(|set| &set.objects).chain(prerequisites));
    let (mut sets, mut handed_over, none) = (Vec::new(), BTreeMap::new(), Inventory::default());
    for set in &rendered.sets {
        let Some(settings) = world.cluster.objects.iter().find(|known| known.name == set.name) else {
            continue;
        };
        let inventory = inventories.get(&set.name).unwrap_or(&none);
        // Another tool can take over a chart only if the chart has a Helm release.
        let is_installed = inventory.chart_operation() == ChartOperation::Upgrade
            && !((set.chart.is_some() || (settings.as_chart().is_some() && set.error.is_some()))
                && inventory.awaits_adoption());
        if settings.hand_over {
            // No other set may prune an object that has moved to this set.
            let objects = normalise_set(world, set, settings, defined).await?.objects;
            handed_over
                .extend(objects.iter().map(|wanted| (format_unversioned_name(&wanted.id), set.name.clone())));
        }
        sets.push(match &set.chart {
            _ if settings.hand_over && is_installed => {
                WantedSet { name: set.name.clone(), method: ApplyMethod::HandOver, ..WantedSet::default() }
            }
            Some(input) => {
                let chart = ChartSet { world, printed: set, input, settings, inventory, defined };
                match intact.get(set.name.as_str()).filter(|outline| outline.input == input.digest) {
                    Some(outline) => chart.list_recorded_objects(outline),
                    None => chart.resolve().await?,
                }
            }
            None => normalise_set(world, set, settings, defined).await?,
        });
    }
    let owners = handed_over.into_iter().chain(assign_owners(&mut sets, inventories)).collect();
    for set in sets.iter_mut().filter(|set| set.release.is_none()) {
        set.digest = digest::short_sha256(
            set.objects.iter().map(|object| object.digest.as_str()).collect::<String>().as_bytes(),
        );
    }
    let applied = inventories
        .values()
        .flat_map(|inventory| &inventory.objects)
        .filter(|applied| applied.digests.is_some());
    Ok(Wanted {
        sets,
        printed: rendered,
        owners,
        applied: applied.map(|applied| format_unversioned_name(&applied.id)).collect(),
    })
}

/// How strongly a set claims an object, strongest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Exclusive,
    /// The set has applied a bare namespace or a file of `crds/`, which other sets may also have.
    AppliedFirst,
    Shared,
}

/// Returns the owning set of each object, and removes shared objects from the other sets.
fn assign_owners(
    sets: &mut [WantedSet],
    inventories: &BTreeMap<String, Inventory>,
) -> BTreeMap<String, String> {
    let mut claims: BTreeMap<String, Vec<(Claim, usize, usize)>> = BTreeMap::new();
    for (index, set) in sets.iter().enumerate() {
        let applied = inventories.get(&set.name).map(Inventory::index_by_key).unwrap_or_default();
        for (position, wanted) in set.objects.iter().enumerate() {
            let is_shareable = !wanted.is_in_release
                && (set.release.is_some() || as_bare_namespace(&wanted.object).is_some());
            let claim = match is_shareable {
                // An adoption lists former objects, which the user may have moved since.
                false if set.method == ApplyMethod::Adopt => Claim::AppliedFirst,
                false => Claim::Exclusive,
                true if applied.contains_key(&wanted.id.key()) => Claim::AppliedFirst,
                true => Claim::Shared,
            };
            claims.entry(format_unversioned_name(&wanted.id)).or_default().push((claim, index, position));
        }
    }
    let (mut owners, mut yielded) = (BTreeMap::new(), BTreeSet::new());
    for (key, mut claims) in claims {
        claims.sort();
        let (_, owner, first) = claims[0];
        for (claim, other, position) in claims.into_iter().skip(1) {
            let (own, copy) = (&sets[owner].objects[first], &sets[other].objects[position]);
            let id = own.id.clone();
            if claim != Claim::Exclusive
                || (own.digest == copy.digest && (owner == other || id.kind.is_crd()))
            {
                yielded.insert((other, position));
            } else if owner == other {
                sets[owner].problems.push(format!("{id} is defined twice"));
            } else {
                // Neither set is applied: it is not clear which object the user wants.
                for (one, another) in [(owner, other), (other, owner)] {
                    let problem = format!(
                        "{id} is also defined in {}: remove one of the definitions",
                        sets[another].name
                    );
                    sets[one].problems.push(problem);
                }
            }
        }
        owners.insert(key, sets[owner].name.clone());
    }
    for (index, position) in yielded.into_iter().rev() {
        sets[index].objects.remove(position);
    }
    owners
}
