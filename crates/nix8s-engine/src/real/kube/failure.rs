//! Translates errors and refusals of the API server.

use kube::Error;
use kube::core::Status;

use crate::port::KubeError;

/// Converts the error of a request into a [`KubeError`]. `what` names the requested object.
pub fn classify_error(what: &str, error: &Error) -> KubeError {
    match error {
        Error::Api(status) => classify_status(what, status),
        // Without credentials, the request is not sent.
        Error::Auth(why) => KubeError::NotReached { why: format_error_chain(why) },
        other if was_connected(other) => KubeError::Unreachable,
        other => KubeError::NotReached { why: format_error_chain(other) },
    }
}

fn classify_status(what: &str, status: &Status) -> KubeError {
    // A proxy in between may answer without any text.
    let message = match status.message.trim() {
        "" => format!("HTTP status {}", status.code),
        message => message.to_owned(),
    };
    match status.code {
        401 => KubeError::NotAccepted { message },
        403 => KubeError::Forbidden { message },
        404 => KubeError::NotFound { what: what.to_owned() },
        // A gateway in between gave up waiting.
        502 | 504 => KubeError::Unreachable,
        _ => KubeError::Refused { message },
    }
}

/// Whether there was a connection over which the request could have been sent.
fn was_connected(error: &Error) -> bool {
    let mut next = Some(error as &(dyn std::error::Error + 'static));
    while let Some(cause) = next {
        if let Some(cause) = cause.downcast_ref::<hyper_util::client::legacy::Error>() {
            return !cause.is_connect();
        }
        next = cause.source();
    }
    true
}

/// An error and its causes in one line, without repetitions.
pub fn format_error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let message = cause.to_string();
        if !text.contains(&message) {
            text = format!("{text}: {message}");
        }
        next = cause.source();
    }
    text
}
