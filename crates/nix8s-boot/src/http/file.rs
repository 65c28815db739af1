//! Sends files over HTTP: streamed, so that none is in memory as a whole (N-22), with ranges and entity tags.

use std::io;
use std::io::SeekFrom;
use std::path::Path;
use std::time::UNIX_EPOCH;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::Method;
use axum::http::StatusCode;
use axum::http::header;
use axum::response::IntoResponse;
use axum::response::Response;
use tokio::fs::File;
use tokio::io::AsyncReadExt;
use tokio::io::AsyncSeekExt;
use tokio_util::io::ReaderStream;

use super::range::Part;
use super::range::part;

/// The buffer of each download. A thousand downloads take 64 MB.
const CHUNK: usize = 64 << 10;

/// Answers a request for a file.
pub async fn file(path: &Path, method: &Method, headers: &HeaderMap) -> Response {
    match sent(path, method, headers).await {
        Ok(response) => response,
        Err(error) if error.kind() == io::ErrorKind::NotFound => StatusCode::NOT_FOUND.into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn sent(path: &Path, method: &Method, headers: &HeaderMap) -> io::Result<Response> {
    let mut file = File::open(path).await?;
    let about = file.metadata().await?;
    let (size, changed) = (about.len(), about.modified()?);
    let changed = changed.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    let tag = format!("\"{size:x}-{changed:x}\"");
    let reported = |name: header::HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    if reported(header::IF_NONE_MATCH).is_some_and(|known| known.contains(&tag)) {
        return Ok((StatusCode::NOT_MODIFIED, [(header::ETAG, tag)]).into_response());
    }
    // If the file has changed, a part of it does not match the rest that the client has.
    let is_same = reported(header::IF_RANGE).is_none_or(|known| known == tag);
    let wanted = part(reported(header::RANGE).filter(|_| is_same), size);
    let (status, from, to) = match wanted {
        Part::Whole => (StatusCode::OK, 0, size),
        Part::Some(from, to) => (StatusCode::PARTIAL_CONTENT, from, to),
        Part::None => {
            let size = format!("bytes */{size}");
            return Ok((StatusCode::RANGE_NOT_SATISFIABLE, [(header::CONTENT_RANGE, size)]).into_response());
        }
    };
    let body = if method == Method::HEAD {
        Body::empty()
    } else {
        file.seek(SeekFrom::Start(from)).await?;
        Body::from_stream(ReaderStream::with_capacity(file.take(to - from), CHUNK))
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
    response.body(body).map_err(io::Error::other)
}
