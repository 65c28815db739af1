//! The objects that a cluster should contain: their content, which of them were applied, and what applying
//! them would change.

pub(crate) mod bundled;
mod chart;
mod claims;
mod compare;
mod intact;
mod inventory;
mod leftover;
mod live;
mod place;
mod print;
pub mod release;
mod render;
mod sets;
mod unready;

pub use claims::survey_claims;
pub use compare::should_take_over;
pub use inventory::read_inventories;
pub use inventory::read_inventory;
pub use inventory::store_inventory;
pub use live::LiveObjects;
pub use place::read_object;
pub use print::read_sources;
pub use render::render_wanted_objects;
pub use sets::compare_sets;
pub use unready::explain_why_not_ready;

/// How many requests about objects run at once. By default, an API server handles 200 changes at once and refuses more.
pub const REQUESTS_AT_ONCE: usize = 16;
