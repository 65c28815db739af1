//! Git repositories that the operator and `nix8s run` follow. Nothing is fetched while a reference names the same commit.

mod clone;
mod signature;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::io::Read;
use std::os::unix::process::CommandExt as _;
use std::path::Component;
use std::path::Path;
use std::process::Child;
use std::process::Command;
use std::process::Stdio;
use std::time::Duration;
use std::time::Instant;

use nix8s_core::tool::ssh;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::Redacted;
use nix8s_engine::real::trace;
use nix8s_engine::redaction;
use nix8s_engine::state::dir::Durability;
use nix8s_engine::state::file;
use rustix::process::Pid;
use rustix::process::Signal;
use rustix::process::kill_process_group;
use tempfile::TempPath;

use crate::error::CliError;
use crate::error::ErrorKind;

pub use clone::UserClone;

/// Which repository, and how it is reached.
#[derive(Debug, Clone, PartialEq)]
pub struct Repository {
    pub url: String,
    /// A branch, a tag or a commit; by default the repository's default branch.
    pub reference: Option<String>,
    /// The operator's Secret, with `token`, or with `ssh-privatekey` and `known_hosts`, and optionally with `signers`. With `None`, Git
    /// uses the user's own configuration and keys.
    pub credentials: Option<BTreeMap<String, Redacted>>,
}

/// The time limits for a Git command that transfers no commits, and for a fetch.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
const FETCH_TIMEOUT: Duration = Duration::from_secs(900);

/// The file that names the source and the commit of a checkout.
const CHECKOUT_MARKER: &str = ".git/nix8s-commit";

/// The protocols that the operator allows: only those that reach another computer.
const PROTOCOLS: &str = "https:http:ssh:git";

impl Repository {
    fn find_credential(&self, key: &str) -> Option<&Redacted> {
        self.credentials.as_ref()?.get(key)
    }

    /// The repository's URL without a password or a token, for messages and metrics.
    pub fn redact_url(&self) -> String {
        redaction::scrub(&self.url)
    }

    /// The commit that the reference names now.
    ///
    /// # Errors
    /// When the repository does not answer, or has no such reference.
    pub fn resolve_commit(&self, directory: &Path) -> Result<String, CliError> {
        let name = self.reference.as_deref().unwrap_or("HEAD");
        if is_commit(name) {
            return Ok(name.to_owned());
        }
        // An annotated tag is an object of its own; `^{}` is the commit that the tag points to.
        let peeled = format!("{name}^{{}}");
        let output = self.run(directory, &["ls-remote", "--", &self.url, name, &peeled], COMMAND_TIMEOUT)?;
        let lines: Vec<(&str, &str)> = output.lines().filter_map(|line| line.split_once('\t')).collect();
        let order = [
            format!("refs/tags/{name}^{{}}"),
            format!("refs/tags/{name}"),
            format!("refs/heads/{name}"),
            name.to_owned(),
        ];
        let found = order.iter().find_map(|wanted| lines.iter().find(|(_, is)| is == wanted));
        found.map(|(commit, _)| (*commit).to_owned()).ok_or_else(|| {
            CliError::new(
                ErrorKind::Configuration,
                format!("{} has no branch or tag {name}", self.redact_url()),
            )
        })
    }

    /// Resolves the reference to a commit. If the repository does not answer, returns the last known commit together with the
    /// error, because an outage of the repository must not stop the repairs of a cluster.
    ///
    /// # Errors
    /// When there is no such reference, or when the repository does not answer and no earlier commit is known.
    pub fn resolve_commit_or_last(&self, directory: &Path) -> Result<(String, Option<CliError>), CliError> {
        let asked = digest::short_sha256(format!("{} {:?}", self.url, self.reference).as_bytes());
        let last = directory.with_extension("commit");
        match self.resolve_commit(directory) {
            Ok(commit) => {
                // If this file cannot be written, the next outage is reported as an error.
                let _ = fs::write(last, format!("{asked} {commit}"));
                Ok((commit, None))
            }
            Err(error) if error.kind == ErrorKind::Configuration => Err(error),
            Err(error) => {
                let known = fs::read_to_string(last).unwrap_or_default();
                let Some(commit) = known.strip_prefix(&asked).map(str::trim) else { return Err(error) };
                Ok((commit.to_owned(), Some(error)))
            }
        }
    }

    /// Marks added files as tracked, because Nix reads only the tracked files of a Git repository.
    ///
    /// # Errors
    /// When git refuses.
    pub fn track_files(&self, directory: &Path, files: &[&str]) -> Result<(), CliError> {
        let arguments = [&["add", "--intent-to-add", "--force", "--"], files].concat();
        self.run(directory, &arguments, COMMAND_TIMEOUT).map(drop)
    }

