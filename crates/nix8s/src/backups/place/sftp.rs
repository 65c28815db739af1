//! Backups in a directory on another computer, through sftp(1): it uses the keys, hosts and ports in the user's SSH
//! configuration, and many storage servers allow nothing else.

use std::path::Path;

use super::Stored;
use super::run_with_input;
use crate::error::CliError;

/// A directory on another computer.
pub struct Sftp<'c> {
    /// The host, as in ssh's arguments.
    pub host: &'c str,
    /// The port, if it is not the one in the SSH configuration.
    pub port: Option<u16>,
    pub directory: &'c str,
}

impl Sftp<'_> {
    /// Runs commands of sftp. Each must succeed, unless it starts with `-`.
    fn run(&self, doing: &str, commands: &[String]) -> Result<String, CliError> {
        let port = self.port.map(|port| ["-P".to_owned(), port.to_string()]);
        let begin = ["sftp", "-q", "-b", "-"].map(str::to_owned);
        let argv: Vec<String> =
            begin.into_iter().chain(port.into_iter().flatten()).chain([self.host.to_owned()]).collect();
        run_with_input(&format!("{doing} {}", self.host), &argv, commands.join("\n") + "\n")
    }

    fn at(&self, name: &str) -> String {
        quoted(&format!("{}/{name}", self.directory))
    }

    /// The commands that create the directory and its parents. If one exists, sftp reports a failure, which is ignored.
    fn make(&self) -> Vec<String> {
        let mut directories: Vec<&Path> = Path::new(self.directory).ancestors().collect();
        directories.retain(|directory| directory.file_name().is_some());
        directories
            .iter()
            .rev()
            .map(|directory| format!("-mkdir {}", quoted(&directory.display().to_string())))
            .collect()
    }

    /// Uploads a file.
    pub fn put(&self, file: &Path, name: &str) -> Result<(), CliError> {
        let part = self.at(&format!(".{name}.part"));
        let mut commands = self.make();
        commands.push(format!("put {} {part}", quoted(&file.display().to_string())));
        commands.push(format!("rename {part} {}", self.at(name)));
        self.run("upload the backup to", &commands).map(drop)
    }

    /// Lists the files.
    pub fn list(&self) -> Result<Vec<Stored>, CliError> {
        let mut commands = self.make();
        commands.push(format!("ls -ln {}", quoted(self.directory)));
        Ok(self.run("list the backups on", &commands)?.lines().filter_map(listed).collect())
    }

    /// Downloads a file.
    pub fn get(&self, name: &str, into: &Path) -> Result<(), CliError> {
        let get = format!("get {} {}", self.at(name), quoted(&into.display().to_string()));
        self.run("fetch the backup from", &[get]).map(drop)
    }

    /// Removes a file.
    pub fn remove(&self, name: &str) -> Result<(), CliError> {
        self.run("remove an old backup from", &[format!("rm {}", self.at(name))]).map(drop)
    }
}

/// Quotes a path for a command of sftp, which also expands patterns (sftp(1), Interactive commands).
fn quoted(path: &str) -> String {
    let escaped: String =
        path.chars().flat_map(|c| if r#""\*?["#.contains(c) { vec!['\\', c] } else { vec![c] }).collect();
    format!("\"{escaped}\"")
}

/// A file in a line of `ls -ln`: permissions, links, owner, group, size, three words of time, the path.
fn listed(line: &str) -> Option<Stored> {
    let words: Vec<&str> = line.split_whitespace().collect();
    // The path is last, and includes the directory that was listed.
    let name = words.get(8).and(line.rsplit(['/', ' ']).next())?.trim().to_owned();
    Some(Stored { name, size: words[4].parse().ok()? }).filter(|_| line.starts_with('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_distinguished_from_the_rest_of_sftps_output() {
        let line =
            "-rw-------    ? 0        0            8224 Dec 20 23:34 /srv/b/prod-20261220T233400Z.tar.gz.age";
        let stored = Stored { name: "prod-20261220T233400Z.tar.gz.age".to_owned(), size: 8224 };
        assert_eq!(listed(line), Some(stored));
        assert_eq!(listed("drwx------    ? 0        0            4096 Dec 20 23:34 /srv/b/x"), None);
        assert_eq!(listed("sftp> ls -ln /srv/b"), None);
    }

    #[test]
    fn patterns_in_paths_are_escaped() {
        assert_eq!(quoted(r#"/a b/*"x"#), r#""/a b/\*\"x""#);
    }
}
