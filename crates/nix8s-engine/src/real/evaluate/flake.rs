//! Identifies the current state of a flake, so that its cached systems can be found.

use std::path::Path;

use nix8s_core::model::evaluation::origin::CurrentInputs;
use nix8s_core::model::evaluation::origin::Origin;
use nix8s_core::model::evaluation::sources::SOURCES_FILE;
use nix8s_core::model::evaluation::sources::Sources;
use nix8s_core::tool::nix;
use nix8s_core::tool::nix::ResolvedFleet;
use nix8s_core::tool::nix::SystemEvaluation;
use nix8s_core::value::digest;

use super::EvaluationError;
use super::run_nix;
use crate::real::process::Processes;
use crate::state::layout;

/// A flake whose inputs are all locked.
#[derive(Debug, PartialEq, Eq)]
pub struct LockedFlake {
    /// Changes whenever anything in the flake changes.
    pub digest: String,
    origin: Origin,
    /// The digests of the files, if nix8s has generated the flake from YAML.
    sources: Option<Sources>,
}

impl LockedFlake {
    /// Identifies a flake. `None` if the flake has an input without a hash, so that nothing can be cached.
    pub async fn identify(
        here: &Processes,
        state: &Path,
        flake: &str,
    ) -> Result<Option<Self>, EvaluationError> {
        let directory = state
            .join(layout::FLAKES)
            .canonicalize()
            .unwrap_or_default()
            .join(flake.rsplit('/').next().unwrap_or_default());
        let is_generated = nix::format_directory_url(&directory.display().to_string()) == flake;
        if is_generated && let Some(generated) = Self::read_generated(&directory) {
            return Ok(Some(generated));
        }
        let metadata = run_nix(here, &nix::print_flake_metadata(flake)).await?;
        // The files of a generated flake have the time at which this computer wrote them, and nothing reads that time.
        Ok(Origin::from_metadata(&metadata, !is_generated).map(|origin| {
            let digest = digest::sha256(&serde_json::to_vec(&origin).expect("an origin is plain data"));
            Self { digest, origin, sources: None }
        }))
    }

    fn read_generated(directory: &Path) -> Option<Self> {
        let read = |name| std::fs::read_to_string(directory.join(name)).ok();
        let text = read(SOURCES_FILE)?;
        let sources: Sources = serde_json::from_str(&text).ok()?;
        // A wrapper has no inputs: its flake.nix has the hash of the user's flake.
        let is_wrapper = sources.machines.is_empty();
        let lock = read("flake.lock").or_else(|| is_wrapper.then(|| r#"{"nodes":{}}"#.to_owned()))?;
        let origin = Origin::from_lock(&serde_json::from_str(&lock).ok()?, sources.all.clone())?;
        Some(Self {
            // `nix8sTracked.state` is the same digest.
            digest: digest::sha256(format!("{text}{lock}").as_bytes()),
            origin: Origin { nix8s: sources.nix8s.clone(), ..origin },
            sources: (!is_wrapper).then_some(sources),
        })
    }

    /// Finds the current inputs of the systems. For a generated flake, Nix resolves the configuration.
    pub async fn find_inputs(&self, here: &Processes, what: &SystemEvaluation) -> CurrentInputs {
        // If this step fails, the evaluation of the systems reports the error.
        if let Some(sources) = &self.sources
            && let Ok(stdout) = run_nix(here, &what.resolve_fleet()).await
            && let Ok(ResolvedFleet { state, fleet }) = serde_json::from_str(&stdout)
            && state == self.digest
        {
            return CurrentInputs::for_tracked_flake(
                &self.origin,
                sources.clone(),
                what.cluster.clone(),
                fleet,
            );
        }
        CurrentInputs::for_whole_flake(&self.origin, &what.format_output())
    }
}
