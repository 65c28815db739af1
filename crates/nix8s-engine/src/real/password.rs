//! Passwords of machines that accept no key yet. OpenSSH gets each password from an askpass script in the state directory, which
//! reads the user's password file on demand.

use std::fs;
use std::io;
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::path::PathBuf;
use std::time::Duration;

use nix8s_core::model::MachineName;
use nix8s_core::model::Ssh;
use nix8s_core::tool::ssh::password;
use nix8s_core::value::digest;

use super::SystemRng;
use crate::port::Rng;
use crate::state::layout;

/// The askpass scripts that give passwords to OpenSSH.
#[derive(Debug, Clone)]
pub(super) struct Passwords {
    /// The project directory, against which relative paths are resolved.
    project: PathBuf,
    programs: PathBuf,
}

/// How long to wait before a refused password is tried again. The machine may accept the password after a change of its own
/// settings, and one failure per hour locks no account.
const RETRY_DELAY: Duration = Duration::from_secs(3600);

/// The beginning of the askpass script for a refused password. A salt and a digest of the password follow.
const REFUSED_SCRIPT_PREFIX: &str = "#!/bin/sh\n# refused: ";

impl Passwords {
    pub(super) fn new(project: PathBuf, state: &Path) -> Self {
        Self { project, programs: state.join(layout::PASSWORDS) }
    }

    /// The variables with which OpenSSH gets the password of a machine that has one.
    ///
    /// # Errors
    /// When the state directory cannot be written.
    pub(super) fn prepare_environment(
        &self,
        name: &MachineName,
        ssh: &Ssh,
    ) -> io::Result<Vec<(String, String)>> {
        let (Some(file), Some(host)) = (&ssh.password_file, &ssh.host) else { return Ok(Vec::new()) };
        let path = self.programs.join(name.as_str());
        if !self.is_refused(name, file) {
            // An unreadable file is reported when the login fails.
            let content = fs::read(self.resolve_path(file)).unwrap_or_default();
            self.write_script(
                name,
                &password::render_askpass_script(
                    ssh,
                    host,
                    &self.resolve_path(file).display().to_string(),
                    &content,
                ),
            )?;
        }
        Ok(password::build_askpass_environment(&path.display().to_string()).into())
    }

    /// Records that a machine refused its password, and returns the message for the user. Repeated failures lock
    /// accounts, so the password is not retried soon, unless the file changes.
    pub(super) fn record_refusal(&self, name: &MachineName, ssh: &Ssh, message: &str) -> Option<String> {
        let file = ssh.password_file.as_ref()?;
        // The ways to log in that the machine offers, such as `(publickey,password)`.
        let offers = message.split_once("Permission denied (")?.1;
        let password = match fs::read(self.resolve_path(file)) {
            Ok(password) => password,
            Err(error) => return Some(format!("{file} could not be read: {error}")),
        };
        if !["password", "keyboard-interactive"].iter().any(|way| offers.contains(way)) {
            return Some(format!("the machine does not allow password login, so {file} cannot be used"));
        }
        let salt = SystemRng.next_u64();
        let program = format!(
            "{REFUSED_SCRIPT_PREFIX}{salt} {}\nexit 1\n",
            digest_password(&salt.to_string(), &password)
        );
        let kept =
            self.write_script(name, &program).map_or_else(|error| format!(" ({error})"), |()| String::new());
        Some(format!(
            "the password in {file} was refused; nix8s retries in an hour, or when the file changes{kept}"
        ))
    }

    fn resolve_path(&self, file: &str) -> PathBuf {
        match (file.strip_prefix("~/"), std::env::var_os("HOME")) {
            (Some(rest), Some(home)) => Path::new(&home).join(rest),
            _ => self.project.join(file),
        }
    }

    fn is_refused(&self, name: &MachineName, file: &str) -> bool {
        let path = self.programs.join(name.as_str());
        let noted_at = fs::metadata(&path).and_then(|found| found.modified());
        // If the clock has gone back, the password still counts as refused.
        if noted_at.is_ok_and(|at| at.elapsed().is_ok_and(|passed| passed > RETRY_DELAY)) {
            return false;
        }
        let program = fs::read_to_string(&path).unwrap_or_default();
        let noted =
            program.strip_prefix(REFUSED_SCRIPT_PREFIX).and_then(|rest| rest.lines().next()?.split_once(' '));
        let password = fs::read(self.resolve_path(file)).unwrap_or_default();
        noted.is_some_and(|(salt, digest)| digest_password(salt, &password) == digest)
    }

