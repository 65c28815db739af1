//! Names in the imported document that are not DNS labels, and the labels that replace them.

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use super::super::note::Why;
use super::super::source::Part;
use crate::model::setting::form;

/// New names by old name.
#[derive(Debug, Default)]
pub struct Names {
    today: BTreeMap<String, String>,
    taken: BTreeSet<String>,
}

impl Names {
    /// The new name for an old name; `None` if the old name is unknown.
    pub fn find_new_name(&self, name: &str) -> Option<&str> {
        self.today.get(name).map(String::as_str)
    }

    fn assign_name(&mut self, name: &str) -> &str {
        let first = to_dns_label(name);
        let others = (2..).map(|number| format!("{first}-{number}"));
        let free = std::iter::once(first.clone())
            .chain(others)
            .find(|name| !self.taken.contains(name))
            .expect("numbers do not end");
        self.taken.insert(free.clone());
        self.today.insert(name.to_owned(), free);
        &self.today[name]
    }
}

/// The nearest DNS label to a name.
pub fn to_dns_label(name: &str) -> String {
    let plain = name.chars().map(|c| c.to_ascii_lowercase());
    let plain: String = plain.map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).take(60).collect();
    let plain = plain.trim_matches('-');
    if (form::LABEL.check)(plain).is_ok() { plain.to_owned() } else { "unnamed".to_owned() }
}

/// Assigns new names to a map's keys, and adds a note for each name that changes.
pub fn collect_key_names(part: &mut Part<'_>, path: &[&str]) -> Names {
    let mut names = Names::default();
    assign_key_names(part, path, &mut names);
    names
}

/// Assigns new names to all machines.
pub fn collect_machine_names(part: &mut Part<'_>) -> Names {
    let mut names = Names::default();
    for kind in part.below(&["provisioners"]).keys() {
        assign_key_names(part, &["provisioners", &kind, "nodes"], &mut names);
    }
    names
}

fn assign_key_names(part: &mut Part<'_>, path: &[&str], names: &mut Names) {
    for key in part.below(path).keys() {
        if names.find_new_name(&key).is_some() {
            continue;
        }
        let today = names.assign_name(&key).to_owned();
        if today != key {
            let message = format!("is not a DNS label, and is renamed to {today}");
            part.below(path).add_note(
                Why::Changed,
                &[&key],
                message,
                "if you want another name, change it before the first apply",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_unique_labels() {
        let mut names = Names::default();
        assert_eq!(names.assign_name("Worker_1"), "worker-1");
        assert_eq!(names.assign_name("worker.1"), "worker-1-2");
        assert_eq!(names.assign_name("$(id)"), "id");
        assert_eq!(names.assign_name("…"), "unnamed");
        assert_eq!(names.find_new_name("Worker_1"), Some("worker-1"));
    }
}
