//! Runs `nix8s objects`, which skips the charts whose objects are already known.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use nix8s_core::tool::last_lines;
use nix8s_core::tool::objects;
use nix8s_core::tool::objects::KnownCharts;
use nix8s_core::tool::objects::PrintedSet;

use super::intact::Outlines;
use crate::wanted::PrintedSets;
use crate::world::World;

/// How long the output of `nix8s objects` is reused, because a run that is working observes the cluster every
/// few seconds.
const OUTPUT_MAX_AGE: Duration = Duration::from_secs(60);

fn identify_chart(set: &PrintedSet) -> Option<(String, String)> {
    Some((set.name.clone(), set.chart.as_ref()?.digest.clone()))
}

/// Returns all sets. A chart has no objects if it is intact and its input has not changed.
pub async fn print_sets(world: &World, intact: &Outlines<'_>) -> Result<PrintedSets, String> {
    let now = world.ports.clock.now();
    let mut known: KnownCharts =
        intact.iter().map(|(name, outline)| ((*name).to_owned(), outline.input.clone())).collect();
    let earlier = world.objects().printed.clone();
    if !earlier.sets.is_empty()
        && now.duration_since(earlier.at).unsigned_abs() < OUTPUT_MAX_AGE
        && earlier.skipped.is_subset(&known)
    {
        return Ok(earlier);
    }
    let find_rendering = |chart: &(String, String)| {
        let is_rendered =
            |set: &&Arc<PrintedSet>| set.error.is_none() && identify_chart(set).as_ref() == Some(chart);
        earlier.sets.iter().find(is_rendered).filter(|_| !earlier.skipped.contains(chart))
    };
    let rendered = earlier.sets.iter().filter_map(|set| identify_chart(set));
    known.extend(rendered.filter(|chart| find_rendering(chart).is_some()));
    let output = world
        .exec(&objects::print_objects(&world.cluster.name, &known))
        .await
        .map_err(|error| error.to_string())?;
    if output.status != 0 {
        return Err(last_lines(&output.stderr));
    }
    let mut rendered = PrintedSets { at: now, sets: Vec::new(), skipped: BTreeSet::new() };
    for set in objects::parse_objects(&output.stdout).map_err(|error| error.to_string())?.sets {
        let chart = identify_chart(&set).filter(|chart| known.contains(chart));
        let rendering = chart.as_ref().and_then(find_rendering);
        rendered.skipped.extend(chart.filter(|_| rendering.is_none()));
        rendered.sets.push(rendering.cloned().unwrap_or_else(|| Arc::new(set)));
    }
    Ok(rendered)
}

/// Returns the manifests and charts that the last observation has compared, or renders them if the API server has not answered
/// yet.
pub async fn read_sources(world: &World) -> Result<Vec<Arc<PrintedSet>>, String> {
    let sets = world.objects().printed.sets.clone();
    if !sets.is_empty() || world.cluster.objects.is_empty() {
        return Ok(sets);
    }
    let rendered = print_sets(world, &Outlines::new()).await;
    rendered.map(|rendered| rendered.sets).map_err(|cause| format!("nix8s objects: {cause}"))
}
