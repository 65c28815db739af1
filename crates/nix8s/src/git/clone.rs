//! The user's Git clone, which `nix8s run --branch` keeps up to date. The working tree is only ever fast-forwarded.

use std::fs;
use std::path::Path;
use std::path::PathBuf;

use nix8s_engine::real::private::PrivateDir;

use super::COMMAND_TIMEOUT;
use super::FETCH_TIMEOUT;
use super::Repository;
use crate::context::read_once::Export;
use crate::context::read_once::Project;
use crate::error::CliError;
use crate::error::ErrorKind;

const UPDATE_SUBMODULES: &[&str] = &["submodule", "--quiet", "update", "--init", "--recursive"];

/// The clone that contains a project.
#[derive(Debug, Clone)]
pub struct UserClone {
    repository: Repository,
    /// The project directory.
    directory: PathBuf,
    /// The branch of the remote `origin`.
    pub branch: String,
    /// The file with the allowed signers.
    signers: Option<PathBuf>,
}

impl UserClone {
    /// Opens the clone, and makes sure that its working tree may be deployed.
    pub fn open(directory: PathBuf, branch: &str, signers: Option<PathBuf>) -> Result<Self, CliError> {
        let mut repository = Repository { url: "origin".to_owned(), reference: None, credentials: None };
        let url = repository.run(&directory, &["remote", "get-url", "origin"], COMMAND_TIMEOUT).map_err(
            |error| {
                CliError::new(
                    ErrorKind::Usage,
                    "--branch needs a project in a Git clone with the remote `origin`",
                )
                .with_output(error.output)
                .hint("Run `git clone`, and start nix8s in the clone.")
            },
        )?;
        url.trim().clone_into(&mut repository.url);
        let invalid = |_| CliError::new(ErrorKind::Usage, format!("{branch:?} is not the name of a branch"));
        repository
            .run(&directory, &["check-ref-format", &format!("refs/heads/{branch}")], COMMAND_TIMEOUT)
            .map_err(invalid)?;
        let clone = Self { repository, directory, branch: branch.to_owned(), signers };
        // A server that is down must not keep the service from repairing the cluster, but a mistyped branch must.
        let newest = clone.fetch_branch();
        if newest
            .as_ref()
            .is_err_and(|error| error.output.iter().any(|line| line.contains("couldn't find remote ref")))
        {
            return Err(CliError::new(
                ErrorKind::Usage,
                format!("the remote `origin` has no branch {branch}"),
            )
            .hint("`git ls-remote --heads origin` lists the branches."));
        }
        // The key that signed the current commit may have been replaced, or may have expired.
        if newest.is_ok() && clone.verify_signature(&clone.read_head()?).is_err() {
            clone.catch_up()?;
        }
        clone.prepare_working_tree()?;
        Ok(clone)
    }

    /// Checks the newest commit out without a validation, for a service that cannot start with the current commit. Returns whether
    /// there was a newer commit.
    pub fn catch_up(&self) -> Result<bool, CliError> {
        let newest = self.fetch_branch()?;
        if newest == self.read_head()? {
            return Ok(false);
        }
        self.ensure_acceptable(&newest)?;
        self.fast_forward(&newest)?;
        self.prepare_working_tree().map(|()| true)
    }

    /// Verifies the working tree, and checks its submodules out.
    pub fn prepare_working_tree(&self) -> Result<(), CliError> {
        self.verify_working_tree()?;
        self.repository.run(&self.directory, UPDATE_SUBMODULES, FETCH_TIMEOUT).map(drop)
    }

    /// Fails unless the working tree is exactly a commit with the required signature. A person may have run Git in the clone, and a
    /// power failure may have interrupted a checkout.
    pub fn verify_working_tree(&self) -> Result<(), CliError> {
        self.ensure_unchanged()?;
        self.verify_signature(&self.read_head()?)
    }

    /// Fails if the clone has uncommitted changes. Changes to lock files do not count, because nix8s itself completes those files.
    fn ensure_unchanged(&self) -> Result<(), CliError> {
        let status = self.run(&[
            "--no-optional-locks",
            "status",
            "--porcelain",
            "--untracked-files=no",
            "--ignore-submodules",
        ])?;
        let is_lock = |line: &&str| line.ends_with("nix8s.lock") || line.ends_with("flake.lock");
        let changes: Vec<String> =
            status.lines().filter(|line| !is_lock(line)).map(|line| line.trim().to_owned()).collect();
        if changes.is_empty() {
            return Ok(());
        }
        let hint = format!(
            "Commit and push the changes, or discard them with `git restore --staged --worktree :/` in {}.",
            self.directory.display()
        );
        Err(CliError::new(ErrorKind::Configuration, "the Git clone has uncommitted changes")
            .with_output(changes)
            .hint(hint))
    }

