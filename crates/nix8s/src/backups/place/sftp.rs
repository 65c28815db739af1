//! Backups in a directory on another computer, through sftp(1): it uses the keys, hosts and ports in the user's SSH
//! configuration, and many storage servers allow nothing else.

use std::path::Path;

use nix8s_core::secret::backup::retention::format_upload_name;
use nix8s_core::tool::last_lines;

use super::StoredFile;
use super::run_with_input;
use crate::error::CliError;
use crate::error::ErrorKind;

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
        // Without `-q`, ssh says why it cannot connect. The keepalive ends a transfer to a host that has gone.
        let begin = ["sftp", "-oConnectTimeout=30", "-oServerAliveInterval=15", "-b", "-"].map(str::to_owned);
        let argv: Vec<String> =
            begin.into_iter().chain(port.into_iter().flatten()).chain([self.host.to_owned()]).collect();
        let doing = format!("{doing} {}", self.host);
        let output = run_with_input(&doing, &argv, commands.join("\n") + "\n")?;
        // sftp exits with 0 when `ls` cannot read the directory.
        if output.status != 0
            || ["remote readdir", "Couldn't read directory"].iter().any(|text| output.stderr.contains(text))
        {
            return Err(CliError::new(
                ErrorKind::ProgramFailed,
                format!("could not {doing}: {}", last_lines(&output.stderr)),
            ));
        }
        Ok(output.stdout)
    }

    fn format_quoted_path(&self, name: &str) -> String {
        quote_path(&format!("{}/{name}", self.directory))
    }

    /// The commands that create the directory and its parents. The failure for a directory that already exists is ignored.
    fn list_mkdir_commands(&self) -> Vec<String> {
        let mut directories: Vec<&Path> = Path::new(self.directory).ancestors().collect();
        directories.retain(|directory| directory.file_name().is_some());
        directories
            .iter()
            .rev()
            .map(|directory| format!("-mkdir {}", quote_path(&directory.display().to_string())))
            .collect()
    }

    /// Uploads a file.
    pub fn put(&self, file: &Path, name: &str) -> Result<(), CliError> {
        let part = self.format_quoted_path(&format_upload_name(name));
        let mut commands = self.list_mkdir_commands();
        commands.push(format!("put {} {part}", quote_path(&file.display().to_string())));
        commands.push(format!("rename {part} {}", self.format_quoted_path(name)));
        self.run("upload the backup to", &commands).map(drop)
    }

    /// Lists the files.
    pub fn list(&self) -> Result<Vec<StoredFile>, CliError> {
        // `ls DIRECTORY` would say "not found" for a directory without permission too.
        let is_missing = |line: &str| {
            ["realpath", "canonicalize", "stat remote"].iter().any(|call| line.contains(call))
                && line.contains("No such file")
        };
        match self
            .run("list the backups on", &[format!("cd {}", quote_path(self.directory)), "ls -lan".to_owned()])
        {
            Err(error) if error.message.split(';').any(is_missing) => Ok(Vec::new()),
            listing => Ok(listing?.lines().filter_map(parse_listed_file).collect()),
        }
    }

    /// Downloads a file.
    pub fn get(&self, name: &str, into: &Path) -> Result<(), CliError> {
        let get =
            format!("get {} {}", self.format_quoted_path(name), quote_path(&into.display().to_string()));
        self.run("fetch the backup from", &[get]).map(drop)
    }

    /// Removes a file.
    pub fn remove(&self, name: &str) -> Result<(), CliError> {
        self.run("remove an old backup from", &[format!("rm {}", self.format_quoted_path(name))]).map(drop)
    }
}

/// Quotes a path for a command of sftp, which also expands patterns (sftp(1), Interactive commands).
fn quote_path(path: &str) -> String {
    let escaped: String =
        path.chars().flat_map(|c| if r#""\*?["#.contains(c) { vec!['\\', c] } else { vec![c] }).collect();
    format!("\"{escaped}\"")
}

/// A file in a line of `ls -ln`: permissions, links, owner, group, size, three words of time, the path.
fn parse_listed_file(line: &str) -> Option<StoredFile> {
    let words: Vec<&str> = line.split_whitespace().collect();
    // The path is last, and includes the directory that was listed.
    let name = words.get(8).and(line.rsplit(['/', ' ']).next())?.trim().to_owned();
    Some(StoredFile { name, size: words[4].parse().ok()? }).filter(|_| line.starts_with(['-', 'l']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_distinguished_from_the_rest_of_sftps_output() {
        let line =
            "-rw-------    ? 0        0            8224 Dec 20 23:34 /srv/b/prod-20261220T233400Z.tar.gz.age";
        let stored = StoredFile { name: "prod-20261220T233400Z.tar.gz.age".to_owned(), size: 8224 };
        assert_eq!(parse_listed_file(line), Some(stored));
        assert_eq!(
            parse_listed_file("drwx------    ? 0        0            4096 Dec 20 23:34 /srv/b/x"),
            None
        );
        assert_eq!(parse_listed_file("sftp> ls -ln /srv/b"), None);
    }

    #[test]
    fn patterns_in_paths_are_escaped() {
        assert_eq!(quote_path(r#"/a b/*"x"#), r#""/a b/\*\"x""#);
    }
}
