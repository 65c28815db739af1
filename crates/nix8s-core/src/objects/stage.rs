//! The order in which objects are applied. They are deleted in reverse order.

use serde_json::Value;

use super::ChartOperation;
use super::Hook;
use super::ObjectKind;

/// The stages in which objects are applied. Objects that other objects depend on come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Custom resource definitions, namespaces and cluster roles.
    Foundation,
    /// Classes that other objects refer to by name, such as storage classes.
    Class,
    /// Hooks that a chart runs before its objects are applied, one after the other.
    HookBefore,
    /// Everything else.
    Rest,
    /// Webhooks, which would refuse other objects if they were applied before their server runs.
    Webhook,
    /// Hooks that a chart runs after its objects were applied, one after the other.
    HookAfter,
}

impl Stage {
    /// The stages, in order.
    pub const ALL: [Self; 6] =
        [Self::Foundation, Self::Class, Self::HookBefore, Self::Rest, Self::Webhook, Self::HookAfter];

    /// The stage of an object.
    pub fn for_object(kind: &ObjectKind, object: &Value, during: ChartOperation) -> Self {
        match Hook::from_object(object, during) {
            Some(Hook::Before(_)) => Self::HookBefore,
            Some(Hook::After(_) | Hook::Never) => Self::HookAfter,
            None => Self::for_kind(kind),
        }
    }

    /// The stage of objects of a kind, except hooks.
    pub fn for_kind(kind: &ObjectKind) -> Self {
        match (kind.group(), kind.kind.as_str()) {
            ("apiextensions.k8s.io", "CustomResourceDefinition")
            | ("", "Namespace")
            | ("rbac.authorization.k8s.io", "ClusterRole") => Self::Foundation,
            ("admissionregistration.k8s.io", _) => Self::Webhook,
            (_, kind) if kind.ends_with("Class") => Self::Class,
            _ => Self::Rest,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn dependencies_are_applied_first() {
        let stage = |api: &str, kind: &str| {
            Stage::for_object(&ObjectKind::new(api, kind), &json!({}), ChartOperation::Install)
        };
        assert_eq!(stage("v1", "Namespace"), Stage::Foundation);
        assert_eq!(stage("storage.k8s.io/v1", "StorageClass"), Stage::Class);
        assert_eq!(stage("apps/v1", "Deployment"), Stage::Rest);
        let webhook = stage("admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration");
        assert_eq!(webhook, Stage::Webhook);
        let hook = json!({ "metadata": { "annotations": { "helm.sh/hook": "pre-install" } } });
        let job = ObjectKind::new("batch/v1", "Job");
        assert_eq!(Stage::for_object(&job, &hook, ChartOperation::Install), Stage::HookBefore);
        assert!(Stage::ALL.is_sorted());
    }
}