    /// Writes a machine's askpass script atomically, because another command may be running the script. Its content depends only
    /// on the configuration.
    fn write_script(&self, name: &MachineName, program: &str) -> io::Result<()> {
        let path = self.programs.join(name.as_str());
        if fs::read_to_string(&path).is_ok_and(|is| is == program) {
            return Ok(());
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.programs)?;
        let new = self.programs.join(format!(".{name}.{}.tmp", std::process::id()));
        let mut file = fs::File::options().write(true).create(true).truncate(true).mode(0o700).open(&new)?;
        file.write_all(program.as_bytes())?;
        drop(file);
        fs::rename(new, path)
    }
}

fn digest_password(salt: &str, password: &[u8]) -> String {
    digest::short_sha256(&[salt.as_bytes(), password].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_password_is_not_tried_until_the_file_changes() {
        let directory = tempfile::tempdir().unwrap();
        let passwords = Passwords::new(directory.path().to_owned(), &directory.path().join("state"));
        let name: MachineName = "cp1".parse().unwrap();
        let ssh =
            Ssh { password_file: Some("pass".to_owned()), ..Ssh::for_root(Some("10.0.0.1".to_owned())) };
        let asked = |question: &str| {
            let environment = passwords.prepare_environment(&name, &ssh).unwrap();
            let program = &environment.iter().find(|(variable, _)| variable == "SSH_ASKPASS").unwrap().1;
            let output = std::process::Command::new(program).arg(question).output().unwrap();
            String::from_utf8(output.stdout).unwrap()
        };
        let answer = || asked("root@10.0.0.1's password: ");
        fs::write(directory.path().join("pass"), "old").unwrap();
        assert_eq!((answer().as_str(), asked("(root@10.0.0.1) Password: ").as_str()), ("old", "old"));
        for other in
            ["root@gate's password: ", "root@10.0.0.10's password: ", "Enter passphrase for key 'id': "]
        {
            assert_eq!(asked(other), "", "{other}");
        }
        let message =
            passwords.record_refusal(&name, &ssh, "Permission denied (publickey,password).").unwrap();
        assert!(message.contains("the password in pass was refused"), "{message}");
        assert_eq!(answer(), "");
        let program = fs::File::open(directory.path().join("state/passwords/cp1")).unwrap();
        program.set_modified(std::time::SystemTime::now() - RETRY_DELAY * 2).unwrap();
        assert_eq!(answer(), "old", "the machine may accept it by now");
        passwords.record_refusal(&name, &ssh, "Permission denied (publickey,password).");
        assert!(!fs::read_to_string(directory.path().join("state/passwords/cp1")).unwrap().contains("old"));
        fs::write(directory.path().join("pass"), "new").unwrap();
        assert_eq!(answer(), "new");
        let message = passwords.record_refusal(&name, &ssh, "Permission denied (publickey).").unwrap();
        assert!(message.contains("does not allow password login"), "{message}");
        assert_eq!(answer(), "new");
    }

    #[test]
    fn a_byte_order_mark_is_no_part_of_the_password() {
        let directory = tempfile::tempdir().unwrap();
        let ssh = Ssh {
            host: Some("server".to_owned()),
            password_file: Some("password".to_owned()),
            ..Ssh::for_root(None)
        };
        for content in [b"\xef\xbb\xbfpw".as_slice(), b"\xff\xfep\0w\0", b"\xfe\xff\0p\0w"] {
            fs::write(directory.path().join("password"), content).unwrap();
            let passwords = Passwords::new(directory.path().to_owned(), directory.path());
            let (_, program) = passwords.prepare_environment(&"w1".parse().unwrap(), &ssh).unwrap().remove(0);
            let answer = std::process::Command::new("sh")
                .args([&program, "root@server's password: "])
                .output()
                .unwrap();
            assert_eq!(answer.stdout, b"pw");
        }
    }
}
