//! Answers requests for files, with ranges and entity tags.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::Method;
use axum::http::StatusCode;
use axum::http::header;
use axum::response::IntoResponse;
use axum::response::Response;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::range::ByteRange;
use super::range::parse_range;

/// How many bytes are sent before other connections get their turn. A larger value delays boot scripts, and a smaller value slows
/// downloads.
const CHUNK_BYTES: u64 = 256 << 10;

/// The part of a file that is the body of a response, in the extensions of that response.
#[derive(Debug, Clone)]
pub struct Download {
    file: Arc<File>,
    bytes: Range<u64>,
}

impl Download {
    /// Sends the byte range of the file to the client.
    pub async fn send(&self, stream: &TcpStream) -> io::Result<()> {
        let mut at = self.bytes.start;
        while at < self.bytes.end {
            let count = (self.bytes.end - at).min(CHUNK_BYTES) as usize;
            match stream.async_io(Interest::WRITABLE, || send_chunk(&self.file, at, count, stream)).await? {
                // The file has become shorter.
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                sent => at += sent as u64,
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

#[cfg(target_os = "linux")]
fn send_chunk(file: &File, mut at: u64, count: usize, stream: &TcpStream) -> io::Result<usize> {
    Ok(rustix::fs::sendfile(stream, file, Some(&mut at), count)?)
}

#[cfg(not(target_os = "linux"))]
fn send_chunk(file: &File, at: u64, count: usize, stream: &TcpStream) -> io::Result<usize> {
    let mut bytes = vec![0; count];
    let read = std::os::unix::fs::FileExt::read_at(file, &mut bytes, at)?;
    socket2::SockRef::from(stream).send(&bytes[..read])
}

/// Answers a request for a file.
pub fn serve_file(path: &Path, method: &Method, headers: &HeaderMap) -> Response {
    match build_response(path, method, headers) {
        Ok(response) => response,
        Err(error) if error.kind() == io::ErrorKind::NotFound => StatusCode::NOT_FOUND.into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

fn build_response(path: &Path, method: &Method, headers: &HeaderMap) -> io::Result<Response> {
    let file = File::open(path)?;
    let about = file.metadata()?;
    let (size, changed) = (about.len(), about.modified()?);
    let changed = changed.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    // The tag includes the inode, because all files in the Nix store have the same modification time.
    let tag = format!("\"{:x}-{size:x}-{changed:x}\"", about.ino());
    let header_value = |name: header::HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    if header_value(header::IF_NONE_MATCH).is_some_and(|known| known.contains(&tag)) {
        return Ok((StatusCode::NOT_MODIFIED, [(header::ETAG, tag)]).into_response());
    }
    // If the file has changed, the requested range would not match the bytes that the client already has.
    let is_same = header_value(header::IF_RANGE).is_none_or(|known| known == tag);
    let wanted = parse_range(header_value(header::RANGE).filter(|_| is_same), size);
    let (status, from, to) = match wanted {
        ByteRange::Whole => (StatusCode::OK, 0, size),
        ByteRange::Some(from, to) => (StatusCode::PARTIAL_CONTENT, from, to),
        ByteRange::None => {
            let size = format!("bytes */{size}");
            return Ok((StatusCode::RANGE_NOT_SATISFIABLE, [(header::CONTENT_RANGE, size)]).into_response());
        }
    };
    let mut response = Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, "application/octet-stream")
        .header(header::CONTENT_LENGTH, to - from)
        .header(header::ACCEPT_RANGES, "bytes")
        .header(header::ETAG, tag);
    if status == StatusCode::PARTIAL_CONTENT {
        response = response.header(header::CONTENT_RANGE, format!("bytes {from}-{}/{size}", to - 1));
    }
    if method != Method::HEAD && from < to {
        response = response.extension(Download { file: Arc::new(file), bytes: from..to });
    }
    response.body(Body::empty()).map_err(io::Error::other)
}
