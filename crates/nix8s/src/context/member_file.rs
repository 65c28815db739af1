//! Configuration files that add one machine to a cluster.

use std::path::PathBuf;
use std::sync::Arc;

use nix8s_core::config::export::member::MemberFile;
use nix8s_core::config::input::DocumentPart;
use nix8s_core::config::input::Source;
use nix8s_core::config::input::load;
use nix8s_core::model::Machine;
use nix8s_core::value::syntax::Diagnostic;
use nix8s_engine::state::dir::StateKind;
use nix8s_engine::state::layout;

use crate::context::Cx;
use crate::context::project;
use crate::context::sources;
use crate::context::state_dir;
use crate::error::CliError;
use crate::error::ErrorKind;

/// The directory for additional configuration files with top-level keys.
const FRAGMENTS: &str = "nix8s.d";

/// A member's file that is not written yet.
pub struct RenderedFile {
    pub path: PathBuf,
    pub text: String,
    /// What the user has to do before nix8s reads the file.
    pub advice: Option<String>,
}

/// Renders a member's file in the language of the project.
pub fn render_member_file(cx: &Cx<'_>, file: &MemberFile<'_>) -> Result<RenderedFile, CliError> {
    if cx.global.simulate {
        let state =
            state_dir::find_state_base(cx.global)?.join(StateKind::Simulated.directory_name(file.cluster));
        let path = state.join(layout::SIMULATED_MEMBERS).join(format!("{}.yaml", file.member));
        let advice = "The machine exists only in this simulation, and your configuration is unchanged.";
        return Ok(RenderedFile { path, text: file.render_yaml(), advice: Some(advice.to_owned()) });
    }
    let directory = sources::find_project_directory(cx)?;
    if !sources::list_files(cx)?.iter().any(|path| path.ends_with("flake.nix")) {
        let path = directory.join(format!("{FRAGMENTS}/{}.yaml", file.member));
        let follows_branch = state_dir::open_to_read(cx, file.cluster)?.root().join(layout::GIT).exists();
        let advice =
            follows_branch.then(|| "Commit and push the file: the service deploys only commits.".to_owned());
        return Ok(RenderedFile { path, text: file.render_yaml(), advice });
    }
    let name = format!("{FRAGMENTS}/{}.nix", file.member);
    let advice =
        format!("Add `./{name}` to `imports` in flake.nix, and to Git if the flake is in a repository.");
    Ok(RenderedFile { path: directory.join(name), text: file.render_nix(), advice: Some(advice) })
}

/// The problems that the configuration would have with a member's file.
pub struct InvalidMember {
    problems: Vec<Diagnostic>,
    sources: Vec<Source>,
}

impl InvalidMember {
    /// Prints the problems, and returns the error.
    pub fn report(self, cx: &Cx<'_>) -> CliError {
        let error = project::ensure_valid(cx, None::<()>, self.problems, &self.sources).err();
        error.unwrap_or_else(|| {
            CliError::new(ErrorKind::Configuration, "the machine cannot be added as a member")
        })
    }
}

/// Loads the configuration together with a member's file, and returns the new machine.
pub fn load_new_member(sources: &[Source], file: &MemberFile<'_>) -> Result<Arc<Machine>, InvalidMember> {
    let part = Source {
        name: format!("{FRAGMENTS}/{}.yaml", file.member),
        at: DocumentPart::Document,
        bytes: file.render_yaml().into_bytes(),
    };
    let sources: Vec<Source> = sources.iter().cloned().chain([part]).collect();
    let loaded = load(&sources);
    let machines = loaded
        .fleet
        .as_ref()
        .and_then(|fleet| fleet.clusters.get(file.cluster))
        .map(|cluster| &cluster.machines);
    let machine = machines
        .and_then(|machines| machines.values().find(|machine| machine.member == *file.member).cloned());
    machine.ok_or(InvalidMember { problems: loaded.diagnostics, sources })
}