    /// Whether a committed Nix file has a relative path that ends with this name, such as `../NAME` or `${self}/NAME`.
    pub fn is_imported(&self, directory: &Path, name: &str) -> bool {
        let pattern = format!(r#"^[^#]*[.}}"]/{name}([^[:alnum:]._-]|$)"#);
        self.run(
            directory,
            &["grep", "--files-with-matches", "--null", "--extended-regexp", &pattern, "HEAD"],
            COMMAND_TIMEOUT,
        )
        .is_ok_and(|files| files.contains(".nix\0"))
    }

    /// Reads a file of `directory` from the commit that is checked out, ignoring changes in the working tree.
    ///
    /// # Errors
    /// When the commit has no such file.
    pub fn read_committed_file(&self, directory: &Path, name: &str) -> Result<String, CliError> {
        self.run(directory, &["show", &format!("HEAD:./{name}")], COMMAND_TIMEOUT)
    }

    /// Makes `directory` hold exactly the files of a commit. Returns `false` if that commit was already checked out.
    ///
    /// # Errors
    /// When the commit cannot be fetched, or files cannot be written.
    pub fn check_out(&self, commit: &str, directory: &Path) -> Result<bool, CliError> {
        if self.find_checked_out(directory).is_some_and(|known| known == commit) {
            return Ok(false);
        }
        let (mark, signers) =
            (directory.join(CHECKOUT_MARKER), self.find_credential("signers").map(Redacted::expose));
        let failed = |error: io::Error| {
            CliError::new(ErrorKind::File, format!("could not write {}", directory.display())).because(error)
        };
        file::make_directory(directory).map_err(failed)?;
        self.run(directory, &["init", "--quiet"], COMMAND_TIMEOUT)?;
        self.fetch(commit, directory)?;
        signers.map(|signers| self.verify_signature(directory, commit, signers)).transpose()?;
        // Until this commit is accepted, the marker names no commit.
        fs::write(&mark, "").map_err(failed)?;
        self.run(directory, &["checkout", "--quiet", "--force", "--detach", commit], COMMAND_TIMEOUT)?;
        self.refuse_escaping_links(directory)?;
        fs::write(&mark, format!("{} {commit}", self.digest_source())).map_err(failed)?;
        Ok(true)
    }

    /// The last commit with a valid signature, if signatures are required. An unsigned commit must not stop the repairs of a cluster.
    pub fn find_last_signed(&self, directory: &Path) -> Option<String> {
        self.find_credential("signers").and_then(|_| self.find_checked_out(directory))
    }

    fn find_checked_out(&self, directory: &Path) -> Option<String> {
        let mark = fs::read_to_string(directory.join(CHECKOUT_MARKER)).ok()?;
        Some(mark.strip_prefix(&self.digest_source())?.trim().to_owned())
    }

    /// The digest of the URL and the signers, so that a checkout is verified again when the signers change.
    fn digest_source(&self) -> String {
        digest::short_sha256(
            [self.url.as_str(), self.find_credential("signers").map_or("", Redacted::expose)]
                .concat()
                .as_bytes(),
        )
    }

    /// Refuses a commit with a symbolic link that points outside the checkout, for example to the secrets of other clusters, and
    /// removes the link.
    fn refuse_escaping_links(&self, directory: &Path) -> Result<(), CliError> {
        let files = self.run(directory, &["ls-files", "--stage", "-z"], COMMAND_TIMEOUT)?;
        let links =
            files.split('\0').filter_map(|file| Some(file.strip_prefix("120000 ")?.split_once('\t')?.1));
        let root = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
        let is_inside = |link: &&str| match root.join(link).canonicalize() {
            Ok(target) => target.starts_with(&root),
            // The link is dangling now, but its target may appear later.
            Err(_) => fs::read_link(root.join(link))
                .is_ok_and(|to| to.components().all(|it| matches!(it, Component::Normal(_)))),
        };
        let out: Vec<&str> = links.filter(|link| !is_inside(link)).collect();
        if out.is_empty() {
            return Ok(());
        }
        out.iter().for_each(|link| drop(fs::remove_file(root.join(link))));
        let message = format!(
            "{} contains symbolic links that point outside the repository: {}",
            self.redact_url(),
            out.join(", ")
        );
        Err(CliError::new(ErrorKind::Configuration, message).hint("Remove these links from the repository."))
    }

    /// Fetches a commit. Over plain SSH, many servers only serve branches and tags with their history, and not a commit by its
    /// hash.
    fn fetch(&self, commit: &str, directory: &Path) -> Result<(), CliError> {
        let fetch = |how: &[&str], what: &[&str]| {
            let words = [&["fetch", "--quiet", "--no-tags"], how, &["--", &self.url], what].concat();
            self.run(directory, &words, FETCH_TIMEOUT)
        };
        let Err(refused) = fetch(&["--depth=1"], &[commit]) else { return Ok(()) };
        let is_there = || {
            self.run(directory, &["cat-file", "-e", &format!("{commit}^{{commit}}")], COMMAND_TIMEOUT).is_ok()
        };
        let named = self.reference.as_deref().filter(|name| !is_commit(name)).unwrap_or("HEAD");
        let all = ["+refs/heads/*:refs/nix8s/heads/*", "+refs/tags/*:refs/nix8s/tags/*"];
        let is_fetched = (fetch(&["--depth=1"], &[named]).is_ok() && is_there())
            || (fetch(&["--unshallow"], &all).or_else(|_| fetch(&[], &all)).is_ok() && is_there());
        if is_fetched { Ok(()) } else { Err(refused) }
    }

    /// Restores overwritten files from the commit that is checked out. Files that the commit does not contain are removed.
    ///
    /// # Errors
    /// When a file cannot be removed.
    pub fn restore_files(&self, directory: &Path, names: &[String]) -> Result<(), CliError> {
        for name in names {
            let path = format!("./{name}");
            if self.run(directory, &["checkout", "--quiet", "HEAD", "--", &path], COMMAND_TIMEOUT).is_err() {
                self.run(
                    directory,
                    &["rm", "--quiet", "--force", "--ignore-unmatch", "--", &path],
                    COMMAND_TIMEOUT,
                )?;
            }
        }
        Ok(())
    }

    fn run(&self, directory: &Path, arguments: &[&str], limit: Duration) -> Result<String, CliError> {
        self.run_with_environment(directory, arguments, limit, &[])
    }

    /// Runs git non-interactively. For the operator, git ignores the system's and the user's Git configuration.
    fn run_with_environment(
        &self,
        directory: &Path,
        arguments: &[&str],
        limit: Duration,
        environment: &[(&str, &Path)],
    ) -> Result<String, CliError> {
        let failed = |error: io::Error| {
            let kind = if error.kind() == io::ErrorKind::NotFound {
                ErrorKind::NoProgram
            } else {
                ErrorKind::Computer
            };
            CliError::new(kind, "could not run git").because(error)
        };
        let mut command = Command::new("git");
        command.args([
            "-c",
            "http.lowSpeedLimit=1000",
            "-c",
            "http.lowSpeedTime=30",
            "-c",
            "http.followRedirects=false",
        ]);
        if cfg!(test) {
            // Tests imitate the many SSH servers that only serve branches and tags.
            command.args(["-c", "protocol.version=0"]);
        }
        command.args(arguments).current_dir(directory);
        command
            .env("GIT_TERMINAL_PROMPT", "0")
            // An additional file called `*` would otherwise add the keys of machines to the flake.
            .env("GIT_LITERAL_PATHSPECS", "1")
            .envs(environment.iter().copied());
        // Dropping the key deletes its file, also after an error.
        let key = self.write_key(directory).map_err(failed)?;
        if self.credentials.is_some() {
            command.env("GIT_CONFIG_NOSYSTEM", "1").env("GIT_CONFIG_GLOBAL", "/dev/null");
            command.env("GIT_ALLOW_PROTOCOL", if cfg!(test) { "file" } else { PROTOCOLS });
            let identity = key.as_ref().map(|key| format!("-i {} -o IdentitiesOnly=yes", quote_path(key)));
            let hosts = self.write_known_hosts(directory).map_err(failed)?;
            let ssh =
                format!("ssh -o BatchMode=yes -o ConnectTimeout=15 {hosts} {}", identity.unwrap_or_default());
            command.env("GIT_SSH_COMMAND", ssh);
        } else {
            // `GIT_SSH_COMMAND` would override the user's `core.sshCommand`.
            command.env("SSH_ASKPASS_REQUIRE", "force").env("SSH_ASKPASS", "false");
        }
        if let Some(token) = self.find_credential("token") {
            // The token is passed in the environment: the URL appears in messages, and every user of the computer can see the
            // arguments.
            command.env("GIT_CONFIG_COUNT", "1").env("GIT_CONFIG_KEY_0", "http.extraHeader");
            command.env("GIT_CONFIG_VALUE_0", build_authorization_header(token).expose());
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        let traced = trace::TracedProgram::begin(&command);
        let child = command.spawn().inspect_err(|error| traced.record_end(Err(error))).map_err(failed)?;
        let ended = wait_with_timeout(child, limit, &traced);
        drop(key);
        match ended.map_err(failed)? {
            Some((true, stdout, _)) => Ok(stdout),
            Some((false, _, stderr)) => {
                // Git hides a password in the URL, but not a token in the query.
                let stderr = redaction::scrub(&stderr);
                let output =
                    stderr.lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect();
                let error = CliError::new(
                    ErrorKind::ProgramFailed,
                    format!("git could not read {}", self.redact_url()),
                );
                // Redirects are disabled, because the token must not be sent to another address.
                let may_redirect = self.url.starts_with("http") && !self.url.ends_with(".git");
                Err(match may_redirect {
                    true => error
                        .with_output(output)
                        .hint("Redirects are not followed. For GitLab, the URL must end in `.git`."),
                    false => error.with_output(output),
                })
            }
            None => {
                let message = format!("git timed out on {} after {} s", self.redact_url(), limit.as_secs());
                Err(CliError::new(ErrorKind::ProgramFailed, message))
            }
        }
    }

    /// Returns ssh's options for host keys. ssh accepts the keys in the Secret, which are written to a file, or else the first key
    /// that the server presents.
    fn write_known_hosts(&self, directory: &Path) -> io::Result<String> {
        let path = directory.with_extension("known_hosts");
        let check = match self.find_credential("known_hosts") {
            Some(hosts) => {
                let text = format!("{}\n", hosts.expose().trim_end());
                file::replace_private_files(&[(path.clone(), text.as_bytes())], Durability::PageCache)?;
                "yes"
            }
            None => "accept-new",
        };
        Ok(format!("-o StrictHostKeyChecking={check} -o UserKnownHostsFile={}", quote_path(&path)))
    }

    /// Writes the Secret's private key to a file, and returns the path. ssh uses no other key.
    fn write_key(&self, directory: &Path) -> io::Result<Option<TempPath>> {
        let Some(key) = self.find_credential("ssh-privatekey") else { return Ok(None) };
        let path = directory.with_extension("key");
        let text = format!("{}\n", key.expose().trim_end());
        file::replace_private_files(&[(path.clone(), text.as_bytes())], Durability::PageCache)?;
        TempPath::try_from_path(path).map(Some)
    }
}

fn is_commit(name: &str) -> bool {
    name.len() == 40 && name.bytes().all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte))
}

