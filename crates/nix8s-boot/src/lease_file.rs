//! The file of leases: one line for each lease, written before the client gets its answer. After a crash, the server
//! reads them again.

use std::fs;
use std::fs::File;
use std::fs::OpenOptions;
use std::io;
use std::io::Write;
use std::path::Path;

use jiff::Timestamp;

use crate::dhcp::lease::Lease;
use crate::dhcp::lease::Leases;

/// The file, open for appending.
#[derive(Debug)]
pub struct LeaseFile {
    file: File,
}

impl LeaseFile {
    /// Reads the leases that have not expired, and writes a new file with only those.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn open(path: &Path, now: Timestamp) -> io::Result<(Self, Vec<Lease>)> {
        let text = match fs::read(path) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => return Err(error),
        };
        // If the server was killed, the last line may be incomplete; that lease was never sent. Later lines replace earlier ones.
        let read = text.lines().filter_map(|line| serde_json::from_str::<Lease>(line).ok());
        let leases: Vec<Lease> =
            Leases::new(None, read).iter().filter(|lease| lease.until > now).copied().collect();
        if let Some(directory) = path.parent() {
            fs::create_dir_all(directory)?;
        }
        let new = path.with_extension("new");
        let lines: String = leases.iter().map(line).collect();
        fs::write(&new, lines)?;
        fs::rename(&new, path)?;
        Ok((Self { file: OpenOptions::new().append(true).open(path)? }, leases))
    }

    /// Appends a lease. When this returns, the operating system has the data, so that it survives a crash of this program.
    ///
    /// # Errors
    /// When the disk is full, for example.
    pub fn add(&mut self, lease: &Lease) -> io::Result<()> {
        self.file.write_all(line(lease).as_bytes())
    }
}

/// The line break comes first: a full disk may have left half a line, which must not damage this one.
fn line(lease: &Lease) -> String {
    format!("\n{}", serde_json::to_string(lease).expect("a lease has an address, a card and a time"))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use nix8s_core::model::MacAddr;

    use super::*;

    #[test]
    fn leases_survive_incomplete_lines() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("boot/leases");
        let now = Timestamp::UNIX_EPOCH;
        let lease = |last: u8, seconds: i64| Lease {
            ip: Ipv4Addr::new(10, 0, 0, last),
            mac: Some(MacAddr::new([2, 0, 0, 0, 0, last])),
            until: Timestamp::from_second(seconds).unwrap(),
        };
        let (mut file, before) = LeaseFile::open(&path, now).unwrap();
        assert_eq!(before, []);
        for lease in [lease(1, 50), lease(2, 100), lease(1, 100)] {
            file.add(&lease).unwrap();
            file.file.write_all(&line(&lease).as_bytes()[..12]).unwrap();
        }
        let after = |seconds| LeaseFile::open(&path, Timestamp::from_second(seconds).unwrap()).unwrap().1;
        assert_eq!(after(60), [lease(1, 100), lease(2, 100)]);
        assert_eq!(after(200), []);
    }
}
