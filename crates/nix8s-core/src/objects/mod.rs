//! Kubernetes objects: their identity, the order in which they are applied, how two states differ, and which
//! programs changed them.
//!
//! Everything here is pure: the engine reads objects from the cluster and passes them as JSON.

mod difference;
mod earlier;
mod former;
mod generated;
mod hook;
mod id;
mod inventory;
mod owner;
mod path;
mod pod;
mod ready;
mod refusal;
mod seen;
mod stage;
mod unquoted;

pub use difference::fields;
pub use difference::hide_values;
pub use earlier::EarlierObject;
pub use earlier::as_applied;
pub use former::taken_over;
pub use generated::generated;
pub use generated::keep_generated;
pub use hook::During;
pub use hook::Hook;
pub use hook::release_of;
pub use id::NoObject;
pub use id::ObjectId;
pub use id::ObjectKey;
pub use id::ObjectKind;
pub use id::Scope;
pub use inventory::Applied;
pub use inventory::INVENTORY_NAMESPACE;
pub use inventory::Inventory;
pub use inventory::PREFIX;
pub use owner::FIELD_MANAGER;
pub use owner::give_a_field;
pub use owner::leave_to_autoscaler;
pub use owner::owned;
pub use path::Part;
pub use pod::labels_of_pods;
pub use pod::why_pods_do_not_run;
pub use ready::defined_kinds;
pub use ready::has_failed;
pub use ready::reports;
pub use ready::vanishes;
pub use ready::why_not_ready;
pub use refusal::is_immutable;
pub use refusal::is_passing;
pub use refusal::is_untried;
pub use seen::FieldChange;
pub use seen::ObjectAction;
pub use seen::ObjectChange;
pub use seen::SetSeen;
pub use stage::Stage;
pub use unquoted::find_unquoted_value;