/// The header with which GitHub, GitLab and Gitea take a token.
fn build_authorization_header(token: &Redacted) -> Redacted {
    use base64::Engine as _;
    let user = format!("x-access-token:{}", token.expose().trim());
    format!("Authorization: Basic {}", base64::engine::general_purpose::STANDARD.encode(user)).into()
}

/// A path in the command line that git hands to a shell.
fn quote_path(path: &Path) -> String {
    ssh::format_shell_line([path.display().to_string()])
}

/// Waits for a program, and returns whether it succeeded, its stdout and its stderr. Returns `None` if the program timed out and
/// its process group was killed.
fn wait_with_timeout(
    mut child: Child,
    limit: Duration,
    traced: &trace::TracedProgram,
) -> io::Result<Option<(bool, String, String)>> {
    let read = |mut from: Box<dyn Read + Send>| {
        std::thread::spawn(move || {
            let mut bytes = Vec::new();
            let _ = from.read_to_end(&mut bytes);
            String::from_utf8_lossy(&bytes).into_owned()
        })
    };
    let stdout = child.stdout.take().map(|out| read(Box::new(out)));
    let stderr = child.stderr.take().map(|out| read(Box::new(out)));
    let began = Instant::now();
    let status = loop {
        if let Some(status) = child.try_wait()? {
            traced.record_end(Ok(status));
            break Some(status);
        }
        if began.elapsed() > limit {
            if let Some(group) = i32::try_from(child.id()).ok().and_then(Pid::from_raw) {
                let _ = kill_process_group(group, Signal::KILL);
            }
            child.wait()?;
            break None;
        }
        std::thread::sleep(Duration::from_millis(20));
    };
    let text = |thread: Option<std::thread::JoinHandle<String>>| {
        thread.and_then(|thread| thread.join().ok()).unwrap_or_default()
    };
    let (stdout, stderr) = (text(stdout), text(stderr));
    Ok(status.map(|status| (status.success(), stdout, stderr)))
}

#[cfg(test)]
mod tests;
