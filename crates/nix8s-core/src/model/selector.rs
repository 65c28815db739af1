//! Selectors, which commands accept in place of a machine's name: `label:zone=a`, `template:gpu` or `role:worker`.

use std::str::FromStr;

use crate::model::Machine;
use crate::model::Role;

/// Conditions that a machine must all meet. Commas separate the conditions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector(Vec<Condition>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Condition {
    /// A label of `kubernetes.labels`, with any value if none is given.
    Label(String, Option<String>),
    /// The member's template, or a template that it extends.
    Template(String),
    Role(Role),
}

/// The error for a malformed selector.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a selector such as label:zone=a, template:gpu or role:worker")]
pub struct InvalidSelector(String);

/// Whether an argument is meant as a selector. No name of a machine has a colon.
pub fn is_selector(argument: &str) -> bool {
    argument.contains([':', '='])
}

impl Selector {
    /// Whether the machine meets all conditions.
    pub fn matches(&self, machine: &Machine) -> bool {
        self.0.iter().all(|condition| match condition {
            Condition::Label(key, wanted) => machine
                .node
                .labels
                .get(key)
                .is_some_and(|value| wanted.as_ref().is_none_or(|wanted| wanted == value)),
            Condition::Template(name) => machine.templates.contains(name),
            Condition::Role(role) => machine.role == *role,
        })
    }
}

impl FromStr for Selector {
    type Err = InvalidSelector;

    fn from_str(text: &str) -> Result<Self, InvalidSelector> {
        let parse = |part: &str| parse_condition(part).ok_or_else(|| InvalidSelector(part.to_owned()));
        text.split(',').map(parse).collect::<Result<_, _>>().map(Self)
    }
}

fn parse_condition(text: &str) -> Option<Condition> {
    // `!=` would otherwise look for a key that ends with an exclamation mark.
    let (kind, rest) = text.split_once(':').filter(|(_, rest)| !rest.is_empty() && !rest.contains('!'))?;
    Some(match (kind, rest, rest.split_once('=')) {
        ("label", _, Some((key, value))) => Condition::Label(key.to_owned(), Some(value.to_owned())),
        ("label", key, None) => Condition::Label(key.to_owned(), None),
        ("template", name, _) => Condition::Template(name.to_owned()),
        ("role", "control-plane", _) => Condition::Role(Role::ControlPlane),
        ("role", "worker", _) => Condition::Role(Role::Worker),
        ("role", "none", _) => Condition::Role(Role::None),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_malformed_condition_is_named() {
        for wrong in ["zone=a", "label:", "label:zone!=a", "role:server", "lable:zone=a", ""] {
            assert_eq!(
                format!("role:worker,{wrong}").parse::<Selector>(),
                Err(InvalidSelector(wrong.to_owned()))
            );
        }
    }

    proptest::proptest! {
        #[test]
        fn a_label_is_read_as_it_was_written(key in "[a-z./-]{1,20}", value in "[a-zA-Z0-9._-]{0,20}") {
            let parsed = format!("label:{key}={value}").parse();
            proptest::prop_assert_eq!(parsed, Ok(Selector(vec![Condition::Label(key, Some(value))])));
        }
    }
}
