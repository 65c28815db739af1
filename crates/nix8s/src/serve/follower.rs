//! Follows a Git branch for `nix8s run`.
//!
//! A thread fetches the branch, and validates a copy of each new commit. The loop checks an accepted commit out between two steps, so no
//! step ever sees the files of two commits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::PoisonError;

use nix8s_core::model::Cluster;
use nix8s_core::model::ClusterName;
use nix8s_core::model::List;
use nix8s_core::model::setting::file::FileKind;
use nix8s_core::secret::list_wanted;
use nix8s_engine::port::Store;
use nix8s_engine::state::dir::StateDir;
use nix8s_engine::state::layout;
use nix8s_engine::state::overview::GitStatus;
use nix8s_engine::wake::WakeSender;

use crate::context::Cx;
use crate::context::object_files::list_manifests;
use crate::context::project;
use crate::context::sources;
use crate::context::systems;
use crate::context::vault;
use crate::error::CliError;
use crate::error::ErrorKind;
use crate::git::UserClone;
use crate::global::Global;
use crate::operations::validate;
use crate::operations::validate::CheckResult;
use crate::output::Detail;
use crate::output::Output;
use crate::report::failure::print_error;

/// The part of the follower that the loop holds. The thread ends when the follower is dropped.
pub struct Follower {
    pub clone: UserClone,
    news: Arc<Mutex<FollowerState>>,
}

/// The results of the thread's last fetch, and of the loop's last checkout.
#[derive(Default)]
struct FollowerState {
    /// A commit that may be checked out.
    accepted: Option<String>,
    /// Why the newest commit was refused, or could not be fetched.
    problem: Option<String>,
    /// Why the last reload did not use the working tree.
    obstacle: Option<String>,
}

impl Follower {
    /// Starts the thread, which makes the loop reload when it has accepted a commit.
    pub fn start(cx: &Cx<'_>, clone: UserClone, cluster: &Cluster, caller: WakeSender) -> Self {
        let follower = Self { clone: clone.clone(), news: Arc::default() };
        let (news, global) = (Arc::downgrade(&follower.news), cx.global.clone());
        let (name, interval) = (cluster.name.clone(), cluster.reconciler.interval);
        std::thread::spawn(move || {
            let out = Output::new(global.output, Detail::Quiet, global.color);
            let mut validated = None;
            loop {
                let found = find_commit(&Cx::new(&global, &out), &clone, &name, &mut validated);
                let Some(news) = news.upgrade() else { return };
                let mut known = news.lock().unwrap_or_else(PoisonError::into_inner);
                let problem = found.as_ref().err().map(ToString::to_string);
                if problem != known.problem {
                    caller.request_observation();
                    if let Err(error) = &found {
                        print_error(&out, error);
                        out.print_message("The previous commit stays in use.");
                    }
                }
                let accepted = found.ok().flatten();
                // If the loop refused the working tree, a repair must trigger a reload, even if no configuration file changes.
                let is_repaired = known.obstacle.is_some() && problem.is_none();
                if accepted.is_some() || is_repaired {
                    caller.request_reload();
                }
                (known.accepted, known.problem) = (accepted, problem);
                drop(known);
                drop(news);
                std::thread::sleep(interval);
            }
        });
        follower
    }

    /// Checks the accepted commit out, if there is such a commit, and returns whether the working tree may be deployed.
    pub fn update_working_tree(&self, cx: &Cx<'_>) -> bool {
        let mut news = self.news.lock().unwrap_or_else(PoisonError::into_inner);
        let checked_out = news.accepted.take().map_or(Ok(()), |commit| {
            self.clone.fast_forward(&commit)?;
            self.clone.prepare_working_tree()?;
            cx.out.print_message(&format!("Checked out the commit {commit:.12} of {}.", self.clone.branch));
            Ok(())
        });
        let error = checked_out.and_then(|()| self.clone.prepare_working_tree()).err();
        let before = std::mem::replace(&mut news.obstacle, error.as_ref().map(ToString::to_string));
        let Some(error) = error else { return true };
        if before != news.obstacle {
            print_error(cx.out, &error);
            cx.out.print_message("The previous configuration stays in use.");
        }
        false
    }

    /// Records the commit for `status` and the metrics. The next observation repeats a failed write.
    pub fn write_status(&self, state: &StateDir, commit: String) {
        let news = self.news.lock().unwrap_or_else(PoisonError::into_inner);
        let problem = news.problem.clone().or_else(|| news.obstacle.clone());
        let status = GitStatus { branch: self.clone.branch.clone(), commit, problem };
        let _ = state.write(layout::GIT, &serde_json::to_vec(&status).expect("plain data"));
    }
}

