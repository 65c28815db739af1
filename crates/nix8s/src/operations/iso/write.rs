//! Writes an image to a disk, and reads it back.

use std::fs::File;
use std::fs::OpenOptions;
use std::io;
use std::io::Read;
use std::io::Seek;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix8s_core::value::digest;

/// The size of each write, which is large enough for a USB stick to be fast.
const CHUNK_BYTES: usize = 4 << 20;

/// Why an image could not be written to a disk.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// The image cannot be read.
    #[error("could not read the image")]
    Image(#[source] io::Error),
    /// The disk cannot be opened, because it is in use or the user may not write to it.
    #[error("could not open the disk")]
    Open(#[source] io::Error),
    /// Writing or verifying failed after the disk was opened.
    #[error("the disk failed after {} MB were written", .after / 1_000_000)]
    Stopped {
        /// How many bytes had been written.
        after: u64,
        /// The cause.
        #[source]
        error: io::Error,
    },
    /// The data that was read back differs from the image.
    #[error("the disk's content differs from what was written")]
    Differs,
}

/// Writes the image to the start of the disk, and reads it back to compare the digests.
pub fn write_and_verify(image: &Path, disk: &Path) -> Result<(), WriteError> {
    let mut from = File::open(image).map_err(WriteError::Image)?;
    // With this flag, Linux refuses a disk that is mounted or part of another device (open(2)).
    let flags = rustix::fs::OFlags::EXCL.bits().cast_signed();
    let options = OpenOptions::new().read(true).write(true).custom_flags(flags).open(disk);
    let mut to = options.map_err(WriteError::Open)?;
    let (mut part, mut after) = (vec![0; CHUNK_BYTES], 0);
    loop {
        let read = from.read(&mut part).map_err(WriteError::Image)?;
        if read == 0 {
            break;
        }
        to.write_all(&part[..read]).map_err(|error| WriteError::Stopped { after, error })?;
        after += read as u64;
    }
    let stopped = |error| WriteError::Stopped { after, error };
    to.sync_all().map_err(stopped)?;
    from.rewind().map_err(WriteError::Image)?;
    to.rewind().map_err(stopped)?;
    // Otherwise Linux would read from the page cache instead of the disk.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(&to, 0, None, rustix::fs::Advice::DontNeed);
    let wanted = digest::sha256_from_reader(from).map_err(WriteError::Image)?;
    let there = digest::sha256_from_reader(to.take(after)).map_err(stopped)?;
    if there == wanted { Ok(()) } else { Err(WriteError::Differs) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_is_on_the_disk_from_its_beginning_on() {
        let directory = tempfile::tempdir().unwrap();
        let [image, disk] = ["image", "disk"].map(|name| directory.path().join(name));
        let bytes: Vec<u8> = (0..CHUNK_BYTES + 1000).map(|at| (at % 251) as u8).collect();
        std::fs::write(&image, &bytes).unwrap();
        std::fs::write(&disk, vec![7; 2 * CHUNK_BYTES]).unwrap();
        write_and_verify(&image, &disk).unwrap();
        let there = std::fs::read(&disk).unwrap();
        assert_eq!(there[..bytes.len()], bytes);
        assert!(there[bytes.len()..].iter().all(|byte| *byte == 7), "what comes after it stays");
    }

    #[test]
    fn a_full_disk_is_reported_with_how_much_was_written() {
        let directory = tempfile::tempdir().unwrap();
        let image = directory.path().join("image");
        std::fs::write(&image, [1; 1000]).unwrap();
        let full = write_and_verify(&image, Path::new("/dev/full")).unwrap_err();
        assert_eq!(full.to_string(), "the disk failed after 0 MB were written");
        assert!(matches!(write_and_verify(&image, &directory.path().join("gone")), Err(WriteError::Open(_))));
        assert!(matches!(
            write_and_verify(&directory.path().join("gone"), &image),
            Err(WriteError::Image(_))
        ));
    }
}
