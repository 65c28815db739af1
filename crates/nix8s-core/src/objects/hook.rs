//! Hooks of Helm charts, and the release that an object belongs to.

use serde_json::Value;

/// Whether a chart is being installed or upgraded. Some hooks run for only one of these operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChartOperation {
    /// The chart was never applied as a whole.
    Install,
    /// The chart was applied as a whole before.
    Upgrade,
}

/// When a hook of a chart runs, with the hook's weight. A hook runs once, and again when its content changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hook {
    /// Before all other objects of the chart, which wait until the hook has finished.
    Before(i64),
    /// After all other objects.
    After(i64),
    /// Never, because the hook is for the other operation (install or upgrade), or for Helm's tests, uninstalls or rollbacks.
    Never,
}

impl Hook {
    /// Whether an object is a hook.
    pub fn is_hook(object: &Value) -> bool {
        object["metadata"]["annotations"]["helm.sh/hook"].is_string()
    }

    /// Whether an object is a hook that nix8s never runs.
    pub fn is_never_run(object: &Value) -> bool {
        [ChartOperation::Install, ChartOperation::Upgrade]
            .iter()
            .all(|during| Self::from_object(object, *during) == Some(Self::Never))
    }

    /// Reads the annotation `helm.sh/hook` of an object and its weight; `None` if the object is not a hook.
    pub fn from_object(object: &Value, during: ChartOperation) -> Option<Self> {
        let annotations = &object["metadata"]["annotations"];
        let moments = annotations["helm.sh/hook"].as_str()?;
        let weight = annotations["helm.sh/hook-weight"].as_str().and_then(|text| text.parse().ok());
        let weight = weight.unwrap_or_default();
        let is = |names: &[&str]| moments.split(',').any(|moment| names.contains(&moment.trim()));
        let (before, after) = match during {
            ChartOperation::Install => (["pre-install", "crd-install"], ["post-install"]),
            ChartOperation::Upgrade => (["pre-upgrade", "crd-install"], ["post-upgrade"]),
        };
        Some(match (is(&before), is(&after)) {
            (true, _) => Self::Before(weight),
            (false, true) => Self::After(weight),
            (false, false) => Self::Never,
        })
    }
}

/// The Helm release that an object belongs to: its namespace and name.
pub fn find_release(live: &Value) -> Option<(&str, &str)> {
    let annotations = &live["metadata"]["annotations"];
    let text = |key: &str| annotations[key].as_str();
    Some((text("meta.helm.sh/release-namespace")?, text("meta.helm.sh/release-name")?))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hooks_run_before_after_or_never() {
        let object = |moments: &str, weight: &str| {
            let annotations = json!({ "helm.sh/hook": moments, "helm.sh/hook-weight": weight });
            json!({ "metadata": { "annotations": annotations } })
        };
        let hook = |moments: &str, weight: &str| {
            [ChartOperation::Install, ChartOperation::Upgrade]
                .map(|during| Hook::from_object(&object(moments, weight), during).unwrap())
        };
        assert_eq!(hook("pre-install,pre-upgrade", "-5"), [Hook::Before(-5), Hook::Before(-5)]);
        assert_eq!(hook("post-install", ""), [Hook::After(0), Hook::Never]);
        assert_eq!(hook("post-install, pre-upgrade", "1"), [Hook::After(1), Hook::Before(1)]);
        assert_eq!(hook("test", "1"), [Hook::Never, Hook::Never]);
        assert!(Hook::is_never_run(&object("test", "")) && !Hook::is_never_run(&object("post-upgrade", "")));
        assert_eq!(Hook::from_object(&json!({}), ChartOperation::Install), None);
    }

    #[test]
    fn annotations_name_the_release_of_an_object() {
        let annotations =
            json!({ "meta.helm.sh/release-name": "redis", "meta.helm.sh/release-namespace": "data" });
        let live = json!({ "metadata": { "annotations": annotations } });
        assert_eq!(find_release(&live), Some(("data", "redis")));
        assert_eq!(find_release(&json!({})), None);
    }
}
