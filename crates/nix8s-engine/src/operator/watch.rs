//! Watches the objects of one kind with kube-runtime, and reports them as JSON.

use std::future::ready;

use futures_util::Stream;
use futures_util::StreamExt;
use kube::Api;
use kube::api::DynamicObject;
use kube_runtime::WatchStreamExt;
use kube_runtime::watcher;
use kube_runtime::watcher::Error;
use kube_runtime::watcher::Event;
use serde_json::Value;

use crate::real::failure;

/// The status with which the API server reports that it no longer has the changes since a version.
const STATUS_GONE: u16 = 410;

/// An event of a watch.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// All objects are sent again: an object that is not sent before [`Self::Complete`] is gone.
    Begins,
    /// An object as it is now.
    Is(Value),
    /// An object is gone: its namespace and name.
    Gone(String, String),
    /// Every object has been sent.
    Complete,
    /// A request failed, and is retried after a pause.
    Failed(String),
}

/// Reports every object, and then every change. The stream never ends.
pub fn watch_changes(api: Api<DynamicObject>) -> impl Stream<Item = Change> + Send {
    watcher(api, watcher::Config::default()).default_backoff().filter_map(|event| ready(convert_event(event)))
}

/// Converts an object to JSON without its `managedFields`. Only the API server needs them, and in large fleets they take most of
/// the memory.
pub(super) fn strip_managed_fields(mut object: DynamicObject) -> Value {
    object.metadata.managed_fields = None;
    serde_json::to_value(object).unwrap_or_default()
}

fn convert_event(event: Result<Event<DynamicObject>, Error>) -> Option<Change> {
    Some(match event {
        Ok(Event::Init) => Change::Begins,
        Ok(Event::InitApply(object) | Event::Apply(object)) => Change::Is(strip_managed_fields(object)),
        Ok(Event::InitDone) => Change::Complete,
        Ok(Event::Delete(DynamicObject { metadata, .. })) => {
            Change::Gone(metadata.namespace.unwrap_or_default(), metadata.name.unwrap_or_default())
        }
        // Versions expire routinely, and the watcher lists the objects again.
        Err(Error::WatchError(status)) if status.code == STATUS_GONE => return None,
        Err(Error::InitialListFailed(cause) | Error::WatchStartFailed(cause) | Error::WatchFailed(cause)) => {
            Change::Failed(failure::format_error_chain(&cause))
        }
        Err(error) => Change::Failed(error.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_expired_version_is_not_reported_as_a_failure() {
        let convert_status = |code: u16| {
            convert_event(Err(Error::WatchError(serde_json::from_value(json!({ "code": code })).unwrap())))
        };
        assert_eq!(convert_status(410), None);
        assert!(matches!(convert_status(403), Some(Change::Failed(_))));
    }
}
