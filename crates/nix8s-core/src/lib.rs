//! Decides what nix8s does: reads documents into a [`model::Fleet`], compares the fleet with the [`observed`] state, and returns a
//! [`plan::Plan`].
//!
//! Nothing here reads a clock, a file, the environment, a socket or a random number. The same input gives the
//! same plan, byte for byte; `clippy.toml` next to this crate and `cargo xtask tidy` enforce that.

pub mod approval;
pub mod authority;
pub mod backup;
pub mod build_location;
pub mod created;
pub mod digest;
pub mod discovery;
pub mod distribution;
pub mod doctor;
pub mod earlier_run;
pub mod effect;
pub mod end_of_support;
pub mod evaluation;
pub mod event;
pub mod export;
pub mod fit;
pub mod hardware;
pub mod history;
pub mod hold;
pub mod images;
pub mod import;
pub mod input;
pub mod lifecycle;
pub mod maintenance;
pub mod membership;
pub mod model;
pub mod monitoring;
pub mod objects;
pub mod observed;
pub mod onboarding;
pub mod operator;
pub mod plan;
pub mod platform;
pub mod procedure;
pub mod procedure_plan;
pub mod project_flake;
pub mod provision;
pub mod reconcile;
pub mod redacted;
pub mod roster;
pub mod saved_plan;
pub mod secret;
pub mod selector;
pub mod setting;
pub mod shared_record;
pub mod switch;
pub mod syntax;
mod system;
pub mod tool;
pub mod value;
