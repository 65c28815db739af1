//! Packs the files of a support bundle into a compressed tar archive.

use std::io;

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use tar::Builder;
use tar::Header;

use crate::operations::support::BundleFile;

/// Packs the files into one directory, readable by its owner only.
pub fn pack_archive(directory: &str, pieces: &[BundleFile], at: Timestamp) -> io::Result<Vec<u8>> {
    let mut tar = Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for piece in pieces {
        let mut header = Header::new_gnu();
        header.set_size(piece.text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(u64::try_from(at.as_second()).unwrap_or(0));
        tar.append_data(&mut header, format!("{directory}/{}", piece.path), piece.text.as_bytes())?;
    }
    tar.into_inner()?.finish()
}
