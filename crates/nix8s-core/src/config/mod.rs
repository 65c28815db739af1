//! Turns what users write into a fleet, and writes configurations for them.

pub mod discovery;
pub mod export;
pub mod import;
pub mod input;
pub mod onboarding;
pub mod project_flake;
