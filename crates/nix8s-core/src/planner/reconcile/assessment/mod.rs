//! The assessment of a cluster, made before the reconcilers plan. Each stage is the input of the next stage: [`facts`],
//! [`machines`] and [`context`]. The other files answer questions that several reconcilers ask.

mod assess;
pub mod bootstrap;
pub mod change;
pub mod context;
pub mod disk;
pub mod disruption;
pub mod encryption;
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
