//! The error type of the `Kube` and `Objects` ports.

/// Why a request to the API server failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KubeError {
    /// There was no answer: the request may have been carried out.
    #[error("the API server does not answer")]
    Unreachable,
    /// The request was not sent, so nothing has changed.
    #[error("the API server cannot be reached: {why}")]
    NotReached {
        /// The reason.
        why: String,
    },
    /// The API server does not accept the credentials (401).
    #[error("the API server does not accept this kubeconfig: {message}")]
    NotAccepted {
        /// Its message.
        message: String,
    },
    /// The API server accepts the credentials, and does not allow the request (403).
    #[error("the API server forbids the request: {message}")]
    Forbidden {
        /// Its message.
        message: String,
    },
    /// There is no such object.
    #[error("there is no {what}")]
    NotFound {
        /// Kind and name.
        what: String,
    },
    /// The API server answered with another error.
    #[error("the API server refused: {message}")]
    Refused {
        /// Its message.
        message: String,
    },
}
