//! `kubectl kustomize`: renders a directory with a kustomization to objects.

use std::time::Duration;

use super::Command;

/// Allows time for downloads, because a kustomization may refer to URLs.
const BUILD_TIMEOUT: Duration = Duration::from_secs(300);

/// Prints the objects of a kustomization.
pub fn build(directory: &str) -> Command {
    Command::local(["kubectl", "kustomize", directory, "--enable-helm"], BUILD_TIMEOUT)
}
