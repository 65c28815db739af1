//! The Kubernetes objects in a plan: how many there are, and which fields change.

use std::collections::BTreeSet;

use nix8s_core::effect::Effect;
use nix8s_core::objects::FieldChange;
use nix8s_core::objects::ObjectAction;
use nix8s_core::objects::ObjectChange;
use nix8s_core::objects::ObjectId;
use nix8s_core::plan::Step;

use crate::output::Detail;
use crate::output::Paint;
use crate::output::clean;
use crate::report::names::count;
use crate::report::names::sentence_list;
use crate::report::names::thousands;

/// How many objects, and fields of one object, are listed before the rest is only counted.
const LISTED_MAX: usize = 8;

/// `: 2 new, 1 changed`; empty if the changes are not known yet.
pub fn counted(changes: &[ObjectChange]) -> String {
    let number = |does: ObjectAction| changes.iter().filter(|change| change.does == does).count();
    let words = [
        (ObjectAction::Create, "new"),
        (ObjectAction::Change, "changed"),
        (ObjectAction::Replace, "replaced"),
    ];
    let words = words.map(|(does, word)| (number(does), word)).into_iter().filter(|(some, _)| *some > 0);
    let reported: Vec<String> = words.map(|(some, word)| format!("{} {word}", thousands(some))).collect();
    if reported.is_empty() { String::new() } else { format!(": {}", reported.join(", ")) }
}

/// The effect of steps, for a headline: `applies manifests.web`, `deletes 3 objects`.
pub fn outcome(steps: &[&Step]) -> Vec<String> {
    let (mut applied, mut deleted) = (BTreeSet::new(), 0);
    for step in steps {
        match &step.effect {
            Effect::ApplyObjects { set, .. } => drop(applied.insert(set.as_str())),
            Effect::DeleteObjects { objects, .. } => deleted += objects.len(),
            _ => {}
        }
    }
    let applies = match applied.len() {
        0 => None,
        1 => applied.first().map(|set| format!("applies {set}")),
        many => Some(format!("applies {} manifests and charts", thousands(many))),
    };
    applies
        .into_iter()
        .chain((deleted > 0).then(|| format!("deletes {}", count(deleted, "object"))))
        .collect()
}

/// The objects that are deleted, and those that stay although they are no longer configured.
pub fn gone(set: &str, objects: &[ObjectId], stay: &[ObjectId]) -> String {
    let named = |ids: &[ObjectId]| {
        let mut names: Vec<String> = ids.iter().take(LISTED_MAX).map(ToString::to_string).collect();
        if ids.len() > names.len() {
            names.push(format!("{} more", ids.len() - names.len()));
        }
        sentence_list(&names)
    };
    match (objects, stay) {
        ([], []) => format!("forget {set}"),
        ([], stay) => format!("leave what {set} had to you: {}", named(stay)),
        (objects, []) => format!("delete what {set} had: {}", named(objects)),
        (objects, stay) => format!("delete what {set} had: {}; left to you: {}", named(objects), named(stay)),
    }
}

/// The lines below a step with the objects that change, and their changes.
pub fn lines(effect: &Effect, detail: Detail, paint: Paint) -> Vec<String> {
    let Effect::ApplyObjects { changes, .. } = effect else { return Vec::new() };
    let most = if detail == Detail::Verbose { usize::MAX } else { LISTED_MAX };
    let reported = changes.iter().filter(|change| change.does != ObjectAction::Keep);
    let number = reported.clone().count();
    let mut lines = Vec::new();
    for change in reported.take(most) {
        let mark = match change.does {
            ObjectAction::Create => paint.green("new"),
            ObjectAction::Change | ObjectAction::Keep => paint.yellow("changed"),
            ObjectAction::Replace => paint.red("replaced"),
        };
        lines.push(format!("{mark} {}", clean(&change.object.to_string())));
        lines.extend(change.fields.iter().take(most).map(|field| format!("  {}", clean(&one(field)))));
        if change.fields.len() > most {
            lines.push(format!("  … and {} (-v shows all)", count(change.fields.len() - most, "more field")));
        }
    }
    if number > most {
        lines.push(format!("… and {} (-v shows all)", count(number - most, "more object")));
    }
    lines
}

/// One changed field, for example `spec.replicas: 2 → 3 (set by kubectl-edit)`.
fn one(field: &FieldChange) -> String {
    let FieldChange { path, from, to, by } = field;
    let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "not set".to_owned());
    let by = by.as_ref().map(|by| format!(" (set by {by})")).unwrap_or_default();
    format!("{path}: {} → {}{by}", value(from), value(to))
}
