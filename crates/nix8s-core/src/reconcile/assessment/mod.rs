//! What is known of a cluster and decided about it before reconcilers plan. Each stage is a value that the next one takes:
//! [`facts`], [`machines`] and [`context`]. The other files answer questions that several reconcilers ask.

mod assess;
pub mod bootstrap;
pub mod change;
pub mod context;
pub mod disk;
pub mod disruption;
pub mod facts;
pub mod failure;
pub mod foundation;
pub mod hardware;
pub mod joining;
pub mod machine_facts;
pub mod machines;
pub mod phase;
pub mod release;
pub mod restarts;
pub mod situation;
pub(super) mod unattended;
pub mod upkeep;
pub mod view;
pub mod waiting;
