//! `kubectl kustomize`: renders a directory with a kustomization to objects.

use std::time::Duration;

use super::Command;

/// A kustomization may refer to others at URLs.
const LONG: Duration = Duration::from_secs(300);

/// Prints the objects of a kustomization.
pub fn build(directory: &str) -> Command {
    Command::here(["kubectl", "kustomize", directory, "--enable-helm"], LONG)
}
