//! Content digests: SHA-256 in hexadecimal, in full or shortened to 16 digits.

use std::io;
use std::io::Read;

use sha2::Digest;
use sha2::Sha256;

/// A short digest, which is sufficient to distinguish content that nix8s itself has generated.
pub fn short_sha256(bytes: &[u8]) -> String {
    encode_hex(&Sha256::digest(bytes)[..8])
}

/// The full digest, as sha256sum(1) prints it.
pub fn sha256(bytes: &[u8]) -> String {
    encode_hex(&Sha256::digest(bytes))
}

/// The full digest of a stream, computed without loading the whole stream into memory.
///
/// # Errors
/// If the stream cannot be read.
pub fn sha256_from_reader(mut from: impl Read) -> io::Result<String> {
    let (mut digest, mut part) = (Sha256::new(), vec![0; 64 * 1024]);
    loop {
        match from.read(&mut part)? {
            0 => return Ok(encode_hex(&digest.finalize())),
            read => digest.update(&part[..read]),
        }
    }
}

fn encode_hex(bytes: &[u8]) -> String {
    let digit = |half: u8| char::from(b"0123456789abcdef"[usize::from(half)]);
    let mut text = String::with_capacity(2 * bytes.len());
    text.extend(bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]));
    text
}
