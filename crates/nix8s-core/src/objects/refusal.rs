//! Interprets the errors of API servers.

/// Parts of the error messages for immutable fields of existing objects.
const IMMUTABLE_ERRORS: &[&str] = &[
    " is immutable",
    "may not change these fields",
    // The API server has added defaults for the previous strategy, and no field manager can remove these defaults.
    "may not be specified when strategy `type` is 'Recreate'",
    "may not be changed",
    "may not change once set",
    "cannot change roleRef",
    "Forbidden: updates to statefulset spec for fields other than",
    "Forbidden: updates to parameters are forbidden",
];

/// Whether an error says that a field is immutable. Deleting and recreating the object would work.
pub fn is_immutable(message: &str) -> bool {
    IMMUTABLE_ERRORS.iter().any(|words| message.contains(words))
}

/// Parts of the error messages that appear when the API server or an admission webhook is temporarily unavailable.
const TRANSIENT_ERRORS: &[&str] = &[
    "failed calling webhook",
    "etcdserver: ",
    "too many requests",
    "Too many requests",
    "currently unable to handle the request",
    "Timeout: ",
];

/// Whether an object was refused for a transient reason.
pub fn is_transient(message: &str) -> bool {
    TRANSIENT_ERRORS.iter().any(|words| message.contains(words))
}

/// Whether an error says that a webhook with side effects refuses dry runs. The diff of the object is then unknown.
pub fn is_dry_run_unsupported(message: &str) -> bool {
    message.contains("does not support dry run")
}
