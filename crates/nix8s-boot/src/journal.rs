//! A file with a line of JSON for each change, from which leases, tokens and reports are restored after a restart.

use std::fs;
use std::fs::File;
use std::io;
use std::io::BufRead;
use std::io::BufReader;
use std::io::BufWriter;
use std::io::Write;
use std::marker::PhantomData;
use std::os::unix::fs::MetadataExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::path::PathBuf;

use serde::Serialize;
use serde::de::DeserializeOwned;

/// How much a file may grow, beyond twice its size, before it is rewritten.
const SLACK: u64 = 4 << 20;

/// A journal file, open for appending. Only one process may have the file open.
#[derive(Debug)]
pub struct Journal<T> {
    path: PathBuf,
    file: File,
    bytes: u64,
    /// The size at which the file is worth rewriting.
    long: u64,
    entries: PhantomData<T>,
}

/// Calls `each` for every entry of a file, the oldest first. Returns whether damaged lines were skipped: a full disk or a loss of
/// power leaves incomplete lines.
///
/// # Errors
/// When the file exists and cannot be read.
pub fn read_entries<T: DeserializeOwned>(path: &Path, mut each: impl FnMut(T)) -> io::Result<bool> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    let mut is_damaged = false;
    for line in BufReader::new(file).split(b'\n') {
        let line = line?;
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line);
        match serde_json::from_slice(line) {
            Ok(entry) => each(entry),
            Err(_) => is_damaged |= !line.trim_ascii().is_empty(),
        }
    }
    Ok(is_damaged)
}

impl<T: Serialize> Journal<T> {
    /// Opens a file, or creates it.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().create(true).append(true).mode(0o600).open(path)?;
        sync_directory_of(path)?;
        let bytes = file.metadata()?.len();
        Ok(Self { path: path.to_owned(), file, bytes, long: SLACK, entries: PhantomData })
    }

    /// Appends entries. When this returns, they survive the end of this process.
    ///
    /// # Errors
    /// When the disk is full, for example.
    pub fn append(&mut self, entries: &[T]) -> io::Result<()> {
        if self.file.metadata()?.nlink() == 0 {
            return Err(io::Error::other(format!(
                "{} was deleted: restart the boot server",
                self.path.display()
            )));
        }
        let mut lines = Vec::new();
        entries.iter().try_for_each(|entry| write_line(entry, &mut lines))?;
        self.bytes += lines.len() as u64;
        self.file.write_all(&lines)
    }

    /// Makes the entries survive a loss of power.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Whether the file has grown so much that it should be rewritten.
    pub fn needs_rewrite(&self) -> bool {
        self.bytes >= self.long
    }

    /// Compacts the journal: replaces all entries with `entries`. If that fails, the file stays unchanged, and nothing is lost.
    pub fn rewrite(&mut self, entries: impl IntoIterator<Item = T>) {
        let new = self.path.with_extension("new");
        if self.replace(&new, entries).is_err() {
            let _ = fs::remove_file(new);
        }
        self.long = 2 * self.bytes + SLACK;
    }

    fn replace(&mut self, new: &Path, entries: impl IntoIterator<Item = T>) -> io::Result<()> {
        let file = File::options().create(true).append(true).mode(0o600).open(new)?;
        file.set_len(0)?;
        let mut lines = BufWriter::new(file);
        entries.into_iter().try_for_each(|entry| write_line(&entry, &mut lines))?;
        let file = lines.into_inner()?;
        file.sync_data()?;
        let bytes = file.metadata()?.len();
        fs::rename(new, &self.path)?;
        (self.file, self.bytes) = (file, bytes);
        sync_directory_of(&self.path)
    }
}

/// Writes an entry. The line break comes first: a full disk may have left half a line, which must not damage the new line.
fn write_line(entry: &impl Serialize, to: &mut impl Write) -> io::Result<()> {
    to.write_all(b"\n")?;
    Ok(serde_json::to_writer(to, entry)?)
}

fn sync_directory_of(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(path: &Path) -> Vec<String> {
        let mut all = Vec::new();
        read_entries(path, |entry| all.push(entry)).unwrap();
        all
    }

    #[test]
    fn entries_survive_incomplete_lines() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal");
        assert_eq!(all(&path), [""; 0]);
        for entry in ["one", "two"] {
            let mut journal = Journal::open(&path).unwrap();
            journal.append(&[entry]).unwrap();
            journal.file.write_all(b"\n\"ha\xff").unwrap();
        }
        assert_eq!(all(&path), ["one", "two"]);
        assert!(read_entries::<String>(&path, drop).unwrap());
    }

    #[test]
    fn nothing_is_added_to_a_deleted_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal");
        let mut journal = Journal::open(&path).unwrap();
        fs::remove_file(path).unwrap();
        assert!(journal.append(&["lost"]).is_err());
    }

    #[test]
    fn a_long_file_is_rewritten_or_stays_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal");
        let mut journal = Journal::open(&path).unwrap();
        let large = "x".repeat(1 << 20);
        while !journal.needs_rewrite() {
            journal.append(&[large.as_str()]).unwrap();
        }
        fs::create_dir(path.with_extension("new")).unwrap();
        journal.rewrite(["kept"]);
        assert_eq!(all(&path).len(), 4);
        fs::remove_dir(path.with_extension("new")).unwrap();
        journal.rewrite(["kept"]);
        journal.append(&["added"]).unwrap();
        assert_eq!(all(&path), ["kept", "added"]);
    }
}
