//! Where backups are copied to.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;
use serde::Serializer;

/// A place where backups are stored.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// A directory on this computer.
    Directory(String),
    /// A directory on another computer.
    Ssh {
        /// The host as for ssh(1): a name from its configuration, or `user@host`.
        host: String,
        /// The port; `None` uses ssh's default.
        port: Option<u16>,
        /// The directory, below the user's home unless it begins with `/`.
        directory: String,
    },
    /// A bucket of an S3 service.
    S3 {
        /// The bucket's name.
        bucket: String,
        /// The prefix of object names, without a `/` at either end; may be empty.
        prefix: String,
    },
}

/// Why a string is not a destination.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a directory, ssh://user@host/directory or s3://bucket/prefix")]
pub struct NoDestination(String);

impl Destination {
    /// Advice for a destination in the spelling of scp, restic, rclone, Windows or a shell, which would otherwise be taken for a
    /// directory in the project.
    pub fn suggest_spelling(text: &str) -> Option<String> {
        let first = text.split('/').next().unwrap_or_default();
        let advice = match text.split_once(':').filter(|_| first.contains(':')) {
            _ if text.starts_with("//") || text.contains('\\') => {
                "mount the share, and use the path of the mount point"
            }
            _ if text.contains('$') || (first.starts_with('~') && !text.starts_with("~/")) => {
                "only ~/ is expanded: write the complete path"
            }
            _ if text != text.trim() => "remove the spaces around the destination",
            Some(("s3" | "S3" | "s3a" | "b2" | "gs" | "http" | "https", _)) => {
                "write s3://BUCKET/PREFIX, and set backup.endpoint to the URL of the S3 service"
            }
            Some(("ssh" | "sftp" | "scp" | "rsync", _)) => "write ssh://USER@HOST/DIRECTORY",
            Some((_, rest)) if rest.starts_with("//") => {
                "mount the storage, and use the path of the mount point"
            }
            Some((host, path)) => {
                let home = if path.starts_with(['/', '~']) { "" } else { "~/" };
                let path = path.trim_start_matches('/');
                return Some(format!(
                    "write ssh://{host}/{home}{path}; a directory in the project begins with ./"
                ));
            }
            None if first.contains('@') => {
                "write ssh://USER@HOST/DIRECTORY; a directory in the project begins with ./"
            }
            None => return None,
        };
        Some(advice.to_owned())
    }
}

impl FromStr for Destination {
    type Err = NoDestination;

    fn from_str(text: &str) -> Result<Self, NoDestination> {
        let wrong = || NoDestination(text.chars().take(80).collect());
        let plain = |text: &str, more: &[u8]| {
            !text.is_empty()
                && !text.starts_with('-')
                && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b) || more.contains(&b))
        };
        let inside = |path: &str| !path.split('/').any(|part| part == "..");
        if let Some(rest) = text.strip_prefix("s3://") {
            let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
            let prefix = prefix.trim_matches('/');
            let fits = plain(bucket, b"") && (prefix.is_empty() || plain(prefix, b"/")) && inside(prefix);
            let place = Self::S3 { bucket: bucket.to_owned(), prefix: prefix.to_owned() };
            return fits.then_some(place).ok_or_else(wrong);
        }
        if let Some(rest) = text.strip_prefix("ssh://") {
            let (host, directory) = rest.split_once('/').ok_or_else(wrong)?;
            let (host, port) = match host.rsplit_once(':') {
                Some((host, port)) => (host, Some(port.parse().map_err(|_| wrong())?)),
                None => (host, None),
            };
            // `ssh://host/srv` is /srv, and `ssh://host/~/srv` is in the user's home, as git writes it.
            let directory =
                directory.strip_prefix("~/").map_or_else(|| format!("/{directory}"), str::to_owned);
            let fits = plain(host, b"@") && plain(&directory, b"/") && inside(&directory);
            let place = Self::Ssh { host: host.to_owned(), port, directory };
            return fits.then_some(place).ok_or_else(wrong);
        }
        let is_path =
            !text.is_empty() && text.len() <= 4095 && !text.contains("://") && !text.starts_with('-');
        let fits = is_path && !text.chars().any(char::is_control) && Self::suggest_spelling(text).is_none();
        fits.then(|| Self::Directory(text.to_owned())).ok_or_else(wrong)
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => f.write_str(path),
            Self::Ssh { host, port, directory } => {
                write!(f, "ssh://{host}")?;
                if let Some(port) = port {
                    write!(f, ":{port}")?;
                }
                if directory.starts_with('/') { f.write_str(directory) } else { write!(f, "/~/{directory}") }
            }
            Self::S3 { bucket, prefix } if prefix.is_empty() => write!(f, "s3://{bucket}"),
            Self::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

impl Serialize for Destination {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_printed_as_they_are_written() {
        for text in [
            "/srv/backups",
            "backups",
            "ssh://backup@nas/srv/nix8s",
            "ssh://nas:2222/~/nix8s",
            "s3://backups",
            "s3://backups/prod",
        ] {
            assert_eq!(text.parse::<Destination>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn what_a_shell_or_ssh_would_take_for_something_else_is_refused() {
        for text in [
            "",
            "ssh://-oProxyCommand=id/x",
            "ssh://host",
            "ssh://host/$(id)",
            "ssh://host/a/../b",
            "ssh://host:x/srv",
            "s3://",
            "s3://a b",
            "s3://bucket/../other",
            "ftp://host/x",
            "a\nb",
        ] {
            assert!(text.parse::<Destination>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn the_spellings_of_other_tools_are_refused_with_advice() {
        for (text, advice) in [
            ("backup@nas:/srv/nix8s", "write ssh://backup@nas/srv/nix8s;"),
            ("nas:backups", "write ssh://nas/~/backups;"),
            ("backup@nas/srv", "ssh://USER@HOST"),
            ("sftp:backup@nas:/srv", "ssh://USER@HOST"),
            ("s3:s3.amazonaws.com/bucket", "backup.endpoint"),
            ("s3:/bucket", "s3://BUCKET"),
            ("nfs://nas/export", "mount"),
            ("//nas/share", "mount"),
            (r"\\nas\share", "mount"),
            ("$HOME/backups", "complete path"),
            ("~backup/nix8s", "complete path"),
        ] {
            assert!(text.parse::<Destination>().is_err(), "{text}");
            assert!(Destination::suggest_spelling(text).unwrap().contains(advice), "{text}");
        }
        assert!(["./a:b", "/srv/a@b", "~/backups"].iter().all(|text| text.parse::<Destination>().is_ok()));
    }
}
