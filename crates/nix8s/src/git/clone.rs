//! A clone of the user's that `nix8s run --branch` keeps up to date. The working tree only ever moves forward.

use std::fs;
use std::path::Path;
use std::path::PathBuf;

use super::ASK;
use super::FETCH;
use super::Repository;
use crate::error::CliError;
use crate::error::ErrorKind;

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
    /// Opens the clone, and checks the signature of its current commit.
    pub fn open(directory: PathBuf, branch: &str, signers: Option<PathBuf>) -> Result<Self, CliError> {
        let mut repository = Repository { url: "origin".to_owned(), reference: None, credentials: None };
        let url = repository.run(&directory, &["remote", "get-url", "origin"], ASK).map_err(|error| {
            CliError::new(
                ErrorKind::Usage,
                "--branch needs a project in a Git clone with the remote `origin`",
            )
            .with_output(error.output)
            .hint("Run `git clone`, and start nix8s in the clone.")
        })?;
        url.trim().clone_into(&mut repository.url);
        let invalid = |_| CliError::new(ErrorKind::Usage, format!("{branch:?} is not the name of a branch"));
        repository
            .run(&directory, &["check-ref-format", &format!("refs/heads/{branch}")], ASK)
            .map_err(invalid)?;
        let clone = Self { repository, directory, branch: branch.to_owned(), signers };
        clone.verify_signature(&clone.read_head()?)?;
        Ok(clone)
    }

    /// The commit that is checked out.
    pub fn read_head(&self) -> Result<String, CliError> {
        self.run(&["rev-parse", "HEAD"])
    }

    /// Fetches the branch, and returns its newest commit.
    pub fn fetch_branch(&self) -> Result<String, CliError> {
        let tracking = format!("refs/remotes/origin/{}", self.branch);
        let refspec = format!("+refs/heads/{}:{tracking}", self.branch);
        self.repository.run(
            &self.directory,
            &["fetch", "--quiet", "--no-tags", "origin", &refspec],
            FETCH,
        )?;
        self.run(&["rev-parse", &tracking])
    }

    /// Fails if the commit lacks a required signature, or does not descend from the current commit. Otherwise a force-push could bring
    /// back any older signed commit.
    pub fn ensure_acceptable(&self, commit: &str) -> Result<(), CliError> {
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
        let root = self.run(&["rev-parse", "--show-toplevel"])?;
        self.run(&["clone", "--quiet", "--shared", "--no-checkout", "--", &root, &copy.to_string_lossy()])?;
        self.repository.run(copy, &["checkout", "--quiet", "--detach", commit], ASK)?;
        Ok(copy.join(self.run(&["rev-parse", "--show-prefix"])?))
    }

    /// Moves the working tree to a commit. Git refuses to overwrite local changes.
    pub fn fast_forward(&self, commit: &str) -> Result<(), CliError> {
        self.run(&["merge", "--quiet", "--ff-only", commit]).map(drop).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not check out the commit {commit:.12}"))
                .with_output(error.output)
        })
    }

    /// The file is read each time, so that a key can be revoked without a restart.
    fn verify_signature(&self, commit: &str) -> Result<(), CliError> {
        let Some(path) = &self.signers else { return Ok(()) };
        let signers = fs::read_to_string(path).map_err(|error| {
            CliError::new(ErrorKind::File, format!("could not read {}", path.display())).because(error)
        })?;
        self.repository.verify_signature(&self.directory, commit, &signers)
    }

    fn run(&self, arguments: &[&str]) -> Result<String, CliError> {
        Ok(self.repository.run(&self.directory, arguments, ASK)?.trim().to_owned())
    }
}