/// Fetches the branch, and returns a new commit that may be used. `validated` caches the last commit with its error, because a
/// validation takes minutes.
fn find_commit(
    cx: &Cx<'_>,
    clone: &UserClone,
    cluster: &ClusterName,
    validated: &mut Option<(String, Option<String>)>,
) -> Result<Option<String>, CliError> {
    let commit = clone.fetch_branch()?;
    if commit == clone.read_head()? {
        return clone.verify_working_tree().map(|()| None);
    }
    clone.ensure_acceptable(&commit)?;
    match validated.as_ref().filter(|(known, _)| *known == commit) {
        Some((_, None)) => return Ok(Some(commit)),
        Some((_, Some(message))) => return Err(CliError::new(ErrorKind::Configuration, message.clone())),
        None => {}
    }
    let Err(error) = validate_commit(cx, clone, &commit, cluster) else {
        *validated = Some((commit.clone(), None));
        return Ok(Some(commit));
    };
    let message = format!("the commit {commit:.12} cannot be used: {error}");
    // A failed download is worth another attempt.
    *validated = (error.kind == ErrorKind::Configuration).then(|| (commit, Some(message.clone())));
    Err(CliError { message, ..error })
}

/// Runs the checks of `nix8s validate --full` on a copy of the commit.
fn validate_commit(cx: &Cx<'_>, clone: &UserClone, commit: &str, name: &ClusterName) -> Result<(), CliError> {
    let copy = tempfile::tempdir()
        .map_err(|error| systems::explain_file_error("could not create a temporary directory", error))?;
    let directory = clone.check_out_copy(commit, copy.path())?;
    let file = cx.global.config.as_ref().filter(|path| path.is_file()).and_then(|path| path.file_name());
    let global = Global { config: Some(directory.join(file.unwrap_or_default())), ..cx.global.clone() };
    let cx = &Cx::new(&global, cx.out);
    let mut fleet = project::load_fleet(cx)?;
    fleet.clusters.retain(|_, cluster| cluster.name == *name);
    let invalid = |message| CliError::new(ErrorKind::Configuration, message);
    let cluster =
        fleet.clusters.values().next().ok_or_else(|| invalid(format!("it has no cluster {name}")))?;
    if cx.global.simulate {
        return Ok(());
    }
    // Secrets that nix8s generated here would exist only in this clone, and would block the next checkout.
    let existing = vault::open_vault(cx, cluster)?.read()?.merge_secrets();
    let missing =
        List::new(list_wanted(cluster).iter().filter(|secret| !existing.values.contains_key(secret)));
    if !missing.is_empty() {
        return Err(invalid(format!("it lacks the secrets {missing}"))
            .hint("Run `nix8s secrets generate`, and commit the result."));
    }
    match validate::check_fleet(cx, &fleet)?.into_iter().find(|check| check.result == CheckResult::Failed) {
        Some(check) => {
            let kind = if check.exit == crate::error::Exit::Configuration {
                ErrorKind::Configuration
            } else {
                ErrorKind::ProgramFailed
            };
            let lines = check.message.iter().flat_map(|message| message.lines()).map(str::to_owned).collect();
            Err(CliError::new(kind, format!("{} fails `nix8s validate --full`", check.name))
                .with_output(lines))
        }
        None => Ok(()),
    }
}

/// Returns a context that reads the project again: the current commit of the clone, or else the working tree.
pub fn reload_project<'a>(cx: &Cx<'a>, clone: Option<&UserClone>) -> Result<Cx<'a>, CliError> {
    Ok(Cx {
        project: clone.map(UserClone::export_head).transpose()?.unwrap_or_default().into(),
        ..cx.reload()
    })
}

/// Refuses to start in a clone with untracked files that `apply` or an earlier release may have deployed. The commit lacks them without
/// any error, so their machines and objects would count as removed.
pub fn refuse_untracked_parts(cx: &Cx<'_>, clone: &UserClone, cluster: &Cluster) -> Result<(), CliError> {
    let project = sources::find_project_directory(cx)?;
    let mut parts = sources::list_files(&cx.reload())?;
    parts.extend(
        cluster.machines.values().flat_map(|machine| &machine.hardware).map(|file| project.join(file)),
    );
    for (kind, name) in &sources::load_configuration(cx)?.files {
        let directory = match kind {
            FileKind::Manifests => project.join(name),
            FileKind::Chart => project.join(name).join("templates"),
            _ => continue,
        };
        parts.extend(list_manifests(&directory).unwrap_or_default());
    }
    let parts = BTreeSet::from_iter(parts.iter().flat_map(|path| path.canonicalize()));
    let mut untracked = clone.list_untracked_files()?;
    untracked.retain(|path| path.canonicalize().is_ok_and(|path| parts.contains(&path)));
    if untracked.is_empty() {
        return Ok(());
    }
    Err(CliError::new(
        ErrorKind::Configuration,
        "the Git clone has untracked files that belong to the project",
    )
    .with_output(untracked.iter().map(|path| path.display().to_string()).collect())
    .hint("Commit and push these files, or delete them: the service deploys only commits."))
}
