//! The Kubernetes objects in a plan: how many there are, and which fields change.

use std::collections::BTreeSet;

use nix8s_core::objects::ApplyMethod;
use nix8s_core::objects::FieldChange;
use nix8s_core::objects::ObjectAction;
use nix8s_core::objects::ObjectChange;
use nix8s_core::objects::ObjectId;
use nix8s_core::planner::plan::Step;
use nix8s_core::state::effect::Effect;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::escape_controls;
use crate::report::names::format_thousands;
use crate::report::names::pluralise;

/// How many objects, and fields of one object, are listed before the rest is only counted.
const LISTED_MAX: usize = 8;

/// The title of a step that applies a set.
pub fn describe_apply(set: &str, changes: &[ObjectChange], method: &ApplyMethod) -> String {
    let action = match method {
        ApplyMethod::Direct | ApplyMethod::Install { .. } | ApplyMethod::Upgrade { .. } => {
            format!("apply {set}")
        }
        ApplyMethod::Foundation => format!("apply the CRDs and namespaces of {set}"),
        ApplyMethod::HandOver => format!("hand over {set}, and delete nothing"),
        ApplyMethod::Adopt => format!("record {set} as a Helm release"),
        ApplyMethod::DropRemovedApis => format!("drop removed APIs from the stored manifest of {set}"),
        ApplyMethod::Unlock => format!("mark the pending revision of {set} as failed"),
    };
    action + &format_change_counts(changes)
}

/// Formats the number of changes as a suffix, such as `: 2 new, 1 changed`; empty if the changes are not known yet.
fn format_change_counts(changes: &[ObjectChange]) -> String {
    let number = |does: ObjectAction| changes.iter().filter(|change| change.does == does).count();
    let words = [
        (ObjectAction::Create, "new"),
        (ObjectAction::Change, "changed"),
        (ObjectAction::Replace, "replaced"),
    ];
    let words = words.map(|(does, word)| (number(does), word)).into_iter().filter(|(some, _)| *some > 0);
    let counts: Vec<String> =
        words.map(|(some, word)| format!("{} {word}", format_thousands(some))).collect();
    if counts.is_empty() { String::new() } else { format!(": {}", counts.join(", ")) }
}

/// The effect of steps, for a headline: `applies manifests.web`, `deletes 3 objects`.
pub fn summarise_steps(steps: &[&Step]) -> Vec<String> {
    let (mut applied, mut deleted, mut forgotten) = (BTreeSet::new(), 0, Vec::new());
    for step in steps {
        match &step.effect {
            Effect::ApplyObjects { set, method, .. } => {
                applied.insert(set.as_str());
                deleted += method.list_deletions().len();
            }
            Effect::DeleteObjects { set, objects, .. } if objects.is_empty() => {
                forgotten.push(format!("stops managing objects of {set}"));
            }
            Effect::DeleteObjects { objects, .. } => deleted += objects.len(),
            _ => {}
        }
    }
    let applies = match applied.len() {
        0 => None,
        1 => applied.first().map(|set| format!("applies {set}")),
        many => Some(format!("applies {} manifests and charts", format_thousands(many))),
    };
    applies
        .into_iter()
        .chain((deleted > 0).then(|| format!("deletes {}", pluralise(deleted, "object"))))
        .chain(forgotten)
        .collect()
}

/// The title of a step that deletes objects. `ends` says that the whole set has left the configuration.
pub fn describe_deletion(set: &str, objects: &[ObjectId], stay: &[ObjectId], ends: bool) -> String {
    let kept =
        if stay.is_empty() { String::new() } else { format!(", {} kept", format_thousands(stay.len())) };
    match (objects.len(), stay.len()) {
        (0, 0) => format!("forget {set}"),
        (0, staying) => format!("stop managing {} of {set}", pluralise(staying, "object")),
        (deleted, _) => format!(
            "{} {set}: {} deleted{kept}",
            if ends { "uninstall" } else { "prune" },
            format_thousands(deleted)
        ),
    }
}

/// The lines below a step with the objects that change, and their changes.
pub fn render_lines(effect: &Effect, detail: Detail, paint: Paint) -> Vec<String> {
    let most = if detail == Detail::Verbose { usize::MAX } else { LISTED_MAX };
    let list_objects = |mark: String, ids: &[ObjectId]| {
        let mut ids: Vec<_> = ids.iter().collect();
        ids.sort_by_key(|id| !(id.kind.is_workload() || id.kind.is_kind("", "Secret")));
        let rest = (ids.len() > most)
            .then(|| format!("… and {} (-v shows all)", pluralise(ids.len() - most, "more object")));
        ids.iter()
            .take(most)
            .map(|id| format!("{mark} {}", escape_controls(&id.to_string())))
            .chain(rest)
            .collect::<Vec<_>>()
    };
    match effect {
        Effect::ApplyObjects { changes, method, .. } => {
            let hooks =
                method.list_hooks().iter().map(|hook| format!("hook {}", escape_controls(hook))).collect();
            [
                list_changes(changes, most, paint),
                list_objects(paint.red("deleted"), method.list_deletions()),
                hooks,
            ]
            .concat()
        }
        Effect::DeleteObjects { objects, stay, .. } => {
            [list_objects(paint.red("deleted"), objects), list_objects("kept".to_owned(), stay)].concat()
        }
        _ => Vec::new(),
    }
}

fn list_changes(changes: &[ObjectChange], most: usize, paint: Paint) -> Vec<String> {
    let changing = changes.iter().filter(|change| change.does != ObjectAction::Keep);
    let number = changing.clone().count();
    let mut lines = Vec::new();
    for change in changing.take(most) {
        let mark = match change.does {
            ObjectAction::Create => paint.green("new"),
            ObjectAction::Change | ObjectAction::Keep => paint.yellow("changed"),
            ObjectAction::Replace => paint.red("replaced"),
        };
        lines.push(format!("{mark} {}", escape_controls(&change.object.to_string())));
        lines.extend(
            change
                .fields
                .iter()
                .take(most)
                .map(|field| format!("  {}", escape_controls(&format_field_change(field)))),
        );
        if change.fields.len() > most {
            lines.push(format!(
                "  … and {} (-v shows all)",
                pluralise(change.fields.len() - most, "more field")
            ));
        }
    }
    if number > most {
        lines.push(format!("… and {} (-v shows all)", pluralise(number - most, "more object")));
    }
    lines
}

/// One changed field, for example `spec.replicas: 2 → 3 (set by kubectl-edit)`.
fn format_field_change(field: &FieldChange) -> String {
    let FieldChange { path, from, to, by } = field;
    let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "not set".to_owned());
    let by = by.as_ref().map(|by| format!(" (set by {by})")).unwrap_or_default();
    format!("{path}: {} → {}{by}", value(from), value(to))
}