    /// Lists the files in the project directory that Git does not track, including the ignored files.
    pub fn list_untracked_files(&self) -> Result<Vec<PathBuf>, CliError> {
        Ok(self
            .run(&["ls-files", "--others", "-z"])?
            .split_terminator('\0')
            .map(|name| self.directory.join(name))
            .collect())
    }

    /// The commit that is checked out.
    pub fn read_head(&self) -> Result<String, CliError> {
        self.run(&["rev-parse", "HEAD"])
    }

    /// Fetches the branch, and returns its newest commit.
    pub fn fetch_branch(&self) -> Result<String, CliError> {
        let tracking = format!("refs/remotes/origin/{}", self.branch);
        let refspec = format!("+refs/heads/{}:{tracking}", self.branch);
        // A user may run `git pull` in the same clone at any moment, and that command merges whatever FETCH_HEAD names.
        self.repository.run(
            &self.directory,
            &["fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "origin", &refspec],
            FETCH_TIMEOUT,
        )?;
        self.run(&["rev-parse", &tracking])
    }

    /// Fails if the commit lacks a required signature, or does not descend from the current commit. Otherwise a force-push could bring
    /// back any older signed commit.
    pub fn ensure_acceptable(&self, commit: &str) -> Result<(), CliError> {
        self.ensure_unchanged()?;
        self.verify_signature(commit)?;
        if self.run(&["rev-list", "--max-count=1", "HEAD", "--not", commit])?.is_empty() {
            return Ok(());
        }
        let branch = &self.branch;
        let message = format!(
            "{branch} no longer contains the commit in use: the branch was force-pushed, or the clone has local commits"
        );
        Err(CliError::new(ErrorKind::Configuration, message).hint(format!(
            "To accept the new history, run `git reset --keep origin/{branch}` in {}.",
            self.directory.display()
        )))
    }

    /// Checks a commit out into a new directory, and returns the project directory there.
    pub fn check_out_copy(&self, commit: &str, copy: &Path) -> Result<PathBuf, CliError> {
        let directory = self.add_worktree(commit, copy)?;
        self.repository.run(copy, UPDATE_SUBMODULES, FETCH_TIMEOUT).map(|_| directory)
    }

    /// Exports the commit that is checked out, so that neither an untracked file nor a later edit in the clone is deployed.
    pub fn export_head(&self) -> Result<Project, CliError> {
        let commit = self.read_head()?;
        self.verify_signature(&commit)?;
        let failed =
            |error| CliError::new(ErrorKind::File, "could not create a temporary directory").because(error);
        let root = PrivateDir::new().map_err(failed)?;
        let copy = root.path().canonicalize().map_err(failed)?.join("commit");
        let directory = self.add_worktree(&commit, &copy)?;
        // The submodules come from the clone, because the Git server may be down.
        let each = format!(
            r#"git worktree prune && git worktree add --quiet --detach {}/"$displaypath" "$sha1""#,
            super::quote_path(&directory)
        );
        self.run(&["submodule", "--quiet", "foreach", "--recursive", &each])?;
        Ok(Project::from_export(Export { commit, directory, _root: root }))
    }

    fn add_worktree(&self, commit: &str, copy: &Path) -> Result<PathBuf, CliError> {
        // Unlike a second clone, a worktree also works for a shallow or partial clone.
        self.run(&["worktree", "prune"])?;
        self.run(&["worktree", "add", "--quiet", "--detach", &copy.to_string_lossy(), commit])?;
        Ok(copy.join(self.run(&["rev-parse", "--show-prefix"])?).components().collect())
    }

    /// Moves the working tree to a commit. Git refuses to overwrite local changes.
    pub fn fast_forward(&self, commit: &str) -> Result<(), CliError> {
        self.run(&["merge", "--quiet", "--ff-only", commit]).map(drop).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not check out the commit {commit:.12}"))
                .with_output(error.output)
        })
    }

    /// Verifies a commit's signature, if signers are configured. The signers file is read each time, so that a key can be revoked
    /// without a restart.
    fn verify_signature(&self, commit: &str) -> Result<(), CliError> {
        let Some(path) = &self.signers else { return Ok(()) };
        let signers = fs::read_to_string(path).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not read {}", path.display())).because(error)
        })?;
        self.repository.verify_signature(&self.directory, commit, &signers)
    }

    fn run(&self, arguments: &[&str]) -> Result<String, CliError> {
        let verb = arguments.iter().find(|word| !word.starts_with('-')).unwrap_or(&"");
        let stdout = self.repository.run(&self.directory, arguments, COMMAND_TIMEOUT).map_err(|error| {
            CliError::new(error.kind, format!("`git {verb}` failed in {}", self.directory.display()))
                .with_output(error.output)
        })?;
        Ok(stdout.trim().to_owned())
    }
}
