//! What has happened and what is there now: effects, events, their history, observations, and the roster that follows from them.

pub mod build_location;
pub mod earlier_run;
pub mod effect;
pub mod event;
mod future_times;
pub mod history;
pub mod hold;
pub mod lease;
pub mod membership;
pub mod observed;
pub mod request;
pub mod roster;
pub mod shared_record;
pub mod vitals;
